//! The files that remember when the last complete backup began, and whether a later one has failed.

use std::io;
use std::path::Path;

use super::files::{read_time, replace_file};
use crate::storage::disk::{Disk, private};
use crate::types::TimestampMs;

pub(super) const TIME_FILE: &str = "LAST_BACKUP";
/// Exists from the start of a backup until one completes, so that a crash counts as a failure.
const INCOMPLETE_FILE: &str = "BACKUP_INCOMPLETE";

/// The time at which the last complete backup began. `None` if there has been none, or if the file is unreadable.
pub(crate) fn read(data_dir: &Path) -> Option<TimestampMs> {
    read_time(&data_dir.join(TIME_FILE))
}

/// Whether a backup has started since the last complete one.
pub(crate) fn is_incomplete(data_dir: &Path) -> bool {
    data_dir.join(INCOMPLETE_FILE).exists()
}

pub(crate) fn write_incomplete(data_dir: &Path) -> io::Result<()> {
    private::options().append(true).create(true).open(data_dir.join(INCOMPLETE_FILE))?;
    Ok(())
}

/// Records a complete backup. Only one thread may call this at a time.
pub(crate) fn write(disk: &dyn Disk, data_dir: &Path, began: TimestampMs) -> io::Result<()> {
    if is_incomplete(data_dir) {
        disk.remove_file(&data_dir.join(INCOMPLETE_FILE))?;
    }
    replace_file(disk, &data_dir.join(TIME_FILE), format!("{}\n", began.0).as_bytes())
}
