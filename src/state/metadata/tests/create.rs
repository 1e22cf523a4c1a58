//! Tests for `CreateTopics`, `CreatePartitions` and automatic topic creation. Expected error codes and messages were
//! observed on Kafka 4.4.0.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::messages::create_partitions_request::{CreatePartitionsAssignment, CreatePartitionsTopic};
use streamkeeper_protocol::messages::create_topics_request::CreatableReplicaAssignment;
use streamkeeper_protocol::topic_id;

use super::*;

/// Creates one topic and returns its error code and message.
fn create_one(fixture: &mut Fixture, topic: CreatableTopic) -> (i16, String) {
    let response = fixture.create(vec![topic]).remove(0);
    (response.error_code, response.error_message.map(|text| text.to_string()).unwrap_or_default())
}

fn with_counts(name: &str, partition_count: i32, replication_factor: i16) -> CreatableTopic {
    let mut topic = new_topic(name, partition_count, &[]);
    topic.replication_factor = replication_factor;
    topic
}

fn with_assignments(name: &str, assignments: &[(i32, &[i32])]) -> CreatableTopic {
    let mut topic = with_counts(name, -1, -1);
    let assignments = assignments
        .iter()
        .map(|(index, ids)| message!(CreatableReplicaAssignment { partition_index: *index, broker_ids: ids.to_vec() }));
    topic.assignments = assignments.collect();
    topic
}

#[test]
fn topics_succeed_or_fail_individually() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("in", 1)]);
    let responses = fixture.create(vec![
        new_topic("in", 1, &[]),
        new_topic("bad/name", 1, &[]),
        new_topic("none", 0, &[]),
        new_topic("twice", 1, &[]),
        new_topic("twice", 1, &[]),
        with_counts("default", -1, -1),
        with_assignments("assigned", &[(0, &[1]), (1, &[1])]),
    ]);
    let codes: Vec<(&str, i16)> = responses.iter().map(|response| (&*response.name, response.error_code)).collect();
    assert_eq!(
        codes,
        [
            ("in", ErrorCode::TopicAlreadyExists.code()),
            ("bad/name", ErrorCode::InvalidTopicException.code()),
            ("none", ErrorCode::InvalidPartitions.code()),
            ("twice", ErrorCode::InvalidRequest.code()),
            ("default", 0),
            ("assigned", 0)
        ],
        "a duplicate topic gets one result"
    );
    assert_eq!((responses[4].num_partitions, responses[4].replication_factor), (1, 1));
    assert_eq!((responses[5].num_partitions, responses[5].replication_factor), (2, 1));
    assert_eq!((responses[0].num_partitions, responses[0].replication_factor), (-1, -1));
    let names: Vec<&str> = fixture.image().topics.keys().map(TopicName::as_str).collect();
    assert_eq!(names, ["assigned", "default", "in"]);
    assert_eq!(topic_id(responses[4].topic_id), fixture.topic_id("default"));
}

