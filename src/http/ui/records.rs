//! `/api/records`: the newest records of a partition, or those before an offset. Each request is limited in the number
//! of records, the size of each field and the bytes read from the log.

use std::collections::VecDeque;
use std::fmt::Write;
use std::sync::Arc;

use bytes::Bytes;
use hyper::StatusCode;
use serde::Serialize;

use super::super::query::{parse_number, parse_query};
use super::super::responses::HttpError;
use super::{WebUi, not_found, to_json};
use crate::http::offsets_topic;
use crate::protocol::batch::{BatchHeader, Chunk, FieldKind, RecordInfo, RecordStream};
use crate::runtime::{Handle, Unavailable};
use crate::storage::log::{PartitionLog, ReadLimit};
use crate::types::{Offset, TopicPartition};

/// Maximum number of records in a response.
const RECORDS_MAX: usize = 20;
/// Maximum number of bytes returned of a record's key or value.
const FIELD_BYTES_MAX: usize = 16 * 1024;
/// Maximum number of bytes returned of a header's key or value.
const HEADER_BYTES_MAX: usize = 256;
/// Maximum number of headers returned per record.
const HEADERS_MAX: usize = 32;
/// Maximum number of bytes read per request. The batch that exceeds the limit is still read in full.
const SCAN_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Minimum number of bytes that each batch counts towards `SCAN_BYTES_MAX`.
const BATCH_COST_BYTES_MIN: usize = 4 * 1024;
const ONE_BATCH: ReadLimit = ReadLimit { max_bytes: 1, at_least_one: true, allow_partial: false };

#[derive(Default, Serialize)]
struct RecordPage {
    /// Newest first.
    records: Vec<RecordRow>,
    /// The `before` value for the next page, or `None` at the start of the log.
    older: Option<i64>,
}

#[derive(Serialize)]
struct RecordRow {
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

/// A key or value as shown in the web UI.
#[derive(Debug, PartialEq, Serialize)]
struct Field {
    text: String,
    is_hex: bool,
    /// Whether `text` shows only the start of the field.
    is_cut: bool,
    /// The full length of the field.
    bytes: usize,
}

type AnyError = Box<dyn std::error::Error + Send + Sync>;

pub(super) async fn newest(ui: &WebUi, handle: &Handle, query: &str) -> Result<Bytes, HttpError> {
    ui.check_records_access()?;
    let [topic, partition, before] = parse_query(query, ["topic", "partition", "before"])?;
    let (name, partition) = topic
        .zip(partition)
        .ok_or_else(|| HttpError::bad_request("the parameters 'topic' and 'partition' are required"))?;
    let partition: i32 = parse_number("partition", &partition)?;
    let before = before.map_or(Ok(i64::MAX), |text| parse_number("before", &text))?;
    let image = handle.image();
    let topic = image.topic(&name).filter(|topic| (0..topic.partition_count).contains(&partition));
    let topic_id = topic.ok_or_else(|| not_found(format!("partition {partition} of topic {name} does not exist")))?.id;
    offsets_topic::refresh(handle, &name).await?;
    let Some(log) = handle.logs().get(TopicPartition { topic_id, partition }) else {
        return to_json(&RecordPage::default());
    };
    let permit = Arc::clone(&ui.read_permit).acquire_owned().await;
    let read_task = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        let failed = |error| HttpError::new(StatusCode::INTERNAL_SERVER_ERROR, format!("cannot read the log: {error}"));
        to_json(&read_backwards(&log, before).map_err(failed)?)
    });
    read_task.await.map_err(|_| Unavailable::Panicked)?
}

/// Reads backwards one batch at a time. There are no offset gaps between batches, because compaction covers removed
/// ranges with empty batches.
fn read_backwards(log: &PartitionLog, before: i64) -> Result<RecordPage, AnyError> {
    let bounds = log.bounds();
    let (start, mut before) = (bounds.log_start.0, before.min(bounds.high_watermark.0));
    let (mut rows, mut scanned_bytes) = (Vec::new(), 0);
    while before > start && rows.len() < RECORDS_MAX && scanned_bytes < SCAN_BYTES_MAX {
        let batch = log.read(Offset(before - 1), ONE_BATCH, bounds.high_watermark)?.bytes;
        let header = BatchHeader::parse(&batch)?;
        let withheld = withheld_reason(log, &header, bounds.last_stable_offset);
        let mut records = RecordStream::new(&header, &batch, log.memory())?;
        let mut newest_in_batch = VecDeque::new();
        let mut content = Content::default();
        while let Some(record) = records.next(|chunk| content.add(chunk))? {
            let content = std::mem::take(&mut content);
            if !header.attributes.is_control() && (start..before).contains(&record.offset.0) {
                newest_in_batch.push_front((record, content));
                newest_in_batch.truncate(RECORDS_MAX - rows.len());
            }
        }
        scanned_bytes += records.bytes_read().max(BATCH_COST_BYTES_MIN);
        rows.extend(newest_in_batch.into_iter().map(|(record, content)| RecordRow::of(&record, &content, withheld)));
        before = rows.get(RECORDS_MAX - 1).map_or(header.base_offset.0.min(before - 1), |oldest| oldest.offset);
    }
    Ok(RecordPage { records: rows, older: (before > start).then_some(before) })
}

