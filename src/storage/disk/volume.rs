//! Measures and reserves disk space.

use std::path::Path;
use std::{fs, io};

/// The size of a file system in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Volume {
    /// The total capacity.
    pub total_bytes: u64,
    /// The free space available to this process.
    pub usable_bytes: u64,
}

/// Queries the file system that contains `dir`.
pub fn volume(dir: &Path) -> io::Result<Volume> {
    streamkeeper_platform::fs::space(dir).map(|(total_bytes, usable_bytes)| Volume { total_bytes, usable_bytes })
}

/// Allocates disk space for the holes of `file` and for `bytes` more after its end, without changing its length or
/// contents. If the allocation fails for any reason but a full disk, such as missing support in the file system, only
/// checks that `bytes` are free in `dir`.
pub(crate) fn reserve(file: &fs::File, dir: &Path, bytes: u64) -> io::Result<()> {
    match streamkeeper_platform::system::allocate(file, bytes) {
        Err(error) if !super::is_out_of_space(&error) => check_free(dir, bytes),
        allocated => allocated,
    }
}

/// Fails like a write to a full disk if `dir` has less than `bytes` free. Succeeds if the free space is unknown.
pub(crate) fn check_free(dir: &Path, bytes: u64) -> io::Result<()> {
    match volume(dir) {
        Ok(volume) if volume.usable_bytes < bytes => {
            Err(io::Error::from_raw_os_error(streamkeeper_platform::fs::DISK_FULL))
        }
        Ok(_) | Err(_) => Ok(()),
    }
}

/// The total size in bytes of all files under `dir`. Files may be created or removed concurrently.
pub fn bytes_under(dir: &Path) -> io::Result<u64> {
    let mut bytes = 0u64;
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let metadata = match streamkeeper_platform::fs::entry_metadata(&entry) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            metadata => metadata?,
        };
        let entry_bytes = if metadata.is_dir() { bytes_under(&entry.path())? } else { metadata.len() };
        bytes = bytes.saturating_add(entry_bytes);
    }
    Ok(bytes)
}
