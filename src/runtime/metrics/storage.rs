//! Metrics of the journal, the KV store, disk space and log compaction.

use std::time::Instant;

use prometheus::{Histogram, IntGauge};
use streamkeeper_storage::store::StoreHealth;

use super::table::{LATENCY_BUCKETS, metrics, set_saturating};

metrics! {
    /// A gateway has these too, for its writes to the upstream cluster.
    pub struct JournalMetrics {
        sync_seconds: Histogram = "streamkeeper_journal_sync_duration_seconds", "Duration of journal fsyncs",
            buckets = LATENCY_BUCKETS;
        is_syncing: IntGauge = "streamkeeper_journal_sync_running",
            "1 while a journal fsync is in progress, otherwise 0";
        group_commits: IntCounter = "streamkeeper_journal_rounds_total", "Group commits written to the journal";
        entries: IntCounter = "streamkeeper_journal_entries_total",
            "Entries (atomic state changes) written to the journal";
        pub(super) written_bytes: IntCounter = "streamkeeper_journal_written_bytes_total",
            "Bytes of keys, values and batches written to the journal";
    }
}

impl JournalMetrics {
    /// Starts timing an fsync.
    pub fn time_sync(&self) -> Timing<'_> {
        Timing::start(&self.sync_seconds, &self.is_syncing)
    }

    pub fn record_group_commit(&self, entries: usize, bytes: u64) {
        self.group_commits.inc();
        self.entries.inc_by(u64::try_from(entries).unwrap_or(u64::MAX));
        self.written_bytes.inc_by(bytes);
    }
}

metrics! {
    pub(crate) struct StoreMetrics {
        journal_live_bytes: IntGauge = "streamkeeper_journal_live_bytes",
            "Maximum number of journal bytes that a restart would replay";
        checkpoint_seconds: Histogram = "streamkeeper_checkpoint_duration_seconds",
            "Duration of checkpoints, including the segment syncs and the writes to the KV store and its second copy",
            buckets = LATENCY_BUCKETS;
        is_checkpointing: IntGauge = "streamkeeper_checkpoint_running",
            "1 while a checkpoint is in progress, otherwise 0";
        was_rebuilt: IntGauge = "streamkeeper_state_rebuilt",
            "1 if the last startup found the KV store damaged and rebuilt it from its second copy, otherwise 0";
        lacks_second_copy: IntGauge = "streamkeeper_state_copy_failed",
            "1 while the second copy of the KV store cannot be written, otherwise 0";
    }
}

impl StoreMetrics {
    pub(crate) fn set_journal_live_bytes(&self, live_bytes: u64) {
        set_saturating(&self.journal_live_bytes, live_bytes);
    }

    /// Starts timing a checkpoint.
    pub(crate) fn time_checkpoint(&self) -> Timing<'_> {
        Timing::start(&self.checkpoint_seconds, &self.is_checkpointing)
    }

    pub(crate) fn set_health(&self, health: StoreHealth) {
        self.was_rebuilt.set(i64::from(health.was_rebuilt));
        self.lacks_second_copy.set(i64::from(health.lacks_second_copy));
    }
}

metrics! {
    pub struct DiskMetrics {
        usable_bytes: IntGauge = "streamkeeper_disk_free_bytes", "Free bytes on the disk that holds the data directory";
        floor_bytes: IntGauge = "streamkeeper_disk_floor_bytes",
            "Bytes that must stay free: disk.free.min.bytes plus the size of the KV store";
        is_low: IntGauge = "streamkeeper_disk_short",
            "1 while records, offset commits and new topics are rejected or wait because disk space is low, \
             otherwise 0";
        spool_bytes: IntGauge = "streamkeeper_disk_spool_bytes",
            "Bytes in temporary files that hold the requests and responses of slow clients";
    }
}

impl DiskMetrics {
    /// Records the result of a disk space check.
    pub(crate) fn update(&self, usable_bytes: u64, floor_bytes: u64, is_low: bool) {
        set_saturating(&self.usable_bytes, usable_bytes);
        set_saturating(&self.floor_bytes, floor_bytes);
        self.is_low.set(i64::from(is_low));
    }

    pub fn spool_grew(&self, bytes: usize) {
        self.spool_bytes.add(i64::try_from(bytes).expect("the spool is bounded"));
    }

    pub fn spool_shrank(&self, bytes: usize) {
        self.spool_bytes.sub(i64::try_from(bytes).expect("the spool is bounded"));
    }
}

metrics! {
    pub struct CompactionMetrics {
        segments: IntCounter = "streamkeeper_log_compacted_segments_total",
            "Segments compacted, including new segments that had nothing to remove";
        read_bytes: IntCounter = "streamkeeper_log_compaction_read_bytes_total",
            "Total size of compacted segments before compaction";
        written_bytes: IntCounter = "streamkeeper_log_compaction_written_bytes_total",
            "Bytes written by compaction to segments, indexes and temporary files";
        blocked_partitions: IntGauge = "streamkeeper_log_compaction_blocked_partitions",
            "Partitions whose last compaction failed or ran out of disk space";
        needed_bytes: IntGauge = "streamkeeper_log_compaction_needed_bytes",
            "Free disk space that a blocked compaction needs to resume; 0 if none is waiting for space";
    }
}

impl CompactionMetrics {
    /// Records the compaction of one log.
    pub fn record_compaction(&self, segments: u64, bytes_before: u64) {
        self.segments.inc_by(segments);
        self.read_bytes.inc_by(bytes_before);
    }

    pub fn record_written(&self, bytes: u64) {
        self.written_bytes.inc_by(bytes);
    }

    pub fn set_blocked(&self, partitions: usize, needed_bytes: u64) {
        set_saturating(&self.blocked_partitions, partitions);
        set_saturating(&self.needed_bytes, needed_bytes);
    }
}

/// A measurement of an operation that never runs concurrently and may hang. Dropping it without calling
/// [`Timing::done`] records no duration.
pub struct Timing<'a> {
    seconds: &'a Histogram,
    is_running: &'a IntGauge,
    started: Instant,
}

impl<'a> Timing<'a> {
    #[allow(clippy::disallowed_methods, reason = "the duration is only measured and affects no decision")]
    fn start(seconds: &'a Histogram, is_running: &'a IntGauge) -> Self {
        is_running.set(1);
        Self { seconds, is_running, started: Instant::now() }
    }

    /// Records the elapsed time.
    pub fn done(self) {
        self.seconds.observe(self.started.elapsed().as_secs_f64());
    }
}

impl Drop for Timing<'_> {
    fn drop(&mut self) {
        self.is_running.set(0);
    }
}
