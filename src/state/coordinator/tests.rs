//! Tests behavior common to all group types: listing, describing, deleting, and the LSN that a response depends on.

use streamkeeper_base::types::{ErrorCode, GroupId, Lsn};
use streamkeeper_protocol::messages::describe_groups_response::DescribedGroup;
use streamkeeper_protocol::messages::{
    DeleteGroupsRequest, DescribeGroupsGenericRequest, DescribeGroupsRequest, DescribedStreamsGroup, ListGroupsRequest,
    OffsetCommitRequest, OffsetDeleteRequest, StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse, streams_group_heartbeat_request,
};
use streamkeeper_protocol::{Response, StrBytes, message};

use super::harness::{Harness, config};
use super::{Coordinator, Group, GroupLabel, GroupType, Input, Meters};
use crate::StateMachine;

const NOT_FOUND: i16 = ErrorCode::GroupIdNotFound.code();

/// Creates a streams group `streams`, whose member m1 has the only task of topic `in`, and a simple group `simple`.
fn harness() -> Harness {
    let mut harness = Harness::new(config(&[("group.streams.initial.rebalance.delay.ms", "0")]));
    harness.create_topic("in", 1);
    assert_eq!(heartbeat(&mut harness, 1, "streams", 0).error_code, 0);
    harness.coordinator.groups.insert("simple".into(), Group::default());
    harness.coordinator.counts.update_label(None, Some(GroupLabel::Simple));
    harness.coordinator.memory_bytes += harness.coordinator.memory_bytes_of("simple");
    harness
}

fn heartbeat(harness: &mut Harness, version: i16, group: &str, epoch: i32) -> StreamsGroupHeartbeatResponse {
    let mut request = message!(StreamsGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: "m1".into(),
        member_epoch: epoch,
        rebalance_timeout_ms: 30_000,
    });
    if epoch == 0 {
        let subtopology = message!(streams_group_heartbeat_request::Subtopology {
            subtopology_id: "0".into(),
            source_topics: vec!["in".into()],
        });
        request.topology =
            Some(message!(streams_group_heartbeat_request::Topology { subtopologies: vec![subtopology] }));
        request.active_tasks = Some(Vec::new());
        request.standby_tasks = Some(Vec::new());
        request.warmup_tasks = Some(Vec::new());
    }
    match harness.call(version, request, Input::StreamsGroupHeartbeat).0 {
        Response::StreamsGroupHeartbeat(response) => *response,
        other => panic!("{other:?}"),
    }
}

fn strings(values: &[&str]) -> Vec<StrBytes> {
    values.iter().map(|value| StrBytes::from(*value)).collect()
}

fn describe_classic(harness: &mut Harness, version: i16, groups: &[&str]) -> Vec<DescribedGroup> {
    let include_operations = version >= 3;
    let request =
        message!(DescribeGroupsRequest { groups: strings(groups), include_authorized_operations: include_operations });
    match harness.call(version, request, Input::describe).0 {
        Response::DescribeGroups(response) => response.groups,
        other => panic!("{other:?}"),
    }
}

fn describe_streams(harness: &mut Harness, version: i16, groups: &[&str]) -> Vec<DescribedStreamsGroup> {
    let request = message!(StreamsGroupDescribeRequest {
        group_ids: strings(groups),
        include_authorized_operations: true,
        include_topology_description: version >= 1,
    });
    match harness.call(version, request, Input::describe).0 {
        Response::StreamsGroupDescribe(response) => response.groups,
        other => panic!("{other:?}"),
    }
}

fn list(harness: &mut Harness, version: i16, states: &[&str], types: &[&str]) -> Vec<String> {
    let request = message!(ListGroupsRequest { states_filter: strings(states), types_filter: strings(types) });
    let Response::ListGroups(response) = harness.call(version, request, Input::ListGroups).0 else {
        panic!("expected a ListGroups response")
    };
    assert_eq!(response.error_code, 0);
    let show = |group: &streamkeeper_protocol::messages::list_groups_response::ListedGroup| {
        format!("{}:{}:{}:{}", group.group_id, group.protocol_type, group.group_state, group.group_type)
    };
    response.groups.iter().map(show).collect()
}

fn delete(harness: &mut Harness, version: i16, groups: &[&str]) -> Vec<(String, i16)> {
    let request = message!(DeleteGroupsRequest { groups_names: strings(groups) });
    let (response, _) = harness.call(version, request, Input::DeleteGroups);
    let Response::DeleteGroups(response) = response else { panic!("{response:?}") };
    response.results.iter().map(|result| (result.group_id.to_string(), result.error_code)).collect()
}

