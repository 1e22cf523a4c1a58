//! Checks spread, balance, stickiness and failover over random zones, tags and histories.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::ASSIGNORS;
use super::oracle::{loads, lowest_unevenness, placements, unevenness};
use crate::state::coordinator::streams::assignor::testing::{Group, World};
use crate::state::coordinator::streams::assignor::validate::validate;
use crate::state::coordinator::streams::assignor::{Assignment, TaskAssignor};
use crate::types::MemberId;

const TAGS: [&str; 3] = ["zone", "cluster", "rack"];
const PROCESS_COUNT: usize = 6;

/// A process's value of each of `TAGS`.
type TagValues = [Option<u8>; 3];

#[derive(Clone, Debug)]
enum Change {
    /// A member joins, or leaves if it is already in the group.
    Toggle {
        process: usize,
        thread: usize,
    },
    Retag {
        process: usize,
        values: TagValues,
    },
    /// The setting changes to the first so many of `TAGS`.
    UseTags(usize),
    UseStandbys(usize),
}

#[derive(Clone, Debug)]
struct Scenario {
    assignor: usize,
    subtopologies: Vec<(i32, bool)>,
    num_standby_replicas: usize,
    num_warmup_replicas: usize,
    tag_count: usize,
    /// Whether the members are too old to report task offsets.
    is_silent: bool,
    processes: Vec<TagValues>,
    changes: Vec<Change>,
}

fn tag_values() -> impl Strategy<Value = TagValues> {
    prop::array::uniform3(prop::option::weighted(0.9, 0..3_u8))
}

fn changes() -> impl Strategy<Value = Change> {
    prop_oneof![
        12 => (0..PROCESS_COUNT, 0..2_usize).prop_map(|(process, thread)| Change::Toggle { process, thread }),
        2 => (0..PROCESS_COUNT, tag_values()).prop_map(|(process, values)| Change::Retag { process, values }),
        1 => (0..=TAGS.len()).prop_map(Change::UseTags),
        1 => (1..=3_usize).prop_map(Change::UseStandbys),
    ]
}

prop_compose! {
    fn scenarios(partitions_max: i32, changes_max: usize)(
        assignor in 0..ASSIGNORS.len(),
        subtopologies in prop::collection::vec((1..=partitions_max, prop::bool::weighted(0.7)), 1..=2),
        num_standby_replicas in 1..=3_usize,
        num_warmup_replicas in 0..=3_usize,
        tag_count in 1..=TAGS.len(),
        is_silent in prop::bool::weighted(0.25),
        processes in prop::collection::vec(tag_values(), PROCESS_COUNT),
        changes in prop::collection::vec(changes(), 1..=changes_max),
    ) -> Scenario {
        Scenario {
            assignor, subtopologies, num_standby_replicas, num_warmup_replicas, tag_count, is_silent, processes, changes,
        }
    }
}

/// A scenario in progress.
struct Run {
    world: World,
    assignor: &'static dyn TaskAssignor,
    scenario: Scenario,
}

impl Run {
    fn new(scenario: &Scenario) -> Self {
        let mut group = Group::with_standbys(scenario.num_standby_replicas);
        group.0.settings.num_warmup_replicas = scenario.num_warmup_replicas;
        for (id, (task_count, is_stateful)) in scenario.subtopologies.iter().enumerate() {
            group.subtopology(&id.to_string(), *task_count, *is_stateful);
        }
        let world = World { group, disks: BTreeMap::new() };
        let mut run = Self { world, assignor: ASSIGNORS[scenario.assignor], scenario: scenario.clone() };
        run.change(&Change::UseTags(scenario.tag_count));
        run.change(&Change::Toggle { process: 0, thread: 0 });
        run
    }

    /// Plays the whole history, and returns the run with its stable assignment. The tags are in use at the end.
    fn played(scenario: &Scenario) -> (Self, Assignment) {
        let mut run = Self::new(scenario);
        for change in &scenario.changes {
            run.change(change);
            run.settle();
        }
        run.change(&Change::UseTags(scenario.tag_count));
        let assignment = run.settle();
        (run, assignment)
    }

