//! Tests for legacy `AlterConfigs`. Expected error codes and messages were observed on Kafka 4.4.0.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::messages::alter_configs_request::{AlterConfigsResource, AlterableConfig};

use super::*;

fn legacy_resource(resource_type: i8, name: &str, configs: &[(&str, Option<&str>)]) -> AlterConfigsResource {
    let configs = configs
        .iter()
        .map(|(key, value)| message!(AlterableConfig { name: (*key).into(), value: value.map(Into::into) }));
    message!(AlterConfigsResource {
        resource_type: resource_type,
        resource_name: name.into(),
        configs: configs.collect()
    })
}

/// Sends the request and returns each resource's error code and message.
fn replace(fixture: &mut Fixture, validate_only: bool, resources: Vec<AlterConfigsResource>) -> Vec<(i16, String)> {
    let request = message!(AlterConfigsRequest { resources: resources, validate_only: validate_only });
    let response = fixture.call(2, |version| Input::AlterConfigs(request_context(version, request.clone())));
    let Response::AlterConfigs(response) = response else { panic!("{response:?}") };
    let outcomes = response.responses.into_iter();
    outcomes.map(|outcome| (outcome.error_code, outcome.error_message.unwrap_or_default().to_string())).collect()
}

#[test]
fn request_replaces_all_configs_of_a_resource() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("in", 1)]);
    let success = [(0, String::new())];
    let policy = ("cleanup.policy", Some("compact"));
    let retention = ("retention.ms", Some("5000"));
    assert_eq!(replace(&mut fixture, false, vec![legacy_resource(TOPIC, "in", &[policy, retention])]), success);
    assert_eq!(replace(&mut fixture, true, vec![legacy_resource(TOPIC, "in", &[])]), success, "validate_only succeeds");
    assert_eq!(
        replace(&mut fixture, false, vec![legacy_resource(TOPIC, "in", &[("segment.ms", Some("7000")), retention])]),
        success
    );
    let topic = fixture.image().topic("in").expect("topic exists");
    assert_eq!(*topic.configs, configs(&[("retention.ms", "5000"), ("segment.ms", "7000")]));

    fixture.set(GROUP, "g", "streams.num.standby.replicas", "1");
    fixture.set(BROKER, "1", "max.connections", "100");
    fixture.set(BROKER, "", "max.connections", "90");
    let emptied = vec![legacy_resource(GROUP, "g", &[]), legacy_resource(BROKER, "1", &[])];
    assert_eq!(replace(&mut fixture, false, emptied), [(0, String::new()), (0, String::new())]);
    assert!(fixture.image().group_configs.is_empty());
    assert_eq!(*fixture.image().broker_configs, configs(&[("max.connections", "90")]), "cluster-wide configs are kept");
}

#[test]
fn errors_match_kafka_and_change_nothing() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("in", 1)]);
    fixture.set(TOPIC, "in", "retention.ms", "5");
    for (invalid, code, text) in [
        (
            legacy_resource(TOPIC, "in", &[("segment.ms", None)]),
            ErrorCode::InvalidRequest,
            "Null value not supported for : segment.ms",
        ),
        (
            legacy_resource(TOPIC, "in", &[("nonsense", Some("a"))]),
            ErrorCode::InvalidConfig,
            "Unknown topic config name: nonsense",
        ),
        (legacy_resource(TOPIC, "none", &[]), ErrorCode::UnknownTopicOrPartition, "The topic 'none' does not exist."),
        (
            legacy_resource(BROKER, "7", &[]),
            ErrorCode::InvalidRequest,
            "Unexpected broker id, expected 1, but received 7",
        ),
        (
            legacy_resource(BROKER_LOGGER, "1", &[("root", Some("INFO"))]),
            ErrorCode::InvalidRequest,
            "Unknown resource type 8",
        ),
        (legacy_resource(99, "1", &[]), ErrorCode::InvalidRequest, "Unknown resource type 99"),
    ] {
        assert_eq!(replace(&mut fixture, false, vec![invalid]), [(code.code(), text.to_owned())]);
    }
    let duplicate_error = (42, "Each resource must appear at most once.".to_owned());
    let duplicates = vec![legacy_resource(TOPIC, "in", &[]), legacy_resource(TOPIC, "in", &[])];
    assert_eq!(replace(&mut fixture, false, duplicates), [duplicate_error.clone(), duplicate_error]);
    assert_eq!(*fixture.image().topic("in").expect("topic exists").configs, configs(&[("retention.ms", "5")]));
}

#[test]
fn name_of_the_draft_replaces_the_released_name() {
    let mut fixture = Fixture::new();
    fixture.set(GROUP, "g", "streams.num.standby.replicas", "1");
    let draft = "group.streams.num.standby.replicas";
    let resources = vec![legacy_resource(GROUP, "g", &[(draft, Some("2"))])];
    assert_eq!(replace(&mut fixture, false, resources), [(0, String::new())]);
    assert_eq!(**fixture.image().group_configs.get("g").unwrap(), configs(&[(draft, "2")]));
}
