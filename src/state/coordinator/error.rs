//! The error type of group requests.

use std::fmt;

use streamkeeper_base::types::ErrorCode;

/// An error code for the client, usually with a human-readable message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) struct GroupError {
    pub(crate) code: ErrorCode,
    /// Sent to the client if the response has an error message field.
    pub(crate) message: Option<String>,
}

impl GroupError {
    /// Creates an error with a message.
    pub(crate) fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: Some(message.into()) }
    }

    /// The `INVALID_REQUEST` error.
    pub(super) fn invalid_request(message: impl Into<String>) -> Self {
        Self::new(ErrorCode::InvalidRequest, message)
    }

    /// The error for a group that does not exist.
    pub(super) fn group_not_found(group_id: &str) -> Self {
        Self::new(ErrorCode::GroupIdNotFound, format!("Group {group_id} not found."))
    }

    /// The error for a group that exists, but is not of the type that the request is for.
    pub(super) fn wrong_group_type(group_id: &str, expected_type: &str) -> Self {
        Self::new(ErrorCode::GroupIdNotFound, format!("Group {group_id} is not a {expected_type} group."))
    }
}

impl From<ErrorCode> for GroupError {
    /// Creates an error without a message.
    fn from(code: ErrorCode) -> Self {
        Self { code, message: None }
    }
}

impl fmt::Display for GroupError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.message {
            Some(message) => write!(out, "{}: {message}", self.code.name()),
            None => out.write_str(self.code.name()),
        }
    }
}
