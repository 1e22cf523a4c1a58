//! Validates a client's batch and converts it for appending.
//!
//! This matches the checks that Kafka 4.4.0 runs before it consults producer state: `ProduceRequest.validateRecords`,
//! then the size and CRC checks in `UnifiedLog`, then `LogValidator`. The order of checks and the error codes were
//! observed on a Kafka broker. The following rules differ from Kafka's:
//! - Offset deltas must be 0, 1, 2 and so on. Kafka stores an uncompressed batch with other deltas, and consumers then
//!   skip records or see them twice.
//! - Clients must not set the `LogAppendTime` flag. On a `CreateTime` topic, Kafka clears the flag but keeps a max
//!   timestamp that may match no record.
//! - A record must fill its declared length, in a compressed batch as well as in an uncompressed one.
//! - An invalid compressed stream gets `INVALID_RECORD` instead of `UNKNOWN_SERVER_ERROR`.
//! - The number of records and headers in a compressed batch is limited.

use std::borrow::Cow;

use bytes::{Buf, Bytes, BytesMut};
use streamkeeper_base::types::{ErrorCode, TimestampMs};
use streamkeeper_platform::budget::{Budget, Purpose, Reservation};

use super::effort::{Effort, Exhausted};
use super::stream::{decoder_bytes_within, reserve};
use super::{
    BatchError, BatchHeader, BatchMeta, Compression, RecordShape, RecordShapes, TimestampType, assemble,
    set_max_timestamp,
};
use crate::compression::Codec;

/// The upper bound on the decompressed size limit that is derived from `max.message.bytes`.
const DECOMPRESSED_BYTES_CEILING: usize = 128 * 1024 * 1024;
/// The allowed ratio of a batch's decompressed size to `max.message.bytes`.
const DECOMPRESSION_RATIO: usize = 128;
/// The number of records and headers that a batch may have per started MB of its size. Without a limit, a few kilobytes
/// could take a minute to parse, here and in each later scan.
const ITEMS_PER_MB_MAX: usize = 2_000_000;
/// The maximum number of record errors reported for one batch. Clients fail the unlisted records along with their
/// batch.
const RECORD_ERRORS_MAX: usize = 1000;
/// The position of the magic byte, which is the same in every format.
const MAGIC_AT: usize = 16;
/// The batch-level error message for invalid timestamps. The record errors have the details.
const INVALID_TIMESTAMP: &str = "One or more records have been rejected due to invalid timestamp";
/// The first `Produce` version that allows zstd.
const ZSTD_SINCE: i16 = 7;

/// The topic settings and request context that a batch is validated against.
#[derive(Clone, Copy, Debug)]
pub struct Rules<'a> {
    /// The topic name, for error messages.
    pub topic: &'a str,
    /// The partition index, for error messages.
    pub partition: i32,
    /// `max.message.bytes`: the limit on the compressed size of a batch.
    pub max_message_bytes: i32,
    /// `max.decompressed.message.bytes`: the limit on each record of a compressed batch. Kafka's default is 2147483639.
    /// The whole batch is limited to this value or [`decompressed_bytes_max`], whichever is larger.
    pub max_decompressed_message_bytes: i32,
    /// `segment.bytes`.
    pub segment_bytes: i32,
    /// Whether `cleanup.policy` includes `compact`.
    pub is_compacted: bool,
    /// `message.timestamp.type`.
    pub timestamp_type: TimestampType,
    /// `message.timestamp.before.max.ms`.
    pub before_max_ms: i64,
    /// `message.timestamp.after.max.ms`.
    pub after_max_ms: i64,
    /// `compression.type`, or `None` for `producer`.
    pub compression_type: Option<Compression>,
    /// The time of the append.
    pub now: TimestampMs,
    /// The version of the `Produce` request.
    pub produce_version: i16,
}

/// A validated batch. The partition state machine assigns its base offset and leader epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Validated {
    /// The metadata that the partition state machine needs.
    pub meta: BatchMeta,
    /// A copy of the batch that shares no memory with the request.
    pub batch: BytesMut,
}

/// The reason a batch was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct Invalid {
    /// The error code for the response.
    pub error: ErrorCode,
    /// A description of the problem, for logging.
    pub reason: String,
    /// The error message for the response. As in Kafka, it is set if there are record errors. It is also set if the
    /// batch exceeds a limit on decompression.
    pub message: Option<String>,
    /// The record errors for the response.
    pub record_errors: Vec<RecordError>,
    /// Whether the response includes the log start offset instead of -1. This follows Kafka, which returns -1 for
    /// errors in the batch's framing, size or CRC, and for zstd in an old `Produce` version.
    pub tells_log_start: bool,
}

