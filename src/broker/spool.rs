//! Temporary files for the requests and responses of slow clients, so that these hold no memory that others need.
//!
//! A file has no name and is never synced. The operating system removes it when it is closed, also after a crash. All
//! file operations block, so the caller must [leave the worker](super::offload::leave_worker) first.
//!
//! Records take priority. When they need the disk space, the oldest files are evicted, and their transfers fail.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use streamkeeper_node::blocking::run_blocking;
use streamkeeper_node::metrics::Metrics;
use streamkeeper_node::{DiskMonitor, Handle};
use tokio::sync::watch;

use super::limits::{self, ConnectionCounts};

/// A fast client transfers this much to or from its file before other connections get the thread.
pub(super) const TURN_BYTES: usize = 1024 * 1024;
/// The maximum size of all files together.
const BYTES_MAX: usize = 2 * 1024 * 1024 * 1024;

/// The disk space and the file descriptors for the files of all connections.
pub struct Spool {
    /// `None` if the broker has no data directory.
    disk: Option<Arc<DiskMonitor>>,
    /// The open Kafka connections.
    pub(super) connections: Arc<ConnectionCounts>,
    /// The number of file descriptors that connections and spool files share.
    descriptors_max: usize,
    /// By id, and so by age.
    files: Mutex<BTreeMap<u64, Weak<Evictable>>>,
    next_id: AtomicU64,
    file_count: AtomicUsize,
    bytes: AtomicUsize,
    metrics: Arc<Metrics>,
}

/// A queue of bytes in a file. Once it has been evicted, it can be neither read nor extended.
pub(crate) struct SpoolFile {
    file: Arc<Evictable>,
    written_bytes: usize,
    read_bytes: usize,
}

type Evictable = Mutex<Option<OpenFile>>;

/// A file and its share of the spool.
struct OpenFile {
    spool: Arc<Spool>,
    id: u64,
    file: File,
    bytes: usize,
}

impl Spool {
    /// The spool in the data directory of a runtime.
    pub fn of(handle: &Handle, metrics: Arc<Metrics>) -> Arc<Self> {
        let spool = Self::new(handle.disk().cloned(), limits::connections_max(handle.config()), metrics);
        if let Some(disk) = &spool.disk {
            tokio::spawn(make_way_for_records(Arc::downgrade(&spool), disk.near_floor_polls()));
        }
        spool
    }

    pub(super) fn new(disk: Option<Arc<DiskMonitor>>, descriptors_max: usize, metrics: Arc<Metrics>) -> Arc<Self> {
        let (connections, files, next_id, file_count, bytes) = Default::default();
        Arc::new(Self { disk, connections, descriptors_max, files, next_id, file_count, bytes, metrics })
    }

    pub(super) fn file_count(&self) -> usize {
        self.file_count.load(Ordering::Relaxed)
    }

    /// Whether slow clients are using the spool, or could not use it.
    pub(super) fn is_in_use_or_full(&self) -> bool {
        self.file_count() > 0 || (self.disk.is_some() && !self.has_space(None, TURN_BYTES))
    }

    pub fn used_bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// The files take at most half of the disk space above the floor, including their own.
    fn capacity(&self) -> usize {
        let Some(disk) = &self.disk else { return 0 };
        let above_floor =
            disk.usable_bytes().saturating_add(self.used_bytes() as u64).saturating_sub(disk.floor_bytes());
        usize::try_from(above_floor / 2).unwrap_or(usize::MAX).min(BYTES_MAX)
    }

    /// How many more bytes the files may take.
    pub(super) fn free_bytes(&self) -> usize {
        self.capacity().saturating_sub(self.used_bytes())
    }

    /// Evicts the oldest files until the rest fits. Blocks.
    pub fn evict_excess(&self) {
        let capacity = self.capacity();
        let mut count = 0;
        while self.used_bytes() > capacity {
            let Some((_, oldest)) = self.files.lock().pop_first() else { break };
            count += usize::from(oldest.upgrade().is_some_and(|file| file.lock().take().is_some()));
        }
        if let Some(disk) = self.disk.as_ref().filter(|_| count > 0) {
            tracing::warn!(
                count,
                "ended the oldest transfers in the spool, because it exceeded its share of the free disk space"
            );
            disk.poll();
        }
    }

