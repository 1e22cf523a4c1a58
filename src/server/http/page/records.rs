//! `/api/records`: the newest records of a partition, or those before an offset. Bounded in number, size and work.

use std::collections::VecDeque;
use std::fmt::Write;
use std::sync::Arc;

use bytes::Bytes;
use hyper::StatusCode;
use serde::Serialize;

use super::super::answers::Refused;
use super::super::query::{number, read};
use super::{Page, not_found, to_json};
use crate::log::{PartitionLog, ReadLimit};
use crate::protocol::batch::{BatchHeader, Record, RecordIter, records};
use crate::runtime::{Handle, Unavailable};
use crate::types::{Offset, TopicPartition};

/// How many records are told.
const RECORDS_MAX: usize = 20;
/// How much of a key or value is told, and of a header's.
const FIELD_BYTES_MAX: usize = 16 * 1024;
const HEADER_BYTES_MAX: usize = 256;
/// How many headers of a record are told.
const HEADERS_MAX: usize = 32;
/// No further batch is looked at after so many bytes.
const WORK_BYTES_MAX: usize = 16 * 1024 * 1024;
/// What the records of one batch may take when decompressed.
const BATCH_BYTES_MAX: usize = 128 * 1024 * 1024;
/// Each read counts as so many bytes at least.
const READ_BYTES_MIN: usize = 4 * 1024;
const ONE_BATCH: ReadLimit = ReadLimit { max_bytes: 1, at_least_one: true, may_cut: false };

#[derive(Default, Serialize)]
struct Found {
    /// The newest first.
    records: Vec<Row>,
    /// What to ask for as `before` to go on, unless the log begins here.
    older: Option<i64>,
}

#[derive(Serialize)]
struct Row {
    offset: i64,
    timestamp_ms: i64,
    key: Option<Field>,
    value: Option<Field>,
    headers: Vec<(Field, Option<Field>)>,
    header_count: u32,
    /// Why a reader of committed records does not get it: `aborted`, or `unstable` from the first open transaction on.
    withheld: Option<&'static str>,
}

#[derive(Debug, PartialEq, Serialize)]
struct Field {
    text: String,
    is_hex: bool,
    is_cut: bool,
    bytes: usize,
}

type AnyError = Box<dyn std::error::Error + Send + Sync>;

pub(super) async fn newest(page: &Page, handle: &Handle, query: &str) -> Result<Bytes, Refused> {
    if let Some(why) = page.access.no_records {
        return Err(Refused::new(StatusCode::FORBIDDEN, why));
    }
    let [topic, partition, before] = read(query, ["topic", "partition", "before"])?;
    let (name, partition) = topic.zip(partition).ok_or_else(|| Refused::bad("say which topic and which partition"))?;
    let partition: i32 = number("partition", &partition)?;
    let before = before.map_or(Ok(i64::MAX), |text| number("before", &text))?;
    let image = handle.image();
    let topic = image.topic(&name).filter(|topic| (0..topic.partition_count).contains(&partition));
    let topic_id = topic.ok_or_else(|| not_found(format!("there is no partition {partition} of {name}")))?.id;
    let Some(log) = handle.logs().get(TopicPartition { topic_id, partition }) else {
        return to_json(&Found::default());
    };
    let turn = Arc::clone(&page.reading).acquire_owned().await;
    let reading = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        let failed =
            |error| Refused::new(StatusCode::INTERNAL_SERVER_ERROR, format!("the log cannot be read: {error}"));
        to_json(&read_back(&log, before).map_err(failed)?)
    });
    reading.await.map_err(|_| Unavailable::Panicked)?
}

/// Goes back batch by batch. Batches leave no offsets out between them: compaction has empty ones cover what it takes.
fn read_back(log: &PartitionLog, before: i64) -> Result<Found, AnyError> {
    let bounds = log.bounds();
    let (start, mut before) = (bounds.log_start.0, before.min(bounds.high_watermark.0));
    let (mut rows, mut work_bytes) = (Vec::new(), 0);
    while before > start && rows.len() < RECORDS_MAX && work_bytes < WORK_BYTES_MAX {
        let batch = log.read(Offset(before - 1), ONE_BATCH, bounds.high_watermark)?.bytes;
        let header = BatchHeader::parse(&batch)?;
        let bytes = records(&header, &batch, BATCH_BYTES_MAX)?;
        work_bytes += bytes.len().max(READ_BYTES_MIN);
        let mut last = VecDeque::new();
        for record in RecordIter::new(&header, &bytes).filter(|_| !header.attributes.is_control()) {
            let record = record?;
            let offset = header.base_offset.0 + i64::from(record.offset_delta);
            if (start..before).contains(&offset) {
                last.push_front((offset, record));
                last.truncate(RECORDS_MAX - rows.len());
            }
        }
        let withheld = withheld(log, &header, bounds.last_stable_offset);
        rows.extend(last.into_iter().map(|(offset, record)| Row::of(offset, record, withheld)));
        before = rows.get(RECORDS_MAX - 1).map_or(header.base_offset.0.min(before - 1), |oldest| oldest.offset);
    }
    Ok(Found { records: rows, older: (before > start).then_some(before) })
}

fn withheld(log: &PartitionLog, header: &BatchHeader, last_stable_offset: Offset) -> Option<&'static str> {
    let offset = header.base_offset;
    if offset >= last_stable_offset {
        return Some("unstable");
    }
    let aborted = log.aborted_txns(offset, Offset(offset.0 + 1));
    let is_aborted = aborted.iter().any(|aborted| aborted.producer_id == header.producer_id);
    (header.attributes.is_transactional() && is_aborted).then_some("aborted")
}

impl Row {
    fn of(offset: i64, record: Record<'_>, withheld: Option<&'static str>) -> Self {
        let (long, short) = (|bytes| Field::of(bytes, FIELD_BYTES_MAX), |bytes| Field::of(bytes, HEADER_BYTES_MAX));
        Self {
            offset,
            timestamp_ms: record.timestamp.0,
            key: record.key.map(long),
            value: record.value.map(long),
            header_count: record.headers.len(),
            headers: record.headers.take(HEADERS_MAX).map(|(name, value)| (short(name), value.map(short))).collect(),
            withheld,
        }
    }
}

impl Field {
    /// As text if it is some, else in hex.
    fn of(bytes: &[u8], bytes_max: usize) -> Self {
        let text = str::from_utf8(bytes).ok().and_then(|text| text.get(..text.floor_char_boundary(bytes_max)));
        let text = text.filter(|text| !text.contains(|char: char| char.is_control() && !char.is_ascii_whitespace()));
        let hex = || {
            bytes.iter().take(bytes_max).fold(String::new(), |mut hex, byte| {
                let _ = write!(hex, "{byte:02x}");
                hex
            })
        };
        let (is_hex, is_cut) = (text.is_none(), bytes.len() > bytes_max);
        Self { text: text.map_or_else(hex, str::to_owned), is_hex, is_cut, bytes: bytes.len() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_cut_between_characters_and_what_is_no_text_is_hex() {
        let field = |text: &str, is_hex, is_cut, bytes| Field { text: text.to_owned(), is_hex, is_cut, bytes };
        assert_eq!(Field::of("a\néé".as_bytes(), 5), field("a\né", false, true, 6));
        assert_eq!(Field::of(&7_i32.to_be_bytes(), 4), field("00000007", true, false, 4));
        assert_eq!(Field::of(b"\xffab", 2), field("ff61", true, true, 3));
    }
}
