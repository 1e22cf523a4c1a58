//! Operations on the small files of a data directory, such as `FORMAT` and `LAST_BACKUP`.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use streamkeeper_base::types::TimestampMs;

use super::StoreError;
use crate::disk::{Disk, OpenMode};

/// Replaces a file atomically, through a temporary file with the extension `new`. The directory is not synced.
pub(super) fn replace_file(disk: &dyn Disk, path: &Path, contents: &[u8]) -> io::Result<()> {
    replace_file_with(disk, path, |_| Ok(contents))
}

/// Like [`replace_file`], for contents that depend on the new file. `contents` gets its temporary path.
pub(super) fn replace_file_with<C: AsRef<[u8]>>(
    disk: &dyn Disk,
    path: &Path,
    contents: impl FnOnce(&Path) -> io::Result<C>,
) -> io::Result<()> {
    let new_path = path.with_extension("new");
    if disk.exists(&new_path)? {
        disk.remove_file(&new_path)?;
    }
    let file = disk.open(&new_path, OpenMode::CreateNew)?;
    file.write_all_at(contents(&new_path)?.as_ref(), 0)?;
    file.sync_data()?;
    disk.rename(&new_path, path)
}

/// Reads a file that holds a time in decimal Unix milliseconds. Returns `None` if it is missing, empty or unreadable.
pub(super) fn read_time(path: &Path) -> Option<TimestampMs> {
    let mut text = String::new();
    let file = File::open(path).ok()?;
    file.take(32).read_to_string(&mut text).ok()?;
    text.trim().parse().ok().map(TimestampMs)
}

/// Makes a directory's entries durable.
pub(super) fn sync_dir(dir: &Path) -> Result<(), StoreError> {
    streamkeeper_platform::fs::sync_dir(dir).map_err(StoreError::io("sync", dir))
}
