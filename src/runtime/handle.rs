//! The interface through which the server and the library submit inputs to the runtime and read its durable state.
//!
//! A request first reserves a [`Slot`], waiting while the queue is full, and then submits synchronously. Inputs are
//! therefore queued in the order in which a connection submits them.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll, ready};

use streamkeeper_base::config::Config;
use streamkeeper_base::types::{ExpiryTime, Lsn, MetadataImage, TimestampMs};
use streamkeeper_platform::budget::{Budget, Reservation};
use streamkeeper_platform::clock::Clock;
use streamkeeper_protocol::Response;
use streamkeeper_state::ReplyTo;
use tokio::sync::{mpsc, oneshot, watch};

use super::checkpoint::{StoreTask, Work};
use super::commit::CommitBatch;
use super::commit::logs::Update;
use super::disk_space::{DiskMonitor, LowDiskSpace};
use super::engine::inputs::Outcome;
use super::history::History;
use super::turn::{Turn, Turns};
use super::{BusyTime, Call, Durability, Expiry, Extension, Input, Reply, Status, Unavailable};

/// An input and the channel for its reply.
pub struct Submission<X: Extension> {
    pub input: Input<X>,
    pub caller: Option<(ReplyTo, oneshot::Sender<Outcome<X>>)>,
    /// Accumulates the time spent processing the input.
    pub busy: BusyTime,
    /// The request's memory reservations, released when the input has been decided and its changes are written.
    pub memory: Vec<Arc<Reservation>>,
    pub turn: Option<Turn>,
}

impl<X: Extension> Submission<X> {
    /// An input without a caller, which holds and measures nothing.
    pub fn of(input: Input<X>) -> Self {
        Self { input, caller: None, busy: BusyTime::default(), memory: Vec::new(), turn: None }
    }
}

/// A handle to the runtime. Cheap to clone.
pub struct Handle<X: Extension> {
    pub shared: Arc<Shared<X>>,
}

impl<X: Extension> Clone for Handle<X> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared) }
    }
}

pub struct Shared<X: Extension> {
    pub(super) inbox: mpsc::Sender<Vec<Submission<X>>>,
    pub(super) turns: Turns,
    pub(super) next_reply_id: AtomicU64,
    pub(super) image: watch::Receiver<Arc<MetadataImage>>,
    pub status: watch::Receiver<Status>,
    pub low_disk_space: watch::Receiver<Option<LowDiskSpace>>,
    pub(super) is_short_of_group_memory: Arc<AtomicBool>,
    pub(super) config: Arc<Config>,
    pub(super) memory: Budget,
    pub(super) clock: Clock,
    /// The LSN of the last change that is durable and visible to all readers.
    pub(super) changes: watch::Receiver<Lsn>,
    /// The LSN of the last completed checkpoint.
    pub checkpointed: watch::Receiver<Lsn>,
    pub(super) durability: Durability,
    pub committer: mpsc::WeakSender<CommitBatch<X>>,
    pub checkpointer: mpsc::WeakSender<Work>,
    /// `None` if the runtime has no data directory.
    pub(super) disk: Option<Arc<DiskMonitor>>,
    pub history: Option<Arc<History>>,
}

impl<X: Extension> Handle<X> {
    /// Waits until the queue has capacity for one more request.
    ///
    /// # Errors
    /// [`Unavailable`] if the runtime has stopped.
    pub async fn reserve(&self) -> Result<Slot<X>, Unavailable> {
        let permit = self.shared.inbox.clone().reserve_owned().await.map_err(|_| self.stop_reason())?;
        Ok(self.slot(permit))
    }

    /// Like [`Handle::reserve`], but returns `None` instead of waiting.
    pub fn try_reserve(&self) -> Option<Slot<X>> {
        Some(self.slot(self.shared.inbox.clone().try_reserve_owned().ok()?))
    }

    fn slot(&self, permit: mpsc::OwnedPermit<Vec<Submission<X>>>) -> Slot<X> {
        Slot { permit, busy: BusyTime::default(), memory: Vec::new(), turn: None, shared: Arc::clone(&self.shared) }
    }

    pub fn turns(&self) -> &Turns {
        &self.shared.turns
    }

    /// Reserves a slot, submits one input and waits for its reply.
    ///
    /// # Errors
    /// [`Unavailable`] if the input got no reply.
    pub async fn call<T>(&self, build: impl FnOnce(ReplyTo) -> Call<X, T>) -> Result<T, Unavailable> {
        let slot = self.reserve().await?;
        slot.call(build).await
    }

    /// Waits until the inputs submitted so far and all expired timers have been processed.
    pub async fn process_due_timers(&self) -> Result<(), Unavailable> {
        self.call(|to| Call::completion(Input::CatchUp { to })).await
    }

    /// Expires a timer early and waits until its effects have been processed. Returns whether the timer existed.
    ///
    /// # Errors
    /// [`Unavailable`] if the runtime has stopped.
    pub async fn expire_now(&self, timer: Expiry) -> Result<bool, Unavailable> {
        self.call(|to| Call::expire_now(to, timer)).await
    }

