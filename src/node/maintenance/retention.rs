//! The retention task: deletes expired records, rolls overdue segments, and trims segments when free disk space is near
//! the floor (the free-space minimum).
//!
//! Retention raises a log start offset through the sequencer and the journal, as `DeleteRecords` does. Segments are
//! deleted only once the new offset is durable. The task can yield after each topic, so that it does not starve other
//! tasks.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use streamkeeper_base::config::TopicConfig;
use streamkeeper_base::types::{ExpiryTime, Offset, TimestampMs, TopicId, TopicImage, TopicName, TopicPartition};
use streamkeeper_log::{PartitionLog, Retention, TrimError, TrimStep};
use streamkeeper_runtime::disk_space::DiskMonitor;
use streamkeeper_runtime::holds::Holds;
use streamkeeper_state::ReplyTo;
use streamkeeper_storage::store::DataDir;
use tokio::sync::RwLock;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::Schedule;
use crate::appender::Update;
use crate::segment_settings::segment_settings_of;
use crate::{Call, ClusterInput, Handle, Input, Pending, Unavailable};

/// The delay before the first check, unless the check interval is shorter. Matches Kafka's
/// `LogManager.INITIAL_TASK_DELAY_MS`.
const FIRST_CHECK_MS: i64 = 30_000;
/// The minimum interval between checks for segments to roll, which otherwise run every `log.cleaner.backoff.ms`.
const ROLL_CHECK_MS_MIN: i64 = 100;
/// Minimum interval between warnings about failed trims.
const WARNING_INTERVAL_MS: i64 = 60_000;
/// A pass submits its pending log start offsets and rolls once it has collected this many.
const CHANGES_MAX: usize = 256;
/// The disk space that a pass allows for each roll of a small log. Its index takes a block, however small the segment is.
const ROLL_BYTES: u64 = 16 * 1024;
/// The index of a larger log is negligible, and a roll may let compaction free much of that log.
const SMALL_LOG_BYTES_MAX: u64 = 1024 * 1024;
/// Maximum bytes that trimming may copy per byte it frees. The first factor applies while free space is near the floor,
/// and the second while it is below the floor.
const COPY_FACTOR_NEAR_FLOOR: u64 = 2;
const COPY_FACTOR_BELOW_FLOOR: u64 = 64;

pub(crate) struct RetentionTask {
    trimmer: Trimmer,
    trimming: Option<JoinHandle<TrimResults>>,
    /// The earliest time for the next warning about a failed trim.
    next_warning: TimestampMs,
    holds: Arc<Mutex<Holds>>,
    /// The number of small logs that the current pass has the disk space to roll.
    rolls_left: u64,
}

/// The changes that a pass has found but not submitted yet.
#[derive(Default)]
struct Changes {
    log_starts: Vec<(TopicPartition, Offset)>,
    rolls: Vec<(TopicPartition, Offset)>,
}

/// Trims segments: frees the disk space of a segment's deleted records by copying the retained ones. Trimming is the
/// part of a retention pass that does blocking I/O.
#[derive(Clone)]
pub(crate) struct Trimmer {
    pub(crate) space: Arc<DiskMonitor>,
    /// Upgraded while files are written, to keep the data directory locked.
    pub(crate) dir: Weak<DataDir>,
    /// Locked for writing while a segment is replaced. Backups lock it for reading.
    pub(crate) lock: Arc<RwLock<()>>,
    pub(crate) stop: CancellationToken,
}

struct TrimCandidate {
    topic: TopicName,
    partition: TopicPartition,
    log: Arc<PartitionLog>,
    retention: Retention,
}

#[derive(Default)]
struct TrimResults {
    changes: Changes,
    failures: Vec<(TrimCandidate, String)>,
}

impl RetentionTask {
    pub(crate) fn new(trimmer: Trimmer, holds: Arc<Mutex<Holds>>) -> Self {
        Self { trimmer, trimming: None, next_warning: TimestampMs(i64::MIN), holds, rolls_left: 0 }
    }

    /// Runs until the runtime has stopped.
    pub(crate) async fn run(&mut self, handle: &Handle, mut schedule: Schedule) {
        let interval_ms = handle.config().log_retention_check_interval_ms;
        let mut next_deletion = handle.now().plus_ms(interval_ms.min(FIRST_CHECK_MS));
        loop {
            let backoff_ms = handle.config().with_dynamic(&handle.image().broker_configs).log_cleaner_backoff_ms;
            let next_roll_check = handle.now().plus_ms(backoff_ms.max(ROLL_CHECK_MS_MIN));
            schedule.wait_until(handle, next_deletion.min(next_roll_check)).await;

            let should_delete =
                handle.now() >= next_deletion || schedule.is_requested() || self.trimmer.space.is_near_floor();
            let result = self.pass(handle, should_delete, schedule.forced_topic()).await;
            if result.is_err() {
                return;
            }
            if should_delete {
                next_deletion = handle.now().plus_ms(interval_ms);
            }
        }
    }

