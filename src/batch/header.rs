//! The fixed 61-byte batch header, and functions that patch it in place.
//!
//! Layout: base offset i64, length i32, leader epoch i32, magic i8, CRC-32C u32, attributes i16, last offset delta i32,
//! base timestamp i64, max timestamp i64, producer id i64, producer epoch i16, base sequence i32, record count i32.
//!
//! The length and the CRC each cover all bytes that follow them, so the base offset and the leader epoch can change
//! without recomputing the CRC.

use bytes::{Buf, BufMut, BytesMut};
use streamkeeper_base::types::{Offset, ProducerEpoch, ProducerId, TimestampMs};

use super::{BatchError, Compression};

/// The size of the base offset and length fields, which the length does not include.
const LOG_OVERHEAD: usize = 12;
const LEADER_EPOCH_AT: usize = 12;
const CRC_AT: usize = 17;
const ATTRIBUTES_AT: usize = 21;
const MAX_TIMESTAMP_AT: usize = 35;
const MAGIC: i8 = 2;

/// The source of a batch's timestamps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TimestampType {
    /// Set by the producer.
    #[default]
    CreateTime,
    /// Set by the broker on append. The batch's max timestamp applies to all its records.
    LogAppendTime,
}

/// A batch's attribute bits. As in Kafka, unknown bits are preserved until the attributes are rewritten.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Attributes(pub i16);

impl Attributes {
    const COMPRESSION: i16 = 0x07;
    const LOG_APPEND_TIME: i16 = 0x08;
    const TRANSACTIONAL: i16 = 0x10;
    const CONTROL: i16 = 0x20;
    const DELETE_HORIZON: i16 = 0x40;
    const KNOWN: i16 = 0x7f;

    /// The compression codec.
    ///
    /// # Errors
    /// [`BatchError::UnknownCompression`] if the codec id is unknown.
    pub fn compression(self) -> Result<Compression, BatchError> {
        let id = self.0 & Self::COMPRESSION;
        Compression::from_id(id).ok_or(BatchError::UnknownCompression(id))
    }

    /// The timestamp type.
    #[must_use]
    pub const fn timestamp_type(self) -> TimestampType {
        if self.has(Self::LOG_APPEND_TIME) { TimestampType::LogAppendTime } else { TimestampType::CreateTime }
    }

    /// Whether the batch belongs to a transaction.
    #[must_use]
    pub const fn is_transactional(self) -> bool {
        self.has(Self::TRANSACTIONAL)
    }

    /// Whether the batch holds control records (transaction markers), which applications never see.
    #[must_use]
    pub const fn is_control(self) -> bool {
        self.has(Self::CONTROL)
    }

    /// Whether the base timestamp is a delete horizon: the time after which compaction may remove the batch's
    /// tombstones.
    #[must_use]
    pub const fn has_delete_horizon(self) -> bool {
        self.has(Self::DELETE_HORIZON)
    }

    /// Returns a copy with the given codec.
    #[must_use]
    pub const fn with_compression(self, codec: Compression) -> Self {
        Self((self.0 & !Self::COMPRESSION) | codec.id())
    }

    /// Returns a copy with the given timestamp type.
    #[must_use]
    pub const fn with_timestamp_type(self, timestamp_type: TimestampType) -> Self {
        self.with(Self::LOG_APPEND_TIME, matches!(timestamp_type, TimestampType::LogAppendTime))
    }

    /// Returns a copy with the transactional flag set or cleared.
    #[must_use]
    pub const fn with_transactional(self, is_transactional: bool) -> Self {
        self.with(Self::TRANSACTIONAL, is_transactional)
    }

    /// Returns a copy with the control flag set or cleared.
    #[must_use]
    pub const fn with_control(self, is_control: bool) -> Self {
        self.with(Self::CONTROL, is_control)
    }

    /// Returns a copy with the delete horizon flag set or cleared.
    #[must_use]
    pub const fn with_delete_horizon(self, has_delete_horizon: bool) -> Self {
        self.with(Self::DELETE_HORIZON, has_delete_horizon)
    }

    /// Returns a copy with the unknown bits cleared.
    #[must_use]
    pub const fn known(self) -> Self {
        Self(self.0 & Self::KNOWN)
    }

    const fn has(self, bit: i16) -> bool {
        self.0 & bit != 0
    }

    const fn with(self, bit: i16, on: bool) -> Self {
        Self(if on { self.0 | bit } else { self.0 & !bit })
    }
}

