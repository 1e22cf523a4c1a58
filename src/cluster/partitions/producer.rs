//! The per-partition state of an idempotent producer, and the epoch and sequence checks on its batches.
//!
//! Kafka's counterparts are `ProducerStateEntry` and `ProducerAppendInfo`. Each rule was observed on Kafka 4.4.0.

use std::collections::VecDeque;

use streamkeeper_base::types::{ErrorCode, Lsn, Offset, ProducerEpoch, ProducerId, TimestampMs};
use streamkeeper_batch::{BatchMeta, add_to_sequence};

use super::records::{ProducerBatch, ProducerStateValue};

/// Maximum number of batches retained per producer. A producer has at most this many in flight, so a retry always
/// matches a retained batch.
const BATCHES_MAX: usize = 5;

const NO_EPOCH: ProducerEpoch = ProducerEpoch(-1);
const NO_SEQUENCE: i32 = -1;

/// The state of one producer in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ProducerState {
    epoch: ProducerEpoch,
    last_timestamp: TimestampMs,
    /// The first offset of the producer's open transaction.
    txn_first_offset: Option<Offset>,
    /// Whether any of the producer's transactions has ended in this partition.
    has_completed_txn: bool,
    /// The most recent batches of this epoch, oldest first, each with the LSN of its append.
    batches: VecDeque<(ProducerBatch, Lsn)>,
    /// LSN of the last change.
    lsn: Lsn,
}

impl Default for ProducerState {
    fn default() -> Self {
        Self {
            epoch: NO_EPOCH,
            last_timestamp: TimestampMs(-1),
            txn_first_offset: None,
            has_completed_txn: false,
            batches: VecDeque::new(),
            lsn: Lsn(0),
        }
    }
}

/// A producer's state in one partition, as reported by `DescribeProducers`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerDescription {
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    /// -1 if the producer has written nothing in this epoch.
    pub last_sequence: i32,
    pub last_timestamp: TimestampMs,
    /// Whether any of the producer's transactions has ended in this partition.
    pub has_completed_txn: bool,
    /// The first offset of the producer's open transaction.
    pub txn_first_offset: Option<Offset>,
}

/// The result of checking a batch against its producer's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BatchCheck {
    /// The batch is next in sequence.
    InSequence,
    /// The batch duplicates this earlier batch, which was appended at this LSN.
    Duplicate(ProducerBatch, Lsn),
    /// The batch must not be appended.
    Rejected(ErrorCode),
}

impl ProducerState {
    pub(super) fn from_value(lsn: Lsn, value: &ProducerStateValue) -> Self {
        let excess = value.batches.len().saturating_sub(BATCHES_MAX);
        Self {
            epoch: value.producer_epoch,
            last_timestamp: value.last_timestamp,
            txn_first_offset: value.open_since,
            has_completed_txn: value.has_ended_any,
            batches: value.batches.iter().skip(excess).map(|batch| (*batch, lsn)).collect(),
            lsn,
        }
    }

    pub(super) fn to_value(&self) -> ProducerStateValue {
        ProducerStateValue {
            producer_epoch: self.epoch,
            last_timestamp: self.last_timestamp,
            open_since: self.txn_first_offset,
            has_ended_any: self.has_completed_txn,
            batches: self.batches.iter().map(|(batch, _)| *batch).collect(),
        }
    }

    /// The latest epoch in which the producer has written.
    pub(super) fn epoch(&self) -> ProducerEpoch {
        self.epoch
    }

    /// LSN of the last change.
    pub(super) fn lsn(&self) -> Lsn {
        self.lsn
    }

    /// The maximum timestamp of the producer's last batch.
    pub(super) fn last_timestamp(&self) -> TimestampMs {
        self.last_timestamp
    }

    /// The first offset of the producer's open transaction.
    pub(super) fn txn_first_offset(&self) -> Option<Offset> {
        self.txn_first_offset
    }