#[test]
fn create_topic_errors_match_kafka() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("p.a", 1)]);
    let replicas = "Unable to replicate the partition 3 time(s): The target replication factor of 3 cannot be reached \
                    because only 1 broker(s) are registered or some brokers have all their log directories cordoned.";
    let factor = "Replication factor must be larger than 0, or -1 to use the default value.";
    let count = "Number of partitions was set to an invalid non-positive value.";
    for (topic, code, text) in [
        (new_topic("p.a", 1, &[]), ErrorCode::TopicAlreadyExists, "Topic 'p.a' already exists."),
        (new_topic("p_a", 1, &[]), ErrorCode::InvalidTopicException, "Topic 'p_a' collides with existing topic: p.a"),
        (
            new_topic("", 1, &[]),
            ErrorCode::InvalidTopicException,
            "Topic name is invalid: the empty string is not allowed",
        ),
        (new_topic("..", 1, &[]), ErrorCode::InvalidTopicException, "Topic name is invalid: '..' is not allowed"),
        (with_counts("b", 0, 1), ErrorCode::InvalidPartitions, count),
        (with_counts("b", -2, 1), ErrorCode::InvalidPartitions, count),
        (with_counts("b", 1, 0), ErrorCode::InvalidReplicationFactor, factor),
        (with_counts("b", 1, -2), ErrorCode::InvalidReplicationFactor, factor),
        (with_counts("b", 1, 3), ErrorCode::InvalidReplicationFactor, replicas),
        (with_counts("b", 0, 0), ErrorCode::InvalidReplicationFactor, factor),
        (with_counts("b", -5, 7), ErrorCode::InvalidPartitions, count),
        (new_topic("b", 0, &[("nonsense", "x")]), ErrorCode::InvalidConfig, "Unknown topic config name: nonsense"),
        (
            new_topic("b", 1, &[("retention.ms", "soon")]),
            ErrorCode::InvalidConfig,
            "Invalid value soon for configuration retention.ms: Not a number of type LONG",
        ),
        (new_topic("p.a", 1, &[("nonsense", "x")]), ErrorCode::TopicAlreadyExists, "Topic 'p.a' already exists."),
        (
            new_topic("__cluster_metadata", 1, &[]),
            ErrorCode::InvalidRequest,
            "Creation of internal topic __cluster_metadata is prohibited.",
        ),
    ] {
        assert_eq!(create_one(&mut fixture, topic.clone()), (code.code(), text.to_owned()), "{topic:?}");
    }
    assert_eq!(fixture.image().topics.len(), 1);
}

#[test]
fn null_config_value_is_rejected_and_last_duplicate_wins() {
    let mut fixture = Fixture::new();
    let mut topic = new_topic("t", 1, &[("cleanup.policy", "compact")]);
    topic.configs.push(message!(CreatableTopicConfig { name: "retention.ms".into(), value: None }));
    topic.configs.push(message!(CreatableTopicConfig { name: "nonsense".into(), value: None }));
    let text = "Null value not supported for topic configs: nonsense,retention.ms";
    assert_eq!(create_one(&mut fixture, topic), (ErrorCode::InvalidConfig.code(), text.to_owned()));
    let topic = new_topic("t", 1, &[("retention.ms", "1"), ("retention.ms", " 2 ")]);
    assert_eq!(create_one(&mut fixture, topic), (0, String::new()));
    assert_eq!(*fixture.image().topic("t").unwrap().configs, configs(&[("retention.ms", " 2 ")]));
}

#[test]
fn manual_assignment_must_list_this_broker_for_each_partition() {
    let mut fixture = Fixture::new();
    let consecutive = "partitions should be a consecutive 0-based integer sequence";
    for (topic, text) in [
        (
            with_assignments("t", &[(0, &[7])]),
            "The manual partition assignment includes broker 7, but no such broker is registered.",
        ),
        (with_assignments("t", &[(0, &[1]), (2, &[1])]), consecutive),
        (with_assignments("t", &[(1, &[1])]), consecutive),
        (with_assignments("t", &[(-1, &[1])]), consecutive),
        (
            with_assignments("t", &[(0, &[1, 1])]),
            "The manual partition assignment includes the broker 1 more than once.",
        ),
        (with_assignments("t", &[(0, &[])]), "The manual partition assignment includes an empty replica list."),
        (with_assignments("t", &[(0, &[1]), (0, &[1])]), "Found multiple manual partition assignments for partition 0"),
    ] {
        assert_eq!(create_one(&mut fixture, topic), (ErrorCode::InvalidReplicaAssignment.code(), text.to_owned()));
    }
    let mut topic = with_assignments("t", &[(0, &[1])]);
    topic.num_partitions = 1;
    let text = "A manual partition assignment was specified, but numPartitions was not set to -1.";
    assert_eq!(create_one(&mut fixture, topic), (ErrorCode::InvalidRequest.code(), text.to_owned()));
    let mut topic = with_assignments("t", &[(0, &[1])]);
    topic.replication_factor = 1;
    let text = "A manual partition assignment was specified, but replication factor was not set to -1.";
    assert_eq!(create_one(&mut fixture, topic), (ErrorCode::InvalidRequest.code(), text.to_owned()));
}

