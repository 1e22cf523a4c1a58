//! Tests for `IncrementalAlterConfigs`. Expected error codes and messages were observed on Kafka 4.4.0.

use streamkeeper_base::types::ErrorCode::{self, InvalidConfig, InvalidRequest, UnknownTopicOrPartition};

use super::*;

/// Alters one resource and returns its error code and message.
fn alter_one(fixture: &mut Fixture, resource_type: i8, name: &str, changes: &[AlterableConfig]) -> (i16, String) {
    let (code, text) = fixture.alter(vec![resource(resource_type, name, changes)]).remove(0);
    (code, text.unwrap_or_default())
}

fn topic_configs(fixture: &Fixture, name: &str) -> BTreeMap<String, String> {
    fixture.image().topic(name).expect("topic exists").configs.as_ref().clone()
}

fn group_configs(fixture: &Fixture, name: &str) -> Option<BTreeMap<String, String>> {
    fixture.image().group_configs.get(name).map(|configs| configs.as_ref().clone())
}

// Topics

#[test]
fn topic_configs_can_be_set_appended_and_deleted() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("in", 1)]);
    let changes = [change("cleanup.policy", 2, Some("compact")), set("retention.ms", "1000")];
    let results =
        fixture.alter(vec![resource(TOPIC, "in", &changes), resource(TOPIC, "none", &[set("retention.ms", "1")])]);
    assert_eq!(
        results,
        [(0, None), (UnknownTopicOrPartition.code(), Some("The topic 'none' does not exist.".to_owned()))]
    );
    let expected = configs(&[("cleanup.policy", "delete,compact"), ("retention.ms", "1000")]);
    assert_eq!(topic_configs(&fixture, "in"), expected, "APPEND starts from the default value");
    assert_eq!(alter_one(&mut fixture, TOPIC, "in", &[unset("retention.ms"), unset("never.heard.of")]).0, 0);
    assert_eq!(topic_configs(&fixture, "in"), configs(&[("cleanup.policy", "delete,compact")]));
}

#[test]
fn append_and_subtract_keep_order_and_avoid_duplicates() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("in", 1)]);
    let policy = |f: &Fixture| topic_configs(f, "in")["cleanup.policy"].clone();
    fixture.set(TOPIC, "in", "cleanup.policy", "compact,delete");
    assert_eq!(alter_one(&mut fixture, TOPIC, "in", &[change("cleanup.policy", 2, Some("delete , compact"))]).0, 0);
    assert_eq!(policy(&fixture), "compact,delete");
    assert_eq!(alter_one(&mut fixture, TOPIC, "in", &[change("cleanup.policy", 3, Some("compact, x"))]).0, 0);
    assert_eq!(policy(&fixture), "delete");
    assert_eq!(alter_one(&mut fixture, TOPIC, "in", &[change("cleanup.policy", 3, Some(""))]).0, 0);
    assert_eq!(policy(&fixture), "delete");
    assert_eq!(alter_one(&mut fixture, TOPIC, "in", &[change("cleanup.policy", 3, Some("delete"))]).0, 0);
    assert_eq!(policy(&fixture), "", "an empty policy list is valid");
    let text = "Invalid value none for configuration cleanup.policy: String must be one of: compact, delete";
    let results = alter_one(&mut fixture, TOPIC, "in", &[change("cleanup.policy", 2, Some("none"))]);
    assert_eq!(results, (InvalidConfig.code(), text.to_owned()));
}

