//! The simulated broker. It drives the real batcher, committer and checkpointer from one thread, one step
//! at a time in virtual time.

use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use streamkeeper_base::config::Config;
use streamkeeper_base::types::{GroupId, Lsn, MemberId, MetadataImage, Rng, TimestampMs};
use streamkeeper_log::Logs;
use streamkeeper_platform::clock::Clock;
use streamkeeper_runtime::checkpoint::{self, Checkpointer};
use streamkeeper_runtime::commit::staged::SyncJob;
use streamkeeper_runtime::commit::{CommitBatch, Committer};
use streamkeeper_runtime::disk_space::{DiskMonitor, LowDiskSpace};
use streamkeeper_runtime::engine::MachineState;
use streamkeeper_runtime::engine::inputs::Outcome;
use streamkeeper_runtime::handle::Submission;
use streamkeeper_runtime::parts::Parts;
use streamkeeper_runtime::sequencer::Sequencer;
use streamkeeper_runtime::sequencer::batching::Batcher;
use streamkeeper_state::coordinator::members::history::Cause;
use streamkeeper_state::{ReplyTo, coordinator};
use streamkeeper_storage::disk::sim::SimDisk;
use streamkeeper_storage::journal::Entry;
use streamkeeper_storage::store::{Change, KvStore, MemStore, StoreError, Visit};
use tokio::sync::oneshot::error::TryRecvError;
use tokio::sync::{mpsc, oneshot, watch};

use super::actor::SimRequest;
use super::coverage::Coverage;
use super::fault_profile::FaultProfile;
use super::traffic::{Close, Sender, Traffic, is_accepted};
use super::world::RequestId;
use crate::Cluster;
use crate::appender::Update;
use crate::engine::Engine;
pub(crate) use crate::stepped::{Loaded, load};
use crate::successor::prepare_to_serve;
use streamkeeper_runtime::Failure;

use crate::stepped::empty_disk;
use crate::{Input, OpenError, Unavailable};

/// The name of a step, and its coverage point.
pub(super) const OVERTAKING_SYNC: &str = "a segment sync overtakes another";
/// How often free disk space is polled.
const DISK_POLL_INTERVAL_MS: i64 = 1_000;
/// Maximum time that a request may wait for its reply, not counting process pauses and `parked_ms_max`.
const REPLY_MS_MAX: i64 = 20_000;

/// The broker's storage, which survives a crash.
#[derive(Clone)]
pub(super) struct Storage {
    pub(super) disk: SimDisk,
    pub(super) store: MemStore,
}

/// A running broker.
pub(super) struct Node {
    pub(super) batcher: Batcher<Cluster>,
    pub(super) to_committer: mpsc::Sender<CommitBatch<Cluster>>,
    pub(super) committer: Committer<Cluster>,
    pub(super) checkpointer: Checkpointer,
    pub(super) checkpointed: watch::Receiver<Lsn>,
    disk_monitor: Arc<DiskMonitor>,
    low_disk_space: watch::Receiver<Option<LowDiskSpace>>,
    image: watch::Receiver<Arc<MetadataImage>>,
    pub(super) logs: Arc<Logs>,
    pub(super) clock: Clock,
    now: i64,
    inbox: Vec<Submission<Cluster>>,
    /// Describes the batcher's backlog, followed by the inbox.
    undecided: VecDeque<Traffic>,
    /// The last commit batch, until it is passed to the departure checker.
    decided: Option<Decided>,
    in_flight: Vec<InFlightRequest>,
    /// Session events not yet passed to the invariant checker.
    session_events: Vec<SessionEvent>,
    /// Journal entries not yet passed to the invariant checkers.
    entries: Vec<Entry>,
    last_reply_id: u64,
    /// When the sequencer was woken, if it has not run since.
    woken_at: Option<i64>,
    group_commit_at: Option<i64>,
    /// The pending segment syncs in the order of their batches, each with the time at which it completes.
    syncs: Vec<(i64, SyncJob)>,
    /// The running checkpoint: the time of its next step, the job, and whether its log segments have been synced.
    checkpoint: Option<(i64, checkpoint::Job, bool)>,
    /// The time of the next disk space poll.
    disk_poll_at: i64,
    /// The process is paused until this time.
    pub(super) frozen_until: i64,
}

