//! Files and directories.
//!
//! On macOS, `fsync` leaves the data in the drive's cache. The standard library's `sync_all` and `sync_data` therefore
//! use `F_FULLFSYNC` there.

use std::fs::{self, DirEntry, File, Metadata, OpenOptions};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;

/// Whether a lock on a file keeps other handles from reading it.
pub const HAS_MANDATORY_LOCKS: bool = false;

/// The error code for a bad sector.
pub const DEVICE_FAILED: i32 = Errno::IO.raw_os_error();
pub const DISK_FULL: i32 = Errno::NOSPC.raw_os_error();
#[cfg(any(test, feature = "test-support"))]
pub const READ_ONLY: i32 = Errno::ROFS.raw_os_error();
pub const TOO_MANY_FILES: i32 = Errno::MFILE.raw_os_error();

/// Whether a file's sectors or metadata are corrupt. ext4 and XFS report the latter as `EBADMSG` or `EUCLEAN`.
pub fn is_unreadable(error: &io::Error) -> bool {
    match Errno::from_io_error(error) {
        Some(Errno::IO | Errno::BADMSG) => true,
        #[cfg(target_os = "linux")]
        Some(Errno::UCLEAN) => true,
        _ => false,
    }
}

/// Whether the process or the system has too many open files.
pub fn is_out_of_descriptors(error: &io::Error) -> bool {
    error.raw_os_error().is_some_and(|code| code == TOO_MANY_FILES || code == Errno::NFILE.raw_os_error())
}

pub fn open(options: &OpenOptions, path: &Path) -> io::Result<File> {
    options.open(path)
}

/// Fills `buffer` from `position`. The file's cursor is unspecified afterwards.
pub fn read_exact_at(file: &File, buffer: &mut [u8], position: u64) -> io::Result<()> {
    file.read_exact_at(buffer, position)
}

/// Writes all of `bytes` at `position`. The file's cursor is unspecified afterwards.
pub fn write_all_at(file: &File, bytes: &[u8], position: u64) -> io::Result<()> {
    file.write_all_at(bytes, position)
}

/// Makes the contents of a file durable, whichever handle wrote them.
pub fn sync_file(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// Makes a directory's entries durable.
pub fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

/// Syncs a file, with a plain `fsync` if the file system rejects `F_FULLFSYNC`, as SMB mounts on macOS do.
pub fn sync_as_supported(file: &File) -> io::Result<()> {
    match file.sync_data() {
        Err(error) if is_unsupported(&error) => Ok(rustix::fs::fsync(file)?),
        synced => synced,
    }
}

/// Syncs a directory. Succeeds without a sync if the file system does not support it, as on some SMB and FUSE mounts.
pub fn sync_dir_as_supported(dir: &Path) -> io::Result<()> {
    match sync_as_supported(&File::open(dir)?) {
        Err(error) if is_unsupported(&error) => Ok(()),
        synced => synced,
    }
}

fn is_unsupported(error: &io::Error) -> bool {
    let codes = [Errno::NOTSUP, Errno::OPNOTSUPP, Errno::NOTTY, Errno::INVAL, Errno::NOSYS];
    Errno::from_io_error(error).is_some_and(|code| codes.contains(&code))
}

/// Renames a file or directory, replacing any file at `to`.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)
}

/// Removes a file. Its name is free at once, and open handles stay usable.
pub fn remove_file(path: &Path) -> io::Result<()> {
    fs::remove_file(path)
}

pub fn remove_dir_all(dir: &Path) -> io::Result<()> {
    fs::remove_dir_all(dir)
}

pub fn copy(from: &Path, to: &Path) -> io::Result<u64> {
    fs::copy(from, to)
}

/// Reads a whole file, even if another handle has locked it.
#[cfg(any(test, feature = "test-support"))]
pub fn read_locked(path: &Path) -> io::Result<Vec<u8>> {
    fs::read(path)
}

/// The absolute path without symbolic links, for other programs to use.
pub fn canonicalize(path: &Path) -> io::Result<PathBuf> {
    fs::canonicalize(path)
}

/// The current metadata of a directory entry.
pub fn entry_metadata(entry: &DirEntry) -> io::Result<Metadata> {
    entry.metadata()
}

/// A value that changes when a file is written or replaced.
pub fn change_stamp(metadata: &Metadata) -> [u64; 4] {
    [metadata.ino(), metadata.len(), metadata.ctime().cast_unsigned(), metadata.ctime_nsec().cast_unsigned()]
}

/// The capacity of the file system that contains `dir`, and the free space available to this process, in bytes.
pub fn space(dir: &Path) -> io::Result<(u64, u64)> {
    let stats = rustix::fs::statvfs(dir)?;
    Ok((stats.f_blocks.saturating_mul(stats.f_frsize), stats.f_bavail.saturating_mul(stats.f_frsize)))
}

/// Standard output without the buffering of `io::stdout`.
pub fn stdout_file() -> io::Result<File> {
    io::stdout().as_fd().try_clone_to_owned().map(File::from)
}

pub fn stderr_file() -> io::Result<File> {
    io::stderr().as_fd().try_clone_to_owned().map(File::from)
}

/// The path that the decoded path of a `file:` URL stands for.
pub fn path_from_url(path: &str) -> PathBuf {
    path.into()
}

/// Marks a directory as in use, until it is dropped or the process exits.
#[derive(Debug)]
pub struct DirClaim(File);

impl DirClaim {
    pub fn new(dir: &Path) -> io::Result<Self> {
        let file = File::open(dir)?;
        file.lock()?;
        Ok(Self(file))
    }

    /// Returns `None` if `path` is claimed already, or is not a directory that this user owns.
    pub fn take_over(path: &Path) -> Option<Self> {
        // Anyone can create a named pipe in the system's temporary directory, and opening a pipe would block.
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let descriptor = rustix::fs::open(path, flags, Mode::empty()).ok()?;
        let file = File::from(descriptor);
        let metadata = file.metadata().ok()?;
        if !super::permissions::is_own(&metadata) {
            return None;
        }
        file.try_lock().ok()?;
        Some(Self(file))
    }
}

impl Drop for DirClaim {
    fn drop(&mut self) {
        // Closing is not enough while a child process shares the descriptor, between its `fork` and `exec`.
        let _ = self.0.unlock();
    }
}
