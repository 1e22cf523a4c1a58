//! The broker's runtime: the coordinator's (`streamkeeper_runtime`), extended by the partition logs and by the state machines
//! of `streamkeeper_cluster`.
//!
//! [`OpenedRuntime`] loads a data directory and [`LoadedRuntime::start`] starts the tasks and threads. The rest of the broker
//! submits requests through a [`Handle`]. It takes the runtime's types from this crate, with the extension filled in.
//!
//! - `engine` and `calls`: the further state machines, their inputs, and the operations that span them and the coordinator.
//! - `appender`: the committer's writes to the partition logs.
//! - `maintenance`: background tasks for retention, log compaction, dead-letter topics and `__consumer_offsets`.
//! - `recovery` and `successor`: recovery of the logs, and precautions for clients that remember another state.
//! - `backup`: consistent views of the data for online backups.
//! - `persist`: the conversion between records and journal items.
//! - `remote`: the gateway's diskless runtime.
//!
//! # Invariants
//!
//! - Readers see a batch, an ACL or a schema only once it is durable.
//! - An operation that spans state machines is one journal entry.

#![allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]

mod appender;
pub mod backup;
pub mod calls;
mod engine;
mod events;
mod handle;
mod lifecycle;
mod maintenance;
#[cfg(any(test, feature = "test-support"))]
pub mod mock;
mod pause;
pub mod persist;
pub mod recovery;
pub mod remote;
mod remote_logs;
pub mod segment_settings;
#[cfg(any(test, feature = "test-support"))]
pub mod stepped;
mod successor;
#[cfg(any(test, feature = "test-support"))]
pub mod testing;
#[cfg(test)]
mod tests;
pub mod work;

pub use backup::{BackupView, ViewError};
pub use calls::AppendReply;
pub use engine::{Cluster, ClusterInput, ClusterReply, Engine};
pub use handle::Handle;
pub use lifecycle::{LoadedRuntime, OpenedRuntime, Runtime};
pub use streamkeeper_runtime::close_notice::{client_hash, next_connection_id};
pub use streamkeeper_runtime::disk_space::{DiskMonitor, default_floor_bytes};
pub use streamkeeper_runtime::{
    BusyTime, Durability, Expiry, Loaded, OpenError, Options, RequestKind, Status, Turn, Unavailable, blocking,
    history, metrics,
};
pub use successor::PredecessorState;

pub type Input = streamkeeper_runtime::Input<Cluster>;
pub type Reply = streamkeeper_runtime::Reply<Cluster>;
pub type Call<T> = streamkeeper_runtime::Call<Cluster, T>;
pub type Pending<T> = streamkeeper_runtime::Pending<Cluster, T>;
pub type Slot = streamkeeper_runtime::Slot<Cluster>;
pub type CloseNotice = streamkeeper_runtime::close_notice::CloseNotice<Cluster>;
