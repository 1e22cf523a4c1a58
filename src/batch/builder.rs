//! Builds record batches for the client, control batches, compaction and tests. Kafka's counterpart is
//! `MemoryRecordsBuilder`.

use bytes::BytesMut;
use streamkeeper_base::types::{Offset, ProducerEpoch, ProducerId, TimestampMs};

use super::record::{self, RecordFields};
use super::{Attributes, BatchError, BatchHeader, Compression, TimestampType, assemble};
use crate::compression::Codec;

/// A record to add to a batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NewRecord<'a> {
    /// The record's timestamp.
    pub timestamp: TimestampMs,
    /// The key, if any.
    pub key: Option<&'a [u8]>,
    /// The value, or `None` for a tombstone.
    pub value: Option<&'a [u8]>,
    /// The headers, as key-value pairs.
    pub headers: &'a [(&'a [u8], Option<&'a [u8]>)],
}

/// Collects records and encodes them as a batch.
#[derive(Clone, Debug)]
pub struct BatchBuilder {
    header: BatchHeader,
    compression: Compression,
    records: Vec<u8>,
    scratch: Vec<u8>,
    has_log_append_time: bool,
    next_offset_delta: i64,
}

impl Default for BatchBuilder {
    fn default() -> Self {
        Self::new()
    }
}

impl BatchBuilder {
    /// Starts an empty batch with a client's defaults: base offset 0, leader epoch -1 and no producer id.
    #[must_use]
    pub fn new() -> Self {
        let header = BatchHeader {
            base_offset: Offset(0),
            batch_length: 0,
            leader_epoch: -1,
            magic: 0,
            crc: 0,
            attributes: Attributes(0),
            last_offset_delta: -1,
            base_timestamp: TimestampMs(-1),
            max_timestamp: TimestampMs(-1),
            producer_id: ProducerId(-1),
            producer_epoch: ProducerEpoch(-1),
            base_sequence: -1,
            record_count: 0,
        };
        Self {
            header,
            compression: Compression::None,
            records: Vec::new(),
            scratch: Vec::new(),
            has_log_append_time: false,
            next_offset_delta: 0,
        }
    }

    /// Starts an empty replacement for `batch`, with the same offsets, producer, flags, codec and delete horizon.
    ///
    /// # Errors
    /// [`BatchError::UnknownCompression`].
    pub fn in_place_of(batch: &BatchHeader) -> Result<Self, BatchError> {
        let has_log_append_time = batch.attributes.timestamp_type() == TimestampType::LogAppendTime;
        let max_timestamp = if has_log_append_time { batch.max_timestamp } else { TimestampMs(-1) };
        let attributes = batch.attributes.known();
        Ok(Self {
            header: BatchHeader { attributes, max_timestamp, record_count: 0, ..*batch },
            compression: attributes.compression()?,
            has_log_append_time,
            ..Self::new()
        })
    }

    /// Sets the time after which compaction may remove the batch's tombstones or transaction marker.
    #[must_use]
    pub const fn delete_horizon(mut self, time: TimestampMs) -> Self {
        self.header.attributes = self.header.attributes.with_delete_horizon(true);
        self.header.base_timestamp = time;
        self
    }

    /// Sets the compression codec.
    #[must_use]
    pub const fn compression(mut self, codec: Compression) -> Self {
        self.compression = codec;
        self
    }

    /// Sets the idempotent producer and the sequence number of the first record.
    #[must_use]
    pub const fn producer(mut self, id: ProducerId, epoch: ProducerEpoch, base_sequence: i32) -> Self {
        self.header.producer_id = id;
        self.header.producer_epoch = epoch;
        self.header.base_sequence = base_sequence;
        self
    }

    /// Marks the batch as transactional.
    #[must_use]
    pub const fn transactional(mut self) -> Self {
        self.header.attributes = self.header.attributes.with_transactional(true);
        self
    }

    /// Marks the batch as a control batch.
    #[must_use]
    pub const fn control(mut self) -> Self {
        self.header.attributes = self.header.attributes.with_control(true);
        self
    }

