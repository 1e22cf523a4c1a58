//! The engine: all state machines together, with a single order of changes. It is synchronous and does no I/O.
//!
//! A step takes one input, lets the responsible state machine decide, and replays the resulting records at the next
//! LSN. It returns the work left for the runtime: a journal entry, replies with the LSN they depend on, and follow-up
//! inputs. The sequencer and the simulation tests both run this code.

pub(super) mod admission;
pub(super) mod composite;
mod entry;
pub(super) mod inputs;
mod log_offsets;
mod machines;
pub(super) mod offsets_topic;
mod registry;
pub(super) mod remote;
pub(super) mod shares;
mod successor;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

use streamkeeper_base::clock::Clock;
use streamkeeper_base::config::Config;
use streamkeeper_base::memory::{StateKind, StateShare};
use streamkeeper_base::stored::Key;
use streamkeeper_base::types::{
    AccessImage, ErrorCode, GroupId, IS_CHECKED_BUILD, Lsn, MetadataImage, Offset, TimestampMs, TopicId, TopicPartition,
};
use streamkeeper_state::access::{self, AccessControl};
use streamkeeper_state::coordinator::offsets::expiry::has_expired_offsets;
use streamkeeper_state::coordinator::{self, Coordinator};
use streamkeeper_state::metadata::{self, ClusterMetadata};
use streamkeeper_state::partitions::{self, PartitionStates};
use streamkeeper_state::registry::SchemaRegistry;
use streamkeeper_state::share_partitions::SharePartitions;
use streamkeeper_state::transactions::{self, TransactionCoordinator};
use streamkeeper_state::{Decision, Env, ReplyTo, StateMachine};
use streamkeeper_storage::journal::{Entry, Item};
use streamkeeper_storage::log::{AbortedTxn, Logs};

use super::disk_space::LowDiskSpace;
use super::events::Events;
use super::events::groups::GroupChanges;
use super::{Expiry, Input, Reply, Unavailable, events, persist};
use entry::Rejection;
use inputs::Pause;
pub use log_offsets::HostOffsets;
pub(super) use log_offsets::LogOffsets;
use successor::successor_reply;

/// The hard and soft state of one state machine.
#[derive(Debug, Default)]
pub(super) struct MachineState<C: StateMachine> {
    pub(super) hard: C,
    pub(super) soft: C::Soft,
}

/// All state machines, and the environment they share.
pub(crate) struct Engine {
    pub(super) coordinator: MachineState<Coordinator>,
    access: MachineState<AccessControl>,
    registry: MachineState<SchemaRegistry>,
    pub(super) metadata: MachineState<ClusterMetadata>,
    pub(super) partitions: MachineState<PartitionStates>,
    pub(super) transactions: MachineState<TransactionCoordinator>,
    pub(super) share_partitions: MachineState<SharePartitions>,
    pub(super) env: Env,
    /// Set while the disk is nearly full.
    pub(super) low_disk_space: Option<LowDiskSpace>,
    /// Whether this runtime replaced another after a test reset, so that clients may remember state that no longer
    /// exists.
    pub(super) is_successor: bool,
    pub(super) log_offsets: LogOffsets,
    pub(super) last_lsn: Lsn,
    offsets_subscription: Option<offsets_topic::Subscription>,
    /// The static configuration the broker was started with.
    base_config: Arc<Config>,
    /// The dynamic broker configs that were applied to `base_config` to produce `env.config`.
    broker_configs: Arc<BTreeMap<String, String>>,
}

/// The result of processing one input.
#[derive(Debug, Default)]
pub(crate) struct Step {
    /// The journal entry, if hard state changed.
    pub(crate) entry: Option<Entry>,
    /// The entries that follow `entry` if the changes exceed the journal's limit (see [`Engine::finish`]).
    pub(crate) excess: Vec<Entry>,
    /// The replies, each to be sent once its `required_lsn` is durable.
    pub(crate) replies: Vec<OutgoingReply>,
    /// The updates to publish to log readers once the entry is durable.
    pub(crate) log_updates: Vec<LogUpdate>,
    /// Follow-up inputs to process in the same commit batch.
    pub(crate) next: Vec<Input>,
    /// Follow-up inputs that continue long-running work, to process in a later commit batch.
    pub(crate) later: Vec<Input>,
    /// Assignments to compute outside the sequencer.
    pub(crate) assignments: Vec<coordinator::AssignmentTask>,
    /// A request to pause all writes after this commit batch.
    pub(crate) pause: Option<Pause>,
    /// Set if the input is known to have left all group state and counters unchanged.
    pub(crate) is_inert: bool,
    /// What the log has said about this input, for the history.
    pub(crate) events: Events,
    /// Set if this input made a group stable.
    pub(crate) stabilized: Option<coordinator::unstable::Stabilized>,
}

