//! Replaces the topology of a group without live members (`streams.topology.updates=when-empty`). Kafka has no
//! counterpart.
//!
//! The join that brings a changed topology is planned against [`TopologyUpdate::next_group`]. The records of the update
//! and those of the join form one decision, so they become durable together or not at all. Committed offsets are not
//! touched.
//!
//! The stored topology epoch is the one that the client sent, which is always 0 in Kafka 4.4. A changed topology
//! therefore need not have a new epoch, and everything that is keyed by that epoch is reset here.
//!
//! A member is live unless it is a static member that has left temporarily. The members of a killed application are
//! live until their sessions expire, so a join that finds live members gets a retriable error for one session timeout.
//! After that the error is fatal. Otherwise a forgotten old instance would roll the topology back at the next restart.

use super::configure::{ConfiguredTopology, configure};
use super::group::{NO_TOPOLOGY_EPOCH, initial_metadata};
use super::member::tombstones;
use super::records::{
    StreamsGroupMetadataValue, StreamsGroupTargetAssignmentMetadataValue, StreamsGroupTopologyValue, Subtopology,
};
use super::status::Status;
use super::{StreamsGroup, config, topology};
use crate::config::{GroupConfig, TopologyUpdates};
use crate::protocol::member_epoch::LEAVE_STATIC_EPOCH;
use crate::protocol::messages::StreamsGroupHeartbeatRequest;
use crate::state::Env;
use crate::state::coordinator::members::timers;
use crate::state::coordinator::{GroupError, Record, Soft};
use crate::types::{ErrorCode, GroupId, MemberId, MetadataImage, TimestampMs};

/// A topology update that may proceed.
pub(super) struct TopologyUpdate {
    /// The group after the update and before the join: it has the new topology and no members.
    pub(super) next_group: StreamsGroup,
}

/// Returns the update if `request` is a join with a changed topology that the group accepts now.
///
/// Returns `None` for any other request, and also if the group rejects all changes. The join then fails as in Kafka.
pub(super) fn prepare(
    group: &StreamsGroup,
    soft: &mut Soft,
    env: &Env,
    group_id: &GroupId,
    request: &StreamsGroupHeartbeatRequest,
) -> Result<Option<TopologyUpdate>, GroupError> {
    let Some(offered) = changed_topology(group, request) else { return Ok(None) };
    if TopologyUpdates::of(&env.config, &env.image, group_id) == TopologyUpdates::Reject {
        return Ok(None);
    }
    // Check the topics first, so that the user learns of a problem before stopping the running application.
    let configured = configure(&offered, &env.image)?;
    check_topics(&offered, &configured, &env.image)?;
    check_no_live_members(group, soft, env, group_id, &MemberId::from(&*request.member_id))?;
    Ok(Some(TopologyUpdate { next_group: next_group(group, offered) }))
}

/// Returns the topology of a join if it is well-formed and would replace the stored one.
fn changed_topology(group: &StreamsGroup, request: &StreamsGroupHeartbeatRequest) -> Option<StreamsGroupTopologyValue> {
    let requested = request.topology.as_ref()?;
    let stored = group.topology.as_ref()?;
    let offered = topology::from_wire(requested).ok()?;
    topology::is_update(&offered, stored).then_some(offered)
}

/// Rejects a topology that the existing topics cannot serve.
fn check_topics(
    offered: &StreamsGroupTopologyValue,
    configured: &ConfiguredTopology,
    image: &MetadataImage,
) -> Result<(), GroupError> {
    let Some(problem) = &configured.problem else { return Ok(()) };
    let mut internal_topics = offered.subtopologies.iter().flat_map(Subtopology::internal_topics);
    let reason = match problem.status {
        Status::IncorrectlyPartitionedTopics => "the existing topics cannot serve it",
        // The partition counts of internal topics follow from those of the source topics.
        Status::MissingSourceTopics if internal_topics.any(|topic| image.topic(&topic.name).is_some()) => {
            "the existing internal topics cannot be checked against it"
        }
        _ => return Ok(()),
    };
    let text = format!("The changed topology was rejected because {reason}. {}", problem.detail);
    Err(GroupError::new(ErrorCode::StreamsInvalidTopology, text))
}