#[test]
fn name_collision_within_one_request_is_detected() {
    let mut fixture = Fixture::new();
    let responses =
        fixture.create(vec![new_topic("p.new", 1, &[]), new_topic("p_new", 1, &[]), new_topic("p-new", 1, &[])]);
    let codes: Vec<i16> = responses.iter().map(|response| response.error_code).collect();
    assert_eq!(codes, [0, ErrorCode::InvalidTopicException.code(), 0]);
}

#[test]
fn deleted_topic_no_longer_causes_collisions() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("p.a", 1)]);
    let id = fixture.topic_id("p.a");
    fixture.replay(vec![Record::Topic { topic_id: id, value: None }]);
    fixture.create_topics(&[("p_a", 1)]);
}

#[test]
fn validate_only_returns_full_result_and_creates_nothing() {
    let mut fixture = Fixture::new();
    let response = fixture.create_with(7, true, vec![new_topic("dry", 4, &[])]).remove(0);
    assert_eq!((response.error_code, response.error_message, response.num_partitions), (0, None, 4));
    assert!(!topic_id(response.topic_id).is_zero(), "validate_only still returns an id");
    assert!(fixture.image().topics.is_empty());
}

#[test]
fn response_includes_effective_configs() {
    let mut fixture = Fixture::with_config(&[("log.retention.hours", "1")]);
    fixture.set(BROKER, "", "log.cleanup.policy", "compact");
    let response = fixture.create(vec![new_topic("t", 1, &[("segment.ms", " 55 ")])]).remove(0);
    let configs = response.configs.unwrap();
    assert_eq!(configs.len(), 37);
    let config_of = |name: &str| {
        let config = configs.iter().find(|config| &*config.name == name).unwrap();
        (config.value.as_deref().unwrap().to_owned(), config.config_source, config.read_only)
    };
    assert_eq!(config_of("segment.ms"), (" 55 ".to_owned(), 1, false), "the requested value is echoed verbatim");
    assert_eq!(config_of("cleanup.policy"), ("compact".to_owned(), 3, false));
    assert_eq!(config_of("retention.ms"), ("3600000".to_owned(), 4, false));
    assert_eq!(config_of("max.message.bytes"), ("1048588".to_owned(), 5, false));
}

#[test]
fn response_encodes_in_every_version() {
    for version in 2..=7 {
        let mut fixture = Fixture::new();
        let topics =
            vec![new_topic("a", 1, &[("retention.ms", "9")]), new_topic("a/b", 1, &[]), with_counts("c", -1, -1)];
        let responses = fixture.create_with(version, false, topics);
        let codes: Vec<i16> = responses.iter().map(|response| response.error_code).collect();
        assert_eq!(codes, [0, ErrorCode::InvalidTopicException.code(), 0], "version {version}");
    }
}

#[test]
fn request_with_too_many_partitions_is_rejected_entirely() {
    let mut fixture = Fixture::new();
    let text = "Excessively large number of partitions per request. The limit is 10000.";
    for topics in [
        vec![new_topic("a", 10_001, &[])],
        vec![new_topic("a", i32::MAX, &[]), new_topic("b", i32::MAX, &[]), new_topic("c", 1, &[])],
        vec![new_topic("a", 6_000, &[]), new_topic("b", 6_000, &[])],
    ] {
        for response in fixture.create(topics) {
            assert_eq!(
                (response.error_code, response.error_message.as_deref()),
                (ErrorCode::PolicyViolation.code(), Some(text))
            );
        }
    }
    fixture.create_topics(&[("a", 10_000)]);
}

