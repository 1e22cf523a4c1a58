//! Tests for `DescribeConfigs` and `ListConfigResources`. Expected values, sources and messages were observed on Kafka
//! 4.4.0.

use streamkeeper_base::config::{BROKER_KEYS, KNOWN_WITHOUT_EFFECT, SECURITY_KEYS};
use streamkeeper_base::types::{CollectMap, ErrorCode};
use streamkeeper_protocol::messages::describe_configs_request::DescribeConfigsResource;
use streamkeeper_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult,
};
use streamkeeper_protocol::messages::{DescribeConfigsRequest, ListConfigResourcesRequest};

use super::*;

fn query(resource_type: i8, name: &str, keys: &[&str]) -> DescribeConfigsResource {
    let keys = if keys.is_empty() { None } else { Some(keys.iter().map(|key| (*key).into()).collect()) };
    message!(DescribeConfigsResource {
        resource_type: resource_type,
        resource_name: name.into(),
        configuration_keys: keys
    })
}

fn send(fixture: &Fixture, version: i16, resources: Vec<DescribeConfigsResource>) -> Vec<DescribeConfigsResult> {
    let request =
        message!(DescribeConfigsRequest { resources: resources, include_synonyms: true, include_documentation: true });
    let response = describe_configs(fixture.image(), fixture.config(), &request, version);
    Response::from(response.clone()).encode(version, 1).expect("response encodes in its version");
    response.results
}

fn describe(fixture: &Fixture, resource_type: i8, name: &str, keys: &[&str]) -> Vec<DescribeConfigsResourceResult> {
    let mut results = send(fixture, 4, vec![query(resource_type, name, keys)]);
    let result = results.remove(0);
    assert_eq!((result.error_code, result.error_message.as_deref()), (0, Some("")));
    assert_eq!((result.resource_type, &*result.resource_name), (resource_type, name));
    result.configs
}

/// Formats a config as `name=value from source: synonym=value@source …`.
fn show(config: &DescribeConfigsResourceResult) -> String {
    let value = |value: Option<&str>| value.unwrap_or("null").to_owned();
    let head = format!("{}={} from {}:", &*config.name, value(config.value.as_deref()), config.config_source);
    let synonyms = config
        .synonyms
        .iter()
        .map(|synonym| format!(" {}={}@{}", &*synonym.name, value(synonym.value.as_deref()), synonym.source));
    [head].into_iter().chain(synonyms).collect()
}

fn show_key(fixture: &Fixture, resource_type: i8, name: &str, key: &str) -> String {
    let configs = describe(fixture, resource_type, name, &[key]);
    assert_eq!(configs.len(), 1, "{key}");
    show(&configs[0])
}

fn describe_error(fixture: &Fixture, resource_type: i8, name: &str) -> (i16, String) {
    let result = send(fixture, 4, vec![query(resource_type, name, &[])]).remove(0);
    assert!(result.configs.is_empty());
    (result.error_code, result.error_message.expect("an error message").to_string())
}

// Topics

