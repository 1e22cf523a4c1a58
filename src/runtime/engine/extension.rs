//! The contract between the runtime and what it hosts in addition to groups, topics and transactions.

use std::fmt::Debug;
use std::ops::Range;

use streamkeeper_base::memory::{StateKind, StateShare};
use streamkeeper_base::stored::Key;
use streamkeeper_base::stored::versions::Encoded;
use streamkeeper_base::types::{Lsn, ShareMeters, ShareProgress, TimestampMs, TopicPartition, TransactionalId};
use streamkeeper_state::coordinator::streams::LocalLogs;
use streamkeeper_state::coordinator::{self, Coordinator};
use streamkeeper_state::transactions::TransactionCoordinator;
use streamkeeper_state::{Decision, Env, ReplyTo, StateMachine};
use streamkeeper_storage::journal::Item;

use super::{Engine, Step};
use crate::OpenError;
use crate::checkpoint::dirty::{Appended, DirtyState};
use crate::commit::logs::{Logs, Update};
use crate::events::Requester;
use crate::lost_writes::DataOrigin;
use crate::recovery::Recovered;

/// Whoever holds the records, with any state machines that it needs: the broker, or a program that embeds the coordinator.
///
/// A method that takes `items` replays its changes at the next LSN and adds them to `items`. They then share a journal
/// entry with the change that caused them. The defaults suit an extension without state.
#[allow(unused_variables, reason = "the names document the parameters")]
pub trait Extension: Debug + Default + Send + 'static {
    type Input: Debug + Send;
    type Reply: Debug + Send;
    /// A record of any state machine, including the coordinator's.
    type Record: Send;
    type Logs: Logs;

    /// The extension's part of [`crate::Expiry::PeriodicChecks`].
    const PERIODIC_CHECK: Option<Self::Input> = None;

    // The extension's own state machines.

    fn step(engine: &mut Engine<Self>, input: Self::Input, caller: Option<ReplyTo>, step: &mut Step<Self>);

    /// Decodes a stored value, or a tombstone. Returns `None` for an entry that must not exist.
    fn read<E: Encoded>(key: Key, value: Option<E>) -> Result<Option<Self::Record>, E::Error>;

    fn replay(engine: &mut Engine<Self>, lsn: Lsn, record: &Self::Record);

    fn rebuild_soft_state(&mut self, env: &mut Env) {}

    fn next_deadline(&self) -> Option<TimestampMs> {
        None
    }

    fn pop_due(&mut self, now: TimestampMs) -> Option<Self::Input> {
        None
    }

    /// Passes a dead member's transaction on if another cluster coordinates it, and returns whether that is so.
    fn aborts_elsewhere(&self, id: &TransactionalId) -> bool {
        false
    }

    /// The input that resumes work that a restart has interrupted.
    fn interrupted_work(engine: &Engine<Self>) -> Option<Self::Input> {
        None
    }

    /// Whether the input is rejected while the disk is nearly full.
    fn grows_data(input: &Self::Input) -> bool {
        false
    }

    /// The size of the batch that a client's input appends.
    fn appended_bytes(input: &Self::Input) -> Option<usize> {
        None
    }

    /// The sender of an administrative request.
    fn requester(input: &Self::Input) -> Option<Requester> {
        None
    }

    fn memory(&self, env: &Env, kind: StateKind) -> StateShare {
        env.state_share(kind, 0)
    }

    /// Takes what readers must see once the changes so far are durable.
    fn take_updates(&mut self) -> Vec<Update<Self>> {
        Vec::new()
    }

    /// Reads a batch in the journal, of which `batch` may be only the header.
    fn read_header(batch: &[u8]) -> Option<Appended> {
        None
    }

    /// Adds the state that the journal has only as record batches.
    fn prepare_checkpoint(&self, dirty: &mut DirtyState) {}

    /// Journals the extension's precautions for data that may lack acknowledged changes.
    fn guard_against_lost_writes(recovered: &mut Recovered<Self>, origin: DataOrigin) -> Result<(), OpenError> {
        Ok(())
    }

    // What the coordinator asks.

    /// A partition's log start offset and log end offset.
    fn log_offsets(&self, env: &Env, partition: TopicPartition) -> Range<i64>;

    /// The offset after a partition's last record, if transaction markers can follow that record.
    fn end_of_records(&self, partition: TopicPartition) -> Option<i64> {
        None
    }

    /// See [`LocalLogs::end_of_copies`].
    fn end_of_copies(&self, env: &Env, partition: TopicPartition, since: Option<i32>) -> i64 {
        self.log_offsets(env, partition).end
    }

    /// A share group's progress in each partition. A reply that includes it depends on the engine's last LSN.
    fn share_progress(&self, env: &Env, group: &str) -> Vec<ShareProgress> {
        Vec::new()
    }

    /// The number of share sessions, and the counts of their records.
    fn share_counts(&self) -> (usize, ShareMeters) {
        Default::default()
    }

    // What follows from the coordinator's changes.

    /// Replays the records of groups and offsets.
    fn replay_groups(engine: &mut Engine<Self>, records: &[coordinator::Record], items: &mut Vec<Item>) {
        engine.coordinator.hard.replay_all(engine.last_lsn.next(), records);
    }

    /// The changes that count towards the size of a decision, and that [`Extension::follow_groups`] only replays.
    fn implied_items(lsn: Lsn, decision: &Decision<Coordinator>) -> impl Iterator<Item = Item> {
        std::iter::empty()
    }

    /// Follows a decision whose records have been replayed.
    fn follow_groups(
        engine: &mut Engine<Self>,
        decision: &Decision<Coordinator>,
        items: &mut Vec<Item>,
        step: &mut Step<Self>,
    ) {
    }

    /// Follows the deletion of [`Step::deleted_topics`].
    fn follow_deleted_topics(engine: &mut Engine<Self>, items: &mut Vec<Item>, step: &mut Step<Self>) {}

    /// Writes the markers of a transaction that ends. Returns `None` after a panic, and has then changed nothing.
    fn write_markers(
        engine: &mut Engine<Self>,
        ended: &<TransactionCoordinator as StateMachine>::Effect,
        caller: Option<ReplyTo>,
        items: &mut Vec<Item>,
        step: &mut Step<Self>,
    ) -> Option<()> {
        Some(())
    }
}

pub(super) struct LogsOf<'a, X>(pub(super) &'a X);

impl<X: Extension> LocalLogs for LogsOf<'_, X> {
    fn offsets(&self, env: &Env, partition: TopicPartition) -> (Range<i64>, i64) {
        let log = self.0.log_offsets(env, partition);
        (log.start..self.0.end_of_records(partition).unwrap_or(log.end), log.end)
    }

    fn end_of_copies(&self, env: &Env, partition: TopicPartition, since: Option<i32>) -> i64 {
        self.0.end_of_copies(env, partition, since)
    }
}
