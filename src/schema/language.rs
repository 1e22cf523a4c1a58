//! The operations that each schema language implements, with their options and limits.

use streamkeeper_batch::schema::{Dependency, SchemaError};

use super::decoded::DecodedRecord;

/// Maximum nesting depth of a schema or a record.
pub(crate) const DEPTH_MAX: usize = 200;
/// Maximum size of the JSON that one record decodes to.
pub(crate) const DECODED_BYTES_MAX: usize = 64 << 20;
/// Maximum number of incompatibilities that a check reports.
pub(crate) const INCOMPATIBILITIES_MAX: usize = 100;

/// The options of compatibility checks, and the work that they have done.
#[derive(Clone, Copy, Debug)]
pub struct Comparison {
    /// Whether a JSON Schema may add a property to an open object, and remove one from a closed object.
    pub is_lenient: bool,
    /// The memory for one check, beside that of the two schemas.
    pub memory_bytes: usize,
    /// The steps of all checks so far. A step is about one value or name.
    pub steps: usize,
}

impl Default for Comparison {
    fn default() -> Self {
        Self { is_lenient: false, memory_bytes: usize::MAX, steps: 0 }
    }
}

/// The differences that do not count when two schemas are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Spelling {
    /// The differences that are lost in the stored text.
    Stored,
    /// The differences that are lost in the stored text or in a Protobuf descriptor.
    Compiled,
    /// The differences that `normalize=true` ignores.
    Normalized,
    /// All of these, and whatever changes when a client parses a Protobuf file and prints it again.
    Reprinted,
    /// Those of `Compiled`, and custom options. Confluent's registry drops them from a Protobuf descriptor.
    Stripped,
}

/// The operations of one schema language.
pub(super) trait Language: Sized + Send + Sync {
    /// Parses a schema. Each of the `dependencies` comes after those that it refers to.
    fn parse(text: &str, dependencies: &[Dependency<'_>]) -> Result<Self, SchemaError>;

    /// Runs the checks that only newly registered schemas must pass.
    fn validate(&self) -> Result<(), SchemaError> {
        Ok(())
    }

    /// The form in which the registry stores and returns the schema. Parsing and printing it again changes nothing.
    fn text(&self) -> String;

    /// The normalized form. Two schemas share it if they differ only in what `normalize=true` ignores.
    fn normalized_text(&self) -> String;

    /// A text that two schemas share if they differ only in `spelling`.
    fn identity(&self, spelling: Spelling) -> String {
        match spelling {
            Spelling::Stored | Spelling::Compiled | Spelling::Stripped => self.text(),
            Spelling::Normalized | Spelling::Reprinted => self.normalized_text(),
        }
    }

    /// Whether a record of this schema has a field of this name at its top level.
    fn has_field(&self, name: &str) -> bool;

    /// The schema in the form that the `format` query parameter names, or `None` if the language has no such form.
    fn formatted(&self, _format: &str) -> Option<String> {
        None
    }

    /// The reasons why this schema cannot read data that was written with `writer`. Each names the field concerned.
    fn compare(&self, writer: &Self, comparison: &mut Comparison) -> Vec<String>;

    #[cfg(test)]
    fn incompatibilities(&self, writer: &Self) -> Vec<String> {
        self.compare(writer, &mut Comparison::default())
    }

    /// Converts a serialized record, without its schema id, to compact JSON.
    fn decode(&self, payload: &[u8]) -> Result<String, SchemaError> {
        Ok(self.decode_whole(payload)?.json)
    }

    fn decode_whole(&self, payload: &[u8]) -> Result<DecodedRecord, SchemaError> {
        let decoded = self.decode_within(payload, DECODED_BYTES_MAX)?;
        if decoded.is_truncated {
            return Err(SchemaError(format!("the record takes more than {DECODED_BYTES_MAX} bytes as JSON")));
        }
        Ok(decoded)
    }

    /// Converts a serialized record to compact JSON. The result is truncated if the JSON and the decoder's own data
    /// would take more than `bytes_max`.
    fn decode_within(&self, payload: &[u8], bytes_max: usize) -> Result<DecodedRecord, SchemaError>;

    /// The inverse of `decode`. `message` selects a Protobuf message other than the first.
    fn encode(&self, json: &str, message: Option<&str>) -> Result<Vec<u8>, SchemaError>;
}
