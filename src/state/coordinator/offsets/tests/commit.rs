//! Tests for `OffsetCommit` in all versions.

use expect_test::expect;
use streamkeeper_base::types::{ErrorCode, Lsn, TimestampMs, TopicId};
use streamkeeper_protocol::messages::OffsetCommitRequest;
use streamkeeper_protocol::wire_uuid;

use crate::coordinator::offsets::commit::is_metadata_too_large;
use crate::coordinator::offsets::testing::{
    Fixture, commit_by_id, commit_request, fetch_request, show_commit, show_fetch, topic_id_of,
};

fn set_metadata(request: &mut OffsetCommitRequest, texts: &[Option<&str>]) {
    let partitions = request.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
    for (partition, text) in partitions.zip(texts) {
        partition.committed_metadata = text.map(Into::into);
    }
}

#[test]
fn client_without_group_management_commits_and_fetches() {
    let mut fixture = Fixture::new(&[("in", 3)]);
    let mut request = commit_request("g", &[("in", 0, 10), ("in", 1, 0)]);
    set_metadata(&mut request, &[Some("first"), None]);
    request.topics[0].partitions[0].committed_leader_epoch = 4;
    expect![[r"
        in 0 NONE
        in 1 NONE
    "]]
    .assert_eq(&show_commit(&fixture.commit(9, request)));

    // Partition 2 has no offset. Null metadata is returned as an empty string.
    let response = fixture.fetch(9, fetch_request(&[("g", Some(&[("in", 0), ("in", 1), ("in", 2)]))]));
    expect![[r#"
        in 0 = 10 @ 4 "first"
        in 1 = 0 @ -1 ""
        in 2 = -1 @ -1 ""
    "#]]
    .assert_eq(&show_fetch(&response));
    assert_eq!(fixture.coordinator().offset_count(), 2);
    fixture.harness.check();
}

#[test]
fn every_version_commits() {
    for version in 2..=10 {
        let mut fixture = Fixture::new(&[("in", 1)]);
        let mut request = commit_request("g", &[("in", 0, 7), ("in", 1, 7), ("missing", 0, 7)]);
        if version == 10 {
            request = commit_by_id(&fixture, request);
        }
        let response = fixture.commit(version, request);
        let codes: Vec<i16> =
            response.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.error_code).collect();
        assert_eq!(
            codes,
            if version == 10 {
                [0, ErrorCode::UnknownTopicOrPartition.code(), ErrorCode::UnknownTopicId.code()]
            } else {
                [0, ErrorCode::UnknownTopicOrPartition.code(), ErrorCode::UnknownTopicOrPartition.code()]
            },
            "version {version}"
        );
        assert_eq!(fixture.fetch_all("g"), "in 0 = 7 @ -1 \"\"\n", "version {version}");
        let stored = fixture.stored("g", "in", 0).unwrap();
        let now = fixture.harness.env.now;
        assert_eq!((stored.commit_timestamp, stored.expire_timestamp), (now, None), "version {version}");
        assert_eq!(stored.topic_id, fixture.id_of("in"), "version {version}");
    }
}

#[test]
fn version_10_returns_topic_ids_and_distinguishes_unknown_id_from_unknown_partition() {
    let mut fixture = Fixture::new(&[("in", 2)]);
    let mut request = commit_by_id(&fixture, commit_request("g", &[("in", 1, 8), ("in", 2, 8)]));
    let mut unknown = request.topics[0].clone();
    unknown.topic_id = wire_uuid(topic_id_of(99));
    let mut without_id = unknown.clone();
    without_id.topic_id = wire_uuid(TopicId::ZERO);
    request.topics.extend([unknown, without_id]);
    let response = fixture.commit(10, request);
    assert!(response.topics.iter().all(|topic| topic.name.is_empty()));
    expect![[r"
        #1 1 NONE
        #1 2 UNKNOWN_TOPIC_OR_PARTITION
        #99 1 UNKNOWN_TOPIC_ID
        #99 2 UNKNOWN_TOPIC_ID
         1 UNKNOWN_TOPIC_ID
         2 UNKNOWN_TOPIC_ID
    "]]
    .assert_eq(&show_commit(&response));
    assert_eq!(fixture.fetch_all("g"), "in 1 = 8 @ -1 \"\"\n");
}

#[test]
fn known_topic_without_partitions_is_omitted_from_response() {
    let mut fixture = Fixture::new(&[("in", 1), ("other", 1)]);
    for version in [9, 10] {
        let mut request = commit_request("g", &[("in", 0, 5), ("other", 0, 5), ("missing", 0, 5)]);
        if version == 10 {
            request = commit_by_id(&fixture, request);
        }
        request.topics[0].partitions.clear();
        request.topics[2].partitions.clear();
        let response = fixture.commit(version, request.clone());
        let counts: Vec<usize> = response.topics.iter().map(|topic| topic.partitions.len()).collect();
        assert_eq!(counts, [1, 0], "version {version}");
        assert_eq!(response.topics[0].name, request.topics[1].name);
        assert_eq!(response.topics[1].topic_id, request.topics[2].topic_id);
    }
}

#[test]
fn unknown_topics_and_partitions_fail_individually() {
    let mut fixture = Fixture::new(&[("in", 1)]);
    let request = commit_request("g", &[("in", 0, 5), ("in", 1, 5), ("in", -1, 5), ("missing", 0, 5)]);
    expect![[r"
        in 0 NONE
        in 1 UNKNOWN_TOPIC_OR_PARTITION
        in -1 UNKNOWN_TOPIC_OR_PARTITION
        missing 0 UNKNOWN_TOPIC_OR_PARTITION
    "]]
    .assert_eq(&show_commit(&fixture.commit(9, request)));
    assert_eq!(fixture.fetch_all("g"), "in 0 = 5 @ -1 \"\"\n");
}

#[test]
fn commit_without_known_partitions_reports_no_group_error() {
    let mut fixture = Fixture::new(&[("in", 1)]);
    // This generation would be rejected if the partition existed.
    let mut request = commit_request("nobody", &[("missing", 0, 5)]);
    request.generation_id_or_member_epoch = 5;
    assert_eq!(show_commit(&fixture.commit(9, request)), "missing 0 UNKNOWN_TOPIC_OR_PARTITION\n");
    let mut request = commit_request("nobody", &[]);
    request.generation_id_or_member_epoch = 5;
    assert_eq!(show_commit(&fixture.commit(9, request)), "");
    assert!(!fixture.has_group("nobody"));
}

#[test]
fn commit_with_generation_for_unknown_group_is_rejected() {
    for (version, error) in [(2, "ILLEGAL_GENERATION"), (8, "ILLEGAL_GENERATION"), (9, "GROUP_ID_NOT_FOUND")] {
        let mut fixture = Fixture::new(&[("in", 1)]);
        let mut request = commit_request("g", &[("in", 0, 5), ("missing", 0, 5)]);
        request.generation_id_or_member_epoch = 5;
        request.member_id = "m1".into();
        let expected = format!("in 0 {error}\nmissing 0 UNKNOWN_TOPIC_OR_PARTITION\n");
        assert_eq!(show_commit(&fixture.commit(version, request)), expected, "version {version}");
        assert!(!fixture.has_group("g"));
        assert_eq!(fixture.last_result.records, []);
    }
}

#[test]
fn generation_0_is_rejected_for_unknown_group() {
    let mut fixture = Fixture::new(&[("in", 1)]);
    let mut request = commit_request("g", &[("in", 0, 5)]);
    request.generation_id_or_member_epoch = 0;
    assert_eq!(show_commit(&fixture.commit(9, request)), "in 0 GROUP_ID_NOT_FOUND\n");
}

#[test]
fn simple_group_accepts_any_member_id_but_rejects_a_generation() {
    let mut fixture = Fixture::new(&[("in", 1)]);
    fixture.commit_ok("g", &[("in", 0, 1)]);
    let mut request = commit_request("g", &[("in", 0, 2)]);
    request.member_id = "tool".into();
    // A group instance id is accepted too (KAFKA-14201).
    request.group_instance_id = Some("tool-1".into());
    assert_eq!(show_commit(&fixture.commit(9, request.clone())), "in 0 NONE\n");

    request.generation_id_or_member_epoch = 0;
    assert_eq!(show_commit(&fixture.commit(9, request)), "in 0 UNKNOWN_MEMBER_ID\n");
    assert_eq!(fixture.fetch_all("g"), "in 0 = 2 @ -1 \"\"\n");
}

#[test]
fn empty_group_id_is_accepted() {
    let mut fixture = Fixture::new(&[("in", 1)]);
    fixture.commit_ok("", &[("in", 0, 1)]);
    assert_eq!(fixture.fetch_all(""), "in 0 = 1 @ -1 \"\"\n");
}

#[test]
fn metadata_is_limited_in_utf16_units_per_partition() {
    let mut fixture = Fixture::new(&[("in", 6)]);
    let ascii = "x".repeat(4097);
    let euros = "\u{20ac}".repeat(4096);
    let euros_too_many = "\u{20ac}".repeat(4097);
    // Each emoji is two UTF-16 code units and four UTF-8 bytes.
    let emoji = "\u{1f600}".repeat(2048);
    let emoji_too_many = "\u{1f600}".repeat(2049);
    let offsets: Vec<(&str, i32, i64)> = (0..6).map(|partition| ("in", partition, 1)).collect();
    let mut request = commit_request("g", &offsets);
    set_metadata(
        &mut request,
        &[Some(&ascii), Some(&ascii[1..]), Some(&euros), Some(&euros_too_many), Some(&emoji), Some(&emoji_too_many)],
    );
    expect![[r"
        in 0 OFFSET_METADATA_TOO_LARGE
        in 1 NONE
        in 2 NONE
        in 3 OFFSET_METADATA_TOO_LARGE
        in 4 NONE
        in 5 OFFSET_METADATA_TOO_LARGE
    "]]
    .assert_eq(&show_commit(&fixture.commit(9, request)));
    assert_eq!(fixture.stored("g", "in", 2).unwrap().metadata, euros);
    assert_eq!(fixture.stored("g", "in", 0), None);
    fixture.harness.check();
}

#[test]
fn metadata_limit_can_be_raised() {
    let mut fixture = Fixture::new(&[("in", 2)]);
    fixture.set_config("offset.metadata.max.bytes", "10000");
    let mut request = commit_request("g", &[("in", 0, 1), ("in", 1, 1)]);
    let text = "x".repeat(10_001);
    set_metadata(&mut request, &[Some(&text), Some(&text[1..])]);
    assert_eq!(show_commit(&fixture.commit(9, request)), "in 0 OFFSET_METADATA_TOO_LARGE\nin 1 NONE\n");
}

#[test]
fn metadata_too_long_for_old_fetch_versions_is_rejected_regardless_of_limit() {
    assert!(is_metadata_too_large(&"x".repeat(32_768), 1_000_000));
    assert!(!is_metadata_too_large(&"x".repeat(32_767), 1_000_000));
}

#[test]
fn group_error_takes_precedence_over_metadata_limit() {
    let mut fixture = Fixture::new(&[("in", 1)]);
    let mut request = commit_request("g", &[("in", 0, 1)]);
    set_metadata(&mut request, &[Some(&"x".repeat(5000))]);
    request.generation_id_or_member_epoch = 1;
    assert_eq!(show_commit(&fixture.commit(9, request)), "in 0 GROUP_ID_NOT_FOUND\n");
}

#[test]
fn negative_decreasing_and_repeated_offsets_are_stored_as_sent() {
    let mut fixture = Fixture::new(&[("in", 1)]);
    for offset in [100, -7, 50, 50, i64::MAX] {
        fixture.commit_ok("g", &[("in", 0, offset)]);
        assert_eq!(fixture.last_result.records.len(), 1);
        assert_eq!(fixture.fetch_all("g"), format!("in 0 = {offset} @ -1 \"\"\n"));
    }
    assert_eq!(fixture.coordinator().offset_count(), 1);
}

#[test]
fn retention_time_sets_expire_timestamp_unless_minus_one() {
    let mut fixture = Fixture::new(&[("in", 1)]);
    let now = fixture.harness.env.now;
    for version in 2..=4 {
        for (retention_time_ms, expire) in
            [(5_000, Some(now.plus_ms(5_000))), (0, Some(now)), (-1, None), (i64::MAX, Some(TimestampMs(i64::MAX)))]
        {
            let mut request = commit_request("g", &[("in", 0, 1)]);
            request.retention_time_ms = retention_time_ms;
            fixture.commit(version, request);
            let stored = fixture.stored("g", "in", 0).unwrap();
            assert_eq!(stored.expire_timestamp, expire, "version {version}, {retention_time_ms} ms");
        }
    }
}

#[test]
fn duplicate_partition_gets_two_results_and_one_record() {
    let mut fixture = Fixture::new(&[("in", 2)]);
    let request = commit_request("g", &[("in", 1, 1), ("in", 0, 2), ("in", 1, 3)]);
    assert_eq!(show_commit(&fixture.commit(9, request)), "in 1 NONE\nin 0 NONE\nin 1 NONE\n");
    assert_eq!(fixture.last_result.records.len(), 2);
    assert_eq!(fixture.fetch_all("g"), "in 0 = 2 @ -1 \"\"\nin 1 = 3 @ -1 \"\"\n");
}

#[test]
fn required_lsn_covers_group_and_metadata_image() {
    let mut fixture = Fixture::new(&[("in", 1)]);
    fixture.commit_ok("other", &[("in", 0, 1)]);
    fixture.commit_ok("g", &[("in", 0, 1)]);
    fixture.commit_ok("other", &[("in", 0, 1)]);
    fixture.commit_ok("g", &[("in", 0, 2)]);
    assert_eq!(fixture.last_result.required_lsn, Lsn(2));
    let mut request = commit_request("nobody", &[("in", 0, 1)]);
    request.generation_id_or_member_epoch = 1;
    fixture.commit(9, request);
    assert_eq!(fixture.last_result.required_lsn, Lsn(4), "a missing group depends on the latest LSN");
    std::sync::Arc::make_mut(&mut fixture.harness.env.image).lsn = Lsn(40);
    fixture.commit(9, commit_request("g", &[("missing", 0, 1)]));
    assert_eq!(fixture.last_result.required_lsn, Lsn(40));
}
