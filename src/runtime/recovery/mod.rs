//! Recovery: loads a data directory and restores the engine to the last acknowledged change.
//!
//! 1. Read the journal entries after the KV store's checkpoint, keeping the latest value of each key and skipping
//!    record batches.
//! 2. Replay the store in key order, with those values applied on top. The state machines accept records in any order.
//! 3. The caller recovers its partition logs, if it has any, and calls [`Replayed::finish`].
//!
//! Nothing on disk is modified until the directory is known to be a Streamkeeper data directory in a supported format.
//! Corrupt data is reported as an error and left in place.

pub mod replay;

use std::path::PathBuf;
use std::sync::Arc;

use streamkeeper_base::types::{ClusterId, Lsn, Rng, TopicId};
use streamkeeper_platform::budget::Budget;
use streamkeeper_state::Env;
use streamkeeper_storage::disk::{Disk, RetryingDisk};
use streamkeeper_storage::journal::{self, Entry, Journal, MISSING_BATCH, ReferencedBatches, TornTail};
use streamkeeper_storage::store::{DataDir, KvStore, LossMarker, ScratchStore, SledStore, StoreError};

use crate::checkpoint::dirty::DirtyState;
use crate::checkpoint::policy::CheckpointPolicy;
use crate::commit::logs::Logs;
use crate::engine::{Engine, Identity};
use crate::failures::OpenFailure;
use crate::space_wait::SpaceWait;
use crate::{Durability, Extension, Failure, Input, Loaded, OpenError, Options};

/// The storage to recover from.
pub struct RecoverySource {
    pub disk: Arc<dyn Disk>,
    pub journal_dir: PathBuf,
    pub logs_dir: PathBuf,
    pub store: Box<dyn KvStore>,
    pub identity: Identity,
}

/// Locks a data directory and opens its KV store, creating both if necessary. The journal is accessed through `disk`.
pub fn open(options: &Options, disk: Arc<dyn Disk>) -> Result<(DataDir, RecoverySource, Rng), OpenError> {
    let mut rng = Rng::from_seed(options.seed);
    let configured_id = options.config.cluster_id.as_deref();
    let cluster_id = || match configured_id {
        Some(id) => ClusterId::from(id),
        None => ClusterId::from(TopicId::from_bytes(rng.uuid_bytes()).to_string()),
    };
    let dir = DataDir::open_with(&options.durability.disk(), &options.data_dir, cluster_id)?;
    if dir.is_new() {
        tracing::info!(dir = %options.data_dir.display(), "created a new data directory");
    } else if let Some(configured) = configured_id.filter(|id| **id != *dir.cluster_id().as_str()) {
        let (dir, stored, configured) = (options.data_dir.clone(), dir.cluster_id().clone(), configured.to_owned());
        return Err(OpenFailure::OtherCluster { dir, stored, configured }.into());
    }

    let store = open_store(&dir, options.durability, &*disk)?;
    let source = RecoverySource {
        disk,
        journal_dir: dir.journal_dir(),
        logs_dir: dir.logs_dir(),
        store,
        identity: Identity { cluster_id: dir.cluster_id().clone(), node_id: options.config.node_id },
    };
    Ok((dir, source, rng))
}

fn open_store(dir: &DataDir, durability: Durability, disk: &dyn Disk) -> Result<Box<dyn KvStore>, StoreError> {
    if durability == Durability::Ephemeral {
        return Ok(Box::new(ScratchStore::open(dir)?));
    }

    let mut opened = SledStore::open(dir);
    if matches!(opened, Err(StoreError::NoSpace { .. })) {
        // Deleting the spare journal files may free enough space.
        let removal = journal::remove_spares(disk, &dir.journal_dir());
        if removal.is_ok() {
            opened = SledStore::open(dir);
        }
    }
    Ok(Box::new(opened?))
}

/// The state as of the last acknowledged change, except for the journal's record batches.
pub struct Replayed<X: Extension> {
    pub engine: Engine<X>,
    pub store: Box<dyn KvStore>,
    /// The journal's changes after the checkpoint.
    pub dirty: DirtyState,
    pub memory: Budget,
    /// Has the disk that the journal writes to.
    pub journal_options: journal::Options,
    pub checkpoint_lsn: Lsn,
    journal: Journal,
    space_wait: Arc<SpaceWait>,
    identity: Identity,
    last_lsn: Lsn,
    records: usize,
}

