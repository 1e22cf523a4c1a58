//! Durable storage. Nothing here knows what a record means; the runtime converts between state and bytes.
//!
//! - [`journal`]: the write-ahead log. Every change is fsynced here before it is acknowledged.
//! - [`store`]: the KV store (sled) that checkpoints copy state into.
//! - [`disk`]: the file system interface of the journal and the partition logs, which tests replace to inject faults.
//!
//! `migrations/README.md` specifies the formats.
//!
//! # Invariants
//!
//! - Journal entries have consecutive LSNs, and only the last journal file has unsynced frames.
//! - An entry counts as durable only once the batches that it refers to are durable too.
//! - The KV store has each key once, in a page or as an overflow entry. Pages are sorted and do not overlap.
//! - Recovery keeps every synced entry, or fails.

#![allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]

pub mod disk;
pub mod journal;
pub mod store;
