//! Monitors free disk space. The *floor* is the space that must stay free: `disk.free.min.bytes` plus the size of the
//! KV store.
//!
//! Below the floor the disk counts as nearly full, and the engine rejects inputs that grow the data
//! (`engine/admission.rs`). This leaves space for the writes that must still succeed: journal entries
//! of the remaining operations, their checkpoint, and the copy of the KV store made at the next startup.
//! No ballast file is therefore needed.
//!
//! Near the floor, retention, compaction and checkpoints run without waiting for their intervals, so the floor is
//! usually not reached.
//!
//! Free space is polled once a second and after every MiB written, never while handling a request.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use streamkeeper_storage::disk::{Disk, Volume};
use tokio::sync::watch;

use crate::engine::Engine;
use crate::metrics::Metrics;
use crate::{Extension, Handle};

/// The least default of `disk.free.min.bytes`, enough for two journal files and a checkpoint. On a small volume, that is
/// a tenth of the volume.
const DEFAULT_FLOOR_BYTES: u64 = 256 * MIB;
const MIB: u64 = 1024 * 1024;
/// Free space counts as near the floor if it exceeds the floor by less than this margin. The margin is capped at a
/// quarter of the volume.
const NEAR_FLOOR_BYTES: u64 = 1024 * MIB;
/// Free space is polled again after this many bytes are written, or after an eighth of the floor if that is smaller.
const POLL_AFTER_BYTES: u64 = MIB;
/// Free space is polled at this interval as well as after writes, because other processes write to the disk too.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Describes a nearly full disk, whose free space has dropped below the floor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LowDiskSpace {
    /// The free space.
    pub(crate) usable_bytes: u64,
    /// The space that must stay free.
    pub(crate) floor_bytes: u64,
    /// Whether half of `disk.free.min.bytes` is used up too. The rest is kept for deletions.
    pub is_half_used: bool,
}

impl fmt::Display for LowDiskSpace {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let usable = self.usable_bytes / MIB;
        let floor = self.floor_bytes.div_ceil(MIB);
        write!(
            out,
            "the disk is nearly full: {usable} MiB are free and {floor} MiB must stay free (disk.free.min.bytes)"
        )?;
        if self.is_half_used {
            write!(out, "; no member can join a group")?;
        }
        if self.usable_bytes >= self.floor_bytes {
            write!(out, "; writes resume at {} MiB", recovery_bytes(self.floor_bytes).div_ceil(MIB))?;
        }
        Ok(())
    }
}

/// A nearly full disk recovers only once this much is free, so that the state does not flap with every batch.
fn recovery_bytes(floor_bytes: u64) -> u64 {
    floor_bytes.saturating_add(floor_bytes / 8)
}

/// The default of `disk.free.min.bytes` for an empty broker on a volume of this size.
pub fn default_floor_bytes(total_bytes: u64) -> u64 {
    DEFAULT_FLOOR_BYTES.min(total_bytes / 10)
}

/// What the requests that are accepted on a nearly full disk can write to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Workload {
    partitions: u64,
    /// The partitions of all open transactions.
    transaction_partitions: u64,
}

impl Workload {
    pub(crate) fn of<X: Extension>(engine: &Engine<X>) -> Self {
        let counts = engine.image().topics.values().map(|topic| u64::from(topic.partition_count.unsigned_abs()));
        Self { partitions: counts.sum(), transaction_partitions: engine.transactions.hard.partition_count() as u64 }
    }
}

/// The amount of disk space that must stay free.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Floor {
    /// The value of `disk.free.min.bytes`, if set. 0 disables the floor.
    min_bytes: Option<u64>,
    /// The size of the KV store, which the next startup copies.
    store_bytes: u64,
    workload: Workload,
}

impl Floor {
    fn bytes(&self, volume: Volume) -> u64 {
        match self.min_bytes {
            Some(0) => 0,
            Some(min_bytes) => min_bytes.saturating_add(self.store_bytes),
            None => default_floor_bytes(volume.total_bytes).max(self.needed_bytes()) + self.store_bytes,
        }
    }

    /// The space for deletions, the ends of transactions and config changes, which are always accepted. They can rewrite
    /// the KV store and its second copy, start a segment in each partition, and write a marker for each transaction there.
    fn needed_bytes(&self) -> u64 {
        3 * self.store_bytes + (16 << 10) * self.workload.partitions + (1 << 10) * self.workload.transaction_partitions
    }

