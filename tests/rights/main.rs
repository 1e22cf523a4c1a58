//! ACLs, credentials, quotas and limits, over TCP.
//!
//! The tests in `table` and `stories` also run against Apache Kafka, from which `table.txt` comes. Start a fresh broker with the
//! settings in `world.rs`, and name its `PLAINTEXT` and its `SASL_PLAINTEXT` listener:
//!
//! ```sh
//! KAFKA_BOOTSTRAP=127.0.0.1:9092,127.0.0.1:9094 cargo test --test rights -- --test-threads 1 table:: stories::
//! ```

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

#[path = "../support/mod.rs"]
mod support;

#[path = "../../src/protocol/samples.rs"]
#[allow(dead_code, reason = "the unit tests use all of it")]
mod samples;

mod limits;
mod quotas;
mod stored;
mod stories;
mod table;
mod world;

use streamkeeper::protocol::{StrBytes, apis, message, messages};
