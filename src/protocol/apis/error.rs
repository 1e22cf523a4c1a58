//! Errors from decoding and encoding messages.

use super::ApiKey;

/// An error decoding or encoding a message. As in Kafka, it closes the connection.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum WireError {
    /// The API key is not supported.
    #[error("api key {0} is not supported")]
    UnknownApi(i16),
    /// The version is outside the supported range.
    #[error("{api:?} version {version} is not supported")]
    UnsupportedVersion {
        /// The API.
        api: ApiKey,
        /// The requested version.
        version: i16,
    },
    /// The bytes are not a valid message for this API and version.
    #[error("not a valid message: {0}")]
    Malformed(#[from] kafka_wire_core::DecodeError),
    /// The message has too many list elements and tagged fields, counted across all nesting levels.
    #[error("{message} has more than {max} list elements and tagged fields; split it into smaller requests")]
    TooManyElements {
        /// The name of the API or the embedded message.
        message: &'static str,
        /// The limit.
        max: usize,
    },
    /// The decoded message would exceed the per-message memory limit.
    #[error("{message} would take more than {max} bytes of memory when decoded; split it into smaller requests")]
    TooLargeDecoded {
        /// The name of the API or the embedded message.
        message: &'static str,
        /// The limit.
        max: usize,
    },
    /// The message combines very long strings with a large number of list elements.
    #[error(
        "{message} has names that are too long for its number of list elements; shorten them, or split the request"
    )]
    NamesTooLong {
        /// The name of the API or the embedded message.
        message: &'static str,
    },
    /// The message cannot be encoded in the requested version. For a response, this is a bug in the broker.
    #[error("the message cannot be encoded in this version: {0}")]
    Unrepresentable(#[from] kafka_wire_core::EncodeError),
}
