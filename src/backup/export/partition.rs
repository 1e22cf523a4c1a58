//! How far each partition is copied, and where the source's offsets are on the target.

use std::collections::{BTreeMap, BTreeSet};

use indicatif::ProgressBar;
use streamkeeper_base::config::{Config, TopicConfig};
use streamkeeper_base::types::CollectMap;
use streamkeeper_client::admin::{Admin, FetchPosition, TopicPartition};

use super::journal::{Journal, Step};
use super::start_over;
use super::topics::Topics;
use crate::BackupError;
use crate::catalog::{Catalog, Configs, Log, Topic, read_logs};
use crate::scan::{Cursor, Scan};

pub(super) type Partitions = BTreeMap<TopicPartition, Partition>;

pub(super) struct Partition {
    /// The source's log.
    pub(super) log: Log,
    pub(super) target_start: i64,
    /// The newest step that the target has, or that is being written.
    pub(super) last: Step,
    pub(super) batch_bytes_max: usize,
    /// Whether compaction may have removed a tombstone of a record that the target has.
    pub(super) may_miss_tombstones: bool,
    /// The target's offsets for the source's log start and committed offsets.
    translations: BTreeMap<i64, i64>,
    /// Retention deletes the records from before this time.
    expiry_ms: i64,
    has_expired_records: bool,
}

impl Partition {
    fn new(partition: &TopicPartition, topic: &Topic, log: Log, now_ms: i64) -> Self {
        let config = config_of(topic);
        let expires = config.is_delete() && config.retention_ms >= 0;
        Self {
            log,
            target_start: 0,
            last: Step {
                topic: partition.topic.clone(),
                partition: partition.partition,
                source_id: topic.id,
                caught_up_at_ms: now_ms,
                ..Step::default()
            },
            batch_bytes_max: config.max_message_bytes.try_into().unwrap_or(0),
            may_miss_tombstones: false,
            translations: BTreeMap::from([(log.start, 0)]),
            expiry_ms: if expires { now_ms.saturating_sub(config.retention_ms) } else { 0 },
            has_expired_records: false,
        }
    }

    /// Notes where a step puts its records. If it does not reach the target, later steps cover the same offsets.
    pub(super) fn learn(&mut self, step: &Step) {
        for (source, target) in self.translations.range_mut(step.source_start..step.source_end.max(step.source_start)) {
            *target = step.translate(*source);
        }
        self.has_expired_records |= !step.runs.is_empty()
            && step.source_end > self.log.start
            && (0..self.expiry_ms).contains(&step.max_timestamp_ms);
    }

    /// The target's offset for the log start or for a committed offset, as far as the partition is copied.
    pub(super) fn translate(&self, offset: i64) -> i64 {
        let offset = offset.max(self.log.start);
        let translated = self.translations.get(&offset).filter(|_| offset < self.last.source_end);
        translated.copied().unwrap_or(self.last.target_end)
    }

    /// The offset before which the target has records that the source has deleted.
    pub(super) fn deleted_end(&self) -> Option<i64> {
        Some(self.translate(self.log.start)).filter(|end| *end > self.target_start)
    }

    /// Whether the source may have records that no run has seen.
    pub(super) fn is_behind(&self) -> bool {
        self.last.scanned_end < self.log.end
    }

    /// What is left to read from the source.
    pub(super) fn cursor(&self) -> Cursor {
        let Step { source_end: offset, source_epoch: last_epoch, .. } = self.last;
        if !self.is_behind() {
            Cursor::new(self.log.end, self.log.end)
        } else if offset > self.log.start {
            Cursor { position: FetchPosition { offset, last_epoch }, end: self.log.end }
        } else {
            Cursor::new(self.log.start, self.log.end)
        }
    }
}

fn config_of(topic: &Topic) -> TopicConfig {
    let configs = topic.effective.iter().map(|(key, value)| (key.as_str(), value.as_str()));
    TopicConfig::effective(&Config::default(), &Configs::new(), configs)
}

