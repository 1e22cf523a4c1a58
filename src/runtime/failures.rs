//! The runtime's status, and the errors that fail a request, prevent the runtime from starting or force it to stop.

use std::error::Error;
use std::fmt;
use std::path::PathBuf;

use streamkeeper_base::types::{ClusterId, ErrorCode};
use streamkeeper_storage::journal::JournalError;
use streamkeeper_storage::store::StoreError;

use super::disk_space::LowDiskSpace;

/// The runtime's lifecycle state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Status {
    /// Loaded and serving requests.
    Serving,
    /// Shut down gracefully.
    Stopped,
    /// A write failed or one of the runtime's tasks panicked, and the process must exit with an error.
    Failed(Failure),
}

/// A description of the fatal error that stopped the runtime, usually a failed write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure(String);

impl Failure {
    pub(super) fn panicked(task: &str) -> Self {
        Self(format!("internal error: the {task} panicked; please report this bug"))
    }

    pub fn logs(error: impl fmt::Display) -> Self {
        Self(format!("partition logs: {error}"))
    }

    pub(super) fn data_dir(error: &StoreError) -> Self {
        Self(format!("data directory: {error}"))
    }

    pub(super) fn store(error: &StoreError) -> Self {
        Self(format!("KV store: {error}"))
    }
}

impl From<JournalError> for Failure {
    fn from(error: JournalError) -> Self {
        Self(format!("journal: {error}"))
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.0)
    }
}

/// The reason an input got no reply from its state machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unavailable {
    /// The broker is stopping, or the soft state of the caller's group was rebuilt. The client should rediscover the
    /// coordinator.
    #[error("the server is stopping")]
    Stopping,
    /// A write failed or one of the runtime's tasks panicked, and the broker is about to exit.
    #[error("a write to the data directory failed")]
    Failed,
    /// The input would grow the data while the disk is nearly full. The client should retry later.
    #[error("{0}")]
    LowDiskSpace(LowDiskSpace),
    /// The request's changes exceed the limit on the size of a decision. The error code depends on the API.
    #[error("the request changes too much at once; split it into smaller requests, or use shorter names")]
    TooLarge(ErrorCode),
    /// The request was processed, but there is no memory for its response. The client should retry.
    #[error("too many large responses are waiting to be sent; retry, or raise memory.budget.bytes")]
    NoMemory,
    /// A bug in the broker: a state machine panicked, or its reply does not belong to the input.
    #[error("internal error; see the broker log")]
    Panicked,
}

impl Unavailable {
    /// Logs a reply that does not belong to its input, and returns the error for the caller. The reply's contents are
    /// left out because they may be a client's data.
    #[cold]
    pub fn unexpected_reply(expected: &str) -> Self {
        tracing::error!(expected, "a state machine sent a reply of the wrong type");
        Self::Panicked
    }

    /// The error code for a request that reads or writes partition data.
    pub fn partition_error_code(self) -> ErrorCode {
        match self {
            Self::Stopping | Self::NoMemory => ErrorCode::NotLeaderOrFollower,
            Self::Failed | Self::LowDiskSpace(_) => ErrorCode::KafkaStorageError,
            Self::TooLarge(error) => error,
            Self::Panicked => ErrorCode::UnknownServerError,
        }
    }

    /// The error code for a request to a coordinator.
    pub fn coordinator_error_code(self) -> ErrorCode {
        match self {
            Self::Stopping => ErrorCode::NotCoordinator,
            Self::Failed => ErrorCode::CoordinatorNotAvailable,
            // On this code, clients back off and retry without rediscovering the coordinator.
            Self::LowDiskSpace(_) | Self::NoMemory => ErrorCode::CoordinatorLoadInProgress,
            Self::TooLarge(error) => error,
            Self::Panicked => ErrorCode::UnknownServerError,
        }
    }
}

/// An error opening a data directory. The message says what is wrong, where, and how to fix it.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct OpenError(pub(super) OpenFailure);

#[derive(Debug, thiserror::Error)]
pub(super) enum OpenFailure {
    /// An error in the directory itself or in its KV store.
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// An error of the extension.
    #[error(transparent)]
    Other(Box<dyn Error + Send + Sync>),
    /// `cluster.id` names another cluster than the data directory's.
    #[error(
        "cluster.id is {configured}, but the data in {} belongs to cluster {stored}. Use the right data directory, set \
         cluster.id (CLUSTER_ID) to {stored}, or remove the setting",
        dir.display()
    )]
    OtherCluster { dir: PathBuf, stored: ClusterId, configured: String },
}

impl OpenError {
    #[doc(hidden)]
    pub fn other(error: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self(OpenFailure::Other(error.into()))
    }

    /// The path at which an I/O operation of the KV store failed.
    #[doc(hidden)]
    pub fn store_path(&self) -> Option<&PathBuf> {
        if let OpenFailure::Store(StoreError::Io { path, .. }) = &self.0 { Some(path) } else { None }
    }
}

impl<E: Into<OpenFailure>> From<E> for OpenError {
    fn from(error: E) -> Self {
        Self(error.into())
    }
}
