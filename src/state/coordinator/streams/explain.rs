//! The description of a streams group.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use streamkeeper_base::config::{GroupConfig, TopologyUpdates};
use streamkeeper_base::types::holds::Holds;
use streamkeeper_base::types::{CollectMap, GroupId, MemberId};
use streamkeeper_protocol::member_epoch::LEAVE_STATIC_EPOCH;

use super::configure::ConfiguredTopology;
use super::holds::unpaused;
use super::moves::{self, ExplainedMoves};
use super::reconcile::{MemberState, pending_revocation};
use super::records::{
    StreamsGroupCurrentMemberAssignmentValue, StreamsGroupMemberMetadataValue, StreamsGroupTopologyDescriptionValue,
    Subtopology,
};
pub use super::soft::topology_changes::{Outcome, TopologyChange};
use super::soft::{SoftGroup, configured};
use super::status::Status;
use super::tasks::{AssignedTasks, SubtopologyId, TaskSet, Tasks};
use super::topology::diff::mismatched_topics;
pub use super::topology::diff::{Bounded, Difference};
pub use super::topology::hazards::HazardKind;
use super::{StreamsGroup, StreamsGroupState, config};
use crate::Env;
use crate::coordinator::members::explain::{Member, MemberWait, NamedPartitions, Wait, interval_wait, session_wait};
use crate::coordinator::stats::GroupStats;
use crate::coordinator::{Details, GroupDescription, Soft, TimerKey};

/// The facts that only a streams group has.
#[derive(Debug)]
pub struct StreamsDetails {
    pub topology_epoch: Option<i32>,
    pub subtopologies: Vec<Subtopology>,
    /// Empty while source topics are missing or topics are incorrectly partitioned.
    pub task_counts: BTreeMap<SubtopologyId, i32>,
    pub description: Option<StreamsGroupTopologyDescriptionValue>,
    /// In the same order as the group's members.
    pub members: Vec<StreamsMember>,
    pub moves: ExplainedMoves,
    /// The recent attempts to change the topology, newest first.
    pub topology_changes: Vec<Arc<TopologyChange>>,
    /// Whether the existing topics allow the stored topology to run.
    pub can_run: bool,
    /// The internal topics whose partition counts no longer match those of the source topics.
    pub mismatched_topics: Option<Bounded<Difference>>,
    pub topology_updates: TopologyUpdates,
    /// The settings in effect for the group.
    pub config: GroupConfig,
}

/// A member with its tasks.
#[derive(Debug)]
pub struct StreamsMember {
    pub id: MemberId,
    pub metadata: StreamsGroupMemberMetadataValue,
    pub assigned: AssignedTasks,
    /// The tasks pending revocation.
    pub revoking: Tasks,
    pub target: Tasks,
}

pub(in crate::coordinator) fn describe(
    stats: GroupStats,
    group: &StreamsGroup,
    soft: &Soft,
    env: &Env,
) -> GroupDescription {
    let soft_group = soft.streams.get(&stats.id);
    let explainer = Explainer {
        group_id: &stats.id,
        group,
        soft,
        soft_group,
        env,
        config: config::effective(env, &stats.id, group),
        holds: stats.holds.clone(),
        configured: group.topology.as_ref().and_then(|topology| configured(soft_group, topology, &env.image).ok()),
    };
    let members = explainer.members();
    let waits = explainer.waits();
    let details = Details::Streams(Box::new(explainer.into_details()));
    GroupDescription {
        epoch: group.epoch(),
        assignment_epoch: group.assignment_epoch(),
        members,
        waits,
        history: soft_group.map(|soft| soft.history.clone()).unwrap_or_default(),
        ..GroupDescription::new(stats, details, soft)
    }
}

struct Explainer<'a> {
    group_id: &'a GroupId,
    group: &'a StreamsGroup,
    soft: &'a Soft,
    soft_group: Option<&'a SoftGroup>,
    env: &'a Env,
    config: GroupConfig,
    holds: Holds,
    /// `None` if the group has no valid topology.
    configured: Option<Arc<ConfiguredTopology>>,
}

