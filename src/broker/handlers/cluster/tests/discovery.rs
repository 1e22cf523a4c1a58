//! Tests for `Metadata`, `DescribeTopicPartitions` and `DescribeCluster`. Expected responses were observed on Kafka
//! 4.4.0.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::messages::describe_topic_partitions_request::{Cursor, TopicRequest};
use streamkeeper_protocol::messages::metadata_request::MetadataRequestTopic;
use streamkeeper_protocol::messages::{
    DescribeClusterRequest, DescribeClusterResponse, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse,
    MetadataRequest, MetadataResponse,
};
use streamkeeper_protocol::{topic_id, wire_uuid};

use super::*;
use crate::handlers::cluster::discovery::{describe_cluster, describe_topic_partitions, metadata};

const ADVERTISED: (&str, u16) = ("broker.example", 9092);
const UNKNOWN_ID: TopicId = TopicId::from_bytes([5; 16]);

fn by_name(names: &[&str]) -> MetadataRequest {
    let topics = names.iter().map(|name| message!(MetadataRequestTopic { name: Some((*name).into()) }));
    message!(MetadataRequest { topics: Some(topics.collect()), allow_auto_topic_creation: false })
}

fn by_id(ids: &[TopicId]) -> MetadataRequest {
    let topics = ids.iter().map(|id| message!(MetadataRequestTopic { topic_id: wire_uuid(*id), name: None }));
    message!(MetadataRequest { topics: Some(topics.collect()), allow_auto_topic_creation: false })
}

fn send(fixture: &Fixture, version: i16, request: &MetadataRequest) -> (MetadataResponse, Vec<TopicName>) {
    let (response, to_create) = metadata(fixture.image(), fixture.config(), ADVERTISED, request, version);
    Response::from(response.clone()).encode(version, 1).expect("response encodes in its version");
    (response, to_create)
}

fn names_and_codes(response: &MetadataResponse) -> Vec<(&str, i16)> {
    response.topics.iter().map(|topic| (topic.name.as_deref().unwrap_or("null"), topic.error_code)).collect()
}

#[test]
fn lookup_by_name_reports_an_error_per_unknown_topic() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("in", 2)]);
    let (response, _) = send(&fixture, 12, &by_name(&["in", "none", "bad/name", "", "in"]));
    assert_eq!(
        names_and_codes(&response),
        [
            ("", ErrorCode::InvalidTopicException.code()),
            ("bad/name", ErrorCode::InvalidTopicException.code()),
            ("in", 0),
            ("none", ErrorCode::UnknownTopicOrPartition.code())
        ],
        "each topic appears once"
    );
    let topic = &response.topics[2];
    assert_eq!((topic_id(topic.topic_id), topic.is_internal), (fixture.topic_id("in"), false));
    let indexes: Vec<i32> = topic.partitions.iter().map(|partition| partition.partition_index).collect();
    assert_eq!(indexes, [0, 1]);
    for partition in &topic.partitions {
        assert_eq!((partition.error_code, partition.leader_id, partition.leader_epoch), (0, 1, 0));
        assert_eq!((&partition.replica_nodes, &partition.isr_nodes), (&vec![1], &vec![1]));
        assert!(partition.offline_replicas.is_empty());
    }
    let broker = &response.brokers[0];
    assert_eq!((broker.node_id, &*broker.host, broker.port, &broker.rack), (1, "broker.example", 9092, &None));
    assert_eq!(response.cluster_id.as_deref(), Some("Th7OUTvPTheopy8dM_ffUA"));
    assert_eq!((response.controller_id, response.brokers.len()), (1, 1));
}

#[test]
fn lookup_by_id_reports_an_error_per_unknown_topic() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("in", 1), ("other", 1)]);
    let (response, to_create) = send(&fixture, 12, &by_id(&[fixture.topic_id("in"), UNKNOWN_ID, UNKNOWN_ID]));
    let mut results: Vec<(Option<&str>, TopicId, i16)> = response
        .topics
        .iter()
        .map(|topic| (topic.name.as_deref(), topic_id(topic.topic_id), topic.error_code))
        .collect();
    results.sort();
    assert_eq!(
        results,
        [(None, UNKNOWN_ID, ErrorCode::UnknownTopicId.code()), (Some("in"), fixture.topic_id("in"), 0)]
    );
    assert_eq!(to_create, []);
    let mut mixed = by_id(&[UNKNOWN_ID]);
    mixed.topics.as_mut().unwrap().push(message!(MetadataRequestTopic { name: Some("in".into()) }));
    assert_eq!(
        names_and_codes(&send(&fixture, 13, &mixed).0),
        [("null", ErrorCode::UnknownTopicId.code())],
        "names are ignored if the request has ids"
    );
}