/// Like [`Validated`], but borrows the batch if it needed no change.
pub struct Checked<'a> {
    pub meta: BatchMeta,
    pub batch: Cow<'a, [u8]>,
}

impl Checked<'_> {
    fn into_validated(self) -> Validated {
        Validated { meta: self.meta, batch: Bytes::from(self.batch.into_owned()).into() }
    }
}

/// A validation error for a single record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordError {
    /// The record's zero-based index in the batch.
    pub batch_index: i32,
    /// A description of the problem.
    pub message: String,
}

/// The limit on a batch's decompressed size, unless the per-record limit is higher. It is 128 times
/// `max.message.bytes`, capped at 128 MiB, but never less than `max.message.bytes`.
#[must_use]
pub fn decompressed_bytes_max(max_message_bytes: i32) -> usize {
    let max_message_bytes = usize::try_from(max_message_bytes).unwrap_or(0);
    max_message_bytes.saturating_mul(DECOMPRESSION_RATIO).min(DECOMPRESSED_BYTES_CEILING).max(max_message_bytes)
}

/// Validates one partition's records from a `Produce` request and returns the batch to append.
///
/// # Errors
/// [`Invalid`], which has the fields needed for the error response.
pub fn validate(records: &[u8], rules: &Rules<'_>) -> Result<Validated, Invalid> {
    check_and_convert(records, rules, None, &mut Effort::unlimited()).map(Checked::into_validated)
}

/// Validates a batch within the memory budget. Waits for the memory that the codecs need, and rejects a batch whose
/// decoder needs more than the per-operation limit.
#[doc(hidden)]
pub fn validate_within(records: &[u8], rules: &Rules<'_>, budget: &Budget) -> Result<Validated, Invalid> {
    validate_with_effort(records, rules, budget, &mut Effort::unlimited()).map(Checked::into_validated)
}

/// Validates a batch within the memory budget and the limit of `effort`. An unchanged batch is borrowed, not copied.
/// The caller must discard the result if [`Effort::is_exhausted`].
#[doc(hidden)]
pub fn validate_with_effort<'a>(
    records: &'a [u8],
    rules: &Rules<'_>,
    budget: &Budget,
    effort: &mut Effort,
) -> Result<Checked<'a>, Invalid> {
    check_and_convert(records, rules, Some(budget), effort)
}

fn check_and_convert<'a>(
    records: &'a [u8],
    rules: &Rules<'_>,
    budget: Option<&Budget>,
    effort: &mut Effort,
) -> Result<Checked<'a>, Invalid> {
    let (header, batch) = single_batch(records, rules)?;
    check_size_and_crc(&header, batch, rules)?;
    let codec = header.attributes.compression()?;
    check_header(&header)?;
    let payload = header.payload(batch)?;

    // The batch is recompressed if the topic requires another codec.
    let target = rules.compression_type.filter(|target| *target != codec);
    let mut output_bytes_max = usize::try_from(rules.max_message_bytes).unwrap_or(0);
    if let Some(budget) = budget {
        output_bytes_max = output_bytes_max.min(budget.operation_bytes_max());
    }
    let encoder_bytes = target.map_or(0, Compression::encoder_bytes);
    let recompression_bytes = if target.is_some() { encoder_bytes.saturating_add(output_bytes_max) } else { 0 };
    effort.spend_on_input(codec, payload.len(), header.record_count)?;
    effort.spend_on_codecs(codec.decoder_bytes(payload).saturating_add(encoder_bytes))?;
    let _memory = match budget {
        Some(budget) => reserve_for_codecs(budget, codec, payload, recompression_bytes, effort)?,
        None => None,
    };

    let scanned = scan(&header, batch, rules, effort);
    if let Err(invalid) = &scanned
        && effort.is_limited()
        && (invalid.error == ErrorCode::MessageTooLarge || !effort.may_block())
    {
        // Either the scan may have reached the effort's limit, or there are invalid records, which are costly to report.
        return Err(effort.give_up().into());
    }
    let (largest_timestamp, decompressed_bytes) = scanned?;
    if let Some(target) = target {
        effort.spend_on_compression(target, decompressed_bytes.max(payload.len()))?;
    }

    let mut batch = match target {
        Some(target) => Cow::Owned(recompress(&header, batch, target, output_bytes_max, rules)?.into()),
        None => Cow::Borrowed(batch),
    };
    if exceeds(&batch, rules.segment_bytes) {
        return Err(error_without_log_start(
            ErrorCode::RecordListTooLarge,
            format!("the batch size of {} bytes exceeds segment.bytes", batch.len()),
        ));
    }

    let max_timestamp = match rules.timestamp_type {
        TimestampType::CreateTime => largest_timestamp,
        TimestampType::LogAppendTime => rules.now,
    };
    if header.attributes.timestamp_type() != rules.timestamp_type || header.max_timestamp != max_timestamp {
        set_max_timestamp(batch.to_mut(), rules.timestamp_type, max_timestamp)?;
    }
    let meta = BatchMeta::from(&BatchHeader::parse(&batch)?);
    Ok(Checked { meta, batch })
}

