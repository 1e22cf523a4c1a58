//! Tests for `OffsetFetch` in all versions.

use expect_test::expect;
use streamkeeper_base::types::{ErrorCode, Lsn, TopicId};
use streamkeeper_protocol::errors::error_response;
use streamkeeper_protocol::messages::OffsetFetchRequest;
use streamkeeper_protocol::{Response, wire_uuid};

use crate::coordinator::offsets::testing::{
    Fixture, RequestedPartitions, commit_request, fetch_by_id, fetch_request, show_fetch, single_group_fetch,
    topic_id_of,
};
use crate::coordinator::{OffsetCommitValue, Record};

fn with_offsets() -> Fixture {
    let mut fixture = Fixture::new(&[("a", 2), ("b", 1)]);
    let mut request = commit_request("g", &[("a", 0, 10), ("a", 1, 11), ("b", 0, 20)]);
    request.topics[0].partitions[0].committed_leader_epoch = 4;
    request.topics[0].partitions[0].committed_metadata = Some("note".into());
    fixture.commit(9, request);
    fixture
}

/// Builds an equivalent request for any version.
fn request(fixture: &Fixture, version: i16, group: &str, partitions: RequestedPartitions<'_>) -> OffsetFetchRequest {
    match version {
        ..=7 => single_group_fetch(group, partitions),
        8 | 9 => fetch_request(&[(group, partitions)]),
        _ => fetch_by_id(fixture, fetch_request(&[(group, partitions)])),
    }
}

#[test]
fn every_version_reads_listed_partitions() {
    for version in 1..=10 {
        let mut fixture = with_offsets();
        let request = request(&fixture, version, "g", Some(&[("a", 0), ("a", 1), ("b", 0), ("b", 7)]));
        let (a, b) = if version == 10 { ("#1", "#2") } else { ("a", "b") };
        let epoch = if version >= 5 { 4 } else { -1 };
        let expected = format!(
            "{a} 0 = 10 @ {epoch} \"note\"\n{a} 1 = 11 @ -1 \"\"\n{b} 0 = 20 @ -1 \"\"\n{b} 7 = -1 @ -1 \"\"\n"
        );
        assert_eq!(show_fetch(&fixture.fetch(version, request)), expected, "version {version}");
    }
}

#[test]
fn version_2_and_later_can_fetch_all_topics() {
    for version in 2..=10 {
        let mut fixture = with_offsets();
        let request = request(&fixture, version, "g", None);
        let (a, b) = if version == 10 { ("#1", "#2") } else { ("a", "b") };
        let epoch = if version >= 5 { 4 } else { -1 };
        let expected = format!("{a} 0 = 10 @ {epoch} \"note\"\n{a} 1 = 11 @ -1 \"\"\n{b} 0 = 20 @ -1 \"\"\n");
        assert_eq!(show_fetch(&fixture.fetch(version, request)), expected, "version {version}");
    }
}

