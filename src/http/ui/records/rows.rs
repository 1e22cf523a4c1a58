//! The JSON form of records.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::ControlFlow;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::Serialize;

use super::decode::{Decoded, Decoder, hex};
use super::reader::{self, RawField, Reader, Visited};
use super::windowed::Window;
use crate::http::responses::HttpError;
use crate::protocol::batch::{BatchHeader, FieldKind};
use crate::storage::log::PartitionLog;
use crate::types::Offset;

/// How much of a record is returned.
#[derive(Clone, Copy)]
pub(super) struct Detail {
    field_bytes_max: usize,
    header_bytes_max: usize,
    headers_max: usize,
    has_base64: bool,
}

impl Detail {
    pub(super) const LIST: Self =
        Self { field_bytes_max: 16 * 1024, header_bytes_max: 256, headers_max: 32, has_base64: false };
    pub(super) const FULL: Self = Self {
        field_bytes_max: reader::FIELD_BYTES_MAX,
        header_bytes_max: reader::FIELD_BYTES_MAX,
        headers_max: reader::HEADERS_MAX,
        has_base64: true,
    };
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
    let (mut rows, mut next) = (BTreeMap::new(), 0);
    let end = offsets.last().map_or(0, |last| last.saturating_add(1));
    for &offset in offsets {
        let bounds = log.bounds();
        if offset < next.max(bounds.log_start.0) || offset >= bounds.high_watermark.0 {
            continue;
        }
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
    let (offset, last_stable_offset) = (batch.base_offset, log.bounds().last_stable_offset);
    if log.aborted_txns(offset, Offset(offset.0 + 1)).iter().any(|aborted| aborted.contains(batch)) {
        return Some("aborted");
    }
    (offset >= last_stable_offset).then_some("unstable")
}

impl RecordRow {
    fn of(log: &PartitionLog, record: &Visited<'_>, decoder: &mut Decoder<'_>, detail: Detail) -> Self {
        let Visited { batch, info, content } = *record;
        let [key, value] = [FieldKind::Key, FieldKind::Value].map(|kind| {
            let (raw, shown) = content.field(kind).zip(decoder.key_or_value(content, kind))?;
            Some(Field::of(raw, shown, detail.field_bytes_max, detail))
        });
        let header_field = |raw, decoded| Field::of(raw, decoded, detail.header_bytes_max, detail);
        let headers = content.headers().take(detail.headers_max).map(|(name, value)| {
            let value = value.map(|value| header_field(value, decoder.header_value(value)));
            (header_field(name, Decoded::text_or_binary(name)), value)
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
        let (text, len) = match decoded.text.as_deref().filter(|_| !is_hex) {
            Some(text) => (text.get(..text.floor_char_boundary(bytes_max)).unwrap_or(text).to_owned(), text.len()),
            None => (hex(decoded.raw.bytes.get(..bytes_max).unwrap_or(decoded.raw.bytes)), decoded.raw.len),
        };
        Self {
            text,
            is_hex,
            is_cut: len > bytes_max || raw.is_truncated(),
            bytes: raw.len,
            format: decoded.format,
            schema: decoded.schema,
            window: decoded.window,
            problem: decoded.problem,
            base64: (detail.has_base64 && !raw.is_truncated()).then(|| BASE64_STANDARD.encode(raw.bytes)),
        }
    }
}
