//! Converts Protobuf's JSON mapping to a serialized message.

use prost_reflect::prost::Message;
use prost_reflect::{DynamicMessage, MessageDescriptor, ReflectMessage, Value};

use super::{Result, fail, floats, irregular, parse};

/// `serde_json` limits the nesting of the input to 128 levels.
pub(super) fn from_json(descriptor: &MessageDescriptor, json: &str) -> Result<Vec<u8>> {
    let message = read(descriptor, json)?;
    floats::check(descriptor, json)?;
    check_required(&message)?;
    Ok(message.encode_to_vec())
}

/// Reads the standard mapping, and falls back on the forms that only [`irregular`] accepts.
fn read(descriptor: &MessageDescriptor, json: &str) -> Result<DynamicMessage> {
    match read_standard(descriptor, json) {
        Ok(message) => Ok(message),
        Err(error) if error.is_data() => {
            if let Some(result) = irregular::read(descriptor, json) {
                return result;
            }
            let path = path_at(json, error.line(), error.column());
            fail(format!("{}{path}: {error}", descriptor.full_name()))
        }
        Err(error) => fail(format!("invalid JSON: {error}")),
    }
}

fn read_standard(descriptor: &MessageDescriptor, json: &str) -> serde_json::Result<DynamicMessage> {
    let mut input = serde_json::Deserializer::from_str(json);
    let message = DynamicMessage::deserialize(descriptor.clone(), &mut input)?;
    input.end()?;
    Ok(message)
}

/// The path, such as `.items[2].price`, of the value that ends at a position of the JSON.
fn path_at(json: &str, line: usize, column: usize) -> String {
    enum Step<'a> {
        Key(&'a str),
        Index(usize),
    }
    let end = json.split_inclusive('\n').take(line.saturating_sub(1)).map(str::len).sum::<usize>() + column;
    let mut steps = Vec::new();
    for (offset, token) in parse::tokens(json).take_while(|&(offset, _)| offset < end) {
        match (token, steps.last_mut()) {
            // The parser can be one character past the value.
            ("{" | "[" | "}" | "]" | ",", _) if offset + 1 == end => {}
            ("{", _) => steps.push(Step::Key("")),
            ("[", _) => steps.push(Step::Index(0)),
            ("}" | "]", _) => drop(steps.pop()),
            (",", Some(Step::Index(index))) => *index += 1,
            (",", Some(Step::Key(key))) => *key = "",
            (_, Some(Step::Key(key))) if key.is_empty() && token.starts_with('"') => *key = token,
            _ => {}
        }
    }
    let steps = steps.iter().map(|step| match step {
        Step::Key("") => String::new(),
        Step::Key(key) => format!(".{}", key.trim_matches('"')),
        Step::Index(index) => format!("[{index}]"),
    });
    steps.collect()
}

/// Consumers reject a message that lacks a required field.
fn check_required(message: &DynamicMessage) -> Result<()> {
    if let Some(field) = message.descriptor().fields().find(|field| field.is_required() && !message.has_field(field)) {
        return fail(format!("{}: the required field is missing", field.full_name()));
    }
    let fields = message.fields().map(|(_, value)| value);
    let extensions = message.extensions().map(|(_, value)| value);
    for value in fields.chain(extensions) {
        let items = value.as_list().into_iter().flatten();
        let values = value.as_map().into_iter().flat_map(|map| map.values());
        items.chain(values).chain([value]).filter_map(Value::as_message).try_for_each(check_required)?;
    }
    Ok(())
}
