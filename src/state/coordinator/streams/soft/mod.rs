//! The soft state of a streams group. After a restart it is recomputed, or reported again by the members.

pub(super) mod description_backoff;
pub(super) mod draft;
pub(super) mod held_joins;
pub(super) mod restores;
pub(super) mod settled;
pub(super) mod steps;
pub(super) mod topology_changes;
mod waiting_joins;

use std::collections::BTreeMap;
use std::sync::Arc;

use streamkeeper_base::types::{GroupId, MemberId, MetadataImage};

use self::description_backoff::DescriptionBackoff;
use self::restores::{ChangelogEnds, Restores};
use self::settled::Settled;
use self::steps::Steps;
use self::topology_changes::TopologyChanges;
use self::waiting_joins::WaitingJoins;
use super::assignor::TaskOffsets;
use super::configure::{ConfiguredTopology, configure};
use super::history::History;
use super::internal_topics::TopicCreations;
use super::lags::SmallState;
use super::records::StreamsGroupTopologyValue;
use super::tasks::SubtopologyId;
use crate::Env;
use crate::coordinator::members::offload::Offload;
use crate::coordinator::{GroupError, Soft};

/// A streams group's soft state.
#[derive(Debug, Default)]
pub(crate) struct SoftGroup {
    /// The cached configured topology.
    pub(super) configured: Option<CachedTopology>,
    /// Set if the last heartbeat that took the full path found the group settled.
    pub(super) settled: Option<Box<Settled>>,
    /// The endpoint information epoch, bumped when the endpoint information changes. It resets on restart, so compare
    /// it only for equality.
    pub(super) endpoint_epoch: i32,
    /// Whether a member with an endpoint has left since `endpoint_epoch` was last bumped.
    pub(super) endpoint_has_left: bool,
    /// The first member that requested an application shutdown. Cleared when the group becomes empty.
    pub(super) shutdown_requested_by: Option<MemberId>,
    /// The number of joins since that request.
    pub(super) joins_since_shutdown: usize,
    /// Per-member soft state. Entries are created on demand.
    pub(super) members: BTreeMap<MemberId, SoftMember>,
    /// The in-flight and failed creations of internal topics.
    pub(super) creations: TopicCreations,
    /// The member chosen to initialize the topology (draft dialect only).
    pub(super) initializer: Option<draft::Initializer>,
    /// The state of the offloaded assignment.
    pub(super) offload: Offload,
    /// The last run of the assignor.
    pub(super) steps: Steps,
    /// The subtopologies whose tasks need no warm-up. Only known while the assignor may move tasks.
    pub(super) small_state: Option<Box<SmallState>>,
    /// Limits how often members are asked for the topology description.
    pub(super) description_backoff: DescriptionBackoff,
    /// The members that wait to join with a changed topology.
    pub(super) waiting_joins: WaitingJoins,
    /// The recent attempts to change the topology.
    pub(super) topology_changes: TopologyChanges,
    /// The group's recent rebalance history.
    pub(in crate::coordinator) history: History,
}

impl SoftGroup {
    /// Drops everything that belongs to the group's topology or to its members. The result of an assignment that is
    /// still being computed will be ignored.
    pub(super) fn forget_topology(&mut self) {
        let previous = std::mem::take(self);
        self.creations = previous.creations;
        self.history = History { rejected_join: None, ..previous.history };
    }

    /// The memory that the attempts to change the topology take.
    pub(in crate::coordinator) fn topology_note_bytes(&self) -> usize {
        self.topology_changes.bytes() + self.waiting_joins.bytes()
    }

    /// Forgets the attempts to change the topology. The wait of a member that still retries its join starts again.
    pub(in crate::coordinator) fn drop_topology_notes(&mut self) {
        self.topology_changes = TopologyChanges::default();
        self.waiting_joins = WaitingJoins::default();
    }
}