    /// The part of the floor that is kept for deletions and the next startup: the store, and half of the minimum.
    fn reserved_bytes(&self, volume: Volume) -> u64 {
        let floor_bytes = self.bytes(volume);
        floor_bytes - floor_bytes.saturating_sub(self.store_bytes) / 2
    }

    fn is_near(&self, volume: Volume) -> bool {
        let floor_bytes = self.bytes(volume);
        let margin = NEAR_FLOOR_BYTES.min(volume.total_bytes / 4);
        floor_bytes > 0 && volume.usable_bytes < floor_bytes.saturating_add(margin)
    }

    /// Checks whether the disk is nearly full.
    fn check(&self, volume: Volume, was_below: bool) -> Option<LowDiskSpace> {
        let floor_bytes = self.bytes(volume);
        let enough_bytes = if was_below { recovery_bytes(floor_bytes) } else { floor_bytes };
        let Volume { usable_bytes, .. } = volume;
        if usable_bytes >= enough_bytes {
            return None;
        }
        Some(LowDiskSpace { usable_bytes, floor_bytes, is_half_used: usable_bytes < self.reserved_bytes(volume) })
    }
}

/// Tracks free disk space. Shared by the threads that write and the tasks that check for space.
pub struct DiskMonitor {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    floor: Mutex<Floor>,
    /// Bytes written since the last poll.
    written_bytes: AtomicU64,
    /// The free space at the last poll.
    usable_bytes: AtomicU64,
    floor_bytes: AtomicU64,
    reserved_bytes: AtomicU64,
    is_near_floor: AtomicBool,
    /// Each write that waits for space holds a clone.
    waiting_writes: Arc<()>,
    /// `Some` while the disk is nearly full. Receivers are also notified when `is_near_floor` changes.
    low_disk_space: watch::Sender<Option<LowDiskSpace>>,
    /// Notifies after each poll that finds free space near or below the floor.
    near_floor_polls: watch::Sender<()>,
    metrics: Arc<Metrics>,
}

impl DiskMonitor {
    /// Monitors the volume that contains `dir`. See [`DiskMonitor::set_min`] for `min_bytes`.
    pub fn new(disk: Arc<dyn Disk>, dir: PathBuf, min_bytes: Option<i64>, metrics: Arc<Metrics>) -> Self {
        let space = Self {
            disk,
            dir,
            floor: Mutex::default(),
            written_bytes: AtomicU64::new(0),
            usable_bytes: AtomicU64::new(u64::MAX),
            floor_bytes: AtomicU64::new(0),
            reserved_bytes: AtomicU64::new(0),
            is_near_floor: AtomicBool::new(false),
            waiting_writes: Arc::default(),
            low_disk_space: watch::Sender::new(None),
            near_floor_polls: watch::Sender::new(()),
            metrics,
        };
        space.set_min(min_bytes);
        space
    }

    /// The monitored directory.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// A receiver whose value is `Some` while the disk is nearly full.
    pub fn low_disk_space(&self) -> watch::Receiver<Option<LowDiskSpace>> {
        self.low_disk_space.subscribe()
    }

    /// Whether the disk is nearly full.
    pub fn is_below_floor(&self) -> bool {
        self.low_disk_space.borrow().is_some()
    }

    /// Whether free space is near or below the floor, so that tasks that free space should run now.
    pub fn is_near_floor(&self) -> bool {
        self.is_near_floor.load(Ordering::Acquire)
    }

    /// Counts a write as waiting for space until the result is dropped.
    pub(crate) fn track_waiting_write(&self) -> Arc<()> {
        Arc::clone(&self.waiting_writes)
    }

    /// Whether a write waits for space. With a quota or without inodes, that happens above the floor too.
    pub fn has_waiting_write(&self) -> bool {
        Arc::strong_count(&self.waiting_writes) > 1
    }

    /// Completes once free space is so close to the floor that writes are about to be rejected.
    pub async fn wait_until_critical(&self) {
        let mut polls = self.near_floor_polls();
        while polls.changed().await.is_ok() {
            let floor_bytes = self.floor_bytes();
            if self.usable_bytes() < floor_bytes.saturating_add(floor_bytes / 4) {
                return;
            }
        }
    }

