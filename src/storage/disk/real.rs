//! The `Disk` implementation backed by the operating system's file system.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use streamkeeper_base::types::TimestampMs;

use super::{DirEntry, Disk, DiskFile, OpenMode, Volume, private, volume};

/// The host's file system.
#[derive(Clone, Copy, Debug)]
pub struct RealDisk {
    syncs: Syncs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Syncs {
    Off,
    /// A sync flushes the drive's cache, or fails.
    Full,
    /// A sync is as strong as the file system supports.
    Supported,
}

impl RealDisk {
    /// A disk on which synced data survives a power loss.
    pub const fn new() -> Self {
        Self { syncs: Syncs::Full }
    }

    /// A disk on which syncs are no-ops, for temporary data that is deleted at exit.
    pub const fn without_sync() -> Self {
        Self { syncs: Syncs::Off }
    }

    /// A disk that may be a network mount with limited support for syncs, as the destination of a backup often is.
    pub const fn with_supported_syncs() -> Self {
        Self { syncs: Syncs::Supported }
    }
}

struct RealFile {
    file: File,
    syncs: Syncs,
}

/// The metadata of a link's target, which is the file that `open` reads. `None` if the link is dangling.
fn follow(link: &Path) -> io::Result<Option<fs::Metadata>> {
    match fs::metadata(link) {
        Ok(target) => Ok(Some(target)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        // Callers would take the error's own kind to describe the directory that is being listed.
        Err(error) => Err(io::Error::other(format!("cannot follow the link {}: {error}", link.display()))),
    }
}

impl Disk for RealDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        let mut options = private::options();
        options.read(true);
        match mode {
            OpenMode::Read => {}
            OpenMode::ReadWrite => {
                options.write(true);
            }
            OpenMode::CreateNew => {
                options.write(true).create_new(true);
            }
        }
        match streamkeeper_platform::fs::open(&options, path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && path.is_symlink() => {
                Err(io::Error::new(error.kind(), "it links to a missing file; bring that file back"))
            }
            file => Ok(Arc::new(RealFile { file: file?, syncs: self.syncs })),
        }
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        let mut entries = Vec::new();
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            let metadata = match streamkeeper_platform::fs::entry_metadata(&entry) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                // A dangling link is listed too, because its target may return.
                Ok(link) if link.is_symlink() => follow(&entry.path())?.unwrap_or(link),
                metadata => metadata?,
            };
            let is_dir = metadata.is_dir();
            let name = entry.file_name().to_string_lossy().into_owned();
            entries.push(DirEntry { name, is_dir, len: if is_dir { 0 } else { metadata.len() } });
        }
        entries.sort();
        Ok(entries)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        path.try_exists()
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        private::create_dir_all(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        streamkeeper_platform::fs::rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        streamkeeper_platform::fs::remove_file(path)
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        streamkeeper_platform::fs::remove_dir_all(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        match self.syncs {
            Syncs::Off => Ok(()),
            Syncs::Full => streamkeeper_platform::fs::sync_dir(dir),
            Syncs::Supported => streamkeeper_platform::fs::sync_dir_as_supported(dir),
        }
    }

    fn volume(&self, dir: &Path) -> io::Result<Volume> {
        volume(dir)
    }

    fn cache_id(&self, dir: &Path) -> Option<String> {
        // The boot id detects a power loss. The creation time, if the file system stores one, detects a copy of the
        // directory, which may also lack writes.
        let created = fs::metadata(dir).ok()?.created().unwrap_or(UNIX_EPOCH);
        let created_ns = created.duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
        Some(format!("{} {created_ns}", streamkeeper_platform::system::boot_id()?))
    }

    fn concurrent_syncs_max(&self) -> usize {
        if self.syncs == Syncs::Off { 1 } else { 8 }
    }
}

impl DiskFile for RealFile {
    fn read_exact_at(&self, buffer: &mut [u8], position: u64) -> io::Result<()> {
        streamkeeper_platform::fs::read_exact_at(&self.file, buffer, position)
    }

    fn write_all_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        streamkeeper_platform::fs::write_all_at(&self.file, bytes, position)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        match self.syncs {
            Syncs::Off => Ok(()),
            Syncs::Full => self.file.sync_data(),
            Syncs::Supported => streamkeeper_platform::fs::sync_as_supported(&self.file),
        }
    }

    fn begin_writeback(&self, position: u64, len: u64) {
        if self.syncs != Syncs::Off {
            streamkeeper_platform::system::begin_writeback(&self.file, position, len);
        }
    }

    fn modified(&self) -> io::Result<TimestampMs> {
        let since_epoch = self.file.metadata()?.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
        Ok(TimestampMs(i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX)))
    }

    fn set_modified(&self, time: TimestampMs) -> io::Result<()> {
        let since_epoch = Duration::from_millis(u64::try_from(time.0).unwrap_or(0));
        self.file.set_modified(UNIX_EPOCH.checked_add(since_epoch).unwrap_or(UNIX_EPOCH))
    }
}