#[test]
fn new_topic_has_kafka_defaults() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("t", 1)]);
    let configs = describe(&fixture, TOPIC, "t", &[]);
    let values: Vec<(&str, &str, i8)> = configs
        .iter()
        .map(|config| (&*config.name, config.value.as_deref().expect("a value"), config.config_type))
        .collect();
    assert_eq!(
        values,
        [
            ("cleanup.policy", "delete", 7),
            ("compression.gzip.level", "-1", 3),
            ("compression.lz4.level", "9", 3),
            ("compression.type", "producer", 2),
            ("compression.zstd.level", "3", 3),
            ("delete.retention.ms", "86400000", 5),
            ("errors.deadletterqueue.group.enable", "false", 1),
            ("file.delete.delay.ms", "60000", 5),
            ("flush.messages", "9223372036854775807", 5),
            ("flush.ms", "9223372036854775807", 5),
            ("follower.replication.throttled.replicas", "", 7),
            ("index.interval.bytes", "4096", 3),
            ("leader.replication.throttled.replicas", "", 7),
            ("local.retention.bytes", "-2", 5),
            ("local.retention.ms", "-2", 5),
            ("max.compaction.lag.ms", "9223372036854775807", 5),
            ("max.decompressed.message.bytes", "2147483639", 3),
            ("max.message.bytes", "1048588", 3),
            ("message.timestamp.after.max.ms", "3600000", 5),
            ("message.timestamp.before.max.ms", "9223372036854775807", 5),
            ("message.timestamp.type", "CreateTime", 2),
            ("min.cleanable.dirty.ratio", "0.5", 6),
            ("min.compaction.lag.ms", "0", 5),
            ("min.insync.replicas", "1", 3),
            ("preallocate", "false", 1),
            ("remote.copy.lag.bytes", "-1", 5),
            ("remote.copy.lag.ms", "0", 5),
            ("remote.log.copy.disable", "false", 1),
            ("remote.log.delete.on.disable", "false", 1),
            ("remote.storage.enable", "false", 1),
            ("retention.bytes", "-1", 5),
            ("retention.ms", "604800000", 5),
            ("segment.bytes", "1073741824", 3),
            ("segment.index.bytes", "10485760", 3),
            ("segment.jitter.ms", "0", 5),
            ("segment.ms", "604800000", 5),
            ("unclean.leader.election.enable", "false", 1),
        ]
    );
    assert!(configs.iter().all(|config| !config.read_only && !config.is_sensitive));
    let non_default = configs.iter().filter(|config| config.config_source != 5);
    assert_eq!(
        non_default.map(show).collect::<Vec<_>>(),
        ["min.insync.replicas=1 from 3: min.insync.replicas=1@3 min.insync.replicas=1@5"]
    );
    assert!(configs.iter().all(|config| config.documentation.as_deref().is_some_and(|doc| doc.ends_with('.'))));
}

#[test]
fn synonyms_are_listed_in_precedence_order() {
    let mut fixture = Fixture::with_config(&[("message.max.bytes", "2000")]);
    fixture.create_topics(&[("t", 1)]);
    assert_eq!(
        show_key(&fixture, TOPIC, "t", "max.message.bytes"),
        "max.message.bytes=2000 from 4: message.max.bytes=2000@4 message.max.bytes=1048588@5"
    );
    fixture.set(BROKER, "", "message.max.bytes", "3000");
    fixture.set(BROKER, "1", "message.max.bytes", "4000");
    assert_eq!(
        show_key(&fixture, TOPIC, "t", "max.message.bytes"),
        "max.message.bytes=4000 from 2: message.max.bytes=4000@2 message.max.bytes=3000@3 message.max.bytes=2000@4 \
         message.max.bytes=1048588@5"
    );
    fixture.set(TOPIC, "t", "max.message.bytes", " 5000 ");
    assert_eq!(
        show_key(&fixture, TOPIC, "t", "max.message.bytes"),
        "max.message.bytes=5000 from 1: max.message.bytes=5000@1 message.max.bytes=4000@2 message.max.bytes=3000@3 \
         message.max.bytes=2000@4 message.max.bytes=1048588@5"
    );
}

