//! Records as JSON Lines. The format round-trips: `produce --json` accepts the output of `consume --json`.
//!
//! UTF-8 data is written as a string (`"key"`, `"value"`) and other data as base64 (`"key_base64"`, `"value_base64"`).
//! On input, a key or value that is neither a string nor `null` is stored as its JSON text, so objects need no
//! escaping.
//!
//! With a schema registry, a decoded key or value is written as JSON, followed by its schema (`"value_schema_id"` and
//! `"value_schema_fingerprint"`) and its Protobuf message (`"value_message"`). A schema id of `null` marks data without
//! a schema.
//!
//! Each line describes its [`Source`], so that it can be copied correctly after a filter has dropped other lines.

use std::collections::BTreeMap;

use ::base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use serde::ser::{Error as _, SerializeMap, Serializer};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use streamkeeper_base::types::printable::{EXCERPT_BYTES_MAX, abbreviated};
use streamkeeper_base::types::{TimestampMs, base64};
use streamkeeper_batch::schema::wire::SchemaKey;
use streamkeeper_client::records::{FetchedRecord, Record};

use super::registry::{Part, Parts};

/// The configs that decide which records a topic accepts and keeps. Others may not suit the cluster of a copy.
pub(crate) const COPIED_CONFIGS: [&str; 6] = [
    "cleanup.policy",
    "delete.retention.ms",
    "max.message.bytes",
    "min.compaction.lag.ms",
    "retention.bytes",
    "retention.ms",
];

/// A record parsed from an input line, with its optional destination.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct InputRecord {
    pub(super) topic: Option<String>,
    pub(super) partition: Option<i32>,
    pub(super) record: Record,
    pub(super) forms: Parts<InputForm>,
    /// `None` unless the record is a copy: its line has an offset or describes a topic.
    pub(super) source: Option<Source>,
}

/// What a line says about the topic that its record was read from.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Source {
    pub(super) partition_count: Option<i32>,
    /// The configs that a new copy of the topic needs. `None` if they are unknown.
    pub(super) configs: Option<BTreeMap<String, String>>,
}

/// How an input line gives a key or value.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct InputForm {
    /// Whether the line gives a JSON string. The record then holds the string's contents, without the quotes.
    pub(super) is_string: bool,
    pub(super) schema: InputSchema,
    /// The fingerprint of the named schema.
    pub(super) fingerprint: Option<String>,
    /// The Protobuf message.
    pub(super) message: Option<String>,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) enum InputSchema {
    #[default]
    Unspecified,
    /// The data is base64 or missing, so it cannot be encoded.
    Raw,
    /// The data was consumed without a schema.
    None,
    Named(SchemaKey),
}

/// A key or value that was decoded with its schema.
#[derive(Debug)]
pub(super) struct Decoded {
    pub(super) json: String,
    /// The id or GUID of the schema.
    pub(super) key: SchemaKey,
    pub(super) fingerprint: String,
    /// The Protobuf message.
    pub(super) message: Option<String>,
}

/// Writes a record as JSON, without a line terminator. `decoded` is `None` if there is no schema registry.
pub(super) fn write(
    record: &FetchedRecord<'_>,
    source: Option<&Source>,
    decoded: Option<&Parts<Option<Decoded>>>,
    out: &mut Vec<u8>,
) -> Result<(), String> {
    serde_json::to_writer(out, &JsonOutput { fetched: record, source, decoded })
        .map_err(|error| format!("{}, offset {}: {error}", record.partition, record.offset))
}

struct JsonOutput<'a> {
    fetched: &'a FetchedRecord<'a>,
    source: Option<&'a Source>,
    decoded: Option<&'a Parts<Option<Decoded>>>,
}

impl Serialize for JsonOutput<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let FetchedRecord { partition, offset, record, .. } = self.fetched;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("topic", &partition.topic)?;
        map.serialize_entry("partition", &partition.partition)?;
        map.serialize_entry("offset", offset)?;
        map.serialize_entry("timestamp", &record.timestamp.0)?;
        write_part(&mut map, Part::Key, record.key, self.decoded)?;
        write_part(&mut map, Part::Value, record.value, self.decoded)?;
        if !record.headers.is_empty() {
            let headers: Vec<_> = record.headers.clone().map(|(name, value)| HeaderOutput { name, value }).collect();
            map.serialize_entry("headers", &headers)?;
        }
        if let Some(Source { partition_count, configs }) = self.source {
            map.serialize_entry("partition_count", partition_count)?;
            map.serialize_entry("topic_configs", configs)?;
        }
        map.end()
    }
}

