//! `streamkeeper inspect`: prints the stored state records as text or JSON.

use std::io::{self, Write};
use std::path::Path;

use serde_json::{Map, Value};
use streamkeeper_base::types::printable::{printable, printable_json};
use streamkeeper_storage::store::StoreError;

use super::OfflineError;
use super::read_only::ReadOnlyDataDir;
use crate::dump::text;

/// The record filter and output format.
#[derive(Debug, Default)]
pub struct InspectOptions {
    /// Show only the records of this group.
    pub group: Option<String>,
    /// Show only the records of this topic.
    pub topic: Option<String>,
    /// Print one line of JSON per record.
    pub is_json: bool,
}

/// Prints the current value of each record in key order: topics, transactions, partitions, groups.
pub fn inspect(dir: &Path, options: &InspectOptions, out: &mut dyn Write) -> Result<(), OfflineError> {
    let mut data = ReadOnlyDataDir::open(dir)?;
    let topic_id = options.topic.as_ref().and_then(|topic| data.topic(topic)).map(|topic| topic.id.to_string());
    let mut current_group = None;
    let mut is_empty = true;
    data.visit_records(&mut |key, value| {
        let mut line = text::to_line(key, value)?;
        let mut record: Map<String, Value> =
            serde_json::from_str(&line).map_err(io::Error::from).map_err(visitor_error)?;
        let had_secrets = hide_secrets(&mut record);
        if had_secrets {
            line = Value::Object(record.clone()).to_string();
        }
        if !is_selected(&record, options, topic_id.as_deref()) {
            return Ok(());
        }
        is_empty = false;
        if options.is_json {
            return writeln!(out, "{}", printable_json(&line)).map_err(visitor_error);
        }
        let record_group = record.get("group").cloned();
        if record_group != current_group {
            let name = record_group.as_ref().unwrap_or(&Value::Null).to_string();
            writeln!(out, "group {}", printable_json(&name)).map_err(visitor_error)?;
            current_group = record_group;
        }
        write_record(out, &record).map_err(visitor_error)
    })?;

    let mut filters = Vec::new();
    if let Some(group) = &options.group {
        filters.push(format!("group \"{group}\""));
    }
    if let Some(topic) = &options.topic {
        filters.push(format!("topic \"{topic}\""));
    }
    if is_empty && !filters.is_empty() {
        let filters = filters.join(" and ");
        return Err(OfflineError::Rejected(format!("{} has no stored state for {filters}", dir.display())));
    }
    Ok(())
}

/// Whether a record passes the filters. Some records name a topic by its id, so `topic_id` is the id of `--topic`.
fn is_selected(record: &Map<String, Value>, options: &InspectOptions, topic_id: Option<&str>) -> bool {
    let has_field = |name: &str, expected: &str| record.get(name).is_some_and(|value| value == expected);
    if let Some(group) = &options.group
        && !has_field("group", group)
    {
        return false;
    }
    let Some(topic) = &options.topic else { return true };
    has_field("topic", topic) || topic_id.is_some_and(|id| has_field("topicId", id))
}

/// Removes the SCRAM fields that would allow password guessing. Returns whether the record was a SCRAM credential.
fn hide_secrets(record: &mut Map<String, Value>) -> bool {
    let has_secrets = record.get("record").is_some_and(|kind| kind == "UserScramCredential");
    if has_secrets && let Some(Value::Object(credentials)) = record.get_mut("value") {
        for credential in credentials.values_mut().filter_map(Value::as_object_mut) {
            credential.retain(|field, _| field == "iterations");
        }
    }
    has_secrets
}

fn visitor_error(error: io::Error) -> StoreError {
    StoreError::Visitor(Box::new(error))
}

/// Writes the record type and key fields on one line, and the value's fields below it.
fn write_record(out: &mut dyn Write, record: &Map<String, Value>) -> io::Result<()> {
    let text = |name: &str| record.get(name).map_or_else(String::new, display_value);
    write!(out, "  {}", text("record"))?;
    for (name, value) in record {
        if !["record", "group", "lsn", "version", "value"].contains(&name.as_str()) {
            write!(out, " {name}={}", display_value(value))?;
        }
    }
    writeln!(out, " (LSN {})", text("lsn"))?;
    write_fields(out, record.get("value").unwrap_or(&Value::Null), 4)
}

/// Formats a value for display, without quotes around strings.
fn display_value(value: &Value) -> String {
    value.as_str().map_or_else(|| printable_json(&value.to_string()), printable)
}

fn fits_on_one_line(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().all(|item| !item.is_object() && !item.is_array()),
        Value::Object(fields) => fields.is_empty(),
        _ => true,
    }
}

fn write_fields(out: &mut dyn Write, value: &Value, indent: usize) -> io::Result<()> {
    match value {
        Value::Object(fields) => {
            for (name, value) in fields {
                write_field(out, &printable(name), value, indent)?;
            }
        }
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                write_field(out, &index.to_string(), item, indent)?;
            }
        }
        Value::Null => {}
        value => writeln!(out, "{:indent$}{}", "", display_value(value))?,
    }
    Ok(())
}

fn write_field(out: &mut dyn Write, name: &str, value: &Value, indent: usize) -> io::Result<()> {
    if fits_on_one_line(value) {
        return writeln!(out, "{:indent$}{name}: {}", "", display_value(value));
    }
    writeln!(out, "{:indent$}{name}:", "")?;
    write_fields(out, value, indent + 2)
}
