//! Golden bytes of consumer group values.

use std::collections::BTreeSet;
use std::sync::Arc;

use streamkeeper_base::stored::Key;
use streamkeeper_base::stored::keys::Kind;
use streamkeeper_base::types::{GroupId, InstanceId, TimestampMs, TopicName};
use streamkeeper_state::coordinator::consumer::records::{
    ClassicMemberMetadata, ConsumerGroupCurrentMemberAssignmentValue, ConsumerGroupMemberMetadataValue,
    ConsumerGroupMetadataValue, ConsumerGroupRegularExpressionValue, ConsumerGroupTargetAssignmentMemberValue,
    ConsumerGroupTargetAssignmentMetadataValue,
};
use streamkeeper_state::coordinator::consumer::{AssignedPartitions, Partitions};

use super::{TOPIC, line};

#[test]
fn golden_values_of_consumer_groups() {
    let group = GroupId::from("g");
    let group_key = |record_type| Key::Group(Kind::of_type(record_type), group.clone(), Arc::from(""));
    let member_key = |record_type| Key::Group(Kind::of_type(record_type), group.clone(), Arc::from("m"));
    let member = ConsumerGroupMemberMetadataValue {
        instance_id: Some(InstanceId::from("i")),
        rack_id: None,
        client_id: "c".to_owned(),
        client_host: "/127.0.0.1".to_owned(),
        subscribed_topic_names: BTreeSet::from([TopicName::from("t")]).into(),
        subscribed_topic_regex: Some("a.*".to_owned()),
        rebalance_timeout_ms: 10_000,
        server_assignor: Some("range".to_owned()),
        classic_member_metadata: Some(ClassicMemberMetadata {
            session_timeout_ms: 45_000,
            supported_protocols: vec![("range".to_owned(), vec![1, 2])],
        }),
    };
    let partitions: Partitions = [(TOPIC, 0), (TOPIC, 3)].into_iter().collect();
    let current = ConsumerGroupCurrentMemberAssignmentValue {
        member_epoch: 3,
        previous_member_epoch: 2,
        state: 1,
        assigned_partitions: AssignedPartitions::at_epoch(&partitions, 2),
        partitions_pending_revocation: AssignedPartitions::at_epoch(&[(TOPIC, 4)].into_iter().collect(), 1),
    };
    let target = ConsumerGroupTargetAssignmentMetadataValue {
        assignment_epoch: 3,
        assignment_timestamp: TimestampMs(1_700_000_000_000),
    };
    let expression = ConsumerGroupRegularExpressionValue {
        topics: BTreeSet::from([TopicName::from("ab")]).into(),
        version: 9,
        timestamp: TimestampMs(1_700_000_000_000),
    };
    let lines = [
        line(&group_key(3), 1, &ConsumerGroupMetadataValue { epoch: 3, metadata_hash: -3 }),
        line(&member_key(5), 1, &member),
        line(&group_key(6), 1, &target),
        line(&member_key(7), 1, &ConsumerGroupTargetAssignmentMemberValue { topic_partitions: partitions }),
        line(&member_key(8), 1, &current),
        line(&Key::Group(Kind::of_type(16), group.clone(), Arc::from("a.*")), 1, &expression),
    ];
    expect_test::expect![[r"
        ConsumerGroupMetadata v1 e5030001010000000000000001020000000c03000000fdffffffffffffffd8f4a993
        ConsumerGroupMemberMetadata v1 e5050001010000000000000001020000007901010000000000000069000100000000000000630a000000000000002f3132372e302e302e310100000000000000010000000000000074010300000000000000612e2a1027000001050000000000000072616e676501c8af00000100000000000000050000000000000072616e676502000000000000000102f31776b9
        ConsumerGroupTargetAssignmentMetadata v1 e5060001010000000000000001020000000c030000000068e5cf8b010000eb3c8738
        ConsumerGroupTargetAssignmentMember v1 e507000101000000000000000102000000280100000000000000aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa020000000000000000000000030000000fc8d931
        ConsumerGroupCurrentMemberAssignment v1 e508000101000000000000000102000000610300000002000000010100000000000000aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa0200000000000000000000000200000003000000020000000100000000000000aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa0100000000000000040000000100000021fa27de
        ConsumerGroupRegularExpression v1 e5100001010000000000000001020000002201000000000000000200000000000000616209000000000000000068e5cf8b0100002820172f
    "]].assert_eq(&lines.concat());
}
