//! Topology descriptions (KIP-1331). The coordinator requests the description from one member, stores it, and returns
//! it in `StreamsGroupDescribe`. Kafka's counterpart is `StreamsGroupTopologyDescriptionManager`.
//!
//! Kafka passes descriptions to a plugin, which can fail or be unavailable. Here a description is one of the group's
//! records, so it is always consistent with the group metadata and is deleted with the group.

mod wire;

use super::StreamsGroup;
use super::group::{NO_TOPOLOGY_EPOCH, initial_metadata};
use super::heartbeat::plan::HeartbeatPlan;
use super::heartbeat::request::is_blank;
use super::records::{
    StreamsGroupMemberMetadataValue, StreamsGroupMetadataValue, StreamsGroupTopologyDescriptionValue,
};
use crate::protocol::message;
use crate::protocol::messages::{
    DescribedStreamsGroup, StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse,
};
use crate::state::coordinator::members::epochs::unknown_member;
use crate::state::coordinator::{Coordinator, GroupError, GroupKind, GroupType, Record, Soft};
use crate::state::{Decision, Env, RequestContext};
use crate::types::{ErrorCode, GroupId, TimestampMs};

/// The first heartbeat version whose response can request a description.
const FIRST_VERSION_WITH_DESCRIPTION: i16 = 1;
/// The initial and the maximum back-off between requests for a description, in milliseconds.
const INITIAL_BACKOFF_MS: i64 = 30_000;
const BACKOFF_MAX_MS: i64 = 3_600_000;

/// The maximum size of a stored description, enough for thousands of nodes.
const DESCRIPTION_BYTES_MAX: usize = 1024 * 1024;
/// The maximum total size of the descriptions in one `StreamsGroupDescribe` response. A request can list many groups,
/// or the same group many times.
const RESPONSE_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The values of `topology_description_status`. `ERROR` means that the description is stored but does not fit in this
/// response.
const NOT_STORED: i8 = 1;
const ERROR: i8 = 2;
const AVAILABLE: i8 = 3;

fn is_enabled(env: &Env) -> bool {
    env.config.group_streams_topology_description_plugin_class.is_some()
}

/// The exponential back-off between requests for a description. Unlike Kafka, which adds 20% jitter to protect its
/// plugin, this has no jitter.
#[derive(Debug, Default)]
pub(super) struct DescriptionBackoff {
    topology_epoch: i32,
    backoff_ms: i64,
    next_attempt: TimestampMs,
}

impl DescriptionBackoff {
    /// Whether the back-off has elapsed or the topology epoch has changed.
    pub(super) fn is_due(&self, topology_epoch: i32, now: TimestampMs) -> bool {
        self.is_first_attempt(topology_epoch) || now >= self.next_attempt
    }

    fn is_first_attempt(&self, topology_epoch: i32) -> bool {
        self.backoff_ms == 0 || self.topology_epoch != topology_epoch
    }

    /// Returns `true` and starts the next back-off if an attempt is due.
    fn try_attempt(&mut self, topology_epoch: i32, now: TimestampMs) -> bool {
        if !self.is_due(topology_epoch, now) {
            return false;
        }
        let backoff_ms = if self.is_first_attempt(topology_epoch) {
            INITIAL_BACKOFF_MS
        } else {
            self.backoff_ms.saturating_mul(2).min(BACKOFF_MAX_MS)
        };
        *self = Self { topology_epoch, backoff_ms, next_attempt: now.plus_ms(backoff_ms) };
        true
    }
}

/// Whether the heartbeat response should ask this member for the description. The plan must already have been applied
/// to `soft`.
pub(super) fn should_request(
    soft: &mut Soft,
    env: &Env,
    group_id: &GroupId,
    plan: &HeartbeatPlan<'_>,
    version: i16,
) -> bool {
    let metadata = plan.next_group_metadata.as_ref().or(plan.group.metadata.as_ref());
    if !is_needed(env, metadata, plan.metadata(), plan.topology_epoch, version) {
        return false;
    }
    soft.streams
        .get_mut(group_id)
        .is_some_and(|soft_group| soft_group.description_backoff.try_attempt(plan.topology_epoch, env.now))
}

/// Whether the group lacks the description of its topology, and `member` can send it.
pub(super) fn is_needed(
    env: &Env,
    group: Option<&StreamsGroupMetadataValue>,
    member: &StreamsGroupMemberMetadataValue,
    topology_epoch: i32,
    version: i16,
) -> bool {
    // The draft dialect does not support descriptions.
    let is_supported = version >= FIRST_VERSION_WITH_DESCRIPTION && member.topology_id.is_none();
    let runs_topology = topology_epoch > NO_TOPOLOGY_EPOCH && member.topology_epoch >= topology_epoch;
    let is_stored_or_rejected = group.is_some_and(|group| {
        [group.stored_description_topology_epoch, group.failed_description_topology_epoch].contains(&topology_epoch)
    });
    is_enabled(env) && is_supported && runs_topology && !is_stored_or_rejected
}

/// Handles `StreamsGroupTopologyDescriptionUpdate`.
pub(in crate::state::coordinator) fn update(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    context: &RequestContext<StreamsGroupTopologyDescriptionUpdateRequest>,
) -> Decision<Coordinator> {
    let request = &context.request;
    let (records, error) = match validate(coordinator, env, request) {
        Ok((group, description)) => {
            let (records, error) = store(group, request, description);
            let meter = match &error {
                None => &mut soft.meters.descriptions_stored,
                Some(_) => &mut soft.meters.descriptions_rejected,
            };
            *meter += 1;
            (records, error)
        }
        Err(error) => (Vec::new(), Some(error)),
    };
    let response = error.map_or_else(StreamsGroupTopologyDescriptionUpdateResponse::default, |error| {
        message!(StreamsGroupTopologyDescriptionUpdateResponse {
            error_code: error.code.code(),
            error_message: error.message.map(Into::into),
        })
    });
    Decision { records, ..Decision::respond(context, response, coordinator.lsn_of(&request.group_id)) }
}

