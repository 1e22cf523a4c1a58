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
//! A change must provably keep its state ([`topology::hazards`]), unless the group's override names exactly that change.
//!
//! A member is live unless it is a static member that has left temporarily. The members of a killed application are
//! live until their sessions expire, so a join that finds live members gets a retriable error for one session timeout.
//! After that the error is fatal. Otherwise a forgotten old instance would roll the topology back at the next restart.

use std::sync::Arc;

use streamkeeper_base::config::{TopicConfig, TopologyUpdates};
use streamkeeper_base::types::{Authorizer, ErrorCode, GroupId, MemberId, MetadataImage, TimestampMs};
use streamkeeper_protocol::member_epoch::{JOIN_EPOCH, LEAVE_STATIC_EPOCH};
use streamkeeper_protocol::messages::StreamsGroupHeartbeatRequest;
use streamkeeper_protocol::shortened;

use super::configure::configure;
use super::group::NO_TOPOLOGY_EPOCH;
use super::lineage::is_overridden;
use super::records::{StreamsGroupMetadataValue, StreamsGroupTopologyValue, Subtopology};
use super::soft::topology_changes::{Outcome, TopologyChange};
use super::status::Status;
use super::topology::diff::TopologyDiff;
use super::topology::hazards::{Hazard, HazardKind};
use super::{StreamsGroup, TopicOffsets, config, topology};
use crate::coordinator::members::{GroupRecords, TargetMetadata, timers};
use crate::coordinator::{Coordinator, Effect, GroupError, InternalTopic, Record, Soft, capacity};
use crate::{Env, RequestContext};

/// The topology of a request, compared with that of the group.
pub(super) enum OfferedTopology {
    /// The request is no join, or has the group's topology. In a group that rejects changes, an older epoch is not new
    /// either: its member is assigned tasks of the group's topology and gets the `STALE_TOPOLOGY` status.
    NothingNew,
    /// The group has no topology yet, or an imported one with the same topics.
    First(StreamsGroupTopologyValue),
    /// It would replace the group's topology.
    Changed(StreamsGroupTopologyValue),
    /// The error is reported only if the join passes the checks of the group's size and of the member.
    Malformed(GroupError),
}

impl OfferedTopology {
    pub(super) fn of(request: &StreamsGroupHeartbeatRequest, group: &StreamsGroup, env: &Env) -> Self {
        if request.member_epoch != JOIN_EPOCH {
            return Self::NothingNew;
        }
        let Some(requested) = &request.topology else { return Self::NothingNew };
        let converted = match topology::from_wire(requested) {
            Ok(converted) => converted,
            Err(error) => return Self::Malformed(error),
        };
        let is_fixed = || TopologyUpdates::of(&env.config, &env.image, &request.group_id) == TopologyUpdates::Reject;
        let is_imported = group.lineage.as_ref().is_some_and(|lineage| lineage.is_topology_imported);
        match &group.topology {
            None => Self::First(converted),
            Some(stored) if topology::is_same(&converted, stored) => Self::NothingNew,
            Some(stored) if is_imported && topology::has_same_topics(&converted, stored) => Self::First(converted),
            Some(stored) if converted.epoch < stored.epoch && is_fixed() => Self::NothingNew,
            Some(_) => Self::Changed(converted),
        }
    }
}

/// A topology update that may proceed.
pub(super) struct TopologyUpdate {
    /// The group after the update and before the join: it has the new topology and no members.
    pub(super) next_group: StreamsGroup,
    change: Arc<TopologyChange>,
}

/// Returns the update if `request` is a join with a changed topology that the group accepts now.
///
/// Returns `None` for any other request, and also if the group rejects all changes. The join then fails as in Kafka.
/// An attempt that is not accepted is recorded for explanations.
pub(super) fn prepare(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    group_id: &GroupId,
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
    offered: &OfferedTopology,
    offsets: &TopicOffsets,
) -> Result<Option<TopologyUpdate>, GroupError> {
    let OfferedTopology::Changed(offered) = offered else { return Ok(None) };
    let Some(group) = coordinator.streams_group(group_id) else { return Ok(None) };
    let updates = TopologyUpdates::of(&env.config, &env.image, group_id);
    if updates == TopologyUpdates::WhenEmpty && offsets.group_lsn.is_some_and(|lsn| lsn != coordinator.lsn_of(group_id))
    {
        let text = "The group changed while its offsets were read.";
        return Err(GroupError::new(ErrorCode::CoordinatorLoadInProgress, text));
    }

    // A comparison takes several times the memory of the topology, so skip it if the topology cannot be stored.
    let record = Record::StreamsGroupTopology { group: group_id.clone(), value: Some(offered.clone()) };
    if let Err(error) = capacity::check_fits(coordinator, env, &[record]) {
        return if updates == TopologyUpdates::Reject { Ok(None) } else { Err(error) };
    }

    // The joining member does not count, because it gives up its tasks by joining.
    let joining_id = MemberId::from(&*context.request.member_id);
    let others = group.members.keys().filter(|member_id| **member_id != joining_id);
    let live: Vec<&MemberId> = others.filter(|member_id| group.epoch_of(member_id) != LEAVE_STATIC_EPOCH).collect();
    let mut change = judge(env, context, group, offered, offsets, !live.is_empty());
    if change.outcome == Outcome::Accepted {
        change.outcome = check_members(group, soft, env, group_id, &joining_id, &live);
    }
    let change = Arc::new(change);
    if change.outcome == Outcome::Accepted {
        return Ok(Some(TopologyUpdate { next_group: next_group(group, offered.clone(), &change), change }));
    }

    soft.streams.entry(group_id.clone()).or_default().topology_changes.record(Arc::clone(&change));
    check_outcome(&change).map(|()| None)
}

