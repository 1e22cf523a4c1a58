//! A partition's aborted transactions, whose records `read_committed` consumers must skip (Kafka's `TransactionIndex`).
//!
//! This list is an in-memory copy for readers. The durable copy is part of the partition state.

use std::collections::VecDeque;

use streamkeeper_base::types::{Offset, ProducerId};
use streamkeeper_batch::BatchHeader;

/// An aborted transaction. Its records lie between `first_offset` and `last_offset`, interleaved with those of other
/// producers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedTxn {
    pub producer_id: ProducerId,
    /// The offset of the transaction's first record.
    pub first_offset: Offset,
    /// The offset of the abort marker.
    pub last_offset: Offset,
    /// The last stable offset right after the abort. Every transaction that ends later starts at or above it.
    pub last_stable_offset: Offset,
}

impl AbortedTxn {
    /// Whether `batch` holds records of this transaction. The abort marker does not count.
    pub fn contains(&self, batch: &BatchHeader) -> bool {
        batch.attributes.is_transactional()
            && batch.producer_id == self.producer_id
            && (self.first_offset..self.last_offset).contains(&batch.base_offset)
    }
}

/// The aborted transactions of one partition, sorted by marker offset. Retention and compaction remove the oldest.
#[derive(Debug, Default)]
pub(super) struct AbortedTxns(VecDeque<AbortedTxn>);

impl AbortedTxns {
    /// Adds a transaction unless it is already present. Markers arrive in offset order, during recovery too.
    pub(super) fn add(&mut self, aborted: AbortedTxn) {
        let index = self.0.partition_point(|existing| existing.last_offset < aborted.last_offset);
        if self.0.get(index).is_none_or(|existing| existing.last_offset != aborted.last_offset) {
            self.0.insert(index, aborted);
        }
    }

    /// Returns the transactions whose offset range, including the marker, overlaps `from..to`, sorted by first offset.
    pub(super) fn overlapping(&self, from: Offset, to: Offset) -> Vec<AbortedTxn> {
        let first = self.0.partition_point(|aborted| aborted.last_offset < from);
        let mut overlapping = Vec::new();
        for aborted in self.0.range(first..) {
            if aborted.first_offset < to {
                overlapping.push(*aborted);
            }
            if aborted.last_stable_offset >= to {
                break;
            }
        }
        overlapping.sort_by_key(|aborted| aborted.first_offset);
        overlapping
    }

    /// Removes the transaction whose marker is at this offset.
    pub(super) fn forget(&mut self, marker: Offset) {
        if let Ok(index) = self.0.binary_search_by_key(&marker, |aborted| aborted.last_offset) {
            self.0.remove(index);
            self.shrink();
        }
    }

    /// Removes the transactions that lie entirely below `log_start`.
    pub(super) fn forget_below(&mut self, log_start: Offset) {
        let count = self.0.partition_point(|aborted| aborted.last_offset < log_start);
        self.0.drain(..count);
        self.shrink();
    }

    /// Frees the memory of a list that has lost most of its entries.
    fn shrink(&mut self) {
        if self.0.len() < self.0.capacity() / 4 {
            self.0.shrink_to(2 * self.0.len());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn aborted_txns(entries: &[(i64, i64, i64, i64)]) -> AbortedTxns {
        let mut txns = AbortedTxns::default();
        for (producer_id, first, last, stable) in entries {
            txns.add(AbortedTxn {
                producer_id: ProducerId(*producer_id),
                first_offset: Offset(*first),
                last_offset: Offset(*last),
                last_stable_offset: Offset(*stable),
            });
        }
        txns
    }

    fn producers(txns: &AbortedTxns, from: i64, to: i64) -> Vec<i64> {
        txns.overlapping(Offset(from), Offset(to)).iter().map(|aborted| aborted.producer_id.0).collect()
    }

    #[test]
    fn overlapping_returns_transactions_that_overlap_the_range() {
        // Producer 7 starts its transaction before producers 5 and 6 and ends it after them.
        let txns = aborted_txns(&[(5, 10, 14, 2), (6, 20, 22, 2), (7, 2, 30, 31), (8, 31, 40, 41)]);
        assert_eq!(producers(&txns, 0, 2), [0i64; 0]);
        assert_eq!(producers(&txns, 0, 3), [7]);
        assert_eq!(producers(&txns, 0, 21), [7, 5, 6]);
        assert_eq!(producers(&txns, 15, 20), [7]);
        assert_eq!(producers(&txns, 30, 31), [7]);
        assert_eq!(producers(&txns, 31, 32), [8]);
        assert_eq!(producers(&txns, 41, 99), [0i64; 0]);
    }

    #[test]
    fn duplicates_are_ignored_and_entries_below_the_log_start_are_removed() {
        let mut txns = aborted_txns(&[(6, 20, 22, 23), (5, 10, 14, 15), (6, 20, 22, 23)]);
        assert_eq!(producers(&txns, 0, 99), [5, 6]);
        txns.forget_below(Offset(14));
        assert_eq!(producers(&txns, 0, 99), [5, 6], "producer 5's marker is still in the log");
        txns.forget_below(Offset(15));
        assert_eq!(producers(&txns, 0, 99), [6]);
        txns.forget(Offset(22));
        assert_eq!(txns.0.capacity(), 0, "the memory is freed");
    }
}
