//! Tests of key ordering, prefixes and the stable encoding.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;

fn text() -> impl Strategy<Value = String> {
    // Short ids from a small alphabet, so that one is often a prefix of another. The alphabet includes the zero byte.
    proptest::collection::vec(
        prop_oneof![Just('\0'), Just('\u{1}'), Just('a'), Just('b'), Just('é'), Just('\u{10ffff}')],
        0..4,
    )
    .prop_map(|chars| chars.into_iter().collect())
}

fn group() -> impl Strategy<Value = GroupId> {
    text().prop_map(GroupId::from)
}

/// Any kind of group record except offsets.
fn group_kind() -> impl Strategy<Value = Kind> {
    let kinds: Vec<Kind> =
        KINDS.iter().filter(|kind| kind.space == GROUPS && kind.rank < OFFSET_COMMIT.rank).copied().collect();
    proptest::sample::select(kinds)
}

/// Builds a group key. `suffix` is ignored for kinds that have one record per group.
fn group_key(kind: Kind, group: &GroupId, suffix: &str) -> Key {
    Key::Group(kind, group.clone(), Arc::from(if kind.scope == Scope::Group { "" } else { suffix }))
}

fn topic_id() -> impl Strategy<Value = TopicId> {
    prop_oneof![any::<[u8; 16]>(), (0u8..3).prop_map(|byte| [byte; 16])].prop_map(TopicId::from_bytes)
}

fn partition() -> impl Strategy<Value = TopicPartition> {
    (topic_id(), any::<i32>()).prop_map(|(topic_id, partition)| TopicPartition { topic_id, partition })
}

fn key() -> impl Strategy<Value = Key> {
    prop_oneof![
        Just(Key::Checkpoint),
        Just(Key::Cluster),
        topic_id().prop_map(Key::Topic),
        group().prop_map(Key::GroupConfig),
        any::<bool>().prop_map(|default| Key::BrokerConfig { default }),
        any::<i64>().prop_map(Key::Acl),
        text().prop_map(|user| Key::ScramCredentials(user.into())),
        any::<i64>().prop_map(Key::ClientQuota),
        Just(Key::ProducerIds),
        Just(Key::SchemaIds),
        any::<i32>().prop_map(Key::Schema),
        (text(), any::<i32>()).prop_map(|(subject, version)| Key::SubjectVersion(subject.into(), version)),
        text().prop_map(|subject| Key::SubjectConfig(subject.into())),
        text().prop_map(|id| Key::TransactionalId(TransactionalId::from(id))),
        (any::<i64>(), partition()).prop_map(|(id, partition)| Key::TransactionPartition(ProducerId(id), partition)),
        partition().prop_map(Key::LogStartOffset),
        (partition(), any::<i32>()).prop_map(|(partition, epoch)| Key::LeaderEpoch(partition, epoch)),
        (partition(), any::<i64>()).prop_map(|(partition, end)| Key::AbortedTransaction(partition, Offset(end))),
        partition().prop_map(Key::LogEndOffset),
        (group(), partition()).prop_map(|(group, partition)| Key::SharePartition(group, partition)),
        (partition(), any::<i64>()).prop_map(|(partition, id)| Key::Producer(partition, ProducerId(id))),
        (group_kind(), group(), text()).prop_map(|(kind, group, suffix)| group_key(kind, &group, &suffix)),
        (group(), text(), any::<i32>()).prop_map(|(group, topic, partition)| Key::OffsetCommit(
            group,
            TopicName::from(topic),
            partition
        )),
        (group(), text(), any::<i32>(), any::<i64>()).prop_map(|(group, topic, partition, id)| Key::PendingOffset(
            group,
            TopicName::from(topic),
            partition,
            ProducerId(id)
        )),
    ]
}

/// The expected sort order of keys, independent of the encoding. The fields are compared from top to bottom.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct Order {
    space: u8,
    group: String,
    topic_id: Option<TopicId>,
    partition: i32,
    rank: u8,
    name: String,
    number: i64,
    second_name: String,
    second_number: i64,
}

