//! Allocates producer ids in blocks, like Kafka's `ProducerIdManager`.
//!
//! One record reserves a block, and ids are then allocated from it without further records. Every startup skips to
//! the current time in microseconds, so that it reuses no id even if the data directory was rolled back or emptied. If two
//! producers had the same id, the broker could discard the records of one as duplicates.

use streamkeeper_base::types::{ErrorCode, Lsn, ProducerId, Rng, TimestampMs};

use super::records::{ProducerIdsValue, Record};

/// The number of ids per block, as in Kafka.
const BLOCK_SIZE: i64 = 1000;
/// The minimum number of ids that a startup skips if the clock is behind the reserved ids.
const SKIPPED_MIN: u64 = 1 << 32;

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

    /// Advances `next` past every id that an earlier run may have allocated. Returns the record that reserves the
    /// skipped ids.
    ///
    /// No run allocates an id per microsecond, so the clock is ahead of them all. Until the year 2255, such ids stay
    /// below 2^53, the limit of JavaScript clients.
    pub(super) fn skip(&self, next: &mut ProducerId, wall: TimestampMs, rng: &mut Rng) -> Record {
        let wall_us = wall.0.saturating_mul(1000);
        let skipped_to = if wall_us > self.reserved_below.0 {
            wall_us
        } else {
            // The clock is wrong, or once was. Only chance can tell two starts from the same data apart.
            self.reserved_below.0.saturating_add_unsigned(SKIPPED_MIN + rng.next_u64() % SKIPPED_MIN)
        };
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
        let record = ProducerIds::default().skip(&mut next, wall, &mut Rng::from_seed(1));
        assert_eq!(next, unused);
        assert_eq!(record, Record::ProducerIds { value: ProducerIdsValue { reserved_below: unused } });
    }

    #[test]
    fn two_starts_from_the_same_data_get_different_ids() {
        let first_id = |reserved_below, wall_ms, seed| {
            let ids = ProducerIds { reserved_below: ProducerId(reserved_below), lsn: Lsn(1) };
            let mut next = ids.reserved_below;
            ids.skip(&mut next, TimestampMs(wall_ms), &mut Rng::from_seed(seed));
            next.0
        };
        assert_eq!([first_id(0, 7_000, 1), first_id(0, 7_001, 1)], [7_000_000, 7_001_000]);

        let ahead = 9_000_000;
        let [one, other] = [1, 2].map(|seed| first_id(ahead, 7_000, seed));
        assert!(one.min(other) > ahead + 1_000_000 && one.abs_diff(other) > 1_000_000, "{one} {other}");
    }
}
