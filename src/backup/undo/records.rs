//! Produces the records of a backup. Each batch keeps its codec and, where possible, its compressed bytes.

use std::collections::BTreeMap;

use streamkeeper_base::types::{Offset, ProducerEpoch, ProducerId};
use streamkeeper_batch::{BatchError, BatchHeader, Compression, add_to_sequence};
use streamkeeper_client::admin::{Admin, TopicPartition, all};
use streamkeeper_client::records::{Record, as_produced};

use super::Backup;
use super::batches::{GROWTH_DIVISOR, build, encode};
use super::capacity::BrokerSettings;
use super::survey::Survey;
use crate::console::ProgressBar;
use crate::contents::StoredTopic;
use crate::{BackupError, Progress, rejected};

/// Each request waits for an fsync, so small batches are merged up to this uncompressed size.
const MERGED_BYTES_MAX: usize = 1_000_000;

/// Produces the records that the broker's topic `name` does not have yet. Stops early if another client writes to it,
/// and then returns `false`.
pub(super) async fn produce(
    admin: &mut Admin,
    (backup, topic, survey): (&Backup, &StoredTopic, &Survey),
    name: &str,
    may_grow: bool,
) -> Result<bool, BackupError> {
    let mut progress = ProgressBar::unlimited();
    progress.begin("restoring", None);
    let bytes_max = BrokerSettings::read(admin).await?.batch_bytes_max();
    let producer = admin.init_producer().await?;
    for (index, surveyed) in survey.partitions.iter().filter(|(_, it)| it.written < it.count) {
        let partition = TopicPartition::new(name, *index);
        let mut writer = Writer { partition, producer, sequence: 0, offset: surveyed.written };
        let mut to_skip = usize::try_from(surveyed.written).unwrap_or(usize::MAX);
        let mut run = Run::default();
        let mut records = survey.reread(backup, topic, *index);
        while let Some(mut batch) = records.next_batch()? {
            if to_skip > 0 {
                to_skip -= batch.records.drain(..to_skip.min(batch.records.len())).count();
                batch.stored = None;
            }
            if batch.records.is_empty() {
                continue;
            }
            let bytes: usize = batch.records.iter().map(|(_, record)| record.size_estimate()).sum();
            if batch.codec != run.codec || run.bytes + bytes > MERGED_BYTES_MAX {
                let batches = std::mem::take(&mut run).merge(may_grow, bytes_max)?;
                if !writer.append(admin, batches).await? {
                    return Ok(false);
                }
            }
            run.codec = batch.codec;
            run.bytes += bytes;
            run.batches.push(encode(&mut batch)?);
            run.records.append(&mut batch.records);
            progress.advance(bytes as u64);
        }
        if !writer.append(admin, run.merge(may_grow, bytes_max)?).await? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Consecutive batches with the same codec.
#[derive(Default)]
struct Run {
    codec: Compression,
    batches: Vec<Vec<u8>>,
    records: Vec<(Offset, Record)>,
    /// An upper bound on the uncompressed size.
    bytes: usize,
}

impl Run {
    /// Returns one batch, unless it exceeds `bytes_max` or the separate batches take less space.
    fn merge(self, may_grow: bool, bytes_max: u64) -> Result<Vec<Vec<u8>>, BackupError> {
        if self.batches.len() < 2 {
            return Ok(self.batches);
        }
        let merged = build(self.codec, &self.records)?;
        let bytes: u64 = self.batches.iter().map(|batch| batch.len() as u64).sum();
        let growth = if may_grow { bytes / GROWTH_DIVISOR } else { 0 };
        Ok(if merged.len() as u64 <= bytes_max.min(bytes + growth) { vec![merged] } else { self.batches })
    }
}

/// An idempotent producer for one partition.
struct Writer {
    partition: TopicPartition,
    producer: (ProducerId, ProducerEpoch),
    sequence: i32,
    /// The offset that the next record must get.
    offset: i64,
}

impl Writer {
    /// Returns whether the records have got the expected offsets.
    async fn append(&mut self, admin: &mut Admin, batches: Vec<Vec<u8>>) -> Result<bool, BackupError> {
        for batch in batches {
            let stored = BatchHeader::parse(&batch)?;
            let batch = as_produced(&batch, self.producer, self.sequence)?;
            let appended = all(admin.append(BTreeMap::from([(self.partition.clone(), batch)])).await?)?;
            // A retried batch may be acknowledged without its offset.
            if appended.into_values().any(|offset| offset >= 0 && offset != self.offset) {
                return Ok(false);
            }
            self.offset += i64::from(stored.record_count);
            self.sequence = add_to_sequence(self.sequence, stored.record_count);
        }
        Ok(true)
    }
}

impl From<BatchError> for BackupError {
    fn from(error: BatchError) -> Self {
        rejected(&error)
    }
}