#[test]
fn time_unit_synonyms_match_kafka() {
    let mut fixture = Fixture::with_config(&[("log.retention.hours", "1")]);
    fixture.create_topics(&[("t", 1)]);
    assert_eq!(show_key(&fixture, TOPIC, "t", "flush.ms"), "flush.ms=9223372036854775807 from 5:");
    assert_eq!(show_key(&fixture, TOPIC, "t", "segment.ms"), "segment.ms=604800000 from 5:");
    // Kafka reports source 5 (default) here but 4 (static) in `CreateTopics`. We report 4, because
    // `log.retention.hours` is set in the static config.
    assert_eq!(show_key(&fixture, TOPIC, "t", "retention.ms"), "retention.ms=3600000 from 4:");
    assert_eq!(show_key(&fixture, BROKER, "1", "log.retention.ms"), "log.retention.ms=null from 5:");
    fixture.set(BROKER, "", "log.retention.ms", "12345");
    assert_eq!(
        show_key(&fixture, TOPIC, "t", "retention.ms"),
        "retention.ms=12345 from 3: log.retention.ms=12345@3 log.retention.hours=1@4 log.retention.hours=168@5"
    );
    assert_eq!(
        show_key(&fixture, BROKER, "1", "log.retention.ms"),
        "log.retention.ms=12345 from 3: log.retention.ms=12345@3 log.retention.hours=1@4 log.retention.hours=168@5"
    );
    assert_eq!(
        show_key(&fixture, BROKER, "1", "log.retention.hours"),
        "log.retention.hours=1 from 4: log.retention.hours=1@4 log.retention.hours=168@5"
    );
    assert_eq!(show_key(&fixture, BROKER, "1", "log.retention.minutes"), "log.retention.minutes=null from 5:");
}

#[test]
fn internal_key_is_shown_only_when_set() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("t", 1)]);
    assert_eq!(describe(&fixture, TOPIC, "t", &["internal.segment.bytes"]).len(), 0);
    fixture.set(TOPIC, "t", "internal.segment.bytes", "100");
    assert_eq!(
        show_key(&fixture, TOPIC, "t", "internal.segment.bytes"),
        "internal.segment.bytes=100 from 1: internal.segment.bytes=100@1"
    );
    fixture.set(GROUP, "g", "streams.num.warmup.replicas", "3");
    assert_eq!(describe(&fixture, GROUP, "g", &[]).len(), 22);
    assert_eq!(describe(&fixture, GROUP, "other", &[]).len(), 21);
}

#[test]
fn unknown_keys_are_omitted_and_empty_key_list_means_all() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("t", 1)]);
    assert_eq!(describe(&fixture, TOPIC, "t", &["nonsense", "retention.ms"]).len(), 1);
    let mut empty = query(TOPIC, "t", &[]);
    empty.configuration_keys = Some(Vec::new());
    assert_eq!(send(&fixture, 4, vec![empty])[0].configs.len(), 37);
}

#[test]
fn invalid_resource_errors_match_kafka() {
    let fixture = Fixture::new();
    for (resource_type, name, code, text) in [
        (TOPIC, "none", ErrorCode::UnknownTopicOrPartition, ""),
        (TOPIC, "", ErrorCode::InvalidTopicException, "Topic name is invalid: the empty string is not allowed"),
        (BROKER, "2", ErrorCode::InvalidRequest, "Unexpected broker id, expected 1 or empty string, but received 2"),
        (BROKER, "x", ErrorCode::InvalidRequest, "Broker id must be an integer, but it is: x"),
        (BROKER_LOGGER, "2", ErrorCode::InvalidRequest, "Unexpected broker id, expected 1 but received 2"),
        (BROKER_LOGGER, "", ErrorCode::InvalidRequest, "Broker id must not be empty"),
        (BROKER_LOGGER, "x", ErrorCode::InvalidRequest, "Broker id must be an integer, but it is: x"),
        (CLIENT_METRICS, "", ErrorCode::InvalidRequest, "Client metrics subscription name must not be empty"),
        (GROUP, "", ErrorCode::InvalidRequest, "Group name must not be empty"),
        (99, "a", ErrorCode::InvalidRequest, "Unknown resource type 99"),
    ] {
        assert_eq!(describe_error(&fixture, resource_type, name), (code.code(), text.to_owned()));
    }
    assert_eq!(describe(&fixture, BROKER_LOGGER, "1", &[]).len(), 0);
}

#[test]
fn unknown_resource_type_fails_whole_request() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("t", 1)]);
    let results = send(&fixture, 4, vec![query(TOPIC, "t", &[]), query(3, "x", &[])]);
    assert!(
        results.iter().all(|result| result.error_code == ErrorCode::InvalidRequest.code() && result.configs.is_empty())
    );
}

