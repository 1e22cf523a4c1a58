//! Log compaction metrics.

use prometheus::{IntCounter, IntGauge, Registry};

use super::instruments::{counter, gauge, set_saturating};

pub(crate) struct CompactionMetrics {
    segments: IntCounter,
    read_bytes: IntCounter,
    written_bytes: IntCounter,
    blocked_partitions: IntGauge,
    needed_bytes: IntGauge,
}

impl CompactionMetrics {
    pub(super) fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        Ok(Self {
            segments: counter(
                registry,
                "streamkeeper_log_compacted_segments_total",
                "Segments compacted, including new segments that had nothing to remove",
            )?,
            read_bytes: counter(
                registry,
                "streamkeeper_log_compaction_read_bytes_total",
                "Total size of compacted segments before compaction",
            )?,
            written_bytes: counter(
                registry,
                "streamkeeper_log_compaction_written_bytes_total",
                "Bytes written by compaction to segments, indexes and temporary files",
            )?,
            blocked_partitions: gauge(
                registry,
                "streamkeeper_log_compaction_blocked_partitions",
                "Partitions whose last compaction failed or ran out of disk space",
            )?,
            needed_bytes: gauge(
                registry,
                "streamkeeper_log_compaction_needed_bytes",
                "Free disk space that a blocked compaction needs to resume; 0 if none is waiting for space",
            )?,
        })
    }

    /// Records the compaction of one log.
    pub(crate) fn record_compaction(&self, segments: u64, bytes_before: u64) {
        self.segments.inc_by(segments);
        self.read_bytes.inc_by(bytes_before);
    }

    pub(crate) fn record_written(&self, bytes: u64) {
        self.written_bytes.inc_by(bytes);
    }

    pub(crate) fn set_blocked(&self, partitions: usize, needed_bytes: u64) {
        set_saturating(&self.blocked_partitions, partitions);
        set_saturating(&self.needed_bytes, needed_bytes);
    }
}
