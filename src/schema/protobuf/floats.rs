//! Finds the quoted numbers in a record's JSON that are too large for their floating-point field. `prost-reflect`
//! rejects such a number only without quotes, and otherwise reads it as infinity.

use prost_reflect::{Kind, MessageDescriptor};
use serde_json::Value as Json;
use streamkeeper_base::types::float::overflows;

use super::decode::special_form;
use super::{Result, fail};

/// Checks JSON that is otherwise valid for the message type `descriptor`.
pub(super) fn check(descriptor: &MessageDescriptor, json: &str) -> Result<()> {
    // Hardly any record has such a text, and only those are parsed a second time.
    if !json.split('"').any(overflows::<f32>) {
        return Ok(());
    }
    serde_json::from_str(json).map_or(Ok(()), |json| message(descriptor, descriptor.full_name(), &json))
}

/// `field` names the field that has the message.
fn message(descriptor: &MessageDescriptor, field: &str, json: &Json) -> Result<()> {
    match special_form(descriptor) {
        Some("FloatValue") => values(&Kind::Float, field, json),
        Some("DoubleValue") => values(&Kind::Double, field, json),
        Some("Any") => {
            let type_name = json.get("@type").and_then(|url| url.as_str()?.rsplit('/').next());
            let content = type_name.and_then(|name| descriptor.parent_pool().get_message_by_name(name));
            let Some(content) = content else { return Ok(()) };
            let json = if special_form(&content).is_some() { json.get("value") } else { Some(json) };
            json.map_or(Ok(()), |json| message(&content, field, json))
        }
        Some(_) => Ok(()),
        None => json.as_object().into_iter().flatten().try_for_each(|(name, json)| member(descriptor, name, json)),
    }
}

fn member(descriptor: &MessageDescriptor, name: &str, json: &Json) -> Result<()> {
    let Some(field) = descriptor.get_field_by_json_name(name).or_else(|| descriptor.get_field_by_name(name)) else {
        let extension = descriptor.get_extension_by_json_name(name);
        return extension.map_or(Ok(()), |extension| values(&extension.kind(), extension.full_name(), json));
    };
    match (field.kind(), json) {
        (Kind::Message(entry), Json::Object(entries)) if field.is_map() => {
            let kind = entry.map_entry_value_field().kind();
            entries.values().try_for_each(|json| values(&kind, field.full_name(), json))
        }
        (kind, _) => values(&kind, field.full_name(), json),
    }
}

/// Checks one value, or each value of a repeated field.
fn values(kind: &Kind, field: &str, json: &Json) -> Result<()> {
    match (kind, json) {
        (_, Json::Array(items)) => items.iter().try_for_each(|item| values(kind, field, item)),
        (Kind::Message(descriptor), _) => message(descriptor, field, json),
        (Kind::Float, Json::String(text)) if overflows::<f32>(text) => {
            fail(format!("{field}: float value out of range"))
        }
        (Kind::Double, Json::String(text)) if overflows::<f64>(text) => {
            fail(format!("{field}: double value out of range"))
        }
        _ => Ok(()),
    }
}