#[test]
fn ids_before_version_12_and_topics_without_name_or_id_are_rejected() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("in", 1)]);
    for (version, request) in [(10, by_id(&[UNKNOWN_ID])), (11, by_id(&[UNKNOWN_ID])), (13, by_id(&[TopicId::ZERO]))] {
        let (response, to_create) = send(&fixture, version, &request);
        assert_eq!(names_and_codes(&response), [("", ErrorCode::InvalidRequest.code())]);
        assert_eq!((response.brokers.len(), response.controller_id, response.cluster_id), (0, -1, None));
        assert_eq!(to_create, []);
    }
}

#[test]
fn null_list_returns_all_topics_and_empty_list_returns_no_topics() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("a", 1), ("b", 1)]);
    let null = message!(MetadataRequest { topics: None });
    let empty = message!(MetadataRequest { topics: Some(Vec::new()) });
    for version in 1..=13 {
        assert_eq!(send(&fixture, version, &null).0.topics.len(), 2, "version {version}");
        assert_eq!(send(&fixture, version, &empty).0.topics.len(), 0, "version {version}");
    }
    assert_eq!(send(&fixture, 0, &empty).0.topics.len(), 2, "version 0 has no null");
}

#[test]
fn missing_topics_are_auto_created_if_request_and_config_allow() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("in", 1)]);
    let request = |allow: bool| {
        let mut request = by_name(&["new", "in", "bad/name", "__consumer_offsets", "new"]);
        request.allow_auto_topic_creation = allow;
        request
    };
    let (response, to_create) = send(&fixture, 13, &request(true));
    let both = ["__consumer_offsets", "new"].map(TopicName::from);
    assert_eq!(to_create, both);
    assert_eq!(
        names_and_codes(&response)[3],
        ("new", ErrorCode::UnknownTopicOrPartition.code()),
        "the response still reports the topic as unknown"
    );
    let internal = response.topics.iter().find(|topic| topic.name.as_deref() == Some("__consumer_offsets")).unwrap();
    assert_eq!((internal.error_code, internal.is_internal), (ErrorCode::UnknownTopicOrPartition.code(), true));
    assert_eq!(send(&fixture, 13, &request(false)).1, both[..1]);
    assert_eq!(send(&fixture, 3, &request(false)).1, both, "versions before 4 always allow auto-creation");
    let fixture = Fixture::with_config(&[("auto.create.topics.enable", "false")]);
    assert_eq!(send(&fixture, 13, &request(true)).1, both[..1]);
}

#[test]
fn response_encodes_in_every_version() {
    let mut fixture = Fixture::with_config(&[("broker.rack", "r1")]);
    fixture.create_topics(&[("in", 2)]);
    for version in 0..=13 {
        let mut request = by_name(&["in", "none", "bad/name"]);
        request.include_cluster_authorized_operations = (8..=10).contains(&version);
        request.include_topic_authorized_operations = version >= 8;
        let (response, _) = send(&fixture, version, &request);
        assert_eq!(
            names_and_codes(&response),
            [
                ("bad/name", ErrorCode::InvalidTopicException.code()),
                ("in", 0),
                ("none", ErrorCode::UnknownTopicOrPartition.code())
            ]
        );
        if version >= 8 {
            assert!(response.topics.iter().all(|topic| topic.topic_authorized_operations == 3576));
        }
        if (8..=10).contains(&version) {
            assert_eq!(response.cluster_authorized_operations, 8096);
        }
    }
    for version in 12..=13 {
        let mut request = by_id(&[UNKNOWN_ID]);
        request.include_topic_authorized_operations = true;
        let (response, _) = send(&fixture, version, &request);
        assert_eq!(response.topics[0].topic_authorized_operations, i32::MIN, "an unknown id has no operations");
    }
    let (response, _) = send(&fixture, 8, &by_name(&["in"]));
    assert_eq!(
        (response.topics[0].topic_authorized_operations, response.cluster_authorized_operations),
        (i32::MIN, i32::MIN)
    );
}

