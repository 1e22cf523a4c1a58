//! The power-loss test harness. The journal and logs are on the simulated disk. The KV store (sled) uses real files,
//! which are copied before and after each checkpoint.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use streamkeeper_base::config::Config;
use streamkeeper_base::types::{Lsn, Rng};
use streamkeeper_platform::clock::Clock;
use streamkeeper_state::coordinator::Assignors;
use streamkeeper_storage::disk::Disk;
use streamkeeper_storage::disk::sim::SimDisk;
use streamkeeper_storage::store::power_loss::{self, Files};
use streamkeeper_storage::store::{Change, KvStore, MemStore, StoreError, Visit};
use tempfile::TempDir;

use super::super::{Durability, OpenError, Options, Runtime};
use crate::metrics::Metrics;

/// The state of all storage at one instant, from which a power loss can be simulated.
pub(super) struct CrashImage {
    disk: SimDisk,
    /// The KV store's files as of the last sync, and as they are now.
    store: (Files, Files),
    /// The last acknowledged operation.
    pub(super) acknowledged: u64,
}

pub(super) struct Harness {
    _dir: TempDir,
    options: Options,
    rng: Rng,
    seed: u64,
    shared: Arc<Shared>,
}

struct Shared {
    store_dir: std::path::PathBuf,
    disk: Mutex<SimDisk>,
    acknowledged: AtomicU64,
    images: Mutex<Vec<CrashImage>>,
    /// Held during a checkpoint.
    checkpoint: Mutex<()>,
}

impl Harness {
    pub(super) fn new(seed: u64, durability: Durability) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let disk = SimDisk::for_seed(seed);
        disk.create_dir_all(dir.path()).unwrap();
        dir.path().ancestors().for_each(|ancestor| disk.sync_dir(ancestor).unwrap());
        let mut config = Config::default();
        config.checkpoint_interval_ms = 1;
        config.journal_max_bytes = 256 * 1024;
        config.journal_bypass_min_bytes = 8_000;
        let options = Options {
            data_dir: dir.path().to_owned(),
            durability,
            config: Arc::new(config),
            clock: Clock::system(),
            seed,
            metrics: Arc::new(Metrics::new().unwrap()),
            assignors: Assignors::default(),
        };
        let shared = Shared {
            store_dir: dir.path().join("state"),
            disk: Mutex::new(disk),
            acknowledged: AtomicU64::new(0),
            images: Mutex::default(),
            checkpoint: Mutex::default(),
        };
        Self { _dir: dir, options, rng: Rng::from_seed(seed), seed, shared: Arc::new(shared) }
    }

    /// Replaces the clock and applies `settings` to the config.
    pub(super) fn with(mut self, clock: Clock, settings: &[(&str, &str)]) -> Self {
        let config = Arc::make_mut(&mut self.options.config);
        for (key, value) in settings {
            config.set(key, value).expect("a known setting").expect("a valid value");
        }
        self.options.clock = clock;
        self
    }

    pub(super) fn options(&self) -> &Options {
        &self.options
    }

    /// Identifies the run in assertion messages.
    pub(super) fn label(&self) -> String {
        format!("seed {}, {:?}", self.seed, self.options.durability)
    }

    /// The live disk, without any simulated loss.
    pub(super) fn disk(&self) -> SimDisk {
        self.shared.disk.lock().clone()
    }

    pub(super) fn start(&self, disk: &SimDisk) -> Result<Runtime, OpenError> {
        let mut loaded = crate::OpenedRuntime::open_on(&self.options, Arc::new(disk.clone()))
            .and_then(|opened| opened.prepare(None))?;
        let store = std::mem::replace(&mut loaded.0.recovered.store, Box::new(MemStore::default()));
        loaded.0.recovered.store = Box::new(CapturingStore { store, shared: Arc::clone(&self.shared) });
        Ok(loaded.start())
    }

    /// Starts without capturing crash images. For write-heavy tests, because each image copies the whole disk.
    pub(super) fn start_without_images(&self, disk: &SimDisk) -> Result<Runtime, OpenError> {
        Ok(crate::OpenedRuntime::open_on(&self.options, Arc::new(disk.clone()))
            .and_then(|opened| opened.prepare(None))?
            .start())
    }

    /// Keeps checkpoints from completing until the result is dropped.
    pub(super) fn pause_checkpoints(&self) -> impl Sized {
        self.shared.checkpoint.lock()
    }

    /// Returns a handle for recording acknowledgements.
    pub(super) fn ack_tracker(&self) -> AckTracker {
        AckTracker(Arc::clone(&self.shared))
    }

    /// Removes all crash images captured so far and returns a random sample of at most `count`.
    pub(super) fn sample_images(&mut self, count: usize) -> Vec<CrashImage> {
        let mut images = std::mem::take(&mut *self.shared.images.lock());
        while images.len() > count {
            let index = self.rng.below(images.len() as u64);
            images.swap_remove(usize::try_from(index).unwrap());
        }
        images
    }

    /// Captures a crash image. Does nothing during a checkpoint, because a checkpoint captures its own images.
    pub(super) fn capture_image(&self) {
        if let Some(_no_checkpoint) = self.shared.checkpoint.try_lock() {
            let store = power_loss::read(&self.shared.store_dir);
            let image = self.shared.capture((store.clone(), store));
            self.shared.images.lock().push(image);
        }
    }

    /// Returns a crash image taken between checkpoints, without storing it.
    pub(super) fn current_image(&self) -> CrashImage {
        let _no_checkpoint = self.shared.checkpoint.lock();
        let store = power_loss::read(&self.shared.store_dir);
        self.shared.capture((store.clone(), store))
    }

    /// Switches to `disk` and discards the crash images of the previous one.
    pub(super) fn switch_disk(&self, disk: &SimDisk) {
        *self.shared.disk.lock() = disk.clone();
        self.shared.images.lock().clear();
    }

    /// Simulates a power loss at `image`: writes the surviving KV store files and returns the surviving disk.
    pub(super) fn lose_power(&mut self, image: &CrashImage) -> SimDisk {
        let percent = [0, 20, 50, 90][usize::try_from(self.rng.below(4)).unwrap()];
        let _ = fs::remove_dir_all(&self.shared.store_dir);
        // The second copy is from a later time, and would hide what sled has lost.
        let _ = fs::remove_dir_all(self.options.data_dir.join("state-copy"));
        let (synced, later) = &image.store;
        power_loss::write(
            &self.shared.store_dir,
            &power_loss::simulate_for_store(synced, later, percent, &mut self.rng),
        );
        image.disk.power_loss(self.rng.next_u64(), percent)
    }

    /// Starts recovery and simulates another power loss at a random point in it.
    pub(super) fn lose_power_again_while_loading(&mut self, disk: &SimDisk) -> SimDisk {
        disk.die_at_change(1 + self.rng.below(30));
        // It does not matter whether recovery finishes before the crash.
        let _ = crate::OpenedRuntime::open_on(&self.options, Arc::new(disk.clone()));
        disk.power_loss(self.rng.next_u64(), 50)
    }
}

