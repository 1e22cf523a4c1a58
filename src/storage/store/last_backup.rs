//! The files that remember when the last complete backup began, and whether a later one has failed.

use std::io;
use std::path::Path;

use streamkeeper_base::types::TimestampMs;

use super::files::{read_time, replace_file};
use crate::disk::{Disk, private};

pub(super) const TIME_FILE: &str = "LAST_BACKUP";
/// Exists from the start of a backup until one completes, so that a crash counts as a failure.
const INCOMPLETE_FILE: &str = "BACKUP_INCOMPLETE";

/// The time at which the last complete backup began. `None` if there has been none, or if the file is unreadable.
pub fn read(data_dir: &Path) -> Option<TimestampMs> {
    read_time(&data_dir.join(TIME_FILE))
}

/// Whether a backup has started since the last complete one.
pub fn is_incomplete(data_dir: &Path) -> bool {
    data_dir.join(INCOMPLETE_FILE).exists()
}

pub fn write_incomplete(data_dir: &Path) -> io::Result<()> {
    private::options().append(true).create(true).open(data_dir.join(INCOMPLETE_FILE))?;
    Ok(())
}

/// Records a complete backup. Only one thread may call this at a time.
pub fn write(disk: &dyn Disk, data_dir: &Path, began: TimestampMs) -> io::Result<()> {
    let time_file = data_dir.join(TIME_FILE);
    let written = replace_file(disk, &time_file, format!("{}\n", began.0).as_bytes());
    // One of the files must remain even on a full disk. Otherwise a restart would turn the backup alerts off.
    if time_file.exists() && is_incomplete(data_dir) {
        disk.remove_file(&data_dir.join(INCOMPLETE_FILE))?;
    }
    written
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::RealDisk;

    #[test]
    fn first_backup_stays_incomplete_if_its_time_cannot_be_written() {
        let dir = tempfile::tempdir().unwrap();
        write_incomplete(dir.path()).unwrap();
        std::fs::create_dir(dir.path().join("LAST_BACKUP.new")).unwrap();
        write(&RealDisk::new(), dir.path(), TimestampMs(1)).unwrap_err();
        assert!(is_incomplete(dir.path()));
    }
}