/// Checks that the request comes from a member and has the group's topology epoch. Returns the group and the parsed
/// description.
fn validate<'a>(
    coordinator: &'a Coordinator,
    env: &Env,
    request: &StreamsGroupTopologyDescriptionUpdateRequest,
) -> Result<(&'a StreamsGroup, StreamsGroupTopologyDescriptionValue), GroupError> {
    GroupType::Streams.check_enabled(&env.config)?;
    if !is_enabled(env) {
        let text = "The broker has no streams group topology description plugin configured.";
        return Err(GroupError::new(ErrorCode::UnsupportedVersion, text));
    }
    let (group_id, member_id) = (&*request.group_id, &*request.member_id);
    if is_blank(member_id) {
        return Err(invalid("MemberId can't be empty."));
    }
    if is_blank(group_id) {
        return Err(invalid("GroupId can't be empty."));
    }
    let group = match coordinator.groups.get(group_id).map(|group| &group.kind) {
        Some(GroupKind::Streams(group)) => group,
        Some(GroupKind::Simple | GroupKind::Classic(_) | GroupKind::Consumer(_) | GroupKind::Share(_)) => {
            return Err(not_found(format!("Group {group_id} is not a streams group.")));
        }
        None => return Err(not_found(format!("Group {group_id} not found."))),
    };
    if !group.members.contains_key(member_id) {
        return Err(unknown_member(member_id, group_id));
    }
    let topology_epoch = group.topology.as_ref().map_or(NO_TOPOLOGY_EPOCH, |topology| topology.epoch);
    if request.topology_epoch != topology_epoch || topology_epoch == NO_TOPOLOGY_EPOCH {
        return Err(invalid(format!(
            "Topology epoch {} does not match the group's current topology epoch {topology_epoch}.",
            request.topology_epoch
        )));
    }
    Ok((group, wire::read(&request.topology_description)?))
}

/// Stores a description. If it is too large, records the failure instead, so that it is not requested again.
fn store(
    group: &StreamsGroup,
    request: &StreamsGroupTopologyDescriptionUpdateRequest,
    description: StreamsGroupTopologyDescriptionValue,
) -> (Vec<Record>, Option<GroupError>) {
    let group_id = GroupId::from(&*request.group_id);
    let epoch = request.topology_epoch;
    let metadata = group.metadata.clone().unwrap_or_else(initial_metadata);
    let bytes = description.bytes();
    if bytes > DESCRIPTION_BYTES_MAX {
        let failed_epoch = metadata.failed_description_topology_epoch.max(epoch);
        let value = Some(StreamsGroupMetadataValue { failed_description_topology_epoch: failed_epoch, ..metadata });
        let text = format!(
            "The topology description has {bytes} bytes, which exceeds the limit of {DESCRIPTION_BYTES_MAX} bytes."
        );
        let error = GroupError::new(ErrorCode::StreamsTopologyDescriptionUpdateFailed, text);
        return (vec![Record::StreamsGroupMetadata { group: group_id, value }], Some(error));
    }
    let value = Some(StreamsGroupMetadataValue { stored_description_topology_epoch: epoch, ..metadata });
    let records = vec![
        Record::StreamsGroupTopologyDescription { group: group_id.clone(), value: Some(description) },
        Record::StreamsGroupMetadata { group: group_id, value },
    ];
    (records, None)
}

fn invalid(text: impl Into<String>) -> GroupError {
    GroupError::new(ErrorCode::InvalidRequest, text)
}

fn not_found(text: String) -> GroupError {
    GroupError::new(ErrorCode::GroupIdNotFound, text)
}

/// Returns the stored description if it belongs to the group's current topology epoch.
fn current(group: &StreamsGroup) -> Option<&StreamsGroupTopologyDescriptionValue> {
    let stored_epoch = group.metadata.as_ref()?.stored_description_topology_epoch;
    group
        .topology_description
        .as_ref()
        .filter(|_| group.topology.as_ref().is_some_and(|topology| topology.epoch == stored_epoch))
}

/// The bytes still available for descriptions in one response.
#[derive(Debug)]
pub(in crate::state::coordinator) struct DescriptionBudget(usize);

impl Default for DescriptionBudget {
    fn default() -> Self {
        Self(RESPONSE_BYTES_MAX)
    }
}

impl DescriptionBudget {
    /// Sets the description status of a described group, and attaches the description if it fits the budget.
    pub(in crate::state::coordinator) fn attach(
        &mut self,
        coordinator: &Coordinator,
        env: &Env,
        described: &mut DescribedStreamsGroup,
    ) {
        let description = match coordinator.groups.get(&*described.group_id).map(|group| &group.kind) {
            Some(GroupKind::Streams(group)) if is_enabled(env) => current(group),
            _ => None,
        };
        described.topology_description_status =
            match description.map(|description| self.0.checked_sub(description.bytes())) {
                None => NOT_STORED,
                Some(None) => ERROR,
                Some(Some(remaining)) => {
                    self.0 = remaining;
                    described.topology_description = description.map(wire::write);
                    AVAILABLE
                }
            };
    }
}
