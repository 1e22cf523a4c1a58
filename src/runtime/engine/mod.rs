//! The engine: all state machines together, with a single order of changes. It is synchronous and does no I/O.
//!
//! A step takes one input, lets the responsible state machine decide, and replays the resulting records at the next
//! LSN. It returns the work left for the runtime: a journal entry, replies with the LSN they depend on, and follow-up
//! inputs. The sequencer and the simulation tests both run this code.

mod admission;
mod entry;
mod extension;
pub mod inputs;
mod machines;
mod successor;
#[cfg(test)]
mod tests;
mod txn_offsets;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

use streamkeeper_base::config::Config;
use streamkeeper_base::memory::{StateKind, StateShare};
use streamkeeper_base::stored::Key;
use streamkeeper_base::types::{ErrorCode, GroupId, IS_CHECKED_BUILD, Lsn, MetadataImage, TimestampMs, TopicId};
use streamkeeper_platform::clock::Clock;
use streamkeeper_state::coordinator::offsets::expiry::has_expired_offsets;
use streamkeeper_state::coordinator::streams::{LocalLogs, TopicGuard, TopicOffsets};
use streamkeeper_state::coordinator::{self, Coordinator, Logs, Scope};
use streamkeeper_state::metadata::{self, ClusterMetadata};
use streamkeeper_state::transactions::{self, TransactionCoordinator};
use streamkeeper_state::{CheckedResponse, Decision, Env, ReplyTo, StateMachine};
use streamkeeper_storage::journal::{Entry, Item};

use super::disk_space::LowDiskSpace;
use super::events::Events;
use super::events::groups::GroupChanges;
use super::{Expiry, Input, Reply, Unavailable, events, persist};
pub use entry::Rejection;
pub use extension::Extension;
use extension::LogsOf;
use inputs::Pause;
use successor::successor_reply;

/// The hard and soft state of one state machine.
#[derive(Debug, Default)]
pub struct MachineState<C: StateMachine> {
    pub hard: C,
    pub soft: C::Soft,
}

/// The coordinator's state machines, those of the extension, and the environment they share.
pub struct Engine<X: Extension> {
    pub coordinator: MachineState<Coordinator>,
    pub metadata: MachineState<ClusterMetadata>,
    pub transactions: MachineState<TransactionCoordinator>,
    pub extension: X,
    pub env: Env,
    /// Set while the disk is nearly full.
    pub(super) low_disk_space: Option<LowDiskSpace>,
    /// Whether this runtime replaced another after a test reset, so that clients may remember state that no longer
    /// exists.
    pub is_successor: bool,
    pub last_lsn: Lsn,
    /// The static configuration the broker was started with.
    base_config: Arc<Config>,
    /// The dynamic broker configs that were applied to `base_config` to produce `env.config`.
    broker_configs: Arc<BTreeMap<String, String>>,
}

/// The result of processing one input.
#[derive(Debug, Default)]
pub struct Step<X: Extension> {
    /// The journal entry, if hard state changed.
    pub entry: Option<Entry>,
    /// The entries that follow `entry` if the changes exceed the journal's limit (see [`Engine::finish`]).
    pub excess: Vec<Entry>,
    /// The replies, each to be sent once its `required_lsn` is durable.
    pub replies: Vec<OutgoingReply<X>>,
    /// The topics whose logs are to be deleted once the entry is durable.
    pub deleted_topics: Vec<TopicId>,
    /// Follow-up inputs to process in the same commit batch.
    pub next: Vec<Input<X>>,
    /// Follow-up inputs that continue long-running work, to process in a later commit batch.
    pub later: Vec<Input<X>>,
    /// Assignments to compute outside the sequencer.
    pub(crate) assignments: Vec<coordinator::AssignmentTask>,
    /// A request to pause all writes after this commit batch.
    pub(crate) pause: Option<Pause>,
    /// Set if the input is known to have left all group state and counters unchanged.
    pub(crate) is_inert: bool,
    /// What the log has said about this input, for the history.
    pub events: Events,
    /// Set if this input made a group stable.
    pub(crate) stabilized: Option<coordinator::unstable::Stabilized>,
}

