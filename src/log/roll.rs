//! Decides when to roll the active segment without an append. Only closed segments are compacted, so a segment must not
//! stay active forever when producers are idle or their appends are rejected.
//!
//! Each method returns the base offset of the segment to pass to [`LogWriter::roll`](super::LogWriter::roll).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use streamkeeper_base::types::{Offset, TimestampMs};

use super::partition::PartitionLog;
use super::segment::Segment;
use super::segment_info::SegmentInfo;

/// Minimum size of a segment that is rolled to free disk space.
const ROLL_BYTES_MIN: u64 = 16 * 1024;
/// The minimum of `segment.bytes`. The disk bounds the number of larger segments, but not that of smaller ones.
pub(super) const SMALL_SEGMENT_BYTES: u64 = 1024 * 1024;
/// The number of segments up to which a log may always roll by age.
const SEGMENTS_PER_LOG_MIN: usize = 4;

/// A topic's segment settings: Kafka's `segment.bytes`, `segment.ms` and `index.interval.bytes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentSettings {
    /// A segment is rolled before it would exceed this size.
    pub segment_bytes: u32,
    /// A segment is rolled when a new batch's timestamp is more than this far past that of its first batch.
    pub segment_ms: i64,
    /// The number of bytes between index entries.
    pub index_interval_bytes: u32,
}

impl PartitionLog {
    /// Whether the active segment may be rolled because of its age. A small one may not if this log has used its equal part
    /// of [`LogOptions::segments_max`](super::LogOptions::segments_max).
    pub(super) fn may_roll_by_age(&self, active: &SegmentInfo) -> bool {
        let shared = self.shared();
        let count_max = shared.segments_max / shared.written_log_count.load(Ordering::Relaxed).max(1);
        active.bytes >= SMALL_SEGMENT_BYTES || self.segment_count() < count_max.max(SEGMENTS_PER_LOG_MIN)
    }

    /// The active segment, if it is older than `segment.ms` or larger than `segment.bytes`.
    ///
    /// The age is measured from the segment's creation until `now`. If record timestamps were used, producing records
    /// with old timestamps would roll a segment at every check. The creation time is unknown after a restart, so a
    /// recovered segment's age is measured from its first batch's timestamp until the wall-clock time `wall`.
    pub fn overdue_segment(&self, settings: &SegmentSettings, now: TimestampMs, wall: TimestampMs) -> Option<Offset> {
        let segment = self.active_segment()?;
        let info = segment.info();
        let age_ms = match segment.created() {
            Some(created) => now.0.saturating_sub(created.0),
            None if info.first_timestamp.0 >= 0 => wall.0.saturating_sub(info.first_timestamp.0),
            None => wall.0.saturating_sub(self.last_timestamp_of(&segment).0),
        };
        let is_too_old = age_ms > settings.segment_ms && self.may_roll_by_age(&info);
        let is_overdue = is_too_old || info.bytes > u64::from(settings.segment_bytes);
        is_overdue.then_some(info.base_offset)
    }

    /// The active segment, if compacting it is worthwhile now that disk space is low.
    ///
    /// The segment must have at least `ROLL_BYTES_MIN` bytes. While appends are rejected, that is the only condition.
    /// Otherwise the segment must also be at least an eighth of the log, and dirty closed segments at most a tenth.
    /// These fractions bound the number of segments and how often clean data is rewritten.
    pub fn segment_to_compact(&self, are_appends_rejected: bool) -> Option<Offset> {
        let active = self.active_segment()?.info();
        if active.bytes < ROLL_BYTES_MIN {
            return None;
        }
        if are_appends_rejected {
            return Some(active.base_offset);
        }

        let segments = self.segment_infos();
        let log_bytes = self.size_bytes();
        let closed_and_dirty = segments.iter().rev().skip(1).filter(|segment| !segment.is_compacted());
        let dirty_bytes: u64 = closed_and_dirty.map(|segment| segment.bytes).sum();
        let is_worthwhile = active.bytes >= log_bytes / 8 && dirty_bytes <= log_bytes / 10;
        is_worthwhile.then_some(active.base_offset)
    }

    /// The active segment, whatever its age and size, unless it is empty.
    pub fn nonempty_active_segment(&self) -> Option<Offset> {
        Some(self.active_segment()?.info().base_offset)
    }

    fn active_segment(&self) -> Option<Arc<Segment>> {
        self.segment_of(Offset(i64::MAX)).filter(|segment| !segment.is_closed() && segment.info().bytes > 0)
    }
}
