//! Tests for partition reassignment and leader election. Expected error codes and messages were observed on Kafka
//! 4.4.0.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use streamkeeper_protocol::messages::elect_leaders_request::TopicPartitions;
use streamkeeper_protocol::messages::{AlterPartitionReassignmentsRequest, ElectLeadersRequest};

use super::*;
use crate::handlers::cluster::replicas::{alter_partition_reassignments, elect_leaders};

fn reassign(fixture: &Fixture, topic: &str, partitions: &[(i32, Option<&[i32]>)]) -> Vec<(i16, Option<String>)> {
    let partitions = partitions.iter().map(|(index, replicas)| {
        message!(ReassignablePartition { partition_index: *index, replicas: replicas.map(<[i32]>::to_vec) })
    });
    let topic = message!(ReassignableTopic { name: topic.into(), partitions: partitions.collect() });
    let request = message!(AlterPartitionReassignmentsRequest { topics: vec![topic] });
    let mut response = alter_partition_reassignments(fixture.image(), &request);
    let partitions = response.responses.remove(0).partitions.into_iter();
    partitions.map(|result| (result.error_code, result.error_message.map(|text| text.to_string()))).collect()
}

fn elect(fixture: &Fixture, election_type: i8, topic: &str, partitions: &[i32]) -> Vec<(i16, Option<String>)> {
    let topic = message!(TopicPartitions { topic: topic.into(), partitions: partitions.to_vec() });
    let request = message!(ElectLeadersRequest { election_type: election_type, topic_partitions: Some(vec![topic]) });
    let mut response = elect_leaders(fixture.image(), &request, 2);
    let partitions = response.replica_election_results.remove(0).partition_result.into_iter();
    partitions.map(|result| (result.error_code, result.error_message.map(|text| text.to_string()))).collect()
}

fn error(code: ErrorCode, text: &str) -> (i16, Option<String>) {
    (code.code(), Some(text.to_owned()))
}

#[test]
fn partition_can_only_be_reassigned_to_this_broker() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("in", 2)]);
    let no_broker = "The manual partition assignment includes broker 5, but no such broker is registered.";
    let requested: [(i32, Option<&[i32]>); 5] =
        [(0, Some(&[1])), (1, Some(&[1, 5])), (0, Some(&[])), (0, None), (7, Some(&[1]))];
    let expected = [
        (0, None),
        error(ErrorCode::InvalidReplicaAssignment, no_broker),
        error(ErrorCode::InvalidReplicaAssignment, "The manual partition assignment includes an empty replica list."),
        (ErrorCode::NoReassignmentInProgress.code(), None),
        error(ErrorCode::UnknownTopicOrPartition, "Unable to find partition in:7."),
    ];
    assert_eq!(reassign(&fixture, "in", &requested), expected);
    assert_eq!(
        reassign(&fixture, "none", &[(0, None)]),
        [error(ErrorCode::UnknownTopicOrPartition, "Unable to find a topic named none.")]
    );
}

#[test]
fn election_is_never_needed() {
    let mut fixture = Fixture::new();
    fixture.create_topics(&[("in", 2)]);
    let expected = [
        error(ErrorCode::ElectionNotNeeded, "Leader election not needed for topic partition."),
        error(ErrorCode::UnknownTopicOrPartition, "No such partition as in-9"),
    ];
    assert_eq!(elect(&fixture, 0, "in", &[1, 9]), expected);
    assert_eq!(elect(&fixture, 1, "none", &[0]), [error(ErrorCode::UnknownTopicOrPartition, "No such topic as none")]);
    assert_eq!(elect(&fixture, 5, "in", &[0]), [error(ErrorCode::InvalidRequest, "Unknown election type 5")]);

    let all = elect_leaders(fixture.image(), &message!(ElectLeadersRequest { topic_partitions: None }), 2);
    assert_eq!((all.error_code, all.replica_election_results.len()), (0, 1));
    assert!(all.replica_election_results[0].partition_result.is_empty());
}

#[test]
fn long_topic_name_with_many_partitions_gets_a_bounded_response() {
    let fixture = Fixture::new();
    let name = "x".repeat(1_000_000);
    let partitions: Vec<i32> = (0..50_000).collect();
    let elected = elect(&fixture, 0, &name, &partitions);
    let replicas: Vec<_> = partitions.iter().map(|index| (*index, None)).collect();
    for results in [elected, reassign(&fixture, &name, &replicas)] {
        let bytes: usize = results.iter().filter_map(|(_, text)| text.as_ref()).map(String::len).sum();
        assert!(
            bytes < 100_000 && results.iter().all(|(code, _)| *code == ErrorCode::UnknownTopicOrPartition.code()),
            "{bytes}"
        );
    }
}
