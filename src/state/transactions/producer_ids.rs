//! Allocates producer ids in blocks, like Kafka's `ProducerIdManager`.
//!
//! One record reserves a block, and ids are then allocated from it without further records. A restart skips the rest of
//! the block.

use super::records::{ProducerIdsValue, Record};
use crate::types::{ErrorCode, Lsn, ProducerId, TimestampMs};

/// The number of ids per block, as in Kafka.
const BLOCK_SIZE: i64 = 1000;
/// The minimum number of ids that are skipped after changes were lost.
const SKIPPED_MIN: i64 = 1 << 32;

/// Hard state: the end of the reserved id range.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ProducerIds {
    /// Ids below this may already have been allocated.
    pub(super) reserved_below: ProducerId,
    /// The LSN of the latest reservation.
    pub(super) lsn: Lsn,
}

impl ProducerIds {
    /// Returns the id in `next` and advances `next`. If the id is outside the reserved block, adds a record for a new
    /// block to `records`, which the caller must include in the decision.
    pub(super) fn allocate(&self, next: &mut ProducerId, records: &mut Vec<Record>) -> Result<ProducerId, ErrorCode> {
        let id = *next;
        if id >= self.reserved_below {
            let reserved_below = id.0.checked_add(BLOCK_SIZE).map(ProducerId).ok_or(ErrorCode::UnknownServerError)?;
            records.push(Record::ProducerIds { value: ProducerIdsValue { reserved_below } });
        }
        *next = ProducerId(id.0.saturating_add(1));
        Ok(id)
    }

    /// Advances `next` past every id that lost changes may have allocated. Returns the record that reserves the skipped
    /// ids.
    ///
    /// `next` becomes at least the Unix time in microseconds. A second restore of the same backup therefore skips the
    /// ids allocated after the first restore. Until the year 2255, such ids stay below 2^53, the limit of JavaScript
    /// clients.
    pub(super) fn skip(&self, next: &mut ProducerId, wall: TimestampMs) -> Record {
        let wall_us = wall.0.saturating_mul(1000);
        let skipped_to = self.reserved_below.0.saturating_add(SKIPPED_MIN).max(wall_us);
        // After a reset, `next` may be higher already, because it has skipped the ids of the previous broker.
        *next = ProducerId(skipped_to).max(*next);
        Record::ProducerIds { value: ProducerIdsValue { reserved_below: *next } }
    }

    pub(super) fn replay(&mut self, lsn: Lsn, value: ProducerIdsValue) {
        self.reserved_below = self.reserved_below.max(value.reserved_below);
        self.lsn = self.lsn.max(lsn);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skipping_never_returns_to_an_id_that_was_skipped_before() {
        let wall = TimestampMs(1_577_836_800_000);
        let unused = ProducerId(wall.0 * 1000 + 5);
        let mut next = unused;
        let record = ProducerIds::default().skip(&mut next, wall);
        assert_eq!(next, unused);
        assert_eq!(record, Record::ProducerIds { value: ProducerIdsValue { reserved_below: unused } });
    }
}