impl<X: Extension> Replayed<X> {
    /// Replays the KV store and the journal. `check` can reject the directory, given the checkpoint's LSN, before
    /// the journal is changed. `visit` gets the journal's entries after the checkpoint.
    pub fn read(
        options: &Options,
        source: RecoverySource,
        rng: Rng,
        batches: Arc<dyn ReferencedBatches>,
        check: &dyn Fn(&journal::Options, Lsn) -> Result<(), OpenError>,
        visit: &mut dyn FnMut(&Entry),
    ) -> Result<Self, OpenError> {
        let RecoverySource { disk, journal_dir: dir, mut store, identity, .. } = source;
        let checkpoint_lsn = store.checkpoint_lsn()?;
        let space_wait = Arc::new(SpaceWait::new(Arc::clone(&disk), dir.clone()));
        let disk: Arc<dyn Disk> = Arc::new(RetryingDisk { disk, policy: Arc::clone(&space_wait) });
        let file_bytes = CheckpointPolicy::of(&options.config).file_bytes;
        let journal_options = journal::Options { disk, dir, file_bytes, batches };
        check(&journal_options, checkpoint_lsn)?;

        let mut dirty = DirtyState::default();
        let (journal, scan) = Journal::open(&journal_options, checkpoint_lsn, &mut |entry| {
            dirty.track::<X>(&entry);
            visit(&entry);
            Ok(())
        })?;
        if let Some(torn_tail) = &scan.torn_tail {
            log_torn_tail(torn_tail);
        }

        let mut engine = Engine::new(Env::new(Arc::clone(&options.config), rng, options.clock.now()));
        let records = replay::replay(&mut engine, store.as_mut(), &mut dirty)?;
        let memory = Budget::of(&options.config);
        Ok(Self {
            engine,
            store,
            dirty,
            memory,
            journal_options,
            journal,
            space_wait,
            identity,
            checkpoint_lsn,
            last_lsn: scan.last,
            records,
        })
    }

    /// Builds the soft state. The caller must have confirmed the store.
    pub fn finish(self, options: &Options, logs: X::Logs) -> Recovered<X> {
        let Self { mut engine, store, dirty, memory, journal_options, mut journal, space_wait, checkpoint_lsn, .. } =
            self;
        journal.limit_disk_bytes(CheckpointPolicy::of(&options.config).disk_bytes_max);
        // Loading may take longer than a session timeout, so start all timers from the current time.
        engine.read_clock(&options.clock);
        engine.finish_load(self.last_lsn, &self.identity);
        let loaded = Loaded { groups: engine.coordinator().group_count(), records: self.records };
        Recovered {
            engine,
            journal,
            store,
            logs,
            space_wait,
            checkpoint_lsn,
            dirty,
            loaded,
            memory,
            disk: journal_options.disk,
            loss_marker: None,
        }
    }
}

/// The result of recovery.
pub struct Recovered<X: Extension> {
    pub engine: Engine<X>,
    pub journal: Journal,
    pub store: Box<dyn KvStore>,
    pub logs: X::Logs,
    /// The retry policy of the journal and the log writer for a full disk.
    pub(crate) space_wait: Arc<SpaceWait>,
    pub checkpoint_lsn: Lsn,
    /// The journal's changes after the checkpoint, which the next checkpoint must store.
    pub dirty: DirtyState,
    pub loaded: Loaded,
    pub memory: Budget,
    /// The disk that the journal writes to.
    pub disk: Arc<dyn Disk>,
    /// Set before serving, with relaxed durability.
    pub(crate) loss_marker: Option<LossMarker>,
}

impl<X: Extension> Recovered<X> {
    /// Processes an input before the committer runs, and journals its entry. Returns whether anything changed.
    pub fn step(&mut self, input: impl Into<Input<X>>) -> Result<bool, OpenError> {
        let step = self.engine.step(input.into(), None);
        let entries: Vec<_> = step.entry.into_iter().chain(step.excess).collect();
        if entries.is_empty() {
            return Ok(false);
        }

        let failed = |failure: Failure| OpenError::other(failure.to_string());
        self.logs.append_at_startup(&entries, self.engine.image()).map_err(failed)?;
        for entry in &entries {
            self.dirty.track::<X>(entry);
        }
        self.journal.write(&entries)?;
        for update in self.engine.extension.take_updates() {
            self.logs.publish(update).map_err(failed)?;
        }
        Ok(true)
    }
}

fn log_torn_tail(TornTail { file, offset, lsn, frames, problem }: &TornTail) {
    let file = file.display();
    if *problem == MISSING_BATCH {
        tracing::warn!(%file, offset, %lsn, frames, "{problem}; discarded the changes from this LSN on, which were never synced (durability=relaxed)");
    } else {
        tracing::info!(%file, offset, %lsn, frames, "{problem}; truncated the unsynced entries at the end of the journal");
    }
}
