//! Removes the data from a data directory, before a replacement or after an interrupted one.

use std::io;
use std::path::Path;

use super::{SideFile, StoreError};

/// The file that exists while a replacement is in progress.
pub(super) const MARKER: &str = "REPLACING";
/// The subdirectories that hold data.
pub(super) const DATA_SUBDIRS: [&str; 4] = ["journal", "state", "state-copy", "logs"];

/// Empties the directory if a replacement was interrupted.
pub(super) fn recover(path: &Path) -> Result<(), StoreError> {
    let marker = path.join(MARKER);
    if marker.try_exists().map_err(StoreError::io("check for", &marker))? {
        remove_data(path)?;
        streamkeeper_platform::fs::remove_file(&marker).map_err(StoreError::io("remove", &marker))?;
    }
    Ok(())
}

pub(super) fn remove_data(path: &Path) -> Result<(), StoreError> {
    for dir in DATA_SUBDIRS.map(|name| path.join(name)) {
        ignore_not_found(streamkeeper_platform::fs::remove_dir_all(&dir), &dir)?;
    }
    for file in [SideFile::LOSS_MARKER, SideFile::ORIGIN, SideFile::RETENTION_HOLD].map(|file| file.path(path)) {
        ignore_not_found(streamkeeper_platform::fs::remove_file(&file), &file)?;
    }
    Ok(())
}

pub(super) fn ignore_not_found(removed: io::Result<()>, path: &Path) -> Result<(), StoreError> {
    match removed {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(StoreError::io("remove", path)),
    }
}