/// Reserves the memory to decompress `payload`, plus `extra` bytes. Returns `None` if no memory is needed. An effort
/// that may not block gives up instead of waiting for memory.
fn reserve_for_codecs(
    budget: &Budget,
    codec: Compression,
    payload: &[u8],
    extra: usize,
    effort: &mut Effort,
) -> Result<Option<Reservation>, Invalid> {
    if effort.may_block() {
        return Ok(reserve(budget, codec, payload, extra)?);
    }
    let bytes = decoder_bytes_within(budget, codec, payload)?.saturating_add(extra);
    if bytes == 0 {
        return Ok(None);
    }
    match budget.pool(Purpose::Decompression).try_reserve(bytes) {
        Some(reservation) => Ok(Some(reservation)),
        None => Err(effort.give_up().into()),
    }
}

/// Extracts the batch from `records` and checks that there is exactly one.
fn single_batch<'a>(records: &'a [u8], rules: &Rules<'_>) -> Result<(BatchHeader, &'a [u8]), Invalid> {
    let no_batch = || error_without_log_start(ErrorCode::InvalidRecord, "there is no complete record batch".to_owned());
    let (batch, rest) = split_batch(records)?.ok_or_else(no_batch)?;
    let header = BatchHeader::parse(batch).map_err(|error| match error {
        // The batch is complete, so `Truncated` means that its declared length is too small for a v2 header. Such a
        // length is corrupt only if the magic is 2, because older formats have shorter headers.
        BatchError::Truncated if batch.get(MAGIC_AT) == Some(&2) => {
            error_without_log_start(ErrorCode::CorruptMessage, error.to_string())
        }
        _ => error_without_log_start(error.code(), error.to_string()),
    })?;
    if header.attributes.compression() == Ok(Compression::Zstd) && rules.produce_version < ZSTD_SINCE {
        let reason = format!("Produce version {} does not support zstd", rules.produce_version);
        return Err(error_without_log_start(ErrorCode::UnsupportedCompressionType, reason));
    }
    // As in Kafka, trailing bytes that do not form a complete batch are dropped.
    if split_batch(rest)?.is_some() {
        return Err(error_without_log_start(
            ErrorCode::InvalidRecord,
            "there is more than one record batch".to_owned(),
        ));
    }
    Ok((header, batch))
}

type BatchAndRest<'a> = (&'a [u8], &'a [u8]);

/// Splits off the first batch, in any format. Returns `None` if there is no complete batch.
fn split_batch(records: &[u8]) -> Result<Option<BatchAndRest<'_>>, Invalid> {
    const LENGTH_AT: usize = 8;
    const LOG_OVERHEAD: usize = 12;
    const V0_RECORD_OVERHEAD: i32 = 14;
    const LEN_THROUGH_MAGIC: usize = 17;

    let Some(mut length) = records.get(LENGTH_AT..LOG_OVERHEAD) else { return Ok(None) };
    let length = length.get_i32();
    if length < V0_RECORD_OVERHEAD {
        return Err(error_without_log_start(ErrorCode::CorruptMessage, BatchError::BadLength(length).to_string()));
    }
    if records.len() < LEN_THROUGH_MAGIC {
        return Ok(None);
    }
    let magic = records.get(MAGIC_AT).map_or(0, |byte| byte.cast_signed());
    if !(0..=2).contains(&magic) {
        return Err(error_without_log_start(
            ErrorCode::CorruptMessage,
            BatchError::UnsupportedMagic(magic).to_string(),
        ));
    }
    let Ok(length) = usize::try_from(length) else { return Ok(None) };
    Ok(records.split_at_checked(length.saturating_add(LOG_OVERHEAD)))
}

