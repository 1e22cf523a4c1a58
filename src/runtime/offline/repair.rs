//! `streamkeeper repair`: rebuilds a corrupt KV store from a dump.
//!
//! The next startup replays the later changes from the journal. If the journal does not reach back to the dump, or ends
//! before an intact KV store, the repair changes nothing, because the result would be missing acknowledged changes.

use std::path::{Path, PathBuf};

use streamkeeper_base::types::Lsn;
use streamkeeper_storage::disk::{Disk, RealDisk};
use streamkeeper_storage::store::{DataDir, StoreBuilder};

use super::OfflineError;
use super::verify::is_environment_error;
use crate::dump::{DumpHeader, DumpItem, read_dump};
use crate::{check_store, dump_mismatch, dumps_in, journal_end_after};

/// Rebuilds the KV store from the dump `from`, or else from the broker's newest usable dump. Returns the dump's path
/// and LSN.
pub fn repair(path: &Path, from: Option<&Path>) -> Result<(PathBuf, Lsn), OfflineError> {
    let disk = RealDisk::new();
    let dir = DataDir::open_existing(path)?;
    let dumps = if let Some(file) = from {
        vec![file.to_owned()]
    } else {
        let oldest_first = dumps_in(&disk, &dir.dumps_dir())?;
        oldest_first.into_iter().rev().map(|(_, file)| file).collect()
    };
    let stored = intact_checkpoint(&dir)?;
    let mut first_error = None;
    for file in dumps {
        match check_dump(&disk, &dir, stored, &file) {
            Ok(header) => {
                if let Some(reason) = dump_mismatch(&dir, &file, header.lsn, from.is_none())? {
                    return Err(OfflineError::Rejected(format!(
                        "cannot confirm that {} matches {}: {reason}. Nothing has been changed. If `streamkeeper verify` \
                         reports a corrupt or missing KV store, use a dump taken after a clean shutdown and since the \
                         last restore or rollback, or restore a backup or a full dump into a new directory",
                        file.display(),
                        path.display()
                    )));
                }
                rebuild_store(&disk, &dir, &file, &header)?;
                return Ok((file, header.lsn));
            }
            // If no dump is usable, report the error of the newest one.
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    Err(first_error.unwrap_or_else(|| {
        OfflineError::Rejected(format!(
            "there is no dump in {} that the broker wrote; if `streamkeeper verify` reports a corrupt KV store, see \
             \"Corruption\" in docs/operations.md. (The broker writes dumps if dump.interval.ms is set.) For a corrupt \
             partition log, `verify` explains how to use a backup or --give-up",
            dir.dumps_dir().display()
        ))
    }))
}

/// The LSN of the KV store's checkpoint, or 0 if the store is corrupt or missing.
fn intact_checkpoint(dir: &DataDir) -> Result<Lsn, OfflineError> {
    let mut is_corrupt = false;
    match check_store(dir, &mut |finding| is_corrupt |= finding.is_corruption) {
        Ok(checkpoint) if !is_corrupt => Ok(checkpoint),
        Err(error) if is_environment_error(&error, &dir.store_dir()) => Err(error.into()),
        _ => Ok(Lsn(0)),
    }
}

/// Checks that the dump is intact and belongs to this cluster, and that the journal has every later change. `stored` is
/// the [`intact_checkpoint`].
fn check_dump(disk: &dyn Disk, dir: &DataDir, stored: Lsn, file: &Path) -> Result<DumpHeader, OfflineError> {
    let (header, _) = read_dump(disk, file, &mut |_, _| Ok(()))?;
    let dump = file.display();
    let path = dir.path().display();
    if header.cluster_id != *dir.cluster_id() {
        return Err(OfflineError::Rejected(format!(
            "{dump} belongs to a different cluster than {path}; use a dump of this data directory"
        )));
    }
    let journal_end = journal_end_after(dir, header.lsn);
    let reached = if let Ok(Some(end)) = journal_end { end } else { header.lsn };
    if stored > reached {
        return Err(OfflineError::Rejected(format!(
            "the KV store in {path} is intact, and has changes that {dump} and the journal cannot restore. Nothing \
             has been changed. Run `streamkeeper verify` to find out whether anything else needs a repair"
        )));
    }
    if journal_end?.is_none() {
        return Err(OfflineError::Rejected(format!(
            "{dump} ends at LSN {}, and the journal in {path} is missing, is damaged or does not reach back \
             that far, so acknowledged changes could be lost. Nothing has been changed. Use a newer dump, or restore \
             the data directory from a backup. If `streamkeeper verify` reports a damaged journal, follow its advice",
            header.lsn
        )));
    }
    Ok(header)
}

fn rebuild_store(disk: &dyn Disk, dir: &DataDir, file: &Path, header: &DumpHeader) -> Result<(), OfflineError> {
    let mut store = StoreBuilder::begin(dir, true)?;
    read_dump(disk, file, &mut |_, item| match item {
        DumpItem::Record { key, value } => Ok(store.put(key, value)?),
        DumpItem::Batch { .. } => Ok(()),
    })?;
    drop(store.finish(header.lsn)?);
    Ok(())
}
