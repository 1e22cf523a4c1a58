//! The requests to stop that a process receives from its terminal or from other processes.

pub use tokio::signal::unix::{Signal, SignalKind, signal};

/// Whether this process ignores SIGHUP, as under `nohup`. `None` if that is unknown.
pub fn is_hangup_ignored() -> Option<bool> {
    super::system::is_hangup_ignored()
}
