//! `DeleteRecords`: advances log start offsets. The runtime replies once the new offset is durable.

use std::sync::Arc;

use streamkeeper_base::config::TopicConfig;
use streamkeeper_base::types::topic_names::is_internal;
use streamkeeper_base::types::{ErrorCode, MetadataImage, Offset, TopicImage, TopicPartition};
use streamkeeper_node::work::Work;
use streamkeeper_node::{Slot, calls};
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::delete_records_response::{
    DeleteRecordsPartitionResult, DeleteRecordsTopicResult,
};
use streamkeeper_protocol::messages::{DeleteRecordsRequest, DeleteRecordsResponse};
use streamkeeper_protocol::tags::Protection;

use super::duplicates::dedup_partitions;
use super::per_partition::{PartitionInputs, PartitionResults};
use super::topics::{self, TopicRef};
use crate::context::Context;

pub(crate) fn submit(context: &Context, request: DeleteRecordsRequest, slot: Slot) -> Work<DeleteRecordsResponse> {
    let image = context.handle().image();
    let protection = Protection::of(&request.unknown_tagged_fields);
    let mut inputs = PartitionInputs::new();
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter();
        (topic.name, partitions.map(|partition| (partition.partition_index, Offset(partition.offset))))
    });
    for (name, partitions) in dedup_partitions(topics) {
        let topic_lookup = topics::find(&image, TopicRef::Name(&name));
        let partitions = partitions.into_iter().map(|(index, offset)| {
            let validation = topic_lookup.and_then(|topic| validate_partition(context, &image, topic, index));
            (index, validation.map(|partition| (partition, offset)))
        });
        inputs.add_topic(name, partitions);
    }
    let requester = context.requester();
    let call = |to, (partition, offset)| {
        calls::advance_log_start(to, partition, offset, protection).by(Arc::clone(&requester))
    };
    inputs.submit(slot, call, build_response)
}

fn validate_partition(
    context: &Context,
    image: &MetadataImage,
    topic: &TopicImage,
    partition: i32,
) -> Result<TopicPartition, ErrorCode> {
    let partition = topics::partition_of(topic, partition)?;
    if is_internal(&topic.name) {
        return Err(ErrorCode::InvalidTopicException);
    }
    // `DeleteRecords` is not allowed on a compact-only topic, which must keep the last value of each key.
    let config = TopicConfig::from_metadata(context.handle().config(), image, topic);
    if config.is_compact() && !config.is_delete() {
        return Err(ErrorCode::PolicyViolation);
    }
    Ok(partition)
}

fn build_response(results: PartitionResults<Offset>) -> DeleteRecordsResponse {
    let topics = results.into_iter().map(|(name, partitions)| {
        let partitions = partitions.into_iter().map(|(index, outcome)| {
            let (low_watermark, error) = match outcome {
                Ok(low_watermark) => (low_watermark.0, ErrorCode::None),
                Err(error) => (-1, error),
            };
            message!(DeleteRecordsPartitionResult {
                partition_index: index,
                low_watermark: low_watermark,
                error_code: error.code(),
            })
        });
        message!(DeleteRecordsTopicResult { name: name, partitions: partitions.collect() })
    });
    message!(DeleteRecordsResponse { topics: topics.collect() })
}

#[cfg(test)]
mod tests;
