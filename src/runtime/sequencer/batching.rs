//! Builds commit batches. This is all of the sequencer's logic except waiting. It is synchronous, so simulations run it
//! unchanged.
//!
//! Each pass runs the queued inputs through the engine and collects the journal entries and replies in a commit batch.
//! Replies that depend only on durable changes are sent immediately.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use streamkeeper_base::config::TopicConfig;
use streamkeeper_base::types::{IS_CHECKED_BUILD, Lsn, MetadataImage, TimestampMs};
use streamkeeper_platform::budget::{Budget, Purpose};
use streamkeeper_platform::clock::{Clock, ClockShift};
use streamkeeper_state::ReplyTo;
use streamkeeper_state::coordinator::{self, AssignmentTask, TimerKey};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::heartbeat_memory::HeartbeatMemory;
use crate::checkpoint::dirty::DirtyState;
use crate::checkpoint::policy::{CheckpointPolicy, JournalUsage, QUIET_BYTES_MAX};
use crate::checkpoint::{AtCheckpoint, CheckpointBatch};
use crate::commit::CommitBatch;
use crate::disk_space::{DiskMonitor, LowDiskSpace, Workload};
use crate::engine::inputs::Outcome;
use crate::engine::{Engine, Step};
use crate::handle::Submission;
use crate::metrics::{GroupCounts, Metrics};
use crate::progress::Progress;
use crate::state_monitor::StateMonitor;
use crate::{Extension, Input, assignments};

/// Maximum number of expired timers processed at a time.
const BATCH_TIMERS_MAX: usize = 1_000;
/// Requests get their turn once expired timers have changed this many items. One timer can change thousands.
const BATCH_TIMER_ITEMS_MAX: usize = 2_000;
/// A timer that computes an assignment counts as this many more items. Its few records can have thousands of tasks.
const ASSIGNMENT_TIMER_ITEMS: usize = 250;

/// Maximum checkpoint interval after a topic was deleted, and while free disk space is near the floor (the free-space
/// minimum). A checkpoint removes deleted segments and old journal files, and allows closed segments to be compacted.
const RECLAIM_INTERVAL_MS: i64 = 1_000;

/// Changes keep accumulating while a checkpoint runs. Once they reach this multiple of the checkpoint threshold, new
/// work waits until the checkpoint has completed.
const BACKPRESSURE_FACTOR: usize = 4;

/// A changed byte takes up to three bytes in the KV store, and three more in the next startup's copy.
const DISK_BYTES_PER_DIRTY_BYTE: usize = 6;
/// The lowest checkpoint threshold.
const DIRTY_BYTES_MIN: usize = 32 * 1024;

/// The engine, and the state that the sequencer keeps between commit batches.
#[allow(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Batcher<X: Extension> {
    engine: Engine<X>,
    progress: Arc<Progress>,
    policy: CheckpointPolicy,
    metrics: Arc<Metrics>,
    /// The clock's manual adjustments when it was last read, or `None` if they are not tracked.
    clock_shift: Option<ClockShift>,
    /// Whether the clock was advanced manually and some of the timers that expired are still unprocessed.
    is_catching_up: bool,
    /// Whether the disk has become nearly full since the last batch.
    became_nearly_full: bool,
    /// The callers still waiting for a reply. Bounded by the connections' limits on requests in flight.
    callers: BTreeMap<ReplyTo, oneshot::Sender<Outcome<X>>>,
    /// Requests that did not fit in earlier batches. The sequencer takes no new requests until this is empty.
    backlog: VecDeque<Submission<X>>,
    /// The size of the current batch's entries so far.
    batch_bytes: usize,
    /// Inputs that continue long-running work. One is processed per batch.
    later: VecDeque<Input<X>>,
    /// The assignment computations requested by the last batch.
    assignments: Vec<AssignmentTask>,
    /// Whether there is a KV store, so that changes must be tracked for checkpoints.
    has_store: bool,
    dirty: DirtyState,
    /// When the checkpoint interval began: at the first change since the last checkpoint, or at the last postponement.
    dirty_since: Option<TimestampMs>,
    /// How much longer the next checkpoint may be postponed.
    postponable_ms: i64,
    /// The number of topics deleted since the last checkpoint.
    deleted_topics: usize,
    /// The LSN of the checkpoint in progress.
    running_checkpoint: Option<Lsn>,
    /// The size of the changes in the latest checkpoint.
    checkpoint_bytes: usize,
    /// The work that waits for the next checkpoint to start.
    at_checkpoint: Vec<AtCheckpoint>,
    journal_usage: JournalUsage,
    space: Option<Arc<DiskMonitor>>,
    heartbeat_memory: Option<HeartbeatMemory>,
    /// The last image that was put into a batch. Its LSN cannot tell a change, because a gateway does not journal topics.
    image: Arc<MetadataImage>,
    /// The counts last published to the metrics.
    counts: GroupCounts,
    pub(crate) state_monitor: StateMonitor,
    /// Whether an input may have changed the counts since they were last published.
    may_have_new_counts: bool,
}

