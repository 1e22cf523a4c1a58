//! Tests `streams.topology.updates=when-empty`, with which a group without live members accepts a changed topology.

use expect_test::expect;

use super::{Script, check, check_records};
use crate::state::coordinator::harness::config;

#[test]
fn empty_group_takes_a_changed_topology_and_a_rollback() {
    check_records(
        "topic in 2
         topic more 2
         config streams.topology.updates=when-empty
         J A pA
         L A
         topology 0: source=in,more changelog=counts
         J B pB
         create-topics
         H B 4
         restart
         commit B 5 more:0
         L B
         topology 0: source=in
         J C pC",
        expect![[""]],
    );
}

#[test]
fn default_and_dev_mode_reject_a_changed_topology() {
    for mut script in [Script::new(), Script::with_config(crate::config::Config::dev())] {
        for command in ["topic in 2", "J A pA", "L A", "topology 0: source=in changelog=counts"] {
            script.command(command);
        }
        assert_eq!(script.command("J B pB"), "J B pB\n  INVALID_REQUEST Topology updates are not supported yet.\n");
    }
}

#[test]
fn group_setting_overrides_the_brokers() {
    let settings =
        [("group.streams.topology.updates", "when-empty"), ("group.streams.initial.rebalance.delay.ms", "0")];
    Script::with_config(config(&settings)).run(
        "topic in 2
         topology 0: source=mistyped
         J A pA
         L A
         topology 0: source=in
         J B pB
         L B
         config streams.topology.updates=reject
         topology 0: source=mistyped
         J C pC",
        &expect![[""]],
    );
}

#[test]
fn static_members_that_left_temporarily_are_removed_in_the_same_step() {
    check_records(
        "topic in 2
         topic more 1
         config streams.topology.updates=when-empty
         J A pA instance=i1
         J B pB instance=i2
         L A -2 instance=i1 shutdown
         L B -2 instance=i2
         config streams.initial.rebalance.delay.ms=100
         topology 0: source=more 1: source=in
         J C pA instance=i1
         J D pB instance=i2
         wait 100
         H C 3 instance=i1
         commit A 2 in:0 txn
         H B 3 instance=i2",
        expect![[""]],
    );
}

#[test]
fn join_waits_for_the_sessions_of_a_killed_application_even_across_a_restart() {
    check(
        "topic in 2
         topic more 2
         config streams.topology.updates=when-empty
         J A pA instance=i1
         topology 0: source=in,more
         J B pA instance=i1
         wait 40000
         restart
         J B pA instance=i1
         wait 44999
         J B pA instance=i1
         wait 1
         J B pA instance=i1",
        expect![[""]],
    );
}

#[test]
fn old_instance_fails_after_one_session_timeout_while_the_new_topology_runs() {
    check(
        "topic in 2
         topic more 2
         config streams.topology.updates=when-empty
         J A pA
         wait 45000
         topology 0: source=in,more
         J B pB
         H A 2
         commit A 2 in:0
         topology 0: source=in
         J A pA
         wait 44000
         H B 4
         J A pA
         wait 1000
         J A pA
         H B 4",
        expect![[""]],
    );
}

#[test]
fn wait_continues_while_all_live_members_are_overdue() {
    check(
        "topic in 2
         topic more 2
         config streams.topology.updates=when-empty
         J A pA
         topology 0: source=more
         J B pB
         wait 20000
         H A 2
         wait 25000
         J B pB
         wait 20000
         J B pB",
        expect![[""]],
    );
}

#[test]
fn change_that_the_topics_cannot_serve_writes_nothing() {
    check_records(
        "topic in 2
         topic wide 3
         topic counts 2
         config streams.topology.updates=when-empty
         topology 0: source=in changelog=counts
         J A pA instance=i1
         L A -2 instance=i1
         topology 0: source=in,wide changelog=counts
         J B pB
         topology 0: source=absent changelog=counts
         J B pB
         topology 0: source=in,wide copartition=s0,s1
         J B pB
         topology 0: source=in 1: repartition=unwritten
         J B pB
         topology 0: source=in changelog=counts
         J B pA instance=i1",
        expect![[""]],
    );
}

#[test]
fn missing_source_topic_is_accepted_if_no_internal_topic_depends_on_it() {
    check(
        "topic in 2
         config streams.topology.updates=when-empty
         J A pA
         L A
         topology 0: source=later changelog=counts
         J B pB",
        expect![[""]],
    );
}

#[test]
fn assignment_computed_for_the_old_topology_is_discarded() {
    let settings = [
        ("group.streams.topology.updates", "when-empty"),
        ("group.streams.initial.rebalance.delay.ms", "0"),
        ("group.streams.assignors", "custom"),
    ];
    Script::with_config(config(&settings)).run(
        "topic in 2
         topic more 1
         J A pA
         topology 1: source=more
         J A pA                  # the member itself does not count as live
         assign
         H A 2",
        &expect![[""]],
    );
}

#[test]
fn released_client_replaces_a_draft_topology_but_a_draft_client_cannot() {
    check(
        "topic in 2
         topic more 1
         config streams.topology.updates=when-empty
         DJ A t1 pA
         initialize
         L A
         topology 0: source=more
         J B pB
         L B
         topology 0: source=in
         DJ C t1 pC
         initialize",
        expect![[""]],
    );
}