/// A reply with its recipient.
#[derive(Debug)]
pub(crate) struct OutgoingReply {
    pub(crate) to: ReplyTo,
    pub(crate) outcome: Result<Reply, Unavailable>,
    /// The reply must not be sent until this LSN is durable.
    pub(crate) required_lsn: Lsn,
}

/// A change to publish to readers of the partition logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LogUpdate {
    /// A partition has a new high watermark and last stable offset.
    LogEnd { partition: TopicPartition, high_watermark: Offset, last_stable_offset: Offset },
    /// A transaction was aborted in a partition.
    Aborted(TopicPartition, AbortedTxn),
    /// The aborted transaction whose marker is at this offset has no records left.
    AbortedForgotten(TopicPartition, Offset),
    /// A partition has a new log start offset.
    LogStart(TopicPartition, Offset),
    /// A topic was deleted.
    TopicDeleted(TopicId),
}

impl LogUpdate {
    /// Shows the change to readers. Deleting segments and topics is left to the log writer.
    pub(super) fn publish(self, logs: &Logs) {
        match self {
            Self::LogEnd { partition, high_watermark, last_stable_offset } => {
                logs.publish(partition, high_watermark, last_stable_offset);
            }
            Self::Aborted(partition, aborted) => logs.note_aborted(partition, aborted),
            Self::AbortedForgotten(partition, marker) => logs.forget_aborted(partition, marker),
            Self::LogStart(partition, start) => logs.raise_log_start(partition, start),
            Self::TopicDeleted(_) => {}
        }
    }
}

impl Engine {
    /// Creates empty state machines, to be filled by [`Engine::load`].
    pub(crate) fn new(env: Env) -> Self {
        Self {
            coordinator: MachineState::default(),
            access: MachineState::default(),
            registry: MachineState::default(),
            metadata: MachineState::default(),
            partitions: MachineState::default(),
            transactions: MachineState::default(),
            share_partitions: MachineState::default(),
            low_disk_space: None,
            is_successor: false,
            log_offsets: LogOffsets::Own,
            last_lsn: Lsn(0),
            offsets_subscription: None,
            base_config: Arc::clone(&env.config),
            broker_configs: Arc::default(),
            env,
        }
    }

    /// Finishes loading after everything up to `last_lsn` has been replayed. Rebuilds the soft state, including timers.
    pub(crate) fn finish_load(&mut self, last_lsn: Lsn, identity: &Identity) {
        self.last_lsn = self.last_lsn.max(last_lsn);
        self.metadata.hard.set_identity(identity.cluster_id.clone(), identity.node_id);
        self.refresh_env();
        self.rebuild_soft_state();
    }

    /// Reads the time for the next commit batch from `clock`.
    pub(crate) fn read_clock(&mut self, clock: &Clock) {
        self.env.now = clock.now();
        let time = clock.expiry_time();
        self.env.wall_ahead_ms = time.wall.0.saturating_sub(self.env.now.0);
        self.env.skips = time.skips;
    }

    /// The monotonic time of the current commit batch.
    pub(crate) fn now(&self) -> TimestampMs {
        self.env.now
    }

    /// Sets whether the disk is nearly full.
    pub(crate) fn set_low_disk_space(&mut self, low_disk_space: Option<LowDiskSpace>) {
        self.low_disk_space = low_disk_space;
    }

    /// The LSN of the last change.
    pub(crate) fn last_lsn(&self) -> Lsn {
        self.last_lsn
    }

    /// The latest metadata image, which may not be durable yet.
    pub(crate) fn image(&self) -> &Arc<MetadataImage> {
        self.metadata.hard.image()
    }

