//! The location of a server's data: a user-supplied directory or a temporary one.

use std::path::{Path, PathBuf};

use streamkeeper_base::config::Config;
use streamkeeper_coordinator::StartError;
use streamkeeper_node::{Durability, OpenError};
use streamkeeper_storage::store::DataDir;

use super::ephemeral::EphemeralDir;

#[derive(Debug)]
pub(super) enum DataLocation {
    Persistent(PathBuf),
    Temporary(EphemeralDir),
}

impl DataLocation {
    /// Uses `dir`, or creates a temporary directory if it is `None`.
    pub(super) fn new(dir: Option<&Path>) -> Result<Self, StartError> {
        Ok(match dir {
            Some(dir) => Self::Persistent(dir.to_owned()),
            None => Self::Temporary(EphemeralDir::create()?),
        })
    }

    pub(super) fn path(&self) -> &Path {
        match self {
            Self::Persistent(path) => path,
            Self::Temporary(dir) => dir.path(),
        }
    }

    pub(super) fn durability(&self, config: &Config) -> Durability {
        match self {
            Self::Persistent(_) => Durability::configured(config),
            Self::Temporary(_) => Durability::Ephemeral,
        }
    }

    pub(super) fn is_temporary(&self) -> bool {
        matches!(self, Self::Temporary(_))
    }

    /// Returns a directory with the same cluster id that holds a copy of `data`, or no data if that is `None`. Blocks.
    ///
    /// For a temporary location this creates a new directory, so it is safe to call while the old one is in use. A
    /// persistent directory is replaced in place and must not be open.
    pub(super) fn recreate(&self, data: Option<&Path>) -> Result<Self, StartError> {
        Ok(match self {
            Self::Temporary(dir) => Self::Temporary(dir.create_sibling(data)?),
            Self::Persistent(path) => {
                let should_sync = true;
                DataDir::replace(path, data, should_sync).map_err(OpenError::from)?;
                Self::Persistent(path.clone())
            }
        })
    }
}
