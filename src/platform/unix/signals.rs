//! The requests to stop that a process receives from its terminal or from other processes.

pub(crate) use tokio::signal::unix::{Signal, SignalKind, signal};

/// Whether this process ignores SIGHUP, as under `nohup`. `None` if that is unknown.
pub(crate) fn is_hangup_ignored() -> Option<bool> {
    super::system::is_hangup_ignored()
}