    /// The latest ACLs, credentials and quotas, which may not be durable yet.
    pub(crate) fn access(&self) -> &Arc<AccessImage> {
        self.access.hard.image()
    }

    /// The group coordinator's hard state.
    pub(crate) fn coordinator(&self) -> &Coordinator {
        &self.coordinator.hard
    }

    /// Counters of group and offset events since startup.
    pub(crate) fn coordinator_meters(&self) -> &coordinator::Meters {
        self.coordinator.soft.meters()
    }

    /// The number of classic groups in `state`, as seen by their members.
    pub(crate) fn classic_groups_in(&self, state: coordinator::ClassicGroupState) -> usize {
        self.coordinator.soft.classic_in_state(&self.coordinator.hard, state)
    }

    /// The hard state of all partitions.
    pub(crate) fn partitions(&self) -> &PartitionStates {
        &self.partitions.hard
    }

    /// The estimated memory of each kind of hard state, and its limit.
    pub(crate) fn state_shares(&self) -> [StateShare; StateKind::ALL.len()] {
        StateKind::ALL.map(|kind| match kind {
            StateKind::Groups => self.coordinator.hard.memory(&self.env),
            StateKind::Partitions => self.partitions.hard.memory(&self.env),
            StateKind::Topics => self.metadata.hard.memory(&self.env),
            StateKind::Transactions => self.transactions.hard.memory(&self.env),
            StateKind::Access => self.access.hard.memory(&self.env),
        })
    }

    /// Whether a timer has expired.
    pub(crate) fn has_due_timer(&self) -> bool {
        self.next_deadline().is_some_and(|deadline| deadline <= self.env.now)
    }

    /// Processes one input. `caller` receives an error if admission control rejects the input or the state machine
    /// panics.
    pub(crate) fn step(&mut self, input: Input, caller: Option<ReplyTo>) -> Step {
        let mut step = Step::default();
        let Some(input) = self.admit(input, caller, &mut step) else { return step };
        step.events = Events::of(&input, self.env.wall());
        let input = if let Input::Requested(_, input) = input { *input } else { input };
        let _requester = step.events.enter_span();
        match input {
            Input::Coordinator(input) => self.step_coordinator(input, caller, &mut step),
            Input::Access(input) => self.step_access(input, caller, &mut step),
            Input::Registry(input) => self.step_registry(input, caller, &mut step),
            Input::Metadata(input) => self.step_metadata(input, caller, &mut step),
            Input::Partitions(input) => self.step_partitions(input, "DeleteRecords request", caller, &mut step),
            Input::Retention { to, partition, offset } => {
                let input = partitions::Input::AdvanceLogStartOffset { to, partition, offset };
                self.step_partitions(input, "retention", caller, &mut step);
            }
            Input::Transactions(input) => self.step_transactions(input, caller, &mut step),
            Input::SharePartitions(input) => {
                if let Some(decision) = decide(&mut self.share_partitions, &mut self.env, input, caller, &mut step) {
                    self.apply_share_partitions(decision, Vec::new(), &mut step);
                }
            }
            Input::RemoveOrphanedShares { after } => self.remove_orphaned_shares(after.as_ref(), &mut step),
            Input::GroupStats { to, after } => self.group_stats(to, after.as_ref(), &mut step),
            Input::DescribeShareGroupOffsets(describe) => self.describe_share_offsets(&describe, &mut step),
            Input::CompleteDeadLetters { to, letters, append } => {
                self.complete_dead_letters(to, &letters, append, &mut step);
            }
            Input::TransactionalAppend(txn_write, input) => {
                self.transactional_append(&txn_write, input, caller, &mut step);
            }
            Input::TxnOffsetCommit(commit) => self.txn_offset_commit(commit, caller, &mut step),
            Input::OffsetsTopic { to, input } => self.step_offsets_topic(to, input, &mut step),
            Input::Explain { to, group } => self.explain(to, &group, &mut step),
            Input::CatchUp { to } if self.has_due_timer() => step.later.push(Input::CatchUp { to }),
            Input::CatchUp { to } => self.finish(Vec::new(), self.last_lsn, vec![(to, true)], Reply::Done, &mut step),
            Input::ExpireNow { to, timer } => self.expire_now(to, &timer, &mut step),
            // The sequencer handles the first two itself, and the third has been unwrapped.
            Input::Checkpoint(_) | Input::Backup(_) | Input::Requested(..) => {}
            Input::Pause(pause) => step.pause = Some(pause),
            Input::Remote(input) => self.step_remote(input, &mut step),
        }
        step
    }

