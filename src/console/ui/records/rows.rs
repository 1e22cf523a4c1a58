//! The JSON form of records.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::ControlFlow;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::Serialize;
use streamkeeper_base::types::Offset;
use streamkeeper_batch::{BatchHeader, FieldKind};
use streamkeeper_http::responses::HttpError;
use streamkeeper_log::PartitionLog;

use super::decode::Decoder;
use super::decoded::Decoded;
use super::limits::Limits;
use super::reader::{self, RawField, Reader, Visited};
use super::windowed::Window;

/// The maximum size of a key or value in a list.
const LISTED_FIELD_BYTES_MAX: usize = 16 * 1024;
/// The maximum size of a header's name or value in a list.
const LISTED_HEADER_BYTES_MAX: usize = 256;
const LISTED_HEADERS_MAX: usize = 32;
/// Each field shows at least this much, even if earlier fields have used up the record's limit.
const FIELD_BYTES_MIN: usize = 32;

/// How much of a record is returned.
#[derive(Clone, Copy)]
pub(super) struct Detail {
    /// The limit on all fields together.
    record_bytes_max: usize,
    field_bytes_max: usize,
    header_bytes_max: usize,
    headers_max: usize,
    has_base64: bool,
}

impl Detail {
    /// The detail of each record in a list of at most `count`.
    pub(super) fn list(limits: Limits, count: usize) -> Self {
        let record_bytes_max = limits.shown_bytes / count.max(1);
        Self {
            record_bytes_max,
            field_bytes_max: LISTED_FIELD_BYTES_MAX.min(record_bytes_max / 2),
            header_bytes_max: LISTED_HEADER_BYTES_MAX,
            headers_max: LISTED_HEADERS_MAX,
            has_base64: false,
        }
    }

    pub(super) fn full(limits: Limits) -> Self {
        Self {
            record_bytes_max: limits.shown_bytes,
            field_bytes_max: limits.field_bytes,
            header_bytes_max: limits.field_bytes,
            headers_max: reader::HEADERS_MAX,
            has_base64: true,
        }
    }
}

#[derive(Serialize)]
pub(super) struct RecordRow {
    partition: i32,
    offset: i64,
    timestamp_ms: i64,
    key: Option<Field>,
    value: Option<Field>,
    headers: Vec<(Field, Option<Field>)>,
    header_count: u32,
    /// Why a `read_committed` consumer does not see the record: `aborted`, or `unstable` at or after the last stable
    /// offset.
    withheld: Option<&'static str>,
}

/// A key, value or header as shown in the web UI.
#[derive(Serialize)]
struct Field {
    text: String,
    is_hex: bool,
    /// Whether `text` shows only the start of the field.
    is_cut: bool,
    /// The full length of the field.
    bytes: usize,
    /// `text`, `hex`, a type of number, or a schema language.
    format: &'static str,
    /// The id of the schema.
    #[serde(skip_serializing_if = "Option::is_none")]
    schema: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    window: Option<Window>,
    /// Why the field could not be decoded.
    #[serde(skip_serializing_if = "Option::is_none")]
    problem: Option<Cow<'static, str>>,
    /// The exact bytes, in the view of a single record, unless they are truncated.
    #[serde(skip_serializing_if = "Option::is_none")]
    base64: Option<String>,
}

/// Reads the records at `offsets`, which must be sorted. Records that have been deleted or compacted away are left out.
pub(super) fn read(
    log: &PartitionLog,
    offsets: &[i64],
    reader: &mut Reader,
    decoder: &mut Decoder<'_>,
    detail: Detail,
) -> Result<BTreeMap<i64, RecordRow>, HttpError> {
    let mut rows = BTreeMap::new();
    // The offsets below `next` were in a batch that has been visited already.
    let mut next = 0;
    let end = offsets.last().map_or(0, |last| last.saturating_add(1));
    for &offset in offsets {
        let bounds = log.bounds();
        if offset < next.max(bounds.log_start.0) || offset >= bounds.high_watermark.0 {
            continue;
        }
        // A limit of one byte reads exactly one batch.
        let batch = reader.read(log, offset, 1)?;
        reader.visit(log, &batch.bytes, offset..end, |record| {
            if offsets.binary_search(&record.info.offset.0).is_ok() {
                rows.insert(record.info.offset.0, RecordRow::of(log, &record, decoder, detail));
            }
            ControlFlow::Continue(())
        })?;
        next = batch.next_offset.0;
    }
    Ok(rows)
}