/// A reply with its recipient.
#[derive(Debug)]
pub struct OutgoingReply<X: Extension> {
    pub to: ReplyTo,
    pub outcome: Result<Reply<X>, Unavailable>,
    /// The reply must not be sent until this LSN is durable.
    pub required_lsn: Lsn,
}

impl<X: Extension> Engine<X> {
    /// Creates empty state machines, to be filled by [`Engine::load`].
    pub fn new(env: Env) -> Self {
        Self {
            coordinator: MachineState::default(),
            metadata: MachineState::default(),
            transactions: MachineState::default(),
            extension: X::default(),
            low_disk_space: None,
            is_successor: false,
            last_lsn: Lsn(0),
            base_config: Arc::clone(&env.config),
            broker_configs: Arc::default(),
            env,
        }
    }

    /// Finishes loading after everything up to `last_lsn` has been replayed. Rebuilds the soft state, including timers.
    pub fn finish_load(&mut self, last_lsn: Lsn, identity: &Identity) {
        self.last_lsn = self.last_lsn.max(last_lsn);
        self.metadata.hard.set_identity(identity.cluster_id.clone(), identity.node_id);
        self.refresh_env();
        self.rebuild_soft_state();
    }

    /// Reads the time for the next commit batch from `clock`.
    pub fn read_clock(&mut self, clock: &Clock) {
        let (now, time) = clock.read();
        self.env.now = now;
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
    pub fn last_lsn(&self) -> Lsn {
        self.last_lsn
    }

    /// The latest metadata image, which may not be durable yet.
    pub fn image(&self) -> &Arc<MetadataImage> {
        self.metadata.hard.image()
    }

    /// The group coordinator's hard state.
    pub fn coordinator(&self) -> &Coordinator {
        &self.coordinator.hard
    }

    /// Counters of group and offset events since startup.
    pub fn coordinator_meters(&self) -> &coordinator::Meters {
        self.coordinator.soft.meters()
    }

    /// The number of classic groups in `state`, as seen by their members.
    pub(crate) fn classic_groups_in(&self, state: coordinator::ClassicGroupState) -> usize {
        self.coordinator.soft.classic_in_state(&self.coordinator.hard, state)
    }

    /// The estimated memory of each kind of hard state, and its limit.
    pub fn state_shares(&self) -> [StateShare; StateKind::ALL.len()] {
        StateKind::ALL.map(|kind| match kind {
            StateKind::Groups => self.coordinator.hard.memory(&self.env),
            StateKind::Topics => self.metadata.hard.memory(&self.env),
            StateKind::Transactions => self.transactions.hard.memory(&self.env),
            StateKind::Partitions | StateKind::Access => self.extension.memory(&self.env, kind),
        })
    }

    /// Whether a timer has expired.
    pub(crate) fn has_due_timer(&self) -> bool {
        self.next_deadline().is_some_and(|deadline| deadline <= self.env.now)
    }

    /// Processes one input. `caller` receives an error if admission control rejects the input or the state machine
    /// panics.
    pub fn step(&mut self, input: Input<X>, caller: Option<ReplyTo>) -> Step<X> {
        let mut step = Step::default();
        let Some(input) = self.admit(input, caller, &mut step) else { return step };
        step.events = Events::of(&input, self.env.wall());
        let input = if let Input::Requested(_, input) = input { *input } else { input };
        let _requester = step.events.enter_span();
        match input {
            Input::Coordinator(input) => self.step_coordinator(input, None, caller, &mut step),
            Input::Metadata(input) => self.step_metadata(input, caller, &mut step),
            Input::Transactions(input) => self.step_transactions(input, caller, &mut step),
            Input::Extension(input) => X::step(self, input, caller, &mut step),
            Input::GroupStats { to, after } => self.group_stats(to, after.as_ref(), &mut step),
            Input::TxnOffsetCommit(commit) => self.txn_offset_commit(commit, caller, &mut step),
            Input::Explain { to, group } => self.explain(to, &group, &mut step),
            Input::CatchUp { to } if self.has_due_timer() => step.later.push(Input::CatchUp { to }),
            Input::CatchUp { to } => self.finish(Vec::new(), self.last_lsn, vec![(to, true)], Reply::Done, &mut step),
            Input::ExpireNow { to, timer } => self.expire_now(to, &timer, &mut step),
            // The sequencer handles the first two itself, and the third has been unwrapped.
            Input::Checkpoint(_) | Input::AtCheckpoint(_) | Input::Requested(..) => {}
            Input::Pause(pause) => step.pause = Some(pause),
        }
        step
    }

    fn step_transactions(&mut self, input: transactions::Input, caller: Option<ReplyTo>, step: &mut Step<X>) {
        let abort_reason = events::abort_reason(&input);
        // The other inputs write a fixed number of records, or end a transaction, whose size is limited as it grows.
        let can_be_large = matches!(input, transactions::Input::AddPartitionsToTxn(_));
        let rejection = Rejection::of(caller, can_be_large.then_some(ErrorCode::UnknownServerError));
        let Some(decision) = decide(&mut self.transactions, &mut self.env, input, caller, step) else { return };

        let lsn = self.last_lsn.next();
        let items = decision.records.iter().map(|record| persist::item(lsn, record));
        let Some(items) = self.encode(items, rejection, step) else { return };
        self.transactions.hard.arm_started(&mut self.transactions.soft, &self.env, &decision.records);
        if let Some(reason) = abort_reason {
            events::log_transactions(&mut step.events, &decision, reason);
        }
        self.apply_txn(decision, items, caller, step);
    }

    /// Expires a timer early, for tests. The expiration is the very next input, so that no request can renew the timer.
    fn expire_now(&mut self, to: ReplyTo, timer: &Expiry, step: &mut Step<X>) {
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
                step.next.extend(X::PERIODIC_CHECK.map(Input::Extension));
                step.next.push(Input::Transactions(transactions::Input::Expired(transactions::TimerKey::IdExpiration)));
            }
        }