/// A request that has not been replied to.
struct InFlightRequest {
    id: RequestId,
    member_id: Option<Rc<str>>,
    /// When the request was decided.
    taken_at: Option<i64>,
    /// The deadline for the reply.
    deadline: i64,
    may_be_held: bool,
    outcome: oneshot::Receiver<Outcome<Cluster>>,
}

/// What a commit batch has processed.
pub(super) struct Decided {
    pub(super) traffic: Vec<Traffic>,
    /// The members whose rebalance timeout had expired.
    pub(super) overdue_revocations: Vec<MemberId>,
    /// The causes that the history of classic and consumer groups gives for their decisions.
    pub(super) causes: Vec<Cause>,
}

/// A change to a member's session, with its time.
pub(super) enum SessionEvent {
    /// The coordinator accepted a request from the member.
    Renewed(Rc<str>, i64),
    /// The member was removed because a timeout expired.
    Expired(Rc<str>, i64),
}

impl Storage {
    pub(super) fn empty(seed: u64) -> Self {
        Self { disk: empty_disk(seed), store: MemStore::default() }
    }

    /// Returns an independent copy of the storage as a crash would leave it, or as a power loss would if `power_loss`
    /// holds a seed.
    pub(super) fn copy(&self, power_loss: Option<u64>) -> Self {
        let disk = power_loss.map_or_else(|| self.disk.process_kill(), |seed| self.disk.power_loss(seed, 50));
        disk.set_capacity(u64::MAX);
        Self { disk, store: self.store.copy() }
    }

    /// Recovers a broker whose clock starts at `clock_now`.
    pub(super) fn load(&self, config: &Arc<Config>, clock_now: i64, seed: u64) -> Result<Loaded, OpenError> {
        let clock = Clock::manual(TimestampMs(clock_now));
        load(&self.disk, Box::new(self.store.restart()), config, clock, seed)
    }

    /// Like `load`, but reads the KV store in reverse key order, children before parents. The journal must have no
    /// entries after the checkpoint.
    pub(super) fn load_backwards(&self, config: &Arc<Config>, clock_now: i64, seed: u64) -> Result<Loaded, OpenError> {
        let clock = Clock::manual(TimestampMs(clock_now));
        load(&self.disk, Box::new(ReversedStore(self.store.restart())), config, clock, seed)
    }
}

/// A KV store that loads in reverse key order.
struct ReversedStore(MemStore);

impl KvStore for ReversedStore {
    fn checkpoint_lsn(&mut self) -> Result<Lsn, StoreError> {
        self.0.checkpoint_lsn()
    }

    fn load(&mut self, visit: Visit<'_>) -> Result<Lsn, StoreError> {
        let mut entries = Vec::new();
        let lsn = self.0.load(&mut |key, value| {
            entries.push((key.to_vec(), value.to_vec()));
            Ok(())
        })?;
        entries.iter().rev().try_for_each(|(key, value)| visit(key, value))?;
        Ok(lsn)
    }

    fn checkpoint(&mut self, lsn: Lsn, changes: &[Change]) -> Result<(), StoreError> {
        self.0.checkpoint(lsn, changes)
    }

    fn disk_bytes(&self) -> u64 {
        self.0.disk_bytes()
    }
}

impl Loaded {
    pub(crate) fn engine(&self) -> &Engine {
        &self.recovered.engine
    }

    pub(super) fn with_limits(mut self, limits: streamkeeper_state::Limits) -> Self {
        self.recovered.engine.env.limits = limits;
        self
    }

    /// Bumps the leader epoch, as a broker does before serving.
    pub(super) fn begin_leader_epoch(mut self) -> Result<Self, OpenError> {
        prepare_to_serve(&mut self.recovered, &self.options, None)?;
        self.recovered.journal.sync()?;
        Ok(self)
    }

