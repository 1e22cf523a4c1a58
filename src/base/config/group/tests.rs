//! Tests of group settings: defaults, clamping and validation.

use super::*;
use crate::config::BROKER_KEYS;
use crate::config::TopologyUpdates;
use crate::types::CollectMap;

fn map(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect_map()
}

fn error_message(overrides: &[(&str, &str)]) -> Option<String> {
    GroupConfig::validate(&Config::default(), &map(overrides)).err()
}

#[test]
fn keys_and_defaults_match_kafka_4_4() {
    let kafka_keys = GROUP_KEYS.iter().filter(|key| !key.name.starts_with("streams.topology."));
    let kafka_keys = kafka_keys.filter(|key| !["restore.unfinished", "holds"].contains(&key.name));
    assert_eq!(kafka_keys.count(), 27);
    let mut defaults = GroupConfig::effective(&Config::default(), []);
    assert_eq!(defaults.streams_assignor_name.take().as_deref(), Some("highly_available"));
    assert_eq!(defaults, GroupConfig::default());
    for key in GROUP_KEYS {
        assert!(key.doc.trim().ends_with('.'), "{}", key.name);
        let Some(synonym) = key.synonym else { continue };
        let broker = BROKER_KEYS.iter().find(|row| row.name == synonym).expect(synonym);
        if key.name != "streams.assignor.name" {
            assert_eq!((broker.kind, broker.default), (key.kind, key.default), "{synonym}");
        }
    }
}

const INVALID_SETTINGS: &str = "
    nonsense=1 => Unknown group config name: nonsense
    streams.num.standby.replicas=many => Invalid value many for configuration streams.num.standby.replicas: Not a number of type INT
    streams.num.standby.replicas=9 => streams.num.standby.replicas must be less than or equal to 2
    streams.num.standby.replicas=-1 => Invalid value -1 for configuration streams.num.standby.replicas: Value must be at least 0
    streams.session.timeout.ms=1 => streams.session.timeout.ms must be in the range 45000 to 60000 inclusive.
    streams.session.timeout.ms=0 => Invalid value 0 for configuration streams.session.timeout.ms: Value must be at least 1
    streams.session.timeout.ms=60001 => streams.session.timeout.ms must be in the range 45000 to 60000 inclusive.
    streams.heartbeat.interval.ms=4999 => streams.heartbeat.interval.ms must be in the range 5000 to 15000 inclusive.
    streams.assignment.interval.ms=15001 => streams.assignment.interval.ms must be in the range 0 to 15000 inclusive.
    streams.initial.rebalance.delay.ms=-1 => Invalid value -1 for configuration streams.initial.rebalance.delay.ms: Value must be at least 0
    streams.assignor.name=X => streams.assignor.name 'X' is not a registered task assignor. Registered assignors are: [highly_available, sticky].
    streams.assignor.name= => streams.assignor.name '' is not a registered task assignor. Registered assignors are: [highly_available, sticky].
    streams.rack.aware.assignment.tags=a,b,a => streams.rack.aware.assignment.tags must not contain duplicate tag keys.
    streams.rack.aware.assignment.tags=a,,b => Configuration 'streams.rack.aware.assignment.tags' values must not be empty.
    streams.topology.updates=always => Invalid value always for configuration streams.topology.updates: String must be one of: reject, when-empty
    streams.num.warmup.replicas=21 => streams.num.warmup.replicas must be less than or equal to 20
    streams.task.offset.interval.ms=14999 => streams.task.offset.interval.ms must be greater than or equal to 15000
    streams.acceptable.recovery.lag=-1 => Invalid value -1 for configuration streams.acceptable.recovery.lag: Value must be at least 0
    consumer.session.timeout.ms=1 => consumer.session.timeout.ms must be in the range 45000 to 60000 inclusive.
    consumer.heartbeat.interval.ms=1 => consumer.heartbeat.interval.ms must be in the range 5000 to 15000 inclusive.
    consumer.assignment.interval.ms=15001 => consumer.assignment.interval.ms must be in the range 0 to 15000 inclusive.
    share.session.timeout.ms=1 => share.session.timeout.ms must be in the range 45000 to 60000 inclusive.
    share.heartbeat.interval.ms=1 => share.heartbeat.interval.ms must be in the range 5000 to 15000 inclusive.
    share.assignment.interval.ms=15001 => share.assignment.interval.ms must be in the range 0 to 15000 inclusive.
    share.record.lock.duration.ms=1 => Invalid value 1 for configuration share.record.lock.duration.ms: Value must be at least 1000
    share.record.lock.duration.ms=14999 => share.record.lock.duration.ms must be in the range 15000 to 60000 inclusive.
    share.delivery.count.limit=11 => share.delivery.count.limit must be in the range 2 to 10 inclusive.
    share.partition.max.record.locks=4001 => share.partition.max.record.locks must be in the range 100 to 4000 inclusive.
    share.isolation.level=READ_COMMITTED => Invalid value READ_COMMITTED for configuration share.isolation.level: String must be one of: read_committed, read_uncommitted
    errors.deadletterqueue.topic.name=dlq/a => errors.deadletterqueue.topic.name is not a valid topic name: 'dlq/a' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'
    errors.deadletterqueue.topic.name=__dlq => errors.deadletterqueue.topic.name: DLQ topic name must not start with '__'";

