//! Long polling: waits until one of the partitions has more to read. Kafka's counterpart is `DelayedFetch`.

use std::time::Duration;

use streamkeeper_base::types::TimestampMs;
use streamkeeper_log::{Bounds, PartitionLog, ReadLimit, Watch, Watcher};

use super::partition::Partition;
use super::session_cache::FetchContext;
use crate::context::Context;
use crate::handlers::log_changes::any_change;

/// A fetch that is below its `min_bytes` reads the same records again after each append. It pauses for a millisecond
/// per this many bytes, so that those reads take only a small part of a core.
const REREAD_BYTES_PER_MS: usize = 128 * 1024;
/// Visiting a partition takes about as long as reading this many bytes.
const PARTITION_BYTES: usize = 2048;

/// A fetch that is waiting for data.
pub(super) struct DelayedFetch {
    /// The partitions that were read, followed by the session's idle partitions whose logs have changed since.
    partitions: Vec<WatchedPartition>,
    /// Collects the indexes of the partitions whose logs have changed.
    watcher: Watcher,
    /// The size of the batches that the last read found.
    found_bytes: usize,
    is_read_committed: bool,
}

struct WatchedPartition {
    partition: Partition,
    /// The log's offsets at the last read.
    snapshot: Bounds,
    watch: Watch,
}

/// Why a wait has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum WaitEnd {
    ReadAgain,
    /// A topic has been deleted, so the fetch must respond after its next read.
    Deleted,
}

impl DelayedFetch {
    pub(super) fn new(found_bytes: usize, is_read_committed: bool) -> Self {
        Self { partitions: Vec::new(), watcher: Watcher::default(), found_bytes, is_read_committed }
    }

    /// Watches a partition for changes since `snapshot`.
    pub(super) fn watch(&mut self, partition: Partition, snapshot: Bounds) {
        let Ok(log) = &partition.log else { return };
        let watch = log.watch(snapshot, &self.watcher, self.partitions.len());
        self.partitions.push(WatchedPartition { partition, snapshot, watch });
    }

    /// Returns when another read may yield more data, the deadline passes, or the long poll is interrupted (by memory
    /// contention or shutdown).
    pub(super) async fn wait(mut self, context: &Context, fetch: &FetchContext, deadline: TimestampMs) -> WaitEnd {
        tokio::select! {
            biased;
            () = self.until_more(fetch) => {}
            () = context.handle().sleep_until(deadline) => {}
            () = context.long_poll_end().cancelled() => {}
        }
        let has_deleted = self.partitions.iter().any(|watched| watched.watch.log().is_deleted());
        if has_deleted { WaitEnd::Deleted } else { WaitEnd::ReadAgain }
    }

    async fn until_more(&mut self, fetch: &FetchContext) {
        let pause_ms = (self.found_bytes + self.partitions.len() * PARTITION_BYTES) / REREAD_BYTES_PER_MS;
        if self.found_bytes > 0 && pause_ms > 0 {
            tokio::time::sleep(Duration::from_millis(pause_ms as u64)).await;
        }
        loop {
            tokio::select! {
                biased;
                () = any_change(&self.watcher) => {}
                woken = fetch.idle_partitions_changed() => {
                    // A stale fetch must stop waiting.
                    let Some(woken) = woken else { return };
                    for (partition, snapshot) in woken {
                        self.watch(partition, snapshot);
                    }
                }
            }
            for index in self.watcher.take() {
                let should_read = self.record_change(index);
                if should_read {
                    return;
                }
            }
        }
    }

    /// Records a change to a partition's log, and returns whether the fetch should read again.
    fn record_change(&mut self, index: usize) -> bool {
        let watched = self.partitions.get_mut(index).expect("a token is the index of a partition");
        let log = watched.watch.log();
        let bounds = log.bounds();
        let end_of = |bounds: Bounds| bounds.readable_end(self.is_read_committed);
        if end_of(bounds) > end_of(watched.snapshot) || !is_readable(log, &watched.partition) {
            return true;
        }
        watched.watch = log.watch(bounds, &self.watcher, index);
        false
    }
}

/// Whether a read at the fetch offset would succeed.
fn is_readable(log: &PartitionLog, partition: &Partition) -> bool {
    let nothing = ReadLimit { max_bytes: 0, at_least_one: false, allow_partial: false };
    let offset = partition.params.fetch_offset;
    log.read_from_memory(offset, nothing, offset).is_ok()
}