    pub(super) fn start(self, now: i64) -> Node {
        let reserved_bytes = self.options.config.disk_free_min_bytes;
        let Parts { sequencer, committer, checkpointer, .. } = self.into_parts();
        let Sequencer { batcher, committer: to_committer, checkpoint_done: checkpointed, clock, .. } = sequencer;
        let disk_monitor = Arc::clone(&committer.space);
        let (image, logs) = (committer.image.subscribe(), Arc::clone(&committer.logs.readers));
        Node {
            batcher,
            to_committer,
            committer,
            checkpointer,
            checkpointed,
            low_disk_space: disk_monitor.low_disk_space(),
            disk_monitor,
            image,
            logs,
            clock,
            now,
            inbox: Vec::new(),
            undecided: VecDeque::new(),
            decided: None,
            in_flight: Vec::new(),
            session_events: Vec::new(),
            entries: Vec::new(),
            last_reply_id: 0,
            woken_at: None,
            group_commit_at: None,
            syncs: Vec::new(),
            checkpoint: None,
            disk_poll_at: if reserved_bytes == Some(0) { i64::MAX } else { now },
            frozen_until: now,
        }
    }
}

impl Node {
    /// The durable cluster metadata.
    pub(super) fn image(&self) -> Arc<MetadataImage> {
        Arc::clone(&self.image.borrow())
    }

    pub(super) fn engine(&self) -> &Engine {
        self.batcher.engine()
    }

    /// Whether every input has been decided and committed.
    pub(super) fn is_idle(&self) -> bool {
        let is_committed = self.committer.batches.is_empty() && self.committer.staged.is_empty();
        self.inbox.is_empty() && !self.batcher.has_backlog() && is_committed
    }

    /// Records the coverage points that a crash at this moment hits.
    pub(super) fn record_crash_coverage(&mut self, coverage: &mut Coverage) {
        let checkpointed = *self.checkpointed.borrow();
        if self.batcher.is_checkpointing(checkpointed) {
            coverage.hit("a crash interrupts a checkpoint");
        }
        if checkpointed > Lsn(0) {
            coverage.hit("a checkpoint completes");
        }
        if !self.is_idle() {
            coverage.hit("a decision is not durable at a crash");
        }
        let partitions = &self.engine().extension.partitions.hard;
        if partitions.iter().any(|(partition, state)| partitions.last_stable_offset(partition) < state.log_end_offset) {
            coverage.hit("a transaction is open at a crash");
        }
    }

    /// Whether the last checkpoint covers all changes.
    pub(super) fn is_checkpointed(&self) -> bool {
        self.checkpoint.is_none() && *self.checkpointed.borrow() == self.engine().last_lsn()
    }

    pub(super) fn submit(&mut self, caller: RequestId, request: &SimRequest, from: Option<Sender>) {
        self.last_reply_id += 1;
        let to = ReplyTo(self.last_reply_id);
        let (sender, outcome) = oneshot::channel();
        let mut input = (request.make_input)(to);
        let deadline = self.frozen_until.max(self.now) + REPLY_MS_MAX + request.parked_ms_max;
        self.in_flight.push(InFlightRequest {
            id: caller,
            member_id: request.member_id.clone(),
            taken_at: None,
            deadline,
            may_be_held: matches!(input, Input::Coordinator(coordinator::Input::Heartbeat(_))),
            outcome,
        });
        self.undecided.push_back(from.map_or(Traffic::OtherRequest, |from| from.attach(caller, &mut input)));
        self.inbox.push(Submission { caller: Some((to, sender)), ..Submission::of(input) });
        self.woken_at.get_or_insert(self.now);
    }

    pub(super) fn submit_close(&mut self, close: Close) {
        self.undecided.push_back(Traffic::Close(close));
        self.inbox.push(Submission::of(Input::Coordinator(coordinator::Input::Connection(close.event))));
        self.woken_at.get_or_insert(self.now);
    }

    /// Pauses the process for `ms`.
    pub(super) fn freeze(&mut self, ms: i64) {
        self.frozen_until = self.frozen_until.max(self.now + ms);
        self.in_flight.iter_mut().for_each(|request| request.deadline += ms);
    }

    /// The number of requests that wait to be decided.
    pub(super) fn queued_count(&self) -> usize {
        self.inbox.len() + self.batcher.backlog_len()
    }

