//! Checks the invariant of a step, and the spread and balance of the goal, over random zones, tags and histories.

use proptest::prelude::*;
use streamkeeper_base::types::{CollectMap, MemberId, ProcessId};

use super::oracle::{Placement, Task, imbalance, loads, lowest_imbalance, placements, spread};
use super::world::World;
use crate::coordinator::streams::assignor::testing::{Group, format_assignment};
use crate::coordinator::streams::assignor::{Assignment, BuiltIn, GroupSpec, PendingMoves};
use crate::coordinator::streams::tasks::{TaskSet, Tasks};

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
    /// Processes start with these numbers of members, or stop if the number is 0.
    Deploy(Vec<(usize, usize)>),
    Retag {
        process: usize,
        values: TagValues,
    },
    /// The setting changes to the first so many of `TAGS`.
    UseTags(usize),
    UseStandbys(usize),
    CleanDisks,
}

#[derive(Clone, Debug)]
struct Scenario {
    assignor: BuiltIn,
    subtopologies: Vec<(i32, bool)>,
    num_standby_replicas: usize,
    num_warmup_replicas: usize,
    tag_count: usize,
    /// The number of processes, from the first on, that are too old to report task offsets.
    silent_count: usize,
    processes: Vec<TagValues>,
    changes: Vec<Change>,
}

fn tag_values() -> impl Strategy<Value = TagValues> {
    prop::array::uniform3(prop::option::weighted(0.9, 0..3_u8))
}

fn changes() -> impl Strategy<Value = Change> {
    prop_oneof![
        8 => (0..PROCESS_COUNT, 0..3_usize).prop_map(|(process, thread)| Change::Toggle { process, thread }),
        2 => (0..PROCESS_COUNT, tag_values()).prop_map(|(process, values)| Change::Retag { process, values }),
        1 => (0..=TAGS.len()).prop_map(Change::UseTags),
        1 => (0..=3_usize).prop_map(Change::UseStandbys),
        6 => prop::collection::vec((0..PROCESS_COUNT, prop::sample::select(&[0, 0, 1, 2, 4, 8][..])), 1..=3).prop_map(Change::Deploy),
        2 => Just(Change::CleanDisks),
    ]
}

prop_compose! {
    fn scenarios(partitions_max: i32, changes_max: usize)(
        assignor in prop::sample::select(BuiltIn::ALL),
        subtopologies in prop::collection::vec((1..=partitions_max, prop::bool::weighted(0.7)), 1..=3),
        num_standby_replicas in 0..=3_usize,
        num_warmup_replicas in 0..=3_usize,
        tag_count in 0..=TAGS.len(),
        silent_count in prop::sample::select(&[0, 0, 0, PROCESS_COUNT][..]),
        processes in prop::collection::vec(tag_values(), PROCESS_COUNT),
        changes in prop::collection::vec(changes(), 1..=changes_max),
    ) -> Scenario {
        Scenario {
            assignor, subtopologies, num_standby_replicas, num_warmup_replicas, tag_count, silent_count, processes, changes,
        }
    }
}

impl Scenario {
    /// The same history with `highly_available`, and with members that can warm up.
    fn with_warmups(self) -> Self {
        let num_warmup_replicas = self.num_warmup_replicas.max(1);
        Self { assignor: BuiltIn::HighlyAvailable, silent_count: 0, num_warmup_replicas, ..self }
    }

    /// The same history with tags and standbys from start to end.
    fn with_zones(mut self) -> Self {
        self.changes.retain(|change| !matches!(change, Change::UseTags(0) | Change::UseStandbys(0)));
        Self { tag_count: self.tag_count.max(1), num_standby_replicas: self.num_standby_replicas.max(1), ..self }
    }

    /// Keeps `sticky` from giving Kafka's assignments.
    fn in_steps(self) -> Self {
        if self.assignor == BuiltIn::Sticky { self.with_zones() } else { self }
    }
}

/// A scenario in progress.
struct Run {
    world: World,
    scenario: Scenario,
}

impl Run {
    fn new(scenario: &Scenario) -> Self {
        let mut group = Group::with_standbys(scenario.num_standby_replicas);
        group.0.settings.num_warmup_replicas = scenario.num_warmup_replicas;
        for (id, (task_count, is_stateful)) in scenario.subtopologies.iter().enumerate() {
            group.subtopology(&id.to_string(), *task_count, *is_stateful);
        }
        let mut run = Self { world: World::new(group, scenario.assignor), scenario: scenario.clone() };
        run.change(&Change::UseTags(scenario.tag_count));
        run.change(&Change::Deploy(vec![(0, 1)]));
        run
    }

