//! Golden tests that pin the encoded bytes of every stored value. Never change a released line: a value that needs
//! different fields gets a new version, a new struct and a new line.

mod access;
mod consumers;
mod registry;
mod shares;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;
use streamkeeper_base::stored::keys::Kind;
use streamkeeper_base::stored::versions::Encoded;
use streamkeeper_base::stored::{Key, envelope};
use streamkeeper_base::types::{
    GroupId, InstanceId, Lsn, MemberId, Offset, ProcessId, ProducerEpoch, ProducerId, TimestampMs, TopicId, TopicName,
    TopicPartition, TransactionalId,
};
use streamkeeper_cluster::partitions::{
    AbortedTransactionValue, LeaderEpochValue, LogEndOffsetValue, LogStartOffsetValue, ProducerStateValue,
};
use streamkeeper_protocol::mutations;
use streamkeeper_state::coordinator::OffsetCommitValue;
use streamkeeper_state::coordinator::classic::records::{GroupMetadataValue, MemberMetadata};
use streamkeeper_state::coordinator::streams::records::{
    CopartitionGroup, Endpoint, GlobalStoreDescription, NodeDescription, PreviousTopology,
    StreamsGroupCurrentMemberAssignmentValue, StreamsGroupLineageValue, StreamsGroupMemberMetadataValue,
    StreamsGroupMetadataValue, StreamsGroupTargetAssignmentMemberValue, StreamsGroupTargetAssignmentMetadataValue,
    StreamsGroupTopologyDescriptionValue, StreamsGroupTopologyValue, Subtopology, SubtopologyDescription, TopicInfo,
};
use streamkeeper_state::coordinator::streams::tasks::{ActiveTasks, AssignedTasks, TaskSet, Tasks};
use streamkeeper_state::metadata::{ClusterValue, ConfigValue, TopicValue};
use streamkeeper_state::transactions::{Producer, ProducerIdsValue, State, TransactionalIdValue};

const TOPIC: TopicId = TopicId::from_bytes([0xaa; 16]);

/// Checks that a value round-trips, and returns its golden line: record name, version and bytes in hex.
fn line<T: Serialize + DeserializeOwned + PartialEq + Debug>(key: &Key, version: u16, value: &T) -> String {
    let encoded_key = key.encode();
    let bytes = envelope::encode(&encoded_key, key.record_type(), version, Lsn(0x0102), value);
    let envelope = envelope::decode(&encoded_key, &bytes).unwrap();
    assert_eq!((envelope.record_type, envelope.version, envelope.lsn), (key.record_type(), version, Lsn(0x0102)));
    assert_eq!(&envelope.decode::<T>().unwrap(), value);
    check_mutations::<T>(&encoded_key, &bytes);
    let hex = hex::encode(&bytes);
    format!("{} v{version} {hex}\n", key.kind().name)
}

/// Checks that every mutation of an encoded value, or of its dump line, is either rejected or decodes to a value that
/// can be stored again.
fn check_mutations<T: Serialize + DeserializeOwned>(key: &[u8], bytes: &[u8]) {
    let valid = envelope::decode(key, bytes).unwrap();
    for payload in mutations::of(valid.payload, 1).take(1000) {
        let mut mutated = valid;
        mutated.payload = &payload;
        if let Ok(value) = mutated.decode::<T>() {
            let reencoded = envelope::encode(key, valid.record_type, valid.version, valid.lsn, &value);
            assert!(envelope::decode(key, &reencoded).unwrap().decode::<T>().is_ok(), "{payload:?}");
        }
    }
    // The checkpoint key does not appear in dumps.
    let Ok(line) = super::text::to_line(key, bytes) else { return };
    for line in mutations::of(line.as_bytes(), 1).take(1000) {
        if let Ok((key, value)) = super::text::from_line(&String::from_utf8_lossy(&line)) {
            assert!(streamkeeper_node::persist::read(&key, Some(&value)).is_ok(), "{}", line.escape_ascii());
        }
    }
}

fn configs(name: &str) -> BTreeMap<String, String> {
    BTreeMap::from([(name.to_owned(), "1".to_owned())])
}

fn tasks(partitions: &[i32]) -> TaskSet {
    partitions.iter().map(|partition| (Arc::from("0"), *partition)).collect()
}

fn active(partition: i32, epoch: i32) -> ActiveTasks {
    let mut active = ActiveTasks::default();
    active.insert(&Arc::from("0"), partition, epoch);
    active
}

