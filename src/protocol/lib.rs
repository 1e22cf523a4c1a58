//! The Kafka wire protocol. This is the only crate that depends directly on `kafka-wire`.
//!
//! [`apis`] is the table of supported APIs. [`messages`] has the version-independent message structs used by handlers
//! and state machines. This crate does no I/O.
//!
//! # Invariants
//!
//! - No length or count from a frame determines the size of an allocation before it is checked against the frame.
//! - [`apis`] is the only list of APIs.

#![allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]

pub mod apis;
pub mod config_ids;
pub mod consumer;
pub mod coordinator_key;
mod error_messages;
#[doc(hidden)]
pub mod errors;
mod fetch_frame;
pub mod member_epoch;
pub mod messages;
#[cfg(any(test, feature = "test-support"))]
pub mod mutations;
mod normalize;
pub mod re2;
mod response_meter;
#[cfg(any(test, feature = "test-support"))]
pub mod samples;
mod segments;
mod shape;
pub mod tags;
pub mod versions;

pub use apis::exchange::Exchange;
pub use apis::{ApiKey, Numbering, Request, Response, WireError};
pub use error_messages::{ErrorMessages, shortened};
pub use kafka_wire_core::{StrBytes, Uuid};
pub use response_meter::{ResponseMeter, TooLarge};
pub use segments::Segments;

use streamkeeper_base::types::TopicId;

/// Builds a message from the given fields, with defaults for the rest. The message structs are non-exhaustive, so they
/// cannot be written as struct literals.
///
/// ```
/// # mod streamkeeper { pub use streamkeeper_protocol as protocol; }
/// use streamkeeper::protocol::{message, messages::OffsetDeleteResponse};
/// let response = message!(OffsetDeleteResponse { error_code: 69 });
/// assert_eq!(response.error_code, 69);
/// ```
#[macro_export]
macro_rules! message {
    ($type:ty { $($field:ident: $value:expr),* $(,)? }) => {{
        #[allow(unused_mut, reason = "a message may be all defaults")]
        let mut message = <$type>::default();
        $(message.$field = $value;)*
        message
    }};
}

/// A pattern that matches any of the listed enum variants. Use it instead of `_` to keep a match exhaustive.
#[macro_export]
macro_rules! any_of {
    ($enum:ident: $($variant:ident)+) => {
        $($enum::$variant { .. })|+
    };
}

/// Converts a topic id to its wire representation.
#[must_use]
pub fn wire_uuid(id: TopicId) -> kafka_wire_core::Uuid {
    kafka_wire_core::Uuid::from_bytes(id.to_bytes())
}

/// Converts a wire UUID to a topic id.
#[must_use]
pub fn topic_id(uuid: kafka_wire_core::Uuid) -> TopicId {
    TopicId::from_bytes(uuid.to_bytes())
}

/// Whether `id` is a valid share group member id: not empty and no longer than a UUID.
pub fn is_share_member_id(id: &str) -> bool {
    const UUID_CHARS: usize = 36;
    !id.is_empty() && id.chars().nth(UUID_CHARS).is_none()
}
