//! Tests `explain` for streams groups: the causes of recent decisions and what each member is waiting for.

use std::fmt::Write as _;

use expect_test::expect;
use streamkeeper_base::types::GroupId;

use super::Script;
use crate::coordinator::members::explain::MemberWait;
use crate::coordinator::streams::explain::{Outcome, StreamsDetails};
use crate::coordinator::streams::history::Cause;
use crate::coordinator::{Details, GroupDescription};

pub(super) fn run(script: &mut Script, commands: &str) {
    for command in commands.lines() {
        script.command(command);
    }
}

fn explain(script: &Script) -> GroupDescription {
    let harness = &script.harness;
    harness.coordinator.explain(&harness.soft, &harness.env, &GroupId::from("g"), &[]).0.unwrap()
}

pub(super) fn details(script: &Script) -> StreamsDetails {
    let Details::Streams(details) = explain(script).details else { panic!("not a streams group") };
    *details
}

/// Returns the causes of the recent decisions, oldest first.
fn causes(script: &Script) -> Vec<Vec<Cause>> {
    explain(script).history.decisions.into_iter().map(|entry| entry.causes).collect()
}

#[test]
fn each_decision_records_its_causes() {
    let mut script = Script::new();
    run(
        &mut script,
        "J A pA
         topic in 2
         H A 2
         topic in +3
         config streams.num.standby.replicas=1
         H A 3 own=0:0,1
         J B pB
         H A 4 own=0:0,1,2
         wait 10000
         L B",
    );
    let expected = [
        vec![Cause::Joined("A".into())],
        vec![Cause::TopicsReady],
        vec![Cause::TopicsChanged, Cause::ConfigChanged("num.standby.replicas".to_owned())],
        vec![Cause::Joined("B".into())],
        vec![Cause::RevocationTimedOut("A".into())],
        vec![Cause::Left("B".into())],
    ];
    assert_eq!(causes(&script), expected);
    run(&mut script, "restart");
    assert!(causes(&script).is_empty(), "the history is not stored");
}

#[test]
fn group_that_is_not_ready_reports_no_assignment() {
    let mut script = Script::new();
    run(&mut script, "J A pA\ntopic in 2\nH A 2");
    let assigned: Vec<bool> = explain(&script).history.decisions.iter().map(|entry| entry.is_assigned).collect();
    assert_eq!(assigned, [false, true]);
}

#[test]
fn temporarily_absent_static_member_keeps_its_tasks_until_its_session_expires() {
    let mut script = Script::new();
    run(&mut script, "topic in 2\nJ A pA instance=i1\nwait 1000\nL A -2 instance=i1");
    let explained = explain(&script);
    let fenced_at = script.harness.env.now.plus_ms(44_000);
    assert_eq!(explained.members[0].waits, [MemberWait::LeftTemporarily { fenced_at }]);
    assert_eq!(details(&script).members[0].assigned.active.len(), 2);
    run(&mut script, "J B pB instance=i1");
    assert!(explain(&script).members[0].waits.is_empty());
    assert_eq!(causes(&script)[1], [Cause::LeftTemporarily("A".into())]);
    assert_eq!(causes(&script)[2], [Cause::StaticRejoined("B".into())]);
}

#[test]
fn member_is_overdue_by_the_settings_of_its_last_heartbeat() {
    for setting in ["streams.session.timeout.ms=60000", "streams.heartbeat.interval.ms=5000"] {
        let mut script = Script::new();
        run(&mut script, "topic in 2\nconfig streams.heartbeat.interval.ms=15000\nJ A pA");
        let now = script.harness.env.now;
        run(&mut script, &format!("config {setting}\nwait 30000"));
        assert!(explain(&script).members[0].waits.is_empty(), "{setting}");
        run(&mut script, "wait 1");
        let missed = MemberWait::MissedHeartbeats { last_heartbeat_at: now, fenced_at: now.plus_ms(45_000) };
        assert_eq!(explain(&script).members[0].waits, [missed]);
    }
}

#[test]
fn history_keeps_the_last_64_decisions_and_is_deleted_with_the_group() {
    let mut script = Script::new();
    run(&mut script, "topic in 2\nJ first pA");
    for _ in 0..64 {
        run(&mut script, "J second pB\nL second");
    }
    let causes = causes(&script);
    assert_eq!((causes.len(), &causes[63]), (64, &vec![Cause::Left("second".into())]));
    run(&mut script, "L first\ndelete\nJ third pC");
    assert_eq!(explain(&script).history.decisions.len(), 1);
}

fn outcomes(script: &Script) -> Vec<Outcome> {
    details(script).topology_changes.iter().map(|change| change.outcome).collect()
}

/// Offers `new` to a group that has the topology `old`, and returns the differences.
fn diff(topics: &str, old: &str, new: &str) -> String {
    let mut script = Script::new();
    run(&mut script, &format!("{topics}\ntopology {old}\nJ A pA\ncreate-topics\ntopology {new}\nJ B pB"));
    let group = details(&script);
    let diff = &group.topology_changes[0].diff;
    let mut out = String::new();
    for difference in &diff.differences.first {
        writeln!(out, "{difference:?}").unwrap();
    }
    out
}

