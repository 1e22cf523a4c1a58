//! Reads a topic of a backup once, to learn everything that a plan needs.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::TimestampMs;
use streamkeeper_base::types::printable::format_offsets;
use streamkeeper_batch::schema::wire::{self, SchemaKey};
use streamkeeper_client::records::Record;

use super::batches::encode;
use super::{Backup, Logs};
use crate::console::ProgressBar;
use crate::contents::{BackupContents, StoredTopic};
use crate::{BackupError, CommittedRecords, Loss, Progress, rejected};

#[derive(Default)]
pub(super) struct Survey {
    pub(super) partitions: BTreeMap<i32, PartitionSurvey>,
    /// Whether the records get other offsets than they had.
    pub(super) is_renumbered: bool,
    pub(super) has_append_times: bool,
    pub(super) oldest_timestamp: Option<TimestampMs>,
    pub(super) largest_batch_bytes: u64,
    /// The size of the batches beyond the broker's log end offsets.
    pub(super) unwritten_bytes: u64,
    /// The backup's schemas that records refer to.
    pub(super) schemas: BTreeSet<SchemaKey>,
    pub(super) losses: Vec<Loss>,
}

#[derive(Default)]
pub(super) struct PartitionSurvey {
    /// The number of committed records in the backup.
    pub(super) count: i64,
    pub(super) bytes: u64,
    /// The log end offset of the broker's partition.
    pub(super) written: i64,
    /// Maps each offset that a group had committed to its new offset: the number of records before the old offset.
    new_offsets: BTreeMap<i64, i64>,
}

impl Survey {
    /// `logs` are those of the broker's topic. Fails if records are unreadable, unless `--give-up` is set.
    pub(super) fn take(backup: &Backup, topic: &StoredTopic, logs: &Logs) -> Result<Self, BackupError> {
        let mut survey = Self::default();
        let mut progress = ProgressBar::unlimited();
        progress.begin("checking", None);
        for index in 0..topic.partition_count {
            let written = logs.get(&index).map_or(0, |log| log.end);
            survey.read_partition(backup, topic, index, written, &mut progress)?;
        }
        match survey.losses.first() {
            Some(Loss { topic, partition, offsets }) if !backup.gives_up => Err(rejected(&format!(
                "the records of {topic}-{partition} at offsets {} are unreadable in backup {}; pass --give-up to skip all \
                 unreadable records, or select another backup with --number",
                format_offsets(offsets),
                backup.manifest.number
            ))),
            _ => Ok(survey),
        }
    }

    /// Reads a partition again. That fails unless the same records are readable.
    pub(super) fn reread<'a>(&'a self, backup: &'a Backup, topic: &'a StoredTopic, index: i32) -> CommittedRecords<'a> {
        let mut records = backup.records(topic, index);
        let loss = self.losses.iter().find(|loss| loss.partition == index);
        records.known_lost = Some(loss.map_or(&[], |loss| &loss.offsets));
        records
    }

    pub(super) fn count(&self) -> i64 {
        self.partitions.values().map(|partition| partition.count).sum()
    }

    /// Whether the broker's topic has had at least as many records as the backup, in every partition.
    pub(super) fn is_complete(&self) -> bool {
        self.partitions.values().all(|partition| partition.written >= partition.count)
    }

    pub(super) fn new_offset(&self, partition: i32, offset: i64) -> Option<i64> {
        self.partitions.get(&partition)?.new_offsets.get(&offset).copied()
    }

    fn read_partition(
        &mut self,
        backup: &Backup,
        topic: &StoredTopic,
        index: i32,
        written: i64,
        progress: &mut dyn Progress,
    ) -> Result<(), BackupError> {
        let key = (topic.name.clone(), index);
        let offsets = backup.contents.groups.values().filter_map(|group| group.offsets.get(&key));
        let mut committed: BTreeSet<i64> = offsets.map(|(offset, _)| *offset).collect();
        let mut partition = PartitionSurvey { written, ..PartitionSurvey::default() };
        let mut records = backup.records(topic, index);
        while let Some(mut batch) = records.next_batch()? {
            for (offset, record) in &batch.records {
                while let Some(&first) = committed.first()
                    && first <= offset.0
                {
                    committed.remove(&first);
                    partition.new_offsets.insert(first, partition.count);
                }
                self.is_renumbered |= offset.0 != partition.count;
                if record.timestamp.0 >= 0 && self.oldest_timestamp.is_none_or(|oldest| record.timestamp < oldest) {
                    self.oldest_timestamp = Some(record.timestamp);
                }
                self.schemas.extend(schemas_of(&backup.contents, &topic.name, record));
                partition.count += 1;
            }

            let bytes = encode(&mut batch)?.len() as u64;
            progress.advance(bytes);
            partition.bytes += bytes;
            self.unwritten_bytes += if partition.count > written { bytes } else { 0 };
            self.largest_batch_bytes = self.largest_batch_bytes.max(bytes);
            self.has_append_times |= batch.has_append_time;
        }

        partition.new_offsets.extend(committed.into_iter().map(|offset| (offset, partition.count)));
        self.is_renumbered |=
            topic.partitions.get(&index).is_some_and(|stored| stored.offsets.end.0 != partition.count);
        self.partitions.insert(index, partition);
        if !records.lost.is_empty() {
            self.losses.push(Loss { topic: topic.name.clone(), partition: index, offsets: records.lost });
        }
        Ok(())
    }
}

/// The schemas of the backup that a record of `topic` refers to.
fn schemas_of(contents: &BackupContents, topic: &str, record: &Record) -> impl Iterator<Item = SchemaKey> {
    [(&record.key, wire::KEY_HEADER), (&record.value, wire::VALUE_HEADER)].into_iter().filter_map(
        move |(data, name)| {
            let data = data.as_deref()?;
            let header = record.headers.iter().rfind(|(key, _)| key == name).and_then(|(_, value)| value.as_deref());
            let (key, _) = wire::split(data, header)?;
            let schema = contents.schema(key)?;
            let is_of_topic = || schema.versions.keys().any(|(subject, _)| subject.starts_with(topic));
            (!wire::may_be_long(data.len(), header) || is_of_topic()).then_some(key)
        },
    )
}
