//! Reports the open transactions that stop `streamkeeper consume`. No record after the first record of an open
//! transaction can be read as committed.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use streamkeeper_batch::{BatchError, BatchHeader, RecordIter, records, split, transaction_marker_key};
use streamkeeper_client::admin::{Admin, FetchPosition, Isolation, TopicPartition, all};
use streamkeeper_client::records::{BATCH_BYTES_MAX, RecordReader, earliest_and_latest_offsets};
use tokio::time::Instant;

use super::admin_error;
use super::usage::ConsumePlan;
use crate::{ToolError, output};

/// How long a transaction may stay open without being reported. A running application nearly always has one.
const TRANSACTION_WAIT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

fn applies_to(plan: &ConsumePlan) -> bool {
    !plan.is_console && plan.isolation == Isolation::ReadCommitted
}

/// Returns the first and the end offset of each partition. Waits briefly for open transactions, and notes those that
/// remain in the reader.
pub(super) async fn bounds(
    admin: &mut Admin,
    plan: &ConsumePlan,
    partitions: &[TopicPartition],
    reader: &mut RecordReader,
) -> Result<[BTreeMap<TopicPartition, i64>; 2], ToolError> {
    let mut log_ends = BTreeMap::new();
    if applies_to(plan) {
        [_, log_ends] =
            earliest_and_latest_offsets(admin, partitions, Isolation::ReadUncommitted).await.map_err(admin_error)?;
    }
    let wait = plan.idle_timeout.map_or(TRANSACTION_WAIT, |timeout| TRANSACTION_WAIT.min(timeout / 2));
    let deadline = Instant::now() + wait;
    loop {
        let [starts, ends] =
            earliest_and_latest_offsets(admin, partitions, plan.isolation).await.map_err(admin_error)?;
        let range =
            |(partition, log_end): (&TopicPartition, &i64)| Some((partition.clone(), *ends.get(partition)?..*log_end));
        let unstable: Vec<_> = log_ends.iter().filter_map(range).collect();
        if plan.follows || Instant::now() >= deadline || unstable.iter().all(|(_, offsets)| offsets.is_empty()) {
            reader.unstable.extend(unstable);
            return Ok([starts, ends]);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Iterates over the partitions in which the reader has reached an open transaction, with their unread offsets.
fn blocked(reader: &RecordReader) -> impl Iterator<Item = (&TopicPartition, Range<i64>)> {
    reader.unstable.iter().filter_map(|(partition, offsets)| {
        let position = reader.positions.get(partition).filter(|position| offsets.contains(*position))?;
        Some((partition, *position..offsets.end))
    })
}

fn describe(partition: &TopicPartition, offset: i64) -> String {
    format!("an open transaction stops reading {partition} at offset {offset}")
}

/// Warns once about each transaction that keeps a following consumer waiting.
#[derive(Default)]
pub(super) struct Watch {
    /// When each blocked position is due to be reported, or `None` if it has been.
    due: BTreeMap<(TopicPartition, i64), Option<Instant>>,
}

impl Watch {
    pub(super) fn poll(&mut self, plan: &ConsumePlan, reader: &RecordReader) {
        if !(plan.follows && applies_to(plan)) {
            return;
        }
        let now = Instant::now();
        let mut previous = std::mem::take(&mut self.due);
        for (partition, offsets) in blocked(reader) {
            let key = (partition.clone(), offsets.start);
            let mut due = previous.remove(&key).unwrap_or(Some(now + TRANSACTION_WAIT));
            if due.take_if(|due| *due <= now).is_some() {
                output::eprint_now(format_args!("WARN {}; waiting for it to end", describe(partition, offsets.start)));
            }
            self.due.insert(key, due);
        }
    }
}

/// Reports the transactions at which the command ends. One that hides committed records is an error.
pub(super) async fn report(admin: &mut Admin, plan: &ConsumePlan, reader: &RecordReader) -> Result<(), ToolError> {
    for (partition, offsets) in blocked(reader).filter(|_| applies_to(plan)) {
        let text = describe(partition, offsets.start);
        if has_committed_records(admin, partition, offsets).await? {
            plan.omissions.report(format_args!(
                "{text}, before records that are committed; try again when it has ended, or use --isolation-level \
                 read_uncommitted"
            ));
        } else {
            output::eprint_now(format_args!("WARN {text}; no committed record follows it"));
        }
    }
    Ok(())
}

/// Whether these offsets have a record without a transaction, or of a transaction that is committed within them.
async fn has_committed_records(
    admin: &mut Admin,
    partition: &TopicPartition,
    mut offsets: Range<i64>,
) -> Result<bool, ToolError> {
    let invalid = |error: BatchError| ToolError::failed(format!("partition {partition}: {error}"));
    let mut open_producers = BTreeSet::new();
    while !offsets.is_empty() {
        let start = offsets.start;
        let position = BTreeMap::from([(partition.clone(), FetchPosition { offset: start, last_epoch: None })]);
        let fetched = admin.fetch(&position, &BTreeMap::new(), Isolation::ReadUncommitted, POLL_INTERVAL).await;
        let data = fetched.and_then(all).map_err(admin_error)?.remove(partition);
        let bytes = data.and_then(|data| data.records).unwrap_or_default();
        // The last batch may be truncated.
        for (header, batch) in
            split(&bytes).map_while(Result::ok).filter(|(header, _)| header.base_offset.0 < offsets.end)
        {
            if header.attributes.is_control() {
                if open_producers.remove(&header.producer_id.0) && is_commit(&header, batch).map_err(invalid)? {
                    return Ok(true);
                }
            } else if header.attributes.is_transactional() {
                open_producers.insert(header.producer_id.0);
            } else {
                return Ok(true);
            }
            offsets.start = header.last_offset().0 + 1;
        }
        if offsets.start == start && admin.throttle_remaining().is_zero() {
            return Err(ToolError::failed(format!(
                "{}, and the records after it cannot be read",
                describe(partition, start)
            )));
        }
    }
    Ok(false)
}

fn is_commit(header: &BatchHeader, batch: &[u8]) -> Result<bool, BatchError> {
    let decompressed = records(header, batch, BATCH_BYTES_MAX)?;
    let marker = RecordIter::new(header, &decompressed).next().transpose()?;
    Ok(marker.is_some_and(|marker| marker.key == Some(&transaction_marker_key(true)[..])))
}
