//! Decides how much of a partition and its mirror to read. The search starts with short tails, and doubles them until
//! they [align](super::align) or reach the limit.

use std::ops::Range;

use super::align::{Fingerprint, Mismatch, Tail, Translation, align};

/// One of the two clusters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Source,
    Target,
}

/// What the caller of [`Search::step`] does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Read the committed records at these offsets, and pass them to [`Search::prepend`].
    Read(Side, Range<i64>),
    Found(Translation),
    /// The offset has no safe translation.
    Failed(Mismatch),
    /// The offset has no safe translation within the limit.
    LimitReached,
}

/// The state of the search in one partition.
#[derive(Clone, Debug)]
pub(super) struct Search {
    pub(super) source: Tail,
    pub(super) target: Tail,
    /// The source offset to translate, which must be within the source's log.
    pub(super) committed: i64,
    /// Whether the target topic is compacted.
    pub(super) is_compacted: bool,
    /// The number of source records to read before the compared ones, if there are that many within `limit`.
    pub(super) margin: u16,
    /// The maximum length of each tail, in offsets.
    pub(super) limit: i64,
}

impl Search {
    /// Returns the next step.
    pub(super) fn step(&self) -> Step {
        let Self { source, target, committed, .. } = self;
        if source.log.end - committed > self.limit {
            return Step::LimitReached;
        }

        // The source's tail must reach back to the committed offset. A record before that offset proves that it does.
        if source.count_before(*committed) == 0
            && let Some(read) = self.extend(Side::Source, source)
        {
            return read;
        }
        match align(source, *committed, target, self.is_compacted) {
            Ok(alignment) => {
                if alignment.margin < self.margin.into()
                    && let Some(read) = self.extend(Side::Source, source)
                {
                    return read;
                }
                Step::Found(alignment.translation)
            }
            Err(mismatch) => {
                if let Some(read) = self.extend(Side::Target, target) {
                    return read;
                }
                let is_conclusive = target.is_complete() && (source.is_complete() || !source.records.is_empty());
                if is_conclusive { Step::Failed(mismatch) } else { Step::LimitReached }
            }
        }
    }

    /// Adds the result of a [`Step::Read`] that began at `start`.
    pub(super) fn prepend(&mut self, side: Side, start: i64, records: Vec<Fingerprint>) {
        let tail = match side {
            Side::Source => &mut self.source,
            Side::Target => &mut self.target,
        };
        tail.start = start;
        tail.records.splice(..0, records);
    }

    /// Returns the read that doubles a tail, unless the tail is complete or at the limit.
    fn extend(&self, side: Side, tail: &Tail) -> Option<Step> {
        // The first read covers the group's lag and the margin. It allows four offsets for each record of the margin,
        // because transaction markers have offsets too.
        let initial = (self.source.log.end - self.committed).saturating_add(4 * i64::from(self.margin) + 1);
        let len = (tail.log.end - tail.start).saturating_mul(2).max(initial).min(self.limit);
        let start = (tail.log.end - len).max(tail.log.start);
        (start < tail.start).then_some(Step::Read(side, start..tail.start))
    }
}
