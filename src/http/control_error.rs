//! The error of test control operations, in the Rust API and over HTTP.

use streamkeeper_coordinator::StartError;
use streamkeeper_node::Unavailable;

/// An error from a test control operation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ControlError {
    /// The target of the operation, such as a group, member or snapshot, does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The request is invalid.
    #[error("{0}")]
    Invalid(String),
    /// The broker failed to execute the operation.
    #[error("{0}")]
    Failed(String),
}

impl From<Unavailable> for ControlError {
    fn from(error: Unavailable) -> Self {
        Self::Failed(error.to_string())
    }
}

impl From<StartError> for ControlError {
    fn from(error: StartError) -> Self {
        Self::Failed(error.to_string())
    }
}