/// Fails if the group has live members other than the joining one, which gives up its tasks by joining.
fn check_no_live_members(
    group: &StreamsGroup,
    soft: &mut Soft,
    env: &Env,
    group_id: &GroupId,
    joining_id: &MemberId,
) -> Result<(), GroupError> {
    let others = group.members.keys().filter(|member_id| *member_id != joining_id);
    let live: Vec<&MemberId> = others.filter(|member_id| group.epoch_of(member_id) != LEAVE_STATIC_EPOCH).collect();
    if live.is_empty() {
        return Ok(());
    }

    let config = config::effective(env, group_id, group);
    let is_running = live.iter().any(|member_id| !is_overdue(soft, env, &config, group_id, member_id));
    let timeout_ms = i64::from(config.streams_session_timeout_ms);
    let waiting = &mut soft.streams.entry(group_id.clone()).or_default().waiting_joins;
    let has_timed_out = waiting.record_attempt(joining_id, env.now, timeout_ms);
    if has_timed_out && is_running {
        waiting.remove(joining_id);
        return Err(GroupError::invalid_request(
            "The topology differs from the group's, and other members still run the group's topology. Stop all \
             instances of the application before you start a changed topology.",
        ));
    }
    let text = format!(
        "The topology differs from the group's. Waiting for the group's live members ({}) to leave or for their \
         sessions to expire.",
        live.len()
    );
    Err(GroupError::new(ErrorCode::CoordinatorLoadInProgress, text))
}

/// Whether a member has missed its recent heartbeats.
fn is_overdue(soft: &Soft, env: &Env, config: &GroupConfig, group_id: &GroupId, member_id: &MemberId) -> bool {
    let Some(fenced_at) = soft.timers.deadline(&timers::session(group_id, member_id)) else { return true };
    let session_ms = config.streams_session_timeout_ms;
    timers::last_heartbeat_if_overdue(env.now, fenced_at, session_ms, config.streams_heartbeat_interval_ms).is_some()
}

fn next_group(group: &StreamsGroup, topology: StreamsGroupTopologyValue) -> StreamsGroup {
    let metadata = StreamsGroupMetadataValue {
        validated_topology_epoch: NO_TOPOLOGY_EPOCH,
        stored_description_topology_epoch: NO_TOPOLOGY_EPOCH,
        failed_description_topology_epoch: NO_TOPOLOGY_EPOCH,
        ..group.metadata.clone().unwrap_or_else(initial_metadata)
    };
    let target = StreamsGroupTargetAssignmentMetadataValue {
        assignment_epoch: metadata.epoch,
        assignment_timestamp: TimestampMs(0),
    };
    StreamsGroup { metadata: Some(metadata), topology: Some(topology), target: Some(target), ..StreamsGroup::default() }
}

impl TopologyUpdate {
    /// Drops the soft state of the old topology and its members, and returns the records that precede the join's.
    ///
    /// The group metadata is not among them. The join of a first member always bumps the group epoch, and writes it.
    pub(super) fn apply(&self, group: &StreamsGroup, soft: &mut Soft, group_id: &GroupId) -> Vec<Record> {
        soft.streams.entry(group_id.clone()).or_default().forget_topology();
        let mut records = Vec::new();
        for member_id in group.members.keys() {
            timers::cancel_member(&mut soft.timers, group_id, member_id);
            records.extend(tombstones(group_id, member_id));
        }
        if group.topology_description.is_some() {
            records.push(Record::StreamsGroupTopologyDescription { group: group_id.clone(), value: None });
        }
        let next = &self.next_group;
        records.push(Record::StreamsGroupTopology { group: group_id.clone(), value: next.topology.clone() });
        records
            .push(Record::StreamsGroupTargetAssignmentMetadata { group: group_id.clone(), value: next.target.clone() });
        records
    }
}
