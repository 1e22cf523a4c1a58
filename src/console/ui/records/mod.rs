//! The routes of the record browser.
//!
//! - `/api/browse`: a page of a topic's records, merged by timestamp and optionally filtered by a search.
//! - `/api/record`: one record in full.
//!
//! Each request does a bounded amount of work and returns a cursor, so a long search is a series of requests that the
//! client can stop at any time. The requests of all clients take turns on one blocking thread, within the memory
//! budget ([`record_reads`](crate::record_reads)).

mod cursor;
mod decode;
mod decoded;
mod json_fields;
mod limits;
mod merge;
mod page;
mod reader;
mod rows;
mod schemas;
mod search;
mod windowed;

use std::sync::Arc;

use bytes::Bytes;
use streamkeeper_base::types::TopicPartition;
use streamkeeper_http::responses::{HttpError, HttpResult, with_content_type};
use streamkeeper_log::PartitionLog;
use streamkeeper_node::Handle;

use super::listing::SEARCH;
use super::to_json;
use crate::call::Call;
use crate::offsets_topic;
use crate::parameters::{Parameter, ParameterValue, TOPIC, parse_choice};
use cursor::Cursor;
use decode::{Decoder, FieldFormat, Format, Formats, LayoutRule};
use limits::Limits;
use merge::Direction;
use page::{PageRequest, Start};
use reader::Reader;
use rows::Detail;
use schemas::TopicSchemas;
use search::{Scope, Search};
use windowed::Layout;

/// The default and maximum number of records in a response of `/api/browse`.
const PAGE_RECORDS_MAX: usize = 50;
/// Maximum number of partitions that are merged. The cursor of more partitions might not fit into a URL.
const PARTITIONS_MAX: i32 = 1000;

pub(crate) const ONLY_PARTITION: Parameter<Option<i32>> = Parameter::new("partition");
pub(crate) const DIRECTION: Parameter<Direction> = Parameter::new("direction").default("older");
pub(crate) const START_OFFSET: Parameter<Option<u64>> = Parameter::new("offset");
pub(crate) const START_TIME: Parameter<Option<u64>> = Parameter::new("time");
pub(crate) const CURSOR: Parameter<Option<String>> = Parameter::new("cursor");
pub(crate) const SINCE: Parameter<Option<String>> = Parameter::new("since");
pub(crate) const LIMIT: Parameter<Option<usize>> = Parameter::new("limit");
pub(crate) const SCOPE: Parameter<Scope> = Parameter::new("in").default("all");
pub(crate) const KEY_FORMAT: Parameter<Format> = Parameter::new("key").default("auto");
pub(crate) const VALUE_FORMAT: Parameter<Format> = Parameter::new("value").default("auto");
pub(crate) const KEY_LAYOUT: Parameter<KeyLayout> = Parameter::new("key_layout").default("auto");
pub(crate) const VALUE_LAYOUT: Parameter<ValueLayout> = Parameter::new("value_layout").default("auto");
pub(crate) const PARTITION: Parameter<i32> = Parameter::new("partition");
pub(crate) const OFFSET: Parameter<u64> = Parameter::new("offset");

const DIRECTIONS: [(&str, Direction); 2] = [("older", Direction::Older), ("newer", Direction::Newer)];
const SCOPES: [(&str, Scope); 4] =
    [("all", Scope::All), ("key", Scope::Key), ("value", Scope::Value), ("headers", Scope::Headers)];
const FORMATS: [(&str, Format); 8] = [
    ("auto", Format::Auto),
    ("schema", Format::Schema),
    ("text", Format::Text),
    ("hex", Format::Hex),
    ("int32", Format::Int32),
    ("int64", Format::Int64),
    ("float", Format::Float),
    ("double", Format::Double),
];
const KEY_LAYOUTS: [(&str, LayoutRule); 5] = [
    ("auto", LayoutRule::Detect(&[Layout::Session, Layout::Store, Layout::Time])),
    ("plain", LayoutRule::PLAIN),
    ("time", LayoutRule::Chosen(Layout::Time)),
    ("session", LayoutRule::Chosen(Layout::Session)),
    ("store", LayoutRule::Chosen(Layout::Store)),
];
const VALUE_LAYOUTS: [(&str, LayoutRule); 3] = [
    ("auto", LayoutRule::Detect(&[Layout::Timestamped])),
    ("plain", LayoutRule::PLAIN),
    ("timestamped", LayoutRule::Chosen(Layout::Timestamped)),
];

pub(crate) struct KeyLayout(LayoutRule);
pub(crate) struct ValueLayout(LayoutRule);

impl ParameterValue for Direction {
    fn parse(name: &str, text: &str) -> Result<Self, HttpError> {
        parse_choice(name, text, &DIRECTIONS)
    }
}

impl ParameterValue for Scope {
    fn parse(name: &str, text: &str) -> Result<Self, HttpError> {
        parse_choice(name, text, &SCOPES)
    }
}

impl ParameterValue for Format {
    fn parse(name: &str, text: &str) -> Result<Self, HttpError> {
        parse_choice(name, text, &FORMATS)
    }
}

impl ParameterValue for KeyLayout {
    fn parse(name: &str, text: &str) -> Result<Self, HttpError> {
        parse_choice(name, text, &KEY_LAYOUTS).map(Self)
    }
}

impl ParameterValue for ValueLayout {
    fn parse(name: &str, text: &str) -> Result<Self, HttpError> {
        parse_choice(name, text, &VALUE_LAYOUTS).map(Self)
    }
}

