//! An offline checkpoint that rewrites the whole KV store.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use streamkeeper_runtime::Extension;
use streamkeeper_storage::disk::{Disk, RealDisk};
use streamkeeper_storage::store::StoreBuilder;

use crate::recovery::loader::{self, Recovered};
use crate::{OpenError, Options};

/// Writes the complete state to a new KV store, then deletes the obsolete and spare journal files.
pub(crate) fn rewrite(data_dir: &Path) -> Result<(), OpenError> {
    let options = Options::offline(data_dir)?;
    let disk: Arc<dyn Disk> = Arc::new(RealDisk::new());
    let (dir, recovered) = loader::load(&options, disk)?;
    let Recovered { engine, mut journal, mut store, mut logs, mut dirty, .. } = recovered;
    let lsn = engine.last_lsn();
    engine.extension.prepare_checkpoint(&mut dirty);
    // Free the engine's memory for building the new store.
    drop(engine);

    // As in every checkpoint, sync the segments before writing the store.
    logs.writer.begin_checkpoint(lsn).run().map_err(OpenError::other)?;
    let mut new_store = StoreBuilder::begin(&dir)?;
    dirty.overlay(store.as_mut(), &mut |key, value| {
        new_store.put(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value))
    })?;
    drop(store);
    drop(new_store.finish(lsn)?);

    journal.recycle(lsn)?;
    Ok(journal.take_all_spares().remove()?)
}
