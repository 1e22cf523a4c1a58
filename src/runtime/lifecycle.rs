//! Loading, starting and stopping a runtime.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::thread::JoinHandle;

use futures_util::future::{join_all, join3};
use parking_lot::Mutex;
use streamkeeper_base::types::Rng;
use streamkeeper_platform::system::is_nfs;
use streamkeeper_storage::disk::{Disk, Volume};
use streamkeeper_storage::store::{DataDir, origin, retention_hold};
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::blocking::run_blocking;
use crate::history::History;
use crate::holds::{self, Holds};
use crate::kept_retention::keep_retention;
use crate::parts::Parts;
use crate::recovery::{self, Recovered, RecoverySource};
use crate::{Extension, Failure, Handle, Loaded, OpenError, Options, Status, assignments, disk_space, panics};

/// A started runtime: its tasks and threads, and a handle to them.
pub struct Runtime<X: Extension> {
    handle: Handle<X>,
    loaded: Loaded,
    stop: CancellationToken,
    sequencer: tokio::task::JoinHandle<()>,
    maintenance: Vec<tokio::task::JoinHandle<()>>,
    /// Cancelled when the runtime stops.
    pub maintenance_stop: CancellationToken,
    /// Cancels the maintenance tasks when the runtime is dropped. Those tasks hold a `Handle`, which would otherwise
    /// keep the sequencer running.
    maintenance_guard: DropGuard,
    pub holds: Arc<Mutex<Holds>>,
    threads: Vec<JoinHandle<()>>,
    status: watch::Sender<Status>,
    crash_guard: CrashGuard,
    dir: Arc<DataDir>,
}

/// When dropped, stops the runtime as a crash would. Has no effect if the runtime has already stopped.
struct CrashGuard {
    sequencer: AbortHandle,
    crashed: Arc<AtomicBool>,
}

impl Drop for CrashGuard {
    fn drop(&mut self) {
        self.crashed.store(true, Ordering::Release);
        self.sequencer.abort();
    }
}

/// The recovered state of a data directory that has no trace of this startup yet.
pub struct OpenedRuntime<X: Extension> {
    pub recovered: Recovered<X>,
    pub options: Options,
    pub dir: DataDir,
    disk: Arc<dyn Disk>,
}

/// A runtime that has been loaded but not started.
pub struct LoadedRuntime<X: Extension> {
    pub recovered: Recovered<X>,
    pub options: Options,
    dir: DataDir,
    disk: Arc<dyn Disk>,
    holds: Holds,
    /// False on a simulated disk.
    keeps_history: bool,
}

impl<X: Extension> OpenedRuntime<X> {
    /// Recovers every acknowledged change through `disk`. Blocks.
    ///
    /// # Errors
    /// [`OpenError`] if the directory is in use, corrupt, in a newer format or not writable. Corrupt data is left in
    /// place.
    pub fn open(
        options: &Options,
        disk: Arc<dyn Disk>,
        recover: impl FnOnce(&Options, RecoverySource, Rng) -> Result<Recovered<X>, OpenError>,
    ) -> Result<Self, OpenError> {
        let mut options = options.clone();
        if let Some(volume) = volume_of(&*disk, &options.data_dir) {
            Arc::make_mut(&mut options.config).fit_to_volume(volume.total_bytes);
        }

        keep_retention(&mut options)?;
        let (dir, source, rng) = recovery::open(&options, Arc::clone(&disk))?;
        let recovered = recover(&options, source, rng)?;
        Ok(Self { recovered, options, dir, disk })
    }

    /// Ends the startup, and empties the data directory if the startup has initialized it. Blocks.
    pub fn reject(self) {
        drop(self.recovered);
        if self.dir.is_new() {
            self.dir.discard();
        }
    }

    /// Makes the startup's first writes. `prepare` must call [`Recovered::check_for_lost_writes`]. Blocks.
    pub fn accept(
        self,
        prepare: impl FnOnce(&mut Recovered<X>, &Options) -> Result<(), OpenError>,
    ) -> Result<LoadedRuntime<X>, OpenError> {
        let Self { mut recovered, options, dir, disk } = self;
        recovered.check_for_copy(&options)?;
        prepare(&mut recovered, &options)?;
        recovered.journal.sync()?;
        let holds = Holds::load(&options, recovered.engine.image());
        Ok(LoadedRuntime { recovered, options, dir, disk, holds, keeps_history: false })
    }
}

impl<X: Extension> LoadedRuntime<X> {
    /// Records this run in the files beside the store, which a simulated disk lacks.
    pub fn record_run(self) -> Result<Self, OpenError> {
        // The broker must start on a full disk. The renewal syncs the directory.
        let _ = retention_hold::write(&*self.disk, &self.options.data_dir, &self.holds.to_stored());
        origin::renew(&*self.disk, &self.options.data_dir, self.recovered.journal.sync_marker_path())?;
        Ok(Self { keeps_history: true, ..self })
    }