impl<X: Extension> Batcher<X> {
    /// Creates a batcher after recovery. `dirty` holds the journal's changes that the next checkpoint must store.
    pub(crate) fn after_load(
        engine: Engine<X>,
        dirty: DirtyState,
        progress: Arc<Progress>,
        policy: CheckpointPolicy,
        metrics: Arc<Metrics>,
    ) -> Self {
        let counts = GroupCounts::of(&engine);
        // Publish now instead of after the first batch, so that a scrape right after startup sees the groups.
        metrics.groups.publish(&counts);
        let mut state_monitor = StateMonitor::default();
        state_monitor.update(&engine, &metrics);
        let interrupted_deletions = engine.coordinator().interrupted_topic_deletions(engine.image());
        Self {
            journal_usage: JournalUsage::new(Arc::clone(&progress)),
            space: None,
            heartbeat_memory: None,
            backlog: VecDeque::new(),
            batch_bytes: 0,
            progress,
            policy,
            metrics,
            clock_shift: None,
            is_catching_up: false,
            became_nearly_full: false,
            callers: BTreeMap::new(),
            later: interrupted_deletions
                .map(Input::Coordinator)
                .into_iter()
                .chain(X::interrupted_work(&engine).map(Input::Extension))
                .collect(),
            assignments: Vec::new(),
            dirty_since: if dirty.is_empty() { None } else { Some(engine.now()) },
            postponable_ms: policy.postponable_ms,
            dirty,
            has_store: true,
            deleted_topics: 0,
            running_checkpoint: None,
            checkpoint_bytes: 0,
            at_checkpoint: Vec::new(),
            image: Arc::clone(engine.image()),
            counts,
            state_monitor,
            may_have_new_counts: false,
            engine,
        }
    }

    /// Creates a batcher for a runtime that has only a journal and no KV store, as in the gateway.
    pub fn without_store(engine: Engine<X>, progress: Arc<Progress>, metrics: Arc<Metrics>) -> Self {
        let policy = CheckpointPolicy { batch_bytes: usize::MAX, ..CheckpointPolicy::of(&engine.env.config) };
        // Do not resume topic deletions. The gateway's image holds only the topics it has looked up, so a missing topic
        // has not necessarily been deleted.
        Self {
            has_store: false,
            later: VecDeque::new(),
            ..Self::after_load(engine, DirtyState::default(), progress, policy, metrics)
        }
    }

    /// Tracks manual advances of `clock`. The timers that expire in such an advance fire before any later request.
    pub(crate) fn with_clock_tracking(self, clock: &Clock) -> Self {
        Self { clock_shift: Some(clock.shift()), ..self }
    }

    /// Checks appends against the free disk space, and checkpoints sooner when free space is near the floor.
    pub(crate) fn with_disk_monitor(self, space: &Arc<DiskMonitor>) -> Self {
        Self { space: Some(Arc::clone(space)), ..self }
    }

    /// Charges large heartbeat responses to the budget.
    pub(crate) fn with_budget(self, budget: &Budget) -> Self {
        Self { heartbeat_memory: Some(HeartbeatMemory::new(budget.pool(Purpose::Request))), ..self }
    }

    /// Sets whether the disk is nearly full.
    pub fn set_low_disk_space(&mut self, low_space: Option<LowDiskSpace>) {
        if low_space.is_some() && self.engine.low_disk_space.is_none() {
            self.became_nearly_full = true;
        }
        self.engine.set_low_disk_space(low_space);
    }