fn write_part<M: SerializeMap>(
    map: &mut M,
    part: Part,
    bytes: Option<&[u8]>,
    decoded: Option<&Parts<Option<Decoded>>>,
) -> Result<(), M::Error> {
    let [name, id_name, fingerprint_name, message_name] = match part {
        Part::Key => ["key", "key_schema_id", "key_schema_fingerprint", "key_message"],
        Part::Value => ["value", "value_schema_id", "value_schema_fingerprint", "value_message"],
    };
    let Some(Decoded { json, key: schema_key, fingerprint, message }) = decoded.and_then(|it| it.get(part).as_ref())
    else {
        write_bytes(map, part, bytes)?;
        // With a registry, a schema id of `null` marks data without a schema.
        if decoded.is_some() && bytes.is_some() {
            map.serialize_entry(id_name, &())?;
        }
        return Ok(());
    };

    let json: &RawValue = serde_json::from_str(json).map_err(M::Error::custom)?;
    map.serialize_entry(name, json)?;
    match schema_key {
        SchemaKey::Id(id) => map.serialize_entry(id_name, id)?,
        SchemaKey::Guid(guid) => map.serialize_entry(id_name, &guid.to_string())?,
    }
    map.serialize_entry(fingerprint_name, fingerprint)?;
    if let Some(message) = message {
        map.serialize_entry(message_name, message)?;
    }
    Ok(())
}

struct HeaderOutput<'a> {
    name: &'a [u8],
    value: Option<&'a [u8]>,
}

impl Serialize for HeaderOutput<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        write_bytes(&mut map, Part::Key, Some(self.name))?;
        write_bytes(&mut map, Part::Value, self.value)?;
        map.end()
    }
}

fn write_bytes<M: SerializeMap>(map: &mut M, part: Part, bytes: Option<&[u8]>) -> Result<(), M::Error> {
    let [text_field, base64_field] = match part {
        Part::Key => ["key", "key_base64"],
        Part::Value => ["value", "value_base64"],
    };
    let Some(bytes) = bytes else { return map.serialize_entry(text_field, &()) };
    match str::from_utf8(bytes) {
        Ok(text) => map.serialize_entry(text_field, text),
        Err(_) => map.serialize_entry(base64_field, &BASE64_STANDARD.encode(bytes)),
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct JsonInput<'a> {
    topic: Option<String>,
    partition: Option<i32>,
    /// Only marks the record as a copy, because the broker assigns a new offset.
    offset: Option<i64>,
    timestamp: Option<i64>,
    #[serde(borrow, default, deserialize_with = "as_written")]
    key: Option<&'a RawValue>,
    key_base64: Option<String>,
    #[serde(borrow, default, deserialize_with = "as_written")]
    value: Option<&'a RawValue>,
    value_base64: Option<String>,
    #[serde(borrow, default, deserialize_with = "as_written")]
    key_schema_id: Option<&'a RawValue>,
    #[serde(borrow, default, deserialize_with = "as_written")]
    value_schema_id: Option<&'a RawValue>,
    key_schema_fingerprint: Option<String>,
    value_schema_fingerprint: Option<String>,
    key_message: Option<String>,
    value_message: Option<String>,
    #[serde(borrow, default)]
    headers: Vec<HeaderInput<'a>>,
    partition_count: Option<i32>,
    topic_configs: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct HeaderInput<'a> {
    #[serde(borrow, default, deserialize_with = "as_written")]
    key: Option<&'a RawValue>,
    key_base64: Option<String>,
    #[serde(borrow, default, deserialize_with = "as_written")]
    value: Option<&'a RawValue>,
    value_base64: Option<String>,
}

/// Distinguishes an explicit `null` from a missing field.
fn as_written<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<&'de RawValue>, D::Error> {
    <&RawValue>::deserialize(deserializer).map(Some)
}