    /// Plays the whole history, and returns the run with its stable assignment. It ends with a join, which makes the
    /// moves that could not warm up.
    fn played(scenario: &Scenario) -> (Self, Assignment) {
        let mut run = Self::new(scenario);
        for change in &scenario.changes {
            run.change(change);
            run.world.settle();
        }
        run.change(&Change::UseTags(scenario.tag_count));
        run.change(&Change::Toggle { process: 1, thread: 3 });
        let assignment = run.world.settle();
        (run, assignment)
    }

    fn group(&self) -> &GroupSpec {
        &self.world.group.0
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
            Change::Deploy(ref processes) => {
                for (process, thread_count) in processes {
                    group.0.members.retain(|_, spec| *spec.process_id != process.to_string());
                    let thread_count = if group.0.members.is_empty() { *thread_count.max(&1) } else { *thread_count };
                    for thread in 0..thread_count {
                        group.join(&format!("m{process}-{thread}"), &process.to_string());
                    }
                }
            }
            Change::Retag { process, values } => self.scenario.processes[process] = values,
            Change::UseTags(count) => {
                group.0.settings.rack_aware_assignment_tags = TAGS[..count].iter().map(ToString::to_string).collect();
            }
            Change::UseStandbys(count) => group.0.settings.num_standby_replicas = count,
            Change::CleanDisks => self.world.clean_disks(),
        }
        for spec in self.world.group.0.members.values_mut() {
            let process: usize = spec.process_id.parse().unwrap();
            let values = self.scenario.processes[process];
            let tags = TAGS.iter().zip(values).filter_map(|(key, value)| Some((key.to_string(), value?.to_string())));
            spec.client_tags = tags.collect_map();
            spec.is_silent = process < self.scenario.silent_count;
        }
    }

    /// Takes one step, and checks it against what the processes really have.
    fn checked_step(&mut self) -> Result<PendingMoves, TestCaseError> {
        let group = self.group();
        let targets = group.members.iter().filter_map(|(id, spec)| Some((id.clone(), spec.target.clone()?)));
        let before = placements(group, &targets.collect_map());
        let (assignment, moves) = self.world.plan();
        let after = placements(group, &assignment);
        for (task, old) in &before {
            self.check_task(task, old, &after[task])?;
        }
        let warmup_count: usize = after.values().map(|placement| placement.warmups.len()).sum();
        prop_assert!(warmup_count <= group.settings.num_warmup_replicas);
        self.world.apply(&assignment);
        Ok(moves)
    }

    fn check_task(&self, task: &Task, old: &Placement, new: &Placement) -> Result<(), TestCaseError> {
        let group = self.group();
        let standby_count = group.settings.num_standby_replicas.min(self.world.group.process_count() - 1);
        prop_assert_eq!(new.standbys.len(), standby_count);

        let is_caught_up = |process: &&ProcessId| self.world.is_caught_up(process, task);
        let old_copies = old.replicas().filter(is_caught_up);
        let new_copies = new.replicas().filter(is_caught_up);
        let context = format!("{task:?} went from {old:?} to {new:?}");
        // After the number of standbys is lowered, only reports tell which to keep.
        if old.standbys.len() > standby_count {
            return Ok(());
        }
        prop_assert!(new_copies.clone().count() >= old_copies.clone().count(), "{} and lost a copy", context);
        // An active replica without a zone takes a place whatever the spread.
        let has_zone = |process: &ProcessId| self.scenario.processes[process.parse::<usize>().unwrap()][0].is_some();
        if new.active.iter().all(has_zone) {
            let zone_counts =
                [spread(group, old_copies), spread(group, new_copies)].map(|spread| spread.first().copied());
            prop_assert!(zone_counts[1] >= zone_counts[0], "{} and lost a zone", context);
        }
        if old.active.iter().any(|process| is_caught_up(&process)) {
            prop_assert!(new.active.iter().all(|process| is_caught_up(&process)), "{} and stopped", context);
        }
        Ok(())
    }
}

fn stateful_count(group: &GroupSpec, tasks: &Tasks) -> usize {
    tasks.active.iter().filter(|(id, _)| group.subtopologies[*id].is_stateful).count()
}

