//! A runtime on a simulated disk and without threads, for the simulations, which step its parts themselves.

#![allow(clippy::indexing_slicing, clippy::unwrap_used, reason = "only tests use this module")]

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use streamkeeper_base::config::Config;
use streamkeeper_base::types::{ClusterId, Lsn, Rng};
use streamkeeper_platform::clock::Clock;
use streamkeeper_runtime::commit::staged::SyncJob;
use streamkeeper_runtime::commit::{CommitBatch, Committer};
use streamkeeper_runtime::engine::Identity;
use streamkeeper_runtime::handle::Shared;
use streamkeeper_runtime::parts::Parts;
use streamkeeper_runtime::recovery::RecoverySource;
use streamkeeper_runtime::sequencer::Sequencer;
use streamkeeper_state::coordinator::Assignors;
use streamkeeper_storage::disk::Disk;
use streamkeeper_storage::disk::sim::SimDisk;
use streamkeeper_storage::store::{KvStore, MemStore};
use tokio::sync::mpsc;

use crate::handle::Handle;
use crate::metrics::Metrics;
use crate::recovery::{Recovered, recover};
use crate::{Cluster, Durability, OpenError, Options};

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
    };
    let disk: Arc<dyn Disk> = Arc::new(disk.clone());
    let source = RecoverySource {
        disk: Arc::clone(&disk),
        journal_dir: data_dir().join("journal"),
        logs_dir: data_dir().join("logs"),
        store,
        identity: Identity { cluster_id: ClusterId::from("simulated"), node_id: 1 },
    };
    // Under the smaller limits, files are closed and reopened constantly.
    let open_files_max = [4, 16, 512][usize::try_from(seed % 3).unwrap()];
    Ok(Loaded { recovered: recover(&options, source, Rng::from_seed(seed), open_files_max)?, options, disk })
}

/// Starts an empty runtime on a tokio task instead of threads, so that it follows tokio's virtual time. It never
/// checkpoints.
pub fn start_in_tasks(mut config: Config, clock: Clock, seed: u64) -> Handle {
    config.checkpoint_interval_ms = i64::MAX;
    let config = Arc::new(config);
    let loaded = load(&empty_disk(seed), Box::new(MemStore::default()), &config, clock, seed).unwrap();
    let Parts { sequencer: Sequencer { mut batcher, clock, .. }, mut committer, .. } = loaded.into_parts();
    let (inbox, mut queued) = mpsc::channel(500);
    let handle = Handle::minimal(
        Shared::minimal(inbox, committer.image.subscribe(), config, clock.clone()),
        Arc::clone(&committer.logs.readers),
        None,
    );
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

pub(crate) fn commit_now(committer: &mut Committer<Cluster>, batch: CommitBatch<Cluster>) {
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

impl Loaded {
    pub(crate) fn into_parts(mut self) -> Parts<Cluster> {
        self.recovered.logs.begin_commits();
        Parts::connect(self.recovered, &self.options, self.disk, None)
    }
}
