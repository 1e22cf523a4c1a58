//! Avro, Protobuf and JSON Schema: parsing, printing, compatibility checks, and conversion of records to and from JSON.
//!
//! [`Schema`] is the entry point, and each schema language implements `Language`. Nothing here does I/O, so a schema
//! can refer only to the dependencies that its caller passes in. `wire` has the framing of serialized records.
//!
//! `types` and `wire` depend on no schema language, so stored schemas load without the `registry` feature.
//!
//! The module is public only for the fuzz targets.

mod float;
mod types;
pub(crate) mod wire;

pub(crate) use float::overflows;
pub(crate) use types::{DEPENDENCIES_MAX, DEPENDENCY_BYTES_MAX, SCHEMA_BYTES_MAX, VersionSelector};
pub use types::{Dependency, SchemaError, SchemaType};

#[cfg(feature = "registry")]
mod avro;
#[cfg(feature = "registry")]
mod decoded;
#[cfg(feature = "registry")]
mod json_schema;
#[cfg(feature = "registry")]
mod json_string;
#[cfg(feature = "registry")]
mod language;
#[cfg(feature = "registry")]
pub(crate) mod memory;
#[cfg(feature = "registry")]
mod message;
#[cfg(feature = "registry")]
mod parsed;
#[cfg(feature = "registry")]
mod protobuf;
#[cfg(feature = "registry")]
mod value;

#[cfg(feature = "registry")]
pub use parsed::Schema;
#[cfg(feature = "registry")]
use {
    decoded::DecodedRecord,
    language::{DECODED_BYTES_MAX, DEPTH_MAX, INCOMPATIBILITIES_MAX, Language},
    value::Value,
};
#[cfg(feature = "registry")]
pub(crate) use {
    language::{Comparison, Spelling},
    protobuf::repair_wire_literals,
};
