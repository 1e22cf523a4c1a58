//! A parsed schema of any language.

use streamkeeper_batch::schema::{Dependency, SchemaError, SchemaType};

use super::avro::AvroSchema;
use super::decoded::DecodedRecord;
use super::json_schema::JsonSchema;
use super::language::{Comparison, INCOMPATIBILITIES_MAX, Language, Spelling};
use super::protobuf::{self, ProtobufSchema};

/// A parsed schema together with its dependencies. See `Language` for the methods.
#[derive(Debug)]
pub struct Schema(Parsed);

#[derive(Debug)]
enum Parsed {
    Avro(AvroSchema),
    Protobuf(ProtobufSchema),
    Json(JsonSchema),
}

macro_rules! dispatch {
    ($schema:expr, $inner:ident => $call:expr) => {
        match &$schema.0 {
            Parsed::Avro($inner) => $call,
            Parsed::Protobuf($inner) => $call,
            Parsed::Json($inner) => $call,
        }
    };
}

impl Schema {
    pub fn parse(schema_type: SchemaType, text: &str, dependencies: &[Dependency<'_>]) -> Result<Self, SchemaError> {
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        let parsed = match schema_type {
            SchemaType::Avro => AvroSchema::parse(text, dependencies).map(Parsed::Avro),
            SchemaType::Protobuf => ProtobufSchema::parse(text, dependencies).map(Parsed::Protobuf),
            SchemaType::Json => JsonSchema::parse(text, dependencies).map(Parsed::Json),
        };
        parsed.map(Self)
    }

    pub fn schema_type(&self) -> SchemaType {
        match self.0 {
            Parsed::Avro(_) => SchemaType::Avro,
            Parsed::Protobuf(_) => SchemaType::Protobuf,
            Parsed::Json(_) => SchemaType::Json,
        }
    }

    pub fn validate(&self) -> Result<(), SchemaError> {
        dispatch!(self, schema => schema.validate())
    }

    pub fn text(&self) -> String {
        dispatch!(self, schema => schema.text())
    }

    pub fn normalized_text(&self) -> String {
        dispatch!(self, schema => schema.normalized_text())
    }

    pub fn formatted(&self, format: &str) -> Option<String> {
        dispatch!(self, schema => schema.formatted(format))
    }

    pub fn identity(&self, spelling: Spelling) -> String {
        dispatch!(self, schema => schema.identity(spelling))
    }

    pub fn has_field(&self, name: &str) -> bool {
        dispatch!(self, schema => schema.has_field(name))
    }

    /// Whether the schema was given as a Protobuf descriptor.
    pub fn is_compiled(&self) -> bool {
        matches!(&self.0, Parsed::Protobuf(schema) if schema.is_compiled)
    }

    pub fn incompatibilities(&self, writer: &Self) -> Vec<String> {
        self.compare(writer, &mut Comparison::default())
    }

    pub fn compare(&self, writer: &Self, comparison: &mut Comparison) -> Vec<String> {
        let mut reasons = match (&self.0, &writer.0) {
            (Parsed::Avro(reader), Parsed::Avro(writer)) => reader.compare(writer, comparison),
            (Parsed::Protobuf(reader), Parsed::Protobuf(writer)) => reader.compare(writer, comparison),
            (Parsed::Json(reader), Parsed::Json(writer)) => reader.compare(writer, comparison),
            _ => vec![format!(
                "Incompatible because of different schema type: the reader is {} and the writer is {}",
                self.schema_type().name(),
                writer.schema_type().name()
            )],
        };
        reasons.truncate(INCOMPATIBILITIES_MAX);
        reasons
    }

    pub fn decode(&self, payload: &[u8]) -> Result<String, SchemaError> {
        dispatch!(self, schema => schema.decode(payload))
    }

    pub fn decode_whole(&self, payload: &[u8]) -> Result<DecodedRecord, SchemaError> {
        dispatch!(self, schema => schema.decode_whole(payload))
    }

    pub fn decode_within(&self, payload: &[u8], bytes_max: usize) -> Result<DecodedRecord, SchemaError> {
        dispatch!(self, schema => schema.decode_within(payload, bytes_max))
    }

    /// The full name of the Protobuf message in a payload, as `encode` accepts it.
    pub fn message_name(&self, payload: &[u8]) -> Option<String> {
        if let Parsed::Protobuf(schema) = &self.0 { schema.message_name(payload) } else { None }
    }

    pub fn encode(&self, json: &str, message: Option<&str>) -> Result<Vec<u8>, SchemaError> {
        if message.is_some() && self.schema_type() != SchemaType::Protobuf {
            let schema_type = self.schema_type().name();
            return Err(SchemaError(format!("only a Protobuf schema has messages, but this schema is {schema_type}")));
        }
        dispatch!(self, schema => schema.encode(json, message))
    }

    /// Like `encode`, but fails as soon as Avro's defaults make the result larger than `bytes_max`.
    pub fn encode_within(&self, json: &str, message: Option<&str>, bytes_max: usize) -> Result<Vec<u8>, SchemaError> {
        match (&self.0, message) {
            (Parsed::Avro(schema), None) => schema.encode_within(json, bytes_max),
            _ => self.encode(json, message),
        }
    }
}

/// Whether `text` has its language's basic syntax, so that a registry with other rules might accept it.
pub fn is_well_formed(schema_type: SchemaType, text: &str) -> bool {
    match schema_type {
        SchemaType::Avro | SchemaType::Json => serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok(),
        SchemaType::Protobuf => protobuf::is_well_formed(text),
    }
}
