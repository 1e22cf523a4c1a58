//! `streamkeeper repair`: rebuilds a corrupt KV store from a dump.
//!
//! The next startup replays the later changes from the journal. If the journal does not reach back to the dump, the
//! repair changes nothing, because the result would be missing acknowledged changes.

use std::path::{Path, PathBuf};

use super::OfflineError;
use crate::runtime::dump::{DumpHeader, DumpItem, read_dump};
use crate::runtime::{dump_mismatch, dumps_in, has_journal_after};
use crate::storage::disk::{Disk, RealDisk};
use crate::storage::store::{DataDir, StoreBuilder};
use crate::types::Lsn;

/// Rebuilds the KV store from the dump `from`, or else from the broker's newest usable dump. Returns the dump's path
/// and LSN.
pub(crate) fn repair(path: &Path, from: Option<&Path>) -> Result<(PathBuf, Lsn), OfflineError> {
    let disk = RealDisk::new();
    let dir = DataDir::open_existing(path)?;
    let dumps = if let Some(file) = from {
        vec![file.to_owned()]
    } else {
        let oldest_first = dumps_in(&disk, &dir.dumps_dir())?;
        oldest_first.into_iter().rev().map(|(_, file)| file).collect()
    };
    let mut first_error = None;
    for file in dumps {
        match check_dump(&disk, &dir, path, &file) {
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
            "there is no dump in {} (*.dump); if `streamkeeper verify` reports a corrupt KV store, restore the data \
             directory from a backup. (The broker writes dumps if dump.interval.ms is set.) For a corrupt partition \
             log, `verify` explains how to use a backup or --give-up",
            dir.dumps_dir().display()
        ))
    }))
}

/// Checks that the dump is intact and belongs to this cluster, and that the journal has every later change.
fn check_dump(disk: &dyn Disk, dir: &DataDir, path: &Path, file: &Path) -> Result<DumpHeader, OfflineError> {
    let (header, _) = read_dump(disk, file, &mut |_, _| Ok(()))?;
    let dump = file.display();
    let path = path.display();
    if header.cluster_id != *dir.cluster_id() {
        return Err(OfflineError::Rejected(format!(
            "{dump} belongs to a different cluster than {path}; use a dump of this data directory"
        )));
    }
    if !has_journal_after(dir, header.lsn)? {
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
