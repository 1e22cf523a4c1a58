//! `DescribeProducers` and `WriteTxnMarkers`, which administrators use to find and abort hanging transactions
//! (KIP-664).
//!
//! The other transaction APIs go directly to the runtime.

use streamkeeper_base::types::{ErrorCode, ProducerEpoch, ProducerId};
use streamkeeper_cluster::partitions::{self, TxnMarker};
use streamkeeper_node::work::Work;
use streamkeeper_node::{Slot, calls};
use streamkeeper_protocol::messages::describe_producers_response::{PartitionResponse, ProducerState, TopicResponse};
use streamkeeper_protocol::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use streamkeeper_protocol::messages::{
    DescribeProducersRequest, DescribeProducersResponse, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};
use streamkeeper_protocol::{ResponseMeter, TooLarge, message};

use super::per_partition::{PartitionInputs, PartitionResults};
use super::topics::{self, TopicRef};
use crate::context::Context;

const NO_SUCH_PARTITION: &str = "This server does not host this topic-partition.";

pub(crate) fn describe_producers(
    context: &Context,
    request: DescribeProducersRequest,
    slot: Slot,
) -> Work<DescribeProducersResponse> {
    let image = context.handle().image();
    let mut inputs = PartitionInputs::new();
    for topic in request.topics {
        let topic_lookup = topics::find(&image, TopicRef::Name(&topic.name))
            .map_err(|_| super::cluster::discovery::missing_topic_error(&topic.name));
        let partitions = topic.partition_indexes.iter().map(|index| {
            let partition = topic_lookup.and_then(|topic| topics::partition_of(topic, *index));
            (*index, partition)
        });
        inputs.add_topic(topic.name, partitions);
    }
    let meter = ResponseMeter::new(context.handle().config().response_bytes_max());
    inputs.submit(slot, calls::describe_producers, |results| describe_response(results, meter))
}

fn describe_response(
    results: PartitionResults<Vec<partitions::ProducerDescription>>,
    mut meter: ResponseMeter,
) -> DescribeProducersResponse {
    let topics = results.into_iter().map(|(name, partitions)| {
        let partitions = partitions.into_iter().map(|(index, outcome)| describe_partition(index, outcome, &mut meter));
        message!(TopicResponse { name: name, partitions: partitions.collect() })
    });
    message!(DescribeProducersResponse { topics: topics.collect() })
}

fn describe_partition(
    index: i32,
    outcome: Result<Vec<partitions::ProducerDescription>, ErrorCode>,
    meter: &mut ResponseMeter,
) -> PartitionResponse {
    let mut response = message!(PartitionResponse { partition_index: index, error_message: None });
    match outcome {
        Ok(producers) => {
            if let Ok(producers) = meter.collect(producers.iter().map(producer_state)) {
                response.active_producers = producers;
            } else {
                response.error_code = TooLarge::CODE.code();
                response.error_message = meter.message();
            }
        }
        Err(error) => {
            response.error_code = error.code();
            if error == ErrorCode::UnknownTopicOrPartition {
                response.error_message = Some(NO_SUCH_PARTITION.into());
            }
        }
    }
    response
}

fn producer_state(producer: &partitions::ProducerDescription) -> ProducerState {
    message!(ProducerState {
        producer_id: producer.producer_id.0,
        producer_epoch: i32::from(producer.producer_epoch.0),
        last_sequence: producer.last_sequence,
        last_timestamp: producer.last_timestamp.0,
        // The coordinator epoch is always 0. As in Kafka, a producer that has not completed a transaction yet is
        // reported with -1.
        coordinator_epoch: if producer.has_completed_txn { 0 } else { -1 },
        current_txn_start_offset: producer.txn_first_offset.map_or(-1, |offset| offset.0),
    })
}

pub(crate) fn write_markers(
    context: &Context,
    request: WriteTxnMarkersRequest,
    slot: Slot,
) -> Work<WriteTxnMarkersResponse> {
    let image = context.handle().image();
    let mut inputs = PartitionInputs::new();
    let mut markers = Vec::with_capacity(request.markers.len());
    for requested in request.markers {
        markers.push((requested.producer_id, requested.topics.len()));
        let marker = TxnMarker {
            producer_id: ProducerId(requested.producer_id),
            producer_epoch: ProducerEpoch(requested.producer_epoch),
            is_commit: requested.transaction_result,
            coordinator_epoch: requested.coordinator_epoch,
        };
        for topic in requested.topics {
            let topic_lookup = topics::find(&image, TopicRef::Name(&topic.name));
            let partitions = topic.partition_indexes.iter().map(|index| {
                let partition = topic_lookup.and_then(|topic| topics::partition_of(topic, *index));
                (*index, partition.map(|partition| (partition, marker)))
            });
            inputs.add_topic(topic.name, partitions);
        }
    }
    let write_marker = |to, (partition, marker)| calls::write_marker(to, partition, marker);
    inputs.submit(slot, write_marker, move |results| markers_response(&markers, results))
}

/// Builds the `WriteTxnMarkers` response. `markers` holds each marker's producer id and number of topics.
fn markers_response(markers: &[(i64, usize)], results: PartitionResults<()>) -> WriteTxnMarkersResponse {
    let mut topics = results.into_iter().map(|(name, partitions)| {
        let partitions = partitions.into_iter().map(|(index, outcome)| {
            let error = outcome.err().unwrap_or(ErrorCode::None);
            message!(WritableTxnMarkerPartitionResult { partition_index: index, error_code: error.code() })
        });
        message!(WritableTxnMarkerTopicResult { name: name, partitions: partitions.collect() })
    });
    let markers = markers.iter().map(|(producer_id, topic_count)| {
        let topics = topics.by_ref().take(*topic_count).collect();
        message!(WritableTxnMarkerResult { producer_id: *producer_id, topics: topics })
    });
    message!(WriteTxnMarkersResponse { markers: markers.collect() })
}

#[cfg(test)]
mod tests {
    use streamkeeper_protocol::Response;
    use streamkeeper_protocol::messages::describe_producers_request::TopicRequest;

    use super::*;
    use crate::testing::{Fixture, response_of};

    #[tokio::test]
    async fn describe_producers_distinguishes_invalid_from_unknown_topics() {
        let fixture = Fixture::new();
        let topics = ["missing", "no name", ""]
            .map(|name| message!(TopicRequest { name: name.into(), partition_indexes: vec![0] }));
        let slot = fixture.shared.handle.reserve().await.unwrap();
        let request = message!(DescribeProducersRequest { topics: topics.to_vec() });
        let response = response_of(describe_producers(&fixture.context(0), request, slot)).await;
        let Response::DescribeProducers(response) = response else { panic!() };
        let errors: Vec<_> = response.topics.iter().map(|topic| topic.partitions[0].error_code).collect();
        assert_eq!(errors, [3, 17, 17]);
    }
}
