//! Collects the facts that explain a streams group's state and what the group is waiting for. The HTTP layer turns
//! these facts into sentences.
//!
//! Explaining a group changes no state. It uses the latest metadata image, so it shows what a heartbeat would find now.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::history::History;
use super::moves::{self, ExplainedMoves};
use super::reconcile::MemberState;
use super::records::{StreamsGroupCurrentMemberAssignmentValue, StreamsGroupMemberMetadataValue};
use super::soft::configured;
pub use super::soft::topology_changes::{Outcome, TopologyChange};
use super::status::Status;
use super::tasks::{AssignedTasks, SubtopologyId, TaskSet, Tasks};
use super::topology::diff::mismatched_topics;
pub use super::topology::diff::{Bounded, Difference};
pub use super::topology::hazards::HazardKind;
use streamkeeper_base::config::{GroupConfig, TopologyUpdates};
use streamkeeper_base::types::{CollectMap, GroupId, MemberId, TimestampMs, TopicName};
use streamkeeper_protocol::member_epoch::LEAVE_STATIC_EPOCH;

use super::{StreamsGroup, StreamsGroupState, config};
use crate::coordinator::members::schedule::is_interval_over;
use crate::coordinator::members::timers;
use crate::coordinator::{Soft, TimerKey};
use crate::{Env, Timers};

/// The explanation of a streams group.
#[derive(Clone, Debug)]
pub struct ExplainedGroup {
    pub state: StreamsGroupState,
    /// The group epoch.
    pub epoch: i32,
    /// The epoch of the target assignment.
    pub assignment_epoch: i32,
    /// The conditions that the group as a whole is waiting for.
    pub waits: Vec<StreamsGroupWait>,
    pub moves: ExplainedMoves,
    pub members: Vec<ExplainedMember>,
    /// The input topics of each subtopology.
    pub sources: BTreeMap<SubtopologyId, Vec<TopicName>>,
    pub history: History,
    /// A session that was renewed no later than this may have been renewed by a load.
    pub loaded_at: Option<TimestampMs>,
    /// The recent attempts to change the topology, newest first.
    pub topology_changes: Vec<Arc<TopologyChange>>,
    /// Whether the existing topics allow the stored topology to run.
    pub can_run: bool,
    /// The internal topics whose partition counts no longer match those of the source topics.
    pub mismatched_topics: Option<Bounded<Difference>>,
    pub topology_updates: TopologyUpdates,
    pub session_timeout_ms: i32,
}

/// A condition that a group is waiting for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StreamsGroupWait {
    /// Topics are missing or incorrectly partitioned. Holds the status detail that members receive.
    Topics(String),
    /// The initial rebalance delay is running, to let more members join.
    InitialDelay { until: TimestampMs },
    /// The assignment interval has not elapsed since the last assignment.
    AssignmentInterval { until: TimestampMs },
    /// An offloaded assignment is still being computed or has failed.
    Assignor { reason: String },
    /// The next heartbeat from any member will compute the assignment.
    Heartbeat,
    /// A member has requested an application shutdown, and not all members have left. `join_count` joins have
    /// been told to shut down since.
    Shutdown { requested_by: MemberId, join_count: usize },
}

/// The explanation of one member.
#[derive(Clone, Debug)]
pub struct ExplainedMember {
    pub member_id: MemberId,
    pub client_id: String,
    pub client_host: String,
    /// The member epoch, or -2 for a static member that has left temporarily.
    pub epoch: i32,
    /// The assigned tasks, with the assignment epoch of each active task.
    pub tasks: AssignedTasks,
    pub waits: Vec<MemberWait>,
}

/// A condition that a member is waiting for, or that makes the group wait for the member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberWait {
    /// The member has not yet acknowledged the revocation of `tasks`. It is fenced at `fenced_at` if it has not done so
    /// by then.
    Revocation { tasks: TaskSet, fenced_at: Option<TimestampMs> },
    /// The member will receive its new assignment with its next heartbeat.
    Heartbeat,
    /// The member is waiting for `holders` to release `tasks`. `holders` is empty if the tasks have been released since
    /// its last heartbeat.
    Release { tasks: TaskSet, holders: BTreeSet<MemberId> },
    /// The member's topology epoch (`own`) is behind the group's (`group`). `own` is -1 for a draft member whose
    /// topology id is not the group's.
    StaleTopology { own: i32, group: i32 },
    /// The static member has left temporarily. Its tasks are reserved until `fenced_at`.
    LeftTemporarily { fenced_at: TimestampMs },
    /// The member has missed heartbeats and will be fenced at `fenced_at`.
    MissedHeartbeats { last_heartbeat_at: TimestampMs, fenced_at: TimestampMs },
}

