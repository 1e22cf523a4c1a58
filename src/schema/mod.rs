//! Avro, Protobuf and JSON Schema: parsing, printing, compatibility checks, and conversion of records to and from JSON.
//!
//! [`Schema`] is the entry point, and each schema language implements `Language`. Nothing here does I/O, so a schema
//! can refer only to the dependencies that its caller passes in. `wire` has the framing of serialized records.
//!
//! `types` and `wire` depend on no schema language, so stored schemas can be loaded without the rest.
//!
//! The module is public only for the fuzz targets.

mod types;
pub(crate) mod wire;

pub(crate) use types::{DEPENDENCIES_MAX, DEPENDENCY_BYTES_MAX, SCHEMA_BYTES_MAX, VersionSelector};
pub use types::{Dependency, SchemaError, SchemaType};

mod avro;
mod decoded;
mod json_schema;
mod json_string;
mod language;
pub(crate) mod memory;
mod message;
mod parsed;
mod protobuf;
mod value;

use decoded::DecodedRecord;
pub(crate) use language::{Comparison, Spelling};
use language::{DECODED_BYTES_MAX, DEPTH_MAX, INCOMPATIBILITIES_MAX, Language};
pub use parsed::Schema;
pub(crate) use protobuf::repair_wire_literals;
use value::Value;