    /// When the next timer or checkpoint is due.
    pub fn next_deadline(&self) -> Option<TimestampMs> {
        let timer = self.engine.next_deadline();
        if self.running_checkpoint.is_some() {
            return timer;
        }
        let Some(since) = self.dirty_since else { return timer };

        let checkpoint = since.plus_ms(self.checkpoint_interval_ms());
        Some(timer.map_or(checkpoint, |timer| timer.min(checkpoint)))
    }

    /// Whether there is pending work that needs another batch immediately.
    pub fn has_more(&self) -> bool {
        !self.later.is_empty() || self.has_backlog()
    }

    /// Whether the last batch has left pending work or expired timers.
    pub(crate) fn is_behind(&self) -> bool {
        self.has_more() || self.engine.has_due_timer()
    }

    /// Whether requests from an earlier pass are still undecided.
    pub fn has_backlog(&self) -> bool {
        !self.backlog.is_empty()
    }

    /// Processes `submissions` and the expired timers, and returns the batch for the committer. `checkpoint_lsn` is the
    /// LSN of the last completed checkpoint.
    pub fn next_batch(
        &mut self,
        clock: &Clock,
        submissions: impl Iterator<Item = Submission<X>>,
        checkpoint_lsn: Lsn,
    ) -> CommitBatch<X> {
        self.track_clock_shift(clock);
        self.engine.read_clock(clock);
        let now = self.engine.now();

        let was_checkpointing = self.running_checkpoint.is_some();
        let is_checkpointing = self.is_checkpointing(checkpoint_lsn);
        let is_after_checkpoint = was_checkpointing && !is_checkpointing;
        let became_nearly_full = std::mem::take(&mut self.became_nearly_full);
        let may_recycle = became_nearly_full || is_after_checkpoint;
        let mut batch = CommitBatch { may_recycle, ..CommitBatch::default() };

        self.backlog.extend(submissions);
        if !self.is_journal_full() {
            self.decide(&mut batch);
        }
        self.finish_batch(&mut batch, now);
        batch
    }

    /// Starts to catch up if the clock has been adjusted manually since the last batch.
    fn track_clock_shift(&mut self, clock: &Clock) {
        let Some(previous) = self.clock_shift else { return };
        let shift = clock.shift();
        if shift != previous {
            self.clock_shift = Some(shift);
            self.is_catching_up = true;
        }
    }

    fn decide(&mut self, batch: &mut CommitBatch<X>) {
        if self.is_catching_up {
            self.fire_timers(batch);
            self.is_catching_up = self.engine.has_due_timer();
        }

        while self.batch_bytes < self.policy.batch_bytes
            && let Some(submission) = self.backlog.pop_front()
        {
            self.submit(submission, batch);
            // A small entry can leave much to checkpoint, because a multi-put holds the prefix of its keys only once.
            if self.is_too_dirty() {
                break;
            }
        }

        // Process all requests before timers. After a process stall, members whose heartbeats are queued must not time
        // out.
        if self.has_backlog() {
            return;
        }
        self.fire_timers(batch);
        if let Some(input) = self.later.pop_front() {
            self.step(input, None, batch);
        }
    }

    /// Takes the assignment computations requested by the last batch.
    pub fn take_assignments(&mut self) -> Vec<AssignmentTask> {
        std::mem::take(&mut self.assignments)
    }

    /// Fails an assignment computation because its queue is full. The group is informed in a later batch.
    pub fn reject_assignment(&mut self, task: AssignmentTask) {
        self.later.push_back(Input::Coordinator(assignments::queue_full(task)));
    }

    /// Whether new work must wait for the running checkpoint, to bound the changes that accumulate for the next one.
    pub fn needs_backpressure(&self) -> bool {
        self.running_checkpoint.is_some() && (self.is_too_dirty() || self.is_journal_full())
    }

    /// Whether a checkpoint is running, and far more changes than usual have yet to reach the KV store.
    pub(crate) fn is_checkpoint_behind(&self) -> bool {
        self.running_checkpoint.is_some() && self.checkpoint_bytes + self.dirty.bytes() >= 2 * self.policy.dirty_bytes
    }

