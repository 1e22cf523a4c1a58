//! Tests that loading the stored records reproduces the live metadata image, in any key order.

use proptest::prelude::*;
use streamkeeper_base::types::CollectMap;

use super::*;

fn topic(id: u8, name: &str, partition_count: i32) -> Record {
    let value = TopicValue { name: name.into(), partition_count, configs: BTreeMap::new() };
    Record::Topic { topic_id: TopicId::from_bytes([id; 16]), value: Some(value) }
}

fn tombstone(id: u8) -> Record {
    Record::Topic { topic_id: TopicId::from_bytes([id; 16]), value: None }
}

fn replayed<'a>(records: impl IntoIterator<Item = &'a Record>) -> ClusterMetadata {
    let mut metadata = ClusterMetadata::default();
    let mut lsn = Lsn(0);
    for record in records {
        lsn = lsn.next();
        metadata.replay(lsn, record);
    }
    metadata
}

/// Formats an image without its LSN and version counter, which depend on the number of changes.
fn contents(metadata: &ClusterMetadata) -> String {
    let image = metadata.image();
    let MetadataImage { topics, topics_by_id, group_configs, broker_configs, .. } = &**image;
    let configs = (&image.node_configs, &image.cluster_configs, broker_configs);
    let epoch = image.leader_epoch;
    assert_eq!(metadata.total_partitions, topics.values().map(|topic| i64::from(topic.partition_count)).sum::<i64>());
    format!("{epoch} {topics:#?} {topics_by_id:#?} {group_configs:#?} {configs:#?} {:#?}", metadata.collisions)
}

#[test]
fn topics_version_changes_only_with_topics_and_partition_counts() {
    let mut fixture = Fixture::new();
    let mut version = fixture.image().topics_version;
    let mut version_changed = |f: &Fixture| {
        let changed = f.image().topics_version != version;
        version = f.image().topics_version;
        changed
    };
    fixture.create_topics(&[("a", 1)]);
    assert!(version_changed(&fixture), "a new topic");
    fixture.set(TOPIC, "a", "retention.ms", "5");
    assert!(!version_changed(&fixture), "a topic config");
    fixture.set(GROUP, "g", "streams.num.standby.replicas", "1");
    assert!(!version_changed(&fixture), "a group's config");
    let id = fixture.topic_id("a");
    fixture.replay(vec![Record::Topic {
        topic_id: id,
        value: Some(TopicValue { name: "a".into(), partition_count: 2, configs: BTreeMap::new() }),
    }]);
    assert!(version_changed(&fixture), "an added partition");
    fixture.replay(vec![Record::Topic { topic_id: id, value: None }]);
    assert!(version_changed(&fixture), "a deleted topic");
}

#[test]
fn image_has_lsn_of_last_change_and_older_images_are_immutable() {
    let mut fixture = Fixture::new();
    let before = Arc::clone(fixture.metadata.image());
    fixture.create_topics(&[("a", 1)]);
    assert_eq!(fixture.image().lsn, fixture.lsn);
    assert!(before.topics.is_empty());
    fixture.metadata.replay(Lsn(1), &tombstone(9));
    assert_eq!(fixture.image().lsn, fixture.lsn, "the LSN never decreases");
}

#[test]
fn tombstones_for_unknown_keys_are_ignored() {
    let records = [
        tombstone(1),
        Record::GroupConfig { group: "g".into(), value: None },
        Record::BrokerConfig { default: true, value: None },
        Record::BrokerConfig { default: false, value: None },
    ];
    assert_eq!(contents(&replayed(&records)), contents(&ClusterMetadata::default()));
}

#[test]
fn recreated_topic_wins_regardless_of_tombstone_order() {
    let expected = contents(&replayed(&[topic(2, "a.b", 3)]));
    assert_eq!(contents(&replayed(&[topic(1, "a.b", 1), tombstone(1), topic(2, "a.b", 3)])), expected);
    assert_eq!(contents(&replayed(&[topic(1, "a.b", 1), topic(2, "a.b", 3), tombstone(1)])), expected);
}

#[test]
fn a_group_with_an_empty_value_has_no_configs() {
    let empty = Record::GroupConfig { group: "g".into(), value: Some(ConfigValue::default()) };
    assert_eq!(contents(&replayed(&[empty])), contents(&ClusterMetadata::default()));
}