    /// A receiver that is notified at least once a second while free space is near or below the floor.
    pub fn near_floor_polls(&self) -> watch::Receiver<()> {
        self.near_floor_polls.subscribe()
    }

    /// The space that must stay free, or 0 if the floor is disabled.
    pub fn floor_bytes(&self) -> u64 {
        self.floor_bytes.load(Ordering::Acquire)
    }

    /// The free space at the last poll, minus the bytes written since.
    pub fn usable_bytes(&self) -> u64 {
        self.usable_bytes.load(Ordering::Acquire).saturating_sub(self.written_bytes.load(Ordering::Relaxed))
    }

    /// How many bytes can be written before half of `disk.free.min.bytes` is used up. The rest is reserved for the
    /// journal, checkpoints and the next startup.
    pub fn spare_bytes(&self) -> u64 {
        self.usable_bytes().saturating_sub(self.reserved_bytes.load(Ordering::Acquire))
    }

    /// If `bytes` exceeds [`DiskMonitor::spare_bytes`], returns the disk state that writing them would cause.
    pub(crate) fn low_space_after(&self, bytes: u64) -> Option<LowDiskSpace> {
        let floor_bytes = self.floor_bytes();
        if floor_bytes == 0 || bytes <= self.spare_bytes() {
            return None;
        }
        Some(LowDiskSpace { usable_bytes: self.usable_bytes().saturating_sub(bytes), floor_bytes, is_half_used: false })
    }

    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// Sets `disk.free.min.bytes` and polls the disk.
    pub fn set_min(&self, min_bytes: Option<i64>) {
        self.update_and_poll(|floor| floor.min_bytes = min_bytes.map(|bytes| u64::try_from(bytes).unwrap_or(0)));
    }

    /// Adds the size of the KV store to the floor, because the next startup copies the store.
    ///
    /// This is first called after the first checkpoint. Until then the floor can omit the store, because the copy made
    /// by this startup already occupies that space.
    pub(crate) fn set_store_size(&self, store_bytes: u64, workload: Workload) {
        self.update_and_poll(|floor| *floor = Floor { store_bytes, workload, ..*floor });
    }

    /// Records a write of `bytes`, and polls the disk if enough has been written since the last poll.
    pub fn record_write(&self, bytes: u64) {
        let floor_bytes = self.floor_bytes();
        let poll_after = if floor_bytes == 0 { POLL_AFTER_BYTES } else { POLL_AFTER_BYTES.min(floor_bytes / 8) };
        let written_before = self.written_bytes.fetch_add(bytes, Ordering::Relaxed);
        if written_before.saturating_add(bytes) >= poll_after {
            self.poll();
        }
    }

    /// Reads the free space from the file system.
    pub fn poll(&self) {
        self.update_and_poll(|_| ());
    }

    fn update_and_poll(&self, change: impl FnOnce(&mut Floor)) {
        // Hold the lock while polling, so that an older reading never replaces a newer one.
        let mut floor = self.floor.lock();
        change(&mut floor);
        self.written_bytes.store(0, Ordering::Relaxed);
        let volume = match self.disk.volume(&self.dir) {
            Ok(volume) => volume,
            // Keep the previous reading. If the disk has failed, the next write will report it.
            Err(error) => {
                tracing::debug!(%error, "cannot read the free disk space");
                return;
            }
        };

        let before = *self.low_disk_space.borrow();
        let after = floor.check(volume, before.is_some());
        self.metrics.disk.update(volume.usable_bytes, floor.bytes(volume), after.is_some() || self.has_waiting_write());
        self.usable_bytes.store(volume.usable_bytes, Ordering::Release);
        self.floor_bytes.store(floor.bytes(volume), Ordering::Release);
        self.reserved_bytes.store(floor.reserved_bytes(volume), Ordering::Release);

        let is_near = after.is_some() || floor.is_near(volume);
        let was_near = self.is_near_floor.swap(is_near, Ordering::AcqRel);
        self.low_disk_space.send_if_modified(|current| {
            let previous = std::mem::replace(current, after);
            previous != after || was_near != is_near
        });
        if is_near {
            self.near_floor_polls.send_replace(());
        }

        match (before, after) {
            (None, Some(low_space)) => {
                tracing::warn!(
                    dir = %self.dir.display(),
                    "{low_space}; rejecting records, offset commits and new topics until space is freed"
                );
            }
            (Some(_), None) => {
                let usable_mib = volume.usable_bytes / MIB;
                tracing::info!(
                    usable_mib,
                    "disk space is available again; accepting records, offset commits and new topics"
                );
            }
            _ => {}
        }
    }
}