#[test]
fn max_partitions_is_enforced() {
    let mut fixture = Fixture::with_config(&[("max.partitions", "10")]);
    fixture.create_topics(&[("a", 6)]);
    let responses = fixture.create(vec![new_topic("b", 5, &[]), new_topic("c", 4, &[]), new_topic("d", 1, &[])]);
    let codes: Vec<i16> = responses.iter().map(|response| response.error_code).collect();
    assert_eq!(codes, [ErrorCode::InvalidPartitions.code(), 0, ErrorCode::InvalidPartitions.code()]);
    assert_eq!(
        responses[0].error_message.as_deref(),
        Some("Adding 5 partition(s) would bring the total to 11, but max.partitions is 10.")
    );
    assert_eq!(create_partitions(&mut fixture, vec![increase_to("a", 7)])[0].0, ErrorCode::InvalidPartitions.code());
}

#[test]
fn config_value_that_old_versions_cannot_encode_is_rejected() {
    let mut fixture = Fixture::new();
    let key = "leader.replication.throttled.replicas";
    let longer = format!("{}:1", "0".repeat(33_000));
    let (code, text) = create_one(&mut fixture, new_topic("long", 1, &[(key, &longer)]));
    assert_eq!(code, ErrorCode::InvalidConfig.code(), "the value is too long for old versions: {text}");
}

#[test]
fn topic_ids_are_unique_nonzero_and_never_start_with_a_dash() {
    let mut fixture = Fixture::new();
    let topics = (0..3_000).map(|n| new_topic(&format!("t{n}"), 1, &[]));
    assert!(fixture.create_with(4, false, topics.collect()).iter().all(|response| response.error_code == 0));
    assert_eq!(fixture.image().topics_by_id.len(), 3_000);
    for id in fixture.image().topics_by_id.keys() {
        assert!(!id.is_zero() && !id.to_string().starts_with('-'));
        assert_eq!(id.to_bytes()[6] >> 4, 4, "a version 4 uuid");
    }
}

#[test]
fn request_with_too_many_topics_is_rejected_with_one_message() {
    let mut fixture = Fixture::new();
    let responses = fixture.create_with(4, false, (0..10_001).map(|_| new_topic("", 0, &[])).collect());
    assert!(
        responses.len() == 10_001
            && responses.iter().all(|response| response.error_code == ErrorCode::PolicyViolation.code())
    );
    assert!(responses[0].error_message.is_some() && responses[1].error_message.is_none());
    let results = create_partitions(&mut fixture, (0..10_001).map(|_| increase_to("none", 2)).collect());
    assert!(results.len() == 10_001 && results.iter().all(|(code, _)| *code == ErrorCode::PolicyViolation.code()));
}

// CreatePartitions

fn increase_to(name: &str, count: i32) -> CreatePartitionsTopic {
    message!(CreatePartitionsTopic { name: name.into(), count: count, assignments: None })
}

fn increase_with_assignments(name: &str, count: i32, assignments: &[&[i32]]) -> CreatePartitionsTopic {
    let assignments = assignments.iter().map(|ids| message!(CreatePartitionsAssignment { broker_ids: ids.to_vec() }));
    message!(CreatePartitionsTopic { name: name.into(), count: count, assignments: Some(assignments.collect()) })
}

fn create_partitions_with(
    fixture: &mut Fixture,
    version: i16,
    validate_only: bool,
    topics: Vec<CreatePartitionsTopic>,
) -> Vec<(i16, Option<String>)> {
    let request = message!(CreatePartitionsRequest { topics: topics, validate_only: validate_only });
    let response = fixture.call(version, |version| Input::CreatePartitions(request_context(version, request.clone())));
    let Response::CreatePartitions(response) = response else { panic!("{response:?}") };
    let results = response.results.into_iter();
    results.map(|result| (result.error_code, result.error_message.map(|text| text.to_string()))).collect()
}

fn create_partitions(fixture: &mut Fixture, topics: Vec<CreatePartitionsTopic>) -> Vec<(i16, Option<String>)> {
    create_partitions_with(fixture, 3, false, topics)
}

