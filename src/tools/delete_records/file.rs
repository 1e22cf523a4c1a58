//! Reads the JSON file of `--offset-json-file`: `{"version": 1, "partitions": [{"topic", "partition", "offset"}]}`.

use std::collections::BTreeSet;

use serde_json::{Map, Value};
use streamkeeper_base::config::{read_bounded, unicode_text};
use streamkeeper_base::types::printable::{EXCERPT_BYTES_MAX, abbreviated};
use streamkeeper_client::admin::TopicPartition;

use super::Offsets;

const FILE_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Reads the offsets. The first line of an error has Kafka's wording, and the second gives the location.
pub(super) fn read(path: &str) -> Result<Offsets, [String; 2]> {
    let bytes = read_bounded(path, FILE_BYTES_MAX)
        .map_err(|error| [format!("Unable to read file {path}"), format!("  {error}")])?;
    let located = |message: String, location: &str| [message, format!("  in {path}{location}")];
    let invalid = |reason: &str| located("The input string is not a valid JSON".to_owned(), &format!(": {reason}"));
    let text = unicode_text(&bytes).map_err(|error| invalid(&error.to_string()))?;
    let document: Value = serde_json::from_str(&text).map_err(|error| invalid(&error.to_string()))?;
    let entries = entries(&document).map_err(|message| located(message, ""))?;

    let mut offsets = Offsets::new();
    let mut duplicates = BTreeSet::new();
    for (index, entry) in entries.iter().enumerate() {
        let (partition, offset) = read_entry(entry)
            .map_err(|message| located(message, &format!(", entry {} of \"partitions\"", index + 1)))?;
        let earlier = offsets.insert(partition.clone(), offset);
        if earlier.is_some() {
            duplicates.insert(partition.to_string());
        }
    }
    if duplicates.is_empty() {
        return Ok(offsets);
    }
    let duplicates = Vec::from_iter(duplicates).join(",");
    Err(located(format!("Offset json file contains duplicate topic partitions: {duplicates}"), ""))
}

fn entries(document: &Value) -> Result<&[Value], String> {
    let fields = object(document)?;
    if let Some(version) = fields.get("version") {
        let version = integer(version)?;
        if version != 1 {
            return Err(format!("Not supported version field value {version}"));
        }
    }
    let partitions = fields.get("partitions").ok_or("Missing partitions field")?;
    partitions.as_array().map(Vec::as_slice).ok_or_else(|| expected("JSON array", partitions))
}

fn read_entry(entry: &Value) -> Result<(TopicPartition, i64), String> {
    let fields = object(entry)?;
    let field = |name: &str| fields.get(name).ok_or_else(|| format!("No such field exists: `{name}`"));
    let topic = field("topic")?;
    let partition = field("partition")?;
    let offset = field("offset")?;
    let topic = topic.as_str().ok_or_else(|| expected("`String` value", topic))?;
    let partition = TopicPartition::new(topic, integer(partition)?);
    let offset = offset.as_i64().ok_or_else(|| expected("`Long` value", offset))?;
    Ok((partition, offset))
}

fn object(value: &Value) -> Result<&Map<String, Value>, String> {
    value.as_object().ok_or_else(|| expected("JSON object", value))
}

fn integer(value: &Value) -> Result<i32, String> {
    value.as_i64().and_then(|number| number.try_into().ok()).ok_or_else(|| expected("`Integer` value", value))
}

fn expected(kind: &str, value: &Value) -> String {
    format!("Expected {kind}, received {}", abbreviated(&value.to_string(), EXCERPT_BYTES_MAX))
}
