//! Assignments that are computed on a background thread.

use super::explain::explain;
use super::script::{Script, run};
use crate::coordinator::members::explain::Wait;
use crate::coordinator::{Assignors, Effect};

/// A group in which A has both partitions, and the assignment for B's join is being computed.
fn computing() -> Script {
    let mut script = run("topic in 2\nJ A names=in instance=a");
    script.harness.env.limits.inline_subscriptions = 1;
    script.command("J B names=in");
    assert_eq!((state(&script), script.harness.effects.len()), ("2 of 3: A=2".to_owned(), 1));
    script
}

/// The assignment epoch, the group epoch, and the size of each target.
fn state(script: &Script) -> String {
    script.harness.check();
    let group = script.group();
    let sizes = group.member_targets.iter().map(|(id, target)| format!("{id}={}", target.len()));
    format!("{} of {}: {}", group.assignment_epoch(), group.epoch(), sizes.collect::<Vec<_>>().join(" "))
}

fn state_after(commands: &[&str]) -> String {
    let mut script = computing();
    for command in commands {
        script.command(command);
        assert!(script.harness.effects.len() <= 1, "one computation runs at a time");
    }
    state(&script)
}

#[test]
fn result_is_stored_for_its_epoch_although_the_group_has_changed() {
    assert_eq!(state_after(&["assign"]), "3 of 3: A=1 B=1");
    assert_eq!(state_after(&["J C names=in", "assign"]), "3 of 4: A=1 B=1");
    assert_eq!(state_after(&["J C names=in", "assign", "J C names=in", "assign"]), "4 of 4: A=1 B=1 C=0");
    assert_eq!(state_after(&["L B", "assign"]), "3 of 4: A=1");
}

#[test]
fn result_is_discarded_if_a_static_member_has_a_new_id_or_the_group_was_empty() {
    let [leave, rejoin] = ["L A -2 instance=a", "J Z names=in instance=a"];
    assert_eq!(state_after(&[leave, rejoin, "assign"]), "2 of 3: Z=2");
    assert_eq!(state_after(&[leave, rejoin, "J C names=in", "assign"]), "2 of 4: Z=2");
    assert_eq!(state_after(&[leave, rejoin, "assign", "J B names=in", "assign"]), "3 of 3: B=1 Z=1");
    assert_eq!(state_after(&["L B", "L A", "assign"]), "5 of 5: ");
}

#[test]
fn failed_computation_is_explained_and_retried() {
    let mut script = computing();
    script.harness.compute_assignments(|_| Err("it is busy".to_owned()));
    script.command("J B names=in");
    assert_eq!(script.harness.effects, []);
    let explained = explain(&script);
    let reason = "it is busy; retrying after 10 s or when the group changes".to_owned();
    assert_eq!(explained.waits, [Wait::Assignor { reason }]);

    for command in ["wait 10000", "J B names=in", "assign"] {
        script.command(command);
    }
    assert_eq!(state(&script), "3 of 3: A=1 B=1");
}

#[test]
fn assignment_above_the_state_limit_names_the_setting() {
    let mut script = computing();
    for command in ["assign", "topic in +1000", "J B names=in"] {
        script.command(command);
    }
    script.harness.env.limits.state_bytes = 1;
    script.command("assign");
    assert_eq!(state(&script), "3 of 4: A=1 B=1");
    let reason = script.harness.soft.consumers["g"].offload_delay(4, script.harness.env.now).unwrap();
    assert!(reason.starts_with("its assignment is too large for memory.state.bytes;"), "{reason}");
}

#[test]
fn assignors_stay_within_their_estimated_memory() {
    for partition_count in [1, 50] {
        let mut script = computing();
        let names: Vec<String> = (0..50).map(|number| format!("t{number}")).collect();
        for (number, name) in names.iter().enumerate() {
            script.harness.create_topic(name, partition_count);
            script.command(&format!("J m{number} names={}", names[..=number].join(",")));
        }
        script.command("assign");
        script.command("J B names=in");
        let Some(Effect::ComputeAssignment(task)) = script.harness.effects.pop() else { panic!() };
        for name in ["uniform", "range"] {
            let compute = || drop(task.input.clone().compute(name, &Assignors::default()).unwrap());
            let peak_bytes = usize::try_from(allocation_counter::measure(compute).bytes_max).unwrap();
            assert!(peak_bytes < task.input.memory_bytes(), "{name}, {partition_count} partitions: {peak_bytes}");
        }
    }
}
