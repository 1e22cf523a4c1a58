//! What the partition state machine knows about a batch.

use streamkeeper_base::types::{ProducerEpoch, ProducerId, TimestampMs};

use super::{BatchHeader, TimestampType};

/// The batch metadata that the partition state machine needs. It is derived from the header alone, so replaying a batch
/// from the journal gives the same result as the original append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchMeta {
    /// Negative for a producer that is not idempotent.
    pub producer_id: ProducerId,
    /// The producer's epoch.
    pub producer_epoch: ProducerEpoch,
    /// The sequence number of the first record, or -1 if there is no producer id.
    pub base_sequence: i32,
    /// The number of offsets the batch spans: last offset delta + 1.
    pub offset_count: i32,
    /// The largest timestamp in the batch.
    pub max_timestamp: TimestampMs,
    /// Whether the batch belongs to a transaction.
    pub is_transactional: bool,
    /// Whether the batch is a transaction marker.
    pub is_control: bool,
    /// The log append time for the `Produce` response, or -1 for topics that use `CreateTime`.
    pub log_append_time: TimestampMs,
}

impl From<&BatchHeader> for BatchMeta {
    fn from(header: &BatchHeader) -> Self {
        Self {
            producer_id: header.producer_id,
            producer_epoch: header.producer_epoch,
            base_sequence: header.base_sequence,
            offset_count: header.last_offset_delta.saturating_add(1),
            max_timestamp: header.max_timestamp,
            is_transactional: header.attributes.is_transactional(),
            is_control: header.attributes.is_control(),
            log_append_time: match header.attributes.timestamp_type() {
                TimestampType::CreateTime => TimestampMs(-1),
                TimestampType::LogAppendTime => header.max_timestamp,
            },
        }
    }
}

/// Adds `increment` to a sequence number, wrapping from 2147483647 to 0.
#[must_use]
pub fn add_to_sequence(sequence: i32, increment: i32) -> i32 {
    let sum = i64::from(sequence).saturating_add(i64::from(increment)) & i64::from(i32::MAX);
    i32::try_from(sum).unwrap_or(0)
}
