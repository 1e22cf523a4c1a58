//! Tests that the coordinator gives rack-aware assignment its input, and reassigns when that input changes.

use super::Script;
use crate::coordinator::streams::tasks::Tasks;

/// Starts a group with one stateful task, which A runs, and one standby.
fn start() -> Script {
    let mut script = Script::new();
    for command in [
        "config streams.num.standby.replicas=1",
        "topology 0: source=in changelog=log",
        "topic in 1",
        "topic log 1",
        "J A pA tags=zone:a",
        "J B pB tags=zone:a",
        "J C pC tags=zone:b",
    ] {
        script.command(command);
    }
    script
}

/// Returns the members whose target assignment satisfies `has_role`.
fn members(script: &Script, has_role: fn(&Tasks) -> bool) -> String {
    let group = script.streams_group();
    let ids = group.members.keys().filter(|id| group.target_of(id).is_some_and(has_role));
    ids.map(ToString::to_string).collect()
}

fn standbys(script: &Script) -> String {
    members(script, |tasks| !tasks.standby.is_empty())
}

#[test]
fn standby_follows_the_setting_and_the_tags_of_the_members() {
    let mut script = start();
    assert_eq!(standbys(&script), "B");
    script.command("config streams.rack.aware.assignment.tags=zone");
    script.command("H C 4");
    assert_eq!(standbys(&script), "C");
    // B must revoke its standby.
    script.command("H B 3");
    script.command("J D pD tags=zone:a");
    script.command("H C 5 tags=zone:a");
    assert_eq!(standbys(&script), "C");
    script.command("H D 6 tags=zone:c");
    assert_eq!(standbys(&script), "D");
    assert_eq!(members(&script, |tasks| !tasks.active.is_empty()), "A");
}

#[test]
fn join_during_a_handover_is_no_failover() {
    let mut script = Script::new();
    for command in [
        "config streams.num.standby.replicas=1",
        "config streams.rack.aware.assignment.tags=zone",
        "topology 0: source=in changelog=log",
        "topic in 6",
        "topic log 6",
        "J A pA tags=zone:a offsets= ends=",
        "J B pB tags=zone:b offsets= ends=",
        // A must revoke the tasks of B. They have no current owner when C joins.
        "H A 2",
        "J C pC tags=zone:c offsets= ends=",
    ] {
        script.command(command);
    }
    assert_eq!(members(&script, |tasks| tasks.active.len() == 2 && tasks.warmup.is_empty()), "ABC");
}