    /// Processes an input for the partition state. If it deletes records, `reason` is logged as the cause.
    fn step_partitions(&mut self, input: partitions::Input, reason: &str, caller: Option<ReplyTo>, step: &mut Step) {
        if let Some(decision) = decide(&mut self.partitions, &mut self.env, input, caller, step) {
            events::log_deleted_records(
                &mut step.events,
                &self.env.image,
                &self.partitions.hard,
                &decision.records,
                reason,
            );
            self.apply_partitions(decision, Vec::new(), step);
        }
    }

    fn step_transactions(&mut self, input: transactions::Input, caller: Option<ReplyTo>, step: &mut Step) {
        let abort_reason = events::abort_reason(&input);
        // The other inputs write a fixed number of records, or end a transaction, whose size is limited as it grows.
        let can_be_large = matches!(input, transactions::Input::AddPartitionsToTxn(_));
        let rejection = Rejection::of(caller, can_be_large.then_some(ErrorCode::UnknownServerError));
        let is_startup = matches!(input, transactions::Input::SkipProducerIds);
        let Some(decision) = decide(&mut self.transactions, &mut self.env, input, caller, step) else { return };
        if is_startup {
            self.partitions.soft.first_new_producer_id = Some(self.transactions.soft.next_producer_id());
        }

        let lsn = self.last_lsn.next();
        let items = decision.records.iter().map(|record| persist::item(lsn, record));
        let Some(items) = self.encode(items, rejection, step) else {
            self.transactions.soft.cancel_timeouts(&decision.records);
            return;
        };
        if let Some(reason) = abort_reason {
            events::log_transactions(&mut step.events, &decision, reason);
        }
        self.apply_txn(decision, items, caller, step);
    }

    /// Expires a timer early, for tests. The expiration is the very next input, so that no request can renew the timer.
    fn expire_now(&mut self, to: ReplyTo, timer: &Expiry, step: &mut Step) {
        match timer {
            Expiry::Session(group, member) => {
                step.next.extend(self.coordinator.soft.expire_session(group, member).map(Input::Coordinator));
            }
            Expiry::Transaction(id) => {
                step.next.extend(self.transactions.soft.expire_transaction(id).map(Input::Transactions));
            }
            Expiry::PeriodicChecks => {
                // Run the offset retention sweep only if offsets have expired. The sweep also deletes every empty group
                // without offsets, and a test may be about to inspect such a group.
                if has_expired_offsets(&self.coordinator.hard, &self.coordinator.soft, &self.env) {
                    let sweep = coordinator::Input::Expired(coordinator::TimerKey::OffsetRetention);
                    step.next.push(Input::Coordinator(sweep));
                }
                step.next.extend([
                    Input::Partitions(partitions::Input::ExpireProducers),
                    Input::Transactions(transactions::Input::Expired(transactions::TimerKey::IdExpiration)),
                ]);
            }
        }

        let has_timer = !step.next.is_empty();
        if has_timer {
            step.later.push(Input::CatchUp { to });
        } else {
            self.finish(Vec::new(), self.last_lsn, vec![(to, false)], Reply::Done, step);
        }
    }

    pub(super) fn step_coordinator(&mut self, input: coordinator::Input, caller: Option<ReplyTo>, step: &mut Step) {
        let MachineState { hard, soft } = &mut self.coordinator;
        match unless_panicked(|| hard.try_fast_path(soft, &self.env, &input)) {
            Some(Some(decision)) => {
                step.is_inert = true;
                self.finish(Vec::new(), decision.required_lsn, decision.replies, Reply::response, step);
            }
            Some(None) => self.decide_and_apply(input, caller, step),
            None => recover_from_panic(&mut self.coordinator, &mut self.env, Coordinator::scope(&input), caller, step),
        }
    }

