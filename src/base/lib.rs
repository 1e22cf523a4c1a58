//! What all other crates share: ids and other small types, the settings, the memory budget, the clock, the encoding of
//! stored keys and values, and the differences between operating systems.
//!
//! # Invariants
//!
//! - In this crate, only `platform` has code for one operating system.
//! - Only `clock` reads the system's time, and only `stored` uses bincode.
//! - Each setting is defined in one row of a table in `config`.

#![allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]

pub mod clock;
pub mod config;
pub mod line_queue;
pub mod memory;
pub mod platform;
pub mod progress;
pub mod signals;
pub mod stdout;
pub mod stored;
pub mod types;
