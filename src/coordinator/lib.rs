//! A persistent Kafka group coordinator that a program embeds and calls directly. It serves streams groups (KIP-1071)
//! and consumer groups (KIP-848), and stores them and their offsets in sled.
//!
//! [`Coordinator`] is the entry point. Its requests and responses are in [`protocol::messages`].
//! `examples/embedded_coordinator.rs` in the repository joins a group, commits an offset and replays both.
//!
//! # Invariants
//!
//! - A response is returned only after every change that it depends on is durable.
//! - This crate and its dependencies contain no HTTP, TLS, command line or schema parser.

pub mod assignor;
mod coordinator;
mod errors;

pub use streamkeeper_base::config::{Config, ConfigError};
pub use streamkeeper_base::types::ErrorCode;
pub use streamkeeper_runtime::OpenError;

pub use self::coordinator::{Coordinator, CoordinatorError};
pub use self::errors::{ServerFailed, StartError};

/// The requests and responses of Kafka's protocol.
pub mod protocol {
    pub use streamkeeper_protocol::{StrBytes, message, messages, topic_id, wire_uuid};
}
