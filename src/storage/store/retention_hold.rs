//! The file that makes a restored broker keep its expired records and offsets for a while.
//!
//! A restore creates the file empty, and the first startup writes the time at which the hold ends. The hold therefore
//! cannot expire before the directory is first used, and a restart does not extend it.

use std::io;
use std::path::Path;

use streamkeeper_base::types::TimestampMs;

use super::files::{read_time, replace_file};
use crate::disk::Disk;

pub const FILE_NAME: &str = "RETENTION_HOLD";
pub const HOURS: i64 = 24;
pub const DURATION_MS: i64 = HOURS * 3_600_000;

/// Creates the hold, durably.
pub fn create(disk: &dyn Disk, data_dir: &Path) -> io::Result<()> {
    replace_file(disk, &data_dir.join(FILE_NAME), b"")?;
    disk.sync_dir(data_dir)
}

/// Starts or continues the hold at a startup. Returns the time at which it ends, or `None` if there is no hold.
pub fn resume(disk: &dyn Disk, data_dir: &Path, now: TimestampMs) -> Option<TimestampMs> {
    let path = data_dir.join(FILE_NAME);
    if !path.exists() {
        return None;
    }

    let latest_end = now.plus_ms(DURATION_MS);
    // Ignore write errors, because a broker must start on a full disk. The next startup tries again.
    match read_time(&path) {
        Some(end) if end <= now => {
            let _ = disk.remove_file(&path);
            None
        }
        Some(end) if end <= latest_end => Some(end),
        // This is the first startup, or the clock has been set back.
        _ => {
            let _ = replace_file(disk, &path, format!("{}\n", latest_end.0).as_bytes());
            Some(latest_end)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::RealDisk;

    #[test]
    fn hold_runs_from_the_first_startup_and_is_not_extended_by_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let disk = RealDisk::without_sync();
        let end_hour =
            |hour: i64| resume(&disk, dir.path(), TimestampMs(hour * 3_600_000)).map(|end| end.0 / 3_600_000);
        assert_eq!(end_hour(0), None);
        create(&disk, dir.path()).unwrap();
        assert_eq!([100, 123].map(end_hour), [Some(124), Some(124)]);
        assert_eq!(end_hour(50), Some(74), "the clock was set back");
        assert_eq!([74, 50].map(end_hour), [None, None]);
    }
}
