//! Streamkeeper is a durable single-node Kafka broker and group coordinator. This library runs it inside a Rust
//! process, for example in a test.
//!
//! It serves classic, consumer (KIP-848), share (KIP-932) and streams (KIP-1071) groups, and transactions. By default
//! every write is fsynced before it is acknowledged.
//!
//! # Example
//!
//! ```
//! use streamkeeper::client::{Admin, AdminOptions};
//! use streamkeeper::{NewTopic, Server};
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! // A broker on a free port, with its data in a temporary directory.
//! let server = Server::builder().ephemeral().topic(NewTopic::new("orders").partitions(3)).start().await?;
//!
//! // Any Kafka client can connect to `server.bootstrap()`.
//! let mut admin = Admin::connect(&[server.bootstrap()], AdminOptions::default()).await?;
//! assert!(admin.list_topics().await?.contains_key("orders"));
//!
//! server.stop().await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Main types
//!
//! - [`Server`], created with a [`ServerBuilder`], is a running broker. Tests can advance its [`Clock`], crash and
//!   restart it, inject [`Fault`]s or [`Chaos`], and wait for a group to reach a [`GroupGoal`].
//! - [`Fixture`] starts a server for a test or attaches to a running one. It creates topics, produces and reads
//!   [`Record`]s, and explains the groups when the test fails.
//! - [`Coordinator`] is the group coordinator alone, called directly without a network.
//! - [`Config`] holds the broker settings, under Kafka's names.
//! - [`client::Admin`] administers groups, offsets and topics on any Kafka cluster. [`client::Client`] sends individual
//!   requests, built from [`protocol::messages`].
//! - [`assignor::TaskAssignor`] is the trait for custom task assignors of streams groups.
//! - [`torture`] is the crash test behind `streamkeeper torture`.
//!
//! # Features
//!
//! Both are on by default. A test that only embeds the broker builds faster with `default-features = false`.
//!
//! - `registry`: the schema registry, with the parsers of Avro, Protobuf and JSON Schema. Without it, a server that is
//!   configured with a schema registry fails to start. Stored schemas are kept.
//! - `cli`: the `streamkeeper` binary and [`torture`]. It includes `registry`.
//!
//! `ARCHITECTURE.md` in the repository describes the private modules.

// Shared modules keep the items that only an optional module uses. The default build finds code that nothing uses.
#![cfg_attr(not(feature = "cli"), allow(unused))]

pub mod assignor;
#[doc(hidden)]
#[cfg(feature = "cli")]
pub mod cli;
pub mod client;
pub mod config;
pub mod protocol;
#[doc(hidden)]
pub mod schema;
#[cfg(feature = "cli")]
pub mod torture;
pub mod types;

mod backup;
mod embed;
#[cfg(feature = "cli")]
mod explorer;
mod faults;
#[cfg(feature = "cli")]
mod gateway;
mod http;
mod line_queue;
mod memory;
mod metrics;
#[cfg(feature = "cli")]
mod offline;
mod platform;
#[cfg(feature = "cli")]
mod progress;
mod runtime;
mod security;
mod server;
#[cfg(feature = "cli")]
mod signals;
mod state;
#[cfg(feature = "cli")]
mod stdout;
mod storage;
#[cfg(feature = "cli")]
mod supervisor;
#[cfg(feature = "cli")]
mod tools;
#[cfg(feature = "cli")]
mod undo;

pub use config::{Config, NewTopic};
pub use embed::{
    Application, ControlError, Coordinator, CoordinatorError, Fault, Faults, Fixture, FixtureError, GroupGoal,
    GroupMember, GroupOffset, GroupWait, NewApplication, NewSchema, Record, Server, ServerBuilder, ServerFailed,
    StartError, WaitError,
};
pub use embed::{Chaos, ChaosControl, ChaosEvent, ChaosIntensity, ChaosKind, ChaosReport, ChaosState, FaultError};
pub use runtime::{Clock, Loaded, OpenError};
