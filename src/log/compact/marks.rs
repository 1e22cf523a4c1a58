//! The decisions of a compaction's first phase, stored as one bit per record and one per batch.
//!
//! Records and batches are numbered consecutively in log order. Offsets are unsuitable as bit indexes, because they are
//! sparse in a compacted segment.

use std::collections::TryReserveError;
use std::ops::Range;

use streamkeeper_batch::BatchHeader;

use crate::segment_info::SegmentInfo;

const WORD_BITS: u64 = u64::BITS as u64;

/// A set of numbers below `len`. Inserting a number at or above `len` has no effect.
#[derive(Default)]
pub(super) struct BitSet {
    words: Vec<u64>,
    len: u64,
}

impl BitSet {
    pub(super) fn grow_to(&mut self, len: u64) -> Result<(), TryReserveError> {
        let words = usize::try_from(len.div_ceil(WORD_BITS)).unwrap_or(usize::MAX);
        if words > self.words.capacity() {
            // Grow by an eighth, because doubling would waste up to half of the memory budget.
            self.words.try_reserve_exact((words - self.words.len()).max(words / 8))?;
        }
        self.words.resize(words, 0);
        self.len = len;
        Ok(())
    }

    pub(super) fn insert(&mut self, number: u64) {
        if number >= self.len {
            return;
        }
        let index = usize::try_from(number / WORD_BITS).expect("the index is below the number of words");
        let word = self.words.get_mut(index).expect("the words hold `len` bits");
        *word |= 1 << (number % WORD_BITS);
    }

    pub(super) fn contains(&self, number: u64) -> bool {
        self.word_of(number) & (1 << (number % WORD_BITS)) != 0
    }

    /// Counts the members of the set that lie in the range.
    pub(super) fn count(&self, Range { mut start, end }: Range<u64>) -> u64 {
        let mut count = 0;
        while start < end {
            let first_bit = start % WORD_BITS;
            let len = (WORD_BITS - first_bit).min(end - start);
            // Shift out the bits below the range, and then those above it.
            let bits_in_range = (self.word_of(start) >> first_bit) << (WORD_BITS - len);
            count += u64::from(bits_in_range.count_ones());
            start += len;
        }
        count
    }

    fn word_of(&self, number: u64) -> u64 {
        let Ok(index) = usize::try_from(number / WORD_BITS) else { return 0 };
        self.words.get(index).copied().unwrap_or(0)
    }
}

/// The position of a batch in log order: its sequence number among the batches, and that of its first record among the
/// records.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Ordinal {
    pub(super) batch: u64,
    pub(super) record: u64,
}

impl Ordinal {
    /// Returns the ordinal of the batch that follows the one with `header`.
    pub(super) fn after(self, header: &BatchHeader) -> Self {
        Self { batch: self.batch + 1, record: self.record + u64::try_from(header.record_count).unwrap_or(0) }
    }
}

/// A segment to be compacted, with the range of ordinals that it covers.
#[derive(Clone, Copy, Debug)]
pub(super) struct SourceSegment {
    pub(super) info: SegmentInfo,
    pub(super) start: Ordinal,
    pub(super) end: Ordinal,
}

impl SourceSegment {
    pub(super) fn records(&self) -> u64 {
        self.end.record - self.start.record
    }
}

/// The marks for a run of consecutive segments.
#[derive(Default)]
pub(super) struct Marks {
    /// The records to remove. Each can be removed independently of the others.
    pub(super) obsolete: BitSet,
    /// Batches that contain tombstones or an unused transaction marker but have no delete horizon yet.
    pub(super) needs_horizon: BitSet,
}

impl Marks {
    pub(super) fn obsolete_in(&self, source: &SourceSegment) -> u64 {
        self.obsolete.count(source.start.record..source.end.record)
    }

    /// The memory used by the marks.
    pub(super) fn bytes(&self) -> usize {
        (self.obsolete.words.capacity() + self.needs_horizon.words.capacity()) * size_of::<u64>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bits_are_counted_in_any_range_and_those_beyond_the_limit_are_ignored() {
        let mut bits = BitSet::default();
        bits.grow_to(130).unwrap();
        let members = [0, 1, 63, 64, 127, 129];
        for number in members.into_iter().chain([130, u64::MAX]) {
            bits.insert(number);
        }
        assert_eq!((0..200).filter(|number| bits.contains(*number)).collect::<Vec<_>>(), members);
        for range in [0..0, 0..64, 1..63, 63..65, 64..128, 2..200] {
            let expected = members.iter().filter(|number| range.contains(*number)).count();
            assert_eq!(bits.count(range), expected as u64);
        }
    }
}