/// The header of a record batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchHeader {
    /// The offset of the first record.
    pub base_offset: Offset,
    /// The number of bytes after this field. At least 49 in a parsed header.
    pub batch_length: i32,
    /// The partition leader epoch at append time, or -1 in a client's batch.
    pub leader_epoch: i32,
    /// The format version, always 2.
    pub magic: i8,
    /// The CRC-32C of all bytes after this field.
    pub crc: u32,
    /// Codec, timestamp type and flags.
    pub attributes: Attributes,
    /// The last offset minus the base offset.
    pub last_offset_delta: i32,
    /// The timestamp that the records' timestamp deltas are relative to.
    pub base_timestamp: TimestampMs,
    /// The largest record timestamp, or the log append time.
    pub max_timestamp: TimestampMs,
    /// The producer id, or -1 if the producer is not idempotent.
    pub producer_id: ProducerId,
    /// The producer's epoch.
    pub producer_epoch: ProducerEpoch,
    /// The sequence number of the first record, or -1 if there is no producer id.
    pub base_sequence: i32,
    /// The number of records. After compaction, it may be less than the number of offsets.
    pub record_count: i32,
}

impl BatchHeader {
    /// The size of the header, in bytes.
    pub const LEN: usize = 61;
    /// The position of the first byte that the CRC covers.
    #[doc(hidden)]
    pub const CRC_FROM: usize = ATTRIBUTES_AT;

    /// Parses the header at the start of `bytes`. Does not check the CRC or the records.
    ///
    /// # Errors
    /// [`BatchError::Truncated`] if there are fewer than 61 bytes, [`BatchError::UnsupportedMagic`] if the format is
    /// not v2, or [`BatchError::BadLength`] if the length field is too small for a header.
    pub fn parse(bytes: &[u8]) -> Result<Self, BatchError> {
        let mut fields: &[u8] = bytes.first_chunk::<{ Self::LEN }>().ok_or(BatchError::Truncated)?;
        let header = Self {
            base_offset: Offset(fields.get_i64()),
            batch_length: fields.get_i32(),
            leader_epoch: fields.get_i32(),
            magic: fields.get_i8(),
            crc: fields.get_u32(),
            attributes: Attributes(fields.get_i16()),
            last_offset_delta: fields.get_i32(),
            base_timestamp: TimestampMs(fields.get_i64()),
            max_timestamp: TimestampMs(fields.get_i64()),
            producer_id: ProducerId(fields.get_i64()),
            producer_epoch: ProducerEpoch(fields.get_i16()),
            base_sequence: fields.get_i32(),
            record_count: fields.get_i32(),
        };
        if header.magic != MAGIC {
            return Err(BatchError::UnsupportedMagic(header.magic));
        }
        if header.total_len() < Self::LEN {
            return Err(BatchError::BadLength(header.batch_length));
        }
        Ok(header)
    }

    /// The size of the whole batch in bytes, including the header.
    #[must_use]
    pub fn total_len(&self) -> usize {
        usize::try_from(self.batch_length).map_or(0, |length| length.saturating_add(LOG_OVERHEAD))
    }

    /// The offset of the last record.
    #[must_use]
    pub fn last_offset(&self) -> Offset {
        Offset(self.base_offset.0.saturating_add(i64::from(self.last_offset_delta)))
    }

    /// The offset after the last record.
    #[doc(hidden)]
    pub fn next_offset(&self) -> Offset {
        Offset(self.last_offset().0.saturating_add(1))
    }

    /// The time after which compaction may remove the batch's tombstones or transaction marker.
    #[must_use]
    pub fn delete_horizon(&self) -> Option<TimestampMs> {
        self.attributes.has_delete_horizon().then_some(self.base_timestamp)
    }

    /// Whether the batch has an idempotent producer.
    #[must_use]
    pub const fn has_producer(&self) -> bool {
        self.producer_id.0 >= 0
    }

    /// Checks the CRC of `batch`, a complete batch that starts with this header.
    ///
    /// # Errors
    /// [`BatchError::Truncated`] or [`BatchError::BadCrc`].
    pub fn check_crc(&self, batch: &[u8]) -> Result<(), BatchError> {
        let batch = batch.get(..self.total_len()).ok_or(BatchError::Truncated)?;
        let computed = crc_of(batch)?;
        if computed == self.crc { Ok(()) } else { Err(BatchError::BadCrc { stored: self.crc, computed }) }
    }