#[test]
fn partition_count_can_only_increase() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("a", 2), ("same", 2), ("less", 2)]);
    let results = create_partitions(
        &mut fixture,
        vec![increase_to("a", 5), increase_to("same", 2), increase_to("less", 1), increase_to("none", 2)],
    );
    assert_eq!(
        results,
        [
            (0, None),
            (ErrorCode::InvalidPartitions.code(), Some("Topic already has 2 partition(s).".to_owned())),
            (
                ErrorCode::InvalidPartitions.code(),
                Some("The topic less currently has 2 partition(s); 1 would not be an increase.".to_owned())
            ),
            (ErrorCode::UnknownTopicOrPartition.code(), None),
        ]
    );
    assert_eq!(fixture.image().topic("a").unwrap().partition_count, 5);
    let id = fixture.topic_id("a");
    let configs = fixture.image().topic("a").unwrap().configs.clone();
    assert_eq!(create_partitions_with(&mut fixture, 3, true, vec![increase_to("a", 8)]), [(0, None)]);
    let topic = fixture.image().topic("a").unwrap();
    assert_eq!(
        (topic.partition_count, topic.id, &topic.configs),
        (5, id, &configs),
        "validate_only must not change the topic"
    );
    for version in 0..=3 {
        assert_eq!(
            create_partitions_with(&mut fixture, version, false, vec![increase_to("none", 2)])[0].0,
            ErrorCode::UnknownTopicOrPartition.code()
        );
    }
}

#[test]
fn create_partitions_errors_match_kafka() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("a", 2), ("b", 2)]);
    for (topics, code, text) in [
        (vec![increase_to("a", 5), increase_to("a", 6)], ErrorCode::InvalidRequest, "Duplicate topic name."),
        (
            vec![increase_with_assignments("a", 4, &[&[1]])],
            ErrorCode::InvalidReplicaAssignment,
            "Attempted to add 2 additional partition(s), but only 1 assignment(s) were specified.",
        ),
        (
            vec![increase_with_assignments("a", 4, &[&[7], &[1]])],
            ErrorCode::InvalidReplicaAssignment,
            "The manual partition assignment includes broker 7, but no such broker is registered.",
        ),
        (
            vec![increase_with_assignments("a", 4, &[&[], &[1]])],
            ErrorCode::InvalidReplicaAssignment,
            "The manual partition assignment includes an empty replica list.",
        ),
        (
            vec![increase_with_assignments("a", 4, &[&[1, 1], &[1]])],
            ErrorCode::InvalidReplicaAssignment,
            "The manual partition assignment includes the broker 1 more than once.",
        ),
        (
            vec![increase_to("a", -1)],
            ErrorCode::InvalidPartitions,
            "The topic a currently has 2 partition(s); -1 would not be an increase.",
        ),
        (
            vec![increase_to("a", i32::MAX)],
            ErrorCode::PolicyViolation,
            "Excessively large number of additional partitions per request. The limit is 10000.",
        ),
        (
            vec![increase_to("a", 10_003)],
            ErrorCode::PolicyViolation,
            "Excessively large number of additional partitions per request. The limit is 10000.",
        ),
        (
            vec![increase_to("a", 6_000), increase_to("b", 6_000)],
            ErrorCode::PolicyViolation,
            "Excessively large number of additional partitions per request. The limit is 10000.",
        ),
    ] {
        let results = create_partitions(&mut fixture, topics);
        assert_eq!(results[0], (code.code(), Some(text.to_owned())));
        assert!(code == ErrorCode::PolicyViolation || results.len() == 1);
    }
    assert_eq!(create_partitions(&mut fixture, vec![increase_with_assignments("a", 4, &[&[1], &[1]])]), [(0, None)]);
    assert_eq!(
        create_partitions(&mut fixture, vec![increase_to("a", 10_004)]),
        [(0, None)],
        "10,000 more in one request are allowed"
    );
}

