//! A simple producer and consumer for the CLI tools. The gateway also uses the consumer to read its journal.
//!
//! The producer uses large batches and keeps at most one batch per partition in flight, which keeps ordering and
//! retries simple. This module is not meant to replace a full Kafka client in applications.

mod batch_filter;
mod member;
mod partitioner;
mod producer;
mod reader;

use bytes::Bytes;

pub use self::batch_filter::BatchFilter;
pub use self::member::{HeartbeatOutcome, Member, Subscription};
pub use self::partitioner::partition_of;
pub use self::producer::{FlushError, Producer, as_produced};
pub use self::reader::{
    BATCH_BYTES_MAX, FetchedRecord, ReadError, RecordReader, Visit, earliest_and_latest_offsets, replaced_topics,
};
use streamkeeper_base::types::TimestampMs;

/// A record to produce.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    pub timestamp: TimestampMs,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Vec<(Bytes, Option<Bytes>)>,
}

impl From<&streamkeeper_batch::Record<'_>> for Record {
    fn from(record: &streamkeeper_batch::Record<'_>) -> Self {
        let owned = |bytes: Option<&[u8]>| bytes.map(Bytes::copy_from_slice);
        let headers = record.headers.clone().map(|(name, value)| (Bytes::copy_from_slice(name), owned(value)));
        Self {
            timestamp: record.timestamp,
            key: owned(record.key),
            value: owned(record.value),
            headers: headers.collect(),
        }
    }
}