    pub(crate) fn last_lsn(&self) -> Lsn {
        self.engine.last_lsn()
    }

    /// The size of the changes that starts a checkpoint. Admission control sees their disk usage only afterwards, so the
    /// changes of the running and the next checkpoint must fit into the spare space.
    fn checkpoint_threshold(&self) -> usize {
        // Once joins are rejected too, backpressure would only stall heartbeats behind a checkpoint that waits for space.
        let admits_growth = !self.engine.low_disk_space.is_some_and(|low_space| low_space.is_half_used);
        let Some(space) = self.space.as_ref().filter(|_| admits_growth) else { return self.policy.dirty_bytes };
        let spare_bytes = usize::try_from(space.spare_bytes()).unwrap_or(usize::MAX);
        let fitting_bytes = spare_bytes / (2 * BACKPRESSURE_FACTOR * DISK_BYTES_PER_DIRTY_BYTE);
        self.policy.dirty_bytes.min(fitting_bytes.max(DIRTY_BYTES_MIN))
    }

    fn is_too_dirty(&self) -> bool {
        self.dirty.bytes() >= self.checkpoint_threshold().saturating_mul(BACKPRESSURE_FACTOR)
    }

    /// Whether the journal is at its size limit and a checkpoint would free some of it.
    fn is_journal_full(&self) -> bool {
        let can_be_freed = self.running_checkpoint.is_some() || !self.dirty.is_empty();
        can_be_freed && self.journal_usage.held_bytes() >= self.policy.journal_bytes_max
    }

    /// Marks the running checkpoint as complete if `checkpoint_lsn` has reached its LSN, then returns whether a
    /// checkpoint is still in progress. `checkpoint_lsn` is the LSN of the last completed checkpoint.
    pub fn is_checkpointing(&mut self, checkpoint_lsn: Lsn) -> bool {
        if self.running_checkpoint.is_some_and(|lsn| lsn <= checkpoint_lsn) {
            self.running_checkpoint = None;
            self.journal_usage.complete_checkpoint();
        }
        self.running_checkpoint.is_some()
    }

    /// Moves the changes so far, with the current log end offsets, into a checkpoint batch. No other checkpoint may be
    /// in progress.
    pub(crate) fn start_checkpoint(&mut self) -> Option<CheckpointBatch> {
        if self.dirty.is_empty() {
            return None;
        }
        assert!(self.running_checkpoint.is_none(), "only one checkpoint runs at a time");

        let mut dirty = std::mem::take(&mut self.dirty);
        self.dirty_since = None;
        self.deleted_topics = 0;
        self.postponable_ms = self.policy.postponable_ms;

        let lsn = dirty.last_lsn();
        assert_eq!(lsn, self.engine.last_lsn(), "a checkpoint stores the state as of its own LSN");
        self.running_checkpoint = Some(lsn);
        self.checkpoint_bytes = dirty.bytes();
        self.engine.extension.prepare_checkpoint(&mut dirty);
        self.journal_usage.start_checkpoint();
        Some(CheckpointBatch { lsn, dirty, workload: Workload::of(&self.engine) })
    }

    #[cfg(feature = "test-support")]
    pub fn engine(&self) -> &Engine<X> {
        &self.engine
    }

    #[cfg(feature = "test-support")]
    pub fn backlog_len(&self) -> usize {
        self.backlog.len()
    }

    fn fire_timers(&mut self, batch: &mut CommitBatch<X>) {
        let mut item_count = 0;
        for _ in 0..BATCH_TIMERS_MAX {
            let Some(input) = self.engine.pop_due() else { break };
            if let Input::Coordinator(coordinator::Input::Expired(timer)) = &input
                && matches!(timer, TimerKey::StreamsInitialRebalance(_) | TimerKey::StreamsHeldJoin(..))
            {
                item_count += ASSIGNMENT_TIMER_ITEMS;
            }
            let earlier_entries = batch.entries.len();
            self.step(input, None, batch);
            item_count += batch.entries.iter().skip(earlier_entries).map(|entry| entry.items.len()).sum::<usize>();
            // Requests stop at `policy.batch_bytes`, but timers may fill the batch to twice that size.
            let is_full = self.batch_bytes / 2 >= self.policy.batch_bytes;
            if is_full || (item_count >= BATCH_TIMER_ITEMS_MAX && !self.is_catching_up) {
                break;
            }
        }
    }