#[test]
fn topic_config_errors_match_kafka() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("in", 1)]);
    let lag = "conflict topic config setting min.compaction.lag.ms (10) > max.compaction.lag.ms (5)";
    let tiered =
        "Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage.";
    for (name, changes, code, text) in [
        ("", vec![set("retention.ms", "1")], InvalidRequest, "Default topic resources are not allowed."),
        (
            "bad/name",
            vec![set("retention.ms", "1")],
            ErrorCode::InvalidTopicException,
            "Topic name is invalid: 'bad/name' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'",
        ),
        ("none", vec![set("retention.ms", "1")], UnknownTopicOrPartition, "The topic 'none' does not exist."),
        ("none", vec![change("retention.ms", 0, None)], InvalidRequest, "Null value not supported for : retention.ms"),
        ("in", vec![set("nonsense", "1")], InvalidConfig, "Unknown topic config name: nonsense"),
        ("in", vec![set("zeta", "1"), set("alpha", "1")], InvalidConfig, "Unknown topic config name: zeta"),
        (
            "in",
            vec![set("nonsense", "1"), set("retention.ms", "x")],
            InvalidConfig,
            "Unknown topic config name: nonsense",
        ),
        (
            "in",
            vec![set("retention.ms", "soon")],
            InvalidConfig,
            "Invalid value soon for configuration retention.ms: Not a number of type LONG",
        ),
        (
            "in",
            vec![change("retention.ms", 2, Some("1"))],
            InvalidConfig,
            "Can't APPEND to key retention.ms because its type is not LIST.",
        ),
        (
            "in",
            vec![change("retention.ms", 3, Some("1"))],
            InvalidConfig,
            "Can't SUBTRACT to key retention.ms because its type is not LIST.",
        ),
        (
            "in",
            vec![change("nonsense", 2, Some("1"))],
            InvalidConfig,
            "Can't APPEND to key nonsense because its type is not LIST.",
        ),
        (
            "in",
            vec![set("retention.ms", "1"), set("retention.ms", "2")],
            InvalidRequest,
            "Error due to duplicate config keys",
        ),
        (
            "in",
            vec![change("retention.ms", 0, None), change("cleanup.policy", 2, None)],
            InvalidRequest,
            "Null value not supported for : retention.ms, cleanup.policy",
        ),
        ("in", vec![set("min.compaction.lag.ms", "10"), set("max.compaction.lag.ms", "5")], InvalidConfig, lag),
        ("in", vec![set("remote.storage.enable", "true")], InvalidConfig, tiered),
    ] {
        assert_eq!(alter_one(&mut fixture, TOPIC, name, &changes), (code.code(), text.to_owned()), "{changes:?}");
    }
    assert_eq!(
        alter_one(&mut fixture, TOPIC, "in", &[change("retention.ms", 9, Some("1"))]).0,
        ErrorCode::UnknownServerError.code()
    );
    assert_eq!(topic_configs(&fixture, "in"), BTreeMap::new());
}

#[test]
fn invalid_key_fails_only_its_own_resource() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("in", 1), ("other", 1)]);
    let bad = [set("retention.ms", "5"), set("segment.bytes", "few")];
    let results =
        fixture.alter(vec![resource(TOPIC, "in", &bad), resource(TOPIC, "other", &[set("retention.ms", "6")])]);
    assert_eq!(results.iter().map(|(code, _)| *code).collect::<Vec<_>>(), [InvalidConfig.code(), 0]);
    assert_eq!(topic_configs(&fixture, "in"), BTreeMap::new());
    assert_eq!(topic_configs(&fixture, "other"), configs(&[("retention.ms", "6")]));
}

#[test]
fn duplicate_resource_is_rejected_both_times() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("in", 1)]);
    let duplicates = vec![
        resource(TOPIC, "in", &[set("retention.ms", "5")]),
        resource(TOPIC, "in", &[set("segment.ms", "5")]),
        resource(GROUP, "in", &[set("streams.num.standby.replicas", "1")]),
    ];
    let text = Some("Each resource must appear at most once.".to_owned());
    assert_eq!(
        fixture.alter(duplicates),
        [(InvalidRequest.code(), text.clone()), (InvalidRequest.code(), text), (0, None)]
    );
    assert_eq!(topic_configs(&fixture, "in"), BTreeMap::new());
}

#[test]
fn no_op_change_writes_no_records() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("in", 1)]);
    fixture.set(TOPIC, "in", "retention.ms", "5");
    fixture.set(GROUP, "g", "streams.num.standby.replicas", "1");
    fixture.set(BROKER, "", "max.connections", "9");
    let before = fixture.history.len();
    fixture.set(TOPIC, "in", "retention.ms", "5");
    fixture.set(GROUP, "g", "streams.num.standby.replicas", "1");
    fixture.set(BROKER, "", "max.connections", "9");
    assert_eq!(fixture.alter(vec![resource(TOPIC, "in", &[]), resource(BROKER, "1", &[])]), [(0, None), (0, None)]);
    assert_eq!(fixture.history.len(), before);
}

