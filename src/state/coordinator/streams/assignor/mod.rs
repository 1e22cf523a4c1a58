//! Task assignors, which compute the target assignment of a streams group (KIP-1071). Kafka's counterpart is
//! `org.apache.kafka.coordinator.group.api.streams.assignor`.
//!
//! An assignor is a pure function: the same input gives the same assignment on every host. Epochs, revocation and the
//! timing of task movement are left to [`super::reconcile`].
//!
//! The public items are re-exported as [`crate::coordinator::streams::assignor`] so that users can write custom assignors. Custom assignors,
//! and the built-in ones for large groups, run on a background thread (see [`super::offload`]).

mod balanced;
mod built_in;
mod index;
mod registry;
mod sticky;
#[cfg(test)]
mod testing;
mod validate;

use std::collections::{BTreeMap, VecDeque};

pub(super) use built_in::BuiltIn;
pub use built_in::built_in;
pub use registry::Assignors;
pub(super) use validate::validate;

use streamkeeper_base::types::{InstanceId, MemberId, ProcessId};

use super::lookahead::PlannedMove;
use super::tasks::{SubtopologyId, TaskSet, Tasks};

/// Changelog offsets by task. For a task with several changelogs, the value is the sum of their offsets.
pub type TaskOffsets = BTreeMap<(SubtopologyId, i32), i64>;

/// The tasks assigned to each member.
pub type Assignment = BTreeMap<MemberId, Tasks>;

/// A member as seen by an assignor.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberSpec {
    /// The instance id, if the member is static.
    pub instance_id: Option<InstanceId>,
    /// The member's process. A process must not be assigned two replicas of the same task.
    pub process_id: ProcessId,
    /// The member's rack, if it reported one.
    pub rack_id: Option<String>,
    /// The member's client tags.
    pub client_tags: BTreeMap<String, String>,
    /// The currently assigned active tasks.
    pub active: TaskSet,
    /// The currently assigned standby tasks.
    pub standby: TaskSet,
    /// The currently assigned warm-up tasks.
    pub warmup: TaskSet,
    /// The changelog offsets of the member's local state, as last reported. Active tasks that the member is already
    /// processing are not included.
    pub task_offsets: TaskOffsets,
    /// The changelog end offsets of the same tasks, as last reported.
    pub task_end_offsets: TaskOffsets,
    /// True if the member cannot report task offsets. Clients before Kafka 4.4 cannot. An assignor should not wait for
    /// such a member to catch up.
    pub is_silent: bool,
    /// The member's target assignment, which it may not have reached yet. `None` if the member has joined since the last
    /// assignment.
    pub(crate) target: Option<Tasks>,
    /// True if the member has missed heartbeats, is disconnected or has left temporarily, so that its reports may be out of date.
    pub(crate) is_unresponsive: bool,
    /// True if another member of its process has joined since its last heartbeat. The process may have restarted.
    pub(crate) may_be_replaced: bool,
}

impl MemberSpec {
    pub(super) fn may_be_dead(&self) -> bool {
        self.is_unresponsive || self.may_be_replaced
    }
}

/// A subtopology as seen by an assignor. It has one task for each partition in `0..task_count`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SubtopologySpec {
    /// The number of tasks.
    pub task_count: i32,
    /// Whether the subtopology has state stores. Only stateful tasks can have standby and warm-up replicas.
    pub is_stateful: bool,
    /// True if the changelogs of each task are known to be so short that even an empty replica has an acceptable lag.
    pub(crate) has_small_state: bool,
}

/// The group settings that affect assignment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct AssignmentSettings {
    /// The number of standby replicas per stateful task (`streams.num.standby.replicas`).
    pub num_standby_replicas: usize,
    /// The client tags across which to spread a task's replicas, most important first
    /// (`streams.rack.aware.assignment.tags`). Each is a key of [`MemberSpec::client_tags`], which a member may lack.
    pub rack_aware_assignment_tags: Vec<String>,
    /// The maximum number of concurrent warm-up tasks (`streams.num.warmup.replicas`).
    pub num_warmup_replicas: usize,
    /// The maximum lag, in records, at which a replica counts as caught up (`streams.acceptable.recovery.lag`).
    pub acceptable_recovery_lag: i64,
}

