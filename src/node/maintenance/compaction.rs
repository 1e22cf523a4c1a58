//! Background log compaction: one log at a time, dirtiest first, on a dedicated thread. Kafka's counterpart is
//! `LogCleaner`.
//!
//! Every `log.cleaner.backoff.ms`, a task checks for logs to compact, using only the segment metadata in memory. The
//! cleaner thread sleeps after each chunk it reads, to leave disk bandwidth and CPU time for requests.
//!
//! Compaction reads only checkpointed segments, and starts a checkpoint if it would otherwise wait for one.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use streamkeeper_base::config::TopicConfig;
use streamkeeper_base::types::{Lsn, TimestampMs, TopicImage, TopicPartition};
use streamkeeper_cluster::partitions;
use streamkeeper_log::{
    CompactionError, CompactionPlan, CompactionSettings, CompactionSummary, PartitionLog, Progress,
};
use streamkeeper_platform::budget::{Budget, Purpose};
use streamkeeper_runtime::disk_space::DiskMonitor;
use tokio::sync::{RwLock, mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use super::Schedule;
use crate::metrics::Metrics;
use crate::{ClusterInput, Durability, Handle, Input, Unavailable};

const MIB: usize = 1024 * 1024;
/// Maximum number of aborted transactions removed by one input.
const REMOVE_ABORTED_MAX: usize = 1_000;
/// How long the cleaner thread sleeps per MiB read.
const SLEEP_PER_MIB: Duration = Duration::from_millis(4);
/// Maximum effective `min.cleanable.dirty.ratio` while free disk space is near the floor (the free-space minimum).
const LOW_SPACE_DIRTY_RATIO: f64 = 0.1;
/// Minimum interval between warnings about a lack of disk space.
const WARNING_INTERVAL_MS: i64 = 60_000;

/// One log to compact.
pub(crate) struct Job {
    log: Arc<PartitionLog>,
    plan: CompactionPlan,
    done: oneshot::Sender<Result<CompactionSummary, CompactionError>>,
}

/// The state of the log cleaner thread.
pub(crate) struct Cleaner {
    pub(crate) jobs: mpsc::Receiver<Job>,
    /// Locked for writing during a compaction. Backups lock it for reading.
    pub(crate) lock: Arc<RwLock<()>>,
    pub(crate) stop: CancellationToken,
    pub(crate) space: Arc<DiskMonitor>,
    pub(crate) metrics: Arc<Metrics>,
}

impl Cleaner {
    /// Runs until the job channel is closed. Cancelling `stop` aborts the compaction in progress.
    pub(crate) fn run(mut self) {
        while let Some(job) = self.jobs.blocking_recv() {
            let guard = Cell::new(Some(self.lock.blocking_write()));
            let result = job.log.run_compaction(job.plan, &|progress| {
                if matches!(progress, Progress::Read(_)) {
                    // Unlock and lock again. The lock is fair, so a waiting backup runs first, and the compaction
                    // continues afterwards.
                    guard.set(None);
                    guard.set(Some(self.lock.blocking_write()));
                }
                self.on_progress(progress)
            });
            drop(guard);

            if let Ok(summary) = &result {
                self.metrics.compaction.record_compaction(summary.segments, summary.bytes_before);
            }
            self.space.poll();
            let _ = job.done.send(result);
        }
    }

    /// Throttles reads and accounts for writes. Returns whether the compaction should continue.
    fn on_progress(&self, progress: Progress) -> bool {
        match progress {
            Progress::Read(bytes) => {
                let kib = u32::try_from(bytes / 1024).unwrap_or(u32::MAX);
                let delay = SLEEP_PER_MIB.saturating_mul(kib) / 1024;
                // Skip very short sleeps, which would overshoot by far. Do not throttle on a nearly full disk, because
                // producers may be waiting for the space.
                if bytes >= MIB / 8 && !self.space.is_below_floor() {
                    std::thread::park_timeout(delay);
                }
            }
            Progress::Written(bytes) => {
                self.metrics.compaction.record_written(bytes);
                self.space.record_write(bytes);
            }
        }
        !self.stop.is_cancelled()
    }
}

/// How the last compaction of a partition ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Done,
    /// The compaction needs `needed_bytes` of free disk space. `log_bytes` was the log's size at the time.
    NoSpace {
        needed_bytes: u64,
        log_bytes: u64,
        retry_at: TimestampMs,
    },
    /// An I/O error, corruption or a lack of memory. `free_bytes` was the free disk space at the time.
    Failed {
        free_bytes: u64,
        retry_at: TimestampMs,
    },
}