fn check_size_and_crc(header: &BatchHeader, batch: &[u8], rules: &Rules<'_>) -> Result<(), Invalid> {
    if header.base_offset.0 != 0 {
        let reason = format!("the base offset of a produced batch must be 0, but is {}", header.base_offset);
        return Err(error_with_log_start(ErrorCode::InvalidRecord, reason));
    }
    check_max_message_bytes(batch, rules)?;
    header.check_crc(batch).map_err(|error| error_without_log_start(error.code(), error.to_string()))
}

fn check_max_message_bytes(batch: &[u8], rules: &Rules<'_>) -> Result<(), Invalid> {
    if exceeds(batch, rules.max_message_bytes) {
        let reason =
            format!("the batch size of {} bytes exceeds max.message.bytes ({})", batch.len(), rules.max_message_bytes);
        return Err(error_without_log_start(ErrorCode::MessageTooLarge, reason));
    }
    Ok(())
}

fn exceeds(batch: &[u8], max: i32) -> bool {
    // Every batch exceeds a negative limit.
    let Ok(max) = usize::try_from(max) else { return true };
    batch.len() > max
}

fn check_header(header: &BatchHeader) -> Result<(), Invalid> {
    let offset_count = i64::from(header.last_offset_delta).saturating_add(1);
    let reason = if header.record_count <= 0 || offset_count != i64::from(header.record_count) {
        format!("record count {} is invalid for a batch that spans {offset_count} offsets", header.record_count)
    } else if header.attributes.is_control() {
        "clients may not write control records".to_owned()
    } else if header.has_producer() && header.base_sequence < 0 {
        format!("sequence {} of producer {} is negative", header.base_sequence, header.producer_id)
    } else {
        return Ok(());
    };
    Err(error_with_log_start(ErrorCode::InvalidRecord, reason))
}

/// The limit on a batch's decompressed size: the larger of the per-record limit and [`decompressed_bytes_max`]. The
/// limit bounds CPU time, since scanning a batch uses little memory regardless of its size.
fn total_decompressed_bytes_max(rules: &Rules<'_>) -> usize {
    let record_bytes_max = usize::try_from(rules.max_decompressed_message_bytes).unwrap_or(0);
    decompressed_bytes_max(rules.max_message_bytes).max(record_bytes_max)
}

/// Checks the records within the limit of `effort`, which also pays for a scan that fails. Returns the largest timestamp
/// and the number of bytes decompressed.
fn scan(
    header: &BatchHeader,
    batch: &[u8],
    rules: &Rules<'_>,
    effort: &mut Effort,
) -> Result<(TimestampMs, usize), Invalid> {
    let items_max = batch.len().div_ceil(1_000_000).saturating_mul(ITEMS_PER_MB_MAX);
    let bytes_max = effort.decompressed_bytes_max().min(total_decompressed_bytes_max(rules));
    let record_bytes_max = usize::try_from(rules.max_decompressed_message_bytes).unwrap_or(0);
    let mut shapes = RecordShapes::new(header, batch, bytes_max, record_bytes_max)?;
    shapes.limit_items(items_max.min(effort.decompressed_items_max()));
    let largest_timestamp = check_records(header, &mut shapes, rules);
    let (bytes, items) = shapes.decompressed();
    effort.spend_on_decompression(bytes, items)?;
    Ok((largest_timestamp?, bytes))
}

/// Checks every record. Returns the largest timestamp, which is at least -1.
fn check_records(
    header: &BatchHeader,
    shapes: &mut RecordShapes<'_>,
    rules: &Rules<'_>,
) -> Result<TimestampMs, Invalid> {
    let mut max_timestamp = TimestampMs(-1);
    let mut violations = Violations::default();
    for (index, shape) in (0..).zip(shapes) {
        let shape = shape?;
        if shape.offset_delta != index {
            let reason = format!("record {index} has offset delta {}", shape.offset_delta);
            return Err(error_with_log_start(ErrorCode::InvalidRecord, reason));
        }
        max_timestamp = max_timestamp.max(shape.timestamp);
        if let Some(violation) = find_violation(header, &shape, rules) {
            violations.add(index, violation, rules);
        }
    }
    violations.into_result()?;
    Ok(max_timestamp)
}

/// A validation failure of a single record.
#[derive(Clone, Copy)]
enum Violation {
    NoKey,
    LogAppendTime,
    TimestampOutOfRange(TimestampMs),
}

