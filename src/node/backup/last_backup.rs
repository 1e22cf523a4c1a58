//! The files that remember when the last complete backup began, and whether a later one has failed.

use std::io;
use std::path::Path;

use streamkeeper_base::types::TimestampMs;
use streamkeeper_storage::disk::{Disk, private};
use streamkeeper_storage::store::SideFile;

/// The time at which the last complete backup began. `None` if there has been none, or if the file is unreadable.
pub fn read(data_dir: &Path) -> Option<TimestampMs> {
    SideFile::LAST_BACKUP.text(data_dir)?.trim().parse().ok().map(TimestampMs)
}

/// Whether a backup has started since the last complete one.
pub(super) fn is_incomplete(data_dir: &Path) -> bool {
    SideFile::BACKUP_INCOMPLETE.exists(data_dir)
}

pub(super) fn write_incomplete(data_dir: &Path) -> io::Result<()> {
    private::options().append(true).create(true).open(SideFile::BACKUP_INCOMPLETE.path(data_dir))?;
    Ok(())
}

/// Records a complete backup. Only one thread may call this at a time.
pub fn write(disk: &dyn Disk, data_dir: &Path, began: TimestampMs) -> io::Result<()> {
    let written = SideFile::LAST_BACKUP.replace(disk, data_dir, format!("{}\n", began.0).as_bytes());
    // One of the files must remain even on a full disk. Otherwise a restart would turn the backup alerts off.
    if SideFile::LAST_BACKUP.exists(data_dir) && is_incomplete(data_dir) {
        disk.remove_file(&SideFile::BACKUP_INCOMPLETE.path(data_dir))?;
    }
    written
}

#[cfg(test)]
mod tests {
    use streamkeeper_storage::disk::RealDisk;

    use super::*;

    #[test]
    fn first_backup_stays_incomplete_if_its_time_cannot_be_written() {
        let dir = tempfile::tempdir().unwrap();
        write_incomplete(dir.path()).unwrap();
        std::fs::create_dir(dir.path().join("LAST_BACKUP.new")).unwrap();
        write(&RealDisk::new(), dir.path(), TimestampMs(1)).unwrap_err();
        assert!(is_incomplete(dir.path()));
    }
}
