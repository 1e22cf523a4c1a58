//! Interoperability tests: real Kafka clients against the `streamkeeper` binary.
//!
//! The tests need `java` and `mvn`, `python3` with `venv`, `go`, `node` with `npm`, and `openssl`, and they download
//! the client libraries. Plain `cargo test` skips them, so run `cargo test --test interop`. If a tool is missing, the
//! test fails and names the package to install.

#[path = "../support/mod.rs"]
mod support;

mod assignors;
mod authentication;
mod backups;
mod chaos;
mod cli;
mod clients;
mod connect;
mod differential;
mod explore;
mod external_kafka;
mod first_send;
mod gateway;
mod groups;
mod handover;
mod history;
mod holds;
mod life;
mod members;
mod migration;
mod polling;
mod ports;
mod python_streams;
mod registry;
mod relay;
mod reset;
mod scale_out;
mod share_groups;
mod streams;
mod toolchains;
mod topology_changes;
mod zones;
