//! The errors of `serve`.

use streamkeeper_base::config::ConfigError;
use streamkeeper_coordinator::{ServerFailed, StartError};
use streamkeeper_node::Durability;

/// The reason the broker failed to start or had to exit.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ServeError {
    #[error("cannot read {path}: {error}")]
    File { path: String, error: std::io::Error },
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Start(#[from] StartError),
    #[error("cannot start: {0}")]
    System(std::io::Error),
    #[error("{0}. The server has stopped. {outlook}; restart the server", outlook = .1.after_failure())]
    Failed(ServerFailed, Durability),
}