    fn decide_and_apply(&mut self, input: coordinator::Input, caller: Option<ReplyTo>, step: &mut Step) {
        if let coordinator::Input::StreamsGroupHeartbeat(context) | coordinator::Input::StreamsGroupJoin(context) =
            &input
            && self.read_log_offsets(&context.request, caller, step).is_none()
        {
            return;
        }
        let group = Coordinator::scope(&input);
        let origin = events::groups::Origin::of(&input);
        let changes_only_by_records = input.changes_only_by_records();
        let meter = coordinator::Meter::of(&input);
        let warmups_before = self.coordinator.soft.meters().streams_warmups;
        let rejection = Rejection::of(caller, input.error_if_too_large());
        let decision =
            catch_panic(&mut self.coordinator, &mut self.env, group.clone(), caller, step, |machine, soft, env| {
                machine.propose(soft, env, input)
            });
        if let Some(decision) = decision {
            let Some(items) = self.encode(self.coordinator_items(&decision), rejection, step) else { return };
            self.coordinator.hard.accept(&mut self.coordinator.soft, &self.env, meter, &decision.records);
            // A warm-up can catch up without changing the assignment.
            let has_warmed_up = self.coordinator.soft.meters().streams_warmups != warmups_before;
            step.is_inert = changes_only_by_records && decision.records.is_empty() && !has_warmed_up;
            if step.events.is_requested() {
                let share_progress = |group: &GroupId| self.share_progress(group);
                events::offsets::log_resets(
                    &mut step.events,
                    &self.coordinator.hard,
                    &self.env.image,
                    &decision,
                    share_progress,
                );
            }
            if origin.is_routine(&decision.records) {
                self.apply_coordinator(decision, items, step);
            } else {
                origin.log_deletions(&mut step.events, &decision.records);
                self.apply_and_log_group_changes(decision, items, group.as_ref(), step);
            }
        }

        if step.is_inert {
            return;
        }
        let Some(group) = group else { return };
        let MachineState { hard, soft } = &mut self.coordinator;
        step.stabilized = hard.track_stability(soft, group, self.env.now);
    }

    /// Applies a coordinator decision, and logs the resulting changes to the type and the members of `group`.
    fn apply_and_log_group_changes(
        &mut self,
        decision: Decision<Coordinator>,
        items: Vec<Item>,
        group: Option<&GroupId>,
        step: &mut Step,
    ) {
        let Some(group) = group else {
            self.apply_coordinator(decision, items, step);
            return;
        };

        let changes =
            GroupChanges::before(&self.coordinator.hard, &mut self.coordinator.soft, group, &decision.records);
        self.apply_coordinator(decision, items, step);
        changes.log(&mut step.events, &self.coordinator.hard, &self.coordinator.soft, group);
    }

    fn explain(&mut self, to: ReplyTo, group: &GroupId, step: &mut Step) {
        let progress = self.share_progress(group);
        let explain = |machine: &Coordinator, soft: &mut _, env: &mut _| machine.explain(soft, env, group, &progress);
        let result = catch_panic(&mut self.coordinator, &mut self.env, None, Some(to), step, explain);
        let Some((explanation, mut required_lsn)) = result else { return };
        if explanation.as_ref().is_some_and(coordinator::GroupDescription::is_share_group) {
            required_lsn = self.last_lsn;
        }
        self.finish(Vec::new(), required_lsn, vec![(to, Box::new(explanation))], Reply::Explanation, step);
    }

