//! Avro. Java's Avro library is the reference for what parses, how it prints and what is compatible.
//!
//! The modules follow the operations of [`Language`], and all work on the types in [`model`].

mod compatibility;
mod decode;
mod encode;
mod error;
mod json;
mod logical;
mod model;
mod parse;
mod primitive;
mod print;
#[cfg(test)]
mod tests;
mod union;
mod validate;

use streamkeeper_batch::schema::{Dependency, SchemaError};

use super::{Comparison, DECODED_BYTES_MAX, DecodedRecord, Language};
use model::{Body, Definition, DefinitionId, Type};
use print::Style;

/// A parsed Avro schema.
#[derive(Debug)]
pub(crate) struct AvroSchema {
    root: Type,
    /// The named types of the schema and of its dependencies.
    definitions: Box<[Definition]>,
    /// The number of leading `definitions` that come from dependencies.
    imported: usize,
}

impl AvroSchema {
    pub(super) fn encode_within(&self, json: &str, bytes_max: usize) -> Result<Vec<u8>, SchemaError> {
        Ok(encode::encode(self, &super::Value::parse(json)?, json.len(), bytes_max)?)
    }

    fn definition(&self, id: DefinitionId) -> &Definition {
        self.definitions.get(id).expect("the parser defines every id")
    }

    /// The full name of a named type, or else the keyword of the type. It identifies a branch of a union.
    fn type_name(&self, of: &Type) -> &str {
        of.name(|id| self.definition(id).name.full())
    }
}

impl Language for AvroSchema {
    fn parse(text: &str, dependencies: &[Dependency<'_>]) -> Result<Self, SchemaError> {
        let schema = parse::parse(text, dependencies)?;
        print::check(&schema)?;
        Ok(schema)
    }

    fn validate(&self) -> Result<(), SchemaError> {
        validate::validate(self)
    }

    fn text(&self) -> String {
        print::print(self, Style::Stored)
    }

    fn normalized_text(&self) -> String {
        print::print(self, Style::Normalized)
    }

    fn formatted(&self, format: &str) -> Option<String> {
        format.eq_ignore_ascii_case("resolved").then(|| print::print(self, Style::Resolved))
    }

    fn has_field(&self, name: &str) -> bool {
        let Type::Named(id) = self.root else { return false };
        let Body::Record { fields, .. } = &self.definition(id).body else { return false };
        fields.iter().any(|field| *field.name == *name)
    }

    fn compare(&self, writer: &Self, comparison: &mut Comparison) -> Vec<String> {
        compatibility::incompatibilities(self, writer, comparison)
    }

    fn decode_within(&self, payload: &[u8], bytes_max: usize) -> Result<DecodedRecord, SchemaError> {
        Ok(decode::decode(self, payload, bytes_max)?)
    }

    fn encode(&self, json: &str, _message: Option<&str>) -> Result<Vec<u8>, SchemaError> {
        self.encode_within(json, DECODED_BYTES_MAX)
    }
}
