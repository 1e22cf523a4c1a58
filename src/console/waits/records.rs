//! Counts the records that a `read_committed` consumer would receive. Transaction markers and aborted records are not
//! counted.

use std::collections::BTreeMap;

use streamkeeper_base::types::{MetadataImage, Offset, TopicId, TopicPartition};
use streamkeeper_batch::{BatchHeader, RecordStream};
use streamkeeper_log::{Bounds, Logs, PartitionLog};
use streamkeeper_platform::budget::in_place;

/// How much of a log is read at a time.
const READ_BYTES: usize = 1024 * 1024;
/// Counting continues up to this many records even if the wait requires fewer, so that tests get an exact total for a
/// small topic.
pub const COUNT_LIMIT_MIN: u64 = 100_000;

/// An incremental count of a topic's committed records.
#[derive(Debug, Default)]
pub struct RecordCounter {
    topic: Option<TopicId>,
    partitions: BTreeMap<i32, PartitionCount>,
}

#[derive(Clone, Copy, Debug, Default)]
struct PartitionCount {
    log_start: Offset,
    /// The offset at which counting resumes.
    next: Offset,
    records: u64,
}

impl RecordCounter {
    /// Counts the records added since the last call, stopping at `target` or `COUNT_LIMIT_MIN`, whichever is larger.
    /// Returns the total, or `None` if the topic does not exist. A total below `target` may include removed records.
    pub async fn count(&mut self, logs: &Logs, image: &MetadataImage, topic: &str, target: u64) -> Option<u64> {
        let topic = image.topic(topic)?;
        if self.topic == Some(topic.id) {
            let total = self.advance(logs, topic.id, topic.partition_count, target).await;
            if total < target {
                return Some(total);
            }
        }
        // Compaction or a restore may have removed counted records, so only a new count can reach the target.
        *self = Self { topic: Some(topic.id), partitions: BTreeMap::new() };
        Some(self.advance(logs, topic.id, topic.partition_count, target).await)
    }

    async fn advance(&mut self, logs: &Logs, topic_id: TopicId, partition_count: i32, target: u64) -> u64 {
        let limit = target.max(COUNT_LIMIT_MIN);
        let mut total = 0;
        for partition in 0..partition_count {
            let progress = self.partitions.entry(partition).or_default();
            if total < limit
                && let Some(log) = logs.get(TopicPartition { topic_id, partition })
            {
                progress.advance(&log, limit - total).await;
            }
            total = total.saturating_add(progress.records);
        }
        total
    }
}

impl PartitionCount {
    async fn advance(&mut self, log: &PartitionLog, target: u64) {
        let Bounds { log_start, last_stable_offset, .. } = log.bounds();
        if log_start != self.log_start || last_stable_offset < self.next {
            // Some of the counted records were deleted, so start over.
            *self = Self { log_start, next: log_start, records: 0 };
        }
        let counted = count(log, self.next, last_stable_offset, target).await;
        // After a read error, the next check tries again.
        if let Some((records, next)) = counted {
            self.records = self.records.saturating_add(records);
            self.next = next;
        }
    }
}

/// Whether there are records to consume at or after `from`, including those of open transactions.
/// An unreadable log, such as that of a topic being deleted, is assumed to have some.
pub(crate) async fn has_records_from(log: &PartitionLog, from: Offset) -> bool {
    let Bounds { log_start, high_watermark, .. } = log.bounds();
    let counted = count(log, from.max(log_start), high_watermark, 1).await;
    counted.is_none_or(|(records, _)| records > 0)
}

/// Counts the records in `from..to`, stopping once `target` is reached. Returns the count and the next
/// offset, or `None` if the log cannot be read.
async fn count(log: &PartitionLog, from: Offset, to: Offset, target: u64) -> Option<(u64, Offset)> {
    let mut records = 0u64;
    let mut next = from;
    let mut chunks = log.chunks(from..to, READ_BYTES);
    while records < target {
        let Some(chunk) = chunks.next().transpose().ok()? else { break };
        for batch in chunk.visible_batches() {
            records = records.saturating_add(count_in_batch(log, &batch.header, batch.bytes, from)?);
        }
        next = chunk.next_offset;
        tokio::task::yield_now().await;
    }
    Some((records, next))
}

/// Counts the records of a batch that are at or after `from`. Returns `None` if the batch cannot be read.
fn count_in_batch(log: &PartitionLog, header: &BatchHeader, batch: &[u8], from: Offset) -> Option<u64> {
    let skipped = from.0.saturating_sub(header.base_offset.0).max(0);
    let has_gaps = header.record_count <= header.last_offset_delta;
    if skipped == 0 || !has_gaps {
        return u64::try_from(i64::from(header.record_count) - skipped).ok();
    }
    in_place(true, || {
        let mut stream = RecordStream::new(header, batch, log.memory()).ok()?;
        let mut records = 0;
        while let Some(record) = stream.next(|_| {}).ok()? {
            records += u64::from(record.offset >= from);
        }
        Some(records)
    })
}