/// Measures a member's task offsets after they may have changed, and evicts offsets if all of them exceed the limit. A
/// member whose offsets are evicted is treated as after a restart.
pub(in crate::coordinator) fn account_task_offsets(
    soft: &mut Soft,
    env: &Env,
    group_id: &GroupId,
    member_id: &MemberId,
) {
    /// An entry of the map, and the allocation of its subtopology id.
    const OFFSET_BYTES: usize = 80;
    let key = (group_id.clone(), member_id.clone());
    let member = soft.streams.get(group_id).and_then(|group| group.members.get(member_id));
    let tasks = member.into_iter().flat_map(|member| member.task_offsets.keys().chain(member.task_end_offsets.keys()));
    let bytes: usize = tasks.map(|(subtopology, _)| subtopology.len() + OFFSET_BYTES).sum();
    if bytes == 0 {
        soft.task_offsets.remove(&key);
        return;
    }

    soft.task_offsets.set(key, group_id.len() + member_id.len() + bytes);
    // Large applications report more offsets than other soft state takes, and their warm-ups depend on them.
    while let Some((group_id, member_id)) = soft.task_offsets.pop_excess(env.limits.soft_bytes * 4) {
        if let Some(member) = soft.streams.get_mut(&group_id).and_then(|group| group.members.get_mut(&member_id)) {
            member.task_offsets = Arc::default();
            member.task_end_offsets = Arc::default();
            member.knows_offsets = false;
        }
    }
}

/// The soft state of a streams group member.
#[derive(Debug, Default)]
pub(super) struct SoftMember {
    /// The changelog offsets of the member's local state, as last reported.
    pub(super) task_offsets: Arc<TaskOffsets>,
    /// The changelog end offsets of the same tasks.
    pub(super) task_end_offsets: Arc<TaskOffsets>,
    /// The end offsets of its standby and warm-up tasks in the broker's logs, as of its last heartbeat.
    pub(super) changelog_ends: BTreeMap<(SubtopologyId, i32), ChangelogEnds>,
    /// Whether the member cannot report task offsets.
    pub(super) omits_offsets: bool,
    /// Whether the offsets are complete, or the member has been asked for them. False after a restart or an eviction.
    pub(super) knows_offsets: bool,
    /// The progress of the member's replicas. Empty if the assignor never waits for them.
    pub(super) restores: Arc<Restores>,
    /// Whether another member of its process has joined since its last heartbeat.
    pub(super) may_be_replaced: bool,
    /// The fingerprint of the owned tasks that the member last reported after its join. It is not kept with Kafka's
    /// assignor, so that such a group reconciles as in Kafka.
    pub(super) owned_fingerprint: Option<u64>,
    /// The member epoch at which the rebalance timer was armed.
    pub(super) rebalance_epoch: Option<i32>,
    /// The values last sent to the member (draft dialect only).
    pub(super) last_sent: Option<draft::LastSent>,
}

impl SoftMember {
    /// Returns the offset and the end offset of a task as the assignor sees them.
    pub(super) fn progress(&self, task: &(SubtopologyId, i32)) -> Option<(i64, i64)> {
        let reported = || Some((*self.task_offsets.get(task)?, *self.task_end_offsets.get(task)?));
        self.restores.corrections.get(task).copied().or_else(reported)
    }

    /// Returns the offset of a task, and the end offset at the time when the member reported it.
    pub(super) fn last_report(&self, task: &(SubtopologyId, i32)) -> Option<(i64, i64)> {
        let (offset, end_offset) = self.progress(task)?;
        Some((offset, self.restores.lag_at_report(task).map_or(end_offset, |lag| offset.saturating_add(lag))))
    }
}

/// A configured topology and the `topics_version` of the metadata image it was computed from.
#[derive(Debug)]
pub(super) struct CachedTopology {
    pub(super) topics_version: u64,
    pub(super) topology: Arc<ConfiguredTopology>,
}

/// Returns the cached configured topology if it is current, and otherwise computes it. Does not update the cache.
pub(super) fn configured(
    soft: Option<&SoftGroup>,
    topology: &StreamsGroupTopologyValue,
    image: &MetadataImage,
) -> Result<Arc<ConfiguredTopology>, GroupError> {
    if let Some(cached) = soft.and_then(|soft| soft.configured.as_ref())
        && cached.topics_version == image.topics_version
        && cached.topology.topology_epoch == topology.epoch
    {
        return Ok(Arc::clone(&cached.topology));
    }
    Ok(Arc::new(configure(topology, image)?))
}