#[test]
fn invalid_group_configs_are_rejected_with_kafkas_messages() {
    for line in INVALID_SETTINGS.lines().filter(|line| !line.trim().is_empty()) {
        let (setting, message) = line.trim().split_once(" => ").expect("setting => message");
        let (key, value) = setting.split_once('=').expect("key=value");
        assert_eq!(error_message(&[(key, value)]).as_deref(), Some(message));
    }
}

#[test]
fn values_that_kafka_accepts_are_accepted() {
    for setting in [
        ("streams.initial.rebalance.delay.ms", "2147483647"),
        ("streams.assignor.name", "sticky"),
        ("streams.rack.aware.assignment.tags", ""),
        ("streams.rack.aware.assignment.tags", "a,b"),
        ("share.auto.offset.reset", "by_duration:PT1H"),
        ("errors.deadletterqueue.topic.name", ""),
        ("streams.num.standby.replicas", " 1 "),
    ] {
        assert_eq!(error_message(&[setting]), None, "{setting:?}");
    }
}

#[test]
fn session_timeout_must_exceed_heartbeat_interval_even_if_only_one_is_set() {
    let mut broker = Config::default();
    for (name, value) in [
        ("group.streams.min.session.timeout.ms", "100"),
        ("group.streams.session.timeout.ms", "12000"),
        ("group.streams.min.heartbeat.interval.ms", "100"),
    ] {
        broker.set(name, value).unwrap().unwrap();
    }
    let error_message = |overrides: &[(&str, &str)]| GroupConfig::validate(&broker, &map(overrides)).err();
    let text = Some("streams.session.timeout.ms must be greater than streams.heartbeat.interval.ms".to_owned());
    assert_eq!(
        error_message(&[("streams.session.timeout.ms", "5000")]),
        text,
        "the broker's heartbeat interval is 5000"
    );
    assert_eq!(
        error_message(&[("streams.heartbeat.interval.ms", "12000")]),
        text,
        "the broker's session timeout is 12000"
    );
    let both = [("streams.session.timeout.ms", "300"), ("streams.heartbeat.interval.ms", "200")];
    assert_eq!(error_message(&both), None);
}

#[test]
fn unset_group_configs_fall_back_to_the_broker() {
    let broker = Config {
        group_streams_session_timeout_ms: 50_000,
        group_streams_initial_rebalance_delay_ms: 0,
        ..Config::default()
    };
    let group = GroupConfig::effective(&broker, [("streams.num.standby.replicas", "1")]);
    assert_eq!(group.streams_num_standby_replicas, 1);
    assert_eq!(group.streams_session_timeout_ms, 50_000);
    assert_eq!(group.streams_initial_rebalance_delay_ms, 0);
}

