//! A persistent Kafka group coordinator that a program embeds and calls directly. It serves classic, consumer (KIP-848)
//! and streams (KIP-1071) groups, and stores them and their offsets in sled.
//!
//! - [`Coordinator`] owns the data directory, and knows the host's topics.
//! - A [`Member`] shares the partitions of those topics with the other members of its group.
//! - A [`Caller`] sends the Kafka requests in [`protocol::messages`] for one client of the host.
//! - A [`GroupWatch`] reports a group's changes.
//!
//! In the repository, `examples/work_queue.rs` uses members, and `examples/embedded_coordinator.rs` uses requests.
//!
//! # Invariants
//!
//! - A response is returned only after every change that it depends on is durable.
//! - This crate and its dependencies contain no HTTP, TLS, command line or schema parser.

pub mod assignor;
mod caller;
mod coordinator;
mod errors;
mod member;
mod watch;

pub use streamkeeper_base::config::{Config, ConfigError};
pub use streamkeeper_base::types::{ErrorCode, TimestampMs, TopicId};
pub use streamkeeper_platform::clock::Clock;
pub use streamkeeper_runtime::OpenError;
pub use streamkeeper_runtime::history::{Event, Requester};

pub use self::caller::Caller;
pub use self::coordinator::{Coordinator, CoordinatorBuilder, Topic};
pub use self::errors::{CoordinatorError, ServerFailed, StartError};
pub use self::member::{Change, Member, MemberError, Task};
pub use self::watch::{GroupWatch, WatchError};

/// The requests and responses of Kafka's protocol.
pub mod protocol {
    pub use streamkeeper_protocol::apis::Header;
    pub use streamkeeper_protocol::{
        ApiKey, Numbering, Request, Response, StrBytes, WireError, message, messages, topic_id, wire_uuid,
    };
}