        let has_timer = !step.next.is_empty();
        if has_timer {
            step.later.push(Input::CatchUp { to });
        } else {
            self.finish(Vec::new(), self.last_lsn, vec![(to, false)], Reply::Done, step);
        }
    }

    /// `remote` has the offsets that the sender has read, if the logs are in another cluster.
    pub fn step_coordinator(
        &mut self,
        input: coordinator::Input,
        remote: Option<&TopicOffsets>,
        caller: Option<ReplyTo>,
        step: &mut Step<X>,
    ) {
        let scope = Coordinator::scope(&input);
        let origin = events::groups::Origin::of(&input);
        let changes_only_by_records = input.changes_only_by_records();
        let warmups_before = self.coordinator.soft.meters().streams_warmups;
        let rejection = Rejection::of(caller, input.error_if_too_large());
        let local = LogsOf(&self.extension);
        let logs = remote.map_or(Logs::Local(&local), Logs::Remote);
        let decide = |machine: &Coordinator, soft: &mut _, env: &mut _| machine.decide(soft, env, logs, input);
        if let Some(decision) = catch_panic(&mut self.coordinator, &mut self.env, scope.clone(), caller, step, decide) {
            // A warm-up can catch up without changing the assignment.
            let has_warmed_up = self.coordinator.soft.meters().streams_warmups != warmups_before;
            step.is_inert = changes_only_by_records && decision.records.is_empty() && !has_warmed_up;
            if step.is_inert && decision.effects.is_empty() {
                return self.finish(Vec::new(), decision.required_lsn, decision.replies, self.group_reply(), step);
            }

            let Some(items) = self.encode(self.coordinator_items(&decision), rejection, step) else { return };
            self.coordinator.hard.accept(&mut self.coordinator.soft, &self.env, &scope, &decision.records);
            if step.events.is_requested() {
                let share_progress = |group: &GroupId| self.extension.share_progress(&self.env, group);
                let groups = &self.coordinator.hard;
                events::offsets::log_resets(&mut step.events, groups, &self.env.image, &decision, share_progress);
            }
            if origin.is_routine(&decision.records) {
                self.apply_coordinator(decision, items, step);
            } else {
                origin.log_deletions(&mut step.events, &decision.records);
                self.apply_and_log_group_changes(decision, items, scope.group.as_ref(), step);
            }
        }

        let Some(group) = scope.group.filter(|_| !step.is_inert) else { return };
        let MachineState { hard, soft } = &mut self.coordinator;
        step.stabilized = hard.track_stability(soft, group, self.env.now);
    }

    fn group_reply(&self) -> fn(CheckedResponse) -> Reply<X> {
        if self.is_successor { successor_reply } else { Reply::response }
    }

    /// Applies a coordinator decision, and logs the resulting changes to the type and the members of `group`.
    fn apply_and_log_group_changes(
        &mut self,
        decision: Decision<Coordinator>,
        items: Vec<Item>,
        group: Option<&GroupId>,
        step: &mut Step<X>,
    ) {
        let Some(group) = group else {
            self.apply_coordinator(decision, items, step);
            return;
        };

        let changes =
            GroupChanges::before(&self.coordinator.hard, &mut self.coordinator.soft, group, &decision.records);
        let records_of = |partition| LogsOf(&self.extension).offsets(&self.env, partition).0;
        let MachineState { hard, soft } = &mut self.coordinator;
        hard.note_departures(soft, &self.env, group, &changes.decisions, records_of);
        self.apply_coordinator(decision, items, step);
        changes.log(&mut step.events, &self.coordinator.hard, &self.coordinator.soft, group);
    }

    /// Runs a query of the coordinator, which fails only its caller if it panics.
    pub fn query<T>(
        &mut self,
        to: ReplyTo,
        step: &mut Step<X>,
        query: impl FnOnce(&Coordinator, &mut coordinator::Soft, &Env, &X) -> T,
    ) -> Option<T> {
        catch_panic(&mut self.coordinator, &mut self.env, Scope::default(), Some(to), step, |machine, soft, env| {
            query(machine, soft, env, &self.extension)
        })
    }

    /// Collects statistics about groups of all types, including the progress of share groups.
    fn group_stats(&mut self, to: ReplyTo, after: Option<&GroupId>, step: &mut Step<X>) {
        let page = self.query(to, step, |machine, soft, env, extension| {
            machine.stats(soft, env, after, &|group| extension.share_progress(env, group))
        });
        let Some(mut page) = page else { return };
        if after.is_none() {
            for started in self.transactions.hard.open_transaction_starts(&self.transactions.soft) {
                page.open_transaction_count += 1;
                page.oldest_transaction_start = Some(page.oldest_transaction_start.unwrap_or(started).min(started));
            }
        }
        let replies = vec![(to, Box::new(page))];
        self.finish(Vec::new(), self.last_lsn(), replies, Reply::GroupStats, step);
    }

    fn explain(&mut self, to: ReplyTo, group: &GroupId, step: &mut Step<X>) {
        let result = self.query(to, step, |machine, soft, env, extension| {
            machine.explain(soft, env, group, &extension.share_progress(env, group))
        });
        let Some((explanation, mut required_lsn)) = result else { return };
        if explanation.as_ref().is_some_and(coordinator::GroupDescription::is_share_group) {
            required_lsn = self.last_lsn;
        }
        self.finish(Vec::new(), required_lsn, vec![(to, Box::new(explanation))], Reply::Explanation, step);
    }

    /// The journal items of a coordinator decision: its records, and the start offsets that it sets.
    fn coordinator_items<'a>(&self, decision: &'a Decision<Coordinator>) -> impl Iterator<Item = Item> + use<'a, X> {
        let lsn = self.last_lsn.next();
        persist::coordinator_items(lsn, &decision.records).chain(X::implied_items(lsn, decision))
    }

    /// Applies a coordinator decision. `items` holds its [`Engine::coordinator_items`], and the changes to other state
    /// machines that are already applied and belong in the same journal entry.
    pub(super) fn apply_coordinator(
        &mut self,
        decision: Decision<Coordinator>,
        mut items: Vec<Item>,
        step: &mut Step<X>,
    ) {
        self.replay_coordinator(&decision.records, &mut items);
        X::follow_groups(self, &decision, &mut items, step);
        self.finish(items, decision.required_lsn, decision.replies, self.group_reply(), step);

        for effect in decision.effects {
            match effect {
                coordinator::Effect::CreateInternalTopics { group, topics } => {
                    let topics = topics.into_iter().map(to_metadata_topic).collect();
                    step.next.push(Input::Metadata(metadata::Input::CreateInternalTopics { group, topics }));
                }
                // The extension has already added these to the entry.
                coordinator::Effect::InitializeShareState { .. } | coordinator::Effect::DeleteShareState { .. } => {}
                coordinator::Effect::ComputeAssignment(task) => step.assignments.push(*task),
                coordinator::Effect::AbortTransaction { id, started_by } => {
                    if !self.extension.aborts_elsewhere(&id) {
                        step.next.push(Input::Transactions(transactions::Input::Abandoned { id, started_by }));
                    }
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

    fn step_metadata(&mut self, mut input: metadata::Input, caller: Option<ReplyTo>, step: &mut Step<X>) {
        if let metadata::Input::AutoCreateTopics { topics, .. } = &mut input {
            // With the broker's defaults, a deleted changelog would come back uncompacted and with the wrong count.
            topics.retain(|topic| !self.coordinator.hard.creates_topic(topic));
        }
        let refusal = self.guard_topics(|guard| match &input {
            metadata::Input::DeleteTopics(context) => guard.delete_topics(context),
            metadata::Input::CreatePartitions(context) => guard.create_partitions(context),
            metadata::Input::IncrementalAlterConfigs(context) => guard.change_configs(context),
            metadata::Input::AlterConfigs(context) => guard.replace_configs(context),
            _ => None,
        });
        if let Some(refusal) = refusal {
            return self.finish(Vec::new(), self.last_lsn, vec![refusal], Reply::response, step);
        }
        // Automatic creation limits its topics itself, and its callers expect no error.
        let is_automatic = matches!(input, metadata::Input::AutoCreateTopics { .. });
        let rejection = Rejection::of(caller, (!is_automatic).then_some(ErrorCode::PolicyViolation));
        if let Some(decision) = decide(&mut self.metadata, &mut self.env, input, caller, step) {
            self.apply_metadata(decision, rejection, step);
        }
    }

    pub fn apply_metadata(
        &mut self,
        decision: Decision<ClusterMetadata>,
        rejection: Option<Rejection>,
        step: &mut Step<X>,
    ) {
        let lsn = self.last_lsn.next();
        let items = decision.records.iter().map(|record| persist::item(lsn, record));
        let Some(mut items) = self.encode(items, rejection, step) else { return };

        let deleted = decision.records.iter().filter_map(|record| match record {
            metadata::Record::Topic { topic_id, value: None } => self.env.image.topic_by_id(*topic_id).map(|it| &**it),
            _ => None,
        });
        let losses = self.guard_topics(|guard| guard.losses(deleted));
        self.add_losses(&losses, &mut items);

        // Drop this reference so that the metadata image can be updated in place instead of copied.
        self.env.image = Arc::default();
        for record in &decision.records {
            events::admin::log_metadata(&mut step.events, self.metadata.hard.image(), record);
            self.metadata.hard.replay(lsn, record);
            if let metadata::Record::Topic { topic_id, value: None } = record {
                items.push(Item::DeletePrefix { prefix: Key::topic_prefix(*topic_id) });
                step.deleted_topics.push(*topic_id);
            }
        }
        X::follow_deleted_topics(self, &mut items, step);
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

    /// Asks the coordinator about a change to topics that is not made yet.
    pub fn guard_topics<T>(&self, ask: impl FnOnce(&TopicGuard<'_>) -> T) -> T {
        let MachineState { hard, soft } = &self.coordinator;
        ask(&TopicGuard { coordinator: hard, soft, env: &self.env, logs: &LogsOf(&self.extension) })
    }

    /// Adds the records by which the [`TopicGuard`] notes lost state, and warns of it.
    pub fn add_losses(&mut self, losses: &[coordinator::Record], items: &mut Vec<Item>) {
        losses.iter().for_each(events::groups::log_loss);
        self.add_group_records(losses, items);
    }

    /// Replays group records that no input of the coordinator has caused, and adds them to `items`.
    pub fn add_group_records(&mut self, records: &[coordinator::Record], items: &mut Vec<Item>) {
        if !records.is_empty() {
            items.extend(persist::coordinator_items(self.last_lsn.next(), records));
            self.replay_coordinator(records, items);
        }
    }

    /// Replays `records` at the next LSN. `items` is the journal entry for that LSN, and already holds them.
    pub(super) fn replay_coordinator(&mut self, records: &[coordinator::Record], items: &mut Vec<Item>) {
        let consistent = self.coordinator.hard.consistent_groups(records);
        X::replay_groups(self, records, items);
        self.coordinator.hard.assert_still_consistent(&self.coordinator.soft, consistent);
    }

    /// Replays transaction records at the next LSN and returns their items.
    pub fn replay_txn(&mut self, records: &[transactions::Record]) -> Vec<Item> {
        let lsn = self.last_lsn.next();
        self.transactions.hard.arm_started(&mut self.transactions.soft, &self.env, records);
        for record in records {
            self.transactions.hard.replay(lsn, record);
        }
        records.iter().map(|record| persist::item(lsn, record)).collect()
    }

    /// Makes the latest metadata image and its dynamic broker configs available to all state machines.
    pub fn refresh_env(&mut self) {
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
    pub fn finish<R>(
        &mut self,
        items: Vec<Item>,
        required_lsn: Lsn,
        replies: Vec<(ReplyTo, R)>,
        wrap: fn(R) -> Reply<X>,
        step: &mut Step<X>,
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

/// The cluster and node that a data directory belongs to.
#[derive(Clone, Debug)]
pub struct Identity {
    pub cluster_id: streamkeeper_base::types::ClusterId,
    pub node_id: i32,
}

/// Calls a state machine's `decide`, and returns `None` if it panics. A panic cannot have changed hard state. The soft
/// state in the input's scope is rebuilt, and only the caller and the requests parked in that scope fail.
/// In a checked build the panic is passed on instead.
pub fn decide<C: for<'a> StateMachine<View<'a> = ()>, X: Extension>(
    state: &mut MachineState<C>,
    env: &mut Env,
    input: C::Input,
    caller: Option<ReplyTo>,
    step: &mut Step<X>,
) -> Option<Decision<C>> {
    let scope = C::scope(&input);
    catch_panic(state, env, scope, caller, step, |machine, soft, env| machine.decide(soft, env, (), input))
}

/// Runs any closure on a state machine, with the same panic handling as [`decide`].
pub fn catch_panic<C: StateMachine, X: Extension, T>(
    state: &mut MachineState<C>,
    env: &mut Env,
    scope: C::Scope,
    caller: Option<ReplyTo>,
    step: &mut Step<X>,
    call: impl FnOnce(&C, &mut C::Soft, &mut Env) -> T,
) -> Option<T> {
    match catch_unwind(AssertUnwindSafe(|| call(&state.hard, &mut state.soft, env))) {
        Ok(value) => Some(value),
        // Pass the panic on, so that tests see it. Recovery only fails the request, which a test could overlook, and
        // a timer has no request to fail.
        Err(panic) if IS_CHECKED_BUILD => resume_unwind(panic),
        Err(_) => {
            recover_from_panic(state, env, scope, caller, step);
            None
        }
    }
}

fn recover_from_panic<C: StateMachine, X: Extension>(
    state: &mut MachineState<C>,
    env: &mut Env,
    scope: C::Scope,
    caller: Option<ReplyTo>,
    step: &mut Step<X>,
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
