//! The last steps of restoring a backup: making the data safe for clients that have outlived the original broker, and
//! holding retention at startup.

use std::sync::Arc;

use streamkeeper_base::types::{Rng, TimestampMs};
use streamkeeper_state::transactions;
use streamkeeper_storage::disk::{DescriptorBudget, Disk, RealDisk};
use streamkeeper_storage::journal::Journal;
use streamkeeper_storage::store::{DataDir, SledStore, retention_hold};

use crate::engine::Identity;
use crate::lost_writes::DataOrigin;
use crate::recovery::loader::{RecoverySource, recover};
use crate::{Input, OpenError, Options, journal_options};

/// Completes a data directory that has its KV store and segments. Returns the number of transactions that it aborted.
///
/// The logs are opened as at startup, which checks that they match the KV store.
pub fn finish_restore(dir: &DataDir, store: SledStore) -> Result<usize, OpenError> {
    let options = Options::offline(dir.path())?;
    let disk: Arc<dyn Disk> = Arc::new(RealDisk::new());
    Journal::create(&journal_options(dir, &disk))?;

    let source = RecoverySource {
        disk,
        journal_dir: dir.journal_dir(),
        logs_dir: dir.logs_dir(),
        store: Box::new(store),
        identity: Identity { cluster_id: dir.cluster_id().clone(), node_id: options.config.node_id },
        open_files_max: DescriptorBudget::of_process().log_files,
    };
    let mut recovered = recover(&options, source, Rng::from_seed(options.seed))?;

    // The checkpoint writes the manifest of the logs, so that the first startup reads no segments.
    recovered.log_writer.begin_checkpoint(recovered.checkpoint_lsn).run()?;
    recovered.step(Input::Transactions(transactions::Input::SkipProducerIds))?;
    let aborted = recovered.guard_against_lost_writes(DataOrigin::Restored)?;
    recovered.journal.sync()?;
    Ok(aborted)
}

/// Returns the time until which a restored broker keeps expired records and offsets.
pub(crate) fn resume_retention_hold(options: &Options) -> Option<TimestampMs> {
    let wall = options.clock.wall();
    let hold_end = retention_hold::resume(&options.durability.disk(), &options.data_dir, wall)?;
    let remaining_ms = hold_end.0 - wall.0;
    let minutes = remaining_ms / 60_000;
    tracing::warn!(
        "this data directory was restored, so no records or committed offsets expire for {} h {} min, unless the disk \
         is nearly full; to end the hold now, delete {} and restart",
        minutes / 60,
        minutes % 60,
        options.data_dir.join(retention_hold::FILE_NAME).display()
    );
    Some(options.clock.now().plus_ms(remaining_ms))
}
