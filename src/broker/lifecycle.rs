//! The lifecycle state of a server. Tests can restart or reset a server, so it may run several runtimes in succession.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use streamkeeper_client::Admin;
use streamkeeper_node::metrics::Metrics;
use streamkeeper_node::{Handle, Loaded, Status};

use super::spool::Spool;

/// The lifecycle state of a server.
#[derive(Clone)]
pub enum ServerState {
    /// The data directory is being loaded.
    Loading,
    /// A gateway on standby.
    Standby(Arc<Metrics>),
    /// A runtime is loaded, although it may since have failed.
    Running(Running),
    /// Reloading the runtime failed for this reason.
    ReloadFailed(String),
}

/// A loaded runtime.
#[derive(Clone)]
pub struct Running {
    pub handle: Handle,
    pub metrics: Arc<Metrics>,
    pub spool: Arc<Spool>,
    /// What was loaded from the data directory.
    pub loaded: Loaded,
    /// How long startup took.
    pub ready_after: Duration,
    pub data_dir: PathBuf,
    /// The address that the first listener advertises to Kafka clients.
    pub bootstrap: Arc<str>,
    /// In a gateway, a template for clients of the upstream cluster.
    pub upstream: Option<Arc<Admin>>,
}

impl ServerState {
    /// The loaded runtime, if there is one.
    pub fn running(&self) -> Option<&Running> {
        match self {
            Self::Running(running) => Some(running),
            Self::Loading | Self::Standby(_) | Self::ReloadFailed(_) => None,
        }
    }

    /// The reason why the server has failed, if it has.
    pub fn failure(&self) -> Option<String> {
        match self {
            Self::Loading | Self::Standby(_) => None,
            Self::Running(running) => match &*running.handle.status().borrow() {
                Status::Failed(failure) => Some(failure.to_string()),
                Status::Serving | Status::Stopped => None,
            },
            Self::ReloadFailed(reason) => Some(reason.clone()),
        }
    }
}