/// Judges a change by its topics alone, so that the user learns of a problem before stopping the running application.
pub(super) fn judge(
    env: &Env,
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
    group: &StreamsGroup,
    offered: &StreamsGroupTopologyValue,
    offsets: &TopicOffsets,
    had_live_members: bool,
) -> TopologyChange {
    let RequestContext { request, authorizer, .. } = context;
    let stored = group.topology.as_ref().expect("only a stored topology can change");
    let lineage = group.lineage.clone().unwrap_or_default();
    let diff = TopologyDiff::new((stored, &lineage), offered, &env.image, offsets, had_live_members);
    let is_overridden = diff.override_code.as_ref().is_some_and(|code| is_overridden(env, &request.group_id, code));
    // A gateway reads the offsets outside the sequencer. It cannot know which topics its cluster would create.
    let is_local = offsets.group_lsn.is_none();
    let problem =
        find_problem(offered, &env.image, &|topic| creation_error(topic, env, authorizer).filter(|_| is_local));
    let outcome = match TopologyUpdates::of(&env.config, &env.image, &request.group_id) {
        TopologyUpdates::Reject => Outcome::Disabled,
        TopologyUpdates::WhenEmpty if problem.is_some() => Outcome::Unusable,
        TopologyUpdates::WhenEmpty if diff.override_code.is_some() && !is_overridden => Outcome::Unsafe,
        TopologyUpdates::WhenEmpty => Outcome::Accepted,
    };
    TopologyChange { at: env.now, outcome, diff, problem, had_live_members, is_overridden }
}

/// Returns the error for a join whose change must wait or is rejected.
fn check_outcome(change: &TopologyChange) -> Result<(), GroupError> {
    match change.outcome {
        Outcome::Accepted | Outcome::Disabled => Ok(()),
        Outcome::Unusable => {
            let problem = change.problem.as_deref().unwrap_or_default();
            let text = format!("The changed topology cannot run on the existing topics. {problem}");
            Err(GroupError::new(ErrorCode::StreamsInvalidTopology, text))
        }
        Outcome::Unsafe => {
            // Live members may still catch up.
            let is_final = |it: &&Hazard| !(change.had_live_members && matches!(it.kind, HazardKind::Unread { .. }));
            let text = format!(
                "The changed topology may lose or mix data. {} Run `streamkeeper explain` on the group for all effects \
                 and a safe way to deploy. {}",
                change.diff.hazards.first.iter().find(is_final).map(ToString::to_string).unwrap_or_default(),
                change.override_hint().unwrap_or_default()
            );
            Err(GroupError::new(ErrorCode::StreamsInvalidTopology, text))
        }
        Outcome::Waiting => Err(GroupError::new(
            ErrorCode::CoordinatorLoadInProgress,
            "The topology differs from the group's. Waiting for the group's members to leave or for their sessions to \
             expire.",
        )),
        Outcome::StillRunning => Err(GroupError::invalid_request(
            "The topology differs from the group's, and other members still run the group's topology. Stop all \
             instances of the application before you start a changed topology.",
        )),
    }
}

/// Returns why a topology cannot run on the existing topics, if it cannot.
fn find_problem(
    offered: &StreamsGroupTopologyValue,
    image: &MetadataImage,
    creation_error: &dyn Fn(&InternalTopic) -> Option<String>,
) -> Option<String> {
    let configured = match configure(offered, image) {
        Ok(configured) => configured,
        Err(error) => return Some(shortened(error.message.unwrap_or_default())),
    };
    for topic in &configured.missing_internal {
        if let Some(error) = creation_error(topic) {
            return Some(shortened(format!("Topic {} cannot be created: {error}", topic.name)));
        }
    }
    let problem = configured.problem?;
    let mut internal_topics = offered.subtopologies.iter().flat_map(Subtopology::internal_topics);
    let is_obstacle = match problem.status {
        Status::IncorrectlyPartitionedTopics => true,
        // Without the source topics, the partition counts of existing internal topics cannot be checked.
        Status::MissingSourceTopics => internal_topics.any(|topic| image.topic(&topic.name).is_some()),
        _ => false,
    };
    is_obstacle.then(|| shortened(problem.detail))
}

