//! Checks that each process gets its share of every subtopology, with the fewest moves.

use proptest::prelude::*;

use super::oracle::{imbalance, loads};
use super::world::World;
use crate::coordinator::streams::assignor::balanced::SHARES_MAX;
use crate::coordinator::streams::assignor::testing::{Group, format_assignment};
use crate::coordinator::streams::assignor::{Assignment, BuiltIn, GroupSpec, PendingMoves};
use crate::coordinator::streams::tasks::Tasks;

fn world(subtopologies: &[(i32, bool)], standby_count: usize) -> World {
    let mut group = Group::with_standbys(standby_count);
    group.0.settings.num_warmup_replicas = 2;
    for (id, (task_count, is_stateful)) in subtopologies.iter().enumerate() {
        group.subtopology(&id.to_string(), *task_count, *is_stateful);
    }
    World::new(group, BuiltIn::HighlyAvailable)
}

/// Starts, restarts or stops a process. It keeps its disk.
fn deploy(world: &mut World, process: usize, thread_count: usize) {
    world.group.0.members.retain(|_, spec| *spec.process_id != process.to_string());
    for thread in 0..thread_count {
        world.group.join(&format!("m{process}-{thread}"), &process.to_string());
    }
}

/// Returns the number of active tasks on each process, among the subtopologies for which `counts` holds.
fn active_counts(group: &GroupSpec, assignment: &Assignment, counts: impl Fn(&str) -> bool) -> Vec<usize> {
    let loads = loads(group, assignment, |tasks| tasks.active.iter().filter(|(id, _)| counts(id)).count());
    loads.values().map(|members| members.iter().sum()).collect()
}

/// Whether each process has its share of all tasks, of the stateful ones, and of each subtopology.
fn has_shares(group: &GroupSpec, assignment: &Assignment) -> bool {
    let is_even = |counts: &dyn Fn(&str) -> bool| imbalance(group, &active_counts(group, assignment, counts)) == 0;
    is_even(&|_| true)
        && is_even(&|id| group.subtopologies[id].is_stateful)
        && group.subtopologies.keys().all(|wanted| is_even(&|id| *id == **wanted))
}

/// Starts one process after the other, and returns the active tasks of each subtopology on each process.
fn grow(subtopologies: &[(i32, bool)], standby_count: usize, thread_counts: &[usize]) -> Vec<Vec<usize>> {
    let mut world = world(subtopologies, standby_count);
    let mut assignment = Assignment::new();
    for (process, thread_count) in thread_counts.iter().enumerate() {
        deploy(&mut world, process, *thread_count);
        assignment = world.settle();
    }
    let group = &world.group.0;
    group.subtopologies.keys().map(|wanted| active_counts(group, &assignment, |id| *id == **wanted)).collect()
}

#[test]
fn scale_out_spreads_stateful_and_stateless_subtopologies() {
    for standby_count in 0..=2 {
        let counts = grow(&[(12, true), (12, true), (8, false), (4, false)], standby_count, &[2; 4]);
        assert_eq!(counts, [[3; 4], [3; 4], [2; 4], [1; 4]], "{standby_count} standbys");
    }
}

#[test]
fn shares_of_a_subtopology_follow_the_threads() {
    assert_eq!(grow(&[(14, true), (7, true), (7, false)], 1, &[1, 2, 4]), [[2, 4, 8], [1, 2, 4], [1, 2, 4]]);
}

#[test]
fn subtopologies_with_fewer_tasks_than_processes_fill_each_others_gaps() {
    let counts = grow(&[(3, true); 4], 0, &[1; 6]);
    assert!(counts.iter().flatten().all(|count| *count <= 1), "{counts:?}");
    assert!((0..6).all(|process| counts.iter().map(|row| row[process]).sum::<usize>() == 2), "{counts:?}");
}

#[test]
fn group_with_too_many_shares_keeps_its_totals_and_spreads_its_largest_subtopology() {
    let process_count = 500;
    let mut subtopologies = vec![(3, true); SHARES_MAX / process_count + 20];
    subtopologies.extend([(2, false), (1_000, true)]);
    let mut world = world(&subtopologies, 0);
    for process in 0..process_count {
        deploy(&mut world, process, 1);
    }
    let (assignment, _) = world.plan();
    let (group, largest) = (&world.group.0, (subtopologies.len() - 1).to_string());
    assert_eq!(active_counts(group, &assignment, |id| id == largest), vec![2; process_count]);
    assert_eq!(imbalance(group, &active_counts(group, &assignment, |_| true)), 0);
}

/// Returns the number of active tasks of `after` that have another process in `before`.
fn move_count(group: &Group, before: &Assignment, after: &Assignment) -> usize {
    let [before, after] = [before, after].map(|assignment| group.hosts(assignment, |tasks| &tasks.active));
    before.iter().zip(after).filter(|(before, after)| *before != after).count()
}

proptest! {
    #![proptest_config(streamkeeper_base::seeded!(64))]

    #[test]
    fn every_deployment_ends_with_the_shares_of_each_subtopology_and_stays(
        subtopologies in prop::collection::vec((1..=14_i32, prop::bool::weighted(0.7)), 2..=6),
        standby_count in 0..=2_usize,
        deployments in prop::collection::vec((0..9_usize, prop::sample::select(&[0, 0, 1, 1, 2, 3, 8][..])), 1..=10),
    ) {
        let mut world = world(&subtopologies, standby_count);
        deploy(&mut world, 9, 2);
        for (process, thread_count) in deployments {
            deploy(&mut world, process, thread_count);
            let assignment = world.settle();
            prop_assert!(has_shares(&world.group.0, &assignment), "{}", format_assignment(&assignment));
            let (next, moves) = world.plan();
            prop_assert_eq!((move_count(&world.group, &assignment, &next), moves), (0, PendingMoves::default()));
        }
    }

    #[test]
    fn no_placement_with_the_shares_needs_fewer_moves(
        task_counts in prop::collection::vec(1..=2_i32, 1..=3),
        thread_counts in prop::array::uniform3(1..=3_usize),
        start in 0..729_usize,
    ) {
        let subtopologies: Vec<_> = task_counts.iter().map(|count| (*count, true)).collect();
        let mut world = world(&subtopologies, 0);
        world.group.0.settings.num_warmup_replicas = 0;
        for (process, thread_count) in thread_counts.into_iter().enumerate() {
            deploy(&mut world, process, thread_count);
        }
        // Each digit of a number in base 3 is the process of one task.
        let group = world.group.0.clone();
        let numbered = |mut number: usize| {
            let mut assignment = Assignment::new();
            assignment.extend(group.members.keys().map(|id| (id.clone(), Tasks::default())));
            for (id, subtopology) in &group.subtopologies {
                for partition in 0..subtopology.task_count {
                    assignment.get_mut(&*format!("m{}-0", number % 3)).unwrap().active.insert(id, partition);
                    number /= 3;
                }
            }
            assignment
        };
        let before = numbered(start);
        world.apply(&before);
        let all = (0..3_usize.pow(u32::try_from(group.task_count()).unwrap())).map(numbered);
        let fewest = all.filter(|after| has_shares(&group, after)).map(|after| move_count(&world.group, &before, &after));
        prop_assert_eq!(Some(move_count(&world.group, &before, &world.plan().0)), fewest.min());
    }
}