#[test]
fn unknown_resource_type_is_rejected() {
    let mut fixture = Fixture::new();
    assert_eq!(
        alter_one(&mut fixture, 99, "a", &[set("x", "1")]),
        (InvalidRequest.code(), "Unknown resource type 99".to_owned())
    );
}

// Groups

#[test]
fn group_config_is_stored_under_the_name_that_it_was_last_set_with() {
    let released = "streams.num.standby.replicas";
    let draft = "group.streams.num.standby.replicas";
    let mut fixture = Fixture::new();
    for (changes, code, stored) in [
        (vec![set(released, "1")], 0, Some((released, "1"))),
        (vec![set(draft, "2")], 0, Some((draft, "2"))),
        (vec![set(draft, "9")], InvalidConfig.code(), Some((draft, "2"))),
        (vec![set(draft, "0"), set(released, "1")], InvalidRequest.code(), Some((draft, "2"))),
        (vec![unset(draft), set(released, "1")], InvalidRequest.code(), Some((draft, "2"))),
        (vec![unset(released)], 0, None),
        (vec![set(draft, "1"), set(released, "1")], 0, Some((released, "1"))),
        (vec![unset(draft)], 0, None),
        (vec![unset(draft), unset(released)], 0, None),
    ] {
        assert_eq!(alter_one(&mut fixture, GROUP, "g", &changes).0, code, "{changes:?}");
        assert_eq!(group_configs(&fixture, "g"), stored.map(|pair| configs(&[pair])), "{changes:?}");
    }
}

#[test]
fn group_configs_are_validated_stored_and_deleted() {
    let mut fixture = Fixture::new();
    for (changes, code) in [
        ([set("nonsense", "1")], InvalidConfig.code()),
        ([set("streams.num.standby.replicas", "many")], InvalidConfig.code()),
        ([set("streams.num.standby.replicas", "9")], InvalidConfig.code()),
    ] {
        assert_eq!(alter_one(&mut fixture, GROUP, "g", &changes).0, code);
    }
    let results = alter_one(&mut fixture, GROUP, "", &[set("streams.num.standby.replicas", "1")]);
    assert_eq!(results, (InvalidRequest.code(), "Default group resources are not allowed.".to_owned()));
    let standby = resource(GROUP, "g", &[set("streams.num.standby.replicas", "1")]);
    assert_eq!(fixture.alter_with(1, true, vec![standby]), [(0, None)]);
    assert_eq!(group_configs(&fixture, "g"), None, "validate_only must not store anything");
    let both = [set("streams.num.standby.replicas", "1"), set("consumer.session.timeout.ms", "50000")];
    assert_eq!(alter_one(&mut fixture, GROUP, "g", &both).0, 0);
    let expected = configs(&[("consumer.session.timeout.ms", "50000"), ("streams.num.standby.replicas", "1")]);
    assert_eq!(group_configs(&fixture, "g"), Some(expected));
    assert_eq!(fixture.image().group_config("g", "streams.num.standby.replicas"), Some("1"));
    let deletions = [unset("streams.num.standby.replicas"), unset("consumer.session.timeout.ms")];
    assert_eq!(alter_one(&mut fixture, GROUP, "g", &deletions).0, 0);
    assert_eq!(group_configs(&fixture, "g"), None, "deleting the last config removes the group's entry");
    let last = fixture.history.last().unwrap();
    assert_eq!(*last, Record::GroupConfig { group: "g".into(), value: None });
}

#[test]
fn group_config_errors_match_kafka() {
    let mut fixture = Fixture::new();
    for (changes, code, text) in [
        (
            vec![set("streams.session.timeout.ms", "1")],
            InvalidConfig,
            "streams.session.timeout.ms must be in the range 45000 to 60000 inclusive.",
        ),
        (
            vec![set("streams.num.standby.replicas", "9")],
            InvalidConfig,
            "streams.num.standby.replicas must be less than or equal to 2",
        ),
        (vec![set("no.such.config", "9")], InvalidConfig, "Unknown group config name: no.such.config"),
        (
            vec![change("streams.rack.aware.assignment.tags", 2, Some("a"))],
            InvalidConfig,
            "Can't APPEND to key streams.rack.aware.assignment.tags because its type is not LIST.",
        ),
        (
            vec![change("streams.num.standby.replicas", 0, None)],
            InvalidRequest,
            "Null value not supported for : streams.num.standby.replicas",
        ),
    ] {
        assert_eq!(alter_one(&mut fixture, GROUP, "g", &changes), (code.code(), text.to_owned()));
    }
    assert_eq!(group_configs(&fixture, "g"), None);
}