/// Returns why this broker would not create a topic, whatever its limits.
fn creation_error(topic: &InternalTopic, env: &Env, authorizer: &Authorizer) -> Option<String> {
    if !authorizer.can_create_topic(&topic.name) {
        return Some("the client lacks the Create permission.".to_owned());
    }
    if !env.config.accepts_replication_factor(topic.replication_factor) {
        return Some(format!("its replication factor is {}, and there is one broker.", topic.replication_factor));
    }
    TopicConfig::validate(&env.config, &env.image.broker_configs, &topic.configs).err().map(|error| error.message)
}

/// Decides by the group's live members.
fn check_members(
    group: &StreamsGroup,
    soft: &mut Soft,
    env: &Env,
    group_id: &GroupId,
    joining_id: &MemberId,
    live: &[&MemberId],
) -> Outcome {
    if live.is_empty() {
        return Outcome::Accepted;
    }

    let config = config::effective(env, group_id, group);
    let is_running = live.iter().any(|member_id| !is_overdue(soft, env, group_id, member_id));
    let timeout_ms = i64::from(config.streams_session_timeout_ms);
    let waiting = &mut soft.streams.entry(group_id.clone()).or_default().waiting_joins;
    let has_timed_out = waiting.record_attempt(joining_id, env.now, timeout_ms);
    if has_timed_out && is_running {
        waiting.remove(joining_id);
        return Outcome::StillRunning;
    }
    Outcome::Waiting
}

/// Whether a member has missed its recent heartbeats.
fn is_overdue(soft: &Soft, env: &Env, group_id: &GroupId, member_id: &MemberId) -> bool {
    let session = timers::session(group_id, member_id);
    soft.timers.deadline(&session).is_none() || timers::missed_heartbeats(&soft.timers, &session, env.now).is_some()
}

fn next_group(group: &StreamsGroup, topology: StreamsGroupTopologyValue, change: &TopologyChange) -> StreamsGroup {
    let metadata = StreamsGroupMetadataValue {
        validated_topology_epoch: NO_TOPOLOGY_EPOCH,
        stored_description_topology_epoch: NO_TOPOLOGY_EPOCH,
        failed_description_topology_epoch: NO_TOPOLOGY_EPOCH,
        ..(*group.metadata).clone()
    };
    let target = TargetMetadata { assignment_epoch: metadata.epoch, assignment_timestamp: TimestampMs(0) };
    let mut lineage = group.lineage.clone().unwrap_or_default();
    lineage.change_count = lineage.change_count.wrapping_add(1);
    lineage.previous_topology = Some(change.diff.replaced);
    let mut next = StreamsGroup { topology: Some(topology), lineage: Some(lineage), ..StreamsGroup::default() };
    next.base.metadata = Some(metadata).into();
    next.base.target = Some(target).into();
    next
}

impl TopologyUpdate {
    /// Drops the soft state of the old topology and its members, and returns the effect that logs the change.
    pub(super) fn apply(&self, group: &StreamsGroup, soft: &mut Soft, group_id: &GroupId) -> Effect {
        let soft_group = soft.streams.entry(group_id.clone()).or_default();
        soft_group.forget_topology();
        soft_group.topology_changes.record(Arc::clone(&self.change));
        for member_id in group.members.keys() {
            timers::end_session(soft, group_id, member_id);
        }
        Effect::LogTopologyChange { group: group_id.clone(), change: Arc::clone(&self.change) }
    }

    /// Returns the records that precede the join's.
    ///
    /// The group metadata is not among them. The join of a first member always bumps the group epoch, and writes it.
    pub(super) fn records(&self, group: &StreamsGroup, group_id: &GroupId) -> Vec<Record> {
        let mut records = Vec::new();
        for member_id in group.members.keys() {
            records.extend(StreamsGroup::member_tombstones(group_id, member_id));
        }
        if group.topology_description.is_some() {
            records.push(Record::StreamsGroupTopologyDescription { group: group_id.clone(), value: None });
        }
        let next = &self.next_group;
        records.push(Record::StreamsGroupTopology { group: group_id.clone(), value: next.topology.clone() });
        records.push(StreamsGroup::target_metadata_record(group_id, *next.target));
        records
    }
}