/// The input of an assignor.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupSpec {
    /// The members of the group. Never empty.
    pub members: BTreeMap<MemberId, MemberSpec>,
    /// The subtopologies by id.
    pub subtopologies: BTreeMap<SubtopologyId, SubtopologySpec>,
    /// The group's assignment settings.
    pub settings: AssignmentSettings,
}

/// The result of an assignor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    pub(crate) assignment: Assignment,
    /// `None` if the assignor does not tell whether it would go on once replicas have caught up.
    pub(crate) moves: Option<PendingMoves>,
}

/// The moves that separate an assignment from the assignor's goal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PendingMoves {
    /// The standby and warm-up tasks of each process that become active when they have caught up.
    pub promotions: BTreeMap<ProcessId, TaskSet>,
    /// The number of warm-up tasks.
    pub warmup_count: usize,
    /// The number of moves that wait for others.
    pub queued_count: usize,
    /// The number of moves to processes that cannot warm up. They happen when a member joins.
    pub(crate) blocked_count: usize,
    /// The warm-ups under way and the next ones, if they are planned in advance.
    pub(crate) planned: VecDeque<PlannedMove>,
}

/// The reason an assignor failed. It is reported to the group's members in the heartbeat status.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct AssignorError(String);

/// A strategy for assigning tasks to members.
pub trait TaskAssignor: Send + Sync {
    /// The name that selects this assignor in `group.streams.assignors` and `streams.assignor.name`.
    fn name(&self) -> &str;

    /// Computes the target assignment.
    ///
    /// Every task must be active on exactly one member. Stateful tasks may also have standby or warm-up replicas, but a
    /// process must not get two replicas of the same task. A member missing from the result gets no tasks.
    ///
    /// # Errors
    /// [`AssignorError`] if no assignment can be computed. The group keeps its current assignment and retries later.
    fn assign(&self, group: &GroupSpec) -> Result<Assignment, AssignorError>;
}

/// Clients report an unknown offset as a negative number or as `i64::MAX`.
pub(super) fn is_known_offset(offset: i64) -> bool {
    (0..i64::MAX).contains(&offset)
}

/// Returns how many records a replica is behind its changelogs, or `None` if either offset is unknown.
pub(super) fn lag(offset: i64, end_offset: i64) -> Option<i64> {
    if !is_known_offset(offset) || !is_known_offset(end_offset) {
        return None;
    }
    Some(end_offset.saturating_sub(offset).max(0))
}

impl From<Assignment> for Plan {
    fn from(assignment: Assignment) -> Self {
        Self { assignment, moves: None }
    }
}

/// Returns how many shares of subtopologies an assignor that works in steps considers at most.
pub(super) fn share_count(subtopology_count: usize, member_count: usize) -> usize {
    subtopology_count.saturating_mul(member_count).min(balanced::SHARES_MAX)
}

/// Whether there are standbys, and tags to spread them over.
fn spreads_standbys(standby_count: usize, tags: &[String]) -> bool {
    standby_count > 0 && !tags.is_empty()
}

impl AssignorError {
    /// Creates an error with the given message.
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }
}

impl SubtopologySpec {
    /// Creates a subtopology with `task_count` tasks.
    #[must_use]
    pub const fn new(task_count: i32, is_stateful: bool) -> Self {
        Self { task_count, is_stateful, has_small_state: false }
    }
}

impl GroupSpec {
    /// Returns the total number of tasks in all subtopologies.
    #[must_use]
    pub fn task_count(&self) -> usize {
        self.subtopologies.values().map(|subtopology| usize::try_from(subtopology.task_count).unwrap_or(0)).sum()
    }
}
