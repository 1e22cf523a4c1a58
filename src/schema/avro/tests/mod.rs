//! Tests of the Avro schema language.
