//! Tests for the offsets of streams groups.

use std::collections::BTreeMap;

use expect_test::expect;
use streamkeeper_protocol::messages::{OffsetCommitRequest, StreamsGroupHeartbeatRequest};
use streamkeeper_protocol::{Response, message};

use crate::coordinator::offsets::testing::{
    DAY, Fixture, MINUTE, RequestedPartitions, commit_request, delete_request, fetch_request, show_commit, show_delete,
    show_fetch, single_group_fetch,
};
use crate::coordinator::streams::records::{
    StreamsGroupCurrentMemberAssignmentValue, StreamsGroupMemberMetadataValue, StreamsGroupMetadataValue,
    StreamsGroupTopologyValue, Subtopology, TopicInfo,
};
use crate::coordinator::streams::tasks::{ActiveTasks, AssignedTasks, SubtopologyId, TaskSet};
use crate::coordinator::{GroupKind, Input, Record};

const CHECK_INTERVAL: i64 = 10 * MINUTE;

/// Creates a streams group that reads `in` (two partitions) and its own repartition topic. It does not read `other`.
fn with_streams_group() -> Fixture {
    let mut fixture = Fixture::new(&[("in", 2), ("app-repartition", 2), ("other", 1)]);
    fixture.harness.write(&Record::StreamsGroupMetadata {
        group: "app".into(),
        value: Some(StreamsGroupMetadataValue {
            epoch: 5,
            metadata_hash: 0,
            validated_topology_epoch: 0,
            last_assignment_configs: BTreeMap::new(),
            stored_description_topology_epoch: -1,
            failed_description_topology_epoch: -1,
        }),
    });
    let repartition = TopicInfo { name: "app-repartition".into(), ..TopicInfo::default() };
    let subtopology = Subtopology {
        subtopology_id: "0".into(),
        source_topics: vec!["in".into()],
        repartition_source_topics: vec![repartition],
        ..Subtopology::default()
    };
    let topology = StreamsGroupTopologyValue { epoch: 0, topology_id: None, subtopologies: vec![subtopology] };
    fixture.harness.write(&Record::StreamsGroupTopology { group: "app".into(), value: Some(topology) });
    fixture
}

/// Adds member `m1` at epoch 5. It has owned partition 0 since epoch 3 and partition 1 since epoch 5.
fn join(fixture: &mut Fixture) {
    let subtopology: SubtopologyId = "0".into();
    let mut active = ActiveTasks::default();
    active.insert(&subtopology, 0, 3);
    active.insert(&subtopology, 1, 5);
    fixture.harness.write(&Record::StreamsGroupMemberMetadata {
        group: "app".into(),
        member: "m1".into(),
        value: Some(StreamsGroupMemberMetadataValue {
            instance_id: None,
            rack_id: None,
            client_id: "client".to_owned(),
            client_host: "/127.0.0.1".to_owned(),
            rebalance_timeout_ms: 30_000,
            topology_epoch: 0,
            topology_id: None,
            process_id: "p1".into(),
            user_endpoint: None,
            client_tags: BTreeMap::new(),
        }),
    });
    fixture.harness.write(&Record::StreamsGroupCurrentMemberAssignment {
        group: "app".into(),
        member: "m1".into(),
        value: Some(StreamsGroupCurrentMemberAssignmentValue {
            member_epoch: 5,
            previous_member_epoch: 4,
            state: 1,
            assigned: AssignedTasks { active, ..AssignedTasks::default() },
            active_pending_revocation: ActiveTasks::default(),
            standby_pending_revocation: TaskSet::default(),
            warmup_pending_revocation: TaskSet::default(),
        }),
    });
}

fn leave(fixture: &mut Fixture) {
    let request =
        message!(StreamsGroupHeartbeatRequest { group_id: "app".into(), member_id: "m1".into(), member_epoch: -1 });
    let Response::StreamsGroupHeartbeat(response) = fixture.call(0, request, Input::StreamsGroupHeartbeat) else {
        panic!("unexpected response type")
    };
    assert_eq!(response.error_code, 0, "{:?}", response.error_message);
}

fn member_commit_request(member: &str, epoch: i32, offsets: &[(&str, i32, i64)]) -> OffsetCommitRequest {
    let mut request = commit_request("app", offsets);
    request.member_id = member.into();
    request.generation_id_or_member_epoch = epoch;
    request
}