/// The members that hold each task in any role, including tasks pending revocation, and whether that role is active.
type Holders<'a> = BTreeMap<(&'a SubtopologyId, i32), Vec<(&'a MemberId, bool)>>;
type Subtopologies<'a> = BTreeMap<&'a SubtopologyId, &'a Subtopology>;

impl Explainer<'_> {
    fn into_details(self) -> StreamsDetails {
        let Self { group_id, group, soft_group, env, config, configured, holds, .. } = self;
        let topology = group.topology.as_ref();
        let problem = configured.as_ref().and_then(|configured| configured.problem.as_ref());
        // Missing internal topics are created on demand.
        let can_run = problem.is_none_or(|problem| problem.status == Status::MissingInternalTopics);
        let subtopologies = configured.iter().flat_map(|configured| configured.subtopologies.iter().flatten());
        let task_counts = subtopologies.map(|(id, subtopology)| (SubtopologyId::clone(id), subtopology.task_count));
        let members = group.members.iter().map(|(id, metadata)| {
            let current = group.current.get(id);
            StreamsMember {
                id: id.clone(),
                metadata: metadata.clone(),
                assigned: current.map(|current| current.assigned.clone()).unwrap_or_default(),
                revoking: current.map(|current| pending_revocation(current).to_tasks()).unwrap_or_default(),
                target: group
                    .target_of(id)
                    .map(|target| unpaused(target, topology, &holds).into_owned())
                    .unwrap_or_default(),
            }
        });
        StreamsDetails {
            topology_epoch: topology.map(|topology| topology.epoch),
            subtopologies: topology.map(|topology| topology.subtopologies.clone()).unwrap_or_default(),
            task_counts: task_counts.collect_map(),
            description: group.current_description().cloned(),
            members: members.collect(),
            moves: moves::explain(group, soft_group, &config, env.now),
            topology_changes: soft_group.map(|soft| soft.topology_changes.recent(env.now)).unwrap_or_default(),
            can_run,
            mismatched_topics: topology
                .filter(|_| !can_run)
                .and_then(|topology| mismatched_topics(topology, &env.image)),
            topology_updates: TopologyUpdates::of(&env.config, &env.image, group_id),
            config,
        }
    }

    fn waits(&self) -> Vec<Wait> {
        if self.group.is_empty() {
            return Vec::new();
        }
        let mut waits = Vec::new();
        if let Some(soft) = self.soft_group
            && let Some(requested_by) = soft.shutdown_requested_by.clone()
        {
            waits.push(Wait::Shutdown { requested_by, join_count: soft.joins_since_shutdown });
        }
        if let Some(configured) = &self.configured
            && let Some(problem) = &configured.problem
        {
            let failures = self.soft_group.map(|soft| soft.creations.failure_detail(&configured.missing_internal));
            waits.push(Wait::Topics(format!("{}{}", problem.detail, failures.unwrap_or_default())));
        }

        let is_behind = self.group.epoch() > self.group.assignment_epoch();
        let awaits_heartbeat = self.group.state() == StreamsGroupState::NotReady && waits.is_empty();
        if is_behind || awaits_heartbeat {
            waits.push(self.assignment_wait());
        }
        waits
    }

    fn assignment_wait(&self) -> Wait {
        if let Some(until) = self.soft.timers.deadline(&TimerKey::StreamsInitialRebalance(self.group_id.clone())) {
            return Wait::InitialDelay { until };
        }
        let interval_ms = self.group.assignment_interval_ms(&self.config);
        if let Some(wait) = interval_wait(self.group.assignment_timestamp(), interval_ms, self.env) {
            return wait;
        }
        let assignor = config::assignor_name(&self.config);
        match self.soft_group.and_then(|soft| soft.offload.delay_reason(assignor, self.group.epoch(), self.env.now)) {
            Some(reason) => Wait::Assignor { reason },
            None => Wait::Heartbeat,
        }
    }

    fn members(&self) -> Vec<Member> {
        let waits_for_others = |current: &StreamsGroupCurrentMemberAssignmentValue| {
            MemberState::from_byte(current.state) == MemberState::UnreleasedTasks
        };
        let holders = if self.group.current.values().any(waits_for_others) { self.holders() } else { Holders::new() };
        let subtopologies = self.group.topology.iter().flat_map(|topology| &topology.subtopologies);
        let subtopologies = subtopologies.map(|subtopology| (&subtopology.subtopology_id, subtopology)).collect_map();
        self.group.members.iter().map(|(id, metadata)| self.member(id, metadata, &holders, &subtopologies)).collect()
    }

    fn member(
        &self,
        member_id: &MemberId,
        metadata: &StreamsGroupMemberMetadataValue,
        holders: &Holders<'_>,
        subtopologies: &Subtopologies<'_>,
    ) -> Member {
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
        let epoch = self.group.epoch_of(member_id);
        waits.extend(session_wait(&self.soft.timers, self.group_id, member_id, epoch, self.env.now));

        let partitions =
            current.map(|current| self.input_partitions(&current.assigned, subtopologies)).unwrap_or_default();
        let (client_id, client_host) = (metadata.client_id.clone(), metadata.client_host.clone());
        Member { id: member_id.clone(), client_id, client_host, epoch, partitions, waits }
    }

    /// The existing partitions that the active tasks read.
    fn input_partitions(&self, tasks: &AssignedTasks, subtopologies: &Subtopologies<'_>) -> NamedPartitions {
        let mut partitions = NamedPartitions::default();
        for (id, partition, epoch) in tasks.active.iter() {
            for name in subtopologies.get(id).into_iter().flat_map(|subtopology| subtopology.inputs()) {
                if self.env.image.topic(name).is_some_and(|topic| partition < topic.partition_count) {
                    partitions.insert(&name.as_str().into(), partition, epoch);
                }
            }
        }
        partitions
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
            return Some(MemberWait::Revocation { partitions: tasks, fenced_at: self.soft.timers.deadline(&timer) });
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
        let target = unpaused(self.group.target_of(member_id)?, self.group.topology.as_ref(), &self.holds);
        let tasks = unassigned_tasks(&target, &current.assigned);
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
        Some(MemberWait::Release { partitions: tasks, holders: others })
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

/// Returns the tasks in a member's target assignment that are not assigned to it yet.
fn unassigned_tasks(target: &Tasks, assigned: &AssignedTasks) -> TaskSet {
    let mut tasks = target.active.filter(|id, partition| !assigned.active.contains(id, partition));
    tasks.extend(&target.standby.difference(&assigned.standby));
    tasks.extend(&target.warmup.difference(&assigned.warmup));
    tasks
}