    /// The history, if the runtime keeps one.
    pub fn history(&self) -> Option<Arc<History>> {
        self.shared.history.clone()
    }

    /// The latest durable metadata image.
    pub fn image(&self) -> Arc<MetadataImage> {
        Arc::clone(&self.shared.image.borrow())
    }

    pub fn durability(&self) -> Durability {
        self.shared.durability
    }

    /// The static broker configuration.
    pub fn config(&self) -> &Arc<Config> {
        &self.shared.config
    }

    pub fn memory(&self) -> &Budget {
        &self.shared.memory
    }

    /// Monotonic time, for timers.
    pub fn now(&self) -> TimestampMs {
        self.shared.clock.now()
    }

    /// Whether time passes only when a test advances the clock.
    pub fn has_manual_clock(&self) -> bool {
        self.shared.clock.is_manual()
    }

    /// Wall-clock time, as used in record timestamps.
    pub fn wall(&self) -> TimestampMs {
        self.shared.clock.wall()
    }

    /// See [`Clock::expiry_time`].
    pub fn expiry_time(&self) -> ExpiryTime {
        self.shared.clock.expiry_time()
    }

    /// Waits until [`Handle::now`] reaches `deadline`.
    pub async fn sleep_until(&self, deadline: TimestampMs) {
        self.shared.clock.sleep_until(deadline).await;
    }

    /// Starts a checkpoint if necessary, and waits until every change so far is in the KV store.
    pub async fn checkpoint(&self) -> Result<(), Unavailable> {
        let (sender, receiver) = oneshot::channel();
        let slot = self.reserve().await?;
        slot.submit_detached(Input::Checkpoint(sender));
        let last_lsn = receiver.await.map_err(|_| self.stop_reason())?;
        self.checkpointed(last_lsn).await
    }

    /// Waits until the checkpoint at `lsn`, or a later one, has completed.
    pub async fn checkpointed(&self, lsn: Lsn) -> Result<(), Unavailable> {
        let mut checkpointed = self.shared.checkpointed.clone();
        checkpointed.wait_for(|completed| *completed >= lsn).await.map_err(|_| self.stop_reason())?;
        Ok(())
    }

    /// Publishes updates that change no state, so that they go straight to the committer.
    pub async fn publish(&self, updates: Vec<Update<X>>) -> Result<(), Unavailable> {
        let (done, published) = oneshot::channel();
        let batch = CommitBatch { updates, replies: vec![(done, Ok(Reply::Done(true)))], ..CommitBatch::default() };
        let committer = self.shared.committer.upgrade().ok_or_else(|| self.stop_reason())?;
        committer.send(batch).await.map_err(|_| self.stop_reason())?;
        drop(committer);
        published.await.map_err(|_| self.stop_reason())?.map(drop)
    }

    /// Queues blocking work on the checkpointer's thread. Such work never outlives the lock on the data directory.
    pub async fn run_on_checkpointer(&self, task: StoreTask) -> Result<(), Unavailable> {
        let checkpointer = self.shared.checkpointer.upgrade().ok_or_else(|| self.stop_reason())?;
        checkpointer.send(Work::Task(task)).await.map_err(|_| self.stop_reason())
    }

    /// Like [`Handle::run_on_checkpointer`], but returns `false` instead of waiting if the queue is full.
    pub fn try_run_on_checkpointer(&self, task: StoreTask) -> bool {
        self.shared.checkpointer.upgrade().is_some_and(|checkpointer| checkpointer.try_send(Work::Task(task)).is_ok())
    }

    /// A receiver that is notified of each journaled change once the change is durable and visible to all readers.
    pub fn changes(&self) -> watch::Receiver<Lsn> {
        self.shared.changes.clone()
    }

    /// A receiver for the runtime's status.
    pub fn status(&self) -> watch::Receiver<Status> {
        self.shared.status.clone()
    }

    /// Returns `Some` while the disk is nearly full and inputs that grow the data are rejected.
    pub fn low_disk_space(&self) -> Option<LowDiskSpace> {
        *self.shared.low_disk_space.borrow()
    }

    /// Whether new groups are refused, because groups and offsets have filled their share of the memory.
    pub fn is_short_of_group_memory(&self) -> bool {
        self.shared.is_short_of_group_memory.load(Ordering::Relaxed)
    }

    /// The monitor of the data directory's volume, if the runtime has a data directory.
    pub fn disk(&self) -> Option<&Arc<DiskMonitor>> {
        self.shared.disk.as_ref()
    }

    pub fn stop_reason(&self) -> Unavailable {
        match *self.shared.status.borrow() {
            Status::Failed(_) => Unavailable::Failed,
            Status::Serving | Status::Stopped => Unavailable::Stopping,
        }
    }
}

/// A reserved position in the request queue.
pub struct Slot<X: Extension> {
    permit: mpsc::OwnedPermit<Vec<Submission<X>>>,
    busy: BusyTime,
    memory: Vec<Arc<Reservation>>,
    turn: Option<Turn>,
    shared: Arc<Shared<X>>,
}