/// Records the last acknowledged operation.
#[derive(Clone)]
pub(super) struct AckTracker(Arc<Shared>);

impl AckTracker {
    /// Marks `operation`, and so all earlier ones, as acknowledged.
    pub(super) fn acknowledge(&self, operation: u64) {
        self.0.acknowledged.fetch_max(operation, Ordering::SeqCst);
    }
}

impl Shared {
    fn capture(&self, store: (Files, Files)) -> CrashImage {
        // Read this before copying the disk: everything acknowledged by now must be on it.
        let acknowledged = self.acknowledged.load(Ordering::SeqCst);
        CrashImage { disk: self.disk.lock().process_kill(), store, acknowledged }
    }
}

/// A KV store wrapper that captures crash images around each checkpoint.
struct CapturingStore {
    store: Box<dyn KvStore>,
    shared: Arc<Shared>,
}

impl KvStore for CapturingStore {
    fn checkpoint_lsn(&mut self) -> Result<Lsn, StoreError> {
        self.store.checkpoint_lsn()
    }

    fn load(&mut self, visit: Visit<'_>) -> Result<Lsn, StoreError> {
        self.store.load(visit)
    }

    fn checkpoint(&mut self, lsn: Lsn, changes: &[Change]) -> Result<(), StoreError> {
        let _busy = self.shared.checkpoint.lock();
        let synced = power_loss::read(&self.shared.store_dir);
        let before = self.shared.capture((synced.clone(), synced));
        let (result, snapshots) = power_loss::record(&self.shared.store_dir, || self.store.checkpoint(lsn, changes));
        result?;
        // Each partly written KV store is combined with the disk from before the checkpoint, and with the one from after it.
        let mut images = Vec::new();
        for pair in snapshots.windows(2) {
            let store = (pair[0].clone(), pair[1].clone());
            images.push(self.shared.capture(store.clone()));
            images.push(CrashImage { disk: before.disk.process_kill(), store, acknowledged: before.acknowledged });
        }
        let completed = snapshots.last().unwrap();
        images.extend([before, self.shared.capture((completed.clone(), completed.clone()))]);
        self.shared.images.lock().extend(images);
        Ok(())
    }

    fn disk_bytes(&self) -> u64 {
        self.store.disk_bytes()
    }
}
