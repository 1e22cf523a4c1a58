//! Tests `streams.topology.updates=when-empty`, with which a group without live members accepts a changed topology.

use std::sync::Arc;

use expect_test::expect;
use streamkeeper_base::types::{Authorizer, Principal};
use streamkeeper_protocol::Response;

use super::{Script, check};
use crate::coordinator::Input;
use crate::coordinator::harness::config;

/// Runs `commands` without output, and returns a script that prints the records of later commands.
fn records_after(commands: &str) -> Script {
    let mut script = Script::new();
    for command in commands.lines() {
        script.command(command);
    }
    script.out.clear();
    script.shows_records = true;
    script
}

#[test]
fn empty_group_takes_a_changed_topology_and_a_rollback() {
    check(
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
        expect![[r#"
            J A pA
              2; A{0:[0,1]} S{} W{}; eie 0 []
            L A
              -1; -
            J B pB
              4; A{} S{} W{}; st[3 "Internal topics are missing: counts"]; eie 0 []
            create-topics
            H B 4
              5; A{0:[0,1]} S{} W{}
            restart
            commit B 5 more:0
              NONE
            L B
              -1; -
            J C pC
              7; A{0:[0,1]} S{} W{}; eie 0 []
        "#]],
    );
}

#[test]
fn default_and_dev_mode_reject_a_changed_topology() {
    for mut script in [Script::new(), Script::with_config(streamkeeper_base::config::Config::dev())] {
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
        &expect![[r#"
            J A pA
              2; A{} S{} W{}; st[1 "Source topics mistyped are missing."]; eie 0 []
            L A
              -1; -
            J B pB
              4; A{0:[0,1]} S{} W{}; eie 0 []
            L B
              -1; -
            J C pC
              INVALID_REQUEST Topology updates are not supported yet.
        "#]],
    );
}

#[test]
fn static_members_that_left_temporarily_are_removed_in_the_same_step() {
    let script = records_after(
        "topic in 2
         topic more 1
         config streams.topology.updates=when-empty
         J A pA instance=i1
         J B pB instance=i2
         L A -2 instance=i1 shutdown
         L B -2 instance=i2",
    );
    script.run(
        "config streams.initial.rebalance.delay.ms=100
         topology 0: source=more
         J C pA instance=i1
         wait 100
         H C 3 instance=i1
         commit A 2 in:0 txn
         H B 3 instance=i2",
        &expect![[r#"
            J C pA instance=i1
              3; A{} S{} W{}; st[5 "Assignment delayed due to the configured initial rebalance delay."]; eie 0 []
              + ~22(A)
              + ~21(A)
              + ~19(A)
              + ~22(B)
              + ~21(B)
              + ~19(B)
              + 23 epoch 0
              + 20 e3 at 0
              + 19(C) process pA instance i1
              + 17 e4 validated 0
              + 22(C) e3 prev 0 STABLE a{}
              + 147
            wait 100
              initial delay ends
              + 21(C) a{0:[0]}
              + 20 e4
            H C 3 instance=i1
              4; A{0:[0]} S{} W{}
              + 22(C) e4 prev 3 STABLE a{0:0@4}
            commit A 2 in:0 txn
              UNKNOWN_MEMBER_ID
            H B 3 instance=i2
              UNKNOWN_MEMBER_ID Instance id i2 is unknown.
        "#]],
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
        expect![[r#"
            J A pA instance=i1
              2; A{0:[0,1]} S{} W{}; eie 0 []
            J B pA instance=i1
              COORDINATOR_LOAD_IN_PROGRESS The topology differs from the group's. Waiting for the group's members to leave or for their sessions to expire.
            wait 40000
            restart
            J B pA instance=i1
              COORDINATOR_LOAD_IN_PROGRESS The topology differs from the group's. Waiting for the group's members to leave or for their sessions to expire.
            wait 44999
            J B pA instance=i1
              COORDINATOR_LOAD_IN_PROGRESS The topology differs from the group's. Waiting for the group's members to leave or for their sessions to expire.
            wait 1
              session of A ends
            J B pA instance=i1
              4; A{0:[0,1]} S{} W{}; eie 0 []
        "#]],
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
        expect![[r#"
            J A pA
              2; A{0:[0,1]} S{} W{}; eie 0 []
            wait 45000
              session of A ends
            J B pB
              4; A{0:[0,1]} S{} W{}; eie 0 []
            H A 2
              UNKNOWN_MEMBER_ID Member A is not a member of group g.
            commit A 2 in:0
              UNKNOWN_MEMBER_ID
            J A pA
              COORDINATOR_LOAD_IN_PROGRESS The topology differs from the group's. Waiting for the group's members to leave or for their sessions to expire.
            wait 44000
            H B 4
              4; -
            J A pA
              COORDINATOR_LOAD_IN_PROGRESS The topology differs from the group's. Waiting for the group's members to leave or for their sessions to expire.
            wait 1000
            J A pA
              INVALID_REQUEST The topology differs from the group's, and other members still run the group's topology. Stop all instances of the application before you start a changed topology.
            H B 4
              4; -
        "#]],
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
        expect![[r#"
            J A pA
              2; A{0:[0,1]} S{} W{}; eie 0 []
            J B pB
              COORDINATOR_LOAD_IN_PROGRESS The topology differs from the group's. Waiting for the group's members to leave or for their sessions to expire.
            wait 20000
            H A 2
              2; -
            wait 25000
            J B pB
              COORDINATOR_LOAD_IN_PROGRESS The topology differs from the group's. Waiting for the group's members to leave or for their sessions to expire.
            wait 20000
              session of A ends
            J B pB
              4; A{0:[0,1]} S{} W{}; eie 0 []
        "#]],
    );
}

#[test]
fn change_that_the_topics_cannot_serve_writes_nothing() {
    let script = records_after(
        "topic in 2
         topic wide 3
         topic counts 2
         config streams.topology.updates=when-empty
         topology 0: source=in changelog=counts
         J A pA instance=i1
         L A -2 instance=i1",
    );
    script.run(
        "topology 0: source=in,wide changelog=counts
         J B pB
         topology 0: source=absent changelog=counts
         J B pB
         topology 0: source=in,wide copartition=s0,s1
         J B pB
         topology 0: source=in 1: repartition=unwritten
         J B pB
         topology 0: source=in changelog=counts,added*3
         J B pB
         topology 0: source=in changelog=counts,added+segment.bytes=1
         J B pB",
        &expect![[r#"
            J B pB
              STREAMS_INVALID_TOPOLOGY The changed topology cannot run on the existing topics. Existing topic counts has different number of partitions: expected 3, found 2
            J B pB
              STREAMS_INVALID_TOPOLOGY The changed topology cannot run on the existing topics. Source topics absent are missing.
            J B pB
              STREAMS_INVALID_TOPOLOGY The changed topology cannot run on the existing topics. Following topics do not have the same number of partitions: [{in=2, wide=3}]
            J B pB
              STREAMS_INVALID_TOPOLOGY The changed topology cannot run on the existing topics. Failed to compute number of partitions for all repartition topics, because a repartition source topic is never used as a sink topic.
            J B pB
              STREAMS_INVALID_TOPOLOGY The changed topology cannot run on the existing topics. Topic added cannot be created: its replication factor is 3, and there is one broker.
            J B pB
              STREAMS_INVALID_TOPOLOGY The changed topology cannot run on the existing topics. Topic added cannot be created: Invalid value 1 for configuration segment.bytes: Value must be at least 1048576
        "#]],
    );
}

#[test]
fn change_needs_the_permission_to_create_its_new_topics() {
    let mut script = records_after(
        "topic in 2
         config streams.topology.updates=when-empty
         J A pA
         L A
         topology 0: source=in changelog=added",
    );
    let (version, request) = script.request("B", 0, &["pB"]);
    let (response, result) = script.harness.call(version, request, |mut context| {
        context.authorizer = Authorizer::with_acls(Arc::default(), Principal::user("alice"), None, false);
        Input::StreamsGroupHeartbeat(context)
    });
    let Response::StreamsGroupHeartbeat(response) = response else { panic!("{response:?}") };
    assert_eq!(
        response.error_message.as_deref(),
        Some(
            "The changed topology cannot run on the existing topics. Topic added cannot be created: the client lacks \
             the Create permission."
        )
    );
    assert!(result.records.is_empty());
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
        expect![[r#"
            J A pA
              2; A{0:[0,1]} S{} W{}; eie 0 []
            L A
              -1; -
            J B pB
              4; A{} S{} W{}; st[1 "Source topics later are missing."]; eie 0 []
        "#]],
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
        &expect![[r#"
            J A pA
              1; A{} S{} W{}; st[5 "Assignment delayed by assignor custom: the computation is in progress."]; eie 0 []
            J A pA
              2; A{} S{} W{}; st[5 "Assignment delayed by assignor custom: the computation is in progress."]; eie 0 []
            assign
              not applied
              applied
            H A 2
              3; A{1:[0]} S{} W{}
        "#]],
    );
}

#[test]
fn released_client_replaces_a_draft_topology_but_a_draft_client_cannot() {
    check(
        "topic in 2
         topic more 1
         config streams.topology.updates=when-empty
         DJ A t1
         initialize
         L A
         topology 0: source=more
         J B pB
         L B
         topology 0: source=in
         DJ C t1
         initialize",
        expect![[r#"
            DJ A t1
              2 topology "" [0 The group is waiting for a member to initialize its topology.] A[] !
            initialize
              NONE
            L A
              -1; -
            J B pB
              5; A{0:[0]} S{} W{}; eie 0 []
            L B
              -1; -
            DJ C t1
              7 topology "" [0 The group is waiting for a member to initialize its topology.] A[] !
            initialize
              INVALID_REQUEST The group has a different topology, and the draft dialect does not support topology updates. Use another application id, or delete the group once it is empty.
        "#]],
    );
}

/// KAFKA-21302. The group stores its first topology as it was sent.
#[test]
fn order_of_a_list_does_not_change_the_topology() {
    let first = "0: source=b,c,a sink=r,q 1: source=e,d repartition=r,q changelog=y,x";
    let reordered = "1: source=d,e repartition=q,r changelog=x,y";
    for (copartitioning, is_same) in [
        ("copartition=s1,r1 copartition=s0,r0", true),
        ("copartition=r0,s0 copartition=s1,r1", true),
        ("copartition=s0,r1 copartition=s1,r0", false),
    ] {
        let mut script = Script::new();
        script.command(&format!("topology {first} copartition=s0,r0 copartition=s1,r1"));
        script.command("J A pA");
        script.command("restart");
        script.command(&format!("topology {reordered} {copartitioning} 0: source=a,b,c sink=q,r"));
        assert_eq!(!script.command("J B pB").contains("INVALID_REQUEST"), is_same, "{copartitioning}");
    }
}
