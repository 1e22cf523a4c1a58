//! [`Runtime::load`] in two steps, between which a broker can reject the data before the startup has changed it.

use std::sync::Arc;

use streamkeeper_base::config::Config;
use streamkeeper_base::types::{AccessImage, MetadataImage};
use streamkeeper_storage::disk::Disk;
use streamkeeper_storage::store::{origin, retention_hold};

use super::loader::{self, OpenedDataDir};
use crate::maintenance::holds::Holds;
use crate::{LoadedRuntime, OpenError, Options, Runtime, backup, volume_of};

/// The recovered state of a data directory that has no trace of this startup yet.
pub struct OpenedRuntime {
    opened: OpenedDataDir,
    options: Options,
    disk: Arc<dyn Disk>,
}

impl Runtime {
    /// Recovers every acknowledged change. Blocks.
    pub fn open(mut options: Options) -> Result<OpenedRuntime, OpenError> {
        let disk: Arc<dyn Disk> = Arc::new(options.durability.disk());
        if let Some(volume) = volume_of(&*disk, &options.data_dir) {
            Arc::make_mut(&mut options.config).fit_to_volume(volume.total_bytes);
        }
        backup::keep_retention(&mut options)?;
        Ok(OpenedRuntime { opened: loader::load(&options, Arc::clone(&disk))?, options, disk })
    }
}

impl OpenedRuntime {
    pub fn config(&self) -> Arc<Config> {
        Arc::clone(&self.options.config)
    }

    pub fn image(&self) -> Arc<MetadataImage> {
        Arc::clone(self.opened.recovered.engine.image())
    }

    pub fn access(&self) -> Arc<AccessImage> {
        Arc::clone(self.opened.recovered.engine.access())
    }

    /// Ends the startup, and empties the data directory if the startup has initialized it. Blocks.
    pub fn reject(self) {
        let OpenedDataDir { dir, recovered } = self.opened;
        drop(recovered);
        if dir.is_new() {
            dir.discard();
        }
    }

    /// Makes the startup's first writes. Blocks.
    pub fn accept(self) -> Result<LoadedRuntime, OpenError> {
        let Self { mut opened, mut options, disk } = self;
        opened.recovered.check_for_copy(&options)?;
        opened.recovered.prepare_to_serve(&mut options)?;
        let holds = Holds::load(&options, opened.recovered.engine.image());
        // The broker must start on a full disk. The renewal syncs the directory.
        let _ = retention_hold::write(&*disk, &options.data_dir, &holds.to_stored());
        origin::renew(&*disk, &options.data_dir, opened.recovered.journal.sync_marker_path())?;
        Ok(LoadedRuntime { opened, options, disk, holds, keeps_history: true })
    }
}