/// Checks that each process has its share of the active tasks, also of each subtopology, and that its members differ by
/// at most one task.
fn check_balance(group: &GroupSpec, assignment: &Assignment) -> Result<(), TestCaseError> {
    let stateful = loads(group, assignment, |tasks| stateful_count(group, tasks));
    let active = loads(group, assignment, |tasks| tasks.active.len());
    let replicas = loads(group, assignment, |tasks| stateful_count(group, tasks) + tasks.standby.len());
    let of_subtopology = |id| loads(group, assignment, |tasks| tasks.active.iter().filter(|task| task.0 == id).count());
    let by_subtopology: Vec<_> = group.subtopologies.keys().map(of_subtopology).collect();
    for loads in by_subtopology.iter().chain([&stateful, &active]) {
        let sums: Vec<usize> = loads.values().map(|members| members.iter().sum()).collect();
        prop_assert_eq!(imbalance(group, &sums), 0, "{:?}", loads);
    }
    for members in stateful.values().chain(active.values()).chain(replicas.values()) {
        prop_assert!(members.iter().max().unwrap() - members.iter().min().unwrap() <= 1, "{:?}", members);
    }
    Ok(())
}

proptest! {
    #![proptest_config(streamkeeper_base::seeded!(128))]

    #[test]
    fn no_step_gives_up_a_copy_and_every_history_ends_balanced(
        scenario in scenarios(8, 14).prop_map(Scenario::with_warmups),
        dice in prop::collection::vec(0..6_i64, 97),
    ) {
        let mut run = Run::new(&scenario);
        let mut dice = dice.into_iter().cycle();
        let mut roll = || dice.next().unwrap();
        // The group changes while replicas are restored, and the broker forgets some reports.
        for change in &scenario.changes {
            run.change(change);
            for _ in 0..=roll() {
                run.world.report(|| roll() == 0);
                run.checked_step()?;
                run.world.restore(|| 20 * roll());
            }
        }
        let mut step_count = 0;
        loop {
            run.world.restore(|| 1 + 20 * roll());
            run.world.report(|| false);
            if run.checked_step()? == PendingMoves::default() {
                break;
            }
            step_count += 1;
            prop_assert!(step_count < 1_000, "the moves do not end");
        }
        let assignment = run.world.settle();
        check_balance(run.group(), &assignment)?;
    }

    #[test]
    fn step_during_handovers_moves_no_task(scenario in scenarios(8, 6).prop_map(Scenario::with_warmups)) {
        let (mut run, _) = Run::played(&scenario);
        run.world.settle();
        let settled = run.world.settle();
        // Each active task has been revoked from one member, and has not reached the next one.
        for spec in run.world.group.0.members.values_mut() {
            spec.active = TaskSet::default();
        }
        prop_assert_eq!(format_assignment(&run.world.plan().0), format_assignment(&settled));
    }

    #[test]
    fn process_that_restarts_without_state_runs_no_task_that_has_a_standby(
        scenario in scenarios(8, 6).prop_map(Scenario::with_warmups),
        thread_count in 1..=4_usize,
    ) {
        let (mut run, _) = Run::played(&scenario);
        run.change(&Change::Deploy(vec![(0, thread_count), (1, 1)]));
        run.change(&Change::UseStandbys(scenario.num_standby_replicas.max(1)));
        run.world.settle();
        let ids = |prefix| (0..thread_count).map(move |thread| MemberId::from(format!("{prefix}-{thread}")));
        // The old members revoke nothing, so only the targets change.
        let retarget = |world: &mut World| {
            let (assignment, _) = world.plan();
            let live: Vec<_> = world.group.0.members.values().filter(|spec| &*spec.process_id != "0").cloned().collect();
            for (id, spec) in &mut world.group.0.members {
                spec.target = Some(assignment[id].clone());
                // A standby that changes members in a live process is reported by its new member.
                let of_process = live.iter().filter(|other| other.process_id == spec.process_id);
                let ends = of_process.flat_map(|other| other.task_end_offsets.clone());
                spec.task_end_offsets.extend(ends.filter(|(task, _)| assignment[id].standby.contains(&task.0, task.1)));
            }
            assignment
        };
        let share = |run: &Run, assignment: &Assignment| -> usize {
            let tasks = ids("m0").chain(ids("new")).filter_map(|id| assignment.get(&id));
            tasks.map(|tasks| stateful_count(run.group(), tasks)).sum()
        };
        let before = retarget(&mut run.world);
        for old in ids("m0") {
            run.world.group.0.members.get_mut(&old).unwrap().may_be_replaced = true;
        }
        for new in ids("new") {
            run.world.group.join(&new, "0");
            run.change(&Change::CleanDisks);
            let assignment = retarget(&mut run.world);
            prop_assert!(share(&run, &assignment) <= share(&run, &before), "{}", format_assignment(&assignment));
        }
        for old in ids("m0") {
            run.world.group.0.members.get_mut(&old).unwrap().is_unresponsive = true;
        }
        for old in ids("m0") {
            run.world.group.0.members.remove(&old);
            let assignment = retarget(&mut run.world);
            for new in ids("new") {
                prop_assert_eq!(stateful_count(run.group(), &assignment[&new]), 0, "{}", format_assignment(&assignment));
            }
        }
    }

    #[test]
    fn failover_avoids_a_process_that_may_have_dead_members(scenario in scenarios(8, 6).prop_map(Scenario::with_warmups)) {
        let (mut run, _) = Run::played(&scenario);
        run.change(&Change::Deploy(vec![(0, 1), (1, 1), (2, 1)]));
        run.change(&Change::UseStandbys(2));
        let before = run.world.settle();
        run.world.group.0.members.get_mut("m0-0").unwrap().may_be_replaced = true;
        run.world.group.join(&MemberId::from("new"), "0");
        run.world.group.0.members.remove("m2-0").unwrap();
        let (after, _) = run.world.plan();
        let share = stateful_count(run.group(), &after["m0-0"]) + stateful_count(run.group(), &after["new"]);
        prop_assert!(share <= stateful_count(run.group(), &before["m0-0"]), "{}", format_assignment(&after));
    }

    #[test]
    fn in_memory_state_changes_threads_only_for_a_new_thread(
        scenario in scenarios(8, 14).prop_map(Scenario::with_warmups),
        dice in prop::collection::vec(0..6_i64, 97),
    ) {
        let mut run = Run::new(&scenario);
        run.world.is_in_memory = true;
        let mut dice = dice.into_iter().cycle();
        for change in &scenario.changes {
            run.change(change);
            for _ in 0..8 {
                let new_members = run.group().members.values().filter(|spec| spec.target.is_none());
                let grown: Vec<ProcessId> = new_members.map(|spec| spec.process_id.clone()).collect();
                let before = run.world.holders();
                run.world.report(|| false);
                let (assignment, _) = run.world.plan();
                run.world.apply(&assignment);
                for (replica, holder) in run.world.holders().iter().filter(|((process, _), _)| !grown.contains(process)) {
                    prop_assert_eq!(before.get(replica).unwrap_or(holder), holder, "{:?}", replica);
                }
                run.world.restore(|| 20 * dice.next().unwrap());
            }
        }
        run.world.settle();
    }

    #[test]
    fn assignment_comes_to_rest_while_no_replica_makes_progress(scenario in scenarios(24, 30).prop_map(Scenario::in_steps), is_mixed in prop::bool::weighted(0.2)) {
        let mut run = Run::new(&Scenario { silent_count: if is_mixed { 2 } else { scenario.silent_count }, ..scenario.clone() });
        // Processes that cannot warm up get their replicas at once, and the goal adapts to each.
        let steps_max = if is_mixed { 100 } else { 30 };
        for (records, change) in [0, 0, 30, 100, 0].into_iter().cycle().zip(&scenario.changes) {
            run.change(change);
            let mut history: Vec<Assignment> = Vec::new();
            while !matches!(&history[..], [.., first, second, third] if first == second && second == third) {
                prop_assert!(history.len() < steps_max, "{}", history.iter().map(format_assignment).collect::<Vec<_>>().join("\n"));
                // Every other assignment is computed before the members have reported on the one before.
                if history.len().is_multiple_of(2) {
                    run.world.report(|| false);
                }
                let (assignment, _) = run.world.plan();
                run.world.apply(&assignment);
                history.push(assignment);
            }
            run.world.restore(|| records);
        }
        run.world.settle();
    }

    #[test]
    fn target_comes_to_rest_while_no_member_reaches_it(scenario in scenarios(12, 14).prop_map(Scenario::with_warmups)) {
        let mut run = Run::new(&scenario);
        for change in &scenario.changes {
            run.change(change);
            for _ in 0..4 {
                run.world.report(|| false);
                let mut history: Vec<Assignment> = Vec::new();
                while !matches!(&history[..], [.., first, second] if first == second) {
                    prop_assert!(history.len() < 30, "{}", history[26..].iter().map(format_assignment).collect::<Vec<_>>().join("\n"));
                    let (assignment, _) = run.world.plan();
                    // The revocations start, but never complete.
                    for (id, spec) in &mut run.world.group.0.members {
                        let revoked = spec.active.difference(&assignment[id].active);
                        spec.active = spec.active.difference(&revoked);
                        spec.target = Some(assignment[id].clone());
                    }
                    history.push(assignment);
                }
                run.world.apply(history.last().unwrap());
                run.world.restore(|| 100);
            }
        }
    }

    #[test]
    fn stable_assignment_is_balanced_and_spread_and_stays_as_it_is(scenario in scenarios(8, 12).prop_map(Scenario::in_steps)) {
        let (mut run, assignment) = Run::played(&scenario);
        check_balance(run.group(), &assignment)?;
        for (task, placement) in placements(run.group(), &assignment) {
            let best = placement.alternatives(run.group()).iter().map(|choice| choice.spread(run.group())).max();
            prop_assert_eq!(Some(placement.spread(run.group())), best, "{:?}", task);
        }
        let unchanged = (assignment, PendingMoves::default());
        prop_assert_eq!(&run.world.plan(), &unchanged);
        run.world.report(|| true);
        prop_assert_eq!(&run.world.plan(), &unchanged, "after the broker has forgotten all reports");
    }

    #[test]
    fn without_tags_no_choice_of_standbys_is_more_even(mut scenario in scenarios(2, 7)) {
        scenario.assignor = BuiltIn::HighlyAvailable;
        scenario.tag_count = 0;
        let (run, assignment) = Run::played(&scenario);
        let group = run.group();
        let replicas = loads(group, &assignment, |tasks| stateful_count(group, tasks) + tasks.standby.len());
        let sums: Vec<usize> = replicas.values().map(|members| members.iter().sum()).collect();
        prop_assert_eq!(imbalance(group, &sums), lowest_imbalance(group, &assignment));
    }

    #[test]
    fn turning_the_tags_on_moves_no_active_task(scenario in scenarios(6, 10), assignor in prop::sample::select(BuiltIn::ALL)) {
        let (mut run, before) = Run::played(&Scenario { tag_count: 0, assignor: BuiltIn::HighlyAvailable, ..scenario });
        if run.group().settings.num_standby_replicas > 0 {
            run.world.assignor = assignor;
        }
        run.change(&Change::UseTags(TAGS.len()));
        for (member, tasks) in run.world.settle() {
            prop_assert_eq!(&tasks.active, &before[&member].active);
        }
    }

    #[test]
    fn without_standbys_a_new_instance_is_the_only_one_that_restores(
        task_count in 1..40_i32,
        instance_count in 1..PROCESS_COUNT,
        thread_count in 1..=3_usize,
        scenario in scenarios(1, 1).prop_map(Scenario::with_warmups),
    ) {
        let subtopologies = vec![(task_count, true)];
        let mut run = Run::new(&Scenario { subtopologies, num_standby_replicas: 0, ..scenario });
        run.world.group.0.members.clear();
        for process in 0..=instance_count {
            run.world.cold_starts.clear();
            for thread in 0..thread_count {
                run.change(&Change::Toggle { process, thread });
            }
            run.world.settle();
            run.world.clean_disks();
        }
        prop_assert_eq!(run.world.cold_starts.len(), usize::try_from(task_count).unwrap() / (instance_count + 1));
        prop_assert!(run.world.cold_starts.iter().all(|(process, _)| **process == instance_count.to_string()));
    }

    #[test]
    fn stopping_a_zone_restores_no_active_task_from_the_start(
        mut scenario in scenarios(8, 12).prop_map(Scenario::with_zones),
        zone in 0..3_u8,
        leaves_per_assignment in 1..=4_usize,
    ) {
        // Every zone has a member, and every member has a zone.
        for (process, values) in (0..).zip(&mut scenario.processes) {
            values[0] = if process < 3 { Some(process) } else { values[0].or(Some(0)) };
        }
        scenario.changes.retain(|change| !matches!(change, Change::Retag { .. }));
        scenario.changes.extend((0..3).map(|process| Change::Toggle { process, thread: 4 }));
        if scenario.silent_count > 0 {
            // With more replicas than zones, a task can fail over twice. Only offsets tell an old standby from a new one.
            scenario.changes.push(Change::UseStandbys(scenario.num_standby_replicas.min(2)));
        }
        let (mut run, stable) = Run::played(&scenario);
        let mut doomed: Vec<MemberId> = run.group().members.keys().cloned().collect();
        doomed.retain(|member| run.group().members[member].client_tags["zone"] == zone.to_string());

        // The members time out one by one. No new replica catches up in that time.
        let mut assignment = stable;
        for leavers in doomed.chunks(leaves_per_assignment) {
            run.world.group.0.members.retain(|member, _| !leavers.contains(member));
            run.world.report(|| false);
            assignment = run.world.plan().0;
            run.world.apply(&assignment);
        }
        for (task, placement) in placements(run.group(), &assignment) {
            prop_assert!(placement.active.iter().all(|process| run.world.offset(process, &task) > 0), "{:?}", task);
        }

        if scenario.silent_count == 0 && scenario.num_warmup_replicas > 0 {
            let assignment = run.world.settle();
            check_balance(run.group(), &assignment)?;
        }
    }
}
