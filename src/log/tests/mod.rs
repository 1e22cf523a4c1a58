//! Shared fixtures and helpers for the partition log tests.

mod buffering;
mod checkpoint;
mod compaction;
mod compaction_limits;
mod compaction_model;
mod concurrent;
mod corruption;
mod failures;
mod indexing;
mod model;
mod platforms;
mod reading;
mod recovery;
mod retention;
mod roll;
mod salvage;
mod timestamps;
mod trim;
mod writing;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use streamkeeper_base::types::{Lsn, Offset, TimestampMs, TopicId};
use streamkeeper_batch::{BatchBuilder, BatchHeader, NewRecord, split};
use streamkeeper_storage::disk::sim::{SimDisk, key_of};
use streamkeeper_storage::disk::{DirEntry, OpenMode, Volume};

use super::*;

pub(super) const ROOT: &str = "/logs";

pub(super) const SETTINGS: SegmentSettings =
    SegmentSettings { segment_bytes: 1_000_000, segment_ms: 1_000_000, index_interval_bytes: 300 };

pub(super) fn topic(number: u8) -> TopicId {
    TopicId::from_bytes([number; 16])
}

pub(super) fn partition(number: i32) -> TopicPartition {
    TopicPartition { topic_id: topic(1), partition: number }
}

/// Builds a batch with one record per timestamp, each with a value of `value_bytes` bytes.
pub(super) fn batch(base_offset: i64, timestamps: &[i64], value_bytes: usize) -> Bytes {
    let value = vec![b'v'; value_bytes];
    let mut builder = BatchBuilder::new().at(Offset(base_offset), 0);
    for timestamp in timestamps {
        let record = NewRecord { timestamp: TimestampMs(*timestamp), value: Some(&value), ..NewRecord::default() };
        builder.push(&record).unwrap();
    }
    builder.build().unwrap().freeze()
}

/// Returns the base offsets of the batches in `bytes`, and asserts that each batch is complete and has a valid
/// checksum.
pub(super) fn base_offsets(bytes: &[u8]) -> Vec<i64> {
    let mut offsets = Vec::new();
    for item in split(bytes) {
        let (header, batch) = item.unwrap();
        header.check_crc(batch).unwrap();
        offsets.push(header.base_offset.0);
    }
    offsets
}

/// Logs on their own simulated disk, together with the state that the runtime would keep for them.
pub(super) struct Fixture {
    pub(super) disk: SimDisk,
    pub(super) options: LogOptions,
    pub(super) writer: LogWriter,
    pub(super) logs: Arc<Logs>,
    pub(super) settings: SegmentSettings,
    pub(super) lsn: Lsn,
}

impl Fixture {
    pub(super) fn new() -> Self {
        Self::open_all(SimDisk::new(), Lsn(0), &[]).unwrap()
    }

    /// Disables the tail cache, so that every read goes to the files.
    pub(super) fn without_tail() -> Self {
        let mut fixture = Self::new();
        fixture.options.tail_bytes_max = 0;
        fixture.reopen(&[]).unwrap();
        fixture
    }

    /// Opens the logs on `disk`, treating all partitions as live.
    pub(super) fn open_all(disk: SimDisk, lsn: Lsn, offsets: &[RecoveredOffsets]) -> Result<Self, LogError> {
        let options = LogOptions::new(Arc::new(disk.clone()), PathBuf::from(ROOT));
        let (writer, logs) = LogWriter::open(&options, lsn, offsets.iter().copied(), &|_| DirStatus::Live)?;
        Ok(Self { disk, options, writer, logs, settings: SETTINGS, lsn })
    }

    /// Simulates a process kill and a restart in which the KV store holds `offsets`.
    pub(super) fn reopen(&mut self, offsets: &[RecoveredOffsets]) -> Result<(), LogError> {
        let disk = self.disk.process_kill();
        self.options.disk = Arc::new(disk.clone());
        let partitions = offsets.iter().copied();
        (self.writer, self.logs) = LogWriter::open(&self.options, self.lsn, partitions, &|_| DirStatus::Live)?;
        self.disk = disk;
        Ok(())
    }

