//! Tests how a group reacts to missing, created, deleted and expanded source and internal topics, and to config changes
//! that need a new assignment.

use expect_test::expect;
use streamkeeper_protocol::messages::{StreamsGroupDescribeRequest, streams_group_describe_response as describe};
use streamkeeper_protocol::{Response, StrBytes, message};

use super::{Script, check, check_records};
use crate::coordinator::Input;
use crate::coordinator::harness::config;

#[test]
fn internal_topics_are_requested_once_and_a_failure_is_reported_for_two_heartbeat_intervals() {
    check_records(
        "config streams.heartbeat.interval.ms=5000
         config streams.session.timeout.ms=60000
         topology 0: source=in sink=app-rep changelog=app-a,app-b,app-c 1: repartition=app-rep
         topic in 3
         J A pA
         # topic creation is still pending
         H A 2
         fail-topics no space left
         H A 2
         wait 9999
         H A 2
         wait 1
         H A 2
         create-topics
         H A 2",
        expect![[r#"
            J A pA
              2; A{} S{} W{}; st[3 "Internal topics are missing: app-a, app-b, app-c and 1 additional topics"]; eie 0 []
              + 19(A) process pA
              + 23 epoch 0
              + 17 e2 validated -1
              + 21(A) a{}
              + 20 e2
              + 22(A) e2 prev 0 STABLE a{}
              ! create app-a/3 app-b/3 app-c/3 app-rep/3
            H A 2
              2; -; st[3 "Internal topics are missing: app-a, app-b, app-c and 1 additional topics"]
              ! create app-a/3 app-b/3 app-c/3 app-rep/3
            fail-topics no space left
            H A 2
              2; -; st[3 "Internal topics are missing: app-a, app-b, app-c and 1 additional topics; Creation failed: app-a (no space left), app-b (no space left), app-c (no space left) and 1 more."]
            wait 9999
            H A 2
              2; -; st[3 "Internal topics are missing: app-a, app-b, app-c and 1 additional topics; Creation failed: app-a (no space left), app-b (no space left), app-c (no space left) and 1 more."]
            wait 1
            H A 2
              2; -; st[3 "Internal topics are missing: app-a, app-b, app-c and 1 additional topics"]
              ! create app-a/3 app-b/3 app-c/3 app-rep/3
            create-topics
            H A 2
              3; A{0:[0,1,2] 1:[0,1,2]} S{} W{}
              + 17 e3 validated 0
              + 21(A) a{0:[0,1,2] 1:[0,1,2]}
              + 20 e3
              + 22(A) e3 prev 2 STABLE a{0:0@3 0:1@3 0:2@3 1:0@3 1:1@3 1:2@3}
        "#]],
    );
}

#[test]
fn short_heartbeat_interval_is_raised_while_source_topics_are_missing() {
    for (session_ms, expected_ms) in [("45000", 2500), ("3000", 1000)] {
        let mut script = Script::with_config(config(&[
            ("group.streams.min.session.timeout.ms", "1000"),
            ("group.streams.session.timeout.ms", session_ms),
            ("group.streams.min.heartbeat.interval.ms", "100"),
            ("group.streams.heartbeat.interval.ms", "500"),
            ("group.streams.initial.rebalance.delay.ms", "0"),
        ]));
        let heartbeat = |script: &mut Script, epoch| {
            let (version, request) = script.request("A", epoch, &[]);
            let (response, _) = script.harness.call(version, request, Input::StreamsGroupHeartbeat);
            let Response::StreamsGroupHeartbeat(response) = response else { panic!("{response:?}") };
            (response.member_epoch, response.heartbeat_interval_ms)
        };
        let (epoch, returned_ms) = heartbeat(&mut script, 0);
        assert_eq!(returned_ms, expected_ms, "with a session of {session_ms} ms");
        script.command("topic in 2");
        assert_eq!(heartbeat(&mut script, epoch).1, 500);
    }
}

#[test]
fn status_names_three_failed_topics_and_counts_the_rest() {
    check(
        "topology 0: source=in changelog=a,b,c,d,e
         topic in 1
         J A pA
         fail-topics no
         H A 2",
        expect![[r#"
            J A pA
              2; A{} S{} W{}; st[3 "Internal topics are missing: a, b, c and 2 additional topics"]; eie 0 []
            fail-topics no
            H A 2
              2; -; st[3 "Internal topics are missing: a, b, c and 2 additional topics; Creation failed: a (no), b (no), c (no) and 2 more."]
        "#]],
    );
}

#[test]
fn existing_internal_topic_is_used_only_if_its_partition_count_matches() {
    check(
        "topology 0: source=in changelog=cl
         topic in 2
         topic cl 2
         J A pA
         group other
         topology 0: source=in changelog=cl3
         topic cl3 3
         J A pA",
        expect![[r#"
            J A pA
              2; A{0:[0,1]} S{} W{}; eie 0 []
            J A pA
              2; A{} S{} W{}; st[2 "Existing topic cl3 has different number of partitions: expected 2, found 3"]; eie 0 []
        "#]],
    );
}

#[test]
fn added_partitions_become_tasks_at_the_next_heartbeat() {
    check(
        "topic in 1
         J A pA
         topic in +3
         describe
         H A 2 own=0:0
         describe",
        expect![[r#"
            J A pA
              2; A{0:[0]} S{} W{}; eie 0 []
            describe
              Stable 2/2 topology 0 of 1
              A 2 of pA has a{0:[0]}, target a{0:[0]}
            H A 2 own=0:0
              3; A{0:[0,1,2]} S{} W{}
            describe
              Stable 3/3 topology 0 of 1
              A 3 of pA has a{0:[0,1,2]}, target a{0:[0,1,2]}
        "#]],
    );
}

#[test]
fn recreated_topic_bumps_the_group_epoch() {
    check_records(
        "topic in 1
         J A pA
         topic in gone
         topic in 1
         H A 2
         # an unrelated topic does not bump the epoch
         topic other 5
         H A 3",
        expect![[r#"
            J A pA
              2; A{0:[0]} S{} W{}; eie 0 []
              + 19(A) process pA
              + 23 epoch 0
              + 17 e2 validated 0
              + 21(A) a{0:[0]}
              + 20 e2
              + 22(A) e2 prev 0 STABLE a{0:0@2}
            H A 2
              3; -
              + 17 e3 validated 0
              + 20 e3
              + 22(A) e3 prev 2 STABLE a{0:0@2}
            H A 3
              3; -
        "#]],
    );
}

#[test]
fn standby_count_change_triggers_an_assignment_but_timeout_changes_do_not() {
    check_records(
        "topology 0: source=in changelog=cl
         topic in 2
         topic cl 2
         J A pA
         J B pB
         H A 2 own=0:0
         H B 3
         config streams.heartbeat.interval.ms=7000
         config streams.session.timeout.ms=50000
         H A 3
         config streams.num.standby.replicas=1
         H A 3
         H B 3",
        expect![[r#"
            J A pA
              2; A{0:[0,1]} S{} W{}; eie 0 []
              + 19(A) process pA
              + 23 epoch 0
              + 17 e2 validated 0
              + 21(A) a{0:[0,1]}
              + 20 e2
              + 22(A) e2 prev 0 STABLE a{0:0@2 0:1@2}
            J B pB
              3; A{} S{} W{}; eie 0 []
              + 19(B) process pB
              + 17 e3 validated 0
              + 21(A) a{0:[0]}
              + 21(B) a{0:[1]}
              + 20 e3
              + 22(B) e3 prev 0 UNRELEASED a{}
            H A 2 own=0:0
              3; A{0:[0]} S{} W{}
              + 22(A) e3 prev 2 STABLE a{0:0@2}
            H B 3
              3; A{0:[1]} S{} W{}
              + 22(B) e3 prev 3 STABLE a{0:1@3}
            H A 3
              3; -
            H A 3
              4; A{0:[0]} S{0:[1]} W{}
              + 17 e4 validated 0
              + 21(A) a{0:[0]} s{0:[1]}
              + 21(B) a{0:[1]} s{0:[0]}
              + 20 e4
              + 22(A) e4 prev 3 STABLE a{0:0@2} s{0:[1]}
            H B 3
              4; A{0:[1]} S{0:[0]} W{}
              + 22(B) e4 prev 3 STABLE a{0:1@3} s{0:[0]}
        "#]],
    );
}

#[test]
fn copartitioned_sources_of_different_sizes_get_no_tasks() {
    check(
        "topology 0: source=left,right copartition=s0,s1
         topic left 2
         topic right 3
         J A pA
         describe",
        expect![[r#"
            J A pA
              2; A{} S{} W{}; st[2 "Following topics do not have the same number of partitions: [{left=2, right=3}]"]; eie 0 []
            describe
              NotReady 2/2 topology 0 of 1
              A 2 of pA has a{}, target a{}
        "#]],
    );
}

#[test]
fn topology_without_subtopologies_is_stable_without_tasks() {
    check(
        "topology epoch=0
         J A pA
         describe",
        expect![[r#"
            J A pA
              2; A{} S{} W{}; eie 0 []
            describe
              Stable 2/2 topology 0 of 0
              A 2 of pA has a{}, target a{}
        "#]],
    );
}

#[test]
fn tasks_are_assigned_to_the_members_that_report_offsets_for_them() {
    check(
        "config streams.initial.rebalance.delay.ms=1000
         topology 0: source=in changelog=cl
         topic in 2
         topic cl 2
         J A pA offsets=0:1:100
         J B pB offsets=0:0:100
         wait 1000
         H A 1
         H B 1",
        expect![[r#"
            J A pA offsets=0:1:100
              1; A{} S{} W{}; st[5 "Assignment delayed due to the configured initial rebalance delay."]; eie 0 []
            J B pB offsets=0:0:100
              1; A{} S{} W{}; st[5 "Assignment delayed due to the configured initial rebalance delay."]; eie 0 []
            wait 1000
              initial delay ends
            H A 1
              3; A{0:[1]} S{} W{}
            H B 1
              3; A{0:[0]} S{} W{}
        "#]],
    );
}

#[test]
fn reported_offsets_are_used_by_the_assignment_that_the_same_heartbeat_triggers() {
    check(
        "topology 0: source=in changelog=cl
         J A pA
         J B pB
         topic in 2
         topic cl 2
         H A 2 offsets=0:1:100
         H B 3",
        expect![[r#"
            J A pA
              2; A{} S{} W{}; st[1 "Source topics in are missing."]; eie 0 []
            J B pB
              3; A{} S{} W{}; st[1 "Source topics in are missing."]; eie 0 []
            H A 2 offsets=0:1:100
              4; A{0:[1]} S{} W{}
            H B 3
              4; A{0:[0]} S{} W{}
        "#]],
    );
}

#[test]
fn describe_shows_internal_partition_counts_once_the_topology_is_ready() {
    let mut script = Script::new();
    let topics = |script: &mut Script| {
        let request = message!(StreamsGroupDescribeRequest { group_ids: vec!["g".into()] });
        let Response::StreamsGroupDescribe(response) = script.harness.call(1, request, Input::describe).0 else {
            panic!("expected a describe response")
        };
        let show = |topic: &describe::TopicInfo| {
            let configs = topic.topic_configs.iter().map(|config| format!("{}={}", config.key, config.value));
            format!("{}/{} {}", topic.name, topic.partitions, configs.collect::<Vec<_>>().join(","))
        };
        let topology = response.groups[0].topology.clone().unwrap();
        let names = |topics: &[StrBytes]| topics.iter().map(ToString::to_string).collect::<Vec<_>>();
        let show_subtopology = |subtopology: &describe::Subtopology| {
            let changelogs = subtopology.state_changelog_topics.iter().map(show);
            let repartitions = subtopology.repartition_source_topics.iter().map(show);
            format!(
                "{} reads {:?} {:?} writes {:?} keeps {:?}",
                subtopology.subtopology_id,
                names(&subtopology.source_topics),
                repartitions.collect::<Vec<_>>(),
                names(&subtopology.repartition_sink_topics),
                changelogs.collect::<Vec<_>>()
            )
        };
        topology.subtopologies.unwrap().iter().map(show_subtopology).collect::<Vec<_>>().join("\n")
    };
    script.command("topic b 3");
    script.command("topic a 2");
    script.command("topology 0: source=b,a sink=rep 1: repartition=rep changelog=y,x");
    script.command("J A pA");
    let expected_before_ready = expect![[r#"
        0 reads ["a", "b"] [] writes ["rep"] keeps []
        1 reads [] ["rep/0 "] writes [] keeps ["x/0 ", "y/0 "]"#]];
    expected_before_ready.assert_eq(&topics(&mut script));
    script.command("create-topics");
    // The topics exist now, but the group only notices on the next heartbeat.
    expected_before_ready.assert_eq(&topics(&mut script));
    script.command("H A 2");
    let ready_topics = topics(&mut script);
    expect![[r#"
        0 reads ["a", "b"] [] writes ["rep"] keeps []
        1 reads [] ["rep/3 "] writes [] keeps ["x/3 ", "y/3 "]"#]]
    .assert_eq(&ready_topics);
    script.command("restart");
    assert_eq!(topics(&mut script), ready_topics);
}