    /// Sets the base offset and the leader epoch.
    #[must_use]
    pub const fn at(mut self, base_offset: Offset, leader_epoch: i32) -> Self {
        self.header.base_offset = base_offset;
        self.header.leader_epoch = leader_epoch;
        self
    }

    /// Sets the log append time, which becomes the timestamp of every record.
    #[must_use]
    pub const fn log_append_time(mut self, time: TimestampMs) -> Self {
        self.header.attributes = self.header.attributes.with_timestamp_type(TimestampType::LogAppendTime);
        self.header.max_timestamp = time;
        self.has_log_append_time = true;
        self
    }

    /// Sets the last offset delta. Compaction preserves it even if it removes the batch's last records.
    #[must_use]
    pub const fn last_offset_delta(mut self, delta: i32) -> Self {
        self.header.last_offset_delta = delta;
        self
    }

    /// Adds a record at the next offset.
    ///
    /// # Errors
    /// [`BatchError::Unrepresentable`] if the record or the record count is too large. The record is not added.
    pub fn push(&mut self, record: &NewRecord<'_>) -> Result<(), BatchError> {
        let delta = i32::try_from(self.next_offset_delta)
            .map_err(|_| BatchError::Unrepresentable("more than 2147483648 offsets"))?;
        self.push_at(delta, record)
    }

    /// Adds a record at `offset_delta`, which must be greater than that of the previous record. Gaps are allowed.
    ///
    /// # Errors
    /// [`BatchError::Unrepresentable`] if the offset is out of order, or the record or the record count is too large.
    /// The record is not added.
    pub fn push_at(&mut self, offset_delta: i32, record: &NewRecord<'_>) -> Result<(), BatchError> {
        if i64::from(offset_delta) < self.next_offset_delta {
            return Err(BatchError::Unrepresentable("decreasing or repeated offsets"));
        }
        let record_count = self
            .header
            .record_count
            .checked_add(1)
            .ok_or(BatchError::Unrepresentable("more than 2147483647 records"))?;

        // A delete horizon is stored in the base timestamp field, in place of the first record's timestamp.
        let sets_base = self.header.record_count == 0 && !self.header.attributes.has_delete_horizon();
        let base_timestamp = if sets_base { record.timestamp } else { self.header.base_timestamp };
        let fields = RecordFields {
            timestamp_delta: record.timestamp.0.wrapping_sub(base_timestamp.0),
            offset_delta,
            key: record.key,
            value: record.value,
            headers: record.headers,
        };
        record::write(&fields, &mut self.scratch, &mut self.records)?;

        self.header.base_timestamp = base_timestamp;
        self.header.record_count = record_count;
        self.header.last_offset_delta = self.header.last_offset_delta.max(offset_delta);
        self.next_offset_delta = i64::from(offset_delta) + 1;
        if !self.has_log_append_time {
            self.header.max_timestamp = self.header.max_timestamp.max(record.timestamp);
        }
        Ok(())
    }

    /// The number of records added.
    #[must_use]
    pub const fn record_count(&self) -> i32 {
        self.header.record_count
    }

    /// The uncompressed size of the records, in bytes.
    #[must_use]
    pub fn records_len(&self) -> usize {
        self.records.len()
    }

    /// Encodes the batch.
    ///
    /// # Errors
    /// [`BatchError::Unrepresentable`] if the batch is larger than 2 GiB.
    pub fn build(&self) -> Result<BytesMut, BatchError> {
        // An empty batch is always marked as uncompressed.
        let codec = if self.records.is_empty() { Compression::None } else { self.compression };
        let header = BatchHeader { attributes: self.header.attributes.with_compression(codec), ..self.header };
        if codec.is_none() {
            return assemble(&header, &self.records);
        }
        let payload = codec
            .compress(&mut self.records.as_slice(), usize::MAX)
            .map_err(|_| BatchError::Unrepresentable("records that fail to compress"))?;
        assemble(&header, &payload)
    }
}