#[test]
fn missing_offset_is_minus_one_without_error() {
    for version in 1..=10 {
        let mut fixture = with_offsets();
        let request = request(&fixture, version, "nobody", Some(&[("a", 0)]));
        let a = if version == 10 { "#1" } else { "a" };
        assert_eq!(
            show_fetch(&fixture.fetch(version, request)),
            format!("{a} 0 = -1 @ -1 \"\"\n"),
            "version {version}"
        );
    }
    let mut fixture = with_offsets();
    let response = fixture.fetch(9, fetch_request(&[("g", Some(&[("missing", 0), ("a", 99), ("a", -5)]))]));
    expect![[r#"
        missing 0 = -1 @ -1 ""
        a 99 = -1 @ -1 ""
        a -5 = -1 @ -1 ""
    "#]]
    .assert_eq(&show_fetch(&response));
}

#[test]
fn unknown_group_and_empty_topic_list_return_no_topics() {
    let mut fixture = with_offsets();
    for (group, topics) in [("nobody", None), ("g", Some(&[] as &[_]))] {
        let response = fixture.fetch(9, fetch_request(&[(group, topics)]));
        assert_eq!((response.groups.len(), response.groups[0].error_code), (1, 0));
        assert_eq!(&*response.groups[0].group_id, group);
        assert!(response.groups[0].topics.is_empty());
    }
    let response = fixture.fetch(5, single_group_fetch("nobody", None));
    assert_eq!((response.error_code, response.topics.len()), (0, 0));
}

#[test]
fn unknown_topic_id_fails_only_its_partitions_and_is_listed_last() {
    let mut fixture = with_offsets();
    let mut request = fetch_by_id(&fixture, fetch_request(&[("g", Some(&[("b", 0), ("a", 1)]))]));
    for topic in request.groups[0].topics.iter_mut().flatten().take(1) {
        topic.topic_id = wire_uuid(topic_id_of(99));
    }
    expect![[r#"
        #1 1 = 11 @ -1 ""
        #99 0 = -1 @ -1 "" UNKNOWN_TOPIC_ID
    "#]]
    .assert_eq(&show_fetch(&fixture.fetch(10, request)));
}

#[test]
fn groups_are_returned_in_request_order() {
    let mut fixture = Fixture::new(&[("in", 1)]);
    fixture.commit_ok("a", &[("in", 0, 1)]);
    fixture.commit_ok("b", &[("in", 0, 2)]);
    let mut request = fetch_request(&[("b", Some(&[("in", 0)])), ("nobody", None), ("a", None), ("a", None)]);
    // The member is not validated for simple or unknown groups.
    for group in &mut request.groups {
        group.member_id = Some("m1".into());
        group.member_epoch = 7;
    }
    let response = fixture.fetch(9, request);
    let groups: Vec<(&str, i16)> = response.groups.iter().map(|group| (&*group.group_id, group.error_code)).collect();
    assert_eq!(groups, [("b", 0), ("nobody", 0), ("a", 0), ("a", 0)]);
    assert_eq!(show_fetch(&response), "in 0 = 2 @ -1 \"\"\nin 0 = 1 @ -1 \"\"\nin 0 = 1 @ -1 \"\"\n");
}

#[test]
fn groups_beyond_the_response_limit_get_an_error_instead_of_missing_offsets() {
    let mut fixture = Fixture::new(&[("in", 100)]);
    let offsets: Vec<(&str, i32, i64)> = (0..100).map(|partition| ("in", partition, 1)).collect();
    for group in ["a", "b", "c"] {
        fixture.commit_ok(group, &offsets);
    }
    std::sync::Arc::make_mut(&mut fixture.harness.env.config).max_response_bytes = Some(12_000);
    let response = fixture.fetch(9, fetch_request(&[("a", None), ("b", None), ("c", Some(&[("in", 0)]))]));
    let groups: Vec<_> = response.groups.iter().map(|group| (group.error_code, group.topics.len())).collect();
    assert_eq!(groups, [(0, 1), (ErrorCode::PolicyViolation.code(), 0), (ErrorCode::PolicyViolation.code(), 0)]);
    // Version 1 has error codes only in its partitions.
    let partitions: Vec<_> = (0..1000).map(|partition| ("in", partition)).collect();
    let response = fixture.fetch(1, single_group_fetch("a", Some(&partitions)));
    assert!(
        response
            .topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .all(|partition| partition.error_code == ErrorCode::PolicyViolation.code())
    );
    assert_eq!(response.topics.iter().map(|topic| topic.partitions.len()).sum::<usize>(), 1000);
}

#[test]
fn recreated_topic_starts_without_offsets() {
    let mut fixture = with_offsets();
    fixture.recreate_topic("a", 2);
    let partitions: RequestedPartitions<'_> = Some(&[("a", 0), ("b", 0)]);
    for version in 1..=10 {
        let request = request(&fixture, version, "g", partitions);
        let (a, b) = if version == 10 { ("#3", "#2") } else { ("a", "b") };
        let expected = format!("{a} 0 = -1 @ -1 \"\"\n{b} 0 = 20 @ -1 \"\"\n");
        assert_eq!(show_fetch(&fixture.fetch(version, request)), expected, "version {version}");
    }
    assert_eq!(fixture.fetch_all("g"), "b 0 = 20 @ -1 \"\"\n");

    fixture.commit_ok("g", &[("a", 1, 99)]);
    assert_eq!(fixture.fetch_all("g"), "a 1 = 99 @ -1 \"\"\nb 0 = 20 @ -1 \"\"\n");
}

#[test]
fn offsets_of_deleted_topic_are_hidden_before_the_sweep() {
    let mut fixture = with_offsets();
    fixture.drop_topic("a");
    assert_eq!(fixture.fetch_all("g"), "b 0 = 20 @ -1 \"\"\n");
    let response = fixture.fetch(9, fetch_request(&[("g", Some(&[("a", 0)]))]));
    assert_eq!(show_fetch(&response), "a 0 = -1 @ -1 \"\"\n");
}

#[test]
fn offset_without_topic_id_matches_by_name() {
    let mut fixture = Fixture::new(&[("a", 2)]);
    fixture.commit_ok("g", &[("a", 1, 11)]);
    let stored = fixture.stored("g", "a", 1).unwrap();
    fixture.harness.write(&Record::OffsetCommit {
        group: "g".into(),
        topic: "a".into(),
        partition: 0,
        value: Some(OffsetCommitValue { topic_id: TopicId::ZERO, offset: 5, ..stored }),
    });
    assert_eq!(fixture.fetch_all("g"), "a 0 = 5 @ -1 \"\"\na 1 = 11 @ -1 \"\"\n");
    let response = fixture.fetch(10, request(&fixture, 10, "g", Some(&[("a", 0)])));
    assert_eq!(show_fetch(&response), "#1 0 = 5 @ -1 \"\"\n");
    // The response has one entry for the topic, not two with the same name.
    assert_eq!(fixture.fetch(9, fetch_request(&[("g", None)])).groups[0].topics.len(), 1);
}

#[test]
fn require_stable_succeeds_without_pending_offsets() {
    for version in 7..=10 {
        let mut fixture = with_offsets();
        let mut request = request(&fixture, version, "g", Some(&[("b", 0)]));
        request.require_stable = true;
        let b = if version == 10 { "#2" } else { "b" };
        assert_eq!(show_fetch(&fixture.fetch(version, request)), format!("{b} 0 = 20 @ -1 \"\"\n"));
    }
}

#[test]
fn required_lsn_covers_requested_groups_and_metadata_image() {
    let mut fixture = Fixture::new(&[("in", 1)]);
    fixture.commit_ok("a", &[("in", 0, 1)]);
    fixture.commit_ok("b", &[("in", 0, 1)]);
    fixture.commit_ok("c", &[("in", 0, 1)]);
    fixture.fetch(9, fetch_request(&[("b", None), ("a", None)]));
    assert_eq!(fixture.last_result.required_lsn, Lsn(2));
    fixture.fetch(9, fetch_request(&[("a", None), ("nobody", None)]));
    assert_eq!(fixture.last_result.required_lsn, Lsn(3), "a missing group depends on the latest LSN");
    std::sync::Arc::make_mut(&mut fixture.harness.env.image).lsn = Lsn(40);
    fixture.fetch(9, fetch_request(&[("a", None)]));
    assert_eq!(fixture.last_result.required_lsn, Lsn(40), "the response also depends on the metadata image");
}

#[test]
fn error_response_uses_the_error_field_of_each_version() {
    let fixture = with_offsets();
    for version in 1..=10 {
        let request = request(&fixture, version, "g", Some(&[("a", 0), ("b", 0)]));
        let rejection = error_response(&request.into(), version, ErrorCode::NotCoordinator);
        assert!(rejection.encode(version, 1).is_ok(), "version {version}");
        let Response::OffsetFetch(response) = rejection else { panic!("unexpected response type") };
        let expected = match version {
            // KAFKA-19439: version 1 has error codes only on partitions.
            1 => "a 0 = -1 @ -1 \"\" NOT_COORDINATOR\nb 0 = -1 @ -1 \"\" NOT_COORDINATOR\n",
            2..=7 => "NOT_COORDINATOR\n",
            _ => "g -1 = -1 @ -1 \"group\" NOT_COORDINATOR\n",
        };
        assert_eq!(show_fetch(&response), expected, "version {version}");
    }
}