fn order(key: &Key) -> Order {
    let Kind { space, rank, .. } = key.kind();
    let base = || Order { space, rank, ..Order::default() };
    let in_partition = |at: &TopicPartition| Order { topic_id: Some(at.topic_id), partition: at.partition, ..base() };
    let in_group = |group: &GroupId, name: &str| Order { group: group.to_string(), name: name.to_owned(), ..base() };
    match key {
        Key::Checkpoint | Key::Cluster | Key::ProducerIds | Key::SchemaIds => base(),
        Key::Schema(id) => Order { number: i64::from(*id), ..base() },
        Key::SubjectVersion(subject, version) => {
            Order { name: subject.to_string(), number: i64::from(*version), ..base() }
        }
        Key::BrokerConfig { default } => Order { number: i64::from(*default), ..base() },
        Key::Topic(topic_id) => Order { name: hex::encode(topic_id.to_bytes()), ..base() },
        Key::GroupConfig(group) => Order { name: group.to_string(), ..base() },
        Key::Acl(id) | Key::ClientQuota(id) => Order { number: *id, ..base() },
        Key::ScramCredentials(text) | Key::SubjectConfig(text) => Order { name: text.to_string(), ..base() },
        Key::TransactionalId(id) => Order { name: id.to_string(), ..base() },
        Key::TransactionPartition(id, at) => Order {
            number: id.0,
            second_name: hex::encode(at.topic_id.to_bytes()),
            second_number: i64::from(at.partition),
            ..base()
        },
        Key::AbortedTransaction(at, end) => Order { number: end.0, ..in_partition(at) },
        Key::LeaderEpoch(at, epoch) => Order { number: i64::from(*epoch), ..in_partition(at) },
        Key::LogStartOffset(at) | Key::LogEndOffset(at) => in_partition(at),
        Key::Producer(at, id) => Order { number: id.0, ..in_partition(at) },
        Key::SharePartition(group, at) => Order { group: group.to_string(), ..in_partition(at) },
        Key::Group(_, group, suffix) => in_group(group, suffix),
        Key::OffsetCommit(group, topic, index) => Order { number: i64::from(*index), ..in_group(group, topic) },
        Key::PendingOffset(group, topic, index, id) => {
            Order { number: i64::from(*index), second_number: id.0, ..in_group(group, topic) }
        }
    }
}

fn belongs_to(key: &Key, id: &GroupId) -> bool {
    key.kind().space == GROUPS && order(key).group == id.as_str()
}

proptest! {
    #![proptest_config(crate::seeded!(256))]

    #[test]
    fn keys_round_trip(key in key()) {
        prop_assert_eq!(Key::decode(&key.encode()), Ok(key));
    }

    #[test]
    fn byte_order_matches_field_order(one in key(), two in key()) {
        prop_assert_eq!(one.encode().cmp(&two.encode()), order(&one).cmp(&order(&two)), "{} {}", one, two);
    }

    #[test]
    fn group_prefix_matches_exactly_the_groups_keys(key in key(), id in group()) {
        prop_assert_eq!(key.encode().starts_with(&Key::group_prefix(&id)), belongs_to(&key, &id));
    }

    #[test]
    fn share_prefix_matches_exactly_one_group_and_topic(key in key(), id in group(), topic in topic_id()) {
        let belongs = matches!(&key, Key::SharePartition(group_id, at) if *group_id == id && at.topic_id == topic);
        prop_assert_eq!(key.encode().starts_with(&Key::share_prefix(&id, topic)), belongs);
    }

    #[test]
    fn no_group_prefix_starts_with_another(one in group(), two in group()) {
        prop_assert_eq!(Key::group_prefix(&one).starts_with(&Key::group_prefix(&two)), one == two);
    }

    #[test]
    fn topic_prefix_matches_exactly_the_topics_partition_state(key in key(), id in topic_id()) {
        prop_assert_eq!(key.encode().starts_with(&Key::topic_prefix(id)), key.kind().space == PARTITIONS && order(&key).topic_id == Some(id));
    }

    #[test]
    fn transaction_prefix_matches_exactly_the_transactions_partitions(key in key(), id in any::<i64>()) {
        let belongs = matches!(key, Key::TransactionPartition(ProducerId(producer_id), _) if producer_id == id);
        prop_assert_eq!(key.encode().starts_with(&Key::transaction_prefix(ProducerId(id))), belongs);
    }

    /// Decoding never panics, and any accepted input re-encodes to the same bytes.
    #[test]
    fn arbitrary_bytes_decode_to_a_key_or_an_error(bytes in proptest::collection::vec(any::<u8>(), 0..40), key in key(), at: usize) {
        for bytes in [bytes, corrupted(&key, at)] {
            if let Ok(key) = Key::decode(&bytes) {
                prop_assert_eq!(&key.encode()[..], &bytes[..]);
            }
            prop_assert!(!Key::describe(&bytes).is_empty());
        }
    }
}

