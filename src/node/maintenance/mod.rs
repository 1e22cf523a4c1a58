//! Background maintenance: runs the tasks for retention, log compaction, dead-letter topics, `__consumer_offsets`, skipped
//! records, failed deletions and unused read buffers. Also schedules the passes of retention and compaction.

pub(super) mod compaction;
pub(super) mod dead_letters;
pub(super) mod holds;
pub(super) mod offsets_topic;
pub(super) mod retention;

use std::sync::Arc;
use std::time::Duration;

use streamkeeper_base::types::{TimestampMs, TopicId};
use streamkeeper_runtime::disk_space::DiskMonitor;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::Handle;
use super::handle::{OffsetsTopicReader, PassRequest, Trigger};
use compaction::{Job, run_compaction};
use retention::RetentionTask;

/// Minimum and maximum pause between passes while free disk space is near the floor (the free-space minimum). Within
/// these limits, a task pauses for as long as its last pass took.
const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(1);
/// How often a waiting task looks for changed configs. A notification would wake it for every commit.
const CONFIG_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A read buffer is freed after one to two such periods without use.
const READ_BUFFER_PERIOD: Duration = Duration::from_secs(10);
/// The pause between attempts to delete files that were in use.
const BUSY_DELETE_INTERVAL: Duration = Duration::from_secs(10);

/// Decides when a periodic task starts its next pass.
pub(super) struct Schedule {
    requests: mpsc::Receiver<PassRequest>,
    /// The request that started the current pass.
    current_request: Option<PassRequest>,
    near_floor: watch::Receiver<()>,
    pass_began: Instant,
}

/// The schedules of the periodic tasks.
pub(super) struct Schedules {
    pub(super) retention: Schedule,
    pub(super) compaction: Schedule,
}

impl Schedule {
    /// Creates a schedule and the trigger that requests a pass from it.
    pub(super) fn channel(space: &DiskMonitor) -> (Self, Trigger) {
        let (trigger, requests) = mpsc::channel(1);
        let schedule =
            Self { requests, current_request: None, near_floor: space.near_floor_polls(), pass_began: Instant::now() };
        (schedule, trigger)
    }

    /// Whether the current pass was started by a trigger for all topics.
    pub(super) fn is_requested(&self) -> bool {
        self.current_request.as_ref().is_some_and(|request| request.forced_topic.is_none())
    }

    /// The topic that the current pass must process even if it is not due.
    pub(super) fn forced_topic(&self) -> Option<TopicId> {
        let request = self.current_request.as_ref()?;
        request.forced_topic
    }

    /// Completes the current pass, then waits until `due`, until a pass is requested, until free space is near the
    /// floor, or until the broker's dynamic configs change. They may have shortened the interval.
    pub(super) async fn wait_until(&mut self, handle: &Handle, due: TimestampMs) {
        if let Some(request) = self.current_request.take() {
            let _ = request.done.send(());
        }

        let backoff_end = Instant::now() + self.pass_began.elapsed().clamp(BACKOFF_MIN, BACKOFF_MAX);
        let near_floor_backoff = async {
            self.near_floor.changed().await?;
            tokio::time::sleep_until(backoff_end).await;
            Ok::<_, watch::error::RecvError>(())
        };
        let configs = Arc::clone(&handle.image().broker_configs);
        let reconfigured = async {
            while configs == handle.image().broker_configs {
                tokio::time::sleep(CONFIG_POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            Some(request) = self.requests.recv() => self.current_request = Some(request),
            () = handle.sleep_until(due) => {}
            Ok(()) = near_floor_backoff => {}
            () = reconfigured => {}
        }
        self.pass_began = Instant::now();
    }
}

/// Runs until `stop` is cancelled or the runtime has stopped.
pub(super) async fn run(
    handle: Handle,
    schedules: Schedules,
    mut retention: RetentionTask,
    cleaner: mpsc::Sender<Job>,
    offsets_topic_readers: mpsc::Receiver<OffsetsTopicReader>,
    space: Arc<DiskMonitor>,
    stop: CancellationToken,
) {
    let tasks = async {
        tokio::join!(
            retention.run(&handle, schedules.retention),
            run_compaction(&handle, schedules.compaction, cleaner, &space),
            dead_letters::run(&handle),
            offsets_topic::run(&handle, offsets_topic_readers),
            holds::run(&handle),
            retry_busy_deletes(&handle),
            free_unused_read_buffers(&handle)
        )
    };
    stop.run_until_cancelled(Box::pin(tasks)).await;
    retention.finish().await;
}

/// Repeats the deletions that failed because a file was in use, because an idle broker has no checkpoint that would.
/// They run on the checkpointer, so that none outlives the lock on the data directory.
async fn retry_busy_deletes(handle: &Handle) {
    loop {
        tokio::time::sleep(BUSY_DELETE_INTERVAL).await;
        if !handle.logs().has_busy_deletes() {
            continue;
        }
        let logs = Arc::clone(handle.logs());
        // If the queue is full, the next attempt follows.
        handle.try_run_on_checkpointer(Box::new(move |_| logs.retry_busy_deletes()));
    }
}

async fn free_unused_read_buffers(handle: &Handle) {
    loop {
        tokio::time::sleep(READ_BUFFER_PERIOD).await;
        handle.logs().free_unused_read_buffers();
    }
}