#[test]
fn stored_values_outside_the_current_limits_are_clamped() {
    let stored = [
        ("streams.session.timeout.ms", "1000"),
        ("streams.heartbeat.interval.ms", "20000"),
        ("streams.num.standby.replicas", "5"),
        ("streams.task.offset.interval.ms", "1"),
        ("streams.assignor.name", "gone"),
        ("streams.assignment.interval.ms", "soon"),
    ];
    let group = GroupConfig::effective(&Config::default(), stored);
    assert_eq!(group.streams_session_timeout_ms, 45_000);
    assert_eq!(group.streams_heartbeat_interval_ms, 15_000);
    assert_eq!(group.streams_num_standby_replicas, 2);
    assert_eq!(group.streams_task_offset_interval_ms, 15_000);
    assert_eq!(group.streams_assignor_name.as_deref(), Some("highly_available"));
    assert_eq!(group.streams_assignment_interval_ms, 1000, "an unparsable value is ignored");
}

#[test]
fn each_broker_synonym_sets_its_group_key() {
    for key in GROUP_KEYS {
        let Some(synonym) = key.synonym else { continue };
        let value = match key.name {
            // This key has no field.
            TopologyUpdates::GROUP_KEY => continue,
            "streams.assignor.name" => "sticky",
            "streams.rack.aware.assignment.tags" => "zone",
            name if name.ends_with("offload.enable") => "false",
            name if name.ends_with("session.timeout.ms") => "46000",
            name if name.ends_with("heartbeat.interval.ms") => "6000",
            "share.record.lock.duration.ms" | "streams.task.offset.interval.ms" => "16000",
            "share.partition.max.record.locks" => "300",
            "share.delivery.count.limit" => "7",
            _ => "1",
        };
        let mut broker = Config::default();
        broker.set(synonym, value).expect(synonym).expect(synonym);
        let group = GroupConfig::effective(&broker, []);
        assert_eq!(group.text(key.name), Some(Some(value.to_owned())), "{}", key.name);
    }
}

#[test]
fn balanced_needs_no_broker_setting() {
    let effective = GroupConfig::effective(&Config::default(), [("streams.assignor.name", "balanced")]);
    assert_eq!(effective.streams_assignor_name.as_deref(), Some("highly_available"));
    assert_eq!(error_message(&[("streams.assignor.name", "balanced")]), None);
}

#[test]
fn assignor_is_available_under_each_of_its_names() {
    for listed in ["spread", "balanced", "highly_available"] {
        let mut broker = Config::default();
        broker.set("group.streams.assignors", &format!("sticky,{listed}")).unwrap().unwrap();
        for name in ["spread", "balanced", "highly_available"] {
            let setting = [("streams.assignor.name", name)];
            assert_eq!(GroupConfig::validate(&broker, &map(&setting)), Ok(()));
            let effective = GroupConfig::effective(&broker, setting);
            assert_eq!(effective.streams_assignor_name.as_deref(), Some("highly_available"));
        }
    }
}

#[test]
fn each_name_of_the_draft_sets_its_group_key() {
    for (draft, value, released) in [
        ("group.streams.session.timeout.ms", "50000", "streams.session.timeout.ms"),
        ("group.streams.heartbeat.interval.ms", "6000", "streams.heartbeat.interval.ms"),
        ("group.streams.acceptable.recovery.lag", "5", "streams.acceptable.recovery.lag"),
        ("group.streams.max.warmup.replicas", "7", "streams.num.warmup.replicas"),
        ("group.streams.num.standby.replicas", "1", "streams.num.standby.replicas"),
        ("group.streams.task.offset.interval.ms", "20000", "streams.task.offset.interval.ms"),
        ("group.streams.assignor", "highly_available", "streams.assignor.name"),
    ] {
        assert_eq!(error_message(&[(draft, value)]), None);
        assert_eq!(error_message(&[(draft, "-1")]), error_message(&[(released, "-1")]));
        assert!(error_message(&[(draft, "-1")]).is_some());
        let effective = GroupConfig::effective(&Config::default(), [(draft, value)]);
        assert_eq!(effective.text(released).flatten().as_deref(), Some(value));
    }
}

#[test]
fn assignor_list_of_the_broker_also_limits_the_name_of_the_draft() {
    let mut broker = Config::default();
    broker.set("group.streams.assignors", "sticky").unwrap().unwrap();
    let setting = [("group.streams.assignor", "balanced")];
    assert!(GroupConfig::validate(&broker, &map(&setting)).is_err());
    assert_eq!(GroupConfig::effective(&broker, setting).streams_assignor_name.as_deref(), Some("sticky"));
}
