//! Tracks transactions during compaction (Kafka's `CleanedTransactionMetadata`). Records of aborted transactions are
//! removed immediately. A marker is removed only once all batches of its transaction are gone.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::{Offset, ProducerId};
use streamkeeper_batch::BatchHeader;

use crate::aborted::AbortedTxn;
use crate::partition::PartitionLog;
use crate::segment_info::SegmentInfo;

/// The transactional status of a batch, which determines how compaction treats it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BatchStatus {
    /// A non-transactional or committed batch, whose records are compacted by key.
    Live,
    /// A batch of an aborted transaction.
    Aborted,
    /// A marker that readers still need.
    Marker,
    /// A marker whose transaction has no batches left.
    UnusedMarker,
}

/// The transaction state of a scan over consecutive segments, updated batch by batch.
pub(super) struct TxnTracker {
    /// Aborted transactions that the scan has not reached yet, in reverse order.
    upcoming: Vec<AbortedTxn>,
    /// Aborted transactions that are open at the current position of the scan.
    aborted: BTreeMap<ProducerId, OpenAbortedTxn>,
    /// The marker offsets of aborted transactions that had no batches left.
    empty_aborts: Vec<Offset>,
    /// Producers that have written a batch of a committed transaction since their last marker.
    committed: BTreeSet<ProducerId>,
}

/// An aborted transaction whose marker the scan has not reached yet.
struct OpenAbortedTxn {
    marker: Offset,
    has_batches: bool,
}

impl TxnTracker {
    /// Creates a tracker for `segments`, which must be below the last stable offset.
    pub(super) fn new(log: &PartitionLog, segments: &[SegmentInfo]) -> Self {
        let mut upcoming = match (segments.first(), segments.last()) {
            (Some(first), Some(last)) => log.aborted_txns(first.base_offset, last.next_offset),
            _ => Vec::new(),
        };
        upcoming.reverse();
        Self { upcoming, aborted: BTreeMap::new(), empty_aborts: Vec::new(), committed: BTreeSet::new() }
    }

    /// Classifies the next batch. Batches must be passed in log order.
    pub(super) fn classify(&mut self, batch: &BatchHeader) -> BatchStatus {
        while let Some(txn) = self.upcoming.pop_if(|aborted| aborted.first_offset <= batch.last_offset()) {
            self.aborted.insert(txn.producer_id, OpenAbortedTxn { marker: txn.last_offset, has_batches: false });
        }
        let producer = batch.producer_id;
        if batch.attributes.is_control() {
            // Fetch responses list an aborted transaction for as long as the log tracks it, and consumers then skip the
            // producer's records until they see the marker. So keep the marker while the log tracks the transaction.
            let aborted = self.aborted.remove(&producer);
            let has_committed_batches = self.committed.remove(&producer);
            let is_needed = aborted.is_some() || has_committed_batches;
            if let Some(aborted) = aborted
                && !aborted.has_batches
            {
                self.empty_aborts.push(aborted.marker);
            }
            return if is_needed { BatchStatus::Marker } else { BatchStatus::UnusedMarker };
        }

        if !batch.attributes.is_transactional() {
            return BatchStatus::Live;
        }
        if let Some(aborted) = self.aborted.get_mut(&producer) {
            aborted.has_batches = true;
            return BatchStatus::Aborted;
        }
        self.committed.insert(producer);
        BatchStatus::Live
    }

    /// Returns the marker offsets of aborted transactions that had no batches left. Fetch responses no longer need to
    /// list these transactions. Once the log stops tracking a transaction, its marker becomes unused.
    pub(super) fn into_empty_aborts(self) -> Vec<Offset> {
        self.empty_aborts
    }
}