    /// Starts the tasks and threads. Must be called within a tokio runtime.
    pub fn start(self) -> Runtime<X> {
        let Self { recovered, options, dir, disk, holds, keeps_history } = self;
        let (was_rebuilt, is_held) = (recovered.store.health().was_rebuilt, options.clock.expiry_time().is_restored());
        if recovered.engine.is_successor {
            History::clear(&options.data_dir);
        }
        let history = keeps_history.then(|| Arc::new(History::start(&options, was_rebuilt, is_held)));
        let loaded = recovered.loaded;
        let Parts { handle, mut sequencer, committer, checkpointer, assignments } =
            Parts::connect(recovered, &options, disk, history);
        options.metrics.memory.observe(handle.memory());
        sequencer.batcher = sequencer.batcher.with_clock_tracking(&options.clock).with_budget(handle.memory());

        let (status, stop) = (committer.status.clone(), sequencer.stop.clone());
        let maintenance_stop = stop.child_token();
        // Do not retry writes on NFS. There, an error may belong to an earlier write and is reported only once, so a
        // successful retry could hide lost data.
        if !is_nfs(&options.data_dir) {
            checkpointer.space_wait.enable(Arc::clone(&checkpointer.space), maintenance_stop.clone());
        }

        let sequencer = panics::spawn_task("sequencer", &status, sequencer.run());
        let mut runtime = Runtime {
            crash_guard: CrashGuard { sequencer: sequencer.abort_handle(), crashed: Arc::clone(&committer.crashed) },
            handle: handle.clone(),
            loaded,
            stop,
            sequencer,
            maintenance: Vec::new(),
            maintenance_guard: maintenance_stop.clone().drop_guard(),
            maintenance_stop: maintenance_stop.clone(),
            holds: Arc::new(Mutex::new(holds)),
            threads: Vec::new(),
            status,
            dir: Arc::new(dir),
        };
        let polling = disk_space::poll_periodically(handle.clone(), Arc::clone(&checkpointer.space));
        runtime.spawn_thread("committer", move || committer.run());
        runtime.spawn_thread("checkpointer", move || checkpointer.run());
        let holding = holds::run(handle.clone(), Arc::clone(&runtime.holds));
        let assigning = assignments::run(handle, options.assignors, assignments, maintenance_stop.clone());
        runtime.spawn_maintenance(async move {
            maintenance_stop.run_until_cancelled(join3(polling, holding, assigning)).await;
        });
        runtime
    }
}

impl<X: Extension> Runtime<X> {
    /// The handle through which requests are submitted.
    pub fn handle(&self) -> &Handle<X> {
        &self.handle
    }

    /// The number of groups and records loaded at startup.
    pub fn loaded(&self) -> Loaded {
        self.loaded
    }

    /// The lock on the data directory, for work that writes outside the runtime's threads.
    pub fn dir_lock(&self) -> Weak<DataDir> {
        Arc::downgrade(&self.dir)
    }

    /// Spawns a task, which must end once [`Runtime::maintenance_stop`] is cancelled.
    pub fn spawn_maintenance(&mut self, work: impl Future<Output = ()> + Send + 'static) {
        self.maintenance.push(panics::spawn_task("maintenance task", &self.status, work));
    }

    /// Spawns a thread. It shares the lock on the data directory, so the lock is held even after the runtime is dropped.
    pub fn spawn_thread(&mut self, name: &'static str, work: impl FnOnce() + Send + 'static) {
        self.threads.push(panics::spawn_thread(name, &self.status, &self.dir, work));
    }

    /// Shuts down gracefully: processes the queued requests and writes a final checkpoint.
    ///
    /// # Errors
    /// The [`Failure`], if a write has failed or a task has panicked.
    pub async fn stop(self) -> Result<(), Failure> {
        self.holds.lock().update(&self.handle);
        self.stop.cancel();
        // The results can be ignored, because a task reports its panic in the status.
        join_all(self.maintenance).await;
        let _ = self.sequencer.await;
        join_threads(self.threads).await;

        if let Status::Failed(failure) = &*self.status.borrow() {
            return Err(failure.clone());
        }
        self.status.send_replace(Status::Stopped);
        Ok(())
    }

    /// Simulates a crash: drops unwritten changes, sends no more replies and writes no checkpoint.
    pub async fn crash(self) {
        // Cancel the maintenance tasks and interrupt the log cleaner.
        drop(self.maintenance_guard);
        join_all(self.maintenance).await;
        drop(self.crash_guard);
        let _ = self.sequencer.await;
        join_threads(self.threads).await;
    }
}

/// The volume that holds `data_dir`. The directory may not exist yet, so its ancestors are tried too.
fn volume_of(disk: &dyn Disk, data_dir: &Path) -> Option<Volume> {
    // The last ancestor of a relative path is empty. Joining it to "." turns it into the current directory.
    data_dir.ancestors().find_map(|dir| disk.volume(&Path::new(".").join(dir)).ok())
}

async fn join_threads(threads: Vec<JoinHandle<()>>) {
    let joining = run_blocking(move || {
        for thread in threads {
            let _ = thread.join();
        }
    });
    let _ = joining.await;
}