// DescribeTopicPartitions

fn page(fixture: &Fixture, names: &[&str], limit: i32, from: Option<(&str, i32)>) -> DescribeTopicPartitionsResponse {
    let topics = names.iter().map(|name| message!(TopicRequest { name: (*name).into() }));
    let cursor = from.map(|(name, index)| message!(Cursor { topic_name: name.into(), partition_index: index }));
    let request = message!(DescribeTopicPartitionsRequest {
        topics: topics.collect(),
        response_partition_limit: limit,
        cursor: cursor,
    });
    let response = describe_topic_partitions(
        fixture.image(),
        fixture.config(),
        &streamkeeper_base::types::Authorizer::default(),
        &request,
    );
    Response::from(response.clone()).encode(0, 1).expect("response encodes in its version");
    response
}

/// Formats a page as `name/error: indexes; …` and returns its next cursor.
fn show(response: &DescribeTopicPartitionsResponse) -> (String, Option<(String, i32)>) {
    let topics = response.topics.iter().map(|topic| {
        let indexes: Vec<i32> = topic.partitions.iter().map(|partition| partition.partition_index).collect();
        format!("{}/{}: {indexes:?}", topic.name.as_deref().unwrap_or("null"), topic.error_code)
    });
    let next = response.next_cursor.as_ref().map(|cursor| (cursor.topic_name.to_string(), cursor.partition_index));
    (topics.collect::<Vec<_>>().join("; "), next)
}

fn cursor_at(name: &str, index: i32) -> (String, i32) {
    (name.to_owned(), index)
}

#[test]
fn partitions_are_paginated_in_topic_name_order() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("b", 4), ("a", 2)]);
    let pages = [
        (page(&fixture, &["b", "a"], 2000, None), "a/0: [0, 1]; b/0: [0, 1, 2, 3]", None),
        (page(&fixture, &["b", "a"], 1, None), "a/0: [0]", Some(cursor_at("a", 1))),
        (page(&fixture, &["b", "a"], 2, None), "a/0: [0, 1]", Some(cursor_at("b", 0))),
        (page(&fixture, &["b", "a"], 3, None), "a/0: [0, 1]; b/0: [0]", Some(cursor_at("b", 1))),
        (page(&fixture, &["b", "a"], 2, Some(("b", 1))), "b/0: [1, 2]", Some(cursor_at("b", 3))),
        (page(&fixture, &["b", "a"], 2, Some(("b", 3))), "b/0: [3]", None),
        (page(&fixture, &["b", "a"], 9, Some(("a", 2))), "a/0: []; b/0: [0, 1, 2, 3]", None),
        (page(&fixture, &["b"], 9, Some(("b", 99))), "b/0: []", None),
        (page(&fixture, &["b", "b"], 0, None), "b/0: [0]", Some(cursor_at("b", 1))),
        (page(&fixture, &["b"], -5, None), "b/0: [0]", Some(cursor_at("b", 1))),
        (page(&fixture, &[], 3, None), "a/0: [0, 1]; b/0: [0]", Some(cursor_at("b", 1))),
        (page(&fixture, &[], 3, Some(("aa", 0))), "b/0: [0, 1, 2]", Some(cursor_at("b", 3))),
    ];
    for (response, topics, next) in pages {
        assert_eq!(show(&response), (topics.to_owned(), next));
    }
}

#[test]
fn unknown_topics_get_errors_and_do_not_count_toward_limit() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("b", 2)]);
    let response = page(&fixture, &["none", "b", "bad/name", "a"], 1, None);
    assert_eq!(show(&response), ("a/3: []; b/0: [0]".to_owned(), Some(cursor_at("b", 1))));
    let response = page(&fixture, &["none", "b", "bad/name", "a"], 9, None);
    assert_eq!(show(&response).0, "a/3: []; b/0: [0, 1]; bad/name/17: []; none/3: []");
    assert!(response.topics.iter().all(|topic| topic.topic_authorized_operations == 3576));
    let partition = &response.topics[1].partitions[0];
    assert_eq!((partition.leader_id, partition.leader_epoch), (1, 0));
    assert_eq!(
        (&partition.eligible_leader_replicas, &partition.last_known_elr),
        (&Some(Vec::new()), &Some(Vec::new()))
    );
}

