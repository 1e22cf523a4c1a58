//! Turns the source's committed records into batches for the target, writes them and reads them back.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem;

use bytes::Bytes;
use streamkeeper_base::types::{CollectMap, ErrorCode};
use streamkeeper_batch::{
    BatchBuilder, BatchError, BatchHeader, Compression, NewRecord, RecordIter, TimestampType, records,
};
use streamkeeper_client::admin::{Admin, Isolation, TopicPartition, all};
use streamkeeper_client::records::{BATCH_BYTES_MAX, as_produced, earliest_and_latest_offsets};
use streamkeeper_platform::progress;

use super::journal::{Journal, Producer, Step};
use super::partition::{Partition, Partitions, chain, foreign_records, truncated, verify};
use super::{on_source, on_target, start_over};
use crate::catalog::Catalog;
use crate::scan::{Fetched, FetchedBatch, Scan};
use crate::{BackupError, Copied, rejected};

/// A request carries one batch per partition, so smaller batches than this are merged.
const PASSED_BYTES_MIN: usize = 256 * 1024;
/// The maximum uncompressed size of a merged batch.
const MERGED_BYTES_MAX: usize = 1_000_000;
/// Bounds the size of a step in the journal.
const RUNS_MAX: usize = 8192;
/// An upper bound on the lengths and deltas of a record or of a header.
const OVERHEAD_BYTES: usize = 32;

/// Returns the topics that the source has deleted before they were copied.
pub(super) async fn copy(
    source: &mut Admin,
    writer: &mut Writer<'_>,
    catalog: &Catalog,
    partitions: &mut Partitions,
) -> Result<BTreeSet<String>, BackupError> {
    let cursors = partitions.iter().map(|(key, partition)| (key.clone(), partition.cursor())).collect_map();
    let mut scan = Scan::new(cursors, catalog.topic_ids(), truncated, progress::offsets("copying"));
    let mut next = scan.next(source).await;
    while let Some(round) = next.map_err(on_source)? {
        let (mut steps, mut batches) = (Vec::new(), BTreeMap::new());
        for fetched in round {
            let Some(partition) = partitions.get_mut(&fetched.partition) else { continue };
            let key = fetched.partition.clone();
            batches.insert(key, Encoder::encode(fetched, partition, writer.producer, &mut steps)?);
        }
        let written;
        (next, written) = tokio::join!(scan.next(source), writer.write(&steps, batches, partitions));
        written.map_err(on_target)?;
    }
    Ok(scan.deleted)
}

/// Batches with the offsets that they must get.
type Queue = VecDeque<(i64, Bytes)>;

/// Encodes the batches of one fetch of one partition.
struct Encoder<'a> {
    partition: &'a mut Partition,
    producer: Producer,
    steps: &'a mut Vec<Step>,
    queue: Queue,
    /// The records that are being merged, with their codec, and their offsets and last leader epoch in the source.
    merged: BatchBuilder,
    codec: Compression,
    runs: Vec<(i64, i64)>,
    epoch: i32,
}

impl<'a> Encoder<'a> {
    fn encode(
        Fetched { partition: key, from, batches }: Fetched,
        partition: &'a mut Partition,
        producer: Producer,
        steps: &'a mut Vec<Step>,
    ) -> Result<Queue, BackupError> {
        let (merged, codec) = (BatchBuilder::new(), Compression::None);
        let mut encoder =
            Self { partition, producer, steps, queue: Queue::new(), merged, codec, runs: Vec::new(), epoch: -1 };
        let mut offset = from;
        for batch in batches {
            let is_compacted = batch.header.base_offset.0 > offset || !is_whole(&batch.header);
            if is_compacted && encoder.partition.may_miss_tombstones {
                let reason = format!(
                    "the last run is older than the delete.retention.ms of {key}, so compaction may have removed a \
                     tombstone that the target needs"
                );
                return Err(start_over(&key.topic, reason));
            }
            if batch.is_visible && batch.header.record_count > 0 {
                let added = encoder.add(&batch, offset);
                added.map_err(|error| on_source(format!("cannot read {key} at offset {offset}: {error}")))?;
            }
            offset = batch.header.next_offset().0;
        }
        encoder.flush()?;
        Ok(encoder.queue)
    }