fn withheld_reason(log: &PartitionLog, header: &BatchHeader, last_stable_offset: Offset) -> Option<&'static str> {
    let offset = header.base_offset;
    if offset >= last_stable_offset {
        return Some("unstable");
    }
    let aborted = log.aborted_txns(offset, Offset(offset.0 + 1));
    let is_aborted = aborted.iter().any(|aborted| aborted.producer_id == header.producer_id);
    (header.attributes.is_transactional() && is_aborted).then_some("aborted")
}

/// The first bytes of a field, and the field's full length.
struct FieldPrefix {
    bytes: Vec<u8>,
    field_len: usize,
}

/// The parts of a record that are shown.
#[derive(Default)]
struct Content {
    key: Option<FieldPrefix>,
    value: Option<FieldPrefix>,
    headers: Vec<(FieldPrefix, Option<FieldPrefix>)>,
    headers_seen: usize,
}

impl Content {
    fn add(&mut self, chunk: Chunk<'_>) {
        let empty = || FieldPrefix { bytes: Vec::new(), field_len: chunk.field_len };
        if chunk.kind == FieldKind::HeaderKey && chunk.is_first {
            self.headers_seen += 1;
            self.headers.extend((self.headers_seen <= HEADERS_MAX).then(|| (empty(), None)));
        }
        let header = self.headers.last_mut().filter(|_| self.headers_seen <= HEADERS_MAX);
        let (prefix, bytes_max) = match (chunk.kind, header) {
            (FieldKind::Key, _) => (self.key.get_or_insert_with(empty), FIELD_BYTES_MAX),
            (FieldKind::Value, _) => (self.value.get_or_insert_with(empty), FIELD_BYTES_MAX),
            (FieldKind::HeaderKey, Some((key, _))) => (key, HEADER_BYTES_MAX),
            (FieldKind::HeaderValue, Some((_, value))) => (value.get_or_insert_with(empty), HEADER_BYTES_MAX),
            (FieldKind::HeaderKey | FieldKind::HeaderValue, None) => return,
        };
        prefix.bytes.extend_from_slice(chunk.bytes.get(..bytes_max - prefix.bytes.len()).unwrap_or(chunk.bytes));
    }
}

impl RecordRow {
    fn of(record: &RecordInfo, content: &Content, withheld: Option<&'static str>) -> Self {
        Self {
            offset: record.offset.0,
            timestamp_ms: record.timestamp.0,
            key: content.key.as_ref().map(Field::of),
            value: content.value.as_ref().map(Field::of),
            header_count: record.header_count,
            headers: content
                .headers
                .iter()
                .map(|(key, value)| (Field::of(key), value.as_ref().map(Field::of)))
                .collect(),
            withheld,
        }
    }
}

impl Field {
    /// Shows the field as text if it is printable UTF-8, otherwise as hex.
    fn of(FieldPrefix { bytes, field_len }: &FieldPrefix) -> Self {
        let is_truncated = bytes.len() < *field_len;
        // Truncation may have split a character.
        let text_len = match str::from_utf8(bytes) {
            Err(error) if is_truncated && error.error_len().is_none() => error.valid_up_to(),
            _ => bytes.len(),
        };
        let text = bytes.get(..text_len).and_then(|bytes| str::from_utf8(bytes).ok());
        let text = text.filter(|text| !text.contains(|char: char| char.is_control() && !char.is_ascii_whitespace()));
        let hex = || {
            bytes.iter().fold(String::new(), |mut hex, byte| {
                let _ = write!(hex, "{byte:02x}");
                hex
            })
        };
        let is_hex = text.is_none();
        Self { text: text.map_or_else(hex, str::to_owned), is_hex, is_cut: is_truncated, bytes: *field_len }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_truncated_at_char_boundary_and_binary_is_hex() {
        let field = |text: &str, is_hex, is_truncated, bytes| Field {
            text: text.to_owned(),
            is_hex,
            is_cut: is_truncated,
            bytes,
        };
        let of =
            |bytes: &[u8], len: usize| Field::of(&FieldPrefix { bytes: bytes[..len].to_vec(), field_len: bytes.len() });
        assert_eq!(of("a\néé".as_bytes(), 5), field("a\né", false, true, 6));
        assert_eq!(of(&7_i32.to_be_bytes(), 4), field("00000007", true, false, 4));
        assert_eq!(of(b"\xffab", 2), field("ff61", true, true, 3));
    }
}
