//! Reads a topic of a backup once, to compare it with the running broker's topic and to translate its offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::time::Duration;

use super::Backup;
use crate::backup::{BackupError, Loss, Progress};
use crate::cli::backup::progress::ProgressBar;
use crate::cli::backup::rejected;
use crate::client::admin::{Admin, Isolation, TopicDescription, TopicPartition};
use crate::client::records::{Record, RecordReader, earliest_and_latest_offsets};
use crate::offline::format_offsets;
use crate::protocol::batch::Compression;
use crate::runtime::StoredTopic;
use crate::types::TimestampMs;

#[derive(Default)]
pub(super) struct Survey {
    pub(super) partitions: BTreeMap<i32, PartitionSurvey>,
    /// Whether the broker's topic has other records at offsets where the backup's records belong.
    pub(super) differs: bool,
    /// Whether the records get other offsets than they had.
    pub(super) is_renumbered: bool,
    pub(super) oldest_timestamp: Option<TimestampMs>,
    pub(super) codec: Compression,
    pub(super) losses: Vec<Loss>,
}

#[derive(Default)]
pub(super) struct PartitionSurvey {
    /// The number of committed records in the backup.
    pub(super) count: i64,
    /// The log end offset of the broker's partition.
    pub(super) written: i64,
    /// Maps each offset that a group had committed to its new offset: the number of records before the old offset.
    pub(super) new_offsets: BTreeMap<i64, i64>,
}

impl Survey {
    /// `target` is the broker's topic, if it exists. Fails if records are unreadable, unless `--give-up` is set.
    pub(super) async fn take(
        admin: &mut Admin,
        backup: &Backup,
        topic: &StoredTopic,
        target: Option<&TopicDescription>,
    ) -> Result<Self, BackupError> {
        let mut ends = match target {
            Some(target) => end_offsets(admin, &target.name, target.partitions.keys().copied()).await?,
            None => BTreeMap::new(),
        };
        let mut survey = Self::default();
        let mut progress = ProgressBar::unlimited();
        progress.begin("checking", None);
        for index in 0..topic.partition_count {
            let written = ends.remove(&index).unwrap_or(0);
            let last_common = survey.read_partition(backup, topic, index, written, &mut progress)?;
            if let Some(target) = target
                && let Some((offset, record)) = last_common
            {
                let present = fetch(admin, TopicPartition::new(&target.name, index), offset).await?;
                survey.differs |= present != Some(record);
            }
        }

        // Records beyond those of the backup count as a difference, unless they follow a complete restore.
        let has_newer = survey.partitions.values().any(|partition| partition.written > partition.count);
        let has_common = survey.partitions.values().any(|partition| partition.written.min(partition.count) > 0);
        let is_restored = has_common && survey.is_complete();
        survey.differs |= has_newer && !is_restored;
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

    /// Whether the broker's topic has at least as many records as the backup, in every partition.
    pub(super) fn is_complete(&self) -> bool {
        self.partitions.values().all(|partition| partition.written >= partition.count)
    }

    /// Adds one partition of the backup to the survey. `written` is the log end offset of the broker's partition.
    /// Returns the last record that the broker's partition should have already, with its new offset.
    fn read_partition(
        &mut self,
        backup: &Backup,
        topic: &StoredTopic,
        index: i32,
        written: i64,
        progress: &mut dyn Progress,
    ) -> Result<Option<(i64, Record)>, BackupError> {
        let key = (topic.name.clone(), index);
        let offsets = backup.contents.groups.values().filter_map(|group| group.offsets.get(&key));
        let mut committed: BTreeSet<i64> = offsets.map(|(offset, _)| *offset).collect();
        let mut partition = PartitionSurvey { written, ..PartitionSurvey::default() };
        let mut last_common = None;
        let mut records = backup.records(topic, index);
        while let Some(batch) = records.next_batch()? {
            progress.advance(batch.iter().map(|(_, record)| record.size_estimate() as u64).sum());
            for (offset, record) in batch {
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
                if partition.count < written {
                    last_common = Some((partition.count, record));
                }
                partition.count += 1;
            }
        }

        partition.new_offsets.extend(committed.into_iter().map(|offset| (offset, partition.count)));
        self.is_renumbered |=
            topic.partitions.get(&index).is_some_and(|stored| stored.offsets.end.0 != partition.count);
        self.partitions.insert(index, partition);
        if records.codec != Compression::None {
            self.codec = records.codec;
        }
        if !records.lost.is_empty() {
            self.losses.push(Loss { topic: topic.name.clone(), partition: index, offsets: records.lost });
        }
        Ok(last_common)
    }
}

/// The log end offsets of a topic's partitions.
pub(super) async fn end_offsets(
    admin: &mut Admin,
    topic: &str,
    indexes: impl Iterator<Item = i32>,
) -> Result<BTreeMap<i32, i64>, BackupError> {
    let partitions: Vec<_> = indexes.map(|index| TopicPartition::new(topic, index)).collect();
    let [_, ends] = earliest_and_latest_offsets(admin, &partitions, Isolation::ReadUncommitted).await?;
    Ok(ends.into_iter().map(|(partition, end)| (partition.partition, end)).collect())
}

/// Fetches the record at `offset`, if there is one.
async fn fetch(admin: &mut Admin, partition: TopicPartition, offset: i64) -> Result<Option<Record>, BackupError> {
    let mut reader = RecordReader::new(Isolation::ReadUncommitted);
    let mut record = None;
    reader.positions.insert(partition.clone(), offset);
    reader.ends.insert(partition, offset + 1);
    let polled = reader.poll(admin, Duration::ZERO, |fetched| {
        record = Some(Record::from(&fetched.record));
        ControlFlow::Break(())
    });
    polled.await.map_err(|error| rejected(&error))?;
    Ok(record)
}
