//! Temporary files for the requests and responses of slow clients, so that these hold no memory that others need.
//!
//! A file has no name and is never synced. The operating system removes it when it is closed, also after a crash. All
//! file operations block, so the caller must [leave the worker](super::offload::leave_worker) first.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::limits::{self, ConnectionCounts};
use crate::metrics::Metrics;
use crate::runtime::{DiskMonitor, Handle};

/// A fast client transfers this much to or from its file before other connections get the thread.
pub(super) const TURN_BYTES: usize = 1024 * 1024;
/// The maximum size of all files together.
const BYTES_MAX: usize = 2 * 1024 * 1024 * 1024;

/// The disk space and the file descriptors for the files of all connections.
pub(crate) struct Spool {
    /// `None` if the broker has no data directory.
    disk: Option<Arc<DiskMonitor>>,
    /// The open Kafka connections.
    pub(super) connections: Arc<ConnectionCounts>,
    /// The number of file descriptors that connections and spool files share.
    descriptors_max: usize,
    file_count: AtomicUsize,
    bytes: AtomicUsize,
    metrics: Arc<Metrics>,
}

/// A queue of bytes in a file.
pub(crate) struct SpoolFile {
    spool: Arc<Spool>,
    file: File,
    written_bytes: usize,
    read_bytes: usize,
}

impl Spool {
    /// The spool in the data directory of a runtime.
    pub(crate) fn of(handle: &Handle, metrics: Arc<Metrics>) -> Arc<Self> {
        Self::new(handle.disk().cloned(), limits::connections_max(handle.config()), metrics)
    }

    pub(super) fn new(disk: Option<Arc<DiskMonitor>>, descriptors_max: usize, metrics: Arc<Metrics>) -> Arc<Self> {
        let [file_count, bytes] = [0, 0].map(AtomicUsize::new);
        Arc::new(Self { disk, connections: Arc::default(), descriptors_max, file_count, bytes, metrics })
    }

    pub(super) fn file_count(&self) -> usize {
        self.file_count.load(Ordering::Relaxed)
    }

    pub(crate) fn used_bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// How many more bytes the files may take. They take at most half of the disk space above the floor, so that slow
    /// clients never cause writes to be rejected.
    pub(super) fn free_bytes(&self) -> usize {
        let Some(disk) = &self.disk else { return 0 };
        let used = self.used_bytes();
        let above_floor = usize::try_from(disk.usable_bytes().saturating_sub(disk.floor_bytes())).unwrap_or(usize::MAX);
        let capacity = (above_floor.saturating_add(used) / 2).min(BYTES_MAX);
        capacity.saturating_sub(used)
    }

    /// Whether `bytes` more fit, in an existing file or in a new one. Does not block.
    pub(super) fn has_space(&self, existing: Option<&SpoolFile>, bytes: usize) -> bool {
        let has_descriptor = existing.is_some() || !self.connections.is_at(self.descriptors_left());
        has_descriptor && bytes <= self.free_bytes()
    }

    /// The number of file descriptors that the files leave for connections.
    pub(super) fn descriptors_left(&self) -> usize {
        self.descriptors_max.saturating_sub(self.file_count())
    }

    /// Appends `bytes` to `file`, which is created if necessary. After an error, the queue is unchanged.
    pub(crate) fn append(self: &Arc<Self>, file: &mut Option<SpoolFile>, bytes: &[u8]) -> io::Result<()> {
        let has_space = self.has_space(file.as_ref(), bytes.len());
        let Some(disk) = self.disk.as_ref().filter(|_| has_space) else {
            return Err(io::ErrorKind::StorageFull.into());
        };
        let file = if let Some(file) = file {
            file
        } else {
            let created = tempfile::tempfile_in(disk.dir())?;
            self.file_count.fetch_add(1, Ordering::Relaxed);
            file.insert(SpoolFile { spool: Arc::clone(self), file: created, written_bytes: 0, read_bytes: 0 })
        };

        file.file.seek(SeekFrom::Start(file.written_bytes as u64))?;
        file.file.write_all(bytes)?;
        file.written_bytes += bytes.len();
        self.bytes.fetch_add(bytes.len(), Ordering::Relaxed);
        self.metrics.disk.spool_grew(bytes.len());
        disk.record_write(bytes.len() as u64);
        Ok(())
    }
}

impl SpoolFile {
    /// The number of bytes that have not been read.
    pub(crate) fn len(&self) -> usize {
        self.written_bytes - self.read_bytes
    }

    /// Fills `buffer` with the next bytes, and leaves them in the queue.
    pub(crate) fn peek(&mut self, buffer: &mut [u8]) -> io::Result<()> {
        assert!(buffer.len() <= self.len(), "only written bytes are read");
        self.file.seek(SeekFrom::Start(self.read_bytes as u64))?;
        self.file.read_exact(buffer)
    }

    /// Moves the next bytes into `buffer`.
    pub(super) fn read(&mut self, buffer: &mut [u8]) -> io::Result<()> {
        self.peek(buffer)?;
        self.skip(buffer.len());
        Ok(())
    }

    /// Removes the next bytes from the queue.
    pub(crate) fn skip(&mut self, bytes: usize) {
        self.read_bytes += bytes;
    }
}

impl Drop for SpoolFile {
    fn drop(&mut self) {
        self.spool.file_count.fetch_sub(1, Ordering::Relaxed);
        self.spool.bytes.fetch_sub(self.written_bytes, Ordering::Relaxed);
        self.spool.metrics.disk.spool_shrank(self.written_bytes);
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;
    use crate::server::testing::{Fixture, Setup};

    #[tokio::test]
    async fn a_file_is_a_queue_and_releases_its_space_when_dropped() {
        let fixture = Fixture::new();
        let spool = &fixture.shared.spool;
        let mut file = None;
        let mut first = [0; 2];
        let mut rest = [0; 4];
        spool.append(&mut file, b"abc").unwrap();
        file.as_mut().unwrap().read(&mut first).unwrap();
        spool.append(&mut file, b"def").unwrap();
        file.as_mut().unwrap().read(&mut rest).unwrap();
        assert_eq!((&first, &rest), (b"ab", b"cdef"));
        assert_eq!((spool.file_count(), spool.used_bytes()), (1, 6));
        drop(file);
        assert_eq!((spool.file_count(), spool.used_bytes()), (0, 0));
    }

    #[tokio::test]
    async fn files_take_no_disk_space_below_the_floor() {
        let fixture = Fixture::new();
        fixture.fill_disk();
        assert_eq!(fixture.shared.spool.append(&mut None, b"a").unwrap_err().kind(), io::ErrorKind::StorageFull);
    }

    #[tokio::test]
    async fn files_and_connections_share_the_file_descriptors() {
        let fixture = Fixture::with(Setup { connections_max: 2, ..Setup::default() });
        let spool = &fixture.shared.spool;
        let _connection = fixture.shared.spool.connections.try_acquire(IpAddr::from([127, 0, 0, 1]), 1);
        let mut file = None;
        spool.append(&mut file, b"a").unwrap();
        assert_eq!(spool.descriptors_left(), 1);
        assert!(spool.append(&mut None, b"b").is_err());
        spool.append(&mut file, b"c").unwrap();
    }
}