/// Parses one line. A record without a timestamp gets `now`.
pub(super) fn read(line: &[u8], now: TimestampMs) -> Result<InputRecord, String> {
    let input: JsonInput<'_> = serde_json::from_slice(line).map_err(|error| describe_syntax_error(&error))?;
    if input.value.is_none() && input.value_base64.is_none() {
        return Err("missing value; use null for a tombstone".to_owned());
    }
    if input.partition_count.is_some_and(|count| count <= input.partition.unwrap_or(0).max(0)) {
        return Err("partition_count must be positive and greater than partition".to_owned());
    }

    let is_copy = input.offset.is_some() || input.partition_count.is_some() || input.topic_configs.is_some();
    let source = is_copy.then_some(Source { partition_count: input.partition_count, configs: input.topic_configs });
    let forms = Parts {
        key: read_form(Part::Key, input.key, input.key_schema_id, input.key_schema_fingerprint, input.key_message)?,
        value: read_form(
            Part::Value,
            input.value,
            input.value_schema_id,
            input.value_schema_fingerprint,
            input.value_message,
        )?,
    };
    let record = Record {
        timestamp: input.timestamp.map_or(now, TimestampMs),
        key: read_bytes("key", input.key, input.key_base64)?,
        value: read_bytes("value", input.value, input.value_base64)?,
        headers: input.headers.into_iter().map(read_header).collect::<Result<_, _>>()?,
    };
    Ok(InputRecord { topic: input.topic, partition: input.partition, record, forms, source })
}

/// Formats a syntax error with its column. The line number is omitted, because the input is a single line.
fn describe_syntax_error(error: &serde_json::Error) -> String {
    let message = abbreviated(&error.to_string(), 2 * EXCERPT_BYTES_MAX).into_owned();
    match message.rsplit_once(" at line 1 column ") {
        Some((reason, column)) => format!("column {column}: {reason}"),
        None => message,
    }
}

fn read_header(header: HeaderInput<'_>) -> Result<(Bytes, Option<Bytes>), String> {
    let name = read_bytes("key", header.key, header.key_base64)?.ok_or("a header has no key")?;
    let value = read_bytes("value", header.value, header.value_base64)?;
    Ok((name, value))
}

/// Parses a schema id or a GUID.
fn read_schema_key(id: &RawValue) -> Option<SchemaKey> {
    match serde_json::from_str::<Value>(id.get()).ok()? {
        Value::String(guid) => guid.parse().ok().map(SchemaKey::Guid),
        other => {
            let number = other.as_i64()?;
            number.try_into().ok().map(SchemaKey::Id)
        }
    }
}

fn read_form(
    part: Part,
    json: Option<&RawValue>,
    schema_id: Option<&RawValue>,
    fingerprint: Option<String>,
    message: Option<String>,
) -> Result<InputForm, String> {
    let schema = match (json, schema_id) {
        (None, Some(id)) if id.get() != "null" => return Err(format!("{part}_schema_id requires the field {part}")),
        (None, _) => InputSchema::Raw,
        (Some(_), None) => InputSchema::Unspecified,
        (Some(_), Some(id)) if id.get() == "null" => InputSchema::None,
        (Some(_), Some(id)) => match read_schema_key(id) {
            Some(key) => InputSchema::Named(key),
            None => return Err(format!("{part}_schema_id is not an id, a GUID or null")),
        },
    };
    if fingerprint.is_some() && !matches!(schema, InputSchema::Named(_)) {
        return Err(format!("{part}_schema_fingerprint requires the field {part}_schema_id"));
    }
    Ok(InputForm { is_string: json.is_some_and(|json| json.get().starts_with('"')), schema, fingerprint, message })
}

/// Decodes a field from its text or base64 form. Returns `None` if it is null or missing.
fn read_bytes(name: &str, text: Option<&RawValue>, encoded: Option<String>) -> Result<Option<Bytes>, String> {
    match (text.map(RawValue::get), encoded) {
        (None | Some("null"), None) => Ok(None),
        (Some(raw), None) if raw.starts_with('"') => {
            let text: String = serde_json::from_str(raw).map_err(|error| format!("{name}: {error}"))?;
            Ok(Some(text.into()))
        }
        (Some(raw), None) => Ok(Some(Bytes::copy_from_slice(raw.as_bytes()))),
        (None, Some(text)) => match from_base64(&text) {
            Some(bytes) => Ok(Some(bytes.into())),
            None => Err(format!("{name}_base64 is not valid base64")),
        },
        (Some(_), Some(_)) => Err(format!("{name} and {name}_base64 are mutually exclusive")),
    }
}

