//! The file with the initial topics and users of earlier startups, by which a startup recognizes an edited option.

use std::path::Path;
use std::{fs, io};

use super::files::replace_file;
use crate::disk::Disk;

pub(super) const FILE_NAME: &str = "INITIAL_OPTIONS";

/// Returns `None` if the file is missing or unreadable. The earlier options are then unknown.
pub fn read(data_dir: &Path) -> Option<String> {
    fs::read_to_string(data_dir.join(FILE_NAME)).ok()
}

/// Replaces the file atomically and durably.
pub fn write(disk: &dyn Disk, data_dir: &Path, contents: &[u8]) -> io::Result<()> {
    replace_file(disk, &data_dir.join(FILE_NAME), contents)?;
    disk.sync_dir(data_dir)
}