    /// Checks whether an append, together with those accepted but not written yet, would use up the spare disk space.
    fn low_space_caused_by(&self, input: &Input<X>) -> Option<LowDiskSpace> {
        let Input::Extension(input) = input else { return None };
        let append_bytes = X::appended_bytes(input)?;
        let space = self.space.as_ref()?;
        let batch_bytes = u64::try_from(append_bytes + self.batch_bytes).unwrap_or(u64::MAX);
        let unwritten_bytes = batch_bytes.saturating_add(self.journal_usage.queued_bytes());
        // A record batch may be written twice: to the journal and to its segment.
        space.low_space_after(unwritten_bytes.saturating_mul(2))
    }

    fn submit(&mut self, submission: Submission<X>, batch: &mut CommitBatch<X>) {
        if let Input::AtCheckpoint(request) = submission.input {
            self.at_checkpoint.push(request);
            return;
        }
        if let Input::Checkpoint(caller) = submission.input {
            // Backdate the first change, so that the checkpoint interval has passed.
            if let Some(since) = &mut self.dirty_since {
                *since = self.engine.now().plus_ms(-self.policy.interval_ms);
            }
            self.postponable_ms = 0;
            let _ = caller.send(self.engine.last_lsn());
            return;
        }

        let mut caller = None;
        if let Some((to, sender)) = submission.caller {
            let replaced = self.callers.insert(to, sender);
            assert!(replaced.is_none(), "each caller has its own id");
            caller = Some(to);
        }

        let _busy = submission.busy.start();
        let turn = submission.turn.map(|turn| (turn, Instant::now()));
        let low_space = self.engine.low_disk_space;
        // An append that would use up the spare space is treated as if the disk were nearly full already.
        let low_space_for_input = low_space.or_else(|| self.low_space_caused_by(&submission.input));
        self.engine.set_low_disk_space(low_space_for_input);
        let earlier_entries = batch.entries.len();
        self.step(submission.input, caller, batch);
        self.engine.set_low_disk_space(low_space);
        batch.memory.extend(submission.memory);
        if let Some((turn, started)) = turn {
            turn.record(started.elapsed());
            if batch.entries.len() > earlier_entries {
                batch.memory.extend(turn.until_written());
            }
        }
    }

    /// Processes one input and its immediate follow-up inputs.
    fn step(&mut self, input: Input<X>, caller: Option<ReplyTo>, batch: &mut CommitBatch<X>) {
        let step = self.engine.step(input, caller);
        let mut follow_ups = VecDeque::from(self.collect(step, batch));
        while let Some(input) = follow_ups.pop_front() {
            let step = self.engine.step(input, None);
            follow_ups.extend(self.collect(step, batch));
        }
    }

    /// Adds a step's results to the batch, and returns its immediate follow-up inputs.
    fn collect(&mut self, step: Step<X>, batch: &mut CommitBatch<X>) -> Vec<Input<X>> {
        self.may_have_new_counts |= !step.is_inert;
        if let Some(stabilized) = step.stabilized {
            self.metrics.groups.record_time_to_stable(stabilized.group_type, stabilized.after_ms);
        }

        for entry in step.entry.into_iter().chain(step.excess) {
            if self.has_store {
                self.dirty.track::<X>(&entry);
                self.dirty_since.get_or_insert(self.engine.now());
            }
            self.batch_bytes += entry.payload_bytes();
            batch.entries.push(entry);
        }

        self.deleted_topics += step.deleted_topics.len();
        batch.deleted_topics.extend(step.deleted_topics);
        batch.events.extend(step.events.list);

        let durable = Lsn(self.progress.durable_lsn.load(Ordering::Acquire));
        for mut reply in step.replies {
            let Some(sender) = self.callers.remove(&reply.to) else { continue };
            if let Some(memory) = &self.heartbeat_memory {
                reply.outcome = memory.charge(reply.outcome);
            }
            if reply.required_lsn <= durable {
                let _ = sender.send(reply.outcome);
            } else {
                batch.replies.push((sender, reply.outcome));
            }
        }

        self.later.extend(step.later);
        self.assignments.extend(step.assignments);
        if batch.pause.is_none() {
            batch.pause = step.pause;
        }
        step.next
    }

