//! A small file system interface that lets tests simulate power loss and I/O errors.
//!
//! The journal and the partition logs access the disk only through [`Disk`]. [`RealDisk`] implements it with the
//! operating system's files. Reads and writes take explicit positions and are not buffered. Changes are durable only
//! after `sync_data` or `sync_dir`.
//!
//! The `store` module bypasses this interface: sled opens its own files, and the `LOCK` file must be a real file to be
//! locked. `streamkeeper torture --mode power` tests `store` against power loss.

mod descriptors;
mod finding;
mod lock;
mod parallel;
pub mod private;
mod real;
mod retrying;
mod shell;
#[cfg(any(test, feature = "test-support"))]
pub mod sim;
mod stream;
mod volume;

use std::io;
use std::path::Path;
use std::sync::Arc;

pub use descriptors::DescriptorBudget;
pub use finding::{Finding, repair_command};
pub use lock::FileLock;
pub use parallel::sync_all;
pub use real::RealDisk;
pub use retrying::{RetryPolicy, RetryingDisk};
pub use shell::shell_path;
pub use stream::Stream;
pub use volume::{Volume, bytes_under, volume};
pub(crate) use volume::{check_free, reserve};

use streamkeeper_base::types::TimestampMs;
use streamkeeper_platform::fs::{DEVICE_FAILED, is_out_of_descriptors, is_unreadable};

/// [`DiskFile::begin_writeback`] is worth calling once this many bytes have been written.
pub const WRITEBACK_BYTES: u64 = 256 * 1024;

/// Whether a call failed because the disk is full or the user's disk quota is exceeded.
pub fn is_out_of_space(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Advice to append to the message of a disk error, or "" if there is none.
pub fn hint(error: &io::Error) -> &'static str {
    match error.kind() {
        _ if is_out_of_space(error) => "; free up space or inodes on that disk",
        io::ErrorKind::PermissionDenied => "; change its owner or permissions",
        io::ErrorKind::ReadOnlyFilesystem => "; remount that disk read-write",
        io::ErrorKind::ResourceBusy => "; close the program that uses it, or exclude it from virus scans",
        _ if is_out_of_descriptors(error) => "; raise the open file limit (ulimit -n)",
        _ if error.raw_os_error() == Some(DEVICE_FAILED) => {
            "; that disk is failing: copy unreadable files with ddrescue, because cp truncates them"
        }
        _ if is_unreadable(error) => "; the file system is corrupt: copy what is readable to another disk",
        _ => "",
    }
}

/// How to open a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// Opens an existing file read-only.
    Read,
    /// Opens an existing file for reading and writing.
    ReadWrite,
    /// Creates a file, and fails if it already exists.
    CreateNew,
}

/// An entry in a directory.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DirEntry {
    /// The name, without the directory.
    pub name: String,
    /// Whether it is a directory.
    pub is_dir: bool,
    /// The file's length in bytes; 0 for a directory.
    pub len: u64,
}

/// File system operations.
pub trait Disk: Send + Sync + 'static {
    /// Opens a file. A new file is durable only after its directory is synced.
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>>;
    /// Lists a directory, sorted by name. Entries may be created or removed concurrently.
    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>>;
    /// Whether a file or directory exists at `path`.
    fn exists(&self, path: &Path) -> io::Result<bool>;
    /// Creates a directory and any missing parents.
    fn create_dir_all(&self, dir: &Path) -> io::Result<()>;
    /// Renames a file or directory, replacing any file at `to`, which must not be open. On Windows, fails with
    /// `ResourceBusy` for a directory that contains an open file.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Removes a file. Open handles stay usable.
    fn remove_file(&self, path: &Path) -> io::Result<()>;
    /// Removes a directory and its contents. On Windows, may remove only the contents and fail with `ResourceBusy` if a
    /// file is open.
    fn remove_dir_all(&self, dir: &Path) -> io::Result<()>;
    /// Makes a directory's entries durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;
    /// The total and free space of the file system that contains `dir`.
    fn volume(&self, dir: &Path) -> io::Result<Volume>;
    /// Identifies the cache that holds the unsynced writes in `dir`. A power loss changes the id, and the death of a
    /// process does not. `None` if it is unknown.
    fn cache_id(&self, dir: &Path) -> Option<String>;
    /// How many files are worth syncing at the same time. The default of 1 keeps simulated disks deterministic.
    fn concurrent_syncs_max(&self) -> usize {
        1
    }
}

/// An open file.
pub trait DiskFile: Send + Sync {
    /// Fills `buffer` from `position`.
    fn read_exact_at(&self, buffer: &mut [u8], position: u64) -> io::Result<()>;
    /// Writes all of `bytes` at `position`, growing the file where needed.
    fn write_all_at(&self, bytes: &[u8], position: u64) -> io::Result<()>;
    /// The length in bytes.
    fn len(&self) -> io::Result<u64>;
    /// Truncates the file to `len` bytes, or extends it with zeros.
    fn set_len(&self, len: u64) -> io::Result<()>;
    /// Makes the file's contents and length durable. On Windows, the file must be open for writing.
    fn sync_data(&self) -> io::Result<()>;
    /// Asks the operating system to start flushing this range, without waiting and with no durability guarantee. The
    /// later sync then has little left to write, so it does not delay the journal's I/O for long.
    fn begin_writeback(&self, _position: u64, _len: u64) {}
    /// The modification time.
    fn modified(&self) -> io::Result<TimestampMs>;
    /// Sets the modification time.
    fn set_modified(&self, time: TimestampMs) -> io::Result<()>;
}