/// One randomly generated input.
#[derive(Clone, Debug)]
enum Step {
    CreateTopic { name: String, count: i32, policy: Option<&'static str> },
    DeleteTopic { name: String },
    CreatePartitions { name: String, count: i32 },
    AlterConfig { kind: i8, name: String, key: &'static str, value: Option<&'static str> },
    CreateInternal { name: String, count: i32 },
    AutoCreate { name: String },
    BeginLeaderEpoch,
}

fn step() -> impl Strategy<Value = Step> {
    let name =
        || prop::sample::select(vec!["a", "b", "a.b", "a_b", "bad/name", "__consumer_offsets"]).prop_map(str::to_owned);
    let topic_key = prop::sample::select(vec![
        ("retention.ms", Some("5")),
        ("retention.ms", None),
        ("cleanup.policy", Some("compact")),
        ("cleanup.policy", Some("maybe")),
    ]);
    let group_key = prop::sample::select(vec![
        ("streams.num.standby.replicas", Some("1")),
        ("streams.num.standby.replicas", None),
        ("streams.session.timeout.ms", Some("50000")),
        ("nonsense", Some("1")),
    ]);
    let broker_key = prop::sample::select(vec![
        ("max.connections", Some("5")),
        ("max.connections", None),
        ("log.retention.ms", Some("7")),
        ("num.partitions", Some("7")),
    ]);
    let broker = prop::sample::select(vec!["", "1", "2"]).prop_map(str::to_owned);
    let policy = prop::option::of(prop::sample::select(vec!["compact", "delete", "maybe"]));
    prop_oneof![
        (name(), -2..4, policy).prop_map(|(name, count, policy)| Step::CreateTopic { name, count, policy }),
        name().prop_map(|name| Step::DeleteTopic { name }),
        (name(), -1..6).prop_map(|(name, count)| Step::CreatePartitions { name, count }),
        (name(), topic_key).prop_map(|(name, (key, value))| Step::AlterConfig { kind: TOPIC, name, key, value }),
        (name(), group_key).prop_map(|(name, (key, value))| Step::AlterConfig { kind: GROUP, name, key, value }),
        (broker, broker_key).prop_map(|(name, (key, value))| Step::AlterConfig { kind: BROKER, name, key, value }),
        (name(), 0..4).prop_map(|(name, count)| Step::CreateInternal { name, count }),
        name().prop_map(|name| Step::AutoCreate { name }),
        Just(Step::BeginLeaderEpoch),
    ]
}

fn input(step: &Step) -> Input {
    match step {
        Step::CreateTopic { name, count, policy } => {
            let policy: Vec<(&str, &str)> = policy.iter().map(|policy| ("cleanup.policy", *policy)).collect();
            let topics = vec![new_topic(name, *count, &policy)];
            Input::CreateTopics(request_context(7, message!(CreateTopicsRequest { topics: topics })))
        }
        Step::DeleteTopic { name } => {
            let names = vec![name.as_str().into()];
            Input::DeleteTopics(request_context(5, message!(DeleteTopicsRequest { topic_names: names })))
        }
        Step::CreatePartitions { name, count } => {
            use streamkeeper_protocol::messages::create_partitions_request::CreatePartitionsTopic;
            let topic =
                message!(CreatePartitionsTopic { name: name.as_str().into(), count: *count, assignments: None });
            Input::CreatePartitions(request_context(3, message!(CreatePartitionsRequest { topics: vec![topic] })))
        }
        Step::AlterConfig { kind, name, key, value } => {
            let change = change(key, i8::from(value.is_none()), *value);
            let resources = vec![resource(*kind, name, &[change])];
            Input::IncrementalAlterConfigs(request_context(
                1,
                message!(IncrementalAlterConfigsRequest { resources: resources }),
            ))
        }
        Step::CreateInternal { name, count } => {
            let topic = TopicSpec {
                name: name.as_str().into(),
                partition_count: *count,
                replication_factor: -1,
                configs: Vec::new(),
            };
            Input::CreateInternalTopics { group: "app".into(), topics: vec![topic] }
        }
        Step::AutoCreate { name } => Input::AutoCreateTopics { to: ReplyTo(1), topics: vec![name.as_str().into()] },
        Step::BeginLeaderEpoch => Input::BeginLeaderEpoch { last_seen: 0, is_rollback: false },
    }
}

/// The records that loading would replay: the latest of each key, in key order.
fn compacted(history: &[Record]) -> Vec<Record> {
    let key = |record: &Record| match record {
        Record::Cluster { .. } => (0, Vec::new()),
        Record::Topic { topic_id, .. } => (1, topic_id.to_bytes().to_vec()),
        Record::GroupConfig { group, .. } => (2, group.as_bytes().to_vec()),
        Record::BrokerConfig { default, .. } => (3, vec![u8::from(*default)]),
    };
    let is_tombstone = |record: &Record| {
        matches!(
            record,
            Record::Topic { value: None, .. }
                | Record::GroupConfig { value: None, .. }
                | Record::BrokerConfig { value: None, .. }
        )
    };
    let last: BTreeMap<_, &Record> = history.iter().map(|record| (key(record), record)).collect_map();
    last.into_values().filter(|record| !is_tombstone(record)).cloned().collect()
}

proptest! {
    #![proptest_config(streamkeeper_base::seeded!(200))]

    /// After any sequence of requests, a reload yields the live state, and every response can be encoded.
    #[test]
    fn reload_matches_live_state(steps in prop::collection::vec(step(), 0..40)) {
        let mut fixture = Fixture::new();
        for step in &steps {
            let (response, _) = fixture.decide(input(step));
            if let Some(response) = response {
                let version = match response { Response::DeleteTopics(_) => 5, _ => response.api().served().1 };
                prop_assert!(response.encode(version, 1).is_ok(), "{response:?}");
            }
        }
        let loaded_records = compacted(&fixture.history);
        prop_assert_eq!(contents(&replayed(&loaded_records)), contents(&fixture.metadata));
        // Simulate a checkpoint halfway: load the state stored up to that point, then replay the remaining records.
        let checkpoint = fixture.history.len() / 2;
        let (stored, suffix) = fixture.history.split_at(checkpoint);
        let overlaid: Vec<Record> = compacted(stored).into_iter().chain(suffix.iter().cloned()).collect();
        prop_assert_eq!(contents(&replayed(&overlaid)), contents(&fixture.metadata));
        let names: Vec<&TopicName> = fixture.metadata.image().topics.keys().collect();
        for (index, name) in names.iter().enumerate() {
            let collides = |other: &&&TopicName| names::collision_key(other).is_some() && names::collision_key(other) == names::collision_key(name);
            prop_assert!(names.iter().skip(index + 1).find(collides).is_none(), "{name} collides");
        }
    }
}
