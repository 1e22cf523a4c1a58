//! `streamkeeper compact`: shrinks a data directory without losing data.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use streamkeeper_node::recovery::Recovered;
use streamkeeper_node::{OpenError, OpenedRuntime, Options};
use streamkeeper_runtime::Extension;
use streamkeeper_storage::disk::{RealDisk, bytes_under};
use streamkeeper_storage::store::{DataDir, StoreBuilder, StoreError};

use super::OfflineError;

/// Rewrites the KV store and deletes obsolete journal files. Returns a report of the sizes before and after.
pub fn compact(path: &Path) -> Result<String, OfflineError> {
    let dir = DataDir::open_existing(path)?;
    let store_dir = dir.store_dir();
    let journal_dir = dir.journal_dir();
    drop(dir);

    let store_before = size_kib(&store_dir)?;
    let journal_before = size_kib(&journal_dir)?;
    rewrite(path)?;
    let store = size_kib(&store_dir)?;
    let journal = size_kib(&journal_dir)?;
    Ok(format!("KV store: {store} KiB, was {store_before} KiB\njournal: {journal} KiB, was {journal_before} KiB"))
}

/// Writes the complete state to a new KV store, then deletes the obsolete and spare journal files.
fn rewrite(data_dir: &Path) -> Result<(), OpenError> {
    let options = Options::offline(data_dir)?;
    let (dir, recovered) = OpenedRuntime::open_on(&options, Arc::new(RealDisk::new()))?.into_parts();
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

fn size_kib(dir: &Path) -> Result<u64, StoreError> {
    let bytes = bytes_under(dir).map_err(StoreError::io("list", dir))?;
    Ok(bytes.div_ceil(1024))
}