    fn change(&mut self, change: &Change) {
        let group = &mut self.world.group;
        match *change {
            Change::Toggle { process, thread } => {
                let id = format!("m{process}{thread}");
                if group.0.members.remove(id.as_str()).is_none() || group.0.members.is_empty() {
                    group.join(&id, &process.to_string());
                }
            }
            Change::Retag { process, values } => self.scenario.processes[process] = values,
            Change::UseTags(count) => {
                group.0.settings.rack_aware_assignment_tags = TAGS[..count].iter().map(ToString::to_string).collect();
            }
            Change::UseStandbys(count) => group.0.settings.num_standby_replicas = count,
        }
        for spec in group.0.members.values_mut() {
            let values = self.scenario.processes[spec.process_id.parse::<usize>().unwrap()];
            let tags = TAGS.iter().zip(values).filter_map(|(key, value)| Some((key.to_string(), value?.to_string())));
            spec.client_tags = tags.collect();
            spec.is_silent = self.scenario.is_silent;
        }
        self.world.report_offsets();
    }

    fn assign(&self) -> Assignment {
        let group = &self.world.group;
        validate(&group.0, group.assign(self.assignor)).unwrap()
    }

    /// Assigns and lets the members catch up, until no warm-up remains.
    fn settle(&mut self) -> Assignment {
        for _ in 0..30 {
            let assignment = self.assign();
            self.world.apply(&assignment);
            if assignment.values().all(|tasks| tasks.warmup.is_empty()) {
                return assignment;
            }
        }
        panic!("warm-up tasks remain after 30 assignments");
    }

    /// Like `played`, but ends with a join, which makes the moves that a failover has put off.
    fn rebalanced(scenario: &Scenario) -> (Self, Assignment) {
        let (mut run, _) = Self::played(scenario);
        run.change(&Change::Toggle { process: 1, thread: 3 });
        let assignment = run.settle();
        (run, assignment)
    }
}

fn range(counts: impl Iterator<Item = usize> + Clone) -> usize {
    counts.clone().max().unwrap() - counts.min().unwrap()
}

