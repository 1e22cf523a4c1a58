//! Durable storage. Nothing here knows what a record means; the runtime converts between state and bytes.
//!
//! - [`journal`]: the write-ahead log. Every change is fsynced here before it is acknowledged.
//! - [`store`]: the KV store (sled) that checkpoints copy state into.
//! - [`log`]: the partition logs, as segments of record batches.
//! - [`disk`]: the file system interface of the journal and the logs, which tests replace to inject faults.
//!
//! `migrations/README.md` and `migrations/logs.md` specify the formats.
//!
//! # Invariants
//!
//! - Journal entries have consecutive LSNs, and only the last journal file has unsynced frames.
//! - An entry counts as durable only once the batches that it refers to are durable too.
//! - A partition's segments do not overlap. Only its one active segment grows or has buffered batches.
//! - The high watermark never decreases, and is published only for batches that have been appended.
//! - The KV store has each key once, in a page or as an overflow entry. Pages are sorted and do not overlap.
//! - Compaction rewrites only checkpointed segments, and keeps their offsets contiguous.
//! - Recovery keeps every synced entry and every live segment below the durable log end offset, or fails.

#![allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]

pub mod disk;
pub mod journal;
pub mod log;
mod references;
pub mod store;