    /// Whether `bytes` more fit, in an existing file or in a new one. Does not block.
    fn has_space(&self, existing: Option<&SpoolFile>, bytes: usize) -> bool {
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
            let id = self.next_id.fetch_add(1, Ordering::Relaxed);
            let open = OpenFile { file: tempfile::tempfile_in(disk.dir())?, spool: Arc::clone(self), id, bytes: 0 };
            self.file_count.fetch_add(1, Ordering::Relaxed);
            let created = Arc::new(Mutex::new(Some(open)));
            self.files.lock().insert(id, Arc::downgrade(&created));
            file.insert(SpoolFile { file: created, written_bytes: 0, read_bytes: 0 })
        };

        let mut open = file.file.lock();
        let open = open.as_mut().ok_or_else(evicted)?;
        open.file.seek(SeekFrom::Start(file.written_bytes as u64))?;
        open.file.write_all(bytes)?;
        open.bytes += bytes.len();
        file.written_bytes += bytes.len();
        self.bytes.fetch_add(bytes.len(), Ordering::Relaxed);
        self.metrics.disk.spool_grew(bytes.len());
        disk.record_write(bytes.len() as u64);
        Ok(())
    }
}

/// Shrinks the spool whenever the free space has been polled near the floor.
async fn make_way_for_records(spool: Weak<Spool>, mut polls: watch::Receiver<()>) {
    while polls.changed().await.is_ok()
        && let Some(spool) = spool.upgrade()
    {
        if spool.used_bytes() > spool.capacity() {
            let _ = run_blocking(move || spool.evict_excess()).await;
        }
    }
}

fn evicted() -> io::Error {
    io::Error::new(
        io::ErrorKind::StorageFull,
        "the disk is nearly full, and the transfer has made way for records; try again",
    )
}

impl SpoolFile {
    /// The number of bytes that have not been read.
    pub(crate) fn len(&self) -> usize {
        self.written_bytes - self.read_bytes
    }

    /// Fills `buffer` with the next bytes, and leaves them in the queue.
    pub(crate) fn peek(&mut self, buffer: &mut [u8]) -> io::Result<()> {
        assert!(buffer.len() <= self.len(), "only written bytes are read");
        let mut open = self.file.lock();
        let file = &mut open.as_mut().ok_or_else(evicted)?.file;
        file.seek(SeekFrom::Start(self.read_bytes as u64))?;
        file.read_exact(buffer)
    }

    /// Removes the next bytes from the queue.
    pub(crate) fn skip(&mut self, bytes: usize) {
        self.read_bytes += bytes;
    }
}

impl Drop for OpenFile {
    fn drop(&mut self) {
        self.spool.files.lock().remove(&self.id);
        self.spool.file_count.fetch_sub(1, Ordering::Relaxed);
        self.spool.bytes.fetch_sub(self.bytes, Ordering::Relaxed);
        self.spool.metrics.disk.spool_shrank(self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use streamkeeper_storage::disk::sim::SimDisk;

    use super::*;
    use crate::testing::{Fixture, Setup};

    #[tokio::test]
    async fn a_file_is_a_queue_and_releases_its_space_when_dropped() {
        let fixture = Fixture::new();
        let spool = &fixture.shared.spool;
        let mut file = None;
        let mut first = [0; 2];
        let mut rest = [0; 4];
        spool.append(&mut file, b"abc").unwrap();
        file.as_mut().unwrap().peek(&mut first).unwrap();
        file.as_mut().unwrap().skip(2);
        spool.append(&mut file, b"def").unwrap();
        file.as_mut().unwrap().peek(&mut rest).unwrap();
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
    async fn oldest_files_make_way_when_records_take_the_free_space() {
        let (volume, metrics) = (SimDisk::new(), Arc::new(Metrics::new().unwrap()));
        volume.set_capacity(100_000);
        let disk = DiskMonitor::new(Arc::new(volume.clone()), std::env::temp_dir(), Some(9_000), Arc::clone(&metrics));
        let disk = Arc::new(disk);
        let spool = Spool::new(Some(Arc::clone(&disk)), 10, metrics);
        tokio::spawn(make_way_for_records(Arc::downgrade(&spool), disk.near_floor_polls()));
        let mut files = [None, None];
        for file in &mut files {
            spool.append(file, &[7; 400]).unwrap();
        }
        // That leaves the spool 650 bytes. After an eviction it has 450, because this volume gains nothing from it.
        volume.set_free_bytes(9_500);
        disk.poll();
        let evicted = async {
            while spool.file_count() == 2 {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(std::time::Duration::from_mins(1), evicted).await.unwrap();

        let [oldest, newest] = &mut files;
        assert!(oldest.as_mut().unwrap().peek(&mut [0]).is_err() && newest.as_mut().unwrap().peek(&mut [0]).is_ok());
        volume.set_free_bytes(50_000);
        disk.poll();
        assert!(spool.append(oldest, b"after a gap").is_err());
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
