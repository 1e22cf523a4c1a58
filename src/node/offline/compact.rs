//! `streamkeeper compact`: shrinks a data directory without losing data.

use std::path::Path;

use streamkeeper_storage::disk::bytes_under;
use streamkeeper_storage::store::{DataDir, StoreError};

use super::OfflineError;
use crate::rewrite;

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

fn size_kib(dir: &Path) -> Result<u64, StoreError> {
    let bytes = bytes_under(dir).map_err(StoreError::io("list", dir))?;
    Ok(bytes.div_ceil(1024))
}