#[test]
fn group_config_limits_come_from_static_broker_config() {
    let mut fixture = Fixture::with_config(&[
        ("group.streams.min.session.timeout.ms", "100"),
        ("group.streams.min.heartbeat.interval.ms", "100"),
    ]);
    let both = [set("streams.session.timeout.ms", "300"), set("streams.heartbeat.interval.ms", "200")];
    assert_eq!(alter_one(&mut fixture, GROUP, "g", &both).0, 0);
    let results = alter_one(&mut fixture, GROUP, "g", &[set("streams.heartbeat.interval.ms", "300")]);
    let text = "streams.session.timeout.ms must be greater than streams.heartbeat.interval.ms";
    assert_eq!(results, (InvalidConfig.code(), text.to_owned()), "validation includes configs set earlier");
}

#[test]
fn names_and_values_too_long_for_old_versions_are_rejected() {
    let mut fixture = Fixture::new();
    let name = "g".repeat(40_000);
    assert_eq!(
        alter_one(&mut fixture, GROUP, &name, &[set("streams.num.standby.replicas", "1")]).0,
        InvalidRequest.code()
    );
    let topic = "t".repeat(40_000);
    let (code, text) = alter_one(&mut fixture, GROUP, "g", &[set("errors.deadletterqueue.topic.name", &topic)]);
    assert_eq!(
        (code, text.as_str()),
        (
            InvalidConfig.code(),
            "The value of configuration errors.deadletterqueue.topic.name is longer than 32767 bytes."
        )
    );
    let (code, text) = alter_one(&mut fixture, GROUP, "g", &[set("streams.num.standby.replicas", &topic)]);
    assert!(code == InvalidConfig.code() && text.len() < 2_000, "the error message must truncate the value");
}

#[test]
fn request_with_too_many_resources_is_rejected_with_one_message() {
    let mut fixture = Fixture::new();
    let results = fixture.alter(vec![resource(GROUP, "g", &[]); 10_001]);
    assert!(results.len() == 10_001 && results.iter().all(|(code, _)| *code == ErrorCode::PolicyViolation.code()));
    assert!(results[0].1.is_some() && results[1].1.is_none());
}

// Brokers

#[test]
fn broker_config_can_be_set_per_broker_or_cluster_wide() {
    let mut fixture = Fixture::new();
    fixture.set(BROKER, "", "max.connections", "90");
    fixture.set(BROKER, "", "log.retention.ms", "5");
    fixture.set(BROKER, "1", "max.connections", "100");
    assert_eq!(*fixture.image().broker_configs, configs(&[("log.retention.ms", "5"), ("max.connections", "100")]));
    assert_eq!(alter_one(&mut fixture, BROKER, "1", &[unset("max.connections"), unset("num.partitions")]).0, 0);
    assert_eq!(*fixture.image().broker_configs, configs(&[("log.retention.ms", "5"), ("max.connections", "90")]));
    assert_eq!(*fixture.image().node_configs, BTreeMap::new());
    let config = fixture.config().with_dynamic(&fixture.image().broker_configs);
    assert_eq!((config.max_connections, config.retention_ms()), (90, 5));
}

