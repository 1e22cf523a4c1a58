//! The reasons for which a connection closes, during authentication or after it.

use streamkeeper_platform::net::is_closed_by_peer;
use streamkeeper_protocol::{ApiKey, WireError};

use super::frames::FrameError;

/// Why a connection was closed.
#[derive(Debug, thiserror::Error)]
pub(super) enum CloseReason {
    #[error("the client closed it")]
    Closed,
    #[error("{0}")]
    Io(#[from] std::io::Error),
    #[error("{0}")]
    Frame(#[from] FrameError),
    #[error("{0}")]
    Wire(#[from] WireError),
    #[error("it was idle for too long")]
    Idle,
    #[error("a frame did not arrive in time")]
    FrameTimeout,
    #[error("the client is not reading its responses")]
    NotReading,
    #[error("a {} request needs more than the {max} bytes that the process's memory limit allows", api.name())]
    OutOfMemory { api: ApiKey, max: usize },
    #[error("{0}")]
    Rejected(&'static str),
    /// The client did not complete the TLS handshake or the initial SASL authentication.
    #[error("{0}")]
    Unauthenticated(String),
    #[error("the server is stopping")]
    Stopping,
    #[error("it was closed by test control")]
    ClosedByTest,
}

impl CloseReason {
    pub(super) fn is_by_client(&self) -> bool {
        matches!(self, Self::Closed) || matches!(self, Self::Io(error) if is_closed_by_peer(error))
    }
}
