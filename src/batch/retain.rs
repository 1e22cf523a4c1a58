//! Filters the records of a batch, streaming from decoder to encoder. Kafka's counterpart is `MemoryRecords.filterTo`.

use std::io::{self, BufReader, Read};

use streamkeeper_base::types::TimestampMs;
use streamkeeper_platform::budget::Budget;

use super::header::seal;
use super::stream::reserve;
use super::varint::{ByteSource, Stream, read_varint, read_varlong, write_varlong};
use super::{BatchError, BatchHeader, TimestampType};
use crate::compression::Codec;

/// Rewrites `batch` with only the records whose index satisfies `keep`. At least one record must be kept. Offsets,
/// producer and codec are preserved. If `delete_horizon` is given, it is set on the new batch.
///
/// The records must have been validated: their fields are copied without being parsed.
#[doc(hidden)]
pub fn retain(
    header: &BatchHeader,
    batch: &[u8],
    keep: &dyn Fn(u32) -> bool,
    delete_horizon: Option<TimestampMs>,
    budget: &Budget,
) -> Result<Vec<u8>, BatchError> {
    let codec = header.attributes.compression()?;
    let payload = header.payload(batch)?;
    let _memory =
        if codec.is_none() { None } else { reserve(budget, codec, payload, codec.encoder_bytes() + batch.len())? };

    let mut new_header = BatchHeader { attributes: header.attributes.known(), record_count: 0, ..*header };
    if let Some(horizon) = delete_horizon {
        new_header.attributes = new_header.attributes.with_delete_horizon(true);
        new_header.base_timestamp = horizon;
    }
    if new_header.attributes.timestamp_type() == TimestampType::CreateTime {
        new_header.max_timestamp = TimestampMs(-1);
    }

    let stream = Stream::new(codec, payload, usize::MAX)?;
    let mut records = Retained {
        stream,
        source_header: header,
        keep,
        index: 0,
        new_header,
        prefix: Vec::new(),
        rest_len: 0,
        error: None,
    };
    let max = budget.operation_bytes_max().min(i32::MAX as usize);
    let output = codec.compress_after(vec![0; BatchHeader::LEN], &mut BufReader::new(&mut records), max);
    if let Some(error) = records.error {
        return Err(error);
    }
    let mut output = output.map_err(|error| match error.kind() {
        io::ErrorKind::FileTooLarge => BatchError::MemoryLimit { needed: max.saturating_add(1), max },
        // Encoding into memory fails for no other reason.
        _ => BatchError::OutOfMemory,
    })?;
    seal(&records.new_header, &mut output)?;
    Ok(output)
}

/// Reads the uncompressed bytes of the retained records.
struct Retained<'a> {
    stream: Stream<'a>,
    source_header: &'a BatchHeader,
    keep: &'a dyn Fn(u32) -> bool,
    /// The index of the next record in the source batch.
    index: u32,
    /// The new header, covering the records retained so far.
    new_header: BatchHeader,
    /// The current record's length, attributes and timestamp, re-encoded. Bytes are removed as they are read.
    prefix: Vec<u8>,
    /// The number of unread bytes in the current record's other fields, which are copied unchanged.
    rest_len: usize,
    /// The cause of a failed read, which [`Read`] can report only as an I/O error.
    error: Option<BatchError>,
}

impl Retained<'_> {
    /// Moves to the next retained record. Returns `false` at the end of the batch.
    fn advance(&mut self) -> Result<bool, BatchError> {
        while i64::from(self.index) < i64::from(self.source_header.record_count) {
            let malformed = || BatchError::MalformedRecord("an invalid length");
            let len = read_varint(&mut self.stream)?;
            let len = usize::try_from(len).map_err(|_| malformed())?;
            let is_kept = (self.keep)(self.index);
            self.index += 1;
            if !is_kept {
                self.stream.chunks(len, |_| ())?;
                continue;
            }

            let start = self.stream.bytes_read();
            let _attributes = self.stream.byte()?;
            let delta = read_varlong(&mut self.stream)?;
            self.rest_len = len.checked_sub(self.stream.bytes_read() - start).ok_or_else(malformed)?;
            let new_delta = self.count_record(delta);

            // The length depends on the size of the re-encoded fields, so append it last and rotate it to the front.
            self.prefix.push(0); // The record's attributes, which are unused.
            write_varlong(&mut self.prefix, new_delta);
            let fields_len = self.prefix.len();
            let new_len = i32::try_from(fields_len + self.rest_len)
                .map_err(|_| BatchError::Unrepresentable("a record of more than 2 GiB"))?;
            write_varlong(&mut self.prefix, new_len.into());
            self.prefix.rotate_left(fields_len);
            return Ok(true);
        }
        Ok(false)
    }

    /// Accounts for a record in the new header. Returns its timestamp delta relative to the new base timestamp.
    fn count_record(&mut self, delta: i64) -> i64 {
        let timestamp = match self.source_header.attributes.timestamp_type() {
            TimestampType::CreateTime => TimestampMs(self.source_header.base_timestamp.0.wrapping_add(delta)),
            TimestampType::LogAppendTime => self.source_header.max_timestamp,
        };
        if self.new_header.record_count == 0 && !self.new_header.attributes.has_delete_horizon() {
            self.new_header.base_timestamp = timestamp;
        }
        self.new_header.record_count += 1;
        self.new_header.max_timestamp = self.new_header.max_timestamp.max(timestamp);
        timestamp.0.wrapping_sub(self.new_header.base_timestamp.0)
    }

    fn fill(&mut self, mut buffer: &mut [u8]) -> Result<usize, BatchError> {
        let capacity = buffer.len();
        while !buffer.is_empty() {
            let is_between_records = self.prefix.is_empty() && self.rest_len == 0;
            if is_between_records {
                let has_next = self.advance()?;
                if !has_next {
                    break;
                }
            }

            let mut put = |bytes: &[u8]| io::Write::write(&mut buffer, bytes).unwrap_or(0);
            if self.prefix.is_empty() {
                let buffered = self.stream.fill()?;
                let len = put(buffered.get(..self.rest_len).unwrap_or(buffered));
                if len == 0 {
                    return Err(BatchError::Truncated);
                }
                self.stream.consume(len)?;
                self.rest_len -= len;
            } else {
                let len = put(&self.prefix);
                self.prefix.drain(..len);
            }
        }
        Ok(capacity - buffer.len())
    }
}

impl Read for Retained<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.fill(buffer).map_err(|error| {
            self.error = Some(error);
            io::ErrorKind::InvalidData.into()
        })
    }
}
