//! A runtime on a simulated disk and without threads, for the simulations, which step its parts themselves.

#![allow(clippy::indexing_slicing, clippy::unwrap_used, reason = "only tests use this module")]

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use streamkeeper_base::clock::Clock;
use streamkeeper_base::config::Config;
use streamkeeper_base::types::{ClusterId, Lsn, MetadataImage, Rng};
use streamkeeper_state::coordinator::Assignors;
use streamkeeper_storage::disk::Disk;
use streamkeeper_storage::disk::sim::SimDisk;
use streamkeeper_storage::log::Logs;
use streamkeeper_storage::store::{KvStore, MemStore};
use tokio::sync::{mpsc, watch};

use crate::checkpoint::Checkpointer;
use crate::checkpoint::policy::CheckpointPolicy;
use crate::commit::appender::Appender;
use crate::commit::staged::{StagedBatches, SyncJob};
use crate::commit::{CommitBatch, Committer};
use crate::disk_space::DiskMonitor;
use crate::engine::Identity;
use crate::handle::{Handle, Shared};
use crate::metrics::Metrics;
use crate::progress::Progress;
use crate::recovery::loader::{self, Recovered, RecoverySource};
use crate::sequencer::batching::Batcher;
use crate::{BATCHES_QUEUED_MAX, Durability, OpenError, Options, Status};

/// A disk with an empty data directory.
pub(crate) fn empty_disk(seed: u64) -> SimDisk {
    let disk = SimDisk::for_seed(seed);
    disk.create_dir_all(&data_dir()).unwrap();
    disk.sync_dir(&PathBuf::from("/")).unwrap();
    disk
}

/// Recovers a broker from a disk and a KV store.
pub(crate) fn load(
    disk: &SimDisk,
    store: Box<dyn KvStore>,
    config: &Arc<Config>,
    clock: Clock,
    seed: u64,
) -> Result<Loaded, OpenError> {
    static METRICS: OnceLock<Arc<Metrics>> = OnceLock::new();
    let options = Options {
        data_dir: data_dir(),
        durability: Durability::configured(config),
        config: Arc::clone(config),
        clock,
        seed,
        metrics: Arc::clone(METRICS.get_or_init(|| Arc::new(Metrics::new().unwrap()))),
        assignors: Assignors::default(),
        predecessor: None,
    };
    let disk: Arc<dyn Disk> = Arc::new(disk.clone());
    let source = RecoverySource {
        disk: Arc::clone(&disk),
        journal_dir: data_dir().join("journal"),
        logs_dir: data_dir().join("logs"),
        store,
        identity: Identity { cluster_id: ClusterId::from("simulated"), node_id: 1 },
        // Under the smaller limits, files are closed and reopened constantly.
        open_files_max: [4, 16, 512][usize::try_from(seed % 3).unwrap()],
    };
    Ok(Loaded { recovered: loader::recover(&options, source, Rng::from_seed(seed))?, options, disk })
}

/// Starts an empty runtime on a tokio task instead of threads, so that it follows tokio's virtual time. It never
/// checkpoints.
pub fn start_in_tasks(mut config: Config, clock: Clock, seed: u64) -> Handle {
    config.checkpoint_interval_ms = i64::MAX;
    let config = Arc::new(config);
    let loaded = load(&empty_disk(seed), Box::new(MemStore::default()), &config, clock, seed).unwrap();
    let Parts { mut batcher, mut committer, image, logs, clock, .. } = loaded.into_parts();
    let (inbox, mut queued) = mpsc::channel(500);
    let handle = Handle { shared: Arc::new(Shared::minimal(inbox, image, config, logs, clock.clone())) };
    tokio::spawn(async move {
        loop {
            let work = tokio::select! {
                biased;
                Some(work) = queued.recv() => work,
                () = clock.sleep_until(batcher.next_deadline().unwrap()) => Vec::new(),
            };
            commit_now(&mut committer, batcher.next_batch(&clock, work.into_iter(), Lsn(0)));
            while batcher.has_backlog() {
                commit_now(&mut committer, batcher.next_batch(&clock, std::iter::empty(), Lsn(0)));
            }
        }
    });
    handle
}