#[test]
fn last_accepted_topology_change_and_last_attempt_are_reported_for_a_day() {
    let mut script = Script::new();
    run(&mut script, "topic in 2\ntopic more 2\nJ A pA\nL A\nrestart\ntopology 0: source=more\nJ B pB");
    assert_eq!(outcomes(&script), [Outcome::Disabled]);
    assert!(
        explain(&script).history.rejected_join.as_ref().is_some_and(|join| !join.is_deferred),
        "even if the group had no soft state"
    );

    run(&mut script, "config streams.topology.updates=when-empty\nJ B pB");
    assert_eq!(outcomes(&script), [Outcome::Accepted]);
    assert_eq!(causes(&script)[0][..2], [Cause::TopologyChanged, Cause::Joined("B".into())]);
    assert_eq!(explain(&script).history.rejected_join, None);
    assert_eq!(script.harness.soft.meters().streams_rebalances, 1);

    run(&mut script, "topology 0: source=in\nJ C pC");
    assert!(explain(&script).history.rejected_join.as_ref().is_some_and(|join| join.is_deferred));
    assert_eq!(outcomes(&script), [Outcome::Waiting, Outcome::Accepted]);
    run(&mut script, "wait 60000");
    assert_eq!(outcomes(&script), [Outcome::Accepted], "the member has stopped retrying");
    script.harness.env.now = script.harness.env.now.plus_ms(24 * 3_600_000);
    assert_eq!(outcomes(&script), []);
}

#[test]
fn inserted_operator_shifts_a_subtopology_and_renumbers_its_store() {
    let old = "0: source=in changelog=g-STORE-01-changelog,g-named-changelog";
    let new = "0: source=in sink=g-r 1: repartition=g-r changelog=g-STORE-03-changelog,g-named-changelog";
    expect![[r#"
        SubtopologyAdded("1")
        TopicAdded { role: RepartitionSink, topic: "g-r", subtopology: "0" }
        TopicAdded { role: RepartitionSource, topic: "g-r", subtopology: "1" }
        TopicRemoved { role: Changelog, topic: "g-STORE-01-changelog", subtopology: "0" }
        TopicAdded { role: Changelog, topic: "g-STORE-03-changelog", subtopology: "1" }
        TopicMoved { role: Changelog, topic: "g-named-changelog", from: "0", to: "1" }
    "#]]
    .assert_eq(&diff("topic in 2", old, new));
}

#[test]
fn wrong_partition_counts_are_found_after_a_repartition_topic_too() {
    let old = "0: source=in sink=g-r 1: repartition=g-r changelog=g-c";
    let new = "0: source=in sink=g-r 1: repartition=g-r/3 changelog=g-c";
    expect![[r#"
        PartitionCount { topic: "g-c", existing: 2, needed: 3 }
        PartitionCount { topic: "g-r", existing: 2, needed: 3 }
        TaskCount { subtopology: "1", from: 2, to: 3 }
        TopicSetting { topic: "g-r", name: "partition count", from: None, to: Some("3") }
    "#]]
    .assert_eq(&diff("topic in 2", old, new));
}

#[test]
fn source_topic_that_served_as_a_changelog_is_not_orphaned() {
    let old = "0: source=g-table,in changelog=g-table copartition=s0,s1";
    expect![[r#"
        Copartitioning { subtopology: "0" }
        TopicRemoved { role: Source, topic: "g-table", subtopology: "0" }
        TopicRemoved { role: Changelog, topic: "g-table", subtopology: "0" }
    "#]]
    .assert_eq(&diff("topic in 2\ntopic g-table 2", old, "0: source=in"));
}

#[test]
fn difference_to_a_large_topology_is_bounded() {
    let stores: Vec<String> = (0..500).map(|index| format!("s{index}")).collect();
    let long_id = "x".repeat(255);
    let mut script = Script::new();
    run(
        &mut script,
        &format!("topic in 1\nJ A pA\ntopology {long_id}: source=in changelog={}\nJ B pB", stores.join(",")),
    );
    let group = details(&script);
    let diff = &group.topology_changes[0].diff;
    assert_eq!((diff.differences.first.len(), diff.differences.omitted_count), (200, 303));
    let text = format!("{diff:?}");
    assert!(text.len() < 90_000 && text.contains("x[123 bytes omitted]x") && !text.contains(&long_id));
}

#[test]
fn added_source_partitions_list_every_mismatched_topic_of_an_empty_group() {
    let mut script = Script::new();
    run(
        &mut script,
        "topic in 2\ntopology 0: source=in sink=r 1: repartition=r changelog=c\nJ A pA\ncreate-topics\nL A",
    );
    assert_eq!(details(&script).mismatched_topics, None);
    run(&mut script, "topic in +3");
    let found: Vec<String> =
        details(&script).mismatched_topics.unwrap().first.iter().map(ToString::to_string).collect();
    assert_eq!(
        found,
        ["c", "r"].map(|name| format!("Topic {name} has a partition count of 2, but the topology needs 3."))
    );
}

#[test]
fn topology_cannot_run_without_its_source_topic() {
    let mut script = Script::new();
    run(&mut script, "topic in 2\ntopology 0: source=in changelog=c\nJ A pA\nL A");
    assert!(details(&script).can_run);
    run(&mut script, "topic in gone");
    assert!(!details(&script).can_run);
}

#[test]
fn standby_in_another_process_does_not_hold_up_an_active_task() {
    let mut script = Script::new();
    run(
        &mut script,
        "config streams.num.standby.replicas=2
         topology 0: source=in changelog=log
         topic in 3
         topic log 3
         J A pA
         J B pB
         H A 2 own=0:0,1,2
         J C pC
         H B 3",
    );
    let explained = explain(&script);
    let [MemberWait::Release { partitions: tasks, holders }] = &explained.members[2].waits[..] else {
        panic!("{explained:?}")
    };
    assert!(!tasks.is_disjoint(&details(&script).members[1].assigned.standby), "{explained:?}");
    assert_eq!(holders.iter().map(ToString::to_string).collect::<Vec<_>>(), ["A"]);
}
