//! Timers for transaction timeouts and transactional id expiration.

use streamkeeper_base::types::TransactionalId;

use super::records::{Record, State};
use super::{Soft, TransactionCoordinator};
use crate::{Decision, Env, StoredSize};

/// Maximum number of transactional ids that the expiration scan checks per step.
const IDS_PER_STEP: usize = 1_000;
/// The pause between two steps.
const STEP_INTERVAL_MS: i64 = 1;

/// Identifies a timer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TimerKey {
    /// The timeout of this transactional id's open transaction.
    TransactionTimeout(TransactionalId),
    /// The next step of the scan for expired transactional ids.
    IdExpiration,
}

impl TransactionCoordinator {
    /// Arms all timers. Open transactions get their full timeout again, because their producers may have been waiting
    /// for the broker to restart.
    pub(super) fn arm_all(&self, soft: &mut Soft, env: &Env) {
        let open = self.transactions.iter().filter(|(_, txn)| txn.state == State::Ongoing);
        for (id, txn) in open {
            soft.timers.set(TimerKey::TransactionTimeout(id.clone()), env.now.plus_ms(i64::from(txn.timeout_ms)));
        }
        arm_expiration(soft, env);
    }

    /// Arms the timeouts of the transactions that `records` start, before they are replayed.
    pub fn arm_started(&self, soft: &mut Soft, env: &Env, records: &[Record]) {
        for record in records {
            if let Record::TransactionalId { id, value: Some(txn) } = record
                && txn.state == State::Ongoing
                && self.transactions.get(id).is_none_or(|stored| stored.state != State::Ongoing)
            {
                soft.timers.set(TimerKey::TransactionTimeout(id.clone()), env.now.plus_ms(i64::from(txn.timeout_ms)));
            }
        }
    }

    /// Removes transactional ids that have been unused for `transactional.id.expiration.ms`, in bounded steps.
    pub(super) fn expire_ids(&self, soft: &mut Soft, env: &Env) -> Decision<Self> {
        // Schedule the next scan. If this scan needs another step, the timer is set again below, to an earlier time.
        arm_expiration(soft, env);

        let expiration_ms = i64::from(env.config.transactional_id_expiration_ms);
        let cursor = soft.expiry_cursor.take();
        let mut rest = self.ids_after(cursor.as_ref());
        let mut decision = Decision::empty();
        let mut allowance = env.limits.step();
        let mut last = None;
        for (id, txn) in rest.by_ref().take(IDS_PER_STEP) {
            let idle_ms = env.expiry_time().age_ms(txn.updated);
            if txn.state != State::Ongoing && idle_ms >= expiration_ms {
                let record = Record::TransactionalId { id: id.clone(), value: None };
                allowance.spend(record.stored_bytes());
                decision.records.push(record);
            }
            last = Some(id);
            if allowance.is_exceeded() {
                break;
            }
        }

        if rest.next().is_some() {
            soft.expiry_cursor = last.cloned();
            soft.timers.set(TimerKey::IdExpiration, env.now.plus_ms(STEP_INTERVAL_MS));
        }
        decision
    }
}

fn arm_expiration(soft: &mut Soft, env: &Env) {
    let interval_ms = env.config.transaction_remove_expired_transaction_cleanup_interval_ms;
    soft.timers.set(TimerKey::IdExpiration, env.now.plus_ms(i64::from(interval_ms)));
}