    fn finish_batch(&mut self, batch: &mut CommitBatch<X>, now: TimestampMs) {
        batch.updates = self.engine.extension.take_updates();
        let image = self.engine.image();
        if !Arc::ptr_eq(image, &self.image) {
            self.image = Arc::clone(image);
            batch.image = Some(Arc::clone(image));
        }

        self.publish_counts();
        let batch_bytes = std::mem::take(&mut self.batch_bytes);
        if let Some(last) = batch.entries.last() {
            self.journal_usage.queue(last.lsn, batch_bytes);
        }

        self.postpone_quiet_checkpoint(now);
        if self.is_checkpoint_due(now) {
            batch.checkpoint = self.start_checkpoint();
        }
        if self.dirty.is_empty() {
            batch.at_checkpoint = std::mem::take(&mut self.at_checkpoint);
        }
    }

    fn publish_counts(&mut self) {
        if !self.may_have_new_counts {
            assert!(
                !IS_CHECKED_BUILD || GroupCounts::of(&self.engine) == self.counts,
                "an inert input changes no count"
            );
            return;
        }

        self.may_have_new_counts = false;
        self.state_monitor.update(&self.engine, &self.metrics);
        let counts = GroupCounts::of(&self.engine);
        if counts != self.counts {
            self.metrics.groups.publish(&counts);
            self.counts = counts;
        }
    }

    /// Postpones the checkpoint by another interval if there is little to store. A small checkpoint barely shortens
    /// the next startup, and costs more device writes than the changes themselves.
    fn postpone_quiet_checkpoint(&mut self, now: TimestampMs) {
        let Some(since) = self.dirty_since else { return };
        let elapsed_ms = now.0.saturating_sub(since.0);
        let is_interval_over = elapsed_ms >= self.policy.interval_ms;
        let may_postpone = elapsed_ms <= self.postponable_ms;
        if !is_interval_over || !may_postpone {
            return;
        }

        if self.is_quiet() {
            self.dirty_since = Some(now);
            self.postponable_ms -= elapsed_ms;
        } else {
            self.postponable_ms = 0;
        }
    }

    /// Whether little has changed since the last checkpoint, and no deletion or compaction waits for the next one.
    fn is_quiet(&self) -> bool {
        let is_small = self.journal_usage.bytes_since_checkpoint_start() < QUIET_BYTES_MAX
            && self.dirty.appended_bytes() < QUIET_BYTES_MAX;
        is_small
            && self.dirty.has_only_appends_and_offsets()
            && !self.is_near_floor()
            && !self.has_appends_to_compacted_topic()
    }

    fn has_appends_to_compacted_topic(&self) -> bool {
        let mut topic_ids: Vec<_> = self.dirty.appended_partitions().map(|partition| partition.topic_id).collect();
        topic_ids.dedup();

        let image = self.engine.image();
        let mut topics = topic_ids.into_iter().filter_map(|id| image.topic_by_id(id));
        topics.any(|topic| TopicConfig::from_metadata(&self.engine.env.config, image, topic).is_compact())
    }

    fn is_near_floor(&self) -> bool {
        self.space.as_ref().is_some_and(|space| space.is_near_floor())
    }

    fn is_checkpoint_due(&self, now: TimestampMs) -> bool {
        let Some(since) = self.dirty_since else { return false };
        if self.running_checkpoint.is_some() {
            return false;
        }

        let is_large = self.dirty.bytes() >= self.checkpoint_threshold()
            || self.journal_usage.bytes_since_checkpoint_start() >= self.policy.journal_bytes
            || self.dirty.appended_bytes() >= self.policy.journal_bytes;
        let is_awaited = self.is_journal_full() || !self.at_checkpoint.is_empty();
        let is_interval_over = now >= since.plus_ms(self.checkpoint_interval_ms());
        is_large || is_awaited || is_interval_over
    }

    fn checkpoint_interval_ms(&self) -> i64 {
        if self.is_near_floor() || self.deleted_topics > 0 {
            self.policy.interval_ms.min(RECLAIM_INTERVAL_MS)
        } else {
            self.policy.interval_ms
        }
    }
}