fn from_base64(text: &str) -> Option<Vec<u8>> {
    base64::decode(&text.trim_end_matches('=').replace('+', "-").replace('/', "_"))
}

#[cfg(test)]
mod tests {
    use streamkeeper_batch::{BatchBuilder, BatchHeader, NewRecord, RecordIter, TimestampType, records};
    use streamkeeper_client::admin::TopicPartition;

    use super::*;

    const NOW: TimestampMs = TimestampMs(7);

    #[test]
    fn records_round_trip() {
        let headers: [(&[u8], Option<&[u8]>); 3] = [(b"n", Some(b"1")), (b"n", None), (b"\xff", Some(b"\0\xfe"))];
        let mut batch = BatchBuilder::new();
        let cases = [
            (Some(&b"k"[..]), Some(&b"a \"b\"\n\t\xc3\xa9"[..]), &headers[..]),
            (None, None, &[]),
            (Some(b"\xfb\xff"), Some(b""), &[]),
            (Some(b"null"), Some(b"{\"a\":1}"), &[]),
        ];
        for (key, value, headers) in cases {
            batch.push(&NewRecord { timestamp: TimestampMs(5), key, value, headers }).unwrap();
        }
        let batch = batch.build().unwrap();
        let header = BatchHeader::parse(&batch).unwrap();
        let unpacked = records(&header, &batch, 1000).unwrap();
        let partition = TopicPartition::new("orders", 3);
        let mut lines = Vec::new();
        for (record, (key, value, headers)) in RecordIter::new(&header, &unpacked).zip(cases) {
            let fetched = FetchedRecord {
                partition: &partition,
                offset: 9,
                leader_epoch: None,
                timestamp_type: TimestampType::CreateTime,
                record: record.unwrap(),
            };
            let mut line = Vec::new();
            write(&fetched, None, None, &mut line).unwrap();
            let bytes = |bytes: &[u8]| Bytes::copy_from_slice(bytes);
            let record = Record {
                timestamp: TimestampMs(5),
                key: key.map(bytes),
                value: value.map(bytes),
                headers: headers.iter().map(|(name, value)| (bytes(name), value.map(bytes))).collect(),
            };
            let input = read(&line, NOW).unwrap();
            assert_eq!((input.topic.as_deref(), input.partition, input.record), (Some("orders"), Some(3), record));
            lines.push(String::from_utf8(line).unwrap());
        }
        assert_eq!(
            lines[2],
            r#"{"topic":"orders","partition":3,"offset":9,"timestamp":5,"key_base64":"+/8=","value":""}"#
        );
    }

    #[test]
    fn raw_json_values_are_accepted_and_invalid_lines_are_rejected() {
        let value = |line: &str| read(line.as_bytes(), NOW).map(|line| (line.record.timestamp, line.record.value));
        let object = r#"{"b": 1, "a": [true]}"#;
        assert_eq!(
            value(&format!(r#"{{"value": {object}}}"#)),
            Ok((NOW, Some(Bytes::copy_from_slice(object.as_bytes()))))
        );
        for (line, expected) in [
            ("", "column 0: EOF while parsing a value"),
            ("{\"key\":\"a\"}", "missing value; use null for a tombstone"),
            ("{\"value\":\"a\",\"vaule\":1}", "column 20: unknown field `vaule`, expected one of "),
            ("{\"value_base64\":\"a\"}", "value_base64 is not valid base64"),
            ("{\"value\":1,\"value_base64\":\"\"}", "value and value_base64 are mutually exclusive"),
            ("{\"value\":1,\"value_schema_id\":\"7\"}", "value_schema_id is not an id, a GUID or null"),
            ("{\"value\":1,\"key_schema_id\":7}", "key_schema_id requires the field key"),
            ("{\"value\":1,\"value_schema_fingerprint\":\"a\"}", "value_schema_fingerprint requires the field"),
            ("{\"value\":1,\"partition\":3,\"partition_count\":3}", "partition_count must be positive and greater"),
            ("{\"value\":1,\"headers\":[{\"value\":\"a\"}]}", "a header has no key"),
        ] {
            let error = value(line).unwrap_err();
            assert!(error.starts_with(expected), "{line}: {error}");
        }
    }
}