pub(crate) fn commit_now(committer: &mut Committer, batch: CommitBatch) {
    committer.stage(batch).map_err(|failed| failed.1).unwrap().into_iter().for_each(SyncJob::run);
    committer.group_commit().map_err(|failed| failed.1).unwrap();
}

pub(crate) fn data_dir() -> PathBuf {
    PathBuf::from("/data")
}

/// A broker that has been loaded but not started.
pub(crate) struct Loaded {
    pub(crate) recovered: Recovered,
    pub(crate) options: Options,
    disk: Arc<dyn Disk>,
}

/// The connected parts of a runtime, none of which runs by itself.
#[cfg_attr(not(test), expect(dead_code, reason = "only this crate's simulation steps all parts"))]
pub(crate) struct Parts {
    pub(crate) batcher: Batcher,
    pub(crate) to_committer: mpsc::Sender<CommitBatch>,
    pub(crate) committer: Committer,
    pub(crate) checkpointer: Checkpointer,
    pub(crate) checkpointed: watch::Receiver<Lsn>,
    pub(crate) disk_monitor: Arc<DiskMonitor>,
    pub(crate) image: watch::Receiver<Arc<MetadataImage>>,
    pub(crate) logs: Arc<Logs>,
    pub(crate) clock: Clock,
}

impl Loaded {
    pub(crate) fn into_parts(self) -> Parts {
        let Self { recovered, options, disk } = self;
        let reserved_bytes = options.config.disk_free_min_bytes;
        let disk_monitor = Arc::new(DiskMonitor::new(disk, data_dir(), reserved_bytes, Arc::clone(&options.metrics)));
        let progress = Arc::new(Progress::new(recovered.engine.last_lsn()));
        progress.journal_bytes.store(recovered.journal.consumed_bytes(), Ordering::Release);
        let (image, image_rx) = watch::channel(Arc::clone(recovered.engine.image()));
        let (status, _) = watch::channel(Status::Serving);
        let (to_committer, batches) = mpsc::channel(BATCHES_QUEUED_MAX);
        let (checkpoints, jobs) = mpsc::channel(1);
        let (done, checkpoint_lsn_rx) = watch::channel(recovered.checkpoint_lsn);
        let metrics = &options.metrics;
        let committer = Committer {
            journal: recovered.journal,
            batches,
            appender: Appender::new(recovered.log_writer, &options),
            staged: StagedBatches::default(),
            checkpoints,
            logs: Arc::clone(&recovered.logs),
            progress: Arc::clone(&progress),
            image,
            access: watch::Sender::default(),
            registry: watch::Sender::default(),
            published_lsn: watch::channel(Lsn(0)).0,
            last_checkpoint: Lsn(0),
            status: status.clone(),
            durability: options.durability,
            loss_marker: recovered.loss_marker,
            history: None,
            crashed: Arc::new(AtomicBool::new(false)),
            space: Arc::clone(&disk_monitor),
            metrics: Arc::clone(metrics),
        };
        let checkpointer = Checkpointer {
            store: recovered.store,
            jobs,
            progress: Arc::clone(&progress),
            status,
            done,
            space_wait: recovered.space_wait,
            space: Arc::clone(&disk_monitor),
            metrics: Arc::clone(metrics),
        };
        let policy = CheckpointPolicy::of(&options.config);
        Parts {
            batcher: Batcher::after_load(recovered.engine, recovered.dirty, progress, policy, Arc::clone(metrics))
                .with_disk_monitor(&disk_monitor),
            to_committer,
            committer,
            checkpointer,
            checkpointed: checkpoint_lsn_rx,
            disk_monitor,
            image: image_rx,
            logs: recovered.logs,
            clock: options.clock,
        }
    }
}
