//! A healthy client that must be served among bad neighbors. It also writes the backlog that the neighbors read.

use streamkeeper_batch::{BatchBuilder, NewRecord};
use streamkeeper_client::Client;
use streamkeeper_platform::clock::Clock;
use streamkeeper_protocol::messages::ProduceRequest;

use super::offsets::{Committer, Offsets};
use super::reader::{Isolation, end_offset, read};
use super::{WorkerError, check_error, single, topics, writer};
use crate::torture::{Neighborhood, Violation, ViolationKind, WorkloadRng};

const LARGE_RECORD_BYTES: usize = 100_000;
/// The number of large records that fill one partition of a fetch response.
const BACKLOG_RECORDS: i64 = 11;

/// A `Produce` request with one record.
pub(in crate::torture) fn produce_request(topic: &str, partition: i32, value: &[u8]) -> ProduceRequest {
    let mut batch = BatchBuilder::new();
    let record = NewRecord { timestamp: Clock::system().wall(), value: Some(value), ..NewRecord::default() };
    batch.push(&record).expect("the record is far below 2 GiB");
    writer::request(topic, None, vec![writer::encode(partition, &batch)])
}

/// Appends a record, and returns its offset.
async fn produce(broker: &mut Client, topic: &str, partition: i32, value: &[u8]) -> Result<i64, WorkerError> {
    let response = broker.call(&produce_request(topic, partition, value), 9).await?;
    let result = single(topic, single(topic, response.responses)?.partition_responses)?;
    check_error(topic, result.error_code)?;
    Ok(result.base_offset)
}

/// Creates the neighbors' topic and its backlog, or whatever a power loss has left missing of them.
pub(in crate::torture) async fn fill_backlog(broker: &mut Client, place: Neighborhood) -> Result<(), WorkerError> {
    topics::ensure(broker, place.topic, place.partitions, &[]).await?;
    for partition in 0..place.backlog_partitions {
        for _ in end_offset(broker, place.topic, partition).await?..BACKLOG_RECORDS {
            produce(broker, place.topic, partition, &vec![0; LARGE_RECORD_BYTES]).await?;
        }
    }
    Ok(())
}

/// Lists the topics, commits an offset, and writes and reads back a small and a large record.
pub(in crate::torture) async fn visit(broker: &mut Client, place: Neighborhood) -> Result<(), WorkerError> {
    let Neighborhood { topic, backlog_partitions, .. } = place;
    topics::list(broker).await?;
    Offsets::new("bystander", topic, 0..1, WorkloadRng::new(0)).commit(broker, Committer::Admin).await?;

    let partition = backlog_partitions - 1;
    for size in [10, LARGE_RECORD_BYTES] {
        let value = vec![1; size];
        let offset = produce(broker, topic, partition, &value).await?;
        let records = read(broker, topic, partition, offset, Isolation::Uncommitted).await?.unwrap_or_default();
        if records.first().and_then(|record| record.value.as_ref()) != Some(&value) {
            let detail = format!("the record of {size} bytes at offset {offset} was not read back");
            return Err(Violation::new(ViolationKind::Lost, format!("{topic}-{partition}"), detail).into());
        }
    }
    Ok(())
}
