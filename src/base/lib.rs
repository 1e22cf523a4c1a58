//! What all other crates share: ids and other small types, the settings, the shares of memory, and the encoding of stored keys
//! and values.
//!
//! # Invariants
//!
//! - This crate has no clock and no tasks, and only `host` has code for one operating system.
//! - Only `stored` uses bincode.
//! - Each setting is defined in one row of a table in `config`.

#![allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]

pub mod config;
pub mod host;
pub mod memory;
pub mod stored;
pub mod types;