pub(in crate::coordinator) fn group(
    group_id: &GroupId,
    group: &StreamsGroup,
    soft: &Soft,
    env: &Env,
) -> ExplainedGroup {
    let config = config::effective(env, group_id, group);
    let explainer = Explainer { group_id, group, soft, env, config: &config };
    let soft_group = soft.streams.get(group_id);
    let obstacle = explainer.obstacle();
    ExplainedGroup {
        state: group.state(),
        epoch: group.epoch(),
        assignment_epoch: group.assignment_epoch(),
        waits: explainer.waits(),
        moves: moves::explain(group, soft_group, &config, env.now),
        members: explainer.members(),
        sources: explainer.sources(),
        loaded_at: soft.loaded_at,
        history: soft_group.map(|soft| soft.history.clone()).unwrap_or_default(),
        topology_changes: soft_group.map(|soft| soft.topology_changes.recent(env.now)).unwrap_or_default(),
        can_run: obstacle.is_none(),
        mismatched_topics: obstacle.and_then(|_| mismatched_topics(group.topology.as_ref()?, &env.image)),
        topology_updates: TopologyUpdates::of(&env.config, &env.image, group_id),
        session_timeout_ms: config.streams_session_timeout_ms,
    }
}

struct Explainer<'a> {
    group_id: &'a GroupId,
    group: &'a StreamsGroup,
    soft: &'a Soft,
    env: &'a Env,
    config: &'a GroupConfig,
}