#[test]
fn invalid_cursor_fails_every_topic() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("a", 2), ("b", 2)]);
    for from in [("a", -1), ("zzz", 0), ("bad/name", 5)] {
        let response = page(&fixture, &["b", "a"], 9, Some(from));
        assert_eq!(show(&response), ("b/42: []; a/42: []".to_owned(), None));
        assert!(response.topics.iter().all(|topic| topic.topic_authorized_operations == i32::MIN));
    }
}

#[test]
fn page_size_is_capped_by_broker_limit() {
    let mut fixture = Fixture::with_config(&[("max.request.partition.size.limit", "5")]);
    fixture.create_topics(&[("a", 7)]);
    assert_eq!(
        show(&page(&fixture, &["a"], i32::MAX, None)),
        ("a/0: [0, 1, 2, 3, 4]".to_owned(), Some(cursor_at("a", 5)))
    );
}

// DescribeCluster

fn cluster(fixture: &Fixture, version: i16, request: &DescribeClusterRequest) -> DescribeClusterResponse {
    let response = describe_cluster(fixture.image(), fixture.config(), ADVERTISED, request);
    Response::from(response.clone()).encode(version, 1).expect("response encodes in its version");
    response
}

#[test]
fn describe_cluster_returns_the_single_broker() {
    let fixture = Fixture::with_config(&[("broker.rack", "r1")]);
    for version in 0..=2 {
        let request = message!(DescribeClusterRequest { include_cluster_authorized_operations: version == 2 });
        let response = cluster(&fixture, version, &request);
        assert_eq!((response.error_code, response.error_message, response.endpoint_type), (0, None, 1));
        assert_eq!((&*response.cluster_id, response.controller_id), ("Th7OUTvPTheopy8dM_ffUA", 1));
        let broker = &response.brokers[0];
        assert_eq!((broker.broker_id, &*broker.host, broker.port), (1, "broker.example", 9092));
        assert_eq!((broker.rack.as_deref(), broker.is_fenced), (Some("r1"), false));
        assert_eq!(response.cluster_authorized_operations, if version == 2 { 8096 } else { i32::MIN });
    }
}

#[test]
fn non_broker_endpoint_types_are_rejected() {
    let fixture = Fixture::new();
    let error_for = |endpoint_type: i8| {
        let response = cluster(&fixture, 1, &message!(DescribeClusterRequest { endpoint_type: endpoint_type }));
        assert_eq!((&*response.cluster_id, response.controller_id, response.brokers.len()), ("", -1, 0));
        assert_eq!((response.endpoint_type, response.cluster_authorized_operations), (1, i32::MIN));
        (response.error_code, response.error_message.unwrap().to_string())
    };
    let mismatch = "The request was sent to an endpoint of type BROKER, but we wanted an endpoint of type CONTROLLER";
    assert_eq!(error_for(2), (ErrorCode::MismatchedEndpointType.code(), mismatch.to_owned()));
    assert_eq!(error_for(3), (ErrorCode::UnsupportedEndpointType.code(), "Unsupported endpoint type 3".to_owned()));
    assert_eq!(error_for(0), (ErrorCode::UnsupportedEndpointType.code(), "Unsupported endpoint type 0".to_owned()));
}

#[test]
fn topics_beyond_the_response_limit_are_listed_with_an_error_and_still_created() {
    let mut fixture = Fixture::with_config(&[("max.response.bytes", "2000")]);
    let created = fixture.create_topics(&[("a", 2), ("b", 100)]);
    assert!(
        created
            .iter()
            .all(|topic| (topic.error_code, topic.topic_config_error_code) == (0, ErrorCode::PolicyViolation.code()))
    );
    let (response, _) = send(&fixture, 12, &message!(MetadataRequest { topics: None }));
    let topics: Vec<_> = response.topics.iter().map(|topic| (topic.error_code, topic.partitions.len())).collect();
    assert_eq!(topics, [(0, 2), (ErrorCode::PolicyViolation.code(), 0)]);
}