    /// Waits for the blocking trim of a cancelled pass to finish.
    pub(crate) async fn finish(self) {
        if let Some(trimming) = self.trimming {
            let _ = trimming.await;
        }
    }

    async fn pass(
        &mut self,
        handle: &Handle,
        should_delete: bool,
        forced_topic: Option<TopicId>,
    ) -> Result<(), Unavailable> {
        let mut changes = Changes::default();
        let mut candidates = Vec::new();
        self.rolls_left = self.trimmer.space.spare_bytes() / ROLL_BYTES;
        if let Some(topic) = forced_topic {
            for log in handle.logs_of(topic) {
                if let Some(base_offset) = log.nonempty_active_segment() {
                    changes.rolls.push((log.partition(), base_offset));
                }
            }
        }
        for topic in handle.image().topics.values() {
            self.check_topic(handle, topic, should_delete, &mut changes, &mut candidates);
            if changes.log_starts.len() + changes.rolls.len() >= CHANGES_MAX {
                self.submit(handle, std::mem::take(&mut changes)).await?;
            }
            tokio::task::coop::consume_budget().await;
        }
        self.submit(handle, changes).await?;

        if candidates.is_empty() {
            return Ok(());
        }
        self.trim(handle, candidates).await
    }

    /// Takes one trimming step in each candidate, and submits the changes that those steps need.
    async fn trim(&mut self, handle: &Handle, candidates: Vec<TrimCandidate>) -> Result<(), Unavailable> {
        let trimmer = self.trimmer.clone();
        let time = expiry_time(handle);
        let trimming = tokio::task::spawn_blocking(move || trimmer.run(candidates, time));
        // The task is stored so that `finish` can wait for it if this pass is cancelled.
        let outcome = self.trimming.insert(trimming).await;
        self.trimming = None;
        let TrimResults { changes, failures } = match outcome {
            Ok(results) => results,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            // Tokio is shutting down.
            Err(_) => return Err(Unavailable::Stopping),
        };

        if let Some((TrimCandidate { topic, partition, .. }, error)) = failures.first()
            && handle.now() >= self.next_warning
        {
            self.next_warning = handle.now().plus_ms(WARNING_INTERVAL_MS);
            let topic = &**topic;
            let partition = partition.partition;
            let blocked_partitions = failures.len();
            tracing::warn!(topic, partition, blocked_partitions, %error, "part of a segment cannot be freed yet");
        }
        self.submit(handle, changes).await
    }

    fn check_topic(
        &self,
        handle: &Handle,
        topic: &TopicImage,
        should_delete: bool,
        changes: &mut Changes,
        candidates: &mut Vec<TrimCandidate>,
    ) {
        let config = TopicConfig::from_metadata(handle.config(), &handle.image(), topic);
        let settings = segment_settings_of(&config);
        let retention = apply_holds(&self.holds.lock(), handle, topic, limits_of(&config));
        // Suspended limits must not stop all writes, so their hold yields to a nearly full disk.
        let overrides_hold = self.trimmer.space.is_below_floor() && retention != limits_of(&config);
        let retention = if overrides_hold { limits_of(&config) } else { retention };
        let space = &self.trimmer.space;
        let now = handle.now();
        let time = expiry_time(handle);
        let compacts_early = space.is_near_floor() && config.is_compact() && handle.config().log_cleaner_enable;

        for index in 0..topic.partition_count {
            let partition = TopicPartition { topic_id: topic.id, partition: index };
            let Some(log) = handle.logs().get(partition) else { continue };

            let mut roll = log.overdue_segment(&settings, now, time.wall);
            if roll.is_none() && compacts_early {
                roll = log.segment_to_compact(space.is_below_floor());
            }
            if let Some(base_offset) = roll {
                changes.rolls.push((partition, base_offset));
            }

            if should_delete
                && retention != Retention::default()
                && let Some(offset) = log.expired_below(retention, time)
            {
                if overrides_hold {
                    let topic = &*topic.name;
                    tracing::warn!(
                        topic,
                        partition = index,
                        "the disk is nearly full, so records expire despite the retention hold"
                    );
                }
                changes.log_starts.push((partition, offset));
            }

            // Compacted topics are not trimmed, because compaction rewrites their segments.
            if space.is_near_floor() && !config.is_compact() {
                candidates.push(TrimCandidate { topic: topic.name.clone(), partition, log, retention });
            }
        }
    }