    /// In a stable classic group, some heartbeat may be held at all times.
    pub(super) fn has_replied_to_all(&self) -> bool {
        self.in_flight.iter().all(|request| request.may_be_held)
    }

    /// Returns the session events since the last call.
    pub(super) fn take_session_events(&mut self) -> Vec<SessionEvent> {
        std::mem::take(&mut self.session_events)
    }

    /// Returns the journal entries that were decided since the last call. They may not be durable yet.
    pub(super) fn take_entries(&mut self) -> Vec<Entry> {
        std::mem::take(&mut self.entries)
    }

    /// Returns what the last step has processed, if it was a commit batch.
    pub(super) fn take_decided(&mut self) -> Option<Decided> {
        self.decided.take()
    }

    /// The time of the broker's next step.
    pub(super) fn next_at(&self) -> i64 {
        let batch_at = if self.to_committer.capacity() == 0 || self.batcher.needs_backpressure() {
            // Backpressure ends when the checkpoint finishes.
            let has_ended = self.checkpoint.is_none() && self.to_committer.capacity() > 0;
            if has_ended { self.woken_at } else { None }
        } else {
            let clock_offset_ms = self.now - self.clock.now().0;
            let has_more = self.batcher.has_more() || self.low_disk_space.has_changed().unwrap();
            let backlog_at = has_more.then_some(self.now);
            let deadline = self.batcher.next_deadline().map(|deadline| (deadline.0 + clock_offset_ms).max(self.now));
            self.woken_at.into_iter().chain(backlog_at).chain(deadline).min()
        };
        let checkpoint = self.checkpoint.as_ref().map(|(at, ..)| *at);
        let syncs = self.syncs.iter().map(|(at, _)| *at);
        let next = batch_at
            .into_iter()
            .chain(self.group_commit_at)
            .chain(checkpoint)
            .chain(syncs)
            .fold(self.disk_poll_at, i64::min);
        next.max(self.frozen_until)
    }

    /// Advances the broker's clock to `now`.
    pub(super) fn advance_to(&mut self, now: i64) {
        self.clock.advance(Duration::from_millis(u64::try_from(now - self.now).unwrap()));
        self.now = now;
    }

