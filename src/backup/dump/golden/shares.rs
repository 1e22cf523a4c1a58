//! Golden bytes of share group values.

use streamkeeper_base::stored::Key;
use streamkeeper_base::stored::keys::Kind;
use streamkeeper_base::types::{TimestampMs, TopicPartition};
use streamkeeper_cluster::share_partitions::{RecordState, Run, SharePartitionValue};
use streamkeeper_state::coordinator::share::Partitions;
use streamkeeper_state::coordinator::share::records::*;

use super::{TOPIC, line};

#[test]
fn golden_values_of_share_groups() {
    let key = |record_type, member: &str| Key::Group(Kind::of_type(record_type), "g".into(), member.into());
    let partitions = || Partitions::from_iter([(TOPIC, 0), (TOPIC, 3)]);
    let member = ShareGroupMemberMetadataValue {
        rack_id: Some("r".to_owned()),
        client_id: "c".to_owned(),
        client_host: "/127.0.0.1".to_owned(),
        subscribed_topic_names: ["t".into()].into(),
    };
    let target = ShareGroupTargetAssignmentMetadataValue { assignment_epoch: 3, assignment_timestamp: TimestampMs(9) };
    let current = ShareGroupCurrentMemberAssignmentValue {
        member_epoch: 3,
        previous_member_epoch: 2,
        assigned_partitions: partitions(),
    };
    let states = [RecordState::Available(1), RecordState::Done, RecordState::Rejected(2), RecordState::Exhausted(5)];
    let runs = (8..).zip(states).map(|(end_offset, state)| Run { end_offset, state }).collect();
    let partition = Key::SharePartition("g".into(), TopicPartition { topic_id: TOPIC, partition: 3 });
    let lines = [
        line(&key(10, "m"), 1, &member),
        line(&key(11, ""), 1, &ShareGroupMetadataValue { epoch: 3, metadata_hash: -3 }),
        line(&key(12, ""), 1, &target),
        line(&key(13, "m"), 1, &ShareGroupTargetAssignmentMemberValue { topic_partitions: partitions() }),
        line(&key(14, "m"), 1, &current),
        line(&key(15, ""), 1, &ShareGroupStatePartitionMetadataValue { initialized_topics: partitions() }),
        line(&partition, 1, &SharePartitionValue { start_offset: 5, runs }),
    ];
    expect_test::expect![[r"
        ShareGroupMemberMetadata v1 e50a00010100000000000000010200000036010100000000000000720100000000000000630a000000000000002f3132372e302e302e3101000000000000000100000000000000743d6af9ce
        ShareGroupMetadata v1 e50b0001010000000000000001020000000c03000000fdfffffffffffffff64611fb
        ShareGroupTargetAssignmentMetadata v1 e50c0001010000000000000001020000000c030000000900000000000000b04b72e5
        ShareGroupTargetAssignmentMember v1 e50d000101000000000000000102000000280100000000000000aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa02000000000000000000000003000000a429bf39
        ShareGroupCurrentMemberAssignment v1 e50e0001010000000000000001020000003003000000020000000100000000000000aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa02000000000000000000000003000000f0467050
        ShareGroupStatePartitionMetadata v1 e50f000101000000000000000102000000280100000000000000aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa0200000000000000000000000300000060abd503
        SharePartition v1 e596000101000000000000000102000000460500000000000000040000000000000008000000000000000000000001000900000000000000010000000a000000000000000200000002000b000000000000000300000005003cf17078
    "]].assert_eq(&lines.concat());
}