#[test]
fn describe_groups_reports_unknown_and_non_classic_groups_as_dead_with_an_error_from_version_6() {
    let mut harness = harness();
    let described = describe_classic(&mut harness, 6, &["streams", "none", "simple", ""]);
    let actual: Vec<_> = described
        .iter()
        .map(|group| {
            (group.error_code, group.error_message.as_deref(), &*group.group_state, group.authorized_operations)
        })
        .collect();
    assert_eq!(
        actual,
        [
            (NOT_FOUND, Some("Group streams is not a classic group."), "Dead", i32::MIN),
            (NOT_FOUND, Some("Group none not found."), "Dead", i32::MIN),
            (0, None, "Empty", 3400),
            (NOT_FOUND, Some("Group  not found."), "Dead", i32::MIN),
        ]
    );
    assert_eq!(&*described[2].protocol_type, "");
    assert!(described.iter().all(|group| group.members.is_empty()));

    for version in 0..=5 {
        let described = describe_classic(&mut harness, version, &["streams", "none"]);
        assert!(described.iter().all(|group| group.error_code == 0 && &*group.group_state == "Dead"), "{version}");
    }
}

#[test]
fn generic_describe_reports_the_same_type_and_state_as_list_groups() {
    let mut harness = harness();
    let request = message!(DescribeGroupsGenericRequest {
        group_ids: strings(&["streams", "none", "simple", "", "streams"]),
        include_authorized_operations: true,
    });
    let (response, _) = harness.call(0, request, Input::describe);
    let Response::DescribeGroupsGeneric(response) = response else { panic!("{response:?}") };
    let actual: Vec<_> = response
        .groups
        .iter()
        .map(|group| {
            let id = &*group.group_id;
            let state = &*group.group_state;
            let group_type = &*group.group_type;
            (id, group.error_code, state, group_type, group.authorized_operations)
        })
        .collect();
    assert_eq!(
        actual,
        [
            ("streams", 0, "Stable", "streams", 3400),
            ("none", NOT_FOUND, "", "", i32::MIN),
            ("simple", 0, "Empty", "classic", 3400),
            ("", ErrorCode::InvalidGroupId.code(), "", "", i32::MIN),
            ("streams", 0, "Stable", "streams", 3400),
        ]
    );
    assert_eq!(list(&mut harness, 5, &[], &[]), ["simple::Empty:classic", "streams:streams:Stable:streams"]);
}

#[test]
fn streams_describe_returns_one_entry_per_requested_id() {
    let mut harness = harness();
    let described = describe_streams(&mut harness, 1, &["streams", "none", "simple", "", "none"]);
    let actual: Vec<_> = described
        .iter()
        .map(|group| (&*group.group_id, group.error_code, group.error_message.as_deref(), &*group.group_state))
        .collect();
    assert_eq!(
        actual,
        [
            ("streams", 0, None, "Stable"),
            ("none", NOT_FOUND, Some("Group none not found."), ""),
            ("simple", NOT_FOUND, Some("Group simple is not a streams group."), ""),
            ("", ErrorCode::InvalidGroupId.code(), None, ""),
            ("none", NOT_FOUND, Some("Group none not found."), ""),
        ]
    );
    let group = &described[0];
    let unknown = &described[1];
    assert_eq!(group.assignor_name.as_deref(), Some("highly_available"));
    assert_eq!((group.authorized_operations, group.topology_description_status), (3400, 1));
    assert_eq!((unknown.authorized_operations, unknown.topology_description_status), (i32::MIN, 0));
    assert_eq!((unknown.assignor_name.as_deref(), &unknown.topology, unknown.members.len()), (None, &None, 0));
    assert_eq!(describe_streams(&mut harness, 0, &["streams"])[0].topology_description_status, 0);
}

#[test]
fn streams_describe_includes_all_member_fields() {
    let mut harness = harness();
    let described = describe_streams(&mut harness, 1, &["streams"]);
    let member = &described[0].members[0];
    assert_eq!((&*member.member_id, member.member_epoch, member.topology_epoch), ("m1", 2, 0));
    assert_eq!((&*member.client_id, &*member.client_host, &*member.process_id), ("client", "/127.0.0.1", ""));
    assert_eq!((&member.instance_id, &member.rack_id, &member.user_endpoint), (&None, &None, &None));
    assert!(!member.is_classic);
    assert_eq!(member.assignment, member.target_assignment);
    assert_eq!(member.assignment.active_tasks[0].partitions, [0]);
}

#[test]
fn list_filters_by_state_and_type_ignoring_case() {
    let mut harness = harness();
    let simple = "simple::Empty:classic";
    let streams = "streams:streams:Stable:streams";
    assert_eq!(list(&mut harness, 5, &[], &[]), [simple, streams]);
    assert_eq!(list(&mut harness, 5, &[], &["Classic"]), [simple]);
    assert_eq!(list(&mut harness, 5, &["stable", " EMPTY "], &[]), [simple, streams]);
    assert_eq!(list(&mut harness, 5, &["stable"], &["classic"]), [""; 0]);
    assert_eq!(list(&mut harness, 5, &["Nonsense"], &[]), [""; 0]);
    assert_eq!(list(&mut harness, 5, &[], &["Nonsense"]), [""; 0]);
    assert_eq!(list(&mut harness, 5, &["Nonsense", "stable"], &["nonsense", "STREAMS"]), [streams]);
    for version in 0..=3 {
        assert_eq!(list(&mut harness, version, &[], &[]).len(), 2);
    }
}