#[test]
fn broker_config_errors_match_kafka() {
    let mut fixture = Fixture::new();
    for (name, changes, code, text) in [
        ("2", vec![set("max.connections", "1")], InvalidRequest, "Unexpected broker id, expected 1, but received 2"),
        ("x", vec![set("max.connections", "1")], InvalidRequest, "Node id must be an integer, but it is: x"),
        (
            "1",
            vec![set("max.connections", "soon")],
            InvalidRequest,
            "Invalid value soon for configuration max.connections: Not a number of type INT",
        ),
        (
            "1",
            vec![set("max.connections", "-1")],
            InvalidRequest,
            "Invalid value -1 for configuration max.connections: Value must be at least 0",
        ),
        (
            "1",
            vec![change("max.connections", 2, Some("1"))],
            InvalidConfig,
            "Config value append is not allowed for config key: max.connections",
        ),
        (
            "1",
            vec![change("max.connections", 3, Some("1"))],
            InvalidConfig,
            "Config value subtract is not allowed for config key: max.connections",
        ),
        ("", vec![change("unknown.k", 2, Some("1"))], InvalidConfig, "Unknown config name: unknown.k"),
        ("", vec![change("max.connections", 9, Some("1"))], InvalidRequest, "Unknown operations type 9"),
    ] {
        assert_eq!(alter_one(&mut fixture, BROKER, name, &changes), (code.code(), text.to_owned()), "{changes:?}");
    }
    assert_eq!(*fixture.image().broker_configs, BTreeMap::new());
}

#[test]
fn disallowed_dynamic_update_errors_match_kafka() {
    let mut fixture = Fixture::new();
    let interval =
        "group.streams.assignment.interval.ms must be less than or equal to group.streams.max.assignment.interval.ms";
    let security = "These security configs can be dynamically updated only per-listener using the listener prefix: [ssl.keystore.password]";
    for (name, changes, code, text) in [
        (
            "1",
            vec![set("max.connections", "5"), set("num.partitions", "3")],
            InvalidRequest,
            "Cannot update these configs dynamically: [num.partitions]",
        ),
        (
            "",
            vec![set("node.id", "3"), set("broker.id", "5")],
            InvalidRequest,
            "Cannot update these configs dynamically: [node.id, broker.id]",
        ),
        (
            "",
            vec![set("offsets.topic.num.partitions", "5")],
            InvalidRequest,
            "Cannot update these configs dynamically: [offsets.topic.num.partitions]",
        ),
        (
            "",
            vec![set("principal.builder.class", "X")],
            InvalidRequest,
            "Cannot update these configs at default cluster level, broker id must be specified: [principal.builder.class]",
        ),
        (
            "",
            vec![set("listener.name.in.num.network.threads", "4"), set("listener.name.in.ssl.keystore.location", "x")],
            InvalidRequest,
            "Cannot update these configs at default cluster level, broker id must be specified: [listener.name.in.ssl.keystore.location]",
        ),
        ("1", vec![set("ssl.keystore.password", "x")], InvalidRequest, security),
        ("1", vec![set("group.streams.assignment.interval.ms", "20000")], InvalidRequest, interval),
        ("", vec![set("group.streams.assignment.interval.ms", "20000")], InvalidRequest, interval),
        (
            "",
            vec![set("log.cleanup.policy", "foo")],
            InvalidRequest,
            "Invalid value foo for configuration log.cleanup.policy: String must be one of: compact, delete",
        ),
        (
            "",
            vec![change("max.connections", 0, None)],
            InvalidRequest,
            "Null value not supported for : max.connections",
        ),
        (
            "",
            vec![unset("min.insync.replicas")],
            InvalidConfig,
            "Cluster-level min.insync.replicas cannot be removed while ELR is enabled.",
        ),
        (
            "1",
            vec![set("min.insync.replicas", "2")],
            InvalidConfig,
            "Broker-level min.insync.replicas cannot be altered while ELR is enabled.",
        ),
    ] {
        assert_eq!(alter_one(&mut fixture, BROKER, name, &changes), (code.code(), text.to_owned()), "{changes:?}");
    }
    assert_eq!(*fixture.image().broker_configs, BTreeMap::new());
}

#[test]
fn dynamic_value_outside_a_bound_is_rejected_even_if_it_equals_the_default() {
    let interval = "group.streams.assignment.interval.ms";
    let mut fixture = Fixture::with_config(&[("group.streams.min.assignment.interval.ms", "2000")]);
    assert_eq!(alter_one(&mut fixture, BROKER, "", &[set(interval, "1000")]).0, InvalidRequest.code());
    assert_eq!(alter_one(&mut fixture, BROKER, "", &[set(interval, "2000")]).0, 0);
}