    /// The journal items of a coordinator decision: its records, and the start offsets that it sets.
    fn coordinator_items<'a>(&self, decision: &'a Decision<Coordinator>) -> impl Iterator<Item = Item> + use<'a> {
        let lsn = self.last_lsn.next();
        let starts = shares::start_offsets(decision).map(move |record| persist::item(lsn, &record));
        persist::coordinator_items(lsn, &decision.records).chain(starts)
    }

    /// Applies a coordinator decision. `items` holds its [`Engine::coordinator_items`], and the changes to other state
    /// machines that are already applied and belong in the same journal entry.
    pub(super) fn apply_coordinator(&mut self, decision: Decision<Coordinator>, mut items: Vec<Item>, step: &mut Step) {
        let wrap = if self.is_successor { successor_reply } else { Reply::response };
        events::groups::log_lost_changelogs(&self.coordinator.hard, &decision.effects);
        self.replay_coordinator(&decision.records, &mut items, step);
        self.update_share_partitions(&decision, &mut items, step);
        self.finish(items, decision.required_lsn, decision.replies, wrap, step);

        for effect in decision.effects {
            match effect {
                coordinator::Effect::CreateInternalTopics { group, topics } => {
                    let topics = topics.into_iter().map(to_metadata_topic).collect();
                    step.next.push(Input::Metadata(metadata::Input::CreateInternalTopics { group, topics }));
                }
                // `update_share_partitions` has already added these to the entry.
                coordinator::Effect::InitializeShareState { .. } | coordinator::Effect::DeleteShareState { .. } => {}
                coordinator::Effect::ComputeAssignment(task) => step.assignments.push(*task),
                coordinator::Effect::AbortTransaction { id, started_by } => {
                    step.next.push(Input::Transactions(transactions::Input::Abandoned { id, started_by }));
                }
                coordinator::Effect::LogTopologyChange { group, change } => {
                    events::groups::log_topology_change(&mut step.events, &group, &change);
                }
                coordinator::Effect::ContinueRegexScan => {
                    step.later.push(Input::Coordinator(coordinator::Input::RegexScan));
                }
                coordinator::Effect::ContinueTopicsDeleted { topics, after } => {
                    step.later.push(Input::Coordinator(coordinator::Input::TopicsDeleted { topics, after }));
                }
            }
        }
    }

    fn step_access(&mut self, input: access::Input, caller: Option<ReplyTo>, step: &mut Step) {
        let Some(decision) = decide(&mut self.access, &mut self.env, input, caller, step) else { return };
        let lsn = self.last_lsn.next();
        let items = decision.records.iter().map(|record| persist::item(lsn, record));
        let rejection = Rejection::of(caller, Some(ErrorCode::PolicyViolation));
        let Some(items) = self.encode(items, rejection, step) else { return };

        for record in &decision.records {
            events::admin::log_access(&mut step.events, &self.access.hard, record);
            self.access.hard.replay(lsn, record);
        }
        self.finish(items, decision.required_lsn, decision.replies, Reply::response, step);
    }

    fn step_metadata(&mut self, mut input: metadata::Input, caller: Option<ReplyTo>, step: &mut Step) {
        if let metadata::Input::AutoCreateTopics { topics, .. } = &mut input {
            // With the broker's defaults, a deleted changelog would come back uncompacted and with the wrong count.
            topics.retain(|topic| !self.coordinator.hard.creates_topic(topic));
        }
        // Automatic creation limits its topics itself, and its callers expect no error.
        let is_automatic = matches!(input, metadata::Input::AutoCreateTopics { .. });
        let rejection = Rejection::of(caller, (!is_automatic).then_some(ErrorCode::PolicyViolation));
        if let Some(decision) = decide(&mut self.metadata, &mut self.env, input, caller, step) {
            self.apply_metadata(decision, rejection, step);
        }
    }

    fn apply_metadata(&mut self, decision: Decision<ClusterMetadata>, rejection: Option<Rejection>, step: &mut Step) {
        let lsn = self.last_lsn.next();
        let items = decision.records.iter().map(|record| persist::item(lsn, record));
        let Some(mut items) = self.encode(items, rejection, step) else { return };

        // Drop this reference so that the metadata image can be updated in place instead of copied.
        self.env.image = Arc::default();
        let mut share_removals = Vec::new();
        for record in &decision.records {
            events::admin::log_metadata(&mut step.events, self.metadata.hard.image(), record);
            self.metadata.hard.replay(lsn, record);
            if let metadata::Record::Topic { topic_id, value: None } = record {
                self.partitions.hard.remove_topic(*topic_id);
                self.partitions.soft.first_new_producer_id = Some(self.transactions.soft.next_producer_id());
                share_removals.extend(self.share_partitions.hard.topic_removals(*topic_id));
                items.push(Item::DeletePrefix { prefix: Key::topic_prefix(*topic_id) });
                step.log_updates.push(LogUpdate::TopicDeleted(*topic_id));
            }
        }
        self.remove_shares(share_removals, &mut items, step);
        self.refresh_env();
        self.finish(items, decision.required_lsn, decision.replies, Reply::response, step);

        for effect in decision.effects {
            let input = match effect {
                metadata::Effect::InternalTopicResults { group, results } => {
                    coordinator::Input::InternalTopicsCreated { group, outcome: results }
                }
                metadata::Effect::TopicsDeleted { topics } => coordinator::Input::TopicsDeleted { topics, after: None },
            };
            step.next.push(Input::Coordinator(input));
        }
    }

    /// Applies a partition decision. `items` holds the changes to other state machines that are already applied and
    /// belong in the same journal entry.
    pub(super) fn apply_partitions(
        &mut self,
        decision: Decision<PartitionStates>,
        mut items: Vec<Item>,
        step: &mut Step,
    ) {
        self.replay_partitions(decision.records, &mut items, step);
        self.finish(items, decision.required_lsn, decision.replies, Reply::Partitions, step);
    }

    /// Replays `records` at the next LSN. `items` is the journal entry for that LSN, and already holds them.
    pub(super) fn replay_coordinator(
        &mut self,
        records: &[coordinator::Record],
        items: &mut Vec<Item>,
        step: &mut Step,
    ) {
        let consistent = self.coordinator.hard.consistent_groups(records);
        self.replay_and_publish(records, items, step);
        self.coordinator.hard.assert_still_consistent(&self.coordinator.soft, consistent);
    }

    /// Replays partition records at the next LSN and adds them to `items`. Adds the updates for log readers to `step`.
    pub(super) fn replay_partitions(
        &mut self,
        records: Vec<partitions::Record>,
        items: &mut Vec<Item>,
        step: &mut Step,
    ) {
        let lsn = self.last_lsn.next();
        for record in records {
            self.partitions.hard.assert_valid_next(&record);
            self.partitions.hard.replay(lsn, &record);
            step.log_updates.extend(self.log_update(&record));
            items.push(persist::partition_item(lsn, record));
        }
    }

    /// The update that log readers need for a record that has just been replayed, if any.
    fn log_update(&self, record: &partitions::Record) -> Option<LogUpdate> {
        match record {
            partitions::Record::Append { partition, .. } => Some(LogUpdate::LogEnd {
                partition: *partition,
                high_watermark: self.partitions.hard.partition_state(*partition).log_end_offset,
                last_stable_offset: self.partitions.hard.last_stable_offset(*partition),
            }),
            partitions::Record::LogStartOffset { partition, value: Some(value) } => {
                Some(LogUpdate::LogStart(*partition, value.log_start))
            }
            partitions::Record::Aborted { partition, last_offset, value: Some(value) } => {
                Some(LogUpdate::Aborted(*partition, to_aborted_txn(*last_offset, value)))
            }
            partitions::Record::Aborted { partition, last_offset, value: None } => {
                Some(LogUpdate::AbortedForgotten(*partition, *last_offset))
            }
            _ => None,
        }
    }

    /// Replays transaction records at the next LSN and returns their items.
    pub(super) fn replay_txn(&mut self, records: &[transactions::Record]) -> Vec<Item> {
        let lsn = self.last_lsn.next();
        for record in records {
            self.transactions.hard.replay(lsn, record);
        }
        records.iter().map(|record| persist::item(lsn, record)).collect()
    }

    /// Makes the latest metadata image and its dynamic broker configs available to all state machines.
    pub(super) fn refresh_env(&mut self) {
        let image = self.metadata.hard.image();
        if !Arc::ptr_eq(&self.broker_configs, &image.broker_configs) {
            self.broker_configs = Arc::clone(&image.broker_configs);
            self.env.config = Arc::new(self.base_config.with_dynamic(&self.broker_configs));
        }
        self.env.image = Arc::clone(image);
    }

    /// Finishes a step: turns `items` into its journal entry, and adds the replies, each converted by `wrap`. The
    /// replies depend on that entry or, if `items` is empty, on `required_lsn`.
    ///
    /// Earlier versions stored ids of many megabytes, and removing one member of such a group can exceed the journal's
    /// limit. Such changes take several entries. A crash may keep only the first ones, which is better than a broker
    /// that stops at every attempt.
    pub(super) fn finish<R>(
        &mut self,
        items: Vec<Item>,
        required_lsn: Lsn,
        replies: Vec<(ReplyTo, R)>,
        wrap: fn(R) -> Reply,
        step: &mut Step,
    ) {
        let mut reply_lsn = required_lsn;
        if !items.is_empty() {
            assert!(step.entry.is_none(), "a step finishes at most one change");
            let mut last = step.entry.insert(Entry { lsn: self.last_lsn.next(), items });
            while let Some(excess) = last.split_off_excess() {
                step.excess.push(excess);
                last = step.excess.last_mut().expect("an entry has just been added");
            }
            self.last_lsn = last.lsn;
            reply_lsn = last.lsn;
        }

        assert!(reply_lsn <= self.last_lsn, "a reply must not depend on a future LSN");
        step.replies.reserve(replies.len());
        for (to, reply) in replies {
            step.replies.push(OutgoingReply { to, outcome: Ok(wrap(reply)), required_lsn: reply_lsn });
        }
    }
}

