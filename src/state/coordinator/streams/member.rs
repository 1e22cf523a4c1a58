//! Updates a member's metadata from a heartbeat. Kafka's counterpart is `StreamsGroupMember.Builder`.

use std::borrow::Cow;
use std::collections::BTreeMap;

use streamkeeper_base::types::{CollectMap, ProcessId};
use streamkeeper_protocol::member_epoch::JOIN_EPOCH;
use streamkeeper_protocol::messages::StreamsGroupHeartbeatRequest;

use super::group::{NO_TOPOLOGY_EPOCH, StreamsGroup};
use super::records::{Endpoint, StreamsGroupMemberMetadataValue};
use crate::RequestContext;
use crate::coordinator::members::validation::NO_REBALANCE_TIMEOUT;

impl Default for StreamsGroupMemberMetadataValue {
    fn default() -> Self {
        Self {
            instance_id: None,
            rack_id: None,
            client_id: String::new(),
            client_host: String::new(),
            rebalance_timeout_ms: NO_REBALANCE_TIMEOUT,
            topology_epoch: NO_TOPOLOGY_EPOCH,
            topology_id: None,
            process_id: ProcessId::default(),
            user_endpoint: None,
            client_tags: BTreeMap::new(),
        }
    }
}

/// Returns the member's metadata after a heartbeat, or `None` if it is unchanged.
///
/// A field omitted from the request keeps its value, except that a join clears an omitted rack or endpoint.
/// `topology_id` is set only in the draft dialect.
pub(super) fn updated(
    stored: &StreamsGroupMemberMetadataValue,
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
    group: &StreamsGroup,
    topology_id: Option<&str>,
) -> Option<StreamsGroupMemberMetadataValue> {
    let request = &context.request;
    let is_join = request.member_epoch == JOIN_EPOCH;
    let mut next = Cow::Borrowed(stored);
    if let Some(instance_id) = request.instance_id.as_deref()
        && stored.instance_id.as_deref() != Some(instance_id)
    {
        next.to_mut().instance_id = Some(instance_id.into());
    }
    let rack_id = request.rack_id.as_deref();
    if (is_join || rack_id.is_some()) && stored.rack_id.as_deref() != rack_id {
        next.to_mut().rack_id = rack_id.map(str::to_owned);
    }
    if stored.client_id != *context.client_id {
        next.to_mut().client_id = context.client_id.to_string();
    }
    if stored.client_host != *context.client_host {
        next.to_mut().client_host = context.client_host.to_string();
    }
    let rebalance_timeout_ms = request.rebalance_timeout_ms;
    if rebalance_timeout_ms != NO_REBALANCE_TIMEOUT && stored.rebalance_timeout_ms != rebalance_timeout_ms {
        next.to_mut().rebalance_timeout_ms = rebalance_timeout_ms;
    }
    // A join with a topology uses the released protocol. A draft member's epoch follows from its topology id.
    let draft_id = topology_id.or(stored.topology_id.as_deref());
    let (topology_epoch, next_topology_id) = match (&request.topology, draft_id) {
        (Some(topology), _) if is_join => (topology.epoch, None),
        (_, Some(id)) => (group.epoch_of_topology(id), Some(id)),
        (_, None) => (stored.topology_epoch, None),
    };
    if stored.topology_epoch != topology_epoch || stored.topology_id.as_deref() != next_topology_id {
        next.to_mut().topology_epoch = topology_epoch;
        next.to_mut().topology_id = next_topology_id.map(str::to_owned);
    }
    if let Some(process_id) = request.process_id.as_deref()
        && *stored.process_id != *process_id
    {
        next.to_mut().process_id = process_id.into();
    }
    let endpoint = request.user_endpoint.as_ref().map(|sent| Endpoint { host: sent.host.to_string(), port: sent.port });
    if (is_join || endpoint.is_some()) && stored.user_endpoint != endpoint {
        next.to_mut().user_endpoint = endpoint;
    }
    if let Some(tags) = &request.client_tags {
        let tags: BTreeMap<String, String> =
            tags.iter().map(|tag| (tag.key.to_string(), tag.value.to_string())).collect_map();
        if stored.client_tags != tags {
            next.to_mut().client_tags = tags;
        }
    }
    match next {
        Cow::Borrowed(_) => None,
        Cow::Owned(next) => Some(next),
    }
}

/// Whether a metadata change can affect the assignment.
pub(super) fn affects_assignment(
    before: &StreamsGroupMemberMetadataValue,
    after: &StreamsGroupMemberMetadataValue,
) -> bool {
    before.topology_epoch != after.topology_epoch
        || before.rack_id != after.rack_id
        || before.client_tags != after.client_tags
        || before.process_id != after.process_id
}
