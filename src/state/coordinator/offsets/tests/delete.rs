//! Tests for `OffsetDelete`.

use expect_test::expect;
use streamkeeper_base::types::Lsn;

use crate::coordinator::offsets::DrainedGroups;
use crate::coordinator::offsets::testing::{Fixture, delete_request, show_delete};
use crate::coordinator::{Coordinator, Record};

#[test]
fn offsets_are_deleted_per_partition_and_unknown_partitions_fail() {
    let mut fixture = Fixture::new(&[("in", 2)]);
    fixture.commit_ok("g", &[("in", 0, 1), ("in", 1, 2)]);
    let response = fixture.delete(delete_request("g", &[("in", 0), ("in", 2), ("in", -1), ("missing", 0)]));
    expect![[r"
        in 0 NONE
        in 2 UNKNOWN_TOPIC_OR_PARTITION
        in -1 UNKNOWN_TOPIC_OR_PARTITION
        missing 0 UNKNOWN_TOPIC_OR_PARTITION
    "]]
    .assert_eq(&show_delete(&response));
    assert_eq!(fixture.fetch_all("g"), "in 1 = 2 @ -1 \"\"\n");
    assert_eq!(fixture.coordinator().offset_count(), 1);
    fixture.harness.check();
}

#[test]
fn known_topic_without_partitions_is_omitted_from_response() {
    let mut fixture = Fixture::new(&[("in", 1), ("other", 1)]);
    fixture.commit_ok("g", &[("in", 0, 1)]);
    let mut request = delete_request("g", &[("in", 0), ("other", 0), ("missing", 0)]);
    request.topics[0].partitions.clear();
    request.topics[2].partitions.clear();
    let response = fixture.delete(request);
    let reported: Vec<_> = response.topics.iter().map(|topic| (&*topic.name, topic.partitions.len())).collect();
    assert_eq!(reported, [("other", 1), ("missing", 0)]);
}

#[test]
fn deleting_missing_offset_succeeds_and_writes_nothing() {
    let mut fixture = Fixture::new(&[("in", 2)]);
    fixture.commit_ok("g", &[("in", 0, 1)]);
    assert_eq!(show_delete(&fixture.delete(delete_request("g", &[("in", 1)]))), "in 1 NONE\n");
    assert_eq!(fixture.last_result.records, []);
    assert_eq!(fixture.last_result.required_lsn, Lsn(1));
}

#[test]
fn duplicate_partition_is_deleted_once() {
    let mut fixture = Fixture::new(&[("in", 2)]);
    fixture.commit_ok("g", &[("in", 0, 1), ("in", 1, 1)]);
    assert_eq!(show_delete(&fixture.delete(delete_request("g", &[("in", 0), ("in", 0)]))), "in 0 NONE\nin 0 NONE\n");
    let tombstone = Record::OffsetCommit { group: "g".into(), topic: "in".into(), partition: 0, value: None };
    assert_eq!(fixture.last_result.records, [tombstone]);
}

#[test]
fn unknown_group_is_an_error_even_without_topics() {
    let mut fixture = Fixture::new(&[("in", 1)]);
    assert_eq!(show_delete(&fixture.delete(delete_request("nobody", &[("in", 0)]))), "GROUP_ID_NOT_FOUND\n");
    assert_eq!(show_delete(&fixture.delete(delete_request("nobody", &[]))), "GROUP_ID_NOT_FOUND\n");
    assert_eq!(show_delete(&fixture.delete(delete_request("nobody", &[("missing", 0)]))), "GROUP_ID_NOT_FOUND\n");
}

#[test]
fn empty_group_id_is_rejected_even_if_it_has_offsets() {
    let mut fixture = Fixture::new(&[("in", 1)]);
    fixture.commit_ok("", &[("in", 0, 1)]);
    assert_eq!(show_delete(&fixture.delete(delete_request("", &[("in", 0)]))), "INVALID_GROUP_ID\n");
    assert_eq!(fixture.fetch_all(""), "in 0 = 1 @ -1 \"\"\n");
}

#[test]
fn drained_simple_group_exists_until_next_expiration_check() {
    let mut fixture = Fixture::new(&[("in", 1)]);
    fixture.commit_ok("g", &[("in", 0, 1)]);
    fixture.delete(delete_request("g", &[("in", 0)]));
    assert!(!fixture.has_group("g"), "the group has no hard state");
    assert_eq!(fixture.coordinator().offset_count(), 0);
    assert_eq!(show_delete(&fixture.delete(delete_request("g", &[("in", 0)]))), "in 0 NONE\n");
    assert_eq!(fixture.last_result.required_lsn, Lsn(2), "the response must wait until the deletion is durable");
    fixture.advance(10 * 60 * 1000);
    assert_eq!(show_delete(&fixture.delete(delete_request("g", &[("in", 0)]))), "GROUP_ID_NOT_FOUND\n");
    fixture.harness.check();
}

#[test]
fn number_of_drained_groups_is_bounded() {
    let coordinator = Coordinator::default();
    let mut drained_groups = DrainedGroups::default();
    let tombstone = |group| Record::OffsetCommit {
        group: format!("g{group}").into(),
        topic: "in".into(),
        partition: 0,
        value: None,
    };
    let mut env = Fixture::new(&[]).harness.env;
    env.limits.soft_bytes = 52_000;
    drained_groups.observe(&coordinator, &env, &(1_000..2_000).map(tombstone).collect::<Vec<_>>());
    assert_eq!(drained_groups.iter(&coordinator).count(), 100);
    assert!(drained_groups.get("g1999").is_some());
}

#[test]
fn offset_committed_before_topic_was_recreated_can_be_deleted() {
    let mut fixture = Fixture::new(&[("in", 1)]);
    fixture.commit_ok("g", &[("in", 0, 1)]);
    fixture.recreate_topic("in", 1);
    fixture.delete(delete_request("g", &[("in", 0)]));
    assert!(!fixture.has_group("g"));
}
