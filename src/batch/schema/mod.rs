//! The types and limits that stored schemas and the registry's clients share. They depend on no schema language.

pub mod wire;

use std::fmt;

use serde::{Deserialize, Serialize};

/// Maximum size of a schema's text.
pub const SCHEMA_BYTES_MAX: usize = 1 << 20;
/// Maximum number of schemas that a schema refers to, directly and indirectly.
pub const DEPENDENCIES_MAX: usize = 1000;
/// Maximum total size of those schemas.
pub const DEPENDENCY_BYTES_MAX: usize = 16 << 20;
/// The media type of the registry's API.
pub const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";
/// The maximum size of a response. It is enough for the largest schema, even if every character is escaped.
pub const RESPONSE_BYTES_MAX: usize = 8 * SCHEMA_BYTES_MAX;

/// A schema language. The variants are stored on disk, so their order must not change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum SchemaType {
    #[default]
    Avro,
    Protobuf,
    Json,
}

impl SchemaType {
    pub const ALL: [Self; 3] = [Self::Json, Self::Protobuf, Self::Avro];

    /// The name in the registry's API.
    pub fn name(self) -> &'static str {
        match self {
            Self::Avro => "AVRO",
            Self::Protobuf => "PROTOBUF",
            Self::Json => "JSON",
        }
    }
}

/// Selects a version of a subject. `Display` prints it as the registry's API expects it in a path.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum VersionSelector {
    #[default]
    Latest,
    Number(i32),
}

impl fmt::Display for VersionSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Latest => f.write_str("latest"),
            Self::Number(number) => number.fmt(f),
        }
    }
}

/// A schema that another one refers to, directly or indirectly.
#[derive(Clone, Copy, Debug)]
pub struct Dependency<'a> {
    /// The name of the reference: an Avro type name, a Protobuf import path or a `$ref` URL.
    pub name: &'a str,
    pub text: &'a str,
}

/// An invalid schema, or a record that does not match its schema. The message says what is wrong and where.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SchemaError(pub String);
