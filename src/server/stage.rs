//! How far a server is. A test may have it begin anew, so there may be several machines one after the other.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::metrics::Metrics;
use crate::runtime::{Handle, Loaded, Status};

/// How far a server is.
#[derive(Clone)]
pub(crate) enum Stage {
    /// The data directory is being loaded.
    Loading,
    /// A gateway that is not the active one.
    Waiting(Arc<Metrics>),
    /// There is a machine, be it that it has failed.
    Running(Running),
    /// It could not be loaded again, for this reason.
    Ended(String),
}

/// A machine that was loaded.
#[derive(Clone)]
pub(crate) struct Running {
    pub(crate) handle: Handle,
    pub(crate) metrics: Arc<Metrics>,
    /// What the load found.
    pub(crate) loaded: Loaded,
    /// How long the start took.
    pub(crate) ready_after: Duration,
    /// Where its data are.
    pub(crate) data_dir: PathBuf,
}

impl Stage {
    /// The machine, if there is one.
    pub(crate) fn running(&self) -> Option<&Running> {
        match self {
            Self::Running(running) => Some(running),
            Self::Loading | Self::Waiting(_) | Self::Ended(_) => None,
        }
    }

    /// Why the server can no longer work, if that is so.
    pub(crate) fn failure(&self) -> Option<String> {
        match self {
            Self::Loading | Self::Waiting(_) => None,
            Self::Running(running) => match &*running.handle.status().borrow() {
                Status::Failed(failure) => Some(failure.to_string()),
                Status::Serving | Status::Stopped => None,
            },
            Self::Ended(why) => Some(why.clone()),
        }
    }
}
