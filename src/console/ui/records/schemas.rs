//! Shows keys and values that have a schema id as JSON, or says why that is not possible.

use streamkeeper_batch::schema::SchemaType;
use streamkeeper_batch::schema::wire::{self, SchemaKey};
use streamkeeper_node::Handle;

use super::decoded::Decoded;
use super::reader::RawField;
use crate::HttpContext;
use crate::serdes::{Part, SchemaDecoder, Schemas};

/// The registry, as a request for one topic sees it.
pub(super) struct TopicSchemas {
    pub(super) schemas: Schemas,
    /// Whether the subjects `TOPIC-key` and `TOPIC-value` exist.
    pub(super) has_key_subject: bool,
    pub(super) has_value_subject: bool,
}

impl TopicSchemas {
    /// Returns `None` if the schema registry is off.
    pub(super) fn of(context: &HttpContext, handle: &Handle, topic: &str) -> Option<Self> {
        let schemas = Schemas::of(context, handle)?;
        let has_key_subject = schemas.had_subject(&Part::Key.subject(topic));
        let has_value_subject = schemas.had_subject(&Part::Value.subject(topic));
        Some(Self { schemas, has_key_subject, has_value_subject })
    }
}

/// Decodes a field to at most `bytes_max` of JSON. `decoder` is `None` if the schema registry is off. Returns `None` if
/// neither the field nor the record's schema `header` has a schema id.
pub(super) fn decode<'c>(
    decoder: Option<&mut SchemaDecoder<'_>>,
    raw: RawField<'c>,
    header: Option<&[u8]>,
    bytes_max: usize,
) -> Option<Decoded<'c>> {
    let (schema_key, payload) = wire::split(raw.bytes, header)?;
    if schema_key == SchemaKey::Id(0) {
        return None;
    }
    let Some(decoder) = decoder else {
        return Some(Decoded::failed(raw, "it may have a schema, but the schema registry is off"));
    };
    let (id, schema_type) = match decoder.schemas.find(schema_key) {
        Ok(found) => found,
        Err(reason) => return Some(Decoded::failed(raw, reason)),
    };

    let shown = if raw.is_truncated() {
        decoder.count_failure();
        Decoded::too_large(raw)
    } else if decoder.is_exhausted() {
        decoder.count_failure();
        Decoded::failed(raw, "this page has too much data to decode; open the record")
    } else {
        match decoder.decode(schema_key, &payload, bytes_max) {
            Ok(record) if record.json.is_empty() => Decoded::too_large(raw),
            Ok(record) => Decoded {
                is_truncated: record.is_truncated,
                ..Decoded::readable(raw, format_name(schema_type), record.json)
            },
            Err(reason) => Decoded::failed(raw, reason),
        }
    };
    Some(Decoded { schema: Some(id), ..shown })
}

fn format_name(schema_type: SchemaType) -> &'static str {
    match schema_type {
        SchemaType::Avro => "avro",
        SchemaType::Protobuf => "protobuf",
        SchemaType::Json => "json",
    }
}