proptest! {
    #![proptest_config(crate::types::property::seeded(64))]

    #[test]
    fn every_assignment_has_the_best_possible_spread(scenario in scenarios(4, 12)) {
        let mut run = Run::new(&scenario);
        // The members change before the warm-ups end, so that tasks with warm-ups are covered too.
        for change in &scenario.changes {
            run.change(change);
            let assignment = run.assign();
            let group = &run.world.group.0;
            for (task, placement) in placements(group, &assignment) {
                let alternatives = placement.alternatives(group);
                prop_assert_eq!(placement.standbys.len(), alternatives[0].standbys.len(), "{:?}", task);
                let best = alternatives.iter().map(|choice| choice.spread(group)).max();
                prop_assert_eq!(Some(placement.spread(group)), best, "{:?}", task);
            }
            let warmup_count: usize = assignment.values().map(|tasks| tasks.warmup.len()).sum();
            prop_assert!(warmup_count <= scenario.num_warmup_replicas);
            run.world.apply(&assignment);
        }
    }

    #[test]
    fn stable_assignment_is_balanced_and_stays_as_it_is(scenario in scenarios(8, 12)) {
        let (run, assignment) = Run::rebalanced(&scenario);
        prop_assert_eq!(&run.assign(), &assignment);
        prop_assert!(range(assignment.values().map(|tasks| tasks.active.len())) <= 1);

        let group = &run.world.group.0;
        let loads = loads(&assignment);
        for (task, placement) in placements(group, &assignment) {
            for choice in placement.equivalents(group) {
                let from: Vec<_> = placement.standbys.iter().filter(|one| !choice.standbys.contains(one)).collect();
                let to: Vec<_> = choice.standbys.iter().filter(|one| !placement.standbys.contains(one)).collect();
                if let ([from], [to]) = (&from[..], &to[..]) {
                    prop_assert!(loads[*from] <= loads[*to] + 1, "{:?} should move from {} to {}", task, from, to);
                }
            }
        }
    }

    #[test]
    fn with_one_tag_no_assignment_of_equal_spread_is_more_even(mut scenario in scenarios(3, 7)) {
        scenario.tag_count = 1;
        let (run, assignment) = Run::rebalanced(&scenario);
        let lowest = lowest_unevenness(&run.world.group.0, &assignment);
        prop_assert_eq!(unevenness(loads(&assignment).into_values()), lowest);
    }

    #[test]
    fn turning_the_tags_on_moves_no_active_task_and_converges_at_once(scenario in scenarios(6, 10)) {
        let (mut run, _) = Run::rebalanced(&Scenario { tag_count: 0, ..scenario.clone() });
        let before = run.settle();
        prop_assume!(range(before.values().map(|tasks| tasks.active.len())) <= 1);
        run.change(&Change::UseTags(scenario.tag_count));
        let after = run.assign();
        for (member, tasks) in &after {
            prop_assert_eq!(&tasks.active, &before[member].active);
        }
        run.world.apply(&after);
        prop_assert_eq!(run.assign(), after);
    }

    #[test]
    fn new_member_takes_only_its_share_of_the_active_tasks(scenario in scenarios(8, 10), process in 0..PROCESS_COUNT) {
        let (mut run, before) = Run::rebalanced(&scenario);
        run.change(&Change::Toggle { process, thread: 2 });
        let after = run.settle();
        prop_assert!(range(after.values().map(|tasks| tasks.active.len())) <= 1);
        for (member, tasks) in &before {
            prop_assert!(after[member].active.is_subset(&tasks.active), "{} gained a task", member);
        }
    }

    #[test]
    fn leave_moves_no_replica_that_can_stay(scenario in scenarios(8, 12), pick: prop::sample::Index) {
        let (mut run, before) = Run::rebalanced(&scenario);
        let leaver = *pick.get(&before.keys().collect::<Vec<_>>());
        prop_assume!(before.len() > 1 && !before[leaver].active.is_empty());
        run.world.group.0.members.remove(leaver);
        let group = &run.world.group.0;
        let after = placements(group, &run.assign());
        for (task, old) in placements(group, &before) {
            let new = &after[&task];
            if new.active != old.active {
                continue;
            }
            let kept_count = |standbys: &[MemberId]| standbys.iter().filter(|one| old.standbys.contains(one)).count();
            let most = new.equivalents(group).iter().map(|choice| kept_count(&choice.standbys)).max().unwrap();
            // With several tags, keeping one standby can rule out keeping two others.
            let required = if scenario.tag_count == 1 { most } else { most.min(1) };
            prop_assert!(kept_count(&new.standbys) >= required, "{:?} went from {:?} to {:?}", task, old, new);
        }
    }

    #[test]
    fn stopping_a_zone_restores_no_active_task_from_the_start(
        mut scenario in scenarios(8, 12),
        zone in 0..3_u8,
        leaves_per_assignment in 1..=4_usize,
    ) {
        // Every zone has a member, and every member has a zone.
        for (process, values) in (0..).zip(&mut scenario.processes) {
            values[0] = if process < 3 { Some(process) } else { values[0].or(Some(0)) };
        }
        scenario.changes.retain(|change| !matches!(change, Change::Retag { .. }));
        scenario.changes.extend((0..3).map(|process| Change::Toggle { process, thread: 2 }));
        if scenario.is_silent {
            // With more replicas than zones, a task can fail over twice. Only offsets tell an old standby from a new one.
            scenario.changes.push(Change::UseStandbys(scenario.num_standby_replicas.min(2)));
        }
        let (mut run, stable) = Run::played(&scenario);
        let group = &run.world.group.0;
        let before = placements(group, &stable);
        let mut doomed: Vec<MemberId> = group.members.keys().cloned().collect();
        doomed.retain(|member| group.members[member].client_tags["zone"] == zone.to_string());

        // The members time out one by one. No new replica catches up in that time.
        let mut assignment = stable;
        for leavers in doomed.chunks(leaves_per_assignment) {
            run.world.group.0.members.retain(|member, _| !leavers.contains(member));
            assignment = run.assign();
            run.world.group.apply(&assignment);
        }
        let group = &run.world.group.0;
        for (task, placement) in placements(group, &assignment) {
            let process = &group.members[&placement.active].process_id;
            prop_assert!(run.world.disks[process].contains(&task), "{:?} was on {:?}", task, before[&task]);
        }

        if !scenario.is_silent && scenario.num_warmup_replicas > 0 {
            run.world.apply(&assignment);
            prop_assert!(range(run.settle().values().map(|tasks| tasks.active.len())) <= 1);
        }
    }
}