impl Outcome {
    /// Whether an unfinished compaction could make progress now.
    fn should_retry(self, now: TimestampMs, free_now: u64, log_bytes_now: u64) -> bool {
        match self {
            Self::Done => false,
            // Retry when enough space is free. Also retry periodically if the log has changed: new records may have
            // made whole segments obsolete, and removing those takes almost no space.
            Self::NoSpace { needed_bytes, log_bytes, retry_at } => {
                let has_changed = log_bytes_now != log_bytes;
                free_now >= needed_bytes || (now >= retry_at && has_changed)
            }
            // Retry when much more space is free, in case the disk was full. Also retry periodically, so that
            // corruption is reported more than once.
            Self::Failed { free_bytes, retry_at } => now >= retry_at || free_now / 2 > free_bytes,
        }
    }
}

/// The task that schedules compactions while the broker runs. It stays idle if `log.cleaner.enable` is false.
pub(crate) async fn run_compaction(
    handle: &Handle,
    mut schedule: Schedule,
    cleaner: mpsc::Sender<Job>,
    space: &DiskMonitor,
) {
    while !handle.config().log_cleaner_enable {
        schedule.wait_until(handle, TimestampMs(i64::MAX)).await;
    }

    let topics = CompactedTopics::of(handle);
    let outcomes = BTreeMap::new();
    let mut scheduler = Scheduler { handle, space, cleaner, topics, outcomes, next_warning: TimestampMs(i64::MIN) };
    loop {
        schedule.wait_until(handle, handle.now().plus_ms(scheduler.topics.backoff_ms)).await;
        if let Some(topic) = schedule.forced_topic() {
            let ignore_lag = |settings| CompactionSettings { min_compaction_lag_ms: 0, ..settings };
            let result = scheduler.compact_all(handle.logs_of(topic), ignore_lag).await;
            if result.is_err() {
                return;
            }
        }
        let result = scheduler.pass().await;
        if result.is_err() {
            return;
        }
    }
}

struct Scheduler<'a> {
    handle: &'a Handle,
    space: &'a DiskMonitor,
    cleaner: mpsc::Sender<Job>,
    topics: CompactedTopics,
    outcomes: BTreeMap<TopicPartition, Outcome>,
    next_warning: TimestampMs,
}