    /// Adds the records of a batch from the offset `from`.
    fn add(&mut self, FetchedBatch { header, bytes, .. }: &FetchedBatch, from: i64) -> Result<(), BatchError> {
        let bytes_max = self.partition.batch_bytes_max;
        if (PASSED_BYTES_MIN.min(bytes_max / 2)..=bytes_max).contains(&bytes.len())
            && is_whole(header)
            && header.base_offset.0 >= from
            && header.attributes.timestamp_type() == TimestampType::CreateTime
        {
            self.flush()?;
            self.runs.push((header.base_offset.0, header.record_count.into()));
            self.epoch = header.leader_epoch;
            return self.push(as_produced(bytes, self.producer, self.sequence())?);
        }

        // Records that do not compress grow a little.
        let merged_bytes_max = (bytes_max - bytes_max / 16).min(MERGED_BYTES_MAX);
        let codec = header.attributes.compression()?;
        for record in RecordIter::new(header, &records(header, bytes, BATCH_BYTES_MAX)?) {
            let record = record?;
            let offset = header.base_offset.0.saturating_add(record.offset_delta.into());
            if offset < from {
                continue;
            }
            let headers: Vec<_> = record.headers.collect();
            let len = |field: Option<&[u8]>| field.map_or(0, <[u8]>::len);
            let header_bytes: usize =
                headers.iter().map(|(name, value)| OVERHEAD_BYTES + name.len() + len(*value)).sum();
            let record_bytes = OVERHEAD_BYTES + len(record.key) + len(record.value) + header_bytes;
            let is_full = BatchHeader::LEN + self.merged.records_len() + record_bytes > merged_bytes_max;
            if is_full || codec != self.codec || self.runs.len() == RUNS_MAX {
                self.flush()?;
            }
            (self.codec, self.epoch) = (codec, header.leader_epoch);
            self.merged.push(&NewRecord {
                timestamp: record.timestamp,
                key: record.key,
                value: record.value,
                headers: &headers,
            })?;
            match self.runs.last_mut() {
                Some((first, count)) if first.saturating_add(*count) == offset => *count += 1,
                _ => self.runs.push((offset, 1)),
            }
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<(), BatchError> {
        if self.runs.is_empty() {
            return Ok(());
        }
        let (id, epoch) = self.producer;
        let batch = mem::take(&mut self.merged).compression(self.codec).producer(id, epoch, self.sequence()).build()?;
        self.push(batch.freeze())
    }

    /// Sequence numbers wrap from `i32::MAX` to 0.
    fn sequence(&self) -> i32 {
        (self.partition.last.target_end & i64::from(i32::MAX)).try_into().unwrap_or(0)
    }

    /// Queues the batch that has the records of `runs`.
    fn push(&mut self, batch: Bytes) -> Result<(), BatchError> {
        let header = BatchHeader::parse(&batch)?;
        let last = &self.partition.last;
        let step = Step {
            producer: (self.producer.0.0, self.producer.1.0),
            source_start: last.source_end,
            source_end: self.runs.last().map_or(last.source_end, |(first, count)| first.saturating_add(*count)),
            source_epoch: Some(self.epoch).filter(|epoch| *epoch >= 0),
            runs: mem::take(&mut self.runs),
            target_end: last.target_end + i64::from(header.record_count),
            checksum: chain(last.checksum, header.crc),
            max_timestamp_ms: header.max_timestamp.0,
            topic: last.topic.clone(),
            ..*last
        };
        self.queue.push_back((last.target_end, batch));
        self.partition.learn(&step);
        self.partition.last = Step { runs: Vec::new(), topic: step.topic.clone(), ..step };
        self.steps.push(step);
        Ok(())
    }
}

/// Whether the batch has a record at each of its offsets.
fn is_whole(header: &BatchHeader) -> bool {
    i64::from(header.record_count) == i64::from(header.last_offset_delta) + 1
}

pub(super) struct Writer<'a> {
    pub(super) admin: &'a mut Admin,
    pub(super) journal: &'a mut Journal,
    pub(super) producer: Producer,
    pub(super) copied: Copied,
}

impl Writer<'_> {
    async fn write(
        &mut self,
        steps: &[Step],
        mut queues: BTreeMap<TopicPartition, Queue>,
        partitions: &mut Partitions,
    ) -> Result<(), BackupError> {
        self.journal.append(self.admin, steps).await?;
        loop {
            let (mut offsets, mut batches) = (BTreeMap::new(), BTreeMap::new());
            for (key, (offset, batch)) in queues.iter_mut().filter_map(|(key, queue)| Some((key, queue.pop_front()?))) {
                self.copied.records += u64::from(BatchHeader::parse(&batch)?.record_count.unsigned_abs());
                self.copied.bytes += batch.len() as u64;
                offsets.insert(key, offset);
                batches.insert(key.clone(), batch);
            }
            if batches.is_empty() {
                break;
            }
            for (key, appended) in self.admin.append(batches).await? {
                let error = match appended {
                    // A retried batch may be acknowledged without its offset.
                    Ok(offset) if offset < 0 || offsets.get(&key) == Some(&offset) => continue,
                    Ok(_) => return Err(foreign_records(&key)),
                    Err(error) => error,
                };
                let advice = match error.code() {
                    Some(ErrorCode::MessageTooLarge) => {
                        "raise the topic's max.message.bytes on the source, and repeat this command"
                    }
                    _ => "repeat this command to continue",
                };
                return Err(rejected(&format!("{error}; {advice}")));
            }
        }
        verify(self.admin, &mut partitions.iter_mut().filter(|(key, _)| queues.contains_key(key)).collect()).await
    }

    /// Checks that the target has only the copied records, and deletes those that the source has deleted since.
    pub(super) async fn finish(&mut self, partitions: &mut Partitions, began_at_ms: i64) -> Result<(), BackupError> {
        let caught_up = |Partition { last, log, .. }: &Partition| Step {
            producer: (self.producer.0.0, self.producer.1.0),
            source_start: last.source_end,
            runs: Vec::new(),
            scanned_end: log.end,
            caught_up_at_ms: began_at_ms,
            topic: last.topic.clone(),
            ..*last
        };
        let steps: Vec<_> = partitions.values().map(caught_up).collect();
        self.journal.append(self.admin, &steps).await?;

        let keys: Vec<_> = partitions.keys().cloned().collect();
        let [starts, ends] = earliest_and_latest_offsets(self.admin, &keys, Isolation::ReadUncommitted).await?;
        for (key, partition) in partitions.iter_mut() {
            if ends.get(key) != Some(&partition.last.target_end) {
                return Err(foreign_records(key));
            }
            partition.target_start = starts.get(key).copied().unwrap_or(0);
        }
        let deleted = partitions.iter().filter_map(|(key, it)| Some((key.clone(), it.deleted_end()?))).collect_map();
        all(self.admin.delete_records(&deleted).await?)?;
        Ok(())
    }
}
