//! Retention: finds the segments that exceed the time or size limit (Kafka's `UnifiedLog.deleteOldSegments`).
//!
//! Nothing is deleted here. The resulting offset becomes the log start offset once it is durable in the journal. The
//! writer then deletes the segments below it, as it does whenever the log start offset advances.

use streamkeeper_base::types::{ExpiryTime, Offset, TimestampMs};

use super::partition::PartitionLog;
use super::segment::Segment;
use super::segment_info::SegmentInfo;

/// Kafka's `retention.ms` and `retention.bytes`. `None` means unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    pub ms: Option<i64>,
    pub bytes: Option<u64>,
}

impl PartitionLog {
    /// Returns the new log start offset that retention requires, if it is above the current one.
    ///
    /// The result can be the log end offset. In that case the active segment has expired too, and the next append
    /// creates a new one.
    pub fn expired_below(&self, retention: Retention, now: ExpiryTime) -> Option<Offset> {
        let bounds = self.bounds();
        let handles = self.segments();
        let mut segments: Vec<SegmentInfo> = handles.iter().map(|segment| segment.info()).collect();
        let mut surplus = retention.bytes.map_or(0, |max| total_bytes(&segments).saturating_sub(max));

        // A segment that extends past the high watermark is not fully durable yet and cannot expire.
        let durable_count = segments.iter().take_while(|segment| segment.next_offset <= bounds.high_watermark).count();
        segments.truncate(durable_count);

        let mut expired_count = 0;
        for segment in &segments {
            if segment.bytes == 0 || segment.bytes > surplus {
                break;
            }
            surplus -= segment.bytes;
            expired_count += 1;
        }

        if let Some(retention_ms) = retention.ms {
            // A segment with a timestamp in the future is retained.
            let age_ms = |segment: &Segment| now.age_ms(self.last_timestamp_of(segment));
            let within_size_limit = handles.iter().take(durable_count).skip(expired_count);
            expired_count += within_size_limit.take_while(|segment| age_ms(segment) > retention_ms).count();
        }

        segments.truncate(expired_count);
        let last_expired = segments.last()?;
        (last_expired.next_offset > bounds.log_start).then_some(last_expired.next_offset)
    }

    /// The time from which a segment's age is measured: its largest timestamp, or the file's modification time if no
    /// record has one.
    pub(super) fn last_timestamp_of(&self, segment: &Segment) -> TimestampMs {
        if let Some(largest) = segment.info().largest {
            return largest.timestamp;
        }
        let modified = segment.open(self.location()).ok().and_then(|file| file.modified().ok());
        // If the age is unknown, keep the segment.
        modified.unwrap_or(TimestampMs(i64::MAX))
    }
}

fn total_bytes(segments: &[SegmentInfo]) -> u64 {
    segments.iter().map(|segment| segment.bytes).sum()
}