/// The members that hold each task in any role, including tasks pending revocation, and whether that role is active.
type Holders<'a> = BTreeMap<(&'a SubtopologyId, i32), Vec<(&'a MemberId, bool)>>;

impl Explainer<'_> {
    fn waits(&self) -> Vec<StreamsGroupWait> {
        if self.group.is_empty() {
            return Vec::new();
        }
        let soft = self.soft.streams.get(self.group_id);
        let mut waits = Vec::new();
        if let Some(soft) = soft
            && let Some(requested_by) = soft.shutdown_requested_by.clone()
        {
            waits.push(StreamsGroupWait::Shutdown { requested_by, join_count: soft.joins_since_shutdown });
        }
        if let Some(topology) = &self.group.topology
            && let Ok(configured) = configured(soft, topology, &self.env.image)
            && let Some(problem) = &configured.problem
        {
            let failures = soft.map(|soft| soft.creations.failure_detail(&configured.missing_internal));
            waits.push(StreamsGroupWait::Topics(format!("{}{}", problem.detail, failures.unwrap_or_default())));
        }

        let is_behind = self.group.epoch() > self.group.assignment_epoch();
        let awaits_heartbeat = self.group.state() == StreamsGroupState::NotReady && waits.is_empty();
        if is_behind || awaits_heartbeat {
            waits.push(self.assignment_wait());
        }
        waits
    }

    /// The status that keeps the group's own topology from running. Missing internal topics are created on demand.
    fn obstacle(&self) -> Option<Status> {
        let topology = self.group.topology.as_ref()?;
        let configured = configured(self.soft.streams.get(self.group_id), topology, &self.env.image).ok()?;
        configured
            .problem
            .as_ref()
            .map(|problem| problem.status)
            .filter(|status| *status != Status::MissingInternalTopics)
    }

    fn assignment_wait(&self) -> StreamsGroupWait {
        if let Some(until) = self.soft.timers.deadline(&TimerKey::StreamsInitialRebalance(self.group_id.clone())) {
            return StreamsGroupWait::InitialDelay { until };
        }

        let assigned_at = self.group.assignment_timestamp();
        let interval_ms = self.group.assignment_interval_ms(self.config);
        if !is_interval_over(assigned_at, interval_ms, self.env.wall()) {
            let until = self.env.timer_at(assigned_at.plus_ms(i64::from(interval_ms)));
            return StreamsGroupWait::AssignmentInterval { until };
        }

        let soft = self.soft.streams.get(self.group_id);
        let assignor = config::assignor_name(self.config);
        match soft.and_then(|soft| soft.offload.delay_reason(assignor, self.group.epoch(), self.env.now)) {
            Some(reason) => StreamsGroupWait::Assignor { reason },
            None => StreamsGroupWait::Heartbeat,
        }
    }

    fn sources(&self) -> BTreeMap<SubtopologyId, Vec<TopicName>> {
        let subtopologies = self.group.topology.iter().flat_map(|topology| &topology.subtopologies);
        subtopologies
            .map(|subtopology| (subtopology.subtopology_id.clone(), subtopology.inputs().cloned().collect()))
            .collect_map()
    }

    fn members(&self) -> Vec<ExplainedMember> {
        let waits_for_others = |current: &StreamsGroupCurrentMemberAssignmentValue| {
            MemberState::from_byte(current.state) == MemberState::UnreleasedTasks
        };
        let holders = if self.group.current.values().any(waits_for_others) { self.holders() } else { Holders::new() };
        self.group.members.iter().map(|(member_id, metadata)| self.member(member_id, metadata, &holders)).collect()
    }

    fn member(
        &self,
        member_id: &MemberId,
        metadata: &StreamsGroupMemberMetadataValue,
        holders: &Holders<'_>,
    ) -> ExplainedMember {
        let current = self.group.current.get(member_id);
        let mut waits = Vec::new();
        if let Some(current) = current {
            waits.extend(self.reconciliation_wait(member_id, current, holders));
        }
        if let Some(topology) = &self.group.topology
            && metadata.topology_epoch < topology.epoch
        {
            waits.push(MemberWait::StaleTopology { own: metadata.topology_epoch, group: topology.epoch });
        }
        waits.extend(session_wait(&self.soft.timers, (self.group_id, self.group), member_id, self.env.now));

        ExplainedMember {
            member_id: member_id.clone(),
            client_id: metadata.client_id.clone(),
            client_host: metadata.client_host.clone(),
            epoch: self.group.epoch_of(member_id),
            tasks: current.map(|current| current.assigned.clone()).unwrap_or_default(),
            waits,
        }
    }

    /// Returns what keeps a member from reaching its target assignment.
    fn reconciliation_wait(
        &self,
        member_id: &MemberId,
        current: &StreamsGroupCurrentMemberAssignmentValue,
        holders: &Holders<'_>,
    ) -> Option<MemberWait> {
        let state = MemberState::from_byte(current.state);
        if state == MemberState::UnrevokedTasks {
            let mut tasks = current.active_pending_revocation.to_set();
            tasks.extend(&current.standby_pending_revocation);
            tasks.extend(&current.warmup_pending_revocation);
            let timer = TimerKey::Rebalance(self.group_id.clone(), member_id.clone());
            return Some(MemberWait::Revocation { tasks, fenced_at: self.soft.timers.deadline(&timer) });
        }
        if current.member_epoch == LEAVE_STATIC_EPOCH {
            return None;
        }
        if current.member_epoch < self.group.assignment_epoch() {
            return Some(MemberWait::Heartbeat);
        }
        if state != MemberState::UnreleasedTasks {
            return None;
        }
        let target = self.group.target_of(member_id)?;
        let tasks = unassigned_tasks(target, &current.assigned);
        let process_of = |member_id: &MemberId| self.group.members.get(member_id).map(|metadata| &metadata.process_id);
        let mut others = BTreeSet::new();
        for (id, partition) in tasks.iter() {
            // A process has one replica of a task, and the group has one active replica.
            for (holder, is_active) in holders.get(&(id, partition)).into_iter().flatten() {
                let is_rival = *is_active && target.active.contains(id, partition);
                if *holder != member_id && (is_rival || process_of(holder) == process_of(member_id)) {
                    others.insert(MemberId::clone(holder));
                }
            }
        }
        Some(MemberWait::Release { tasks, holders: others })
    }

    fn holders(&self) -> Holders<'_> {
        let mut holders = Holders::new();
        for (member_id, current) in &self.group.current {
            let assigned = &current.assigned;
            let actives = assigned.active.iter().chain(current.active_pending_revocation.iter());
            let standbys_and_warmups = [
                &assigned.standby,
                &assigned.warmup,
                &current.standby_pending_revocation,
                &current.warmup_pending_revocation,
            ];
            let other_tasks = standbys_and_warmups.into_iter().flat_map(TaskSet::iter);
            for (id, partition, _) in actives {
                holders.entry((id, partition)).or_default().push((member_id, true));
            }
            for task in other_tasks {
                holders.entry(task).or_default().push((member_id, false));
            }
        }
        holders
    }
}

/// Returns why the member is unresponsive, if it has missed heartbeats or has left temporarily.
pub(super) fn session_wait(
    timers: &Timers<TimerKey>,
    (group_id, group): (&GroupId, &StreamsGroup),
    member_id: &MemberId,
    now: TimestampMs,
) -> Option<MemberWait> {
    let session = timers::session(group_id, member_id);
    if group.epoch_of(member_id) == LEAVE_STATIC_EPOCH {
        return Some(MemberWait::LeftTemporarily { fenced_at: timers.deadline(&session)? });
    }
    let (last_heartbeat_at, fenced_at) = timers::missed_heartbeats(timers, &session, now)?;
    Some(MemberWait::MissedHeartbeats { last_heartbeat_at, fenced_at })
}

/// Returns the tasks in a member's target assignment that are not assigned to it yet.
fn unassigned_tasks(target: &Tasks, assigned: &AssignedTasks) -> TaskSet {
    let mut tasks = target.active.filter(|id, partition| !assigned.active.contains(id, partition));
    tasks.extend(&target.standby.difference(&assigned.standby));
    tasks.extend(&target.warmup.difference(&assigned.warmup));
    tasks
}
