//! Checks the encoding of each message, with its fields populated, against the bytes in `README.md`.

use bytes::{Bytes, BytesMut};
use kafka_wire_core::{DecodeLimits, Decoder, Encoder};

use super::super::schema::Field;
use super::*;

const DRAFT_DIALECT_DOC: &str = include_str!("README.md");
const PROCESS_ID: [u8; 16] = [0xab; 16];

fn decoder(bytes: Bytes) -> Decoder {
    Decoder::new(bytes, DecodeLimits::default()).unwrap()
}

/// Checks that a message encodes to the documented bytes and round-trips.
fn assert_golden_bytes<M: Field + PartialEq + std::fmt::Debug>(name: &str, message: &M) {
    let mut bytes = BytesMut::new();
    message.write(&mut Encoder::new(&mut bytes)).unwrap();
    let mut decoder = decoder(bytes.clone().freeze());
    assert_eq!(M::read(&mut decoder).unwrap(), *message);
    assert_eq!(decoder.remaining(), 0);
    let hex = bytes.iter().fold(String::new(), |text, byte| format!("{text}{byte:02x}"));
    let line = DRAFT_DIALECT_DOC.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix("  ")).unwrap();
    assert_eq!(hex, line.trim(), "{name}");
}

fn tasks(partitions: &[i32]) -> Vec<TaskIds> {
    vec![TaskIds { subtopology: "0".into(), partitions: partitions.to_vec() }]
}

fn offsets(offset: i64) -> Vec<TaskOffset> {
    vec![TaskOffset { subtopology: "0".into(), partition: 1, offset }]
}

fn pair(key: &str, value: &str) -> Vec<KeyValue> {
    vec![KeyValue { key: key.into(), value: value.into() }]
}

fn topics(name: &str, partitions: i32) -> Vec<TopicInfo> {
    vec![TopicInfo { name: name.into(), partitions, topic_configs: Some(pair("k", "v")) }]
}

#[test]
fn initialize_matches_golden_bytes() {
    let subtopology = Subtopology {
        subtopology: "0".into(),
        source_topics: vec!["in".into()],
        source_topic_regex: Some("x.*".into()),
        state_changelog_topics: topics("cl", 0),
        repartition_sink_topics: vec!["out".into()],
        repartition_source_topics: topics("rp", 3),
    };
    let request = StreamsGroupInitializeRequest { group_id: "g".into(), topology: vec![subtopology] };
    let response =
        StreamsGroupInitializeResponse { throttle_time_ms: 1, error_code: 42, error_message: Some("no".into()) };
    assert_golden_bytes("StreamsGroupInitializeRequest", &request);
    assert_golden_bytes("StreamsGroupInitializeResponse", &response);
}

#[test]
fn heartbeat_matches_golden_bytes() {
    let request = DraftStreamsGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: "m".into(),
        member_epoch: 2,
        instance_id: Some("i".into()),
        rack_id: Some("r".into()),
        rebalance_timeout_ms: 10_000,
        topology_id: Some("t".into()),
        active_tasks: Some(tasks(&[0, 1])),
        standby_tasks: Some(tasks(&[2])),
        warmup_tasks: Some(Vec::new()),
        process_id: PROCESS_ID,
        user_endpoint: Some("h:80".into()),
        client_tags: Some(pair("k", "v")),
        task_offsets: Some(offsets(5)),
        task_end_offsets: Some(offsets(6)),
        shutdown_application: true,
    };
    let response = DraftStreamsGroupHeartbeatResponse {
        throttle_time_ms: 1,
        error_code: 0,
        error_message: None,
        member_id: Some("m".into()),
        member_epoch: 2,
        heartbeat_interval_ms: 5000,
        acceptable_recovery_lag: 10_000,
        task_offset_interval_ms: 60_000,
        should_initialize_topology: true,
        group_topology_id: Some("t".into()),
        status: Some(vec![Status { status_code: 4, status_detail: "s".into() }]),
        active_tasks: Some(tasks(&[0, 1])),
        standby_tasks: Some(tasks(&[2])),
        warmup_tasks: Some(Vec::new()),
        partitions_by_user_endpoint: Some(vec![EndpointInfo {
            user_endpoint: "h:80".into(),
            partitions: vec![TopicPartition { topic: "in".into(), partitions: vec![0] }],
        }]),
    };
    assert_golden_bytes("StreamsGroupHeartbeatRequest", &request);
    assert_golden_bytes("StreamsGroupHeartbeatResponse", &response);
}

#[test]
fn describe_matches_golden_bytes() {
    let request = DraftStreamsGroupDescribeRequest { group_ids: vec!["g".into()], include_authorized_operations: true };
    let member = Member {
        member_id: "m".into(),
        member_epoch: 2,
        instance_id: Some("i".into()),
        rack_id: None,
        client_id: "c".into(),
        client_host: "/h".into(),
        topology_id: "t".into(),
        process_id: PROCESS_ID,
        client_tags: pair("k", "v"),
        task_offsets: offsets(5),
        task_end_offsets: offsets(6),
        assignment: Assignment { active_tasks: tasks(&[0]), ..Assignment::default() },
        target_assignment: Assignment { warmup_tasks: tasks(&[1]), ..Assignment::default() },
    };
    let subtopology = DescribedSubtopology {
        subtopology: "0".into(),
        source_topics: vec!["in".into()],
        source_topic_regex: None,
        sink_topics: vec!["out".into()],
        state_changelog_topics: topics("cl", 0),
        repartition_source_topics: topics("rp", 3),
    };
    let group = DescribedGroup {
        group_id: "g".into(),
        group_state: "STABLE".into(),
        group_epoch: 3,
        assignment_epoch: 2,
        topology: vec![subtopology],
        members: vec![member],
        ..DescribedGroup::default()
    };
    let response = DraftStreamsGroupDescribeResponse { throttle_time_ms: 1, groups: vec![group] };
    assert_golden_bytes("StreamsGroupDescribeRequest", &request);
    assert_golden_bytes("StreamsGroupDescribeResponse", &response);
}

#[test]
fn list_count_larger_than_the_input_is_rejected() {
    // An empty group id, then a three-byte count of half a million subtopologies, with no elements.
    let bytes = Bytes::from_static(&[1, 0xa1, 0xc2, 0x1e]);
    assert!(StreamsGroupInitializeRequest::read(&mut decoder(bytes)).is_err());
}