/// Polls the disk periodically while the runtime runs. The interval is in real time, even if the runtime has a manual
/// clock.
pub(crate) async fn poll_periodically<X: Extension>(handle: Handle<X>, space: Arc<DiskMonitor>) {
    let mut configs = Arc::default();
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let image = handle.image();
        let space = Arc::clone(&space);
        // A hung disk must not block the async worker threads.
        let polled = if Arc::ptr_eq(&configs, &image.broker_configs) {
            tokio::task::spawn_blocking(move || space.poll())
        } else {
            configs = Arc::clone(&image.broker_configs);
            let min_bytes = handle.config().with_dynamic(&configs).disk_free_min_bytes;
            tokio::task::spawn_blocking(move || space.set_min(min_bytes))
        };
        let _ = polled.await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn volume(total_mib: u64, usable_mib: u64) -> Volume {
        Volume { total_bytes: total_mib * MIB, usable_bytes: usable_mib * MIB }
    }

    #[test]
    fn disk_is_nearly_full_below_the_floor_and_recovers_an_eighth_above_it() {
        let floor = Floor { min_bytes: Some(80 * MIB), store_bytes: 0, ..Floor::default() };
        assert_eq!(floor.check(volume(1000, 80), false), None);
        let low_space = floor.check(volume(1000, 79), false).unwrap();
        assert_eq!(
            low_space.to_string(),
            "the disk is nearly full: 79 MiB are free and 80 MiB must stay free (disk.free.min.bytes)"
        );
        let recovering = floor.check(volume(1000, 89), true).unwrap().to_string();
        assert!(recovering.ends_with("(disk.free.min.bytes); writes resume at 90 MiB"), "{recovering}");
        assert_eq!(floor.check(volume(1000, 90), true), None);
    }

    #[test]
    fn half_of_the_minimum_does_not_include_the_store_copy() {
        let floor = Floor { min_bytes: Some(80 * MIB), store_bytes: 200 * MIB, ..Floor::default() };
        let is_half_used = |usable_mib| floor.check(volume(1000, usable_mib), true).unwrap().is_half_used;
        assert_eq!([240, 239].map(is_half_used), [false, true]);
    }

    #[test]
    fn space_is_near_the_floor_well_before_writes_are_rejected() {
        let floor = Floor::default();
        assert!(!floor.is_near(volume(200, 70)) && floor.is_near(volume(200, 69)));
        assert!(!floor.is_near(volume(500_000, 1280)) && floor.is_near(volume(500_000, 1279)));
        assert!(
            !Floor { min_bytes: Some(0), store_bytes: 0, ..Floor::default() }.is_near(volume(200, 0)),
            "the floor is disabled"
        );
    }

    #[test]
    fn default_floor_grows_with_the_store_the_partitions_and_the_open_transactions() {
        let workload = Workload { partitions: 640, transaction_partitions: 2048 };
        let floor = Floor { min_bytes: None, store_bytes: 20 * MIB, workload };
        assert_eq!(floor.bytes(volume(256, 0)), (60 + 10 + 2 + 20) * MIB);
        assert_eq!(floor.bytes(volume(500_000, 0)), (256 + 20) * MIB);
        assert_eq!(Floor { min_bytes: Some(MIB), ..floor }.bytes(volume(256, 0)), 21 * MIB);
    }

    #[test]
    fn floor_scales_with_the_volume_and_includes_the_store_copy() {
        let floor = |min_bytes, copy_mib| Floor { min_bytes, store_bytes: copy_mib * MIB, ..Floor::default() };
        assert_eq!(floor(None, 0).bytes(volume(500_000, 0)), 256 * MIB);
        assert_eq!(floor(None, 0).bytes(volume(100, 0)), 10 * MIB);
        assert_eq!(floor(None, 3).bytes(volume(100, 0)), 13 * MIB);
        assert_eq!(floor(Some(MIB), 30).bytes(volume(100, 0)), 31 * MIB);
        assert_eq!(floor(Some(0), 30).bytes(volume(100, 0)), 0);
        assert_eq!(floor(Some(0), 30).check(volume(100, 0), true), None, "the floor is disabled");
    }
}
