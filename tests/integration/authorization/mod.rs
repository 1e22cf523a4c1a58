//! ACLs, credentials, quotas and limits, over TCP.
//!
//! The tests in `table` and `scenarios` also run against Apache Kafka, from which `table.txt` was recorded. Start a
//! fresh broker with the settings in `fixture.rs`, and pass its `PLAINTEXT` and `SASL_PLAINTEXT` listeners:
//!
//! ```sh
//! KAFKA_BOOTSTRAP=127.0.0.1:9092,127.0.0.1:9094 cargo test --test integration -- --test-threads 1 \
//!     authorization::table:: authorization::scenarios::
//! ```

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

mod fixture;
mod limits;
mod offsets_topic;
mod persistence;
mod quotas;
mod scenarios;
mod table;