#[test]
fn delete_returns_one_independent_result_per_group() {
    let mut harness = harness();
    assert_eq!(
        delete(&mut harness, 3, &["streams", "none", "simple", "simple", "streams"]),
        [
            ("streams".to_owned(), ErrorCode::NonEmptyGroup.code()),
            ("none".to_owned(), NOT_FOUND),
            ("simple".to_owned(), 0),
        ]
    );
    heartbeat(&mut harness, 1, "streams", -1);
    assert_eq!(
        delete(&mut harness, 0, &["streams", "simple"]),
        [("streams".to_owned(), 0), ("simple".to_owned(), NOT_FOUND)]
    );
    assert!(harness.coordinator.groups.is_empty());
    assert!(harness.soft.streams.is_empty());
    assert_eq!(harness.soft.timers.len(), 0);
    harness.check();
}

#[test]
fn groups_are_counted_by_type_and_state() {
    let mut harness = harness();
    let count = |harness: &Harness, state: &str| {
        let states = super::streams::StreamsGroupState::ALL.iter();
        let matching = states.filter(|candidate| candidate.label() == state);
        matching.map(|candidate| harness.coordinator.counts().streams(*candidate)).sum::<usize>()
    };
    assert_eq!((count(&harness, "stable"), count(&harness, "empty")), (1, 0));
    assert_eq!(harness.coordinator.counts().of_type(GroupType::Streams), 1);
    assert_eq!(harness.coordinator.counts().of_type(GroupType::Classic), 1);
    heartbeat(&mut harness, 1, "streams", -1);
    assert_eq!((count(&harness, "stable"), count(&harness, "empty")), (0, 1));
    harness.delete_topic("in");
    heartbeat(&mut harness, 1, "streams", 0);
    assert_eq!((count(&harness, "not_ready"), count(&harness, "empty")), (1, 0));
}

#[test]
fn response_depends_on_the_last_change_to_the_state_it_read() {
    let mut harness = harness();
    let streams_lsn = harness.coordinator.groups[&GroupId::from("streams")].lsn;
    heartbeat(&mut harness, 1, "other", 0);
    let last = harness.log.last().unwrap().0;
    assert!(streams_lsn > Lsn(0) && last > streams_lsn);

    let send = |harness: &mut Harness, group: &str, epoch: i32| {
        let request = message!(StreamsGroupHeartbeatRequest {
            group_id: group.into(),
            member_id: "m1".into(),
            member_epoch: epoch,
            rebalance_timeout_ms: -1,
        });
        harness.call(1, request, Input::StreamsGroupHeartbeat).1
    };
    // The heartbeat changes nothing, but its response must not expose state that is not durable.
    let result = send(&mut harness, "streams", 2);
    assert_eq!((result.records.len(), result.required_lsn), (0, streams_lsn));
    // The same holds for a rejected heartbeat.
    assert_eq!(send(&mut harness, "streams", 7).required_lsn, streams_lsn);
    // A missing group may have just been deleted, so the response depends on the last change to any group.
    assert_eq!(send(&mut harness, "none", 7).required_lsn, last);
    // The response also depends on the topic metadata.
    harness.edit_image(|image| image.lsn = Lsn(1000));
    assert_eq!(send(&mut harness, "streams", 2).required_lsn, Lsn(1000));

    let request = message!(ListGroupsRequest {});
    assert_eq!(harness.call(5, request, Input::ListGroups).1.required_lsn, last);
    let request = message!(DescribeGroupsRequest { groups: strings(&["none"]) });
    assert_eq!(harness.call(6, request, Input::describe).1.required_lsn, last);
}

#[test]
fn heartbeat_returns_intervals_and_the_recovery_lag_field_of_its_version() {
    let mut harness = harness();
    let response = heartbeat(&mut harness, 1, "streams", 2);
    assert_eq!((response.heartbeat_interval_ms, response.task_offset_interval_ms), (500, 60_000));
    assert_eq!((response.acceptable_recovery_lag, response.acceptable_recovery_lag_legacy), (10_000, 0));
    assert!(!response.topology_description_required);
    let response = heartbeat(&mut harness, 0, "streams", 2);
    assert_eq!((response.acceptable_recovery_lag, response.acceptable_recovery_lag_legacy), (-1, 0));
}