    /// Runs the one step that is due and returns its name for the trace. A failure is fatal to the broker.
    pub(super) fn step(&mut self, rng: &mut Rng, profile: &FaultProfile) -> Result<&'static str, Failure> {
        if self.group_commit_at.is_some_and(|at| at <= self.now) {
            return self.group_commit(rng, profile).map(|()| "a group commit");
        }
        if let Some(index) = self.syncs.iter().position(|(at, _)| *at <= self.now) {
            self.syncs.remove(index).1.run();
            self.group_commit_at.get_or_insert(self.now + profile.sync_ms(rng));
            return Ok(if index == 0 { "a segment sync" } else { OVERTAKING_SYNC });
        }
        if let Some((_, job, is_synced)) = self.checkpoint.take_if(|(at, ..)| *at <= self.now) {
            if !is_synced {
                checkpoint::sync_segments(&job)?;
                self.checkpoint = Some((self.now + profile.checkpoint_ms(rng), job, true));
                return Ok("segments are synced");
            }
            self.checkpointer.write_to_store(job)?;
            self.woken_at.get_or_insert(self.now);
            return Ok("a checkpoint");
        }
        if self.disk_poll_at <= self.now {
            self.disk_poll_at = self.now + DISK_POLL_INTERVAL_MS;
            self.disk_monitor.poll();
            return Ok("a disk space poll");
        }
        self.woken_at = None;
        let checkpointed = *self.checkpointed.borrow();
        self.batcher.set_low_disk_space(*self.low_disk_space.borrow_and_update());
        let mut expired = self.engine().coordinator.soft.expired_members(self.clock.now());
        expired.retain(|(group, member)| self.has_member(group, member));
        let overdue_revocations = self.engine().coordinator.soft.overdue_revocations(self.clock.now());
        let batch = self.batcher.next_batch(&self.clock, self.inbox.drain(..), checkpointed);
        self.record_expirations(expired);
        self.entries.extend_from_slice(&batch.entries);
        let traffic = self.undecided.drain(..self.undecided.len() - self.batcher.backlog_len()).collect();
        let MachineState { hard, soft } = &self.engine().coordinator;
        let causes =
            hard.groups().keys().flat_map(|group| soft.causes_at(group, self.engine().env.now)).cloned().collect();
        self.decided = Some(Decided { traffic, overdue_revocations, causes });
        // The requests in the backlog are the most recent ones.
        let waiting_count = self.undecided.iter().filter(|traffic| !matches!(traffic, Traffic::Close(_))).count();
        for request in self.in_flight.iter_mut().rev().skip(waiting_count) {
            request.taken_at.get_or_insert(self.now);
        }
        for task in self.batcher.take_assignments() {
            self.batcher.reject_assignment(task);
        }
        if !batch.is_empty() {
            assert!(self.to_committer.try_send(batch).is_ok(), "the committer's queue has capacity");
            self.group_commit_at.get_or_insert(self.now + profile.sync_ms(rng));
        }
        Ok("a commit batch")
    }

    fn group_commit(&mut self, rng: &mut Rng, profile: &FaultProfile) -> Result<(), Failure> {
        self.group_commit_at = None;
        if self.committer.staged.has_capacity()
            && let Ok(mut first) = self.committer.batches.try_recv()
        {
            if rng.below(8) == 0 {
                first.updates.extend(self.rolls());
            }
            for job in self.committer.stage(first).map_err(|failed| failed.1)? {
                self.syncs.push((self.now + profile.sync_ms(rng), job));
            }
        }
        self.committer.group_commit().map_err(|failed| failed.1)?;
        let has_synced_batch = self.syncs.is_empty() && !self.committer.staged.is_empty();
        let can_stage = self.committer.staged.has_capacity() && !self.committer.batches.is_empty();
        if has_synced_batch || can_stage {
            self.group_commit_at = Some(self.now + profile.sync_ms(rng));
        }
        if let Ok(checkpoint::Work::Checkpoint(job)) = self.checkpointer.jobs.try_recv() {
            assert!(self.checkpoint.is_none(), "only one checkpoint runs at a time");
            self.checkpoint = Some((self.now + profile.checkpoint_ms(rng), job, false));
        }
        Ok(())
    }

    /// The active segment of each log. The retention task may roll any of them at any time.
    pub(super) fn rolls(&self) -> Vec<Update> {
        let last =
            |partition| Some(Update::Roll(partition, self.logs.get(partition)?.segment_infos().last()?.base_offset));
        self.engine().extension.partitions.hard.iter().filter_map(|(partition, _)| last(partition)).collect()
    }

    fn has_member(&self, group: &str, member: &str) -> bool {
        let coordinator = &self.engine().coordinator;
        coordinator.hard.has_member(&coordinator.soft, group, member)
    }

    fn record_expirations(&mut self, expired: Vec<(GroupId, MemberId)>) {
        for (group, member) in expired {
            if !self.has_member(&group, &member) {
                self.session_events.push(SessionEvent::Expired((&*member).into(), self.now));
            }
        }
    }

    /// Returns the replies sent since the last call.
    pub(super) fn take_replies(&mut self) -> Vec<(RequestId, Outcome<Cluster>)> {
        let mut replies = Vec::new();
        let now = self.now;
        let events = &mut self.session_events;
        self.in_flight.retain_mut(|InFlightRequest { id: caller, member_id, taken_at, deadline, outcome, .. }| {
            match outcome.try_recv() {
                Ok(outcome) => {
                    assert!(!matches!(outcome, Err(Unavailable::Panicked)), "a decision panicked");
                    if let Some(sender_id) = member_id.take()
                        && outcome.as_ref().is_ok_and(is_accepted)
                    {
                        events.push(SessionEvent::Renewed(
                            sender_id,
                            taken_at.expect("the request was taken into a batch"),
                        ));
                    }
                    replies.push((*caller, outcome));
                    false
                }
                Err(TryRecvError::Empty) => {
                    assert!(now <= *deadline, "{caller:?} has no reply at its deadline, {deadline}");
                    true
                }
                Err(TryRecvError::Closed) => panic!("{caller:?} will never get a reply"),
            }
        });
        replies
    }
}