/// Finds the step with which each partition of the target ends. Fails if one has records that no export has written.
pub(super) async fn resume(
    admin: &mut Admin,
    catalog: &Catalog,
    topics: &Topics,
    journal: &mut Journal,
    now_ms: i64,
) -> Result<Partitions, BackupError> {
    let new = |(key, log): (&TopicPartition, &Log)| {
        Some((key.clone(), Partition::new(key, catalog.topics.get(&key.topic)?, *log, now_ms)))
    };
    let mut partitions: Partitions = catalog.logs.iter().filter_map(new).collect_map();
    for (key, committed) in catalog.groups.values().flat_map(|group| &group.offsets) {
        if let Some(partition) = partitions.get_mut(key) {
            partition.translations.insert(committed.offset, 0);
        }
    }

    let logs = read_logs(admin, &topics.existing, &mut BTreeSet::new()).await?;
    let mut replaced = BTreeSet::new();
    let on_step = |step: Step| {
        let key = TopicPartition::new(&step.topic, step.partition);
        let (Some(partition), Some(log)) = (partitions.get_mut(&key), logs.get(&key)) else { return };
        if step.source_id != partition.last.source_id {
            replaced.insert(key);
            return;
        }
        partition.learn(&step);
        if step.target_end == log.high_watermark {
            partition.last = step;
        }
    };
    journal.replay(admin, &logs, &topics.ids, on_step).await?;

    for (key, partition) in &mut partitions {
        let (Some(log), Some(topic)) = (logs.get(key), catalog.topics.get(&key.topic)) else { continue };
        if partition.last.target_end != log.high_watermark {
            let reason = "it has the records of an earlier topic of that name, which the source has deleted";
            return Err(if replaced.contains(key) { start_over(&key.topic, reason) } else { foreign_records(key) });
        }
        if partition.last.source_end.max(partition.last.scanned_end) > partition.log.high_watermark {
            return Err(truncated(key));
        }
        let config = config_of(topic);
        partition.target_start = log.start;
        partition.may_miss_tombstones = config.is_compact()
            && log.high_watermark > 0
            && now_ms.saturating_sub(partition.last.caught_up_at_ms) > config.delete_retention_ms;
    }
    verify(admin, &mut partitions.iter_mut().collect()).await?;
    Ok(partitions)
}

/// Reads back the batches that have not been verified yet, and compares their checksums with those that were sent.
pub(super) async fn verify(
    admin: &mut Admin,
    partitions: &mut BTreeMap<&TopicPartition, &mut Partition>,
) -> Result<(), BackupError> {
    let unverified = |it: &Partition| Cursor::new(it.last.verified_end, it.last.target_end);
    let cursors = partitions.iter().map(|(key, it)| ((*key).clone(), unverified(it))).collect_map();
    let mut scan = Scan::new(cursors, BTreeMap::new(), foreign_records, ProgressBar::hidden());
    let mut checksums: BTreeMap<TopicPartition, u32> = BTreeMap::new();
    while let Some(round) = scan.next(admin).await? {
        for fetched in round {
            let checksum = checksums.entry(fetched.partition).or_default();
            *checksum = fetched.batches.iter().fold(*checksum, |checksum, batch| chain(checksum, batch.header.crc));
        }
    }
    if let Some(topic) = scan.deleted.first() {
        return Err(crate::rejected(&format!("topic {topic} has disappeared; repeat this command")));
    }
    for (key, Partition { last, .. }) in partitions.iter_mut().map(|(key, it)| (*key, &mut **it)) {
        if checksums.get(key).copied().unwrap_or(0) != last.checksum {
            return Err(foreign_records(key));
        }
        (last.verified_end, last.checksum) = (last.target_end, 0);
    }
    Ok(())
}

/// Adds a batch's checksum to that of the batches before it.
pub(super) fn chain(checksum: u32, batch_crc: u32) -> u32 {
    crc32c::crc32c_append(checksum, &batch_crc.to_be_bytes())
}

pub(super) fn expiry_warnings(partitions: &Partitions) -> impl Iterator<Item = String> {
    let expired = partitions.iter().filter(|(_, partition)| partition.has_expired_records);
    expired.map(|(key, _)| &key.topic).collect::<BTreeSet<_>>().into_iter().map(|topic| {
        format!(
            "topic {topic} has records that are older than its retention.ms, which the target may delete once the copy \
             is complete; to keep them, raise that config"
        )
    })
}

pub(super) fn foreign_records(partition: &TopicPartition) -> BackupError {
    start_over(&partition.topic, format_args!("{partition} has records that this export has not written"))
}

pub(super) fn truncated(partition: &TopicPartition) -> BackupError {
    start_over(&partition.topic, format_args!("the source has lost records of {partition} that were copied"))
}