    /// Submits the changes, and waits until the log start offsets are durable and the segments have rolled.
    async fn submit(&mut self, handle: &Handle, Changes { log_starts, mut rolls }: Changes) -> Result<(), Unavailable> {
        if !log_starts.is_empty() {
            let slot = handle.reserve().await?;
            let inputs = log_starts.into_iter().map(|(partition, offset)| {
                move |to: ReplyTo| {
                    Call::completion(Input::Extension(ClusterInput::Trim { to, partition, offset, request: None }))
                }
            });
            // Check only that each input got a reply. A reply may hold an error if the partition has since been
            // deleted, but such a partition needs no retention.
            for outcome in Pending::all(slot.call_all(inputs)).await {
                outcome?;
            }
        }

        rolls.retain(|(partition, _)| {
            let has_space = self.rolls_left > 0;
            self.rolls_left = self.rolls_left.saturating_sub(1);
            has_space || handle.logs().get(*partition).is_some_and(|log| log.size_bytes() > SMALL_LOG_BYTES_MAX)
        });
        if rolls.is_empty() {
            return Ok(());
        }
        handle
            .publish(rolls.into_iter().map(|(partition, base_offset)| Update::Roll(partition, base_offset)).collect())
            .await
    }
}

/// The hold of a restore has exceptions for records, so [`apply_holds`] decides where it applies.
fn expiry_time(handle: &Handle) -> ExpiryTime {
    handle.expiry_time().without_restore()
}

/// The topic's `limits`, without those that a hold suspends. The hold of a restore does not suspend the limits that
/// have been lowered since the startup, or those of new topics.
fn apply_holds(holds: &Holds, handle: &Handle, topic: &TopicImage, mut limits: Retention) -> Retention {
    if holds.is_held(topic) {
        return Retention::default();
    }
    if let Some(image) = holds.restored()
        && let Some(restored) = image.topic_by_id(topic.id)
    {
        let held = limits_of(&TopicConfig::from_metadata(handle.config(), image, restored));
        limits.ms.take_if(|ms| held.ms.is_some_and(|held| *ms >= held));
        limits.bytes.take_if(|bytes| held.bytes.is_some_and(|held| *bytes >= held));
    }
    limits
}

/// A negative limit means unlimited.
fn limits_of(config: &TopicConfig) -> Retention {
    if !config.is_delete() {
        return Retention { ms: None, bytes: None };
    }
    let ms = if config.retention_ms >= 0 { Some(config.retention_ms) } else { None };
    Retention { ms, bytes: u64::try_from(config.retention_bytes).ok() }
}

impl Trimmer {
    fn run(&self, candidates: Vec<TrimCandidate>, time: ExpiryTime) -> TrimResults {
        let mut results = TrimResults::default();
        let Some(_dir_lock) = self.dir.upgrade() else { return results };
        for candidate in candidates {
            if self.stop.is_cancelled() {
                break;
            }
            let bounds = candidate.log.bounds();
            let outcome = self.trim_once(&candidate, time, &mut results.changes);
            // Ignore the error if the log start offset has moved, because the segment may have been deleted
            // concurrently.
            if let Err(error) = outcome
                && candidate.log.bounds().log_start == bounds.log_start
            {
                results.failures.push((candidate, error));
            }
        }
        results
    }

    fn trim_once(&self, candidate: &TrimCandidate, time: ExpiryTime, changes: &mut Changes) -> Result<(), String> {
        let TrimCandidate { partition, log, retention, .. } = candidate;
        let copy_factor = if self.space.is_below_floor() { COPY_FACTOR_BELOW_FLOOR } else { COPY_FACTOR_NEAR_FLOOR };
        match log.trim_step(*retention, time, copy_factor).map_err(|error| error.to_string())? {
            None => {}
            Some(TrimStep::RaiseLogStart(offset)) => changes.log_starts.push((*partition, offset)),
            Some(TrimStep::Roll(base_offset)) => changes.rolls.push((*partition, base_offset)),
            Some(TrimStep::Copy(bytes)) if bytes > self.space.spare_bytes() => {
                let spare = self.space.spare_bytes();
                return Err(format!(
                    "copying the retained records needs {bytes} bytes of disk space and {spare} are available; free \
                     some space or lower the topic's retention"
                ));
            }
            Some(TrimStep::Copy(_)) => {
                let Ok(_no_backup) = self.lock.try_write() else { return Ok(()) };
                let outcome = log.trim(&|bytes| {
                    self.space.record_write(u64::try_from(bytes).unwrap_or(u64::MAX));
                    !self.stop.is_cancelled() && self.space.spare_bytes() > 0
                });
                self.space.poll();
                if let Err(TrimError::Log(error)) = outcome {
                    return Err(error.to_string());
                }
            }
        }
        Ok(())
    }
}