impl Scheduler<'_> {
    /// Compacts logs until none is due. Fails only if the broker is stopping.
    async fn pass(&mut self) -> Result<(), Unavailable> {
        // Only checkpointed segments can be compacted, and the next periodic checkpoint may be far off.
        self.refresh_topics();
        if self.needs_checkpoint() {
            self.handle.checkpoint().await?;
        }

        loop {
            self.refresh_topics();
            let due = self.due_logs();
            let is_idle = due.is_empty();
            self.compact_all(due, std::convert::identity).await?;
            self.report_blocked();
            if is_idle {
                return Ok(());
            }
        }
    }

    fn refresh_topics(&mut self) {
        let handle = self.handle;
        if self.topics.lsn != handle.image().lsn {
            self.topics = CompactedTopics::of(handle);
            self.outcomes.retain(|partition, _| current_settings(handle, *partition).is_some());
        }
    }

    fn needs_checkpoint(&self) -> bool {
        let wall = self.handle.expiry_time();
        self.topics.topics.iter().any(|(topic, settings)| {
            self.handle.logs_of(topic.id).iter().any(|log| log.needs_checkpoint_to_compact(settings, wall))
        })
    }

    /// The logs to compact now, dirtiest first.
    fn due_logs(&self) -> Vec<Arc<PartitionLog>> {
        let now = self.handle.now();
        let wall = self.handle.expiry_time();
        let is_below_floor = self.space.is_below_floor();
        let ratio_max = if is_below_floor {
            0.0
        } else if self.space.is_near_floor() {
            LOW_SPACE_DIRTY_RATIO
        } else {
            1.0
        };

        let mut due = Vec::new();
        for (topic, settings) in &self.topics.topics {
            let min_cleanable_dirty_ratio = settings.min_cleanable_dirty_ratio.min(ratio_max);
            let settings = CompactionSettings { min_cleanable_dirty_ratio, ..*settings };
            for index in 0..topic.partition_count {
                let partition = TopicPartition { topic_id: topic.id, partition: index };
                let Some(log) = self.handle.logs().get(partition) else { continue };
                let ratio = log.dirty_ratio(&settings, wall);
                let is_due = match self.outcomes.get(&partition) {
                    // Not compacted since startup. On a nearly full disk, compact even a clean log: the restart may
                    // have interrupted a compaction and left obsolete records in clean segments.
                    None => ratio.is_some() || is_below_floor,
                    Some(Outcome::Done) => ratio.is_some(),
                    Some(blocked) => blocked.should_retry(now, self.space.usable_bytes(), log.size_bytes()),
                };
                if is_due {
                    due.push((ratio.unwrap_or(0.0), log));
                }
            }
        }

        due.sort_by(|(left, _), (right, _)| right.total_cmp(left));
        due.into_iter().map(|(_, log)| log).collect()
    }

    /// Compacts `logs` in order, with their topics' settings as changed by `adjust`.
    async fn compact_all(
        &mut self,
        logs: Vec<Arc<PartitionLog>>,
        adjust: impl Fn(CompactionSettings) -> CompactionSettings,
    ) -> Result<(), Unavailable> {
        let handle = self.handle;
        let mut plans = Vec::new();
        for log in logs {
            let Some(settings) = current_settings(handle, log.partition()) else { continue };
            let plan = log.plan_compaction(&adjust(settings), handle.expiry_time());
            plans.push((log, settings, plan));
        }

        // With relaxed durability, the plans may rely on changes that a power loss would undo. A checkpoint makes those
        // changes durable.
        if !plans.is_empty() && handle.durability() == Durability::Relaxed {
            handle.checkpoint().await?;
        }
        for (log, settings, plan) in plans {
            // The topic may have been reconfigured or deleted in the meantime.
            if current_settings(handle, log.partition()) == Some(settings) {
                self.compact(log, plan).await?;
            }
        }
        Ok(())
    }

    async fn compact(&mut self, log: Arc<PartitionLog>, plan: CompactionPlan) -> Result<(), Unavailable> {
        let handle = self.handle;
        let partition = log.partition();
        let (done, receiver) = oneshot::channel();
        let job = Job { log: Arc::clone(&log), plan, done };
        self.cleaner.send(job).await.map_err(|_| Unavailable::Stopping)?;
        let result = receiver.await.map_err(|_| Unavailable::Stopping)?;

        let retry_at = handle.now().plus_ms(handle.config().log_retention_check_interval_ms.max(1_000));
        let compacted = match result {
            Ok(totals) => totals,
            Err(CompactionError::Aborted | CompactionError::DoesNotFit) => CompactionSummary::default(),
            Err(CompactionError::Log(error)) => {
                tracing::error!(partition = %partition_name(handle, partition), %error, "log compaction failed; the log stays uncompacted");
                self.outcomes.insert(partition, Outcome::Failed { free_bytes: self.space.usable_bytes(), retry_at });
                return Ok(());
            }
        };
        tracing::debug!(?partition, ?compacted, "log compacted");
        let outcome = match compacted.space_needed {
            Some(needed_bytes) => Outcome::NoSpace { needed_bytes, log_bytes: log.size_bytes(), retry_at },
            None => Outcome::Done,
        };
        self.outcomes.insert(partition, outcome);

        for markers in compacted.empty_aborts.chunks(REMOVE_ABORTED_MAX) {
            let markers = markers.to_vec();
            let slot = handle.reserve().await?;
            slot.submit_detached(Input::Extension(ClusterInput::Partitions(partitions::Input::RemoveAborted {
                partition,
                markers,
            })));
        }
        Ok(())
    }

    /// Reports the blocked partitions in the metrics, and warns about the one that needs the least disk space.
    fn report_blocked(&mut self) {
        let blocked_count = self.outcomes.values().filter(|outcome| **outcome != Outcome::Done).count();
        let space_needs = self.outcomes.iter().filter_map(|(partition, outcome)| match outcome {
            Outcome::NoSpace { needed_bytes, .. } => Some((*needed_bytes, *partition)),
            Outcome::Done | Outcome::Failed { .. } => None,
        });
        let smallest = space_needs.min();

        let now = self.handle.now();
        let free_bytes = self.space.usable_bytes();
        if let Some((needed_bytes, partition)) = smallest
            && needed_bytes > free_bytes
            && now >= self.next_warning
        {
            self.next_warning = now.plus_ms(WARNING_INTERVAL_MS);
            tracing::warn!(
                partition = %partition_name(self.handle, partition),
                needed_bytes,
                free_bytes,
                blocked_partitions = blocked_count,
                "not enough disk space for compaction; it resumes when needed_bytes are free"
            );
        }
        self.space.metrics().compaction.set_blocked(blocked_count, smallest.map_or(0, |(needed, _)| needed));
    }
}

