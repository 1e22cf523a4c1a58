//! The registry's errors. The codes are those of Confluent's API. Clients match the start of some messages, so those
//! messages start as Confluent's do.

use std::fmt::Display;

const SUBJECT_NOT_FOUND: u16 = 40401;
const VERSION_NOT_FOUND: u16 = 40402;
pub const SCHEMA_NOT_FOUND: u16 = 40403;
pub(super) const SUBJECT_SOFT_DELETED: u16 = 40404;
pub(super) const SUBJECT_NOT_SOFT_DELETED: u16 = 40405;
pub(super) const VERSION_SOFT_DELETED: u16 = 40406;
pub(super) const VERSION_NOT_SOFT_DELETED: u16 = 40407;
pub const INVALID_SCHEMA: u16 = 42201;
const OPERATION_NOT_PERMITTED: u16 = 42205;
pub(super) const REFERENCE_EXISTS: u16 = 42206;
const TOO_LARGE: u16 = 42209;

/// An error response. The first three digits of `error_code` are the HTTP status.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, thiserror::Error)]
#[error("{message}")]
pub struct RegistryError {
    pub error_code: u16,
    pub message: String,
}

impl RegistryError {
    /// The error for a request that the broker's runtime has not completed.
    pub fn store(reason: impl std::fmt::Display) -> Self {
        const STORE_ERROR: u16 = 50001;
        Self::new(STORE_ERROR, format!("Error in the backend data store: {reason}"))
    }

    pub fn new(error_code: u16, message: impl Into<String>) -> Self {
        Self { error_code, message: message.into() }
    }

    pub(crate) fn subject_not_found(subject: &str) -> Self {
        Self::new(SUBJECT_NOT_FOUND, format!("Subject '{subject}' not found."))
    }

    pub fn version_not_found(version: impl Display) -> Self {
        Self::new(VERSION_NOT_FOUND, format!("Version {version} not found."))
    }

    pub fn schema_not_found(key: impl Display) -> Self {
        Self::new(SCHEMA_NOT_FOUND, format!("Schema {key} not found"))
    }

    pub fn no_such_schema() -> Self {
        Self::new(SCHEMA_NOT_FOUND, "Schema not found")
    }

    pub fn invalid_schema(reason: impl Display) -> Self {
        Self::new(INVALID_SCHEMA, format!("Invalid schema: {reason}"))
    }

    pub(crate) fn not_permitted(message: impl Into<String>) -> Self {
        Self::new(OPERATION_NOT_PERMITTED, message)
    }

    pub fn too_large(message: impl Into<String>) -> Self {
        Self::new(TOO_LARGE, message)
    }
}
