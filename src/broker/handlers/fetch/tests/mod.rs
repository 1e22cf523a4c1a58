//! Shared helpers for the Fetch tests. The expected responses were observed from Kafka 4.4.0.

mod idle;
mod polling;
mod reading;
mod sessions;

use std::time::Duration;

use streamkeeper_base::types::Offset;
use streamkeeper_batch::BatchHeader;
use streamkeeper_protocol::Response;
use streamkeeper_protocol::messages::fetch_request::{FetchPartition, FetchTopic};

use super::*;
use crate::testing::{Fixture, Setup, outcome_of, partition, response_of, settle};

/// A request for `(partition, offset)` pairs of a topic, by name. It has generous size limits and does not wait.
pub(super) fn by_name(topic: &str, partitions: &[(i32, i64)]) -> FetchRequest {
    let partitions = partitions.iter().map(|(index, offset)| {
        message!(FetchPartition { partition: *index, fetch_offset: *offset, partition_max_bytes: 1_000_000 })
    });
    let topic = message!(FetchTopic { topic: topic.into(), partitions: partitions.collect() });
    message!(FetchRequest { min_bytes: 1, max_wait_ms: 0, topics: vec![topic] })
}

/// Like `by_name`, but identifies the topic by id.
pub(super) fn by_id(topic: TopicId, partitions: &[(i32, i64)]) -> FetchRequest {
    let mut request = by_name("", partitions);
    request.topics[0].topic_id = wire_uuid(topic);
    request
}

pub(super) async fn fetch(fixture: &Fixture, version: i16, request: FetchRequest) -> FetchResponse {
    let response = response_of(start(&fixture.context(version), request)).await;
    response.encode(version, 1).expect("the response encodes in its version");
    let Response::Fetch(response) = response else { panic!() };
    *response
}

pub(super) fn partitions_of(response: &FetchResponse) -> Vec<&PartitionData> {
    response.responses.iter().flat_map(|topic| &topic.partitions).collect()
}

pub(super) fn errors_of(response: &FetchResponse) -> Vec<(i32, i16)> {
    partitions_of(response).iter().map(|data| (data.partition_index, data.error_code)).collect()
}

/// The base offsets of a partition's complete batches. A partial batch may follow them.
pub(super) fn batches_of(data: &PartitionData) -> Vec<i64> {
    let bytes = data.records.as_deref().expect("records are never null");
    let mut offsets = Vec::new();
    for (header, batch) in streamkeeper_batch::split(bytes).map_while(Result::ok) {
        header.check_crc(batch).unwrap();
        offsets.push(header.base_offset.0);
    }
    offsets
}

/// The index and batch base offsets of each partition in a response.
pub(super) fn read(response: &FetchResponse) -> Vec<(i32, Vec<i64>)> {
    partitions_of(response).iter().map(|data| (data.partition_index, batches_of(data))).collect()
}

/// A topic with two partitions. The first has three batches, with one, two and one records.
pub(super) fn fixture_with_orders(setup: Setup) -> (Fixture, TopicId) {
    let mut fixture = Fixture::with(setup);
    let orders = fixture.topic("orders", 2, &[]);
    for values in [&["a"][..], &["b", "c"], &["d"]] {
        fixture.append(partition(orders, 0), values);
    }
    (fixture, orders)
}
