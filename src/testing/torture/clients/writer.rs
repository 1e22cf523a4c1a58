//! Builds `Produce` requests for the partitions of one topic.

use streamkeeper_batch::BatchBuilder;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::ProduceRequest;
use streamkeeper_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};

pub(super) fn encode(partition: i32, batch: &BatchBuilder) -> PartitionProduceData {
    let records = batch.build().expect("a small batch").freeze();
    message!(PartitionProduceData { index: partition, records: Some(records) })
}

pub(super) fn request(topic: &str, transactional_id: Option<&str>, data: Vec<PartitionProduceData>) -> ProduceRequest {
    message!(ProduceRequest {
        transactional_id: transactional_id.map(Into::into),
        acks: -1,
        timeout_ms: 30_000,
        topic_data: vec![message!(TopicProduceData { name: topic.into(), partition_data: data })],
    })
}
