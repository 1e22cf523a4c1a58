//! The progress of an export, as a topic on the target. Each record is a [`Step`] in JSON.
//!
//! A record's key is the offset at which its writer has expected it. If two runs write at once, their records get other
//! offsets. Such a record counts for nothing, and its writer stops before it sends the batch.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use indicatif::ProgressBar;
use serde::{Deserialize, Serialize};
use streamkeeper_base::types::{ClusterId, ProducerEpoch, ProducerId, TopicId};
use streamkeeper_batch::{BatchBuilder, NewRecord, RecordIter, add_to_sequence, records};
use streamkeeper_client::admin::{Admin, Isolation, TopicPartition, all};
use streamkeeper_client::records::{BATCH_BYTES_MAX, earliest_and_latest_offsets};
use streamkeeper_platform::clock::Clock;

use crate::catalog::{EXPORT_JOURNAL_PREFIX, Log};
use crate::scan::{Cursor, Scan};
use crate::{BackupError, rejected};

/// A batch ends with the record that exceeds this size.
const BATCH_BYTES: usize = 512 * 1024;

pub(super) type Producer = (ProducerId, ProducerEpoch);

/// One batch for the target. A step without records notes that the partition is verified and has caught up.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Step {
    pub(super) topic: String,
    pub(super) partition: i32,
    pub(super) source_id: TopicId,
    pub(super) target_id: TopicId,
    /// The id and the epoch of the batch's producer.
    pub(super) producer: (i64, i16),
    /// The source's offsets from the end of the previous step to the end of this one.
    pub(super) source_start: i64,
    pub(super) source_end: i64,
    /// The source's leader epoch at the end.
    pub(super) source_epoch: Option<i32>,
    /// The source's offsets of the records, as pairs of a first offset and a count.
    pub(super) runs: Vec<(i64, i64)>,
    pub(super) target_end: i64,
    /// The target's offset up to which the batches have been read back.
    pub(super) verified_end: i64,
    /// The checksum of the checksums of the batches from `verified_end` to `target_end`.
    pub(super) checksum: u32,
    pub(super) max_timestamp_ms: i64,
    /// The source's end when the copy last caught up. Markers and aborted records can put it after `source_end`.
    pub(super) scanned_end: i64,
    /// When the copy began, or last caught up with the source.
    pub(super) caught_up_at_ms: i64,
}

impl Step {
    /// The target's offset of the first record at or after this offset of the source.
    pub(super) fn translate(&self, offset: i64) -> i64 {
        let later =
            |(first, count): &(i64, i64)| first.saturating_add(*count).saturating_sub(offset).min(*count).max(0);
        self.runs.iter().map(later).fold(self.target_end, i64::saturating_sub)
    }
}

pub(super) struct Journal {
    partition: TopicPartition,
    end: i64,
    /// The producer of the copied batches, if there was an earlier run.
    copier: Option<Producer>,
    /// This run's producer of the journal, and its next sequence number.
    writer: (Producer, i32),
    /// The topics of earlier runs that the target still has.
    pub(super) topics: BTreeSet<String>,
}

impl Journal {
    pub(super) fn new(source: &ClusterId) -> Self {
        let id = source.to_string().replace(|c: char| !c.is_ascii_alphanumeric() && c != '_', "-");
        let partition = TopicPartition::new(format!("{EXPORT_JOURNAL_PREFIX}{id}"), 0);
        Self {
            partition,
            end: 0,
            copier: None,
            writer: ((ProducerId(-1), ProducerEpoch(-1)), 0),
            topics: BTreeSet::new(),
        }
    }

    pub(super) fn topic(&self) -> &str {
        &self.partition.topic
    }

    /// Passes the steps of the target's present topics to `on_step`, oldest first.
    pub(super) async fn replay(
        &mut self,
        admin: &mut Admin,
        logs: &BTreeMap<TopicPartition, Log>,
        ids: &BTreeMap<String, TopicId>,
        mut on_step: impl FnMut(Step),
    ) -> Result<(), BackupError> {
        let Some(log) = logs.get(&self.partition) else { return Ok(()) };
        if log.start > 0 {
            return Err(unusable(&self.partition));
        }
        // After the other logs were listed, so that the journal has the steps of all their batches.
        let only = std::slice::from_ref(&self.partition);
        let [_, ends] = earliest_and_latest_offsets(admin, only, Isolation::ReadCommitted).await?;
        self.end = ends.into_values().next().unwrap_or(log.end);

        let cursors = BTreeMap::from([(self.partition.clone(), Cursor::new(0, self.end))]);
        let mut scan = Scan::new(cursors, BTreeMap::new(), unusable, ProgressBar::hidden());
        while let Some(round) = scan.next(admin).await? {
            for batch in round.into_iter().flat_map(|fetched| fetched.batches) {
                for record in RecordIter::new(&batch.header, &records(&batch.header, &batch.bytes, BATCH_BYTES_MAX)?) {
                    let record = record?;
                    let step: Step = serde_json::from_slice(record.value.unwrap_or_default())
                        .map_err(|_| unusable(&self.partition))?;
                    let offset = batch.header.base_offset.0.saturating_add(record.offset_delta.into());
                    if record.key == Some(offset.to_string().as_bytes())
                        && ids.get(&step.topic) == Some(&step.target_id)
                    {
                        self.copier = Some((ProducerId(step.producer.0), ProducerEpoch(step.producer.1)));
                        self.topics.insert(step.topic.clone());
                        on_step(step);
                    }
                }
            }
        }
        if scan.deleted.is_empty() { Ok(()) } else { Err(unusable(&self.partition)) }
    }

    /// Prepares for appending. Returns the producer for the copied batches.
    pub(super) async fn open(&mut self, admin: &mut Admin) -> Result<Producer, BackupError> {
        self.writer = (admin.init_producer().await?, 0);
        Ok(self.copier.unwrap_or(self.writer.0))
    }

    pub(super) async fn append(&mut self, admin: &mut Admin, steps: &[Step]) -> Result<(), BackupError> {
        let timestamp = Clock::system().wall();
        let mut steps = steps.iter().peekable();
        while steps.peek().is_some() {
            let ((id, epoch), sequence) = self.writer;
            let mut batch = BatchBuilder::new().producer(id, epoch, sequence);
            while let Some(step) = steps.next_if(|_| batch.records_len() < BATCH_BYTES) {
                let key = (self.end + i64::from(batch.record_count())).to_string();
                let value = serde_json::to_vec(step).map_err(|error| rejected(&error))?;
                batch.push(&NewRecord { timestamp, key: Some(key.as_bytes()), value: Some(&value), headers: &[] })?;
            }
            let batches = BTreeMap::from([(self.partition.clone(), Bytes::from(batch.build()?))]);
            if all(admin.append(batches).await?)?.into_values().any(|offset| offset != self.end) {
                return Err(rejected(
                    &"another export of this source has run at the same time; repeat this command in one place",
                ));
            }
            self.end += i64::from(batch.record_count());
            self.writer.1 = add_to_sequence(sequence, batch.record_count());
        }
        Ok(())
    }
}

fn unusable(journal: &TopicPartition) -> BackupError {
    rejected(&format!(
        "topic {} does not have the progress that this version of export writes; to start over, delete it and the \
         copied topics",
        journal.topic
    ))
}