pub(crate) async fn browse(call: &Call<'_>) -> HttpResult {
    let handle = &call.running()?.handle;
    let topic = call.get(&TOPIC)?;
    let only_partition = call.get(&ONLY_PARTITION)?;
    let logs = find_logs(handle, &topic, only_partition).await?;

    let start = match (call.get(&START_OFFSET)?, call.get(&START_TIME)?, call.get(&CURSOR)?) {
        (None, None, None) => Start::Edge,
        (Some(offset), None, None) => Start::Offset(saturating_i64(offset)),
        (None, Some(time), None) => Start::Time(saturating_i64(time)),
        (None, None, Some(cursor)) => Start::Cursor(Cursor::parse(CURSOR.name, &cursor, logs.len())?),
        _ => return Err(HttpError::bad_request("pass only one of the parameters 'offset', 'time' and 'cursor'")),
    };
    let since = match call.get(&SINCE)? {
        Some(since) => Cursor::parse(SINCE.name, &since, logs.len())?,
        None => Cursor::default(),
    };
    let limit = call.get(&LIMIT)?.unwrap_or(PAGE_RECORDS_MAX);
    if !(1..=PAGE_RECORDS_MAX).contains(&limit) {
        return Err(HttpError::bad_request(format!("invalid limit {limit}: must be between 1 and {PAGE_RECORDS_MAX}")));
    }
    let direction = call.get(&DIRECTION)?;
    let search_text = call.get(&SEARCH)?;
    let scope = call.get(&SCOPE)?;
    let formats = requested_formats(call, handle, &topic)?;

    on_reader_thread(call, handle, move |limits| {
        let search = Search::new(&search_text, scope)?;
        let request = PageRequest { logs, direction, start, since, limit, search, formats };
        to_json(&request.read(limits)?)
    })
    .await
}

pub(crate) async fn one(call: &Call<'_>) -> HttpResult {
    let handle = &call.running()?.handle;
    let topic = call.get(&TOPIC)?;
    let partition = call.get(&PARTITION)?;
    let offset = saturating_i64(call.get(&OFFSET)?);
    let mut logs = find_logs(handle, &topic, Some(partition)).await?;
    let log = logs.pop().flatten();
    let formats = requested_formats(call, handle, &topic)?;

    on_reader_thread(call, handle, move |limits| {
        if let Some(log) = &log {
            let mut decoder = Decoder::new(&formats, limits);
            let mut rows = rows::read(log, &[offset], &mut Reader::new(limits), &mut decoder, Detail::full(limits))?;
            if let Some(row) = rows.remove(&offset) {
                return to_json(&row);
            }
        }
        let reason = match log.as_ref().map(|log| log.bounds()) {
            Some(bounds) if offset < bounds.log_start.0 => "it has been deleted",
            Some(bounds) if offset < bounds.high_watermark.0 => {
                "it is a transaction marker, or was removed by compaction"
            }
            _ => "the log ends before it",
        };
        Err(HttpError::not_found(format!(
            "partition {partition} of topic {topic} has no record at offset {offset}: {reason}"
        )))
    })
    .await
}

/// Returns the log of one partition, or the logs of all partitions. A partition that was never written to has `None`.
async fn find_logs(
    handle: &Handle,
    name: &str,
    partition: Option<i32>,
) -> Result<Vec<Option<Arc<PartitionLog>>>, HttpError> {
    let no_partition =
        |partition| HttpError::not_found(format!("partition {partition} of topic {name} does not exist"));
    let Some(topic) = handle.image().topic(name).cloned() else {
        return Err(match partition {
            Some(partition) => no_partition(partition),
            None => HttpError::not_found(format!("topic {name} does not exist")),
        });
    };
    let partitions = match partition {
        Some(partition) if (0..topic.partition_count).contains(&partition) => partition..partition + 1,
        Some(partition) => return Err(no_partition(partition)),
        None if topic.partition_count <= PARTITIONS_MAX => 0..topic.partition_count,
        None => {
            let message = format!("topic {name} has more than {PARTITIONS_MAX} partitions; choose one partition");
            return Err(HttpError::bad_request(message));
        }
    };

    offsets_topic::refresh(handle, name).await?;
    Ok(partitions.map(|partition| handle.logs().get(TopicPartition { topic_id: topic.id, partition })).collect())
}

fn saturating_i64(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

fn requested_formats(call: &Call<'_>, handle: &Handle, topic: &str) -> Result<Formats, HttpError> {
    let key_format = call.get(&KEY_FORMAT)?;
    let KeyLayout(key_layout) = call.get(&KEY_LAYOUT)?;
    let value_format = call.get(&VALUE_FORMAT)?;
    let ValueLayout(value_layout) = call.get(&VALUE_LAYOUT)?;
    Ok(Formats {
        key: FieldFormat::new(key_format, key_layout),
        value: FieldFormat::new(value_format, value_layout),
        registry: TopicSchemas::of(call.context, handle, topic),
    })
}

/// Runs `read` on a blocking thread, after all earlier reads, and responds with the JSON that it returns.
async fn on_reader_thread(
    call: &Call<'_>,
    handle: &Handle,
    read: impl FnOnce(Limits) -> Result<Bytes, HttpError> + Send + 'static,
) -> HttpResult {
    let json = call.context.record_reads.run(handle.memory(), |allowance| read(Limits::within(allowance))).await?;
    Ok(with_content_type("application/json", json))
}
