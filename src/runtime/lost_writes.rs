//! Precautions for data that may lack acknowledged changes: after a power loss with relaxed durability, after restoring a
//! backup or a dump, after a start from a copy, or after an operator has discarded changes.
//!
//! Clients that kept running remember those changes. Whatever the broker acknowledges to them afterwards must hold.
//!
//! A marker file distinguishes a power loss from a kill, because fencing producers after a kill would leave the outcome
//! of their last commit unknown.

use streamkeeper_base::types::Lsn;
use streamkeeper_state::transactions::{self, TimerKey};
use streamkeeper_storage::store::{LastRun, LossMarker, SideFile, origin, retention_hold};
use tracing::subscriber::{NoSubscriber, with_default};

use super::recovery::Recovered;
use super::{Durability, Extension, Input, OpenError, Options};

/// Where data that may lack acknowledged changes comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum DataOrigin {
    /// The previous run in this data directory.
    PreviousRun,
    /// A backup, a copy, or a directory whose latest changes were discarded.
    Restored,
    /// A dump, which is restored with its open transactions.
    Dump,
}

impl<X: Extension> Recovered<X> {
    /// If the data directory is a copy, marks it as rolled back and holds retention, as a restore does.
    pub(super) fn check_for_copy(&self, options: &Options) -> Result<(), OpenError> {
        let dir = &options.data_dir;
        if origin::is_copy(dir, self.journal.sync_marker_path())? {
            tracing::warn!("the data directory or its journal has been copied or replaced since the last startup");
            LossMarker::create(&self.disk, dir, LossMarker::ROLLBACK_LSN)?;
            retention_hold::create(&*self.disk, dir)?;
        }
        Ok(())
    }

    /// Takes the precautions if the previous run may have lost writes, and sets up the [`LossMarker`] for this run.
    pub fn check_for_lost_writes(&mut self, options: &Options) -> Result<(), OpenError> {
        // A journal always keeps its newest entry. If the journal is blank although the KV store has a checkpoint, the
        // store comes from a dump or an import, or has outlived its journal.
        let is_journal_new = self.journal.is_blank() && self.checkpoint_lsn > Lsn(0);
        let last_run = LossMarker::last_run(&*self.disk, &options.data_dir, self.engine.last_lsn())?;
        let origin = match last_run {
            // No client has used an imported directory yet.
            LastRun::Synced if SideFile::IMPORT.exists(&options.data_dir) => None,
            LastRun::Synced | LastRun::Killed => is_journal_new.then_some(DataOrigin::Dump),
            LastRun::MayHaveLostWrites if !is_journal_new => Some(DataOrigin::PreviousRun),
            LastRun::MayHaveLostWrites | LastRun::RolledBack => Some(DataOrigin::Restored),
        };
        if origin.is_some() {
            // New journal entries hide the signs of a restore or a loss. If this startup is interrupted, the marker
            // makes the next one repeat the precautions.
            LossMarker::create(&self.disk, &options.data_dir, LossMarker::ROLLBACK_LSN)?;
        }

        // An emptied directory and a file system snapshot leave no sign, so every startup skips the producer ids.
        self.step(Input::Transactions(transactions::Input::SkipProducerIds))?;
        if let Some(origin) = origin {
            let aborted_transactions = self.guard_against_lost_writes(origin)?;
            tracing::warn!(
                aborted_transactions,
                "recent changes may be missing after a power loss or a rollback; transactional producers are fenced"
            );
        } else if last_run == LastRun::Synced && options.durability != Durability::Relaxed {
            return Ok(());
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
    /// Open transactions are aborted, and all transactional producers are fenced. Any of them may be in a transaction
    /// that has lost writes or even its beginning, so a commit would make a part of a transaction visible.
    ///
    /// The caller must have skipped the producer ids, because an abort allocates one if the epoch is exhausted.
    pub fn guard_against_lost_writes(&mut self, origin: DataOrigin) -> Result<usize, OpenError> {
        X::guard_against_lost_writes(self, origin)?;

        let open =
            if origin == DataOrigin::Dump { Vec::new() } else { self.engine.transactions.hard.open_transactions() };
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
