//! The runtime: runs state machines, makes their changes durable, and recovers them after a crash.
//!
//! It hosts groups, topics and transactions, and the further state machines of an [`Extension`]. [`OpenedRuntime`] loads a data
//! directory, and [`LoadedRuntime`] starts the tasks and threads. Callers submit requests through a [`Handle`]. The protocol logic itself is in
//! `streamkeeper_state`.
//!
//! The main submodules, starting with the path of a request:
//!
//! - `handle` and `calls`: how callers submit inputs, and the type of the reply to each input.
//! - `sequencer`: the task that owns the engine, puts all inputs in one order and collects their results in commit
//!   batches.
//! - `engine`: all state machines together. It turns one input into a journal entry and replies, without any I/O.
//! - `commit`: group commit. The committer thread appends the queued batches to the journal (the write-ahead log),
//!   syncs it once and then sends the replies.
//! - `checkpoint`: the thread that writes changed keys to the KV store, so that the journal can be truncated.
//! - `disk_space` and `space_wait`: monitoring of free disk space, and writes that wait while the disk is full.
//! - `persist`: the mapping between records and stored keys and values.
//! - `recovery` and `lost_writes`: loading a data directory, and precautions for clients that remember changes which it lacks.
//! - `events` and `history`: what the log says about each change, and the files that keep it.
//! - `metrics`: the definitions of all Prometheus metrics.
//!
//! In addition, `assignments` runs slow task assignors on separate threads, and `standalone` is the extension of a coordinator
//! without a broker.
//!
//! # Invariants
//!
//! - One task, the sequencer, owns all state machines and puts their inputs in one order.
//! - A reply is sent at most once, and only after every change that it depends on is durable.
//! - Recovery restores exactly the hard state that was live, wherever the last checkpoint was.
//! - A failed fsync is fatal, and is never retried.

#![allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]

pub mod assignments;
pub mod blocking;
mod busy;
mod calls;
pub mod checkpoint;
pub mod close_notice;
pub mod commit;
pub mod disk_space;
pub mod engine;
pub mod events;
mod failures;
pub mod handle;
pub mod history;
pub mod holds;
pub mod kept_retention;
mod lifecycle;
pub mod lost_writes;
pub mod metrics;
mod options;
pub mod panics;
pub mod parts;
pub mod persist;
pub mod progress;
pub mod recovery;
pub mod sequencer;
pub mod space_wait;
pub mod standalone;
mod state_monitor;
pub mod turn;

pub use busy::BusyTime;
pub use calls::Call;
pub use engine::Extension;
pub use engine::inputs::{Expiry, Input, Reply};
pub use failures::{Failure, OpenError, Status, Unavailable};
pub use handle::{Handle, Pending, Slot};
pub use lifecycle::{LoadedRuntime, OpenedRuntime, Runtime};
pub use options::{Durability, Loaded, Options};
pub use turn::{RequestKind, Turn};
