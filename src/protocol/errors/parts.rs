//! The codes in an answer that has one for each partition or topic.

use std::collections::BTreeSet;

use crate::protocol::Response;

/// Each error code that stands with a partition or topic, once. Only of the APIs for records and offsets: with others an error is
/// an ordinary answer to a question.
#[must_use]
pub fn part_errors(response: &Response) -> BTreeSet<i16> {
    let mut codes = BTreeSet::new();
    macro_rules! collect {
        ($topics:expr, $partitions:ident) => {
            codes.extend($topics.iter().flat_map(|topic| &topic.$partitions).map(|partition| partition.error_code))
        };
    }
    match response {
        Response::Produce(response) => collect!(response.responses, partition_responses),
        Response::Fetch(response) => collect!(response.responses, partitions),
        Response::ShareAcknowledge(response) => collect!(response.responses, partitions),
        Response::ShareFetch(response) => {
            let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
            codes.extend(partitions.flat_map(|partition| [partition.error_code, partition.acknowledge_error_code]));
        }
        Response::ListOffsets(response) => collect!(response.topics, partitions),
        Response::DeleteRecords(response) => collect!(response.topics, partitions),
        Response::OffsetForLeaderEpoch(response) => collect!(response.topics, partitions),
        Response::OffsetCommit(response) => collect!(response.topics, partitions),
        Response::TxnOffsetCommit(response) => collect!(response.topics, partitions),
        Response::OffsetFetch(response) => {
            collect!(response.topics, partitions);
            for group in &response.groups {
                codes.insert(group.error_code);
                collect!(group.topics, partitions);
            }
        }
        _ => {}
    }
    codes.remove(&0);
    codes
}