// Groups
#[test]
fn group_configs_default_to_broker_values() {
    let fixture = Fixture::with_config(&[("group.streams.num.standby.replicas", "1")]);
    let configs = describe(&fixture, GROUP, "any", &[]);
    let values: BTreeMap<&str, &str> =
        configs.iter().map(|config| (&*config.name, config.value.as_deref().expect("a value"))).collect_map();
    assert_eq!(values.len(), 21);
    assert_eq!(values["streams.num.standby.replicas"], "1");
    assert_eq!(values["share.auto.offset.reset"], "latest");
    assert_eq!(values["errors.deadletterqueue.topic.name"], "");
    assert_eq!(
        show_key(&fixture, GROUP, "any", "streams.num.standby.replicas"),
        "streams.num.standby.replicas=1 from 4: group.streams.num.standby.replicas=1@4 group.streams.num.standby.replicas=0@5"
    );
    assert_eq!(
        show_key(&fixture, GROUP, "any", "streams.assignor.name"),
        "streams.assignor.name=highly_available from 5: group.streams.assignors=highly_available,sticky@5"
    );
    assert_eq!(
        show_key(&fixture, GROUP, "any", "share.isolation.level"),
        "share.isolation.level=read_uncommitted from 5: share.isolation.level=read_uncommitted@5"
    );
}

#[test]
fn name_of_the_draft_is_described_if_it_is_set_or_requested() {
    let released = "streams.num.warmup.replicas";
    let draft = "group.streams.max.warmup.replicas";
    let warmups = |fixture: &Fixture, keys: &[&str]| -> Vec<String> {
        let mut configs = describe(fixture, GROUP, "g", keys);
        configs.retain(|config| config.name.contains("warmup"));
        let show = |config: &DescribeConfigsResourceResult| {
            format!("{}={}@{}", &*config.name, config.value.as_deref().unwrap(), config.config_source)
        };
        configs.iter().map(show).collect()
    };
    let mut fixture = Fixture::new();
    assert!(warmups(&fixture, &[]).is_empty());
    assert_eq!(warmups(&fixture, &[draft]), [format!("{draft}=2@5")]);
    fixture.set(GROUP, "g", draft, "3");
    assert_eq!(warmups(&fixture, &[]), [format!("{released}=3@8"), format!("{draft}=3@8")]);
    fixture.set(GROUP, "g", released, "4");
    assert_eq!(warmups(&fixture, &[]), [format!("{released}=4@8")]);
    assert_eq!(warmups(&fixture, &[draft]), [format!("{draft}=4@8")]);
}

#[test]
fn group_override_has_group_config_source() {
    let mut fixture = Fixture::new();
    fixture.set(GROUP, "g", "streams.num.standby.replicas", " 1 ");
    assert_eq!(
        show_key(&fixture, GROUP, "g", "streams.num.standby.replicas"),
        "streams.num.standby.replicas=1 from 8: streams.num.standby.replicas=1@8 group.streams.num.standby.replicas=0@5"
    );
    fixture.set(GROUP, "g", "share.auto.offset.reset", "by_duration:PT1H");
    assert_eq!(
        show_key(&fixture, GROUP, "g", "share.auto.offset.reset"),
        "share.auto.offset.reset=by_duration:PT1H from 8: share.auto.offset.reset=by_duration:PT1H@8 \
         share.auto.offset.reset=latest@5"
    );
}

// Brokers

