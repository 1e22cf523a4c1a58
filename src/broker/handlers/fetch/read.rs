//! One read pass of a fetch: checks every partition, then reads the available batches.

use std::sync::Arc;

use bytes::Bytes;
use streamkeeper_base::types::{ErrorCode, Offset, TimestampMs};
use streamkeeper_log::{AbortedTxn, Bounds, PartitionLog, ReadBatches, ReadError, ReadLimit};
use streamkeeper_platform::budget::Reservation;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::fetch_response::{AbortedTransaction, EpochEndOffset, PartitionData};

use super::partition::{NoLog, Partition};
use crate::context::Context;
use crate::fetch_memory;
use crate::handlers::topics;

/// The limits that apply to the whole fetch.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) max_bytes: usize,
    /// Read only up to the last stable offset.
    pub(super) is_read_committed: bool,
    /// The current leader epoch, which is the same for all partitions.
    pub(super) leader_epoch: i32,
    /// The end of the wait for memory.
    pub(super) deadline: TimestampMs,
}

/// The result of reading one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum PartitionResult {
    /// The partition does not exist, or the client is not authorized to read it.
    Unknown(ErrorCode),
    /// The read failed.
    Failed(ErrorCode),
    /// The client's log has diverged from this one. Holds the last common epoch and its end offset in this log.
    Diverging(Bounds, i32, Offset),
    /// Zero or more batches, the aborted transactions among them (for `read_committed`), and the number of offsets by
    /// which they advance the client.
    Records(Bounds, Bytes, Vec<AbortedTxn>, i64),
}

/// The result of one read of all partitions.
pub(super) struct ReadPass {
    pub(super) results: Vec<PartitionResult>,
    /// Each partition's offsets just before it was read.
    pub(super) snapshots: Vec<Bounds>,
    /// The total size of the batches.
    pub(super) bytes: usize,
    /// Whether the fetch must not wait for more data, because of an error or a size limit.
    pub(super) is_final: bool,
    /// The memory reserved for the batches.
    pub(super) memory: Option<Reservation>,
}

#[derive(Clone)]
enum Precheck {
    Done(PartitionResult),
    /// The partition has records to read, up to this offset.
    Readable(Bounds, Offset),
}

/// Reads the available batches, within the limits and the available memory.
pub(super) async fn pass(context: &Context, partitions: &Arc<[Partition]>, limits: Limits) -> ReadPass {
    let (prechecks, snapshots): (Vec<Precheck>, Vec<Bounds>) =
        partitions.iter().map(|partition| precheck(partition, limits)).unzip();
    if prechecks.iter().all(|check| matches!(check, Precheck::Done(_))) {
        let results = prechecks.into_iter().map(Precheck::without_records).collect();
        return ReadPass::new(results, snapshots);
    }

    let bytes_to_reserve = readable_bytes_max(partitions, &prechecks).min(limits.max_bytes.max(1));
    let checks = Arc::<[Precheck]>::from(prechecks);
    let mut required_bytes = None;
    loop {
        let reserved = fetch_memory::reserve(context, bytes_to_reserve, required_bytes, limits.deadline).await;
        let Some(memory) = reserved else {
            let results = checks.iter().cloned().map(Precheck::without_records).collect();
            return ReadPass { is_final: true, ..ReadPass::new(results, snapshots) };
        };
        let limits = Limits { max_bytes: limits.max_bytes.min(memory.bytes()), ..limits };
        let at_least_one = required_bytes.is_some();
        let mut attempt = read_all(partitions, &checks, limits, at_least_one, PartitionLog::fetch_from_memory);
        if matches!(attempt, Err(Retry::NotInMemory)) {
            attempt = read_files(context, Arc::clone(partitions), Arc::clone(&checks), limits, at_least_one).await;
        }
        let read = match attempt {
            Ok(read) => read,
            Err(Retry::FirstBatchTooLarge(bytes)) => {
                required_bytes = Some(bytes);
                continue;
            }
            Err(Retry::NotInMemory) => unreachable!("a read from files needs no cache"),
        };

        let mut pass = ReadPass::new(read.results, snapshots);
        // If a limit cut the read short, waiting for more data would not help.
        pass.is_final |= read.has_more;
        pass.memory = Some(fetch_memory::settle(context, memory, pass.bytes));
        return pass;
    }
}

/// The sum of the size limits of the partitions that have data.
fn readable_bytes_max(partitions: &[Partition], checks: &[Precheck]) -> usize {
    let mut bytes = 0_usize;
    for (partition, check) in partitions.iter().zip(checks) {
        if matches!(check, Precheck::Readable(..)) {
            bytes = bytes.saturating_add(partition.params.max_bytes.max(1));
        }
    }
    bytes
}

