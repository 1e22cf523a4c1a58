//! The last step of restoring a backup: making the data safe for clients that have outlived the original broker.

use std::sync::Arc;

use streamkeeper_base::types::Rng;
use streamkeeper_node::recovery::{journal_options, recover};
use streamkeeper_node::{Input, OpenError, Options};
use streamkeeper_runtime::engine::Identity;
use streamkeeper_runtime::lost_writes::DataOrigin;
use streamkeeper_runtime::recovery::RecoverySource;
use streamkeeper_state::transactions;
use streamkeeper_storage::disk::{DescriptorBudget, Disk, RealDisk};
use streamkeeper_storage::journal::Journal;
use streamkeeper_storage::store::{DataDir, SledStore};

/// Completes a data directory that has its KV store and segments. Returns the number of transactions that it aborted.
///
/// The logs are opened as at startup, which checks that they match the KV store.
pub(crate) fn finish_restore(dir: &DataDir, store: SledStore) -> Result<usize, OpenError> {
    let options = Options::offline(dir.path())?;
    let disk: Arc<dyn Disk> = Arc::new(RealDisk::new());
    Journal::create(&journal_options(dir, &disk))?;

    let source = RecoverySource {
        disk,
        journal_dir: dir.journal_dir(),
        logs_dir: dir.logs_dir(),
        store: Box::new(store),
        identity: Identity { cluster_id: dir.cluster_id().clone(), node_id: options.config.node_id },
    };
    let mut recovered =
        recover(&options, source, Rng::from_seed(options.seed), DescriptorBudget::of_process().log_files)?;

    // The checkpoint writes the manifest of the logs, so that the first startup reads no segments.
    recovered.logs.writer.begin_checkpoint(recovered.checkpoint_lsn).run().map_err(OpenError::other)?;
    recovered.step(Input::Transactions(transactions::Input::SkipProducerIds))?;
    let aborted = recovered.guard_against_lost_writes(DataOrigin::Restored)?;
    recovered.journal.sync()?;
    Ok(aborted)
}