#[test]
fn broker_configs_report_value_source_and_read_only() {
    let mut fixture = Fixture::with_config(&[("num.partitions", "3")]);
    let configs = describe(&fixture, BROKER, "1", &[]);
    let hidden = |keys: &[streamkeeper_base::config::Key]| keys.iter().filter(|key| key.is_internal).count();
    let expected = BROKER_KEYS.len() + KNOWN_WITHOUT_EFFECT.len() - hidden(BROKER_KEYS) - hidden(KNOWN_WITHOUT_EFFECT);
    assert_eq!(configs.len(), expected + SECURITY_KEYS.len() - hidden(SECURITY_KEYS));
    assert_eq!(
        show_key(&fixture, BROKER, "1", "num.partitions"),
        "num.partitions=3 from 4: num.partitions=3@4 num.partitions=1@5"
    );
    let read_only = |key: &str| describe(&fixture, BROKER, "1", &[key])[0].read_only;
    assert!(read_only("num.partitions") && !read_only("max.connections") && !read_only("num.io.threads"));
    assert_eq!(show_key(&fixture, BROKER, "1", "num.io.threads"), "num.io.threads=8 from 5: num.io.threads=8@5");
    fixture.set(BROKER, "1", "num.io.threads", "4");
    assert_eq!(
        show_key(&fixture, BROKER, "1", "num.io.threads"),
        "num.io.threads=4 from 2: num.io.threads=4@2 num.io.threads=8@5"
    );
    assert_eq!(
        describe(&fixture, BROKER, "1", &["group.streams.task.offset.interval.ms"]).len(),
        0,
        "internal keys are hidden"
    );
}

#[test]
fn empty_broker_name_describes_cluster_wide_configs() {
    let mut fixture = Fixture::new();
    let in_sync = "min.insync.replicas=1 from 3: min.insync.replicas=1@3";
    assert_eq!(describe(&fixture, BROKER, "", &[]).iter().map(show).collect::<Vec<_>>(), [in_sync]);
    fixture.set(BROKER, "", "log.retention.ms", "12345");
    fixture.set(BROKER, "1", "max.connections", "5");
    let configs = describe(&fixture, BROKER, "", &[]);
    assert_eq!(
        configs.iter().map(show).collect::<Vec<_>>(),
        ["log.retention.ms=12345 from 3: log.retention.ms=12345@3", in_sync]
    );
}

#[test]
fn unknown_key_is_treated_as_sensitive() {
    let mut fixture = Fixture::new();
    fixture.store_broker_configs(&[("my.plugin.password", "secret")]);
    let config = describe(&fixture, BROKER, "1", &["my.plugin.password"]).remove(0);
    assert_eq!(show(&config), "my.plugin.password=null from 2: my.plugin.password=null@2");
    assert!(config.is_sensitive && config.read_only && config.config_type == 0);
    let password = describe(&fixture, BROKER, "1", &["ssl.keystore.password"]).remove(0);
    assert!(password.is_sensitive && password.config_type == 9);
}

#[test]
fn throttle_and_listener_keys_are_described_when_set() {
    let mut fixture = Fixture::new();
    fixture.set(BROKER, "1", "leader.replication.throttled.rate", "123");
    let config = describe(&fixture, BROKER, "1", &["leader.replication.throttled.rate"]).remove(0);
    assert_eq!(show(&config), "leader.replication.throttled.rate=123 from 2: leader.replication.throttled.rate=123@2");
    assert!(!config.is_sensitive && !config.read_only && config.config_type == 5);
    assert_eq!(
        describe(&fixture, BROKER, "1", &["follower.replication.throttled.rate"]).len(),
        0,
        "an unset throttle is not listed"
    );

    fixture.store_broker_configs(&[("listener.name.external.max.connections", "7")]);
    let config = describe(&fixture, BROKER, "1", &["listener.name.external.max.connections"]).remove(0);
    assert_eq!(
        show(&config),
        "listener.name.external.max.connections=7 from 2: listener.name.external.max.connections=7@2 \
         max.connections=2147483647@5"
    );
    assert!(!config.is_sensitive && config.read_only);
    fixture.set(BROKER, "1", "listener.name.plaintext.ssl.keystore.password", "secret");
    let config = describe(&fixture, BROKER, "1", &["listener.name.plaintext.ssl.keystore.password"]).remove(0);
    assert!(config.is_sensitive && config.value.is_none() && !format!("{config:?}").contains("secret"));
}

