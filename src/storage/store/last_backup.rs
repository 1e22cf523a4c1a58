//! The file that remembers when the last complete backup began. Only a metric depends on it.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

use crate::storage::disk::private;
use crate::types::TimestampMs;

const FILE_NAME: &str = "LAST_BACKUP";

/// Returns `None` if there has been no backup, or if the file is unreadable.
pub(crate) fn read(data_dir: &Path) -> Option<TimestampMs> {
    let mut text = String::new();
    File::open(data_dir.join(FILE_NAME)).ok()?.take(32).read_to_string(&mut text).ok()?;
    text.trim().parse().ok().map(TimestampMs)
}

/// Replaces the file atomically. Only one thread may call this at a time.
pub(crate) fn write(data_dir: &Path, began: TimestampMs) -> io::Result<()> {
    let path = data_dir.join(FILE_NAME);
    let new_path = path.with_extension("new");
    let mut file = private::create_file(&new_path)?;
    writeln!(file, "{}", began.0)?;
    file.sync_data()?;
    crate::platform::fs::rename(&new_path, &path)
}