impl Violation {
    fn message(self, rules: &Rules<'_>) -> String {
        match self {
            Self::NoKey => {
                format!("a record without a key in compacted topic partition {}-{}", rules.topic, rules.partition)
            }
            Self::LogAppendTime => "producers may not set timestamp type LogAppendTime".to_owned(),
            Self::TimestampOutOfRange(timestamp) => format!(
                "timestamp {timestamp} is more than {} ms before or {} ms after {}",
                rules.before_max_ms, rules.after_max_ms, rules.now
            ),
        }
    }
}

/// Returns the first rule that the record violates, if any.
fn find_violation(header: &BatchHeader, shape: &RecordShape, rules: &Rules<'_>) -> Option<Violation> {
    if rules.is_compacted && !shape.has_key {
        return Some(Violation::NoKey);
    }
    if header.attributes.timestamp_type() == TimestampType::LogAppendTime {
        return Some(Violation::LogAppendTime);
    }
    if rules.timestamp_type == TimestampType::CreateTime && !is_timestamp_in_range(shape.timestamp, rules) {
        return Some(Violation::TimestampOutOfRange(shape.timestamp));
    }
    None
}

fn is_timestamp_in_range(timestamp: TimestampMs, rules: &Rules<'_>) -> bool {
    const NO_TIMESTAMP: TimestampMs = TimestampMs(-1);
    if timestamp == NO_TIMESTAMP {
        return true;
    }
    // Wrap on overflow, as Java does. As in Kafka, extremely old timestamps therefore count as future ones.
    let age_ms = rules.now.0.wrapping_sub(timestamp.0);
    age_ms <= rules.before_max_ms && age_ms.wrapping_neg() <= rules.after_max_ms
}

/// Collects record-level failures for the response.
#[derive(Default)]
struct Violations {
    count: u64,
    has_invalid_timestamp: bool,
    record_errors: Vec<RecordError>,
}

impl Violations {
    fn add(&mut self, batch_index: i32, violation: Violation, rules: &Rules<'_>) {
        self.count += 1;
        self.has_invalid_timestamp |= !matches!(violation, Violation::NoKey);
        if self.record_errors.len() < RECORD_ERRORS_MAX {
            self.record_errors.push(RecordError { batch_index, message: violation.message(rules) });
        }
    }

    fn into_result(self) -> Result<(), Invalid> {
        let Some(first) = self.record_errors.first() else { return Ok(()) };
        let reason = format!("{} records were rejected; record {}: {}", self.count, first.batch_index, first.message);
        let (error, message) = if self.has_invalid_timestamp {
            (ErrorCode::InvalidTimestamp, INVALID_TIMESTAMP.to_owned())
        } else {
            (ErrorCode::InvalidRecord, reason.clone())
        };
        Err(Invalid { error, reason, message: Some(message), record_errors: self.record_errors, tells_log_start: true })
    }
}

/// Recompresses the batch with the topic's codec.
fn recompress(
    header: &BatchHeader,
    batch: &[u8],
    target: Compression,
    payload_bytes_max: usize,
    rules: &Rules<'_>,
) -> Result<BytesMut, Invalid> {
    let source = header.attributes.compression()?;
    let max = total_decompressed_bytes_max(rules);
    let source_payload = header.payload(batch)?;
    let mut records = source.reader(source_payload, max)?;
    let payload = target.compress(&mut records, payload_bytes_max).map_err(|error| {
        error_without_log_start(ErrorCode::MessageTooLarge, format!("recompressing as {}: {error}", target.name()))
    })?;
    let header = BatchHeader { attributes: header.attributes.known().with_compression(target), ..*header };
    let batch = assemble(&header, &payload)?;
    check_max_message_bytes(&batch, rules)?;
    Ok(batch)
}

impl From<BatchError> for Invalid {
    fn from(error: BatchError) -> Self {
        let code = error.code();
        let message = (code == ErrorCode::MessageTooLarge).then(|| error.to_string());
        Self {
            tells_log_start: code != ErrorCode::MessageTooLarge,
            message,
            ..error_with_log_start(code, error.to_string())
        }
    }
}

impl From<Exhausted> for Invalid {
    fn from(_: Exhausted) -> Self {
        error_without_log_start(ErrorCode::RequestTimedOut, "validation was stopped early".to_owned())
    }
}

/// An error whose response omits the log start offset.
fn error_without_log_start(error: ErrorCode, reason: String) -> Invalid {
    Invalid { tells_log_start: false, ..error_with_log_start(error, reason) }
}

/// An error whose response includes the log start offset.
fn error_with_log_start(error: ErrorCode, reason: String) -> Invalid {
    Invalid { error, reason, message: None, record_errors: Vec::new(), tells_log_start: true }
}

#[cfg(test)]
mod tests;