#[test]
fn client_metrics_have_their_defaults() {
    let fixture = Fixture::new();
    let configs = describe(&fixture, CLIENT_METRICS, "any", &[]);
    let texts: Vec<String> = configs.iter().map(show).collect();
    assert_eq!(texts, ["interval.ms=300000 from 5:", "match= from 5:", "metrics= from 5:"]);
}

// Whole responses

#[test]
fn response_encodes_in_every_version() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("t", 1)]);
    fixture.set(TOPIC, "t", "retention.ms", "5");
    for version in 1..=4 {
        let resources = vec![
            query(TOPIC, "t", &[]),
            query(TOPIC, "none", &[]),
            query(BROKER, "1", &[]),
            query(BROKER, "", &[]),
            query(GROUP, "g", &[]),
            query(CLIENT_METRICS, "m", &[]),
        ];
        let results = send(&fixture, version, resources);
        assert_eq!(
            results.iter().map(|result| result.error_code).collect::<Vec<_>>(),
            [0, ErrorCode::UnknownTopicOrPartition.code(), 0, 0, 0, 0]
        );
        let retention = results[0].configs.iter().find(|config| &*config.name == "retention.ms").unwrap();
        assert_eq!(retention.documentation.is_some(), version >= 3);
    }
}

#[test]
fn synonyms_and_documentation_are_returned_only_on_request() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("t", 1)]);
    let request = message!(DescribeConfigsRequest { resources: vec![query(TOPIC, "t", &[])] });
    let response = describe_configs(fixture.image(), fixture.config(), &request, 4);
    for config in &response.results[0].configs {
        assert!(config.synonyms.is_empty() && config.documentation.is_none());
    }
}

#[test]
fn request_with_too_many_resources_is_rejected_with_one_message() {
    let fixture = Fixture::new();
    let resources: Vec<_> = (0..10_001).map(|_| query(GROUP, "g", &[])).collect();
    let results = send(&fixture, 4, resources);
    assert!(
        results
            .iter()
            .all(|result| result.error_code == ErrorCode::PolicyViolation.code() && result.configs.is_empty())
    );
    assert!(results[0].error_message.is_some() && results[1].error_message.is_none());
}

#[test]
fn resources_beyond_the_response_limit_get_an_error_that_names_the_setting() {
    let fixture = Fixture::with_config(&[("max.response.bytes", "100000")]);
    let results = send(&fixture, 4, (0..2000).map(|index| query(GROUP, &format!("g{index}"), &[])).collect());
    let described_count = results.iter().take_while(|result| result.error_code == 0).count();
    assert!((1..100).contains(&described_count) && results.len() == 2000, "{described_count}");
    assert!(
        results[described_count..]
            .iter()
            .all(|result| result.error_code == ErrorCode::PolicyViolation.code() && result.configs.is_empty())
    );
    assert!(results[described_count].error_message.as_ref().unwrap().contains("raise max.response.bytes"));
    assert_eq!(results[1999].error_message, None);
}

#[test]
fn resources_with_configs_are_listed() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("t", 1)]);
    fixture.set(GROUP, "g", "streams.num.standby.replicas", "1");
    let list = |version: i16, types: &[i8]| {
        let request = message!(ListConfigResourcesRequest { resource_types: types.to_vec() });
        let response = list_config_resources(fixture.image(), fixture.config(), &request, version);
        let resources = response.config_resources.iter();
        (
            response.error_code,
            resources.map(|resource| (resource.resource_type, resource.resource_name.to_string())).collect(),
        )
    };
    let expected = |names: &[(i8, &str)]| -> (i16, Vec<(i8, String)>) {
        (0, names.iter().map(|(resource_type, name)| (*resource_type, (*name).to_owned())).collect())
    };
    assert_eq!(list(1, &[GROUP]), expected(&[(GROUP, "g")]));
    assert_eq!(list(1, &[]), expected(&[(TOPIC, "t"), (BROKER, "1"), (BROKER_LOGGER, "1"), (GROUP, "g")]));
    assert_eq!(list(0, &[]), expected(&[]));
    assert_eq!(list(1, &[99]).0, ErrorCode::UnsupportedVersion.code());
}
