//! The records of the partition state machine.
//!
//! An append is journaled as the batch itself. The state that it changes (`LogEndOffset`, `Producer`) is written only
//! by checkpoints, as of the checkpoint's LSN. Replaying the later appends from the journal brings that state up to
//! date.
//!
//! The value structs are part of the on-disk format and must not change once released.

use serde::{Deserialize, Serialize};
use streamkeeper_base::types::{Offset, ProducerEpoch, ProducerId, TimestampMs, TopicPartition};

use super::{Batch, BatchMeta};

/// One change to the hard state of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// A batch with its assigned offset. Written to the journal as raw bytes, never to the KV store.
    Append { partition: TopicPartition, base_offset: Offset, meta: BatchMeta, batch: Batch },
    /// The log start offset has advanced. Dumps call this record `HeadStart`.
    LogStartOffset { partition: TopicPartition, value: Option<LogStartOffsetValue> },
    /// The log end offset, from a checkpoint. Dumps call this record `HeadEnd`.
    LogEndOffset { partition: TopicPartition, value: Option<LogEndOffsetValue> },
    /// An aborted transaction, which `read_committed` consumers must skip. Keyed by the offset of its marker.
    Aborted { partition: TopicPartition, last_offset: Offset, value: Option<AbortedTransactionValue> },
    /// The start offset of a leader epoch that began with a rollback.
    LeaderEpoch { partition: TopicPartition, epoch: i32, value: Option<LeaderEpochValue> },
    /// A producer's state from a checkpoint, or a tombstone (`None`) that is journaled when the producer expires.
    Producer { partition: TopicPartition, producer_id: ProducerId, value: Option<ProducerStateValue> },
}

impl Record {
    /// The partition and, if any, the producer that this record changes.
    #[cfg(test)]
    pub(crate) fn touched(&self) -> (TopicPartition, Option<ProducerId>) {
        match self {
            Self::Append { partition, meta, .. } => {
                let producer = if meta.producer_id >= ProducerId(0) { Some(meta.producer_id) } else { None };
                (*partition, producer)
            }
            Self::LogStartOffset { partition, .. }
            | Self::LogEndOffset { partition, .. }
            | Self::Aborted { partition, .. }
            | Self::LeaderEpoch { partition, .. } => (*partition, None),
            Self::Producer { partition, producer_id, .. } => (*partition, Some(*producer_id)),
        }
    }
}

/// The stored log start offset of a partition: the first offset that can still be read. `HeadStart` is the record's
/// name in dumps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LogStartOffsetValue {
    pub log_start: Offset,
}

/// The stored log end offset of a partition: the offset that the next record will be assigned. `HeadEnd` is the
/// record's name in dumps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LogEndOffsetValue {
    pub next_offset: Offset,
}

/// An aborted transaction in one partition. The offset of its marker is in the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AbortedTransactionValue {
    pub producer_id: ProducerId,
    pub first_offset: Offset,
    /// The last stable offset just after the marker was appended.
    pub last_stable_offset: Offset,
}

/// The start offset of a leader epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LeaderEpochValue {
    pub start_offset: Offset,
}

/// The stored state of a producer in one partition: its epoch and up to five most recent batches, oldest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ProducerStateValue {
    pub producer_epoch: ProducerEpoch,
    pub(crate) last_timestamp: TimestampMs,
    /// The first offset of the producer's open transaction.
    pub open_since: Option<Offset>,
    /// Whether any of the producer's transactions has ended in this partition.
    pub(crate) has_ended_any: bool,
    pub batches: Vec<ProducerBatch>,
}

/// The metadata of a recent batch, kept to detect duplicates. Kafka's counterpart is `BatchMetadata`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ProducerBatch {
    pub(crate) base_sequence: i32,
    pub last_sequence: i32,
    pub base_offset: Offset,
    pub(crate) timestamp: TimestampMs,
}
