//! The commands that test other programs, and the broker itself, with faults.
//!
//! - `explorer`: `streamkeeper chaos`, which searches for the fewest faults that break each test of a suite.
//! - `supervisor`: `streamkeeper supervise`, which starts, stops and kills a test's application.
//! - [`torture`]: `streamkeeper torture`, the crash test for any Kafka-compatible broker.
//!
//! # Invariants
//!
//! - A broker is reached only over its network interfaces, its files and its process, as a user would reach it.
//! - The three modules do not import each other.

#[allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]
pub mod explorer;
#[allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]
pub mod supervisor;
pub mod torture;
