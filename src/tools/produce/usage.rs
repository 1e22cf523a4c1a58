//! Builds a produce plan from the options of `streamkeeper produce` or `kafka-console-producer`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use streamkeeper_batch::Compression;

use super::encode::{EncodePlan, SchemaChoice};
use super::format::{LineFormat, TextFormat};
use super::schema_options;
use super::spec::{
    BY_KEY, CODEC, COMPRESSION_CODEC, HEADER, IGNORE_RETENTION, KEEP_PARTITIONS, KEY, MESSAGE_SEND_MAX_RETRIES,
    METADATA_EXPIRY_MS, READER_CONFIG, READER_PROPERTY, REQUEST_REQUIRED_ACKS, TOMBSTONE,
};
use crate::common_options::{JSON, KEY_SEPARATOR, PARTITION, PROPERTY, TOPIC};
use crate::error::usage_error;
use crate::options::Options;
use crate::{ToolError, output};

/// Kafka's default for `metadata.max.age.ms`.
const METADATA_MAX_AGE: Duration = Duration::from_mins(5);

/// How to parse the input and where to write the records.
#[derive(Debug)]
#[allow(clippy::struct_excessive_bools, reason = "each flag is an independent option")]
pub(super) struct ProducePlan {
    /// The topic for all records. `None` if each record names its own.
    pub(super) topic: Option<String>,
    /// The partition for all records.
    pub(super) partition: Option<i32>,
    /// Whether to use the partition given in a JSON record.
    pub(super) keeps_partitions: bool,
    /// Whether to compare the partitions of a copied record's source and target.
    pub(super) checks_partitions: bool,
    /// The key for all records.
    pub(super) key: Option<Bytes>,
    /// Headers added to every record.
    pub(super) headers: Vec<(Bytes, Option<Bytes>)>,
    /// Whether an empty value becomes a tombstone.
    pub(super) empty_is_null: bool,
    /// Whether to reject records that the topic's retention would delete at once.
    pub(super) checks_retention: bool,
    /// `partitioner.ignore.keys`.
    pub(super) ignores_keys: bool,
    /// `max.request.size`.
    pub(super) record_bytes_max: Option<usize>,
    /// How often to check for new partitions.
    pub(super) metadata_max_age: Duration,
    pub(super) codec: Compression,
    /// The format of input lines. `None` once it has been moved to the reader thread.
    pub(super) format: Option<LineFormat>,
    /// `None` without a schema registry, and once it has been moved to the encoder.
    pub(super) encoding: Option<EncodePlan>,
}

/// Builds the plan for `streamkeeper produce`.
pub(super) fn native(options: &Options) -> Result<ProducePlan, ToolError> {
    let separator = options.value(KEY_SEPARATOR).map(|text| text.replace("\\t", "\t"));
    let encoding = schema_options::native(options)?;
    let text = TextFormat {
        has_key: separator.is_some(),
        skips_blank: separator.is_some() || (encodes_values(encoding.as_ref()) && !options.has(TOMBSTONE)),
        key_separator: separator.unwrap_or_default(),
        ..TextFormat::default()
    };
    let format = if options.has(JSON) { LineFormat::Json } else { LineFormat::Text(check_separators(text)?) };
    let partition = options.number(PARTITION)?;
    let mut headers = Vec::new();
    for argument in options.values(HEADER) {
        headers.push(header(argument)?);
    }
    let codec_override = options.value(CODEC).map(|name| codec("codec", name)).transpose()?;
    let base = base_plan(options, codec_override, format)?;
    Ok(ProducePlan {
        partition,
        keeps_partitions: !options.has(BY_KEY),
        checks_partitions: !options.has_any(&[BY_KEY, KEEP_PARTITIONS, PARTITION]),
        key: options.value(KEY).map(bytes),
        headers,
        empty_is_null: options.has(TOMBSTONE),
        checks_retention: options.has(JSON) && !options.has(IGNORE_RETENTION),
        encoding,
        ..base
    })
}

/// Builds the part of the plan that both commands share, mostly from client properties.
fn base_plan(
    options: &Options,
    codec_override: Option<Compression>,
    format: LineFormat,
) -> Result<ProducePlan, ToolError> {
    let client = options.client()?;
    let metadata_max_age = options.number(METADATA_EXPIRY_MS)?.map(Duration::from_millis);
    Ok(ProducePlan {
        topic: options.value(TOPIC).map(str::to_owned),
        partition: None,
        keeps_partitions: false,
        checks_partitions: false,
        key: None,
        headers: Vec::new(),
        empty_is_null: false,
        checks_retention: false,
        ignores_keys: client.boolean("partitioner.ignore.keys")?.unwrap_or(false) && !options.has(BY_KEY),
        record_bytes_max: client.parse("max.request.size", "a number of bytes", |value| value.parse().ok())?,
        metadata_max_age: metadata_max_age.or(client.millis("metadata.max.age.ms")?).unwrap_or(METADATA_MAX_AGE),
        codec: match codec_override {
            Some(compression) => compression,
            None => codec("compression.type", client.text("compression.type").unwrap_or("none"))?,
        },
        format: Some(format),
        encoding: None,
    })
}

