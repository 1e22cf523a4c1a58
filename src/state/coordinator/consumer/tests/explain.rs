//! Tests the explanation of a consumer group: its history and what its members are waiting for.

use std::collections::BTreeSet;

use streamkeeper_base::types::GroupId;

use super::script::run;
use crate::coordinator::consumer::tests::script::Script;
use crate::coordinator::members::explain::{MemberWait, Wait};
use crate::coordinator::members::history::Cause;
use crate::coordinator::{Details, GroupDescription};

pub(super) fn explain(script: &Script) -> GroupDescription {
    let harness = &script.harness;
    let group = harness.coordinator.explain(&harness.soft, &harness.env, &GroupId::from("g"), &[]).0.unwrap();
    assert!(matches!(group.details, Details::Consumer), "{group:?}");
    group
}

fn waits(script: &Script) -> Vec<(String, Vec<MemberWait>)> {
    explain(script).members.into_iter().map(|member| (member.id.to_string(), member.waits)).collect()
}

#[test]
fn history_records_the_cause_of_each_decision() {
    let script = run("topic in 2
        J A names=in
        topic in +3
        H A 2
        J B names=in instance=i1
        H A 3
        wait 30000
        L B -2 instance=i1
        J C names=in instance=i1
        L C instance=i1
        J D names=[");
    let causes: Vec<Vec<Cause>> = explain(&script).history.decisions.into_iter().map(|entry| entry.causes).collect();
    let expected = [
        vec![Cause::Joined("A".into())],
        vec![Cause::TopicsChanged],
        vec![Cause::Joined("B".into())],
        vec![Cause::RevocationTimedOut("A".into())],
        vec![Cause::LeftTemporarily("B".into())],
        vec![Cause::StaticRejoined("C".into())],
        vec![Cause::Left("C".into())],
        vec![Cause::Joined("D".into())],
    ];
    assert_eq!(causes, expected);
}

#[test]
fn members_report_what_they_wait_for_and_their_deadlines() {
    let mut script = run("topic in 2
        J A names=in
        J B names=in");
    let partition = || std::iter::once(("in".into(), 1)).collect();
    let now = script.harness.env.now;
    let b_wait = MemberWait::Release { partitions: partition(), holders: BTreeSet::from(["A".into()]) };
    assert_eq!(waits(&script), [("A".into(), vec![MemberWait::Heartbeat]), ("B".into(), vec![b_wait.clone()])]);

    script.command("H A 2");
    let a_wait = MemberWait::Revocation { partitions: partition(), fenced_at: Some(now.plus_ms(30_000)) };
    assert_eq!(waits(&script), [("A".into(), vec![a_wait]), ("B".into(), vec![b_wait])]);

    script.command("H A 2 own=in:0");
    let released = MemberWait::Release { partitions: partition(), holders: BTreeSet::new() };
    assert_eq!(waits(&script), [("A".into(), vec![]), ("B".into(), vec![released])]);

    script.command("H B 3");
    script.command("wait 11000");
    script.command("H A 3");
    script.command("config consumer.session.timeout.ms=60000");
    let missed = MemberWait::MissedHeartbeats { last_heartbeat_at: now, fenced_at: now.plus_ms(45_000) };
    assert_eq!(waits(&script), [("A".into(), vec![]), ("B".into(), vec![missed])]);
}

#[test]
fn group_reports_when_its_next_assignment_is_due() {
    let mut script = run("topic in 1
        config consumer.assignment.interval.ms=5000
        J A names=in
        wait 1000
        J B names=in");
    let until = script.harness.env.now.plus_ms(4_000);
    assert_eq!(explain(&script).waits, [Wait::AssignmentInterval { until }]);
    script.command("wait 4000");
    assert_eq!(explain(&script).waits, [Wait::Heartbeat]);
    script.command("H A 2");
    assert_eq!(explain(&script).waits, []);
}

#[test]
fn positions_cover_each_assigned_partition_once_and_name_its_owner() {
    let script = run("topic b 1
        topic a 2
        J A names=a,b");
    let stats = explain(&script).stats;
    let positions = stats.positions().map(|(topic, position)| {
        let owner = &position.owner.as_ref().unwrap().member_id;
        format!("{}-{} {:?} {owner}", topic.name, position.partition, position.offset)
    });
    assert_eq!(positions.collect::<Vec<_>>(), ["a-0 None A", "a-1 None A", "b-0 None A"]);
}