    /// Appends a batch and writes it to its file.
    pub(super) fn append(&mut self, partition: TopicPartition, batch: &Bytes) {
        self.append_to_buffer(partition, batch);
        self.writer.write_buffers().unwrap();
    }

    pub(super) fn append_to_buffer(&mut self, partition: TopicPartition, batch: &Bytes) {
        let base_offset = BatchHeader::parse(batch).unwrap().base_offset;
        self.writer.append(partition, base_offset, batch, &self.settings, TimestampMs(0)).unwrap();
    }

    /// Appends a batch of `records` records and publishes it.
    pub(super) fn write(&mut self, partition: TopicPartition, records: usize) {
        let base = self.writer.next_offset(partition);
        let timestamps: Vec<_> = (0..records).map(|index| 1000 + base.0 + i64::try_from(index).unwrap()).collect();
        self.append(partition, &batch(base.0, &timestamps, 20));
        self.publish(partition);
    }

    pub(super) fn publish(&mut self, partition: TopicPartition) {
        self.writer.publish(partition, self.writer.next_offset(partition));
    }

    /// Runs a complete checkpoint at the next LSN.
    pub(super) fn sync(&mut self) {
        self.lsn = self.lsn.next();
        self.writer.sync(self.lsn).unwrap();
    }

    pub(super) fn log(&self, partition: TopicPartition) -> Arc<PartitionLog> {
        self.logs.get(partition).unwrap()
    }

    /// The base offsets of the batches that a single read returns.
    pub(super) fn read(&self, partition: TopicPartition, offset: i64, max_bytes: usize) -> Vec<i64> {
        let batches = self.log(partition).read(Offset(offset), at_least_one(max_bytes), Offset(i64::MAX)).unwrap();
        base_offsets(&batches.bytes)
    }

    /// The base offsets of all batches from an offset on, however many reads it takes.
    pub(super) fn read_all(&self, partition: TopicPartition, offset: i64) -> Vec<i64> {
        let log = self.log(partition);
        let mut offset = Offset(offset);
        let mut offsets = Vec::new();
        loop {
            let batches = log.read(offset, at_least_one(4000), Offset(i64::MAX)).unwrap();
            if batches.bytes.is_empty() {
                return offsets;
            }
            offsets.extend(base_offsets(&batches.bytes));
            offset = batches.next_offset;
        }
    }

    /// The names of the files in a partition's directory.
    pub(super) fn files(&self, partition: TopicPartition) -> Vec<String> {
        let dir = Path::new(ROOT).join(names::dir_name(partition));
        self.disk.list(&dir).unwrap_or_default().into_iter().map(|entry| entry.name).collect()
    }
}

pub(super) fn at_least_one(max_bytes: usize) -> ReadLimit {
    ReadLimit { max_bytes, at_least_one: true, allow_partial: false }
}

/// The offsets of a partition that has no appends in the journal after the checkpoint.
pub(super) fn recovered(partition: TopicPartition, log_end: i64, log_start: i64) -> RecoveredOffsets {
    let durable_end = Offset(log_end);
    RecoveredOffsets { partition, durable_end, log_start: Offset(log_start), journal_end: durable_end }
}

pub(super) fn log_path(partition: TopicPartition, base_offset: i64) -> PathBuf {
    uncompacted_path(partition, base_offset, names::FileKind::Log)
}

pub(super) fn index_path(partition: TopicPartition, base_offset: i64) -> PathBuf {
    uncompacted_path(partition, base_offset, names::FileKind::Index)
}

fn uncompacted_path(partition: TopicPartition, base_offset: i64, kind: names::FileKind) -> PathBuf {
    let dir = Path::new(ROOT).join(names::dir_name(partition));
    names::SegmentName { base_offset: Offset(base_offset), compacted: None }.path(&dir, kind)
}

