//! Avro, Protobuf and JSON Schema: parsing, printing, compatibility checks, and conversion of records to and from JSON.
//!
//! [`Schema`] is the entry point, and each schema language implements `Language`. Nothing here does I/O, so a schema
//! can refer only to the dependencies that its caller passes in.
//!
//! # Invariants
//!
//! - Parsing and decoding are bounded in depth and memory, whatever the input.
//! - Stored schemas load without this crate. What it shares with them is in [`streamkeeper_batch::schema`].

#![allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]

mod avro;
mod decoded;
mod json_schema;
mod json_string;
mod language;
pub mod memory;
mod message;
mod parsed;
mod protobuf;
mod value;

pub use language::{Comparison, Spelling};
pub use parsed::{Schema, is_well_formed};
pub use protobuf::repair_wire_literals;
use {
    decoded::DecodedRecord,
    language::{DECODED_BYTES_MAX, DEPTH_MAX, INCOMPATIBILITIES_MAX, Language},
    value::Value,
};