#[test]
fn broker_list_append_starts_from_effective_value() {
    let mut fixture = Fixture::new();
    assert_eq!(alter_one(&mut fixture, BROKER, "", &[change("log.cleanup.policy", 2, Some("compact"))]).0, 0);
    assert_eq!(fixture.image().broker_configs["log.cleanup.policy"], "delete,compact");
}

#[test]
fn keys_without_effect_are_validated_and_stored() {
    let mut fixture = Fixture::new();
    fixture.set(BROKER, "", "num.io.threads", "16");
    assert_eq!(*fixture.image().broker_configs, configs(&[("num.io.threads", "16")]));
    assert_eq!(alter_one(&mut fixture, BROKER, "", &[set("num.io.threads", "0")]).0, InvalidRequest.code());
}

#[test]
fn broker_config_that_would_never_be_read_is_rejected() {
    let mut fixture = Fixture::new();
    for (name, expected) in [
        ("log.retension.ms", "unknown setting log.retension.ms; did you mean log.retention.ms?"),
        ("retention.ms", "unknown setting retention.ms; did you mean log.retention.ms?"),
        ("my.plugin.key", "unknown setting my.plugin.key"),
        ("zookeeper.connect", "Cannot update these configs dynamically"),
        ("listener.name.plaintext.ssl.principal.mapping.rules", "Cannot update these configs dynamically"),
        ("listener.name.other.ssl.client.auth", "'other' names no listener"),
        ("listener.name.plaintext.max.connections", "only TLS and SASL settings can be set per listener"),
    ] {
        let (code, message) = alter_one(&mut fixture, BROKER, "1", &[set(name, "1")]);
        assert!(code != 0 && message.contains(expected), "{name}: {message}");
    }
    assert_eq!(*fixture.image().broker_configs, BTreeMap::new());
}

#[test]
fn stored_unknown_key_does_not_block_other_changes_and_can_be_deleted() {
    let mut fixture = Fixture::new();
    fixture.store_broker_configs(&[("log.retension.ms", "-1")]);
    fixture.set(BROKER, "1", "log.retention.ms", "-1");
    assert_eq!(alter_one(&mut fixture, BROKER, "1", &[unset("log.retension.ms")]).0, 0);
    assert_eq!(*fixture.image().broker_configs, configs(&[("log.retention.ms", "-1")]));
}

// Loggers and client metrics

#[test]
fn broker_logger_changes_are_rejected() {
    let mut fixture = Fixture::new();
    for (name, changes, code, text) in [
        ("1", set("root", "DEBUG"), InvalidConfig, "Logger root does not exist!"),
        ("2", set("root", "DEBUG"), InvalidRequest, "Unexpected node id. Expected 1, but received 2"),
        ("", set("root", "DEBUG"), InvalidRequest, "Node id must be an integer, but it is: "),
        (
            "1",
            change("root", 2, Some("DEBUG")),
            InvalidRequest,
            "APPEND operation is not allowed for the BROKER_LOGGER resource",
        ),
    ] {
        assert_eq!(alter_one(&mut fixture, BROKER_LOGGER, name, &[changes]), (code.code(), text.to_owned()));
    }
}

#[test]
fn client_metrics_subscriptions_are_rejected_but_deletion_succeeds() {
    let mut fixture = Fixture::new();
    let results = alter_one(&mut fixture, CLIENT_METRICS, "m", &[set("interval.ms", "1000")]);
    assert!(results.0 == InvalidRequest.code() && results.1.contains("not supported"), "{results:?}");
    let results = alter_one(&mut fixture, CLIENT_METRICS, "", &[set("interval.ms", "1000")]);
    assert_eq!(results, (InvalidRequest.code(), "Subscription name can't be empty".to_owned()));
    assert_eq!(alter_one(&mut fixture, CLIENT_METRICS, "m", &[unset("interval.ms")]).0, 0);
}

#[test]
fn response_encodes_in_every_version() {
    for version in 0..=1 {
        let mut fixture = Fixture::new();
        let long = "x".repeat(32_000);
        let results =
            fixture.alter_with(version, false, vec![resource(GROUP, "g", &[set("share.auto.offset.reset", &long)])]);
        assert_eq!(results[0].0, InvalidConfig.code());
    }
}
