//! A disk wrapper that retries calls that fail because the disk is full.
//!
//! Retrying is safe because each of these calls is idempotent: a write has an explicit position, and a failed create or
//! rename has changed nothing. A sync is never retried, because the operating system may have dropped the dirty pages
//! after a failed sync.

use std::io;
use std::path::Path;
use std::sync::Arc;

use streamkeeper_base::types::TimestampMs;

use super::{DirEntry, Disk, DiskFile, OpenMode, Volume};

/// Decides whether and when a call is retried.
pub trait RetryPolicy: Send + Sync + 'static {
    /// Runs `call` until it no longer fails for lack of space, or gives up and returns that error.
    fn run<T>(&self, call: impl FnMut() -> io::Result<T>) -> io::Result<T>;
}

/// Wraps a disk and the files opened through it.
pub struct RetryingDisk<P> {
    pub disk: Arc<dyn Disk>,
    pub policy: Arc<P>,
}

struct RetryingFile<P> {
    file: Arc<dyn DiskFile>,
    policy: Arc<P>,
}

impl<P: RetryPolicy> Disk for RetryingDisk<P> {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        let file = self.policy.run(|| self.disk.open(path, mode))?;
        Ok(Arc::new(RetryingFile { file, policy: Arc::clone(&self.policy) }))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        self.disk.list(dir)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.disk.exists(path)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.policy.run(|| self.disk.create_dir_all(dir))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.policy.run(|| self.disk.rename(from, to))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.policy.run(|| self.disk.remove_file(path))
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.policy.run(|| self.disk.remove_dir_all(dir))
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.disk.sync_dir(dir)
    }

    fn volume(&self, dir: &Path) -> io::Result<Volume> {
        self.disk.volume(dir)
    }

    fn cache_id(&self, dir: &Path) -> Option<String> {
        self.disk.cache_id(dir)
    }

    fn concurrent_syncs_max(&self) -> usize {
        self.disk.concurrent_syncs_max()
    }
}

impl<P: RetryPolicy> DiskFile for RetryingFile<P> {
    fn read_exact_at(&self, buffer: &mut [u8], position: u64) -> io::Result<()> {
        self.file.read_exact_at(buffer, position)
    }

    fn write_all_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        self.policy.run(|| self.file.write_all_at(bytes, position))
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.policy.run(|| self.file.set_len(len))
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn begin_writeback(&self, position: u64, len: u64) {
        self.file.begin_writeback(position, len);
    }

    fn modified(&self) -> io::Result<TimestampMs> {
        self.file.modified()
    }

    fn set_modified(&self, time: TimestampMs) -> io::Result<()> {
        self.file.set_modified(time)
    }
}
