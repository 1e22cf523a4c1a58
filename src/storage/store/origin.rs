//! The origin file, by which a startup recognizes a copy of a data directory.
//!
//! The file holds its own [identity](streamkeeper_platform::system::file_identity) and that of the journal's sync marker. A copy of
//! a file has another identity. Every startup replaces the file, so an older one that is written over it in place does
//! not match either.

use std::io;
use std::path::Path;

use super::{SideFile, StoreError};
use crate::disk::Disk;

/// Whether the data directory, or its journal, has been copied or replaced since the last startup.
///
/// An operator who discards a corrupt journal's entries also removes its `sync_marker`, which counts as a replacement.
pub fn is_copy(data_dir: &Path, sync_marker: &Path) -> Result<bool, StoreError> {
    let Some(stored) = SideFile::ORIGIN.read(data_dir)? else { return Ok(false) };
    let path = SideFile::ORIGIN.path(data_dir);
    match identities(&path, sync_marker) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(true),
        current => Ok(current.map_err(StoreError::io("read", &path))?.as_bytes() != stored),
    }
}

/// Marks the data directory as the original, durably. The journal must have been synced.
pub fn renew(disk: &dyn Disk, data_dir: &Path, sync_marker: &Path) -> Result<(), StoreError> {
    let write = || {
        // A sync marker that a power loss removes would look like a rollback.
        disk.sync_dir(sync_marker.parent().unwrap_or(data_dir))?;
        SideFile::ORIGIN.replace_with(disk, data_dir, |new_path| identities(new_path, sync_marker))?;
        disk.sync_dir(data_dir)
    };
    write().map_err(StoreError::io("write", &SideFile::ORIGIN.path(data_dir)))
}

fn identities(file: &Path, sync_marker: &Path) -> io::Result<String> {
    let own = streamkeeper_platform::system::file_identity(file)?;
    let sync_marker = streamkeeper_platform::system::file_identity(sync_marker)?;
    Ok(format!("{own} {sync_marker}\n"))
}