/// Encodes a key and then flips one bit or truncates it.
fn corrupted(key: &Key, at: usize) -> Vec<u8> {
    let mut bytes = key.encode().to_vec();
    let position = at % bytes.len();
    if at & (1 << 40) == 0 {
        bytes[position] ^= 1;
    } else {
        bytes.truncate(position);
    }
    bytes
}

#[test]
fn ranks_and_record_types_are_unique_and_avoid_the_reserved_space() {
    let all: Vec<_> = KINDS.iter().chain(RESERVED).collect();
    let ranks: BTreeSet<_> = all.iter().map(|kind| (kind.space, kind.rank)).collect();
    let types: BTreeSet<_> = all.iter().map(|kind| kind.record_type).collect();
    assert_eq!((ranks.len(), types.len()), (all.len(), all.len()));
    assert!(all.iter().all(|kind| kind.space != STORE));
    // Our record types start at 128. Kafka's end at 23, which leaves 24 to 127 for its future types.
    assert!(all.iter().all(|kind| kind.record_type >= 128 || kind.space == GROUPS));
}

#[test]
fn group_keys_sort_parents_before_children() {
    let group = GroupId::from("g");
    for types in [&[3, 16, 5, 6, 7, 8][..], &[17, 23, 19, 20, 21, 22, 145]] {
        let mut keys: Vec<Key> =
            types.iter().map(|record_type| self::group_key(Kind::of_type(*record_type), &group, "m")).collect();
        keys.push(Key::OffsetCommit(group.clone(), TopicName::from("t"), 0));
        assert!(keys.is_sorted_by_key(Key::encode));
    }
}

#[test]
fn unknown_kind_error_suggests_a_newer_version() {
    let newer = [Key::group_prefix(&GroupId::from("g")), Bytes::from_static(&[0x14, 1, 2])].concat();
    let error = Key::decode(&newer).unwrap_err();
    assert_eq!(error, KeyError::UnknownKind { space: GROUPS, rank: 0x14 });
    assert!(error.to_string().contains("newer version"), "{error}");
    assert_eq!(Key::describe(&newer), "0x05670000140102");
    assert_eq!(
        Key::describe(&[0xee; 65]),
        format!("0x{}…", "ee".repeat(64)),
        "a long key is truncated with an ellipsis"
    );
}

