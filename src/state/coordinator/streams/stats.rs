//! The statistics of a streams group: its health, and the progress of state restoration.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use streamkeeper_base::types::{CollectMap, GroupId, MetadataImage, ProcessId, TopicId, TopicName, TopicPartition};

use super::records::{StreamsGroupCurrentMemberAssignmentValue, StreamsGroupTopologyValue, Subtopology};
use super::soft::{SoftGroup, SoftMember, configured};
use super::status::Status;
use super::tasks::{ActiveTasks, AssignedTasks, Role, SubtopologyId};
use super::{StreamsGroup, StreamsGroupState, assignor};
use crate::Env;
use crate::coordinator::Soft;
use crate::coordinator::members::findings::{Findings, NameSample};
use crate::coordinator::members::membership::{Assignee, Membership, Summary};
use crate::coordinator::members::timers;

/// How long a rejected join counts as recent, in milliseconds.
const RECENT_REJECTION_MS: i64 = 300_000;

/// The health indicators of a streams group.
#[derive(Debug, Default)]
pub struct Health {
    /// The reason the group is not ready, as a metric label value.
    pub not_ready: Option<&'static str>,
    /// The number of members whose topology epoch is behind the group's.
    pub stale_member_count: usize,
    /// Whether a join was rejected recently, for example because the application's topology changed.
    pub has_rejected_join: bool,
    /// Whether the assignor has further steps to take.
    pub has_pending_moves: bool,
    reports: Vec<Report>,
}

/// A member's reported offsets. They are shared with its soft state, so that the sequencer does no work per task.
#[derive(Debug)]
struct Report {
    process_id: ProcessId,
    assigned: AssignedTasks,
    /// Has only the offsets and their corrections.
    progress: SoftMember,
}

/// A member's last reported progress in restoring an assigned task from its changelogs.
#[derive(Debug)]
pub struct Restore<'a> {
    pub subtopology: &'a SubtopologyId,
    pub partition: i32,
    pub role: Role,
    pub process_id: &'a ProcessId,
    pub end_offset: i64,
    pub lag: i64,
}

pub(in crate::coordinator) fn summary<'a>(
    id: &GroupId,
    group: &'a StreamsGroup,
    soft: &Soft,
    env: &Env,
) -> Summary<'a> {
    Summary {
        membership: Membership::new(group.members.len(), group.assignment_timestamp()),
        findings: findings(id, group, soft, env),
        assignees: assignees(group, &env.image),
    }
}

/// Lists the input partitions of each member's active tasks.
fn assignees<'a>(group: &'a StreamsGroup, image: &MetadataImage) -> Vec<Assignee<'a>> {
    let inputs = Inputs::of(group, image);
    let assignees = group.members.iter().filter_map(|(member_id, metadata)| {
        let partitions = inputs.partitions([&group.current.get(member_id)?.assigned.active]).collect();
        Some(Assignee { member_id, client_id: &metadata.client_id, client_host: &metadata.client_host, partitions })
    });
    assignees.collect()
}

/// The ids of each subtopology's input topics.
struct Inputs<'a>(BTreeMap<&'a SubtopologyId, Vec<TopicId>>);

impl<'a> Inputs<'a> {
    fn of(group: &'a StreamsGroup, image: &MetadataImage) -> Self {
        let ids = |subtopology: &Subtopology| subtopology.inputs().filter_map(|it| Some(image.topic(it)?.id)).collect();
        let subtopologies = group.topology.iter().flat_map(|topology| &topology.subtopologies);
        Self(subtopologies.map(|subtopology| (&subtopology.subtopology_id, ids(subtopology))).collect_map())
    }

    fn partitions<'t>(&self, tasks: impl IntoIterator<Item = &'t ActiveTasks>) -> impl Iterator<Item = TopicPartition> {
        tasks.into_iter().flat_map(ActiveTasks::iter).flat_map(|(subtopology, partition, _)| {
            self.0.get(subtopology).into_iter().flatten().map(move |&topic_id| TopicPartition { topic_id, partition })
        })
    }
}

impl StreamsGroup {
    /// The input partitions of the active tasks in these assignments, including those that are yet to be revoked.
    pub(in crate::coordinator) fn claimed_partitions<'a>(
        &self,
        image: &MetadataImage,
        assignments: impl IntoIterator<Item = &'a StreamsGroupCurrentMemberAssignmentValue>,
    ) -> Vec<TopicPartition> {
        let claims = assignments.into_iter().flat_map(StreamsGroupCurrentMemberAssignmentValue::claims);
        Inputs::of(self, image).partitions(claims).collect()
    }
}

