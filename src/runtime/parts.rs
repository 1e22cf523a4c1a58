//! Connects the sequencer, the committer and the checkpointer. Simulations step these parts themselves.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use streamkeeper_base::config::Config;
use streamkeeper_base::types::Lsn;
use streamkeeper_state::coordinator::AssignmentTask;
use streamkeeper_storage::disk::Disk;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use crate::checkpoint::policy::CheckpointPolicy;
use crate::checkpoint::{self, Checkpointer};
use crate::commit::Committer;
use crate::commit::staged::StagedBatches;
use crate::disk_space::DiskMonitor;
use crate::handle::Shared;
use crate::history::History;
use crate::progress::Progress;
use crate::recovery::Recovered;
use crate::sequencer::Sequencer;
use crate::sequencer::batching::Batcher;
use crate::turn::Turns;
use crate::{Extension, Handle, Options, Status, assignments};

/// Capacity of the committer's queue, in commit batches. The sequencer waits while the queue is full.
pub const BATCHES_QUEUED_MAX: usize = 16;

/// The connected parts of a runtime, none of which runs yet.
pub struct Parts<X: Extension> {
    pub handle: Handle<X>,
    pub sequencer: Sequencer<X>,
    pub committer: Committer<X>,
    pub checkpointer: Checkpointer,
    pub assignments: mpsc::Receiver<AssignmentTask>,
}

impl<X: Extension> Parts<X> {
    pub fn connect(
        recovered: Recovered<X>,
        options: &Options,
        disk: Arc<dyn Disk>,
        history: Option<Arc<History>>,
    ) -> Self {
        let Recovered { engine, journal, store, checkpoint_lsn, .. } = recovered;
        let Options { config, clock, metrics, .. } = options;

        // The state that the threads share.
        let min_bytes = config.with_dynamic(&engine.image().broker_configs).disk_free_min_bytes;
        let space = Arc::new(DiskMonitor::new(disk, options.data_dir.clone(), min_bytes, Arc::clone(metrics)));
        let progress = Arc::new(Progress::new(engine.last_lsn()));
        progress.journal_bytes.store(journal.consumed_bytes(), Ordering::Release);
        progress.stored_lsn.store(checkpoint_lsn.0, Ordering::Release);
        metrics.store.set_health(store.health());
        metrics.store.set_journal_live_bytes(journal.live_bytes());

        // The channels between them.
        let (status, status_rx) = watch::channel(Status::Serving);
        let (image, image_rx) = watch::channel(Arc::clone(engine.image()));
        let (published_lsn, changes) = watch::channel(engine.last_lsn());
        let (commit_queue, commit_queue_rx) = mpsc::channel(BATCHES_QUEUED_MAX);
        let (checkpoints, jobs) = mpsc::channel(checkpoint::WORK_QUEUED_MAX);
        let (assignment_queue, assignments) = mpsc::channel(assignments::QUEUED_MAX);
        let (done, checkpoint_done) = watch::channel(checkpoint_lsn);
        let (inbox, inbox_rx) = mpsc::channel(inbox_capacity(config));

        let policy = CheckpointPolicy::of(config);
        let batcher = Batcher::after_load(engine, recovered.dirty, Arc::clone(&progress), policy, Arc::clone(metrics));
        let shared = Shared {
            inbox,
            turns: Turns::default(),
            next_reply_id: AtomicU64::new(1),
            image: image_rx,
            status: status_rx.clone(),
            low_disk_space: space.low_disk_space(),
            is_short_of_group_memory: Arc::clone(&batcher.state_monitor.is_short_of_group_memory),
            config: Arc::clone(config),
            memory: recovered.memory,
            clock: clock.clone(),
            changes,
            checkpointed: checkpoint_done.clone(),
            durability: options.durability,
            committer: commit_queue.downgrade(),
            checkpointer: checkpoints.downgrade(),
            disk: Some(Arc::clone(&space)),
            history: history.clone(),
        };
        let sequencer = Sequencer {
            batcher: batcher.with_disk_monitor(&space),
            inbox: inbox_rx,
            committer: commit_queue,
            assignments: assignment_queue,
            status: status_rx,
            low_disk_space: space.low_disk_space(),
            checkpoint_done,
            clock: clock.clone(),
            stop: CancellationToken::new(),
        };
        let committer = Committer {
            journal,
            batches: commit_queue_rx,
            logs: recovered.logs,
            staged: StagedBatches::default(),
            checkpoints,
            progress: Arc::clone(&progress),
            image,
            published_lsn,
            last_checkpoint: Lsn(0),
            status: status.clone(),
            durability: options.durability,
            loss_marker: recovered.loss_marker,
            history,
            crashed: Arc::default(),
            space: Arc::clone(&space),
            metrics: Arc::clone(metrics),
        };
        let (space_wait, metrics) = (recovered.space_wait, Arc::clone(metrics));
        let checkpointer = Checkpointer { store, jobs, progress, status, done, space, space_wait, metrics };
        Self { handle: Handle { shared: Arc::new(shared) }, sequencer, committer, checkpointer, assignments }
    }
}

/// The capacity of the sequencer's queue, in requests.
pub fn inbox_capacity(config: &Config) -> usize {
    usize::try_from(config.queued_max_requests).unwrap_or(1).max(1)
}