#[test]
fn golden_values_of_metadata_partitions_and_transactions() {
    let partition = TopicPartition { topic_id: TOPIC, partition: 3 };
    let topic = TopicValue { name: TopicName::from("t"), partition_count: 4, configs: configs("segment.bytes") };
    let config = ConfigValue { configs: configs("x") };
    // The tuple in the vector is one batch: base sequence, last sequence, base offset and timestamp. Its struct is
    // private to `state::partitions`.
    let producer = (7i16, 0x0102_0304i64, Some(9i64), true, vec![(5i32, 6i32, 9i64, 8i64)]);
    let key = Key::Producer(partition, ProducerId(1)).encode();
    let bytes = envelope::encode(&key, 136, 1, Lsn(1), &producer);
    let producer: ProducerStateValue = envelope::decode(&key, &bytes).unwrap().value().unwrap();
    assert_eq!(producer.producer_epoch.0, 7);
    assert_eq!((producer.batches[0].last_sequence, producer.batches[0].base_offset), (6, Offset(9)));
    let transaction = TransactionalIdValue {
        producer: Producer { id: ProducerId(5), epoch: ProducerEpoch(2) },
        previous: Some(Producer { id: ProducerId(5), epoch: ProducerEpoch(1) }),
        timeout_ms: 60_000,
        state: State::CompleteAbort,
        started: TimestampMs(6),
        updated: TimestampMs(7),
    };
    let aborted =
        AbortedTransactionValue { producer_id: ProducerId(5), first_offset: Offset(7), last_stable_offset: Offset(8) };
    let lines = [
        line(&Key::Checkpoint, 1, &0x0102_0304_0506_0708u64),
        line(&Key::Cluster, 1, &ClusterValue { leader_epoch: 0x0102_0304 }),
        line(&Key::Topic(TOPIC), 1, &topic),
        line(&Key::GroupConfig(GroupId::from("g")), 1, &config),
        line(&Key::BrokerConfig { default: true }, 1, &config),
        line(&Key::ProducerIds, 1, &ProducerIdsValue { reserved_below: ProducerId(1000) }),
        line(&Key::TransactionalId(TransactionalId::from("t")), 1, &transaction),
        line(&Key::TransactionPartition(ProducerId(5), partition), 1, &()),
        line(&Key::AbortedTransaction(partition, Offset(9)), 1, &aborted),
        line(&Key::LogStartOffset(partition), 1, &LogStartOffsetValue { log_start: Offset(5) }),
        line(&Key::LogEndOffset(partition), 1, &LogEndOffsetValue { next_offset: Offset(6) }),
        line(&Key::LeaderEpoch(partition, 7), 1, &LeaderEpochValue { start_offset: Offset(8) }),
        line(&Key::Producer(partition, ProducerId(1)), 1, &producer),
    ];
    expect_test::expect![[r"
        Checkpoint v1 e580000101000000000000000102000000080807060504030201bb818fb0
        Cluster v1 e58100010100000000000000010200000004040302016cfa1e62
        Topic v1 e582000101000000000000000102000000330100000000000000740400000001000000000000000d000000000000007365676d656e742e6279746573010000000000000031e8c2f14d
        GroupConfig v1 e5830001010000000000000001020000001a01000000000000000100000000000000780100000000000000317f9465a7
        BrokerConfig v1 e5840001010000000000000001020000001a01000000000000000100000000000000780100000000000000311d933139
        ProducerIds v1 e58500010100000000000000010200000008e8030000000000001f4ff31b
        TransactionalId v1 e58c0001010000000000000001020000002d05000000000000000200010500000000000000010060ea00000300000006000000000000000700000000000000bd3eb9f0
        TransactionPartition v1 e59000010100000000000000010200000000eb2cc4a8
        AbortedTransaction v1 e58e000101000000000000000102000000180500000000000000070000000000000008000000000000006694af1b
        HeadStart v1 e586000101000000000000000102000000080500000000000000b3497968
        HeadEnd v1 e587000101000000000000000102000000080600000000000000a47a827c
        LeaderEpoch v1 e59200010100000000000000010200000008080000000000000068ba85b8
        Producer v1 e5880001010000000000000001020000003407000403020100000000010900000000000000010100000000000000050000000600000009000000000000000800000000000000f7ed0b38
    "]].assert_eq(&lines.concat());
}

#[test]
fn golden_values_of_groups() {
    let group_key = |record_type| Key::Group(Kind::of_type(record_type), "g".into(), Arc::from(""));
    let member_key = |record_type| Key::Group(Kind::of_type(record_type), "g".into(), Arc::from("m"));
    let metadata = StreamsGroupMetadataValue {
        epoch: 2,
        metadata_hash: -3,
        validated_topology_epoch: 0,
        last_assignment_configs: configs("num.standby.replicas"),
        stored_description_topology_epoch: -1,
        failed_description_topology_epoch: -1,
    };
    let member_metadata = StreamsGroupMemberMetadataValue {
        instance_id: Some(InstanceId::from("i")),
        rack_id: None,
        client_id: "c".to_owned(),
        client_host: "/127.0.0.1".to_owned(),
        rebalance_timeout_ms: 10_000,
        topology_epoch: 0,
        topology_id: Some("t".to_owned()),
        process_id: ProcessId::from("p"),
        user_endpoint: Some(Endpoint { host: "h".to_owned(), port: 8080 }),
        client_tags: configs("zone"),
    };
    let target = StreamsGroupTargetAssignmentMetadataValue {
        assignment_epoch: 2,
        assignment_timestamp: TimestampMs(1_700_000_000_000),
    };
    let target_member = StreamsGroupTargetAssignmentMemberValue {
        tasks: Tasks { active: tasks(&[0, 1]), standby: tasks(&[2]), warmup: TaskSet::default() },
    };
    let current = StreamsGroupCurrentMemberAssignmentValue {
        member_epoch: 2,
        previous_member_epoch: 1,
        state: 2,
        assigned: AssignedTasks { active: active(0, 2), standby: tasks(&[2]), warmup: tasks(&[3]) },
        active_pending_revocation: active(1, 1),
        standby_pending_revocation: TaskSet::default(),
        warmup_pending_revocation: TaskSet::default(),
    };
    let offset = OffsetCommitValue {
        offset: 42,
        leader_epoch: -1,
        metadata: "note".to_owned(),
        commit_timestamp: TimestampMs(1_700_000_000_000),
        expire_timestamp: Some(TimestampMs(5)),
        topic_id: TOPIC,
        sent: None,
    };
    let pending = OffsetCommitValue { sent: Some(Lsn(9)), ..offset.clone() };
    let lines = [
        line(&group_key(17), 1, &metadata),
        line(&group_key(23), 1, &topology()),
        line(&member_key(19), 1, &member_metadata),
        line(&group_key(20), 1, &target),
        line(&member_key(21), 1, &target_member),
        line(&member_key(22), 1, &current),
        line(&group_key(145), 1, &topology_description()),
        line(&Key::OffsetCommit("g".into(), TopicName::from("t"), 7), 1, &offset),
        line(&Key::PendingOffset("g".into(), TopicName::from("t"), 7, ProducerId(5)), 1, &pending),
    ];
    expect_test::expect![[r"
        StreamsGroupMetadata v1 e5110001010000000000000001020000004502000000fdffffffffffffff00000000010000000000000014000000000000006e756d2e7374616e6462792e7265706c69636173010000000000000031fffffffffffffffff6c7bb14
        StreamsGroupTopology v1 e517000101000000000000000102000001190100000001010000000000000074010000000000000001000000000000003001000000000000000200000000000000696e01000000000000000300000000000000782e2a01000000000000000200000000000000783101000000000000000200000000000000636c03000000010001000000000000000e00000000000000636c65616e75702e706f6c6963790700000000000000636f6d70616374010000000000000003000000000000006f757401000000000000000200000000000000727003000000010001000000000000000e00000000000000636c65616e75702e706f6c6963790700000000000000636f6d7061637401000000000000000100000000000000000001000000000000000000010000000000000000005dfbd170
        StreamsGroupMemberMetadata v1 e5130001010000000000000001020000006a01010000000000000069000100000000000000630a000000000000002f3132372e302e302e3110270000000000000101000000000000007401000000000000007001010000000000000068901f010000000000000004000000000000007a6f6e65010000000000000031edfae503
        StreamsGroupTargetAssignmentMetadata v1 e5140001010000000000000001020000000c020000000068e5cf8b0100008a0237a6
        StreamsGroupTargetAssignmentMember v1 e5150001010000000000000001020000004601000000000000000100000000000000300200000000000000000000000100000001000000000000000100000000000000300100000000000000020000000000000000000000f88c66c7
        StreamsGroupCurrentMemberAssignment v1 e516000101000000000000000102000000950200000001000000020100000000000000010000000000000030010000000000000000000000020000000100000000000000010000000000000030010000000000000002000000010000000000000001000000000000003001000000000000000300000001000000000000000100000000000000300100000000000000010000000100000000000000000000000000000000000000db0fad82
        StreamsGroupTopologyDescription v1 e5910001010000000000000001020000011801000000000000000100000000000000300100000000000000040000000000000073696e6b0301000000000000000200000000000000696e0103000000000000006f75740100000000000000010000000000000073010000000000000004000000000000006e65787401000000000000000600000000000000736f757263650101000000000000000200000000000000696e0103000000000000006f75740100000000000000010000000000000073010000000000000004000000000000006e657874090000000000000070726f636573736f720201000000000000000200000000000000696e0103000000000000006f75740100000000000000010000000000000073010000000000000004000000000000006e65787498654526
        OffsetCommit v1 e5010001010000000000000001020000003a2a00000000000000ffffffff04000000000000006e6f74650068e5cf8b010000010500000000000000aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa00a54717cb
        PendingOffset v1 e58f000101000000000000000102000000422a00000000000000ffffffff04000000000000006e6f74650068e5cf8b010000010500000000000000aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa010900000000000000e8f63924
    "]].assert_eq(&lines.concat());
}

#[test]
fn golden_value_of_a_lineage() {
    let lineage = StreamsGroupLineageValue {
        emptied_topics: ["t".into()].into(),
        processes: [("p".into(), 7)].into(),
        knows_all_processes: true,
        is_topology_imported: false,
        change_count: 2,
        previous_topology: Some(PreviousTopology { checksum: 3, offsets_checksum: 4 }),
    };
    expect_test::expect![[r"
        StreamsGroupLineage v1 e5930001010000000000000001020000003501000000000000000100000000000000740100000000000000010000000000000070070000000100020000000103000000040000002d6ad3c2
    "]].assert_eq(&line(&Key::Group(Kind::of_type(147), "g".into(), Arc::from("")), 1, &lineage));
}

fn topology_description() -> StreamsGroupTopologyDescriptionValue {
    let node = |name: &str, node_type| NodeDescription {
        name: name.to_owned(),
        node_type,
        source_topics: vec!["in".to_owned()],
        sink_topic: Some("out".to_owned()),
        stores: vec!["s".to_owned()],
        successors: vec!["next".to_owned()],
    };
    StreamsGroupTopologyDescriptionValue {
        subtopologies: vec![SubtopologyDescription { subtopology_id: "0".to_owned(), nodes: vec![node("sink", 3)] }],
        global_stores: vec![GlobalStoreDescription { source: node("source", 1), processor: node("processor", 2) }],
    }
}

fn topology() -> StreamsGroupTopologyValue {
    let info = |name: &str| TopicInfo {
        name: TopicName::from(name),
        partitions: 3,
        replication_factor: 1,
        topic_configs: vec![("cleanup.policy".to_owned(), "compact".to_owned())],
    };
    StreamsGroupTopologyValue {
        epoch: 1,
        topology_id: Some("t".to_owned()),
        subtopologies: vec![Subtopology {
            subtopology_id: Arc::from("0"),
            source_topics: vec![TopicName::from("in")],
            source_topic_regex: vec!["x.*".to_owned()],
            matched_topics: vec![TopicName::from("x1")],
            state_changelog_topics: vec![info("cl")],
            repartition_sink_topics: vec![TopicName::from("out")],
            repartition_source_topics: vec![info("rp")],
            copartition_groups: vec![CopartitionGroup {
                source_topics: vec![0],
                source_topic_regex: vec![0],
                repartition_source_topics: vec![0],
            }],
        }],
    }
}

#[test]
fn golden_value_of_classic_groups() {
    let member = MemberMetadata {
        member_id: MemberId::from("m"),
        group_instance_id: Some(InstanceId::from("i")),
        client_id: "c".to_owned(),
        client_host: "/127.0.0.1".to_owned(),
        rebalance_timeout: 300_000,
        session_timeout: 45_000,
        supported_protocols: vec![("range".to_owned(), vec![0, 3, 255])],
        assignment: vec![1, 2],
    };
    let metadata = GroupMetadataValue {
        protocol_type: "consumer".to_owned(),
        generation: 4,
        protocol: Some("range".to_owned()),
        leader: Some(MemberId::from("m")),
        current_state_timestamp: TimestampMs(1_700_000_000_000),
        members: vec![member],
    };
    let key = Key::Group(Kind::of_type(2), "g".into(), Arc::from(""));
    expect_test::expect![[r"
        GroupMetadata v1 e5020001010000000000000001020000009c0800000000000000636f6e73756d65720400000001050000000000000072616e67650101000000000000006d0068e5cf8b010000010000000000000001000000000000006d010100000000000000690100000000000000630a000000000000002f3132372e302e302e31e0930400c8af00000100000000000000050000000000000072616e676503000000000000000003ff02000000000000000102ce6dc421
    "]].assert_eq(&line(&key, 1, &metadata));
    expect_test::expect![[r#"
        {
          "protocolType": "consumer",
          "generation": 4,
          "protocol": "range",
          "leader": "m",
          "currentStateTimestamp": 1700000000000,
          "members": [
            {
              "memberId": "m",
              "groupInstanceId": "i",
              "clientId": "c",
              "clientHost": "/127.0.0.1",
              "rebalanceTimeout": 300000,
              "sessionTimeout": 45000,
              "supportedProtocols": [
                [
                  "range",
                  "AAP_"
                ]
              ],
              "assignment": "AQI"
            }
          ]
        }"#]]
    .assert_eq(&serde_json::to_string_pretty(&metadata).unwrap());
}
