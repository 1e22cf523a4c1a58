//! Transactional operations that span several state machines. Every state machine involved decides before any record is
//! replayed, and all records go into one atomic journal entry.

use streamkeeper_base::types::{ErrorCode, ProducerEpoch, ProducerId, TransactionalId};
use streamkeeper_protocol::messages::TxnOffsetCommitRequest;
use streamkeeper_state::coordinator::offsets::txn_commit;
use streamkeeper_state::coordinator::streams::TopicOffsets;
use streamkeeper_state::coordinator::{Coordinator, Logs, Scope};
use streamkeeper_state::transactions::{self, IfNotAdded, TransactionCoordinator, TxnWrite};
use streamkeeper_state::{Decision, ReplyTo, RequestContext, StateMachine, coordinator};
use streamkeeper_storage::journal::Item;

use super::{Engine, Extension, Step, catch_panic};
use crate::{Reply, persist};

/// First `TxnOffsetCommit` version that implicitly adds the group to the transaction (KIP-890).
const IMPLICIT_ADD_SINCE: i16 = 5;
/// First `TxnOffsetCommit` version whose clients understand `TRANSACTION_ABORTABLE`.
const ABORTABLE_SINCE: i16 = 4;

impl<X: Extension> Engine<X> {
    /// Verifies that the group is in the transaction, or adds it if the request version allows that, and stores the
    /// offsets. The offsets stay pending until the transaction ends.
    pub(crate) fn txn_offset_commit(
        &mut self,
        commit: RequestContext<TxnOffsetCommitRequest>,
        caller: Option<ReplyTo>,
        step: &mut Step<X>,
    ) {
        let verification = catch_panic(&mut self.transactions, &mut self.env, (), caller, step, |txn, _, env| {
            if !txn_commit::needs_txn_verification(env, &commit) {
                return Ok(Vec::new());
            }
            let offsets_partition = transactions::offsets_partition(&commit.request.group_id);
            txn.verify_write(env, &txn_write_of(&commit), offsets_partition)
        });
        let Some(txn_result) = verification else { return };
        let (txn_records, txn_error) = match txn_result {
            Ok(records) => (records, None),
            Err(error) => (Vec::new(), Some(error)),
        };

        let input = coordinator::Input::TxnOffsetCommit(commit, txn_error);
        let scope = Coordinator::scope(&input);
        let decision =
            catch_panic(&mut self.coordinator, &mut self.env, scope.clone(), caller, step, |groups, soft, env| {
                groups.decide(soft, env, Logs::Remote(&TopicOffsets::default()), input)
            });
        let mut decision = decision.unwrap_or_else(Decision::empty);
        self.coordinator.hard.accept(&mut self.coordinator.soft, &self.env, &scope, &decision.records);
        decision.required_lsn = decision.required_lsn.max(self.transactions.hard.lsn());
        let mut items = self.replay_txn(&txn_records);
        items.extend(self.coordinator_items(&decision));
        self.apply_coordinator(decision, items, step);
    }

    /// Applies a decision of the transaction coordinator. If a transaction ends, its markers and offsets go into the
    /// same journal entry, so that the whole operation is atomic across a crash. `items` holds the decision's own
    /// records.
    pub(crate) fn apply_txn(
        &mut self,
        decision: Decision<TransactionCoordinator>,
        mut items: Vec<Item>,
        caller: Option<ReplyTo>,
        step: &mut Step<X>,
    ) {
        let mut group_records = Vec::new();
        assert!(decision.effects.len() <= 1, "a decision ends at most one transaction");
        if let Some(ended_txn) = decision.effects.first() {
            let scope = Scope::default();
            let offsets = catch_panic(&mut self.coordinator, &mut self.env, scope, caller, step, |groups, _, env| {
                groups.end_transaction(&env.image, ended_txn.producer_id, ended_txn.is_commit)
            });
            let markers = offsets.as_ref().and_then(|_| X::write_markers(self, ended_txn, caller, &mut items, step));
            let (Some(offset_records), Some(())) = (offsets, markers) else {
                // A state machine panicked, so the transaction stays open. The decision has already cancelled the
                // transaction's timeout, so rebuild the timers.
                self.transactions.hard.reset(&mut self.transactions.soft, &mut self.env, ());
                return;
            };
            group_records = offset_records;
        }

        let lsn = self.last_lsn.next();
        for record in &decision.records {
            self.transactions.hard.replay(lsn, record);
        }
        items.extend(persist::coordinator_items(lsn, &group_records));
        self.replay_coordinator(&group_records, &mut items);

        for ended_txn in &decision.effects {
            let has_pending_offsets = self.coordinator.hard.has_pending_offsets(ended_txn.producer_id);
            assert!(!has_pending_offsets, "a transaction that has ended has no pending offsets");
        }
        self.finish(items, decision.required_lsn, decision.replies, Reply::response, step);
    }
}

fn txn_write_of(context: &RequestContext<TxnOffsetCommitRequest>) -> TxnWrite {
    let request = &context.request;
    TxnWrite {
        transactional_id: TransactionalId::from(&*request.transactional_id),
        producer_id: ProducerId(request.producer_id),
        producer_epoch: ProducerEpoch(request.producer_epoch),
        if_not_added: match context.version {
            IMPLICIT_ADD_SINCE.. => IfNotAdded::Add,
            ABORTABLE_SINCE => IfNotAdded::Reject(ErrorCode::TransactionAbortable),
            _ => IfNotAdded::Reject(ErrorCode::InvalidTxnState),
        },
    }
}
