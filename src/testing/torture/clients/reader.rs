//! Reads a partition as a consumer does.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_batch::{BatchError, RecordIter, records, split};
use streamkeeper_client::Client;
use streamkeeper_client::records::BatchFilter;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use streamkeeper_protocol::messages::fetch_response::PartitionData;
use streamkeeper_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use streamkeeper_protocol::messages::{FetchRequest, ListOffsetsRequest};

use super::{WorkerError, check_error, single};
use crate::torture::{Violation, ViolationKind};

const FETCH_BYTES_MAX: i32 = 1 << 20;
/// The maximum decompressed size of a batch. The test clients write much smaller ones.
const BATCH_BYTES_MAX: usize = 1 << 20;
/// How long a fetch waits for records that are known to exist. It is shorter than the client's timeout.
const PATIENT_WAIT_MS: i32 = 25_000;
/// The `ListOffsets` timestamp that requests the log end offset.
const LATEST: i64 = -1;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FetchedRecord {
    pub(super) offset: i64,
    pub(super) key: Vec<u8>,
    pub(super) value: Option<Vec<u8>>,
}

/// The consumer's `isolation.level`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Isolation {
    /// `read_uncommitted`: returns all records.
    Uncommitted,
    /// `read_committed`: skips the records of aborted transactions.
    Committed,
}

/// Reads from offset `from` to the end of the partition. Returns `None` if that offset is out of range.
pub(super) async fn read(
    broker: &mut Client,
    topic: &str,
    partition: i32,
    from: i64,
    isolation: Isolation,
) -> Result<Option<Vec<FetchedRecord>>, WorkerError> {
    let location = format!("{topic}-{partition}");
    let mut fetched = Vec::new();
    let mut next = from;
    let mut is_patient = false;
    loop {
        let request_partition = message!(FetchPartition {
            partition: partition,
            current_leader_epoch: -1,
            fetch_offset: next,
            partition_max_bytes: FETCH_BYTES_MAX,
        });
        let request = message!(FetchRequest {
            max_wait_ms: if is_patient { PATIENT_WAIT_MS } else { 0 },
            min_bytes: i32::from(is_patient),
            max_bytes: FETCH_BYTES_MAX,
            session_epoch: -1,
            isolation_level: i8::from(isolation == Isolation::Committed),
            topics: vec![message!(FetchTopic { topic: topic.into(), partitions: vec![request_partition] })],
        });
        let response = broker.call(&request, 12).await?;
        check_error(&location, response.error_code)?;
        let topic_response = single(&location, response.responses)?;
        let data = single(&location, topic_response.partitions)?;
        if data.error_code == ErrorCode::OffsetOutOfRange as i16 {
            return Ok(None);
        }
        check_error(&location, data.error_code)?;
        let to_violation = |error: BatchError| {
            Violation::new(ViolationKind::UnexpectedData, &location, format!("offset {next}: {error}"))
        };
        let end = collect_records(&data, next, &mut fetched).map_err(to_violation)?;
        let has_no_more_records = end == next;
        // A busy broker may respond without the records if the fetch does not let it wait.
        let readable_end =
            if isolation == Isolation::Committed { data.last_stable_offset } else { data.high_watermark };
        is_patient = !is_patient && has_no_more_records && next < readable_end;
        if has_no_more_records && !is_patient {
            let has_open_transaction = isolation == Isolation::Committed && next != data.last_stable_offset;
            if next != data.high_watermark || has_open_transaction {
                let high_watermark = data.high_watermark;
                let stable = data.last_stable_offset;
                let detail = format!(
                    "records end before offset {next}, but the high watermark is {high_watermark} and the last \
                     stable offset is {stable}"
                );
                return Err(Violation::new(ViolationKind::UnexpectedData, location, detail).into());
            }
            return Ok(Some(fetched));
        }
        next = end;
    }
}

/// Appends the records at or after offset `from` to `fetched`, except those of aborted transactions. Returns the next
/// offset to fetch.
fn collect_records(data: &PartitionData, from: i64, fetched: &mut Vec<FetchedRecord>) -> Result<i64, BatchError> {
    let mut filter = BatchFilter::new(data);
    let mut next = from;
    let bytes = data.records.clone().unwrap_or_default();
    // Stop at the first batch that does not parse, because the last batch of a fetch response may be truncated. If the
    // batch is corrupt instead, the caller reports the missing records.
    for (header, batch) in split(&bytes).map_while(Result::ok) {
        header.check_crc(batch)?;
        if filter.accepts(&header) {
            let decompressed = records(&header, batch, BATCH_BYTES_MAX)?;
            for record in RecordIter::new(&header, &decompressed) {
                let record = record?;
                let offset = header.base_offset.0 + i64::from(record.offset_delta);
                if offset >= from {
                    let key = record.key.unwrap_or_default().to_vec();
                    fetched.push(FetchedRecord { offset, key, value: record.value.map(<[u8]>::to_vec) });
                }
            }
        }
        next = header.last_offset().0 + 1;
    }
    Ok(next)
}

/// Returns the partition's end offset.
pub(super) async fn end_offset(broker: &mut Client, topic: &str, partition: i32) -> Result<i64, WorkerError> {
    let location = format!("{topic}-{partition}");
    let request_partition = message!(ListOffsetsPartition { partition_index: partition, timestamp: LATEST });
    let topic = message!(ListOffsetsTopic { name: topic.into(), partitions: vec![request_partition] });
    let response = broker.call(&message!(ListOffsetsRequest { replica_id: -1, topics: vec![topic] }), 7).await?;
    let topic_response = single(&location, response.topics)?;
    let result = single(&location, topic_response.partitions)?;
    check_error(&location, result.error_code)?;
    Ok(result.offset)
}
