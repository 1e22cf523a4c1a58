//! Loading, starting and stopping the broker's runtime.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use streamkeeper_base::config::Config;
use streamkeeper_base::types::{AccessImage, MetadataImage, TopicId, TopicName};
use streamkeeper_log::BackgroundWrite;
use streamkeeper_runtime::Failure;
use streamkeeper_storage::disk::{DescriptorBudget, Disk};
use streamkeeper_storage::store::DataDir;
use tokio::sync::mpsc;

use crate::backup::Backups;
use crate::handle::Shared;
use crate::maintenance::compaction::Cleaner;
use crate::maintenance::retention::{RetentionTask, Trimmer};
use crate::maintenance::{self, Schedule, Schedules, offsets_topic};
use crate::recovery::{Recovered, recover};
use crate::successor::prepare_to_serve;
use crate::{Cluster, Handle, Loaded, OpenError, Options, PredecessorState};

/// The recovered state of a data directory that has no trace of this startup yet.
pub struct OpenedRuntime(streamkeeper_runtime::OpenedRuntime<Cluster>);

/// A runtime that has been loaded but not started.
pub struct LoadedRuntime(pub(crate) streamkeeper_runtime::LoadedRuntime<Cluster>);

/// A started runtime: its tasks and threads, and a handle to them.
pub struct Runtime {
    runtime: streamkeeper_runtime::Runtime<Cluster>,
    handle: Handle,
}

impl OpenedRuntime {
    /// Recovers every acknowledged change. Blocks.
    pub fn open(options: &Options) -> Result<Self, OpenError> {
        Self::open_on(options, Arc::new(options.durability.disk()))
    }

    /// The journal and the partition logs are accessed through `disk`.
    pub fn open_on(options: &Options, disk: Arc<dyn Disk>) -> Result<Self, OpenError> {
        let opened = streamkeeper_runtime::OpenedRuntime::open(options, disk, |options, source, rng| {
            recover(options, source, rng, DescriptorBudget::of_process().log_files)
        });
        opened.map(Self)
    }

    /// For a command that works on the data directory without serving it.
    pub fn into_parts(self) -> (DataDir, Recovered) {
        (self.0.dir, self.0.recovered)
    }

    pub fn config(&self) -> Arc<Config> {
        Arc::clone(&self.0.options.config)
    }

    pub fn image(&self) -> Arc<MetadataImage> {
        Arc::clone(self.0.recovered.engine.image())
    }

    pub fn access(&self) -> Arc<AccessImage> {
        Arc::clone(self.0.recovered.engine.extension.access.hard.image())
    }

    /// See [`streamkeeper_runtime::OpenedRuntime::reject`].
    pub fn reject(self) {
        self.0.reject();
    }

    /// Makes the startup's first writes. Blocks.
    ///
    /// `predecessor` is set if this runtime replaces another one without keeping its data, as after a test reset.
    pub fn accept(self, predecessor: Option<PredecessorState>) -> Result<LoadedRuntime, OpenError> {
        self.prepare(predecessor)?.0.record_run().map(LoadedRuntime)
    }

    /// The part of [`Self::accept`] that a simulated disk supports.
    pub(crate) fn prepare(self, predecessor: Option<PredecessorState>) -> Result<LoadedRuntime, OpenError> {
        self.0.accept(|recovered, options| prepare_to_serve(recovered, options, predecessor)).map(LoadedRuntime)
    }
}

impl LoadedRuntime {
    /// Assigns these ids to the topics that are later created under these names. Only valid for an empty data
    /// directory.
    pub fn reuse_topic_ids(&mut self, ids: BTreeMap<TopicName, TopicId>) {
        self.0.recovered.engine.metadata.hard.reuse_ids(ids);
    }

    /// Starts the tasks and threads. Must be called within a tokio runtime.
    pub fn start(mut self) -> Runtime {
        let options = self.0.options.clone();
        let appender = &mut self.0.recovered.logs;
        appender.begin_commits();
        let writes = appender.writer.background_writes();
        let (logs, access, registry) =
            (Arc::clone(&appender.readers), appender.access.subscribe(), appender.registry.subscribe());
        let mut runtime = self.0.start();
        runtime.spawn_thread("segment-writer", move || writes.into_iter().for_each(BackgroundWrite::run));

        let space = Arc::clone(runtime.handle().disk().expect("the runtime has a data directory"));
        let stop = runtime.maintenance_stop.clone();
        let backups = Backups::new(&space, &options, stop.clone());
        let trimmer = Trimmer {
            space: Arc::clone(&space),
            dir: runtime.dir_lock(),
            lock: Arc::clone(&backups.trim_lock),
            stop: stop.clone(),
        };
        let (cleaner_jobs, jobs) = mpsc::channel(1);
        let lock = Arc::clone(&backups.compaction_lock);
        let cleaner = Cleaner { jobs, lock, stop: stop.clone(), space: Arc::clone(&space), metrics: options.metrics };
        runtime.spawn_thread("log-cleaner", move || cleaner.run());

        let (retention, retention_trigger) = Schedule::channel(&space);
        let (compaction, compaction_trigger) = Schedule::channel(&space);
        let (offsets_topic_readers, readers) = mpsc::channel(offsets_topic::READERS_QUEUED_MAX);
        let shared = Shared {
            runtime: runtime.handle().clone(),
            logs,
            remote_logs: None,
            access,
            registry,
            dead_letter_failures: Mutex::default(),
            retention_trigger,
            compaction_trigger,
            offsets_topic_readers,
            backups: Some(Arc::new(backups)),
        };
        let handle = Handle { shared: Arc::new(shared) };
        let schedules = Schedules { retention, compaction };
        let retention = RetentionTask::new(trimmer, Arc::clone(&runtime.holds));
        runtime.spawn_maintenance(maintenance::run(
            handle.clone(),
            schedules,
            retention,
            cleaner_jobs,
            readers,
            space,
            stop,
        ));
        Runtime { runtime, handle }
    }
}

impl Runtime {
    pub fn handle(&self) -> &Handle {
        &self.handle
    }

    /// The number of groups and records loaded at startup.
    pub fn loaded(&self) -> Loaded {
        self.runtime.loaded()
    }

    /// See [`streamkeeper_runtime::Runtime::stop`].
    pub async fn stop(self) -> Result<(), Failure> {
        self.runtime.stop().await
    }

    /// See [`streamkeeper_runtime::Runtime::crash`].
    pub async fn crash(self) {
        self.runtime.crash().await;
    }
}
