//! The options for starting a runtime, and the summary of what it loaded.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use streamkeeper_base::config::{self, Config};
use streamkeeper_base::types::random_seed;
use streamkeeper_platform::clock::Clock;
use streamkeeper_state::coordinator::Assignors;
use streamkeeper_storage::disk::RealDisk;
use streamkeeper_storage::store::StoreError;

use crate::metrics::Metrics;

/// When a change counts as durable and can be acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// After an fsync.
    Synced,
    /// Once it is written to the operating system. A power loss may lose the changes since the last checkpoint.
    Relaxed,
    /// Once it is written to the operating system. Nothing is ever synced, because the data is deleted at exit.
    Ephemeral,
}

impl Durability {
    /// The mode selected by the `durability` setting.
    pub fn configured(config: &Config) -> Self {
        match config.durability {
            config::Durability::Synced => Self::Synced,
            config::Durability::Relaxed => Self::Relaxed,
        }
    }

    /// The host's file system, with or without syncs.
    pub const fn disk(self) -> RealDisk {
        match self {
            Self::Synced | Self::Relaxed => RealDisk::new(),
            Self::Ephemeral => RealDisk::without_sync(),
        }
    }

    /// A sentence on what becomes of the data when a failed write stops the broker.
    pub const fn after_failure(self) -> &'static str {
        match self {
            Self::Synced => "Acknowledged data is safe unless stored files were lost or damaged",
            Self::Relaxed => "With durability=relaxed, changes since the last checkpoint may be lost",
            Self::Ephemeral => "The data of an ephemeral server is deleted",
        }
    }
}

/// The options for loading and starting a runtime.
#[derive(Clone)]
pub struct Options {
    pub data_dir: PathBuf,
    pub durability: Durability,
    pub config: Arc<Config>,
    pub clock: Clock,
    pub seed: u64,
    pub metrics: Arc<Metrics>,
    pub assignors: Assignors,
}

impl Options {
    /// The options for a command that loads a data directory without starting the runtime.
    pub fn offline(data_dir: &Path) -> Result<Self, StoreError> {
        Ok(Self {
            data_dir: data_dir.to_owned(),
            durability: Durability::Synced,
            config: Arc::new(Config::default()),
            clock: Clock::system(),
            seed: random_seed(),
            metrics: Arc::new(Metrics::new().map_err(|error| StoreError::Visitor(Box::new(error)))?),
            assignors: Assignors::default(),
        })
    }
}

/// A summary of the state loaded at startup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Loaded {
    /// The number of groups of all types.
    pub groups: usize,
    /// The number of keys in the KV store, including those that are only in the journal so far.
    pub records: usize,
}