/// Converts a stored aborted transaction to the form that log readers use.
pub(super) fn to_aborted_txn(last_offset: Offset, value: &partitions::AbortedTransactionValue) -> AbortedTxn {
    AbortedTxn {
        producer_id: value.producer_id,
        first_offset: value.first_offset,
        last_offset,
        last_stable_offset: value.last_stable_offset,
    }
}

/// The cluster and node that a data directory belongs to.
#[derive(Clone, Debug)]
pub(crate) struct Identity {
    pub(crate) cluster_id: streamkeeper_base::types::ClusterId,
    pub(crate) node_id: i32,
}

/// Calls a state machine's `decide`, and returns `None` if it panics. A panic cannot have changed hard state. The soft
/// state in the input's scope is rebuilt, and only the caller and the requests parked in that scope fail.
/// In a checked build the panic is passed on instead.
pub(super) fn decide<C: StateMachine>(
    state: &mut MachineState<C>,
    env: &mut Env,
    input: C::Input,
    caller: Option<ReplyTo>,
    step: &mut Step,
) -> Option<Decision<C>> {
    let scope = C::scope(&input);
    catch_panic(state, env, scope, caller, step, |machine, soft, env| machine.decide(soft, env, input))
}

/// Runs any closure on a state machine, with the same panic handling as [`decide`].
pub(super) fn catch_panic<C: StateMachine, T>(
    state: &mut MachineState<C>,
    env: &mut Env,
    scope: C::Scope,
    caller: Option<ReplyTo>,
    step: &mut Step,
    call: impl FnOnce(&C, &mut C::Soft, &mut Env) -> T,
) -> Option<T> {
    let value = unless_panicked(|| call(&state.hard, &mut state.soft, env));
    if value.is_none() {
        recover_from_panic(state, env, scope, caller, step);
    }
    value
}

