//! The state machines that a broker has in addition to those of the coordinator. They follow the contract in
//! `streamkeeper_state`.
//!
//! - `partitions`: each partition's log start offset, log end offset and producer state.
//! - `share_partitions`: the delivery state of records in share groups.
//! - `access`: ACLs, SCRAM credentials and client quotas.
//! - `registry`: the schema registry's schemas, subjects and settings.
//!
//! # Invariants
//!
//! - A state machine has no I/O, clock, randomness or tasks, and imports no other state machine.
//! - Only `replay` changes hard state.

#![allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]

pub mod access;
pub mod partitions;
pub mod registry;
pub mod share_partitions;
pub mod stored;