/// A disk that counts opens, directory listings and syncs.
pub(super) struct CountingDisk {
    inner: SimDisk,
    pub(super) opens: AtomicUsize,
    pub(super) lists: AtomicUsize,
    pub(super) syncs: Arc<AtomicUsize>,
    pub(super) open_now: Arc<AtomicUsize>,
    pub(super) open_peak: AtomicUsize,
    /// Runs before the next file is opened.
    pub(super) before_open: Mutex<Option<Box<dyn FnOnce() + Send>>>,
}

struct CountingFile {
    inner: Arc<dyn DiskFile>,
    syncs: Arc<AtomicUsize>,
    open_now: Arc<AtomicUsize>,
}

impl CountingDisk {
    pub(super) fn new(inner: SimDisk) -> Self {
        Self {
            inner,
            opens: AtomicUsize::default(),
            lists: AtomicUsize::default(),
            syncs: Arc::default(),
            open_now: Arc::default(),
            open_peak: AtomicUsize::default(),
            before_open: Mutex::default(),
        }
    }
}

impl Disk for CountingDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> std::io::Result<Arc<dyn DiskFile>> {
        let hook = self.before_open.lock().take();
        if let Some(run_hook) = hook {
            run_hook();
        }
        self.opens.fetch_add(1, Ordering::SeqCst);
        let inner = self.inner.open(path, mode)?;
        let open_count = self.open_now.fetch_add(1, Ordering::SeqCst) + 1;
        self.open_peak.fetch_max(open_count, Ordering::SeqCst);
        let syncs = Arc::clone(&self.syncs);
        let open_now = Arc::clone(&self.open_now);
        Ok(Arc::new(CountingFile { inner, syncs, open_now }))
    }

    fn list(&self, dir: &Path) -> std::io::Result<Vec<DirEntry>> {
        self.lists.fetch_add(1, Ordering::SeqCst);
        self.inner.list(dir)
    }

    fn exists(&self, path: &Path) -> std::io::Result<bool> {
        self.inner.exists(path)
    }

    fn create_dir_all(&self, dir: &Path) -> std::io::Result<()> {
        self.inner.create_dir_all(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> std::io::Result<()> {
        self.inner.rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> std::io::Result<()> {
        self.inner.remove_file(path)
    }

    fn remove_dir_all(&self, dir: &Path) -> std::io::Result<()> {
        self.inner.remove_dir_all(dir)
    }

    fn sync_dir(&self, dir: &Path) -> std::io::Result<()> {
        self.syncs.fetch_add(1, Ordering::SeqCst);
        self.inner.sync_dir(dir)
    }

    fn cache_id(&self, dir: &Path) -> Option<String> {
        self.inner.cache_id(dir)
    }

    fn volume(&self, dir: &Path) -> std::io::Result<Volume> {
        self.inner.volume(dir)
    }
}

impl DiskFile for CountingFile {
    fn read_exact_at(&self, buffer: &mut [u8], position: u64) -> std::io::Result<()> {
        self.inner.read_exact_at(buffer, position)
    }

    fn write_all_at(&self, bytes: &[u8], position: u64) -> std::io::Result<()> {
        self.inner.write_all_at(bytes, position)
    }

    fn len(&self) -> std::io::Result<u64> {
        self.inner.len()
    }

    fn set_len(&self, len: u64) -> std::io::Result<()> {
        self.inner.set_len(len)
    }

    fn sync_data(&self) -> std::io::Result<()> {
        self.syncs.fetch_add(1, Ordering::SeqCst);
        self.inner.sync_data()
    }

    fn modified(&self) -> std::io::Result<TimestampMs> {
        self.inner.modified()
    }

    fn set_modified(&self, time: TimestampMs) -> std::io::Result<()> {
        self.inner.set_modified(time)
    }
}

impl Drop for CountingFile {
    fn drop(&mut self) {
        self.open_now.fetch_sub(1, Ordering::SeqCst);
    }
}
