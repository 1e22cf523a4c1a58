//! Topology descriptions (KIP-1331). The coordinator requests the description from one member, stores it, and returns
//! it in `StreamsGroupDescribe`. Kafka's counterpart is `StreamsGroupTopologyDescriptionManager`.
//!
//! Kafka passes descriptions to a plugin, which can fail or be unavailable. Here a description is one of the group's
//! records, so it is always consistent with the group metadata and is deleted with the group.

mod wire;

use streamkeeper_base::types::{ErrorCode, GroupId};
use streamkeeper_protocol::messages::{
    DescribedStreamsGroup, StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse,
};

use super::StreamsGroup;
use super::group::NO_TOPOLOGY_EPOCH;
use super::records::{
    StreamsGroupMemberMetadataValue, StreamsGroupMetadataValue, StreamsGroupTopologyDescriptionValue,
};
use crate::coordinator::members::epochs::unknown_member;
use crate::coordinator::members::validation::{check_not_blank, invalid};
use crate::coordinator::{Coordinator, GroupError, GroupKind, GroupType, Record, Soft};
use crate::{Decision, Env, RequestContext};

/// The first heartbeat version whose response can request a description.
const FIRST_VERSION_WITH_DESCRIPTION: i16 = 1;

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
pub(in crate::coordinator) fn update(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    context: &RequestContext<StreamsGroupTopologyDescriptionUpdateRequest>,
) -> Decision<Coordinator> {
    let request = &context.request;
    let mut records = Vec::new();
    let mut response = StreamsGroupTopologyDescriptionUpdateResponse::default();
    let outcome = validate(coordinator, env, request).and_then(|(group, description)| {
        let result = store(coordinator, env, group, request, description, &mut records);
        match result {
            Ok(()) => soft.meters.descriptions_stored += 1,
            Err(_) => soft.meters.descriptions_rejected += 1,
        }
        result
    });
    if let Err(error) = outcome {
        response.error_code = error.code.code();
        response.error_message = error.message.map(Into::into);
    }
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

    let group_id = &*request.group_id;
    let member_id = &*request.member_id;
    check_not_blank("MemberId", member_id)?;
    check_not_blank("GroupId", group_id)?;
    let group = coordinator.groups.get(group_id).ok_or_else(|| GroupError::group_not_found(group_id))?;
    let GroupKind::Streams(group) = &group.kind else {
        return Err(GroupError::wrong_group_type(group_id, GroupType::Streams.name()));
    };
    if !group.members.contains_key(member_id) {
        return Err(unknown_member(member_id, group_id));
    }

    let topology_epoch = group.topology.as_ref().map_or(NO_TOPOLOGY_EPOCH, |topology| topology.epoch);
    if request.topology_epoch != topology_epoch || topology_epoch == NO_TOPOLOGY_EPOCH {
        return invalid(format!(
            "Topology epoch {} does not match the group's current topology epoch {topology_epoch}.",
            request.topology_epoch
        ));
    }
    let description = wire::read(&request.topology_description)?;
    Ok((group, description))
}

/// Stores a description. If it is too large, records the failure instead, so that it is not requested again.
fn store(
    coordinator: &Coordinator,
    env: &Env,
    group: &StreamsGroup,
    request: &StreamsGroupTopologyDescriptionUpdateRequest,
    description: StreamsGroupTopologyDescriptionValue,
    records: &mut Vec<Record>,
) -> Result<(), GroupError> {
    let group_id = GroupId::from(&*request.group_id);
    let epoch = request.topology_epoch;
    let metadata = (*group.metadata).clone();
    let bytes = description.bytes();
    let record = Record::StreamsGroupTopologyDescription { group: group_id.clone(), value: Some(description) };
    let failure = if bytes > DESCRIPTION_BYTES_MAX {
        Some(format!(
            "The topology description has {bytes} bytes, which exceeds the limit of {DESCRIPTION_BYTES_MAX} bytes."
        ))
    } else {
        coordinator.check_memory(env, std::slice::from_ref(&record)).err().and_then(|error| error.message)
    };
    if let Some(text) = failure {
        let failed_epoch = metadata.failed_description_topology_epoch.max(epoch);
        let value = Some(StreamsGroupMetadataValue { failed_description_topology_epoch: failed_epoch, ..metadata });
        records.push(Record::StreamsGroupMetadata { group: group_id, value });
        return Err(GroupError::new(ErrorCode::StreamsTopologyDescriptionUpdateFailed, text));
    }

    let value = Some(StreamsGroupMetadataValue { stored_description_topology_epoch: epoch, ..metadata });
    records.extend([record, Record::StreamsGroupMetadata { group: group_id, value }]);
    Ok(())
}

/// The bytes still available for descriptions in one response.
#[derive(Debug)]
pub(in crate::coordinator) struct DescriptionBudget(usize);

impl Default for DescriptionBudget {
    fn default() -> Self {
        Self(RESPONSE_BYTES_MAX)
    }
}

impl DescriptionBudget {
    /// Sets the description status of a described group, and attaches the description if it fits the budget.
    pub(in crate::coordinator) fn attach(
        &mut self,
        coordinator: &Coordinator,
        env: &Env,
        described: &mut DescribedStreamsGroup,
    ) {
        let description = match coordinator.streams_group(&described.group_id) {
            Some(group) if is_enabled(env) => group.current_description(),
            _ => None,
        };
        let Some(description) = description else {
            described.topology_description_status = NOT_STORED;
            return;
        };
        let Some(remaining) = self.0.checked_sub(description.bytes()) else {
            described.topology_description_status = ERROR;
            return;
        };

        self.0 = remaining;
        described.topology_description = Some(wire::write(description));
        described.topology_description_status = AVAILABLE;
    }
}
