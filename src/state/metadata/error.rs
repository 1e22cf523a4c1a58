//! The error type for metadata requests.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::{StrBytes, shortened};

use super::PARTITIONS_PER_REQUEST_MAX;

/// A protocol error code with an optional message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}: {}", code.name(), message.as_deref().unwrap_or(""))]
pub struct MetadataError {
    pub code: ErrorCode,
    /// Uses Kafka's wording where Kafka has a message. Kafka sends none for some codes.
    pub message: Option<String>,
}

impl MetadataError {
    /// Creates an error with a message, truncating long messages.
    pub(crate) fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: Some(shortened(message.into())) }
    }

    /// Creates an error without a message.
    pub(crate) fn from_code(code: ErrorCode) -> Self {
        Self { code, message: None }
    }

    pub(super) fn invalid_request(message: impl Into<String>) -> Self {
        Self::new(ErrorCode::InvalidRequest, message)
    }

    pub(super) fn invalid_config(message: impl Into<String>) -> Self {
        Self::new(ErrorCode::InvalidConfig, message)
    }

    /// The error for item `index` of a request with too many items. Only the first item gets a message, so that the
    /// response is not much larger than the request.
    pub(crate) fn too_many_items(index: usize) -> Self {
        let message = (index == 0).then(|| "Unable to perform excessively large batch operation.".to_owned());
        Self { code: ErrorCode::PolicyViolation, message }
    }

    /// The error for a request that creates too many partitions. `what` is the noun in Kafka's message.
    pub(super) fn too_many_partitions(what: &str) -> Self {
        let message =
            format!("Excessively large number of {what} per request. The limit is {PARTITIONS_PER_REQUEST_MAX}.");
        Self::new(ErrorCode::PolicyViolation, message)
    }

    /// The message as a protocol string.
    pub(crate) fn wire_message(&self) -> Option<StrBytes> {
        self.message.as_deref().map(StrBytes::from)
    }
}