#[test]
fn reset_after_a_panic_rebuilds_only_the_affected_group() {
    let mut harness = harness();
    heartbeat(&mut harness, 1, "other", 0);
    harness.advance_ms(10_000);
    let request = message!(StreamsGroupHeartbeatRequest { group_id: "streams".into() });
    let mut scope = super::Scope::default();
    harness.call(1, request, |context| {
        let input = Input::StreamsGroupHeartbeat(context);
        scope = Coordinator::scope(&input);
        input
    });
    assert_eq!(scope.group, Some(GroupId::from("streams")));
    let parked = harness.coordinator.reset(&mut harness.soft, &mut harness.env, scope);
    assert!(parked.is_empty());
    // The session of `streams` restarts with the full 45 s, while `other` keeps its remaining time.
    assert_eq!(harness.soft.timers.len(), 2);
    let expired: Vec<_> = harness.advance_ms(35_000).into_iter().map(|(key, _)| key.group().cloned()).collect();
    assert_eq!(expired, [Some(GroupId::from("other"))]);
    assert_eq!(heartbeat(&mut harness, 1, "streams", 2).error_code, 0);
}

#[test]
fn meters_count_the_same_events_as_kafka() {
    use streamkeeper_protocol::messages::offset_commit_request::{
        OffsetCommitRequestPartition, OffsetCommitRequestTopic,
    };
    use streamkeeper_protocol::messages::offset_delete_request::{
        OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
    };
    let mut harness = Harness::new(config(&[("group.streams.initial.rebalance.delay.ms", "0")]));
    // A load arms the timer that scans for expired offsets.
    harness.restart();
    harness.create_topic("in", 3);
    let partition = |index| message!(OffsetCommitRequestPartition { partition_index: index, committed_offset: 1 });
    let topic = message!(OffsetCommitRequestTopic { name: "in".into(), partitions: (0..4).map(partition).collect() });
    let commit = message!(OffsetCommitRequest { group_id: "simple".into(), topics: vec![topic] });
    harness.call(9, commit.clone(), Input::OffsetCommit);
    let mut other = commit;
    other.group_id = "other".into();
    harness.call(9, other, Input::OffsetCommit);
    let partition = |index| message!(OffsetDeleteRequestPartition { partition_index: index });
    let topic = message!(OffsetDeleteRequestTopic { name: "in".into(), partitions: vec![partition(0), partition(3)] });
    harness.call(
        0,
        message!(OffsetDeleteRequest { group_id: "simple".into(), topics: vec![topic] }),
        Input::OffsetDelete,
    );
    harness.advance_ms(8 * 24 * 60 * 60 * 1000);

    let joined = heartbeat(&mut harness, 1, "streams", 0);
    assert_eq!(heartbeat(&mut harness, 1, "streams", joined.member_epoch).error_code, 0);
    assert_eq!(heartbeat(&mut harness, 1, "streams", -1).error_code, 0);
    // Partition 3 does not exist. An unchanged heartbeat and a leave do not count as rebalances.
    let expected = Meters {
        streams_rebalances: 1,
        offset_commits: 6,
        offset_expirations: 5,
        offset_deletions: 1,
        ..Meters::default()
    };
    assert_eq!(*harness.soft.meters(), expected);
}

#[test]
fn a_simple_group_without_offsets_is_listed_described_and_deleted_as_in_kafka() {
    use streamkeeper_protocol::messages::offset_commit_request::{
        OffsetCommitRequestPartition, OffsetCommitRequestTopic,
    };
    use streamkeeper_protocol::messages::offset_delete_request::{
        OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
    };
    let mut harness = Harness::new(config(&[]));
    harness.create_topic("in", 1);
    let topic = message!(OffsetCommitRequestTopic {
        name: "in".into(),
        partitions: vec![message!(OffsetCommitRequestPartition { partition_index: 0, committed_offset: 1 })],
    });
    let commit = message!(OffsetCommitRequest { group_id: "left".into(), topics: vec![topic] });
    harness.call(9, commit, Input::OffsetCommit);
    let topic = message!(OffsetDeleteRequestTopic {
        name: "in".into(),
        partitions: vec![message!(OffsetDeleteRequestPartition { partition_index: 0 })],
    });
    let removal = message!(OffsetDeleteRequest { group_id: "left".into(), topics: vec![topic] });
    harness.call(0, removal, Input::OffsetDelete);

    assert_eq!(list(&mut harness, 5, &["empty"], &["classic"]), ["left::Empty:classic"]);
    assert_eq!(&*describe_classic(&mut harness, 6, &["left"])[0].group_state, "Empty");
    assert_eq!(delete(&mut harness, 2, &["left"]), [("left".to_owned(), 0)]);
    assert_eq!(delete(&mut harness, 2, &["left"]), [("left".to_owned(), NOT_FOUND)]);
    assert!(list(&mut harness, 5, &[], &[]).is_empty());
}
