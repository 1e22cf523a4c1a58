//! Tests of the Avro schema language. `tests/interop/registry/avro.rs` compares it with Java's library.

mod compatibility;
mod limits;
mod properties;
mod records;
mod schemas;

use streamkeeper_batch::schema::{Dependency, SchemaError};

use super::AvroSchema;
use crate::Language;

/// Turns single quotes into double quotes, to keep JSON in the tests readable.
fn json(text: &str) -> String {
    text.replace('\'', "\"")
}

fn parse_with(text: &str, dependencies: &[&str]) -> Result<AvroSchema, SchemaError> {
    let texts: Vec<_> = dependencies.iter().map(|text| json(text)).collect();
    let dependencies: Vec<_> = texts.iter().map(|text| Dependency { name: "other", text }).collect();
    AvroSchema::parse(&json(text), &dependencies)
}

#[track_caller]
fn schema(text: &str) -> AvroSchema {
    parse_with(text, &[]).unwrap()
}

fn record(name: &str, fields: &str) -> String {
    format!("{{'type':'record','name':'{name}','fields':[{fields}]}}")
}

/// A record with the single field `f`.
fn with_field(of: &str) -> String {
    record("R", &format!("{{'name':'f','type':{of}}}"))
}

#[track_caller]
fn assert_fails<T: std::fmt::Debug>(result: Result<T, SchemaError>, expected: &str) {
    let SchemaError(message) = result.unwrap_err();
    assert!(message.contains(expected), "expected {expected:?} in {message:?}");
}
