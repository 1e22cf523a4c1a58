//! `OffsetForLeaderEpoch`: returns the end offset of a leader epoch. Consumers use it to detect log truncation
//! (KIP-320).

use streamkeeper_base::types::{ErrorCode, Offset, TopicImage};
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::offset_for_leader_epoch_request::OffsetForLeaderPartition;
use streamkeeper_protocol::messages::offset_for_leader_epoch_response::{EpochEndOffset, OffsetForLeaderTopicResult};
use streamkeeper_protocol::messages::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse};

use super::topics::{self, TopicRef};
use crate::context::Context;

pub(crate) fn handle(context: &Context, request: OffsetForLeaderEpochRequest) -> OffsetForLeaderEpochResponse {
    let image = context.handle().image();
    let mut results = Vec::with_capacity(request.topics.len());
    for requested in request.topics {
        let topic = topics::find(&image, TopicRef::Name(&requested.topic));
        let mut partitions = Vec::with_capacity(requested.partitions.len());
        for partition in &requested.partitions {
            let end = topic.and_then(|topic| epoch_end_offset(context, image.leader_epoch, topic, partition));
            partitions.push(partition_result(partition.partition, end));
        }
        results.push(message!(OffsetForLeaderTopicResult { topic: requested.topic, partitions: partitions }));
    }
    message!(OffsetForLeaderEpochResponse { topics: results })
}

fn partition_result(partition: i32, end: Result<Option<(i32, Offset)>, ErrorCode>) -> EpochEndOffset {
    let mut result = message!(EpochEndOffset { partition: partition, leader_epoch: -1, end_offset: -1 });
    match end {
        Ok(Some((epoch, end_offset))) => {
            result.leader_epoch = epoch;
            result.end_offset = end_offset.0;
        }
        Ok(None) => {}
        Err(error) => result.error_code = error.code(),
    }
    result
}

/// Returns the requested epoch and its end offset, or `None` if the epoch is negative.
fn epoch_end_offset(
    context: &Context,
    current_epoch: i32,
    topic: &TopicImage,
    requested: &OffsetForLeaderPartition,
) -> Result<Option<(i32, Offset)>, ErrorCode> {
    let partition = topics::partition_of(topic, requested.partition)?;
    topics::check_leader_epoch(current_epoch, requested.current_leader_epoch)?;
    let end = context.handle().logs().get_or_empty(partition).end_of_leader_epoch(requested.leader_epoch);
    Ok(end.map(|end| (requested.leader_epoch.min(current_epoch), end)))
}

#[cfg(test)]
mod tests {
    use streamkeeper_base::types::LEADER_EPOCH_MIN;
    use streamkeeper_protocol::Response;
    use streamkeeper_protocol::messages::offset_for_leader_epoch_request::OffsetForLeaderTopic;

    use super::*;
    use crate::testing::{Fixture, partition};

    /// Sends `(partition, current leader epoch, leader epoch)` tuples and returns `(error, leader epoch, end offset)`
    /// tuples.
    fn send(fixture: &Fixture, topic: &str, partitions: &[(i32, i32, i32)]) -> Vec<(i16, i32, i64)> {
        let partitions = partitions.iter().map(|(index, current, epoch)| {
            message!(OffsetForLeaderPartition {
                partition: *index,
                current_leader_epoch: *current,
                leader_epoch: *epoch,
            })
        });
        let topic = message!(OffsetForLeaderTopic { topic: topic.into(), partitions: partitions.collect() });
        let request = message!(OffsetForLeaderEpochRequest { topics: vec![topic] });
        let response = handle(&fixture.context(4), request);
        Response::from(response.clone()).encode(4, 1).expect("the response encodes in its version");
        let partitions = response.topics[0].partitions.iter();
        partitions.map(|end| (end.error_code, end.leader_epoch, end.end_offset)).collect()
    }

    #[test]
    fn current_epoch_ends_at_the_log_end_and_a_negative_epoch_has_no_end() {
        let mut fixture = Fixture::new();
        let orders = fixture.topic("orders", 2, &[]);
        fixture.append(partition(orders, 0), &["a", "b"]);
        let requested = [(0, 0, 0), (0, -1, 0), (0, -1, -1), (1, 0, 0)];
        assert_eq!(send(&fixture, "orders", &requested), [(0, 0, 2), (0, 0, 2), (0, -1, -1), (0, 0, 0)]);
        assert_eq!(send(&fixture, "orders", &[(0, 9, 0), (4, -1, 0)]), [(75, -1, -1), (3, -1, -1)]);
        assert_eq!(send(&fixture, "missing", &[(0, -1, 0)]), [(3, -1, -1)]);
    }

    #[test]
    fn past_epoch_ends_at_the_next_rollback_or_where_this_run_began() {
        let [first, rollback, current] = [1, 5, 9].map(|run| LEADER_EPOCH_MIN + run);
        let mut fixture = Fixture::new();
        let orders = fixture.topic("orders", 2, &[]);
        fixture.append(partition(orders, 0), &["a", "b", "c"]);
        fixture.begin_leader_epoch(current, &[(partition(orders, 0), rollback, Offset(2))]);
        fixture.append(partition(orders, 0), &["d"]);
        fixture.append(partition(orders, 1), &["e"]);
        let ends = |index| {
            let requested = [first, rollback, current - 1, current, current + 1, 0, 7].map(|epoch| (index, -1, epoch));
            send(&fixture, "orders", &requested).iter().map(|(_, _, end)| *end).collect::<Vec<_>>()
        };
        assert_eq!(ends(0), [2, 3, 3, 4, 2, 4, 4], "the last two epochs are those of no run");
        assert_eq!(ends(1), [0, 0, 0, 1, 0, 1, 1]);
        assert_eq!(send(&fixture, "orders", &[(0, -1, current + 1)]), [(0, current, 2)], "a run with a fast clock");
        let requested = [(0, current, first), (0, first, first), (0, current + 1, first)];
        assert_eq!(send(&fixture, "orders", &requested), [(0, first, 2), (74, -1, -1), (75, -1, -1)]);
    }
}