/// Finds missing source topics, overdue members, and members that have no tasks in any role.
fn findings(group_id: &GroupId, group: &StreamsGroup, soft: &Soft, env: &Env) -> Findings {
    let mut findings = Findings {
        overdue_count: timers::overdue_count(&soft.timers, group_id, group.members.keys(), env.now),
        ..Findings::default()
    };
    if group.state() == StreamsGroupState::NotReady {
        let subtopologies = group.topology.iter().flat_map(|topology| &topology.subtopologies);
        let sources: BTreeSet<&str> = subtopologies.flat_map(Subtopology::sources).map(TopicName::as_str).collect();
        findings.missing_topics = NameSample::missing(sources.into_iter(), &env.image);
    }
    // A member that waits for its turn to warm up is not idle for good.
    let has_pending_moves = soft.streams.get(group_id).is_some_and(|soft| soft.steps.has_pending_moves());
    if group.state() == StreamsGroupState::Stable && !has_pending_moves {
        let idle = group.current.iter().filter(|(_, current)| current.assigned.is_empty());
        findings.idle_members = idle.map(|(member_id, _)| member_id.as_str()).collect();
    }
    if findings.idle_members.count > 0 {
        findings.assigned_count = group.current.values().flat_map(|current| current.assigned.active.iter()).count();
    }
    findings
}

pub(in crate::coordinator) fn health(group_id: &GroupId, group: &StreamsGroup, soft: &Soft, env: &Env) -> Health {
    let soft = soft.streams.get(group_id);
    let Some(topology) = &group.topology else {
        let not_ready = if group.is_empty() { None } else { Some("missing_topology") };
        return Health { not_ready, ..Health::default() };
    };
    let not_ready = match group.state() {
        StreamsGroupState::NotReady => Some(not_ready_reason(soft, topology, env)),
        _ => None,
    };

    let members = soft.into_iter().flat_map(|soft| &soft.members);
    let restoring = members.filter(|(_, member)| !member.task_end_offsets.is_empty());
    let reports = restoring.filter_map(|(member_id, member)| {
        Some(Report {
            process_id: group.members.get(member_id)?.process_id.clone(),
            assigned: group.current.get(member_id)?.assigned.clone(),
            progress: SoftMember {
                task_offsets: Arc::clone(&member.task_offsets),
                task_end_offsets: Arc::clone(&member.task_end_offsets),
                restores: Arc::clone(&member.restores),
                ..SoftMember::default()
            },
        })
    });

    let rejected = soft.and_then(|soft| soft.history.rejected_join.as_ref());
    Health {
        not_ready,
        has_rejected_join: rejected.is_some_and(|rejected| env.now < rejected.at.plus_ms(RECENT_REJECTION_MS)),
        stale_member_count: group.members.values().filter(|member| member.topology_epoch < topology.epoch).count(),
        has_pending_moves: soft.is_some_and(|soft| soft.steps.has_pending_moves()),
        reports: reports.collect(),
    }
}

/// Why a group with a topology is not ready, as a metric label value.
fn not_ready_reason(soft: Option<&SoftGroup>, topology: &StreamsGroupTopologyValue, env: &Env) -> &'static str {
    let Ok(configured) = configured(soft, topology, &env.image) else { return "invalid_topology" };
    let Some(problem) = &configured.problem else { return "awaiting_heartbeat" };
    match problem.status {
        Status::MissingSourceTopics => "missing_source_topics",
        Status::MissingInternalTopics => "missing_internal_topics",
        _ => "incorrectly_partitioned_topics",
    }
}

impl Health {
    /// The restoration progress that members have reported.
    pub fn restores(&self) -> impl Iterator<Item = Restore<'_>> {
        self.reports.iter().flat_map(|Report { process_id, assigned, progress }| {
            progress.task_end_offsets.keys().filter_map(move |task| {
                let (subtopology, partition) = task;
                let role = assigned.role_of(subtopology, *partition)?;
                let (offset, end_offset) = progress.last_report(task).filter(|_| !progress.restores.is_timed(task))?;
                let lag = assignor::lag(offset, end_offset)?;
                Some(Restore { subtopology, partition: *partition, role, process_id, end_offset, lag })
            })
        })
    }

    /// Whether a process has reported too high a lag for an active task.
    pub fn is_restoring(&self, process_id: &ProcessId) -> bool {
        self.reports.iter().filter(|report| report.process_id == *process_id).any(
            |Report { assigned, progress, .. }| {
                progress.restores.behind.iter().any(|(id, partition)| assigned.active.contains(id, partition))
            },
        )
    }

    /// The number of offsets from which `restores` is computed.
    pub(crate) fn offset_count(&self) -> usize {
        self.reports.iter().map(|report| report.progress.task_end_offsets.len()).sum()
    }
}
