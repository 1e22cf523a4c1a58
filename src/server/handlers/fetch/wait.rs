//! Long polling: waits for the partitions' logs to change until a fetch may have enough data. Kafka's counterpart is
//! `DelayedFetch`.

use super::partition::{LogSnapshot, Partition};
use super::session_cache::FetchContext;
use crate::server::context::Context;
use crate::server::handlers::log_changes::any_change;
use crate::storage::log::{Bounds, PartitionLog, ReadLimit, Watch, Watcher};
use crate::types::TimestampMs;

/// A fetch that is waiting for data.
pub(super) struct DelayedFetch {
    /// The partitions that were read, followed by the session's idle partitions whose logs have changed since.
    partitions: Vec<WatchedPartition>,
    /// Collects the indexes of the partitions whose logs have changed.
    watcher: Watcher,
    /// The number of additional bytes needed. If it is 1, any new data is enough.
    bytes_needed: usize,
    /// The sum of the partitions' `grown_bytes`.
    grown_bytes: usize,
    is_read_committed: bool,
}

struct WatchedPartition {
    partition: Partition,
    /// The log's state at the last read.
    snapshot: LogSnapshot,
    /// How much the log has grown since then.
    grown_bytes: usize,
    watch: Watch,
}

/// How a change to a partition's log affects the fetch.
enum LogChange {
    /// The fetch must read again, regardless of sizes.
    MustRead,
    /// The log has grown by this many bytes since the last read.
    Grown(usize),
}

/// Why a wait has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum WaitEnd {
    ReadAgain,
    /// A topic has been deleted, so the fetch must respond after its next read.
    Deleted,
}

impl DelayedFetch {
    pub(super) fn new(bytes_needed: usize, is_read_committed: bool) -> Self {
        Self { partitions: Vec::new(), watcher: Watcher::default(), bytes_needed, grown_bytes: 0, is_read_committed }
    }

    /// Watches a partition for changes since `snapshot`.
    pub(super) fn watch(&mut self, partition: Partition, snapshot: LogSnapshot) {
        let Ok(log) = &partition.log else { return };
        let watch = log.watch(snapshot.bounds, &self.watcher, self.partitions.len());
        self.partitions.push(WatchedPartition { partition, snapshot, grown_bytes: 0, watch });
    }

    /// Returns when another read may yield enough data, the deadline passes, or the long poll is interrupted (by memory
    /// contention or shutdown).
    pub(super) async fn wait(mut self, context: &Context, fetch: &FetchContext, deadline: TimestampMs) -> WaitEnd {
        tokio::select! {
            biased;
            () = self.until_enough(fetch) => {}
            () = context.handle().sleep_until(deadline) => {}
            () = context.long_poll_end().cancelled() => {}
        }
        let has_deleted = self.partitions.iter().any(|watched| watched.watch.log().is_deleted());
        if has_deleted { WaitEnd::Deleted } else { WaitEnd::ReadAgain }
    }

    async fn until_enough(&mut self, fetch: &FetchContext) {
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
        let watched = self.partitions.get(index).expect("a token is the index of a partition");
        let bounds = watched.watch.log().bounds();
        let LogChange::Grown(bytes) = self.classify(watched, bounds) else { return true };
        let watched = self.partitions.get_mut(index).expect("a token is the index of a partition");
        self.grown_bytes = (self.grown_bytes - watched.grown_bytes).saturating_add(bytes);
        watched.grown_bytes = bytes;
        watched.watch = watched.watch.log().watch(bounds, &self.watcher, index);
        self.grown_bytes >= self.bytes_needed
    }

    fn classify(&self, watched: &WatchedPartition, bounds: Bounds) -> LogChange {
        let WatchedPartition { partition, snapshot, watch, .. } = watched;
        if !is_readable(watch.log(), partition) {
            return LogChange::MustRead;
        }
        if bounds.readable_end(self.is_read_committed) <= snapshot.bounds.readable_end(self.is_read_committed) {
            return LogChange::Grown(0);
        }
        let bytes = watch.log().appended_bytes().saturating_sub(snapshot.appended_bytes);
        // If `bytes` is 0, the newly readable batches were appended before the snapshot. Only a read shows their size.
        if self.bytes_needed <= 1 || bytes == 0 {
            return LogChange::MustRead;
        }
        LogChange::Grown(usize::try_from(bytes).unwrap_or(usize::MAX).min(partition.params.max_bytes))
    }
}

/// Whether a read at the fetch offset would succeed.
fn is_readable(log: &PartitionLog, partition: &Partition) -> bool {
    let nothing = ReadLimit { max_bytes: 0, at_least_one: false, allow_partial: false };
    let offset = partition.params.fetch_offset;
    log.read_from_memory(offset, nothing, offset).is_ok()
}
