//! Tests for `DeleteTopics`. Expected error codes and messages were observed on Kafka 4.4.0.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::messages::delete_topics_request::DeleteTopicState;
use streamkeeper_protocol::messages::delete_topics_response::DeletableTopicResult;
use streamkeeper_protocol::{topic_id, wire_uuid};

use super::*;

fn by_name(name: &str) -> DeleteTopicState {
    message!(DeleteTopicState { name: Some(name.into()) })
}

fn by_id(id: TopicId) -> DeleteTopicState {
    message!(DeleteTopicState { name: None, topic_id: wire_uuid(id) })
}

fn delete(fixture: &mut Fixture, topics: Vec<DeleteTopicState>) -> (Vec<DeletableTopicResult>, Vec<Effect>) {
    let request = message!(DeleteTopicsRequest { topics: topics });
    send(fixture, 6, request)
}

fn delete_names(fixture: &mut Fixture, version: i16, names: &[&str]) -> Vec<DeletableTopicResult> {
    let request = message!(DeleteTopicsRequest { topic_names: names.iter().map(|name| (*name).into()).collect() });
    send(fixture, version, request).0
}

fn send(fixture: &mut Fixture, version: i16, request: DeleteTopicsRequest) -> (Vec<DeletableTopicResult>, Vec<Effect>) {
    let (response, effects) = fixture.decide(Input::DeleteTopics(request_context(version, request)));
    let reply = response.expect("a response");
    reply.encode(version, 1).expect("response encodes in its version");
    let Response::DeleteTopics(response) = reply else { panic!("{reply:?}") };
    (response.responses, effects)
}

fn summary(response: &DeletableTopicResult) -> (Option<&str>, TopicId, i16, Option<&str>) {
    (response.name.as_deref(), topic_id(response.topic_id), response.error_code, response.error_message.as_deref())
}

const UNKNOWN_ID: TopicId = TopicId::from_bytes([5; 16]);

#[test]
fn topic_is_deleted_by_name_or_id_and_can_be_recreated() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("a", 1), ("b", 1), ("c", 1)]);
    let a = fixture.topic_id("a");
    let b = fixture.topic_id("b");
    let topics = vec![by_name("a"), by_id(b), by_name("none"), by_id(UNKNOWN_ID)];
    let (responses, effects) = delete(&mut fixture, topics);
    assert_eq!(summary(&responses[0]), (Some("a"), a, 0, None));
    assert_eq!(summary(&responses[1]), (Some("b"), b, 0, None));
    let unknown_name = "This server does not host this topic-partition.";
    assert_eq!(
        summary(&responses[2]),
        (Some("none"), TopicId::ZERO, ErrorCode::UnknownTopicOrPartition.code(), Some(unknown_name))
    );
    assert_eq!(
        summary(&responses[3]),
        (None, UNKNOWN_ID, ErrorCode::UnknownTopicId.code(), Some("This server does not host this topic ID."))
    );
    assert_eq!(effects, [Effect::TopicsDeleted { topics: vec![(a, "a".into()), (b, "b".into())] }]);
    assert_eq!(fixture.image().topics.keys().map(TopicName::as_str).collect::<Vec<_>>(), ["c"]);
    assert!(fixture.image().topic_by_id(a).is_none());
    fixture.create_topics(&[("a", 1)]);
    assert_ne!(fixture.topic_id("a"), a);
}

#[test]
fn delete_errors_match_kafka_and_delete_nothing() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("a", 1)]);
    let a = fixture.topic_id("a");
    let both = message!(DeleteTopicState { name: Some("a".into()), topic_id: wire_uuid(UNKNOWN_ID) });
    for (topics, expected) in [
        (
            vec![message!(DeleteTopicState { name: None })],
            (None, TopicId::ZERO, ErrorCode::InvalidRequest.code(), Some("Neither topic name nor id were specified.")),
        ),
        (
            vec![both],
            (
                Some("a"),
                UNKNOWN_ID,
                ErrorCode::InvalidRequest.code(),
                Some("You may not specify both topic name and topic id."),
            ),
        ),
        (
            vec![by_name("a"), by_name("a")],
            (Some("a"), TopicId::ZERO, ErrorCode::InvalidRequest.code(), Some("Duplicate topic name.")),
        ),
        (vec![by_id(a), by_id(a)], (None, a, ErrorCode::InvalidRequest.code(), Some("Duplicate topic id."))),
        (
            vec![by_name("a"), by_id(a)],
            (
                Some("a"),
                a,
                ErrorCode::InvalidRequest.code(),
                Some("The provided topic name maps to an ID that was already supplied."),
            ),
        ),
        (
            vec![by_id(a), by_name("a")],
            (
                Some("a"),
                a,
                ErrorCode::InvalidRequest.code(),
                Some("The provided topic name maps to an ID that was already supplied."),
            ),
        ),
    ] {
        let (responses, effects) = delete(&mut fixture, topics);
        assert_eq!(responses.iter().map(summary).collect::<Vec<_>>(), [expected]);
        assert_eq!(effects, []);
    }
    assert_eq!(fixture.topic_id("a"), a);
}

#[test]
fn response_encodes_in_every_version() {
    for version in 1..=5 {
        let mut fixture = Fixture::new();
        fixture.create_topics(&[("a", 1)]);
        let responses = delete_names(&mut fixture, version, &["a", "none"]);
        assert_eq!(
            responses.iter().map(|response| response.error_code).collect::<Vec<_>>(),
            [0, ErrorCode::UnknownTopicOrPartition.code()]
        );
        assert!(fixture.image().topics.is_empty());
    }
}

#[test]
fn every_topic_fails_when_deletion_is_disabled() {
    let mut fixture = Fixture::with_config(&[("delete.topic.enable", "false")]);
    fixture.create_topics(&[("a", 1)]);
    for (version, code) in [
        (1, ErrorCode::InvalidRequest.code()),
        (2, ErrorCode::InvalidRequest.code()),
        (3, ErrorCode::TopicDeletionDisabled.code()),
        (5, ErrorCode::TopicDeletionDisabled.code()),
    ] {
        let responses = delete_names(&mut fixture, version, &["a", "none"]);
        assert_eq!(responses.iter().map(|response| response.error_code).collect::<Vec<_>>(), [code, code]);
        assert!(responses.iter().all(|response| response.error_message.is_none()));
    }
    let (responses, effects) = delete(&mut fixture, vec![by_id(UNKNOWN_ID)]);
    assert_eq!(
        (summary(&responses[0]), effects),
        ((None, UNKNOWN_ID, ErrorCode::TopicDeletionDisabled.code(), None), Vec::new())
    );
    assert_eq!(fixture.image().topics.len(), 1);
}

#[test]
fn request_with_too_many_topics_is_rejected() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("a", 1)]);
    let (responses, effects) = delete(&mut fixture, vec![by_name("a"); 10_001]);
    assert!(
        responses.len() == 10_001
            && responses.iter().all(|response| response.error_code == ErrorCode::PolicyViolation.code())
    );
    assert_eq!((effects, fixture.image().topics.len()), (Vec::new(), 1));
}