    /// Returns the record bytes of `batch`, a complete batch that starts with this header, without decompressing them.
    ///
    /// # Errors
    /// [`BatchError::Truncated`] if the batch is shorter than its declared length.
    pub fn payload<'a>(&self, batch: &'a [u8]) -> Result<&'a [u8], BatchError> {
        batch.get(Self::LEN..self.total_len()).ok_or(BatchError::Truncated)
    }

    fn write(&self, out: &mut impl BufMut) {
        out.put_i64(self.base_offset.0);
        out.put_i32(self.batch_length);
        out.put_i32(self.leader_epoch);
        out.put_i8(self.magic);
        out.put_u32(self.crc);
        out.put_i16(self.attributes.0);
        out.put_i32(self.last_offset_delta);
        out.put_i64(self.base_timestamp.0);
        out.put_i64(self.max_timestamp.0);
        out.put_i64(self.producer_id.0);
        out.put_i16(self.producer_epoch.0);
        out.put_i32(self.base_sequence);
        out.put_i32(self.record_count);
    }
}

/// Joins a header and a payload into a batch, filling in the length, magic and CRC.
#[doc(hidden)]
pub fn assemble(header: &BatchHeader, payload: &[u8]) -> Result<BytesMut, BatchError> {
    let mut batch = BytesMut::with_capacity(BatchHeader::LEN.saturating_add(payload.len()));
    batch.resize(BatchHeader::LEN, 0);
    batch.extend_from_slice(payload);
    seal(header, &mut batch)?;
    Ok(batch)
}

/// Writes the header, with length and CRC, over the placeholder at the start of `batch`.
#[doc(hidden)]
pub(crate) fn seal(header: &BatchHeader, batch: &mut [u8]) -> Result<(), BatchError> {
    let batch_length = i32::try_from(batch.len().saturating_sub(LOG_OVERHEAD))
        .map_err(|_| BatchError::Unrepresentable("more than 2 GiB"))?;
    let mut placeholder = batch.get_mut(..BatchHeader::LEN).ok_or(BatchError::Truncated)?;
    BatchHeader { batch_length, magic: MAGIC, ..*header }.write(&mut placeholder);
    set_crc(batch)
}

/// Sets the base offset of a batch in place. The CRC does not cover this field.
///
/// # Errors
/// [`BatchError::Truncated`], in which case the batch is unchanged.
pub fn set_base_offset(batch: &mut [u8], base_offset: Offset) -> Result<(), BatchError> {
    put(batch, 0, base_offset.0.to_be_bytes())
}

/// Sets the leader epoch of a batch in place. The CRC does not cover this field.
///
/// # Errors
/// [`BatchError::Truncated`], in which case the batch is unchanged.
pub fn set_leader_epoch(batch: &mut [u8], leader_epoch: i32) -> Result<(), BatchError> {
    put(batch, LEADER_EPOCH_AT, leader_epoch.to_be_bytes())
}

/// Sets the timestamp type and max timestamp of a complete batch, and recomputes its CRC.
///
/// # Errors
/// [`BatchError`] if the header is invalid, in which case the batch is unchanged.
pub fn set_max_timestamp(
    batch: &mut [u8],
    timestamp_type: TimestampType,
    max_timestamp: TimestampMs,
) -> Result<(), BatchError> {
    let attributes = BatchHeader::parse(batch)?.attributes.known().with_timestamp_type(timestamp_type);
    put(batch, ATTRIBUTES_AT, attributes.0.to_be_bytes())?;
    put(batch, MAX_TIMESTAMP_AT, max_timestamp.0.to_be_bytes())?;
    set_crc(batch)
}

fn set_crc(batch: &mut [u8]) -> Result<(), BatchError> {
    let crc = crc_of(batch)?;
    put(batch, CRC_AT, crc.to_be_bytes())
}

fn crc_of(batch: &[u8]) -> Result<u32, BatchError> {
    let covered = batch.get(ATTRIBUTES_AT..).ok_or(BatchError::Truncated)?;
    Ok(crc32c::crc32c(covered))
}

fn put<const N: usize>(batch: &mut [u8], at: usize, bytes: [u8; N]) -> Result<(), BatchError> {
    let field = batch.get_mut(at..).and_then(|tail| tail.first_chunk_mut::<N>()).ok_or(BatchError::Truncated)?;
    *field = bytes;
    Ok(())
}