/// Why a read must be retried differently.
enum Retry {
    NotInMemory,
    /// The first batch, of this size, exceeds the limits but must be returned anyway.
    FirstBatchTooLarge(usize),
}

/// The results of reading all partitions.
struct Read {
    results: Vec<PartitionResult>,
    /// Whether a limit left readable data unread.
    has_more: bool,
}

async fn read_files(
    context: &Context,
    partitions: Arc<[Partition]>,
    checks: Arc<[Precheck]>,
    limits: Limits,
    at_least_one: bool,
) -> Result<Read, Retry> {
    let count = partitions.len();
    let read = move || {
        let from_files = |log: &PartitionLog, offset, limit, upper| log.fetch(offset, limit, upper).map(Some);
        read_all(&partitions, &checks, limits, at_least_one, from_files)
    };
    let failed_read =
        || Ok(Read { results: vec![PartitionResult::Failed(ErrorCode::UnknownServerError); count], has_more: true });
    context.shared.read_pool.run(read).await.unwrap_or_else(failed_read)
}

/// Validates a partition's epochs and fetch offset without reading records.
fn precheck(partition: &Partition, limits: Limits) -> (Precheck, Bounds) {
    let params = &partition.params;
    let log = match &partition.log {
        Ok(log) => log,
        Err(NoLog::Unknown(error)) => {
            return (Precheck::Done(PartitionResult::Unknown(*error)), Bounds::default());
        }
        Err(NoLog::Rejected(error)) => {
            return (Precheck::Done(PartitionResult::Failed(*error)), Bounds::default());
        }
    };

    let bounds = log.bounds();
    let end = bounds.readable_end(limits.is_read_committed);
    let done = |result| (Precheck::Done(result), bounds);

    if let Err(error) = topics::check_leader_epoch(limits.leader_epoch, params.current_leader_epoch) {
        return done(PartitionResult::Failed(error));
    }
    if let Some(epoch_end) = log.end_of_leader_epoch(params.last_fetched_epoch)
        && epoch_end < params.fetch_offset
    {
        return done(PartitionResult::Diverging(bounds, params.last_fetched_epoch, epoch_end));
    }
    if params.fetch_offset >= bounds.log_start && params.fetch_offset < end {
        return (Precheck::Readable(bounds, end), bounds);
    }

    // There is nothing to read, but an empty read checks that the offset is in range and that the topic still exists.
    let empty_read = ReadLimit { max_bytes: 0, at_least_one: false, allow_partial: false };
    done(match log.read(params.fetch_offset, empty_read, end) {
        Ok(_) => PartitionResult::Records(bounds, Bytes::new(), Vec::new(), 0),
        Err(error) => error_result(partition, &error),
    })
}

impl Precheck {
    /// The partition's result if nothing is read.
    fn without_records(self) -> PartitionResult {
        match self {
            Self::Done(result) => result,
            Self::Readable(bounds, _) => PartitionResult::Records(bounds, Bytes::new(), Vec::new(), 0),
        }
    }
}

/// Reads each partition that has data, in order. `read` returns `None` if the batches are not in memory.
fn read_all(
    partitions: &[Partition],
    checks: &[Precheck],
    limits: Limits,
    at_least_one: bool,
    read: impl Fn(&PartitionLog, Offset, ReadLimit, Offset) -> Result<Option<ReadBatches>, ReadError>,
) -> Result<Read, Retry> {
    let mut remaining = limits.max_bytes;
    let mut is_first = true;
    let mut has_more = false;
    let mut results = Vec::with_capacity(partitions.len());
    for (partition, check) in partitions.iter().zip(checks) {
        let (bounds, end) = match check {
            Precheck::Readable(bounds, end) => (bounds, end),
            Precheck::Done(result) => {
                results.push(result.clone());
                continue;
            }
        };
        let Ok(log) = &partition.log else {
            results.push(PartitionResult::Failed(ErrorCode::UnknownServerError));
            continue;
        };

        // The response's first batch is returned even if it exceeds the limit. Otherwise the consumer could not make
        // progress.
        let max_bytes = partition.params.max_bytes.min(remaining);
        let limit = ReadLimit { max_bytes, at_least_one: at_least_one && is_first, allow_partial: true };
        let ReadBatches { bytes, next_offset, required_bytes } =
            match read(log, partition.params.fetch_offset, limit, *end) {
                Ok(Some(batches)) => batches,
                Ok(None) => return Err(Retry::NotInMemory),
                Err(error) => {
                    results.push(error_result(partition, &error));
                    continue;
                }
            };
        if is_first && let Some(required_bytes) = required_bytes {
            return Err(Retry::FirstBatchTooLarge(required_bytes));
        }
        has_more |= next_offset < *end;
        is_first &= bytes.is_empty();
        remaining = remaining.saturating_sub(bytes.len());

        let aborted = if limits.is_read_committed && !bytes.is_empty() {
            log.aborted_txns(partition.params.fetch_offset, next_offset)
        } else {
            Vec::new()
        };
        // Fail the read if the log start offset has just moved past the fetch offset. `aborted` may then be incomplete,
        // because the log drops the aborted transactions below its start offset.
        if limits.is_read_committed && log.bounds().log_start > partition.params.fetch_offset {
            results.push(PartitionResult::Failed(ErrorCode::OffsetOutOfRange));
        } else {
            let offset_count = next_offset.0 - partition.params.fetch_offset.0;
            results.push(PartitionResult::Records(*bounds, bytes, aborted, offset_count));
        }
    }
    Ok(Read { results, has_more })
}

