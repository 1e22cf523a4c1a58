//! Precautions for data that may lack acknowledged changes: after a power loss with relaxed durability, after restoring a
//! backup, or after an operator has discarded changes.
//!
//! Clients that kept running remember those changes. Whatever the broker acknowledges to them afterwards must hold.
//!
//! A marker file distinguishes a power loss from a kill, because fencing producers after a kill would leave the outcome
//! of their last commit unknown.

use tracing::subscriber::{NoSubscriber, with_default};

use super::recovery::loader::Recovered;
use super::{Durability, Input, OpenError, Options};
use crate::state::registry;
use crate::state::transactions::{self, TimerKey};
use crate::storage::store::{LastRun, LossMarker};
use crate::types::Lsn;

/// Where data that may lack acknowledged changes comes from.
#[derive(Clone, Copy)]
pub(super) enum DataOrigin {
    /// The previous run in this data directory.
    PreviousRun,
    /// A backup, a dump, an older copy, or a KV store that has outlived its journal.
    Restored,
}

impl Recovered {
    /// Takes the precautions if the previous run may have lost writes, and sets up the [`LossMarker`] for this run.
    pub(super) fn check_for_lost_writes(&mut self, options: &Options) -> Result<(), OpenError> {
        // A journal always keeps its newest entry. If the journal is blank although the KV store has a checkpoint, the
        // store comes from a dump or has outlived its journal.
        let is_journal_new = self.journal.is_blank() && self.checkpoint_lsn > Lsn(0);
        let last_run = LossMarker::last_run(&*self.disk, &options.data_dir, self.engine.last_lsn())?;
        if is_journal_new || matches!(last_run, LastRun::MayHaveLostWrites | LastRun::RolledBack) {
            // New journal entries hide the signs of a restore or a loss. If this startup is interrupted, the marker
            // makes the next one repeat the precautions.
            LossMarker::create(&self.disk, &options.data_dir, LossMarker::ROLLBACK_LSN)?;
        }
        match last_run {
            LastRun::Synced if !is_journal_new => {
                if options.durability != Durability::Relaxed {
                    return Ok(());
                }
            }
            // There is no sign of a loss. Two kinds of loss leave no sign, though: restoring an old dump, and a disk
            // that drops writes without a reboot. So skip the ids that may be in use, which disturbs no client.
            LastRun::Synced | LastRun::Killed => {
                self.step(Input::Transactions(transactions::Input::SkipProducerIds))?;
                if is_journal_new {
                    self.step(Input::Registry(registry::Input::SkipIdsAfterRestore))?;
                }
            }
            LastRun::MayHaveLostWrites | LastRun::RolledBack => {
                let is_restored = is_journal_new || last_run == LastRun::RolledBack;
                let origin = if is_restored { DataOrigin::Restored } else { DataOrigin::PreviousRun };
                let aborted_transactions = self.guard_against_lost_writes(origin)?;
                tracing::warn!(
                    aborted_transactions,
                    "recent changes may be missing after a power loss or a rollback; all transactional producers are fenced"
                );
            }
        }

        self.journal.sync()?;
        let marker = LossMarker::create(&self.disk, &options.data_dir, self.engine.last_lsn())?;
        if options.durability == Durability::Relaxed {
            self.loss_marker = Some(marker);
        } else {
            marker.remove()?;
        }
        Ok(())
    }

    /// Journals the precautions, without syncing them. Returns the number of transactions that it aborted.
    ///
    /// - Open transactions are aborted, and all transactional producers are fenced. Any of them may be in a transaction
    ///   that has lost writes or even its beginning, so a commit would make a part of a transaction visible.
    /// - The producer ids that may have been allocated are skipped. If two producers had the same id, the broker could
    ///   discard the records of one as duplicates.
    /// - The schema ids that may have been allocated are skipped too, because serializers have cached them.
    pub(super) fn guard_against_lost_writes(&mut self, origin: DataOrigin) -> Result<usize, OpenError> {
        // Skip the producer ids before aborting, because an abort allocates a producer id if the epoch is exhausted.
        self.step(Input::Transactions(transactions::Input::SkipProducerIds))?;
        let skip = match origin {
            DataOrigin::PreviousRun => registry::Input::SkipIds,
            DataOrigin::Restored => registry::Input::SkipIdsAfterRestore,
        };
        self.step(Input::Registry(skip))?;

        let open = self.engine.transactions.hard.open_transactions();
        for id in &open {
            let abort = transactions::Input::Expired(TimerKey::TransactionTimeout(id.clone()));
            // Disable logging, which would report the abort as a timeout.
            with_default(NoSubscriber::new(), || self.step(Input::Transactions(abort)))?;
        }

        let mut after = None;
        while self.step(Input::Transactions(transactions::Input::FenceProducers { after: after.clone() }))? {
            after = self.engine.transactions.hard.last_fenced(after.as_ref()).cloned();
        }
        Ok(open.len())
    }
}