fn encodes_values(encoding: Option<&EncodePlan>) -> bool {
    encoding.is_some_and(|encoding| encoding.parts.value.schema != SchemaChoice::Plain)
}

fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

/// Parses `name=value` (kcat), `name:value` (rpk), or a bare name for a null value.
fn header(text: &str) -> Result<(Bytes, Option<Bytes>), ToolError> {
    let (name, value) = match text.split_once(['=', ':']) {
        Some((name, value)) => (name, Some(value)),
        None => (text, None),
    };
    if name.is_empty() {
        return Err(usage_error(&format!("The header '{text}' has no name; write it as name=value")));
    }
    Ok((bytes(name), value.map(bytes)))
}

/// Builds the plan for `kafka-console-producer`.
pub(super) fn console(options: &Options) -> Result<ProducePlan, ToolError> {
    if options.has(MESSAGE_SEND_MAX_RETRIES) {
        output::eprint_now("WARN --message-send-max-retries has no effect: a batch is retried until the timeout");
    }
    let acks = options.value(REQUEST_REQUIRED_ACKS).or(options.client()?.text("acks")).unwrap_or("all");
    match acks {
        "all" | "-1" | "1" => {}
        "0" => return Err(usage_error("acks=0 is not supported: delivery could not be confirmed")),
        other => {
            let reason = "String must be one of: all, -1, 0, 1";
            return Err(usage_error(&format!("Invalid value {other} for configuration acks: {reason}")));
        }
    }

    let codec = match options.value(COMPRESSION_CODEC) {
        Some(name) => Some(codec("compression.type", name)?),
        None if options.has(COMPRESSION_CODEC) => Some(Compression::Gzip),
        None => None,
    };
    let mut properties = options.properties(READER_CONFIG, &[PROPERTY, READER_PROPERTY])?;
    let encoding = schema_options::console(options, &mut properties)?;
    let mut text = text_format(&properties)?;
    let blank_is_null = text.null_marker.as_deref() == Some("");
    text.skips_blank = encodes_values(encoding.as_ref()) && !blank_is_null;
    let has_key_schema =
        |plan: &EncodePlan| !matches!(plan.parts.key.schema, SchemaChoice::Default | SchemaChoice::Plain);
    if !text.has_key && encoding.as_ref().is_some_and(has_key_schema) {
        return Err(usage_error("A key schema requires the property parse.key=true"));
    }
    let format = LineFormat::Text(check_separators(text)?);
    Ok(ProducePlan { encoding, ..base_plan(options, codec, format)? })
}

fn codec(option: &str, name: &str) -> Result<Compression, ToolError> {
    Compression::ALL.into_iter().find(|codec| codec.name() == name).ok_or_else(|| {
        let names: Vec<&str> = Compression::ALL.iter().map(|codec| codec.name()).collect();
        let names = names.join(", ");
        usage_error(&format!("Invalid value {name} for configuration {option}: String must be one of: {names}"))
    })
}

/// Parses the properties of Kafka's `LineMessageReader`.
fn text_format(properties: &BTreeMap<String, String>) -> Result<TextFormat, ToolError> {
    let mut text = TextFormat::default();
    for (name, value) in properties {
        let is_true = value.trim().eq_ignore_ascii_case("true");
        match name.as_str() {
            "parse.key" => text.has_key = is_true,
            "parse.headers" => text.has_headers = is_true,
            "ignore.error" => text.ignores_errors = is_true,
            "key.separator" => text.key_separator.clone_from(value),
            "headers.delimiter" => text.headers_delimiter.clone_from(value),
            "headers.separator" => text.headers_separator.clone_from(value),
            "headers.key.separator" => text.header_key_separator.clone_from(value),
            "null.marker" => text.null_marker = Some(value.clone()),
            other => return Err(usage_error(&format!("{other} is not a known reader property"))),
        }
    }
    Ok(text)
}

fn check_separators(text: TextFormat) -> Result<TextFormat, ToolError> {
    let separators =
        [&text.key_separator, &text.headers_delimiter, &text.headers_separator, &text.header_key_separator];
    if (text.has_key || text.has_headers) && separators.iter().any(|separator| separator.is_empty()) {
        return Err(usage_error("A separator cannot be empty"));
    }
    let header_separators =
        BTreeSet::from([&text.headers_delimiter, &text.headers_separator, &text.header_key_separator]);
    if text.has_headers && header_separators.len() < 3 {
        return Err(usage_error("headers.delimiter, headers.separator and headers.key.separator must all differ"));
    }
    Ok(text)
}