#[test]
fn only_a_member_with_its_current_epoch_can_commit() {
    let mut fixture = with_streams_group();
    join(&mut fixture);
    let mut try_commit = |version: i16, member: &str, epoch: i32| {
        show_commit(&fixture.commit(version, member_commit_request(member, epoch, &[("in", 0, 4)])))
    };
    assert_eq!(try_commit(9, "m1", 5), "in 0 NONE\n");
    assert_eq!(try_commit(9, "m1", 6), "in 0 STALE_MEMBER_EPOCH\n");
    assert_eq!(try_commit(9, "mx", 5), "in 0 UNKNOWN_MEMBER_ID\n");
    assert_eq!(try_commit(9, "", -1), "in 0 UNKNOWN_MEMBER_ID\n");
    assert_eq!(try_commit(8, "m1", 5), "in 0 UNSUPPORTED_VERSION\n");
    assert_eq!(fixture.fetch_all("app"), "in 0 = 4 @ -1 \"\"\n");
    fixture.harness.check();
}

#[test]
fn the_current_epoch_may_commit_any_partition() {
    let mut fixture = with_streams_group();
    join(&mut fixture);
    let response = fixture.commit(9, member_commit_request("m1", 5, &[("other", 0, 4), ("missing", 0, 4)]));
    assert_eq!(show_commit(&response), "other 0 NONE\nmissing 0 UNKNOWN_TOPIC_OR_PARTITION\n");
}