fn error_result(partition: &Partition, error: &ReadError) -> PartitionResult {
    match error {
        ReadError::Deleted => PartitionResult::Unknown(partition.deleted_error()),
        ReadError::OffsetOutOfRange(_) => PartitionResult::Failed(error.code()),
        ReadError::Log(cause) => {
            if let Ok(log) = &partition.log {
                log.report(cause);
            }
            PartitionResult::Failed(error.code())
        }
    }
}

impl ReadPass {
    fn new(results: Vec<PartitionResult>, snapshots: Vec<Bounds>) -> Self {
        let is_final = results.iter().any(PartitionResult::is_fatal);
        let bytes = results.iter().fold(0usize, |sum, result| sum.saturating_add(result.bytes()));
        Self { results, snapshots, bytes, is_final, memory: None }
    }
}

impl PartitionResult {
    /// Whether the result ends the fetch immediately. A storage error does not (see [`Self::can_grow`]).
    fn is_fatal(&self) -> bool {
        matches!(self, Self::Failed(_) | Self::Diverging(..)) && !self.can_grow()
    }

    /// Whether waiting can improve the result.
    ///
    /// Clients retry immediately after a storage error, so a storage error does not end the wait. It is returned only
    /// after the full `max_wait_ms`, which also gives the disk time to recover.
    pub(super) fn can_grow(&self) -> bool {
        matches!(self, Self::Records(..) | Self::Failed(ErrorCode::KafkaStorageError))
    }

    fn bytes(&self) -> usize {
        match self {
            Self::Records(_, bytes, ..) => bytes.len(),
            Self::Unknown(_) | Self::Failed(_) | Self::Diverging(..) => 0,
        }
    }

    /// The partition's entry in the response.
    pub(super) fn into_data(self, partition: i32, is_read_committed: bool) -> PartitionData {
        match self {
            // For an unknown or unauthorized partition, Kafka leaves the aborted transactions at the schema's default,
            // an empty list.
            Self::Unknown(error) => error_data(partition, error, Some(Vec::new())),
            Self::Failed(error) => error_data(partition, error, None),
            Self::Diverging(bounds, epoch, end) => {
                let mut data =
                    Self::Records(bounds, Bytes::new(), Vec::new(), 0).into_data(partition, is_read_committed);
                data.diverging_epoch = message!(EpochEndOffset { epoch: epoch, end_offset: end.0 });
                data
            }
            Self::Records(bounds, records, aborted, _) => {
                // For `read_uncommitted`, the list of aborted transactions is null, not empty.
                let aborted = is_read_committed.then(|| aborted.iter().map(aborted_transaction).collect());
                message!(PartitionData {
                    partition_index: partition,
                    high_watermark: bounds.high_watermark.0,
                    last_stable_offset: bounds.last_stable_offset.0,
                    log_start_offset: bounds.log_start.0,
                    aborted_transactions: aborted,
                    records: Some(records),
                })
            }
        }
    }
}

fn error_data(partition: i32, error: ErrorCode, aborted: Option<Vec<AbortedTransaction>>) -> PartitionData {
    message!(PartitionData {
        partition_index: partition,
        error_code: error.code(),
        high_watermark: -1,
        last_stable_offset: -1,
        log_start_offset: -1,
        aborted_transactions: aborted,
        records: Some(Bytes::new()),
    })
}

fn aborted_transaction(aborted: &AbortedTxn) -> AbortedTransaction {
    message!(AbortedTransaction { producer_id: aborted.producer_id.0, first_offset: aborted.first_offset.0 })
}