    pub(super) fn describe(&self, producer_id: ProducerId) -> ProducerDescription {
        ProducerDescription {
            producer_id,
            producer_epoch: self.epoch,
            last_sequence: self.last_sequence(),
            last_timestamp: self.last_timestamp,
            has_completed_txn: self.has_completed_txn,
            txn_first_offset: self.txn_first_offset,
        }
    }

    /// Checks a batch's epoch and sequence numbers. With `must_start_at_zero`, even an unknown producer must start at
    /// sequence 0, because it cannot have written in this epoch before.
    pub(super) fn check_batch(&self, meta: &BatchMeta, must_start_at_zero: bool) -> BatchCheck {
        if meta.producer_epoch < self.epoch {
            return BatchCheck::Rejected(ErrorCode::InvalidProducerEpoch);
        }
        if self.txn_first_offset.is_some() && !meta.is_transactional {
            return BatchCheck::Rejected(ErrorCode::InvalidTxnState);
        }

        let is_same_epoch = meta.producer_epoch == self.epoch;
        if is_same_epoch && let Some((batch, lsn)) = self.find_duplicate(meta) {
            return BatchCheck::Duplicate(*batch, *lsn);
        }

        // A producer without a known epoch may still have written before: its batches may have been deleted from the
        // log, or its state may have expired. So accept any sequence from it, unless it must start at zero.
        let accepts_any_sequence = self.epoch == NO_EPOCH && !must_start_at_zero;
        let expected_sequence = if is_same_epoch { self.next_sequence() } else { 0 };
        let is_in_sequence = accepts_any_sequence || meta.base_sequence == expected_sequence;
        if is_in_sequence { BatchCheck::InSequence } else { BatchCheck::Rejected(ErrorCode::OutOfOrderSequenceNumber) }
    }

    /// The retained batch that has the same first and last sequence numbers as `meta`.
    fn find_duplicate(&self, meta: &BatchMeta) -> Option<&(ProducerBatch, Lsn)> {
        let last_sequence = last_sequence(meta);
        self.batches
            .iter()
            .find(|(batch, _)| batch.base_sequence == meta.base_sequence && batch.last_sequence == last_sequence)
    }

    /// The sequence number with which the next batch of this epoch must start.
    fn next_sequence(&self) -> i32 {
        match self.last_sequence() {
            NO_SEQUENCE => 0,
            last => add_to_sequence(last, 1),
        }
    }

    /// Records an appended batch. A new epoch clears the retained batches.
    pub(super) fn add_batch(&mut self, lsn: Lsn, base_offset: Offset, meta: &BatchMeta) {
        if self.epoch != meta.producer_epoch {
            self.epoch = meta.producer_epoch;
            self.batches.clear();
        }
        while self.batches.len() >= BATCHES_MAX {
            self.batches.pop_front();
        }

        let batch = ProducerBatch {
            base_sequence: meta.base_sequence,
            last_sequence: last_sequence(meta),
            base_offset,
            timestamp: meta.max_timestamp,
        };
        self.batches.push_back((batch, lsn));
        self.last_timestamp = meta.max_timestamp;
        if meta.is_transactional {
            self.txn_first_offset.get_or_insert(base_offset);
        }
        self.lsn = lsn;
    }

    /// Applies a transaction marker. If the marker has a new epoch, sequence numbers restart at 0.
    pub(super) fn end_transaction(&mut self, lsn: Lsn, marker: &BatchMeta) {
        if self.epoch != marker.producer_epoch {
            self.epoch = marker.producer_epoch;
            self.batches.clear();
        }
        self.txn_first_offset = None;
        self.has_completed_txn = true;
        self.last_timestamp = marker.max_timestamp;
        self.lsn = lsn;
    }

    fn last_sequence(&self) -> i32 {
        self.batches.back().map_or(NO_SEQUENCE, |(batch, _)| batch.last_sequence)
    }
}

fn last_sequence(meta: &BatchMeta) -> i32 {
    add_to_sequence(meta.base_sequence, meta.offset_count.saturating_sub(1))
}
