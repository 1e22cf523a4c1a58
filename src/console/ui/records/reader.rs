//! Streams the records of a log through one reusable buffer of bounded size, and counts the work that this takes.

use std::ops::{ControlFlow, Range};

use streamkeeper_base::types::Offset;
use streamkeeper_batch::{BatchHeader, Chunk, FieldKind, RecordInfo, RecordStream};
use streamkeeper_http::responses::HttpError;
use streamkeeper_log::{LogChunk, PartitionLog};

use super::limits::Limits;

/// Maximum number of headers kept of a record.
pub(super) const HEADERS_MAX: usize = 1000;
/// How much of a log is read at a time, unless a single batch is larger.
pub(super) const READ_BYTES: usize = 64 * 1024;
/// The work of one read, in addition to that of its batches.
const READ_WORK: usize = 8 * 1024;
/// The reader yields its CPU after this many records, so that a thread with a Kafka request need not wait for the end
/// of a time slice.
const RECORDS_PER_YIELD: usize = 256;

/// A key, value, header name or header value, possibly truncated.
#[derive(Clone, Copy)]
pub(super) struct RawField<'a> {
    pub(super) bytes: &'a [u8],
    /// The full length of the field.
    pub(super) len: usize,
}

impl<'a> RawField<'a> {
    pub(super) fn whole(bytes: &'a [u8]) -> Self {
        Self { bytes, len: bytes.len() }
    }

    pub(super) fn is_truncated(self) -> bool {
        self.bytes.len() < self.len
    }
}

/// Where a field is in [`Content::bytes`].
struct FieldPosition {
    kind: FieldKind,
    range: Range<usize>,
    /// The full length of the field.
    len: usize,
}

/// The non-null fields of one record.
#[derive(Default)]
pub(super) struct Content {
    bytes: Vec<u8>,
    fields: Vec<FieldPosition>,
    headers_seen: usize,
    /// Whether any part of the record was left out.
    pub(super) is_truncated: bool,
}

impl Content {
    fn clear(&mut self) {
        self.bytes.clear();
        self.fields.clear();
        self.headers_seen = 0;
        self.is_truncated = false;
    }

    fn add(&mut self, chunk: Chunk<'_>, limits: Limits) {
        if chunk.is_first && chunk.kind == FieldKind::HeaderKey {
            self.headers_seen += 1;
        }
        if self.headers_seen > HEADERS_MAX {
            self.is_truncated = true;
            return;
        }

        if chunk.is_first {
            let start = self.bytes.len();
            self.fields.push(FieldPosition { kind: chunk.kind, range: start..start, len: chunk.field_len });
        }
        let Some(FieldPosition { range, .. }) = self.fields.last_mut() else { return };
        let capacity = (limits.field_bytes - range.len()).min(limits.record_bytes - self.bytes.len());
        self.is_truncated |= chunk.bytes.len() > capacity;
        self.bytes.extend_from_slice(chunk.bytes.get(..capacity).unwrap_or(chunk.bytes));
        range.end = self.bytes.len();
    }

    fn all(&self) -> impl Iterator<Item = (FieldKind, RawField<'_>)> {
        self.fields.iter().map(|field| {
            let bytes = self.bytes.get(field.range.clone()).expect("`add` keeps each range within the bytes");
            (field.kind, RawField { bytes, len: field.len })
        })
    }

    /// The key or the value, unless it is null.
    pub(super) fn field(&self, wanted: FieldKind) -> Option<RawField<'_>> {
        self.all().find(|(kind, _)| *kind == wanted).map(|(_, field)| field)
    }

    pub(super) fn headers(&self) -> impl Iterator<Item = (RawField<'_>, Option<RawField<'_>>)> {
        let mut fields = self.all().peekable();
        std::iter::from_fn(move || {
            let (_, name) = fields.find(|(kind, _)| *kind == FieldKind::HeaderKey)?;
            let value = fields.next_if(|(kind, _)| *kind == FieldKind::HeaderValue);
            Some((name, value.map(|(_, value)| value)))
        })
    }
}

/// A record that the reader is visiting.
pub(super) struct Visited<'a> {
    pub(super) batch: &'a BatchHeader,
    pub(super) info: RecordInfo,
    pub(super) content: &'a Content,
}

pub(super) struct Reader {
    limits: Limits,
    content: Content,
    record_count: usize,
    /// The work done so far, in bytes decompressed or their equivalent.
    pub(super) work: usize,
}

impl Reader {
    pub(super) fn new(limits: Limits) -> Self {
        Self { limits, content: Content::default(), record_count: 0, work: 0 }
    }

    /// Reads at least the batch that contains `offset`, which must be below the high watermark. Such a batch always
    /// exists, because compaction covers removed ranges with empty batches.
    pub(super) fn read(&mut self, log: &PartitionLog, offset: i64, max_bytes: usize) -> Result<LogChunk, HttpError> {
        self.work += READ_WORK;
        let Some(chunk) = log.chunks(Offset(offset)..Offset(i64::MAX), max_bytes).next() else {
            return Err(unreadable(log, format!("no batch contains offset {offset}")));
        };
        chunk.map_err(|error| unreadable(log, error))
    }

    /// Calls `visit` for each record of `batches` within `offsets`, except transaction markers. If `visit` breaks,
    /// returns the offset of the last record visited.
    pub(super) fn visit(
        &mut self,
        log: &PartitionLog,
        batches: &[u8],
        offsets: Range<i64>,
        mut visit: impl FnMut(Visited<'_>) -> ControlFlow<()>,
    ) -> Result<Option<i64>, HttpError> {
        let mut stopped_at = None;
        for batch in streamkeeper_batch::split(batches) {
            let (header, batch) = batch.map_err(|error| unreadable(log, error))?;
            if header.base_offset.0 >= offsets.end || stopped_at.is_some() {
                break;
            }
            self.work += BatchHeader::LEN;
            if header.attributes.is_control() || header.last_offset().0 < offsets.start {
                continue;
            }
            let mut stream = RecordStream::new(&header, batch, log.memory()).map_err(|error| unreadable(log, error))?;
            while stopped_at.is_none() {
                self.content.clear();
                let info = stream.next(|chunk| self.content.add(chunk, self.limits));
                let Some(info) = info.map_err(|error| unreadable(log, error))? else { break };
                if info.offset.0 >= offsets.end {
                    break;
                }

                self.record_count += 1;
                if self.record_count.is_multiple_of(RECORDS_PER_YIELD) {
                    std::thread::yield_now();
                }
                let record = Visited { batch: &header, info, content: &self.content };
                if info.offset.0 >= offsets.start && visit(record).is_break() {
                    stopped_at = Some(info.offset.0);
                }
            }
            self.work += stream.bytes_read();
        }
        Ok(stopped_at)
    }
}

pub(super) fn unreadable(log: &PartitionLog, error: impl std::fmt::Display) -> HttpError {
    let partition = log.partition().partition;
    HttpError::internal(format!("cannot read the log of partition {partition}: {error}"))
}
