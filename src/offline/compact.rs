//! `streamkeeper compact`: shrinks a data directory without losing data.

use std::path::Path;

use super::OfflineError;
use crate::runtime::rewrite;
use crate::storage::disk::bytes_under;
use crate::storage::store::{DataDir, StoreError};

/// Rewrites the KV store and deletes obsolete journal files. Returns a report of the sizes before and after.
pub(crate) fn compact(path: &Path) -> Result<String, OfflineError> {
    let dir = DataDir::open_existing(path)?;
    let dirs = [("KV store", dir.store_dir()), ("journal", dir.journal_dir())];
    drop(dir);
    let size = |dir: &Path| bytes_under(dir).map_err(StoreError::io("list", dir));
    let measure = || dirs.iter().map(|(_, dir)| size(dir)).collect::<Result<Vec<_>, _>>();
    let before = measure()?;
    rewrite(path)?;
    let after = measure()?;
    let lines = dirs.iter().zip(before.iter().zip(&after)).map(|((name, _), (before, after))| {
        format!("{name}: {} KiB, was {} KiB", after.div_ceil(1024), before.div_ceil(1024))
    });
    Ok(lines.collect::<Vec<_>>().join("\n"))
}
