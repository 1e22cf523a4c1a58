//! Reads the JSON forms that the decoder prints but `prost-reflect` rejects: an `Any` that is empty or of an unknown
//! type, and a timestamp or duration that is out of range. These forms can be nested at any depth, so each message is
//! built field by field.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use prost_reflect::prost::Message;
use prost_reflect::prost_types::{Any, Timestamp};
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, Value};
use serde_json::{Map, Value as Json};

use super::decode::special_form;
use super::{Result, SchemaError, fail};

/// Returns `None` if no irregular form was found. The search ends at the first error.
pub(super) fn read(descriptor: &MessageDescriptor, json: &str) -> Option<Result<DynamicMessage>> {
    let mut reader = Reader { is_irregular: false };
    let parsed: Json = serde_json::from_str(json).ok()?;
    let message = reader.message(descriptor, parsed);
    reader.is_irregular.then_some(message)
}

struct Reader {
    is_irregular: bool,
}

impl Reader {
    fn message(&mut self, descriptor: &MessageDescriptor, json: Json) -> Result<DynamicMessage> {
        match (descriptor.full_name(), json) {
            ("google.protobuf.Any", Json::Object(members)) => {
                let any = self.any(descriptor, members)?;
                transcode(descriptor, &any)
            }
            ("google.protobuf.Timestamp" | "google.protobuf.Duration", Json::Object(members)) => {
                let Some(time) = seconds_and_nanos(&members) else { return standard(descriptor, members.into()) };
                self.is_irregular = true;
                transcode(descriptor, &time)
            }
            (_, Json::Object(members)) if special_form(descriptor).is_none() => self.fields(descriptor, members),
            (_, json) => standard(descriptor, json),
        }
    }

    fn any(&mut self, descriptor: &MessageDescriptor, mut members: Map<String, Json>) -> Result<Any> {
        let type_url = match members.remove("@type") {
            Some(Json::String(type_url)) => type_url,
            None if members.is_empty() => String::new(),
            _ => return fail("google.protobuf.Any: expected the field \"@type\""),
        };
        let type_name = type_url.rsplit('/').next().unwrap_or_default();
        if let Some(content) = descriptor.parent_pool().get_message_by_name(type_name) {
            let json = if special_form(&content).is_some() {
                members.remove("value").unwrap_or_default()
            } else {
                members.into()
            };
            return Ok(Any { value: self.message(&content, json)?.encode_to_vec(), type_url });
        }

        let base64 = members.remove("value").unwrap_or_else(|| "".into());
        let decoded = base64.as_str().and_then(|text| BASE64_STANDARD.decode(text).ok());
        let unknown_type = || SchemaError(format!("google.protobuf.Any: the schema has no message {type_name}"));
        let Some(value) = decoded else { return Err(unknown_type()) };
        if !members.is_empty() {
            return Err(unknown_type());
        }
        self.is_irregular = true;
        Ok(Any { type_url, value })
    }

    fn fields(&mut self, descriptor: &MessageDescriptor, members: Map<String, Json>) -> Result<DynamicMessage> {
        let mut plain = Map::new();
        let mut nested = Vec::new();
        for (name, json) in members {
            let field = descriptor.get_field_by_json_name(&name).or_else(|| descriptor.get_field_by_name(&name));
            if !json.is_null()
                && let Some(field) = field
                && let Some(content) = message_type(&field)
            {
                nested.push((self.field(&field, &content, json)?, field));
            } else {
                plain.insert(name, json);
            }
        }

        let mut message = standard(descriptor, plain.into())?;
        for (value, field) in nested {
            let has_value = match field.containing_oneof() {
                Some(oneof) => oneof.fields().any(|alternative| message.has_field(&alternative)),
                None => message.has_field(&field),
            };
            if has_value {
                return fail(format!("{}: the field or its oneof has several values", field.full_name()));
            }
            message.try_set_field(&field, value).map_err(|error| SchemaError(error.to_string()))?;
        }
        Ok(message)
    }

    /// Reads a field whose values are messages of the type `content`.
    fn field(&mut self, field: &FieldDescriptor, content: &MessageDescriptor, json: Json) -> Result<Value> {
        let mut read = |json| self.message(content, json).map(Value::Message);
        match (json, field.kind()) {
            (Json::Object(entries), Kind::Message(entry)) if field.is_map() => {
                let map = entries.into_iter().map(|(key, json)| Ok((map_key(&entry, key)?, read(json)?)));
                map.collect::<Result<_>>().map(Value::Map)
            }
            (Json::Array(items), _) if field.is_list() => {
                items.into_iter().map(read).collect::<Result<_>>().map(Value::List)
            }
            _ if field.is_map() => fail(format!("{}: expected an object", field.full_name())),
            _ if field.is_list() => fail(format!("{}: expected an array", field.full_name())),
            (json, _) => read(json),
        }
    }
}

/// Reads the key of a JSON object as the key of the map entry `entry`.
fn map_key(entry: &MessageDescriptor, text: String) -> Result<MapKey> {
    let field = entry.map_entry_key_field();
    let json = match text.parse() {
        Ok(flag) if field.kind() == Kind::Bool => Json::Bool(flag),
        _ => Json::String(text),
    };
    let message = standard(entry, serde_json::json!({"key": json}))?;
    let key = message.get_field(&field).into_owned().into_map_key();
    Ok(key.expect("the linker checks the type of a key"))
}

/// The type of a field's values, if they are messages.
fn message_type(field: &FieldDescriptor) -> Option<MessageDescriptor> {
    let message = field.kind().as_message()?.clone();
    if field.is_map() { message.map_entry_value_field().kind().as_message().cloned() } else { Some(message) }
}

/// A duration has the same fields as a timestamp.
fn seconds_and_nanos(members: &Map<String, Json>) -> Option<Timestamp> {
    let integer = |name| {
        let value = members.get(name)?;
        value.as_i64().or_else(|| value.as_str()?.parse().ok())
    };
    let seconds: i64 = integer("seconds")?;
    let nanos: i64 = integer("nanos")?;
    let nanos = i32::try_from(nanos).ok()?;
    (members.len() == 2).then_some(Timestamp { seconds, nanos })
}

fn standard(descriptor: &MessageDescriptor, json: Json) -> Result<DynamicMessage> {
    DynamicMessage::deserialize(descriptor.clone(), json)
        .map_err(|error| SchemaError(format!("{}: {error}", descriptor.full_name())))
}

fn transcode(descriptor: &MessageDescriptor, message: &impl Message) -> Result<DynamicMessage> {
    DynamicMessage::decode(descriptor.clone(), message.encode_to_vec().as_slice())
        .map_err(|error| SchemaError(format!("{}: {error}", descriptor.full_name())))
}