// Automatic topic creation

fn spec(name: &str, partition_count: i32, configs: &[(&str, &str)]) -> TopicSpec {
    let configs = configs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    TopicSpec { name: name.into(), partition_count, replication_factor: -1, configs: configs.collect() }
}

fn create_internal(fixture: &mut Fixture, topics: Vec<TopicSpec>) -> Vec<(String, Option<String>)> {
    let group = GroupId::from("app");
    let (response, mut effects) = fixture.decide(Input::CreateInternalTopics { group: group.clone(), topics });
    assert!(response.is_none() && effects.len() == 1);
    match effects.remove(0) {
        Effect::InternalTopicResults { group: for_group, results } if for_group == group => {
            results.into_iter().map(|(name, error)| (name.to_string(), error)).collect()
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn streams_internal_topics_get_requested_partitions_and_configs() {
    let mut fixture = Fixture::new();
    let changelog = [("cleanup.policy", "compact"), ("message.timestamp.type", "CreateTime")];
    let outcome = create_internal(&mut fixture, vec![spec("app-store-changelog", 3, &changelog)]);
    assert_eq!(outcome, [("app-store-changelog".to_owned(), None)]);
    let topic = fixture.image().topic("app-store-changelog").unwrap();
    assert_eq!((topic.partition_count, &*topic.configs), (3, &configs(&changelog)));
}

#[test]
fn existing_internal_topic_is_accepted_if_partition_count_matches() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("fits", 3), ("differs", 2)]);
    let before = fixture.history.len();
    let outcome = create_internal(
        &mut fixture,
        vec![spec("fits", 3, &[]), spec("differs", 3, &[]), spec("bad/name", 1, &[]), spec("c", 1, &[("x", "1")])],
    );
    assert_eq!(outcome[0].1, None);
    assert_eq!(outcome[1].1.as_deref(), Some("Topic 'differs' already exists with 2 partition(s) instead of 3."));
    assert!(outcome[2].1.as_deref().unwrap().contains("contains one or more characters"));
    assert_eq!(outcome[3].1.as_deref(), Some("Unknown topic config name: x"));
    assert_eq!(fixture.history.len(), before);
}

#[test]
fn internal_topic_accepts_replication_factor_0_but_not_3() {
    let mut fixture = Fixture::new();
    let mut topic = spec("a", 1, &[]);
    topic.replication_factor = 0;
    assert_eq!(create_internal(&mut fixture, vec![topic])[0].1, None);
    let mut topic = spec("b", 1, &[]);
    topic.replication_factor = 3;
    assert!(create_internal(&mut fixture, vec![topic])[0].1.as_deref().unwrap().contains("Unable to replicate"));
}

#[test]
fn auto_created_topic_uses_defaults() {
    let mut fixture = Fixture::with_config(&[("num.partitions", "3")]);
    fixture.create_topics(&[("old.one", 1)]);
    let names = ["fresh", "old.one", "old_one", "bad/name", "__consumer_offsets", "__cluster_metadata"];
    let topics = names.map(TopicName::from).to_vec();
    let (response, effects) = fixture.decide(Input::AutoCreateTopics { to: ReplyTo(1), topics });
    assert!(response.is_some() && effects.is_empty());
    let topics: Vec<(&str, i32)> =
        fixture.image().topics.values().map(|topic| (topic.name.as_str(), topic.partition_count)).collect();
    assert_eq!(topics, [("__consumer_offsets", 50), ("fresh", 3), ("old.one", 1)]);
}

#[test]
fn auto_creation_respects_per_request_partition_limit() {
    let mut fixture = Fixture::with_config(&[("num.partitions", "1000")]);
    let topics = (0..50).map(|n| TopicName::from(format!("t{n}"))).collect();
    fixture.decide(Input::AutoCreateTopics { to: ReplyTo(1), topics });
    assert_eq!(fixture.image().topics.len(), 10);
}