fn unless_panicked<T>(call: impl FnOnce() -> T) -> Option<T> {
    match catch_unwind(AssertUnwindSafe(call)) {
        Ok(value) => Some(value),
        // Pass the panic on, so that tests see it. Recovery only fails the request, which a test could overlook, and
        // a timer has no request to fail.
        Err(panic) if IS_CHECKED_BUILD => resume_unwind(panic),
        Err(_) => None,
    }
}

fn recover_from_panic<C: StateMachine>(
    state: &mut MachineState<C>,
    env: &mut Env,
    scope: C::Scope,
    caller: Option<ReplyTo>,
    step: &mut Step,
) {
    tracing::error!(
        "a state machine panicked; failing the request and rebuilding the affected soft state, such as the group's \
     timers"
    );
    let parked = state.hard.reset(&mut state.soft, env, scope);
    let reject = |to, error| OutgoingReply { to, outcome: Err(error), required_lsn: Lsn(0) };
    if let Some(to) = caller {
        step.replies.push(reject(to, Unavailable::Panicked));
    }
    step.replies.extend(parked.into_iter().map(|to| reject(to, Unavailable::Stopping)));
}

fn to_metadata_topic(topic: coordinator::InternalTopic) -> metadata::TopicSpec {
    metadata::TopicSpec {
        name: topic.name,
        partition_count: topic.partition_count,
        // 0 in a topology and -1 in `CreateTopics` both mean the broker's default.
        replication_factor: if topic.replication_factor == 0 { -1 } else { topic.replication_factor },
        configs: topic.configs.into_iter().collect(),
    }
}
