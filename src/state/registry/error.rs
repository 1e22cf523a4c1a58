//! The registry's errors. The codes, and the start of the messages that clients match, are those of Confluent's API.

use std::fmt::Display;

/// An error response. The first three digits of `error_code` are the HTTP status.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, thiserror::Error)]
#[error("{message}")]
pub(crate) struct RegistryError {
    pub(crate) error_code: u16,
    pub(crate) message: String,
}

impl RegistryError {
    pub(crate) fn new(error_code: u16, message: impl Into<String>) -> Self {
        Self { error_code, message: message.into() }
    }

    pub(crate) fn subject_not_found(subject: &str) -> Self {
        Self::new(40401, format!("Subject '{subject}' not found."))
    }

    pub(crate) fn version_not_found(version: impl Display) -> Self {
        Self::new(40402, format!("Version {version} not found."))
    }

    pub(crate) fn schema_not_found(key: impl Display) -> Self {
        Self::new(40403, format!("Schema {key} not found"))
    }

    pub(crate) fn no_such_schema() -> Self {
        Self::new(40403, "Schema not found")
    }

    pub(crate) fn invalid_schema(reason: impl Display) -> Self {
        Self::new(42201, format!("Invalid schema: {reason}"))
    }

    pub(crate) fn not_permitted(message: impl Into<String>) -> Self {
        Self::new(42205, message)
    }

    pub(crate) fn too_large(message: impl Into<String>) -> Self {
        Self::new(42209, message)
    }
}
