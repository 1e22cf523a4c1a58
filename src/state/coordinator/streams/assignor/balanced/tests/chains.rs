//! Checks groups with many processes, in which moves form chains and most of them wait for a warm-up.

use proptest::prelude::*;

use super::world::World;
use crate::coordinator::streams::assignor::testing::Group;
use crate::coordinator::streams::assignor::{Assignment, BuiltIn};

#[derive(Clone, Debug)]
struct History {
    assignor: BuiltIn,
    task_count: i32,
    stateless_count: i32,
    standby_count: usize,
    warmup_count: usize,
    has_zones: bool,
    /// The number of threads of each process that runs at the start.
    processes: Vec<usize>,
    /// The processes that start or stop at each change, and the number of records restored after it.
    changes: Vec<(Vec<usize>, i64)>,
}

prop_compose! {
    fn histories()(
        is_sticky in prop::bool::weighted(0.2),
        task_count in 20..150_i32,
        stateless_count in 1..40_i32,
        standby_count in 1..=2_usize,
        warmup_count in 1..=3_usize,
        has_zones: bool,
        processes in prop::collection::vec(prop::sample::select(&[1, 1, 1, 2][..]), 6..30),
        changes in prop::collection::vec((prop::collection::vec(0..36_usize, 1..8), prop::sample::select(&[0, 50, 100, 100][..])), 1..8),
    ) -> History {
        let assignor = if is_sticky && has_zones { BuiltIn::Sticky } else { BuiltIn::HighlyAvailable };
        History { assignor, task_count, stateless_count, standby_count, warmup_count, has_zones, processes, changes }
    }
}

fn start(group: &mut Group, process: usize, thread_count: usize) {
    for thread in 0..thread_count {
        let id = format!("m{process}-{thread}");
        group.join(&id, &process.to_string());
        let spec = group.0.members.get_mut(id.as_str()).unwrap();
        spec.client_tags.insert("zone".to_owned(), (process % 3).to_string());
    }
}

/// Assigns without any progress until the assignment stays the same. Fails if an earlier one returns instead.
fn come_to_rest(world: &mut World) -> Result<(), TestCaseError> {
    let mut history: Vec<Assignment> = Vec::new();
    while !matches!(&history[..], [.., first, second] if first == second) {
        world.report(|| false);
        let (assignment, moves) = world.plan();
        world.apply(&assignment);
        let is_restoring = || world.holders().keys().any(|(process, task)| !world.is_caught_up(process, task));
        prop_assert!(moves.queued_count == 0 || moves.warmup_count > 0 || is_restoring(), "moves wait for nothing");
        let repeats = history.iter().filter(|earlier| **earlier == assignment).count();
        prop_assert!(repeats < 3 && history.len() < 100, "no rest after {} assignments", history.len());
        history.push(assignment);
    }
    Ok(())
}

proptest! {
    #![proptest_config(streamkeeper_base::seeded!(32))]

    #[test]
    fn no_task_moves_back_and_forth_while_the_warmups_of_its_chain_last(history in histories()) {
        let mut group = Group::with_standbys(history.standby_count);
        group.0.settings.num_warmup_replicas = history.warmup_count;
        group.subtopology("1", history.stateless_count, false);
        group.subtopology("0", history.task_count, true);
        if history.has_zones {
            group.0.settings.rack_aware_assignment_tags = vec!["zone".to_owned()];
        }
        for (process, thread_count) in history.processes.iter().enumerate() {
            start(&mut group, process, *thread_count);
        }
        let mut world = World::new(group, history.assignor);
        world.settle();
        for (processes, records) in &history.changes {
            for process in processes {
                let members = &mut world.group.0.members;
                let count_before = members.len();
                members.retain(|_, spec| *spec.process_id != process.to_string());
                if members.len() == count_before || members.is_empty() {
                    start(&mut world.group, *process, 1);
                }
            }
            for _ in 0..3 {
                come_to_rest(&mut world)?;
                world.restore(|| *records);
            }
        }
        world.settle();
    }
}