impl<X: Extension> Slot<X> {
    /// Adds the time that the engine spends on this request to `busy`.
    pub fn timed(self, busy: &BusyTime) -> Self {
        Self { busy: busy.clone(), ..self }
    }

    /// Passes a request's turn to the sequencer.
    pub fn in_turn(self, turn: Option<Turn>) -> Self {
        Self { turn, ..self }
    }

    /// Keeps the request's memory reserved until it has been decided and its changes are written.
    pub fn holding(mut self, memory: impl IntoIterator<Item = Arc<Reservation>>) -> Self {
        self.memory.extend(memory);
        self
    }

    /// Submits a Kafka request without waiting. Any other input is submitted with [`Slot::call`].
    pub fn submit(self, build: impl FnOnce(ReplyTo) -> Input<X>) -> Pending<X, Response> {
        self.call(|to| Call::request(build(to)))
    }

    /// Submits one input without waiting.
    pub fn call<T>(self, build: impl FnOnce(ReplyTo) -> Call<X, T>) -> Pending<X, T> {
        let (submission, pending) = self.shared.submission(&self.busy, build);
        self.permit.send(vec![Submission { memory: self.memory, turn: self.turn, ..submission }]);
        pending
    }

    /// Submits several inputs of one request in order, without waiting. No other request is interleaved with them.
    pub fn call_all<T, F: FnOnce(ReplyTo) -> Call<X, T>>(
        self,
        builders: impl IntoIterator<Item = F>,
    ) -> Vec<Pending<X, T>> {
        let (mut submissions, pending): (Vec<_>, Vec<_>) =
            builders.into_iter().map(|build| self.shared.submission(&self.busy, build)).unzip();
        // The memory stays reserved until the last input has been written.
        if let Some(last) = submissions.last_mut() {
            last.memory = self.memory;
            last.turn = self.turn.map(|turn| turn.of_inputs(pending.len()));
        }
        self.permit.send(submissions);
        pending
    }

    /// Submits an input that needs no reply.
    pub fn submit_detached(self, input: Input<X>) {
        self.permit.send(vec![Submission {
            busy: self.busy,
            memory: self.memory,
            turn: self.turn,
            ..Submission::of(input)
        }]);
    }
}

impl<X: Extension> Shared<X> {
    /// Shared state for a runtime without a data directory, whose status is always `Serving`.
    pub fn minimal(
        inbox: mpsc::Sender<Vec<Submission<X>>>,
        image: watch::Receiver<Arc<MetadataImage>>,
        config: Arc<Config>,
        clock: Clock,
    ) -> Self {
        Self {
            inbox,
            turns: Turns::default(),
            next_reply_id: AtomicU64::new(1),
            image,
            status: watch::channel(Status::Serving).1,
            is_short_of_group_memory: Arc::default(),
            low_disk_space: watch::channel(None).1,
            memory: Budget::of(&config),
            config,
            clock,
            changes: watch::channel(Lsn(0)).1,
            checkpointed: watch::channel(Lsn(0)).1,
            durability: Durability::Synced,
            committer: mpsc::channel(1).0.downgrade(),
            checkpointer: mpsc::channel(1).0.downgrade(),
            disk: None,
            history: None,
        }
    }

    fn submission<T>(
        self: &Arc<Self>,
        busy: &BusyTime,
        build: impl FnOnce(ReplyTo) -> Call<X, T>,
    ) -> (Submission<X>, Pending<X, T>) {
        let to = ReplyTo(self.next_reply_id.fetch_add(1, Ordering::Relaxed));
        let (sender, receiver) = oneshot::channel();
        let Call { input, extract } = build(to);
        let pending = Pending { receiver, extract, shared: Arc::clone(self) };
        let submission = Submission { caller: Some((to, sender)), busy: busy.clone(), ..Submission::of(input) };
        (submission, pending)
    }
}

/// A future for a reply. It resolves once every change that the reply depends on is durable.
pub struct Pending<X: Extension, T> {
    receiver: oneshot::Receiver<Outcome<X>>,
    extract: fn(Reply<X>) -> Option<T>,
    shared: Arc<Shared<X>>,
}

impl<X: Extension, T> Pending<X, T> {
    /// Awaits the outcomes in order. This avoids `join_all`, which takes quadratic time because it polls every future
    /// again whenever the task yields.
    pub async fn all(pending: Vec<Self>) -> Vec<Result<T, Unavailable>> {
        let mut outcomes = Vec::with_capacity(pending.len());
        for reply in pending {
            outcomes.push(reply.await);
        }
        outcomes
    }
}

impl<X: Extension, T> Future for Pending<X, T> {
    type Output = Result<T, Unavailable>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let Ok(outcome) = ready!(Pin::new(&mut self.receiver).poll(context)) else {
            // The sender was dropped without a reply: the runtime stopped, or the caller's soft state was rebuilt.
            let handle = Handle { shared: Arc::clone(&self.shared) };
            return Poll::Ready(Err(handle.stop_reason()));
        };
        let reply = outcome?;
        Poll::Ready((self.extract)(reply).ok_or_else(|| Unavailable::unexpected_reply(std::any::type_name::<T>())))
    }
}
