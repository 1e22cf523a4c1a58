//! Creates files and directories that only their owner can access, whatever the umask. This matters because the stored
//! data includes records, credentials, and dynamic configs with passwords. On Windows, new files and directories
//! inherit the permissions of their parent directory instead.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use streamkeeper_platform::permissions::{private_dir, private_temp_dir};
pub use streamkeeper_platform::permissions::{private_file as options, restrict};
use tempfile::TempDir;

pub(crate) fn create_dir(path: &Path) -> io::Result<()> {
    private_dir().create(path)
}

/// Creates a private directory and any missing parents, which are private too.
pub fn create_dir_all(path: &Path) -> io::Result<()> {
    private_dir().recursive(true).create(path)
}

pub fn temp_dir(parent: &Path, prefix: &str) -> io::Result<TempDir> {
    private_temp_dir().prefix(prefix).tempdir_in(parent)
}

/// Like `File::create`, but a newly created file is private.
pub fn create_file(path: &Path) -> io::Result<File> {
    streamkeeper_platform::fs::open(options().write(true).create(true).truncate(true), path)
}

/// [`restrict`] for each entry of a directory.
pub(crate) fn restrict_entries(dir: &Path) {
    let Ok(entries) = fs::read_dir(dir) else { return };
    for entry in entries.flatten() {
        restrict(&entry.path());
    }
}