/// Pins the encoding of every kind of key, which must never change.
#[test]
#[allow(clippy::too_many_lines, reason = "two lines for each kind of key")]
fn golden_keys() {
    let group = GroupId::from("g\0x");
    let topic = TopicName::from("t");
    let topic_id = TopicId::from_bytes([0xaa; 16]);
    let partition = TopicPartition { topic_id, partition: 3 };
    let group_kinds = KINDS.iter().filter(|kind| kind.space == GROUPS && kind.rank < OFFSET_COMMIT.rank);
    let group_record_keys = group_kinds.map(|kind| group_key(*kind, &group, "m")).collect::<Vec<_>>();
    let others = [
        Key::Checkpoint,
        Key::Cluster,
        Key::Topic(topic_id),
        Key::GroupConfig(group.clone()),
        Key::BrokerConfig { default: true },
        Key::Acl(7),
        Key::ScramCredentials("u".into()),
        Key::ClientQuota(7),
        Key::ProducerIds,
        Key::TransactionalId(TransactionalId::from("x\0")),
        Key::TransactionPartition(ProducerId(1000), partition),
        Key::LogStartOffset(partition),
        Key::LogEndOffset(partition),
        Key::LeaderEpoch(partition, 7),
        Key::AbortedTransaction(partition, Offset(9)),
        Key::Producer(partition, ProducerId(1000)),
        Key::OffsetCommit(group.clone(), topic.clone(), 7),
        Key::PendingOffset(group.clone(), topic, 7, ProducerId(1000)),
        Key::SharePartition(group.clone(), partition),
        Key::SchemaIds,
        Key::Schema(7),
        Key::SubjectVersion("s".into(), 7),
        Key::SubjectConfig("s".into()),
    ];
    let keys = others.iter().chain(&group_record_keys);
    let lines = keys.map(|key| format!("{:3} {key} {}\n", key.record_type(), hex::encode(key.encode())));
    expect_test::expect![[r#"
        128 Checkpoint 0101
        129 Cluster 0201
        130 Topic(qqqqqqqqqqqqqqqqqqqqqg) 0202aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
        131 GroupConfig(group "g\0x") 0203670078
        132 BrokerConfig(default) 020401
        137 AccessControlEntry(7) 02058000000000000007
        138 UserScramCredential(user "u") 020675
        139 ClientQuota(7) 02078000000000000007
        133 ProducerIds 0301
        140 TransactionalId("x\0") 03027800
        144 TransactionPartition(producer 1000, qqqqqqqqqqqqqqqqqqqqqg-3) 030380000000000003e8aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa80000003
        134 HeadStart(qqqqqqqqqqqqqqqqqqqqqg-3) 04aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa8000000301
        135 HeadEnd(qqqqqqqqqqqqqqqqqqqqqg-3) 04aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa8000000302
        146 LeaderEpoch(qqqqqqqqqqqqqqqqqqqqqg-3, epoch 7) 04aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa800000030480000007
        142 AbortedTransaction(qqqqqqqqqqqqqqqqqqqqqg-3, up to 9) 04aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa80000003108000000000000009
        136 Producer(qqqqqqqqqqqqqqqqqqqqqg-3, producer 1000) 04aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa800000032080000000000003e8
          1 OffsetCommit(group "g\0x", "t"-7) 056700ff7800008074000080000007
        143 PendingOffset(group "g\0x", "t"-7, producer 1000) 056700ff780000817400008000000780000000000003e8
        150 SharePartition(group "g\0x", qqqqqqqqqqqqqqqqqqqqqg-3) 066700ff780000aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa8000000301
        151 SchemaIds 0701
        152 Schema(7) 070280000007
        153 SubjectVersion(subject "s", version 7) 070373000080000007
        154 SubjectConfig(subject "s") 070473
          2 GroupMetadata(group "g\0x") 056700ff78000010
          3 ConsumerGroupMetadata(group "g\0x") 056700ff78000011
         16 ConsumerGroupRegularExpression(group "g\0x", pattern "m") 056700ff780000216d
          5 ConsumerGroupMemberMetadata(group "g\0x", member "m") 056700ff780000316d
          6 ConsumerGroupTargetAssignmentMetadata(group "g\0x") 056700ff78000041
          7 ConsumerGroupTargetAssignmentMember(group "g\0x", member "m") 056700ff780000516d
          8 ConsumerGroupCurrentMemberAssignment(group "g\0x", member "m") 056700ff780000616d
         11 ShareGroupMetadata(group "g\0x") 056700ff78000012
         10 ShareGroupMemberMetadata(group "g\0x", member "m") 056700ff780000326d
         12 ShareGroupTargetAssignmentMetadata(group "g\0x") 056700ff78000042
         13 ShareGroupTargetAssignmentMember(group "g\0x", member "m") 056700ff780000526d
         14 ShareGroupCurrentMemberAssignment(group "g\0x", member "m") 056700ff780000626d
         15 ShareGroupStatePartitionMetadata(group "g\0x") 056700ff78000072
         17 StreamsGroupMetadata(group "g\0x") 056700ff78000013
         23 StreamsGroupTopology(group "g\0x") 056700ff78000023
         19 StreamsGroupMemberMetadata(group "g\0x", member "m") 056700ff780000336d
         20 StreamsGroupTargetAssignmentMetadata(group "g\0x") 056700ff78000043
         21 StreamsGroupTargetAssignmentMember(group "g\0x", member "m") 056700ff780000536d
         22 StreamsGroupCurrentMemberAssignment(group "g\0x", member "m") 056700ff780000636d
        145 StreamsGroupTopologyDescription(group "g\0x") 056700ff78000073
        147 StreamsGroupLineage(group "g\0x") 056700ff78000074
    "#]].assert_eq(&lines.collect::<String>());
}
