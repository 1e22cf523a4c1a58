//! The gateway's diskless runtime. Its journal is a [`RemoteJournal`], and its topics and committed offsets live in
//! another cluster.
//!
//! It uses the same engine, batcher and sequencer as the broker, but has no partition logs, checkpoints or I/O threads.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use streamkeeper_runtime::commit::{CommitBatch, total_bytes};
use streamkeeper_runtime::handle::Shared;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use super::engine::remote::update_topics;
pub use super::engine::remote::{Input, TopicChanges};
pub use super::remote_logs::{RemoteLogs, SampleRequest};
use streamkeeper_base::config::Config;
use streamkeeper_base::types::{ClusterId, Lsn, Rng, TransactionalId};
pub use streamkeeper_log::Bounds;
use streamkeeper_log::Logs;
use streamkeeper_platform::clock::Clock;
use streamkeeper_runtime::assignments;
use streamkeeper_runtime::engine::Identity;
use streamkeeper_runtime::parts::{BATCHES_QUEUED_MAX, inbox_capacity};
use streamkeeper_runtime::progress::Progress;
use streamkeeper_runtime::sequencer::Sequencer;
use streamkeeper_runtime::sequencer::batching::Batcher;
use streamkeeper_state::Env;
use streamkeeper_state::coordinator::Assignors;
use streamkeeper_state::coordinator::remote::GroupInventory;
use streamkeeper_storage::journal::Entry;

use super::engine::Engine;
use super::persist::{self, PersistError};
use super::{Handle, Loaded, Status};
use crate::history::History;
use crate::maintenance::holds;
use crate::metrics::Metrics;

/// Further transactions of dead members are left to time out.
const ABANDONED_QUEUED_MAX: usize = 10_000;

/// Durable storage for the journal entries of a diskless runtime.
pub trait RemoteJournal {
    /// A fatal error, after which the entries may or may not be durable.
    type Failure;

    /// Makes `entries` durable atomically. Fails if another runtime has taken over the journal.
    fn commit(&mut self, entries: &[Entry]) -> impl Future<Output = Result<(), Self::Failure>> + Send;
}

/// A diskless runtime that has been loaded but not started.
pub struct RemoteRuntime {
    engine: Engine,
    clock: Clock,
    pub loaded: Loaded,
}

impl RemoteRuntime {
    /// Replays `records`, the latest value of each key.
    pub fn load(
        records: &BTreeMap<Bytes, Bytes>,
        config: &Config,
        clock: Clock,
        seed: u64,
    ) -> Result<Self, PersistError> {
        let mut config = config.clone();
        // Disable offset expiration. Its sweep deletes empty groups that have no offsets. No group has offsets here,
        // because they are stored in the other cluster.
        config.offsets_retention_check_interval_ms = i64::MAX;

        let mut engine = Engine::new(Env::new(Arc::new(config), Rng::from_seed(seed), clock.now()));
        engine.env.has_offsets = false;

        for (key, value) in records {
            let (lsn, record) = persist::read(key, Some(value))?;
            engine.load(lsn, &record);
        }
        let loaded = Loaded { groups: engine.coordinator().group_count(), records: records.len() };
        Ok(Self { engine, clock, loaded })
    }

    /// The loaded streams groups and the topics of their topologies.
    pub fn group_inventory(&self) -> GroupInventory {
        self.engine.coordinator().inventory()
    }

    /// Returns the transactional ids of dead members, one for each removal.
    pub fn abandoned_transactions(&mut self) -> mpsc::Receiver<TransactionalId> {
        let (sender, ids) = mpsc::channel(ABANDONED_QUEUED_MAX);
        self.engine.extension.abandoned = Some(sender);
        ids
    }

    /// Returns a handle and the future that drives the runtime. The future completes when a journal commit fails, or
    /// when `stop` is cancelled and all earlier inputs are durable.
    pub fn start<R: RemoteJournal>(
        self,
        topics: TopicChanges,
        mut journal: R,
        (logs, history): (Arc<RemoteLogs>, Arc<History>),
        metrics: Arc<Metrics>,
        stop: CancellationToken,
    ) -> (Handle, impl Future<Output = Result<(), R::Failure>>) {
        let Self { mut engine, clock, .. } = self;
        update_topics(&mut engine, topics);
        engine.read_clock(&clock);
        engine.finish_load(Lsn(0), &Identity { cluster_id: ClusterId::default(), node_id: -1 });

        let config = Arc::clone(&engine.env.config);
        let progress = Arc::new(Progress::new(engine.last_lsn()));
        let (inbox, inbox_rx) = mpsc::channel(inbox_capacity(&config));
        let (image, image_rx) = watch::channel(Arc::clone(engine.image()));
        let (committer, mut batches) = mpsc::channel(BATCHES_QUEUED_MAX);
        let (assignments, assignments_rx) = mpsc::channel(assignments::QUEUED_MAX);
        let mut shared = Shared::minimal(inbox, image_rx, config, clock.clone());
        shared.history = Some(Arc::clone(&history));

        let sequencer = Sequencer {
            batcher: Batcher::without_store(engine, Arc::clone(&progress), Arc::clone(&metrics)),
            inbox: inbox_rx,
            committer,
            assignments,
            status: watch::channel(Status::Serving).1,
            low_disk_space: shared.low_disk_space.clone(),
            checkpoint_done: shared.checkpointed.clone(),
            clock,
            stop: stop.clone(),
        };
        let handle = Handle::minimal(shared, Arc::new(Logs::none()), Some(logs));

        let holds_handle = handle.clone();
        let holds_task = stop.clone().run_until_cancelled_owned(async move { holds::run(&holds_handle).await });
        let assignor_task = assignments::run((*handle).clone(), Assignors::default(), assignments_rx, stop);
        let sequencer_task = async {
            tokio::join!(sequencer.run(), assignor_task, holds_task);
            Ok(())
        };

        let committer_task = async move {
            while let Some(first) = batches.recv().await {
                let batch = CommitBatch::merge_queued(first, &mut batches);
                if let Some(last) = batch.entries.last() {
                    let timing = metrics.journal.time_sync();
                    journal.commit(&batch.entries).await?;
                    timing.done();
                    let bytes = u64::try_from(total_bytes(&batch.entries)).unwrap_or(u64::MAX);
                    metrics.journal.record_group_commit(batch.entries.len(), bytes);
                    progress.durable_lsn.store(last.lsn.0, Ordering::Release);
                }
                history.append(&batch.events);
                if let Some(new_image) = batch.image {
                    image.send_replace(new_image);
                }
                for (sender, outcome) in batch.replies {
                    // The client may have disconnected.
                    let _ = sender.send(outcome);
                }
            }
            Ok(())
        };

        // A failed commit ends the future at once, which cancels the sequencer.
        let run = async { tokio::try_join!(sequencer_task, committer_task).map(|((), ())| ()) };
        (handle, run)
    }
}