fn withheld_reason(log: &PartitionLog, batch: &BatchHeader) -> Option<&'static str> {
    // Read the bounds first, so that a transaction that aborts in between is not shown as committed.
    let last_stable_offset = log.bounds().last_stable_offset;
    let offset = batch.base_offset;
    if log.aborted_txns(offset, Offset(offset.0 + 1)).iter().any(|aborted| aborted.contains(batch)) {
        return Some("aborted");
    }
    (offset >= last_stable_offset).then_some("unstable")
}

impl RecordRow {
    fn of(log: &PartitionLog, record: &Visited<'_>, decoder: &mut Decoder<'_>, detail: Detail) -> Self {
        let Visited { batch, info, content } = *record;
        let mut bytes_left = detail.record_bytes_max;
        let mut to_field = |raw: RawField<'_>, decoded: Decoded<'_>, bytes_max: usize| {
            let field = Field::of(raw, decoded, bytes_max.min(bytes_left.max(FIELD_BYTES_MIN)), detail);
            bytes_left = bytes_left.saturating_sub(field.shown_bytes());
            field
        };
        let [key, value] = [FieldKind::Key, FieldKind::Value].map(|kind| {
            let raw = content.field(kind)?;
            let shown = decoder.key_or_value(content, kind)?;
            Some(to_field(raw, shown, detail.field_bytes_max))
        });
        let headers = content.headers().take(detail.headers_max).map(|(name, value)| {
            let name = to_field(name, Decoded::text_or_binary(name), detail.header_bytes_max);
            let value = value.map(|value| to_field(value, Decoded::text_or_number(value), detail.header_bytes_max));
            (name, value)
        });
        Self {
            partition: log.partition().partition,
            offset: info.offset.0,
            timestamp_ms: info.timestamp.0,
            key,
            value,
            headers: headers.collect(),
            header_count: info.header_count,
            withheld: withheld_reason(log, batch),
        }
    }
}

impl Field {
    fn of(raw: RawField<'_>, decoded: Decoded<'_>, bytes_max: usize, detail: Detail) -> Self {
        let is_hex = decoded.format == "hex";
        let (text, full_len) = match decoded.text.as_deref() {
            Some(text) if !is_hex => {
                let (shown, _) = text.split_at(text.floor_char_boundary(bytes_max));
                (shown.to_owned(), text.len())
            }
            _ => {
                let shown = decoded.raw.bytes.get(..bytes_max).unwrap_or(decoded.raw.bytes);
                (hex::encode(shown), decoded.raw.len)
            }
        };
        let is_partly_decoded = decoded.is_truncated && !is_hex;
        let has_base64 = detail.has_base64 && !raw.is_truncated() && raw.len <= bytes_max;
        Self {
            text,
            is_hex,
            is_cut: full_len > bytes_max || raw.is_truncated() || is_partly_decoded,
            bytes: raw.len,
            format: decoded.format,
            schema: decoded.schema,
            window: decoded.window,
            problem: decoded.problem,
            base64: has_base64.then(|| BASE64_STANDARD.encode(raw.bytes)),
        }
    }

    /// How much this field counts against the limit of its record.
    fn shown_bytes(&self) -> usize {
        let in_text = if self.is_hex { self.text.len() / 2 } else { self.text.len() };
        if self.base64.is_some() { in_text.max(self.bytes) } else { in_text }
    }
}
