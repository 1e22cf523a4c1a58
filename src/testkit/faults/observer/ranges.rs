//! A set of offsets, stored as ranges.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use streamkeeper_base::types::Offset;

/// The number of ranges that the `Display` form lists.
const LISTED_MAX: usize = 5;

/// The end of each range by its start. Ranges are not empty, and neither overlap nor touch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct OffsetSet(BTreeMap<Offset, Offset>);

impl OffsetSet {
    pub(super) fn of(range: Range<Offset>) -> Self {
        let mut set = Self::default();
        set.insert(range);
        set
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn contains(&self, offset: Offset) -> bool {
        self.0.range(..=offset).next_back().is_some_and(|(_, end)| offset < *end)
    }

    pub(super) fn ranges(&self) -> impl Iterator<Item = Range<Offset>> {
        self.0.iter().map(|(start, end)| *start..*end)
    }

    /// Adds a range. Returns whether the set has more ranges than before.
    pub(super) fn insert(&mut self, mut range: Range<Offset>) -> bool {
        if range.is_empty() {
            return false;
        }
        let count = self.0.len();
        while let Some((&start, &end)) = self.0.range(..=range.end).next_back()
            && end >= range.start
        {
            self.0.remove(&start);
            range = range.start.min(start)..range.end.max(end);
        }
        self.0.insert(range.start, range.end);
        self.0.len() > count
    }

    pub(super) fn insert_one(&mut self, offset: Offset) {
        self.insert(offset..Offset(offset.0.saturating_add(1)));
    }

    /// The parts of `range` that are in the set, from the highest to the lowest.
    pub(super) fn overlap(&self, range: Range<Offset>) -> Vec<Range<Offset>> {
        let below_end = self.0.range(..range.end).rev();
        let parts = below_end.map(|(start, end)| range.start.max(*start)..range.end.min(*end));
        parts.take_while(|part| !part.is_empty()).collect()
    }

    /// Removes the offsets that are in `other`.
    pub(super) fn subtract(&mut self, other: &Self) {
        let before = std::mem::take(self);
        for mut range in before.ranges() {
            for part in other.overlap(range.clone()) {
                self.insert(part.end..range.end);
                range.end = part.start;
            }
            self.insert(range);
        }
    }
}

impl fmt::Display for OffsetSet {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_single = |range: &Range<Offset>| range.end.0 - 1 == range.start.0;
        let is_one_offset = self.0.len() == 1 && self.ranges().all(|range| is_single(&range));
        out.write_str(if is_one_offset { "offset" } else { "offsets" })?;
        for (index, range) in self.ranges().take(LISTED_MAX).enumerate() {
            let separator = if index == 0 { "" } else { "," };
            write!(out, "{separator} {}", range.start)?;
            if !is_single(&range) {
                write!(out, " to {}", range.end.0 - 1)?;
            }
        }
        if self.0.len() > LISTED_MAX {
            out.write_str(" and more")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn set_of(ranges: &[(i64, i64)]) -> OffsetSet {
        let mut set = OffsetSet::default();
        for (start, end) in ranges {
            set.insert(Offset(*start)..Offset(*end));
        }
        set
    }

    fn offsets(ranges: &[(i64, i64)]) -> BTreeSet<i64> {
        ranges.iter().flat_map(|(start, end)| *start..*end).collect()
    }

    #[test]
    fn subtraction_agrees_with_sets_of_single_offsets() {
        let ranges: Vec<(i64, i64)> = (0..5).flat_map(|start| (start..6).map(move |end| (start, end))).collect();
        for &first in &ranges {
            for &second in &ranges {
                for &third in &ranges {
                    let mut difference = set_of(&[first, (3, 4)]);
                    difference.subtract(&set_of(&[second, third]));
                    let mut expected = OffsetSet::default();
                    for offset in &offsets(&[first, (3, 4)]) - &offsets(&[second, third]) {
                        expected.insert_one(Offset(offset));
                    }
                    assert_eq!(difference, expected, "{first:?} without {second:?} and {third:?}");
                }
            }
        }
    }

    #[test]
    fn display_merges_adjacent_ranges_and_lists_the_first_ones() {
        assert_eq!(set_of(&[(3, 4)]).to_string(), "offset 3");
        assert_eq!(set_of(&[(7, 8), (0, 2), (2, 4)]).to_string(), "offsets 0 to 3, 7");
        let many = [0, 2, 4, 6, 8, 10].map(|start| (start, start + 1));
        assert_eq!(set_of(&many).to_string(), "offsets 0, 2, 4, 6, 8 and more");
    }
}
