//! The invariants of the task moves of a streams group.
//!
//! - With `highly_available`, no assignment lowers a task's number of caught-up copies, or stops a running task. That
//!   holds across restarts of the broker, which forgets the members' reports.
//! - The moves end, and each process then has its threads' share of the active tasks.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::config::{GroupConfig, HIGHLY_AVAILABLE};
use streamkeeper_base::types::MemberId;
use streamkeeper_state::coordinator::streams::StreamsGroup;
use streamkeeper_state::coordinator::streams::tasks::TaskSet;
use streamkeeper_state::coordinator::streams::test_support::MemberView;

use super::application::Application;
use super::coverage::Coverage;
use super::member::WorkUnit;
use crate::engine::Engine;

/// The members' caught-up copies of each task, as of the last commit batch.
#[derive(Default)]
pub(super) struct Copies {
    /// `None` unless every assignment of the group must keep the copies.
    config: Option<GroupConfig>,
    members: BTreeSet<MemberId>,
    counts: BTreeMap<WorkUnit, usize>,
    /// The caught-up standbys, with their members.
    standbys: Vec<(WorkUnit, MemberId)>,
    /// The tasks whose active replica has caught up, with its process.
    running: BTreeMap<WorkUnit, String>,
    /// The tasks that their previous members still run, so that their target replicas are not running yet.
    unreleased: BTreeSet<WorkUnit>,
    /// Whether a task has more standbys than are configured, so that the next assignment drops one.
    pub(super) has_excess_standbys: bool,
}

fn units(tasks: &TaskSet) -> impl Iterator<Item = WorkUnit> {
    tasks.iter().map(|(id, partition)| (id.clone(), partition))
}

impl Copies {
    /// Counts only the copies that their members have reported, because the broker cannot know of the others.
    pub(super) fn reported(engine: &Engine, group_id: &str, application: &Application) -> Self {
        Self::of(engine, group_id, application, |member, task| {
            application.reported_copies.contains(&(member.id.to_string(), task.clone()))
        })
    }

    /// Checks the group's assignment against these earlier copies.
    pub(super) fn check_kept(
        &self,
        engine: &Engine,
        group_id: &str,
        application: &Application,
        now: i64,
        coverage: &mut Coverage,
    ) {
        let next = Self::of(engine, group_id, application, |member, task| {
            application.is_caught_up(&member.metadata.process_id, task, now)
        });
        let Some(config) = self.config.as_ref().filter(|_| self.config == next.config && self.members == next.members)
        else {
            return;
        };
        let copies_max = 1 + usize::try_from(config.streams_num_standby_replicas).unwrap();
        for (task, count) in &self.counts {
            let next_count = next.counts.get(task).copied().unwrap_or(0);
            // An excess standby whose member does not respond cannot take over, so it is the one to drop.
            let is_dropped = |(standby, member): &&(WorkUnit, MemberId)| {
                standby == task && engine.coordinator.soft.is_unresponsive(&group_id.into(), member, &engine.env)
            };
            let excused = self.standbys.iter().filter(|_| self.has_excess_standbys).filter(is_dropped).count();
            assert!(
                next_count + excused >= *count || *count > copies_max,
                "{task:?} of {group_id} went from {count} to {next_count} copies"
            );
        }
        for (task, process) in self.running.iter().filter(|(task, _)| !self.unreleased.contains(task)) {
            let next_process = next.running.get(task);
            assert!(
                next_process.is_some(),
                "{task:?} of {group_id} moved from {process} to a process without its state"
            );
            if next_process != Some(process) {
                coverage.hit("a running task moves to a copy that has caught up");
            }
        }
    }

    fn of(
        engine: &Engine,
        group_id: &str,
        application: &Application,
        is_copy: impl Fn(&MemberView<'_>, &WorkUnit) -> bool,
    ) -> Self {
        let Some(group) = engine.coordinator().find_streams_group(group_id) else { return Self::default() };
        let members = group.member_views();
        let overrides = engine.image().group_configs.get(group_id).into_iter().flat_map(|overrides| overrides.iter());
        let config = GroupConfig::effective(&engine.env.config, overrides.map(|(key, value)| (&**key, &**value)));
        let can_warm_up = members.iter().all(|member| !application.silent_members.contains(&**member.id));
        let is_highly_available = config.streams_assignor_name.as_deref() == Some(HIGHLY_AVAILABLE);
        // Tasks come and go with the topics, and a drained process gives up its copies.
        let must_keep =
            can_warm_up && is_highly_available && group.has_tasks(engine.image()) && !group.has_placements();
        let mut standby_counts: BTreeMap<WorkUnit, i32> = BTreeMap::new();
        for task in members.iter().flat_map(|member| units(&member.target.standby)) {
            *standby_counts.entry(task).or_default() += 1;
        }
        let has_excess_standbys = standby_counts.values().any(|count| *count > config.streams_num_standby_replicas);
        let mut copies = Self { config: must_keep.then_some(config), has_excess_standbys, ..Self::default() };
        for member in &members {
            copies.members.insert(member.id.clone());
            let held = units(&member.assigned.active).chain(units(&member.revoking.active));
            copies.unreleased.extend(held.filter(|(id, partition)| !member.target.active.contains(id, *partition)));
            for task in units(&member.target.active).filter(|task| is_copy(member, task)) {
                *copies.counts.entry(task.clone()).or_default() += 1;
                copies.running.insert(task, member.metadata.process_id.to_string());
            }
            for task in units(&member.target.standby).filter(|task| is_copy(member, task)) {
                *copies.counts.entry(task.clone()).or_default() += 1;
                copies.standbys.push((task, member.id.clone()));
            }
        }
        copies
    }
}

/// Checks that each process has its threads' share of the stateful active tasks, and of all active tasks.
pub(super) fn check_balance(group: &StreamsGroup, coverage: &mut Coverage) {
    let members = group.member_views();
    let subtopologies = &group.stored_topology().expect("the group has a topology").subtopologies;
    let is_stateful = |id: &str| {
        subtopologies
            .iter()
            .any(|subtopology| *subtopology.subtopology_id == *id && !subtopology.state_changelog_topics.is_empty())
    };
    for counts_stateless in [false, true] {
        let mut processes: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
        for member in &members {
            let (thread_count, task_count) = processes.entry(&member.metadata.process_id).or_default();
            *thread_count += 1;
            *task_count += member.target.active.iter().filter(|(id, _)| counts_stateless || is_stateful(id)).count();
        }
        let total: usize = processes.values().map(|(_, task_count)| task_count).sum();
        for (thread_count, task_count) in processes.values() {
            let scaled = total * thread_count;
            let share = scaled / members.len()..=scaled.div_ceil(members.len());
            assert!(share.contains(task_count), "the threads and tasks of the processes are {processes:?}");
        }
        if processes.len() > 1 {
            coverage.hit("the moves of a streams group end balanced");
        }
    }
}