fn partition_name(handle: &Handle, partition: TopicPartition) -> String {
    let image = handle.image();
    let TopicPartition { topic_id, partition } = partition;
    match image.topic_by_id(topic_id) {
        Some(topic) => format!("{}-{partition}", topic.name),
        None => format!("{topic_id}-{partition}"),
    }
}

/// The compacted topics and their settings, computed once per metadata image.
struct CompactedTopics {
    lsn: Lsn,
    backoff_ms: i64,
    topics: Vec<(Arc<TopicImage>, CompactionSettings)>,
}

impl CompactedTopics {
    fn of(handle: &Handle) -> Self {
        let image = handle.image();
        let config = handle.config();
        let mut topics = Vec::new();
        for topic in image.topics.values() {
            let topic_config = TopicConfig::from_metadata(config, &image, topic);
            if let Some(settings) = settings_of(&topic_config, handle.memory()) {
                topics.push((Arc::clone(topic), settings));
            }
        }

        let backoff_ms = config.with_dynamic(&image.broker_configs).log_cleaner_backoff_ms.max(1);
        Self { lsn: image.lsn, backoff_ms, topics }
    }
}

fn current_settings(handle: &Handle, partition: TopicPartition) -> Option<CompactionSettings> {
    let image = handle.image();
    let topic = image.topic_by_id(partition.topic_id)?;
    let config = TopicConfig::from_metadata(handle.config(), &image, topic);
    settings_of(&config, handle.memory())
}

/// `None` if the topic is not compacted.
fn settings_of(topic: &TopicConfig, memory: &Budget) -> Option<CompactionSettings> {
    if !topic.is_compact() {
        return None;
    }
    Some(CompactionSettings {
        segment_bytes: u64::try_from(topic.segment_bytes).unwrap_or(0),
        index_interval_bytes: u32::try_from(topic.index_interval_bytes).unwrap_or(0),
        min_cleanable_dirty_ratio: topic.min_cleanable_dirty_ratio,
        min_compaction_lag_ms: topic.min_compaction_lag_ms,
        max_compaction_lag_ms: topic.max_compaction_lag_ms,
        delete_retention_ms: topic.delete_retention_ms,
        memory_bytes: memory.pool(Purpose::Compaction).capacity().max(2 * MIB),
        marks_bytes_max: (memory.operation_bytes_max() / 4).min(256 * MIB),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocked_compaction_is_retried_only_if_it_could_make_progress() {
        let early = TimestampMs(9);
        let late = TimestampMs(10);
        let no_space = Outcome::NoSpace { needed_bytes: 100, log_bytes: 7, retry_at: late };
        assert!(no_space.should_retry(early, 100, 7) && no_space.should_retry(late, 99, 8));
        assert!(!no_space.should_retry(late, 99, 7) && !no_space.should_retry(early, 99, 8));
        let failed = Outcome::Failed { free_bytes: 100, retry_at: late };
        assert!(failed.should_retry(late, 0, 7) && failed.should_retry(early, 300, 7));
        assert!(!failed.should_retry(early, 150, 8));
    }
}