#[test]
fn commit_with_old_epoch_fails_if_any_partition_was_assigned_later() {
    let mut fixture = with_streams_group();
    join(&mut fixture);
    let response = fixture.commit(9, member_commit_request("m1", 4, &[("in", 0, 4), ("app-repartition", 0, 4)]));
    assert_eq!(show_commit(&response), "in 0 NONE\napp-repartition 0 NONE\n");
    let response = fixture.commit(9, member_commit_request("m1", 4, &[("in", 0, 9), ("in", 1, 9), ("missing", 0, 9)]));
    expect![[r"
        in 0 STALE_MEMBER_EPOCH
        in 1 STALE_MEMBER_EPOCH
        missing 0 UNKNOWN_TOPIC_OR_PARTITION
    "]]
    .assert_eq(&show_commit(&response));
    assert_eq!(fixture.last_result.records, []);
}

#[test]
fn reset_tool_can_commit_only_while_group_is_empty() {
    let mut fixture = with_streams_group();
    assert_eq!(show_commit(&fixture.commit(9, member_commit_request("", -1, &[("in", 0, 0)]))), "in 0 NONE\n");
    join(&mut fixture);
    assert_eq!(
        show_commit(&fixture.commit(9, member_commit_request("", -1, &[("in", 0, 7)]))),
        "in 0 UNKNOWN_MEMBER_ID\n"
    );
    assert_eq!(fixture.fetch_all("app"), "in 0 = 0 @ -1 \"\"\n");
}

#[test]
fn invalid_member_gets_group_error_instead_of_minus_one() {
    let mut fixture = with_streams_group();
    join(&mut fixture);
    fixture.commit(9, member_commit_request("m1", 5, &[("in", 0, 4)]));
    let groups: &[(&str, RequestedPartitions<'_>)] = &[("app", Some(&[("in", 0)])), ("other-group", None)];
    let mut read = |member: Option<&str>, epoch: i32| {
        let mut request = fetch_request(groups);
        request.groups[0].member_id = member.map(Into::into);
        request.groups[0].member_epoch = epoch;
        let response = fixture.fetch(9, request);
        assert_eq!(response.groups[1].error_code, 0, "the other group must be unaffected");
        assert!(response.groups[0].error_code == 0 || response.groups[0].topics.is_empty());
        show_fetch(&response)
    };
    assert_eq!(read(None, -1), "in 0 = 4 @ -1 \"\"\n");
    assert_eq!(read(Some("m1"), 5), "in 0 = 4 @ -1 \"\"\n");
    assert_eq!(read(Some("m1"), 4), "app -1 = -1 @ -1 \"group\" STALE_MEMBER_EPOCH\n");
    assert_eq!(read(Some("m1"), 6), "app -1 = -1 @ -1 \"group\" STALE_MEMBER_EPOCH\n");
    assert_eq!(read(Some("mx"), 5), "app -1 = -1 @ -1 \"group\" UNKNOWN_MEMBER_ID\n");
    assert_eq!(read(Some(""), -1), "app -1 = -1 @ -1 \"group\" UNKNOWN_MEMBER_ID\n");
}

#[test]
fn old_fetch_versions_can_read_streams_group_offsets() {
    let mut fixture = with_streams_group();
    join(&mut fixture);
    fixture.commit(9, member_commit_request("m1", 5, &[("in", 0, 4)]));
    for version in 1..=7 {
        let response = fixture.fetch(version, single_group_fetch("app", Some(&[("in", 0)])));
        assert_eq!(show_fetch(&response), "in 0 = 4 @ -1 \"\"\n", "version {version}");
    }
}

#[test]
fn offsets_of_source_topics_cannot_be_deleted() {
    let mut fixture = with_streams_group();
    join(&mut fixture);
    let offsets = [("in", 0, 1), ("app-repartition", 0, 1), ("other", 0, 1)];
    fixture.commit(9, member_commit_request("m1", 5, &offsets));
    let request = delete_request("app", &[("in", 0), ("app-repartition", 0), ("other", 0), ("in", 9)]);
    expect![[r"
        in 0 GROUP_SUBSCRIBED_TO_TOPIC
        app-repartition 0 GROUP_SUBSCRIBED_TO_TOPIC
        other 0 NONE
        in 9 UNKNOWN_TOPIC_OR_PARTITION
    "]]
    .assert_eq(&show_delete(&fixture.delete(request.clone())));
    assert_eq!(fixture.fetch_all("app"), "app-repartition 0 = 1 @ -1 \"\"\nin 0 = 1 @ -1 \"\"\n");

    leave(&mut fixture);
    fixture.delete(request);
    assert_eq!(fixture.fetch_all("app"), "");
    assert!(fixture.has_group("app"), "a streams group still exists without offsets");
    fixture.harness.check();
}

#[test]
fn offsets_of_source_topics_do_not_expire_while_group_has_members() {
    let mut fixture = with_streams_group();
    join(&mut fixture);
    fixture.commit(9, member_commit_request("m1", 5, &[("in", 0, 1), ("app-repartition", 0, 1), ("other", 0, 1)]));
    fixture.advance(8 * DAY);
    assert_eq!(fixture.fetch_all("app"), "app-repartition 0 = 1 @ -1 \"\"\nin 0 = 1 @ -1 \"\"\n");

    // The application stops after eight idle days. Retention counts from then on.
    leave(&mut fixture);
    fixture.advance(7 * DAY - 1);
    assert_eq!(fixture.coordinator().offset_count(), 2);
    fixture.advance(CHECK_INTERVAL);
    assert!(!fixture.has_group("app"));
    assert_eq!(fixture.coordinator().offset_count(), 0);
    fixture.harness.check();
}

#[test]
fn empty_group_is_deleted_when_its_offsets_expire() {
    let mut fixture = with_streams_group();
    fixture.commit_ok("another", &[("other", 0, 1)]);
    join(&mut fixture);
    fixture.commit(9, member_commit_request("m1", 5, &[("in", 0, 1)]));
    leave(&mut fixture);
    fixture.advance(7 * DAY - 1);
    assert_eq!(fixture.fetch_all("app"), "in 0 = 1 @ -1 \"\"\n");
    fixture.advance(1);
    let tombstone = |group: &str, topic: &str| Record::OffsetCommit {
        group: group.into(),
        topic: topic.into(),
        partition: 0,
        value: None,
    };
    let app_deleted = Record::GroupDeleted { group: "app".into() };
    assert_eq!(fixture.last_result.records, [tombstone("another", "other"), tombstone("app", "in"), app_deleted]);
    assert!(!fixture.has_group("app"));
}

#[test]
fn empty_group_without_offsets_is_deleted_at_next_check() {
    let mut fixture = with_streams_group();
    join(&mut fixture);
    fixture.advance(CHECK_INTERVAL);
    assert!(fixture.has_group("app"), "a group with a member must not be deleted");
    leave(&mut fixture);
    fixture.advance(CHECK_INTERVAL);
    assert!(!fixture.has_group("app"));
}

#[test]
fn offsets_of_deleted_topic_expire_while_group_reads_recreated_topic() {
    let mut fixture = with_streams_group();
    join(&mut fixture);
    fixture.commit(9, member_commit_request("m1", 5, &[("in", 0, 1), ("in", 1, 1)]));
    // Simulates a broker that was killed before it finished sweeping the deleted topic's offsets.
    fixture.recreate_topic("in", 2);
    fixture.commit(9, member_commit_request("m1", 5, &[("in", 1, 8)]));
    fixture.advance(8 * DAY);
    assert_eq!(fixture.coordinator().offset_count(), 1);
    assert_eq!(fixture.fetch_all("app"), "in 1 = 8 @ -1 \"\"\n");
}

#[test]
fn deleting_topic_removes_offsets_but_keeps_group() {
    let mut fixture = with_streams_group();
    join(&mut fixture);
    fixture.commit(9, member_commit_request("m1", 5, &[("in", 0, 1)]));
    let id = fixture.drop_topic("in");
    fixture.sweep_topics(vec![(id, "in".into())]);
    assert_eq!(fixture.coordinator().offset_count(), 0);
    assert!(matches!(fixture.coordinator().groups.get("app").map(|group| &group.kind), Some(GroupKind::Streams(_))));
}

#[test]
fn group_type_is_kept_when_offsets_load_first() {
    let mut fixture = with_streams_group();
    join(&mut fixture);
    fixture.commit(9, member_commit_request("m1", 5, &[("in", 0, 4)]));
    // `check` reloads in both key orders and also compares the group type.
    fixture.harness.check();
}
