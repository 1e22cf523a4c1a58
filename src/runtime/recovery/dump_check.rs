//! Checks whether a dump can replace the KV store of a data directory. Nothing is modified.
//!
//! A startup treats the store as a checkpoint, and replays only later entries. A dump by `streamkeeper dump` need not be
//! one. It may count records that are only in the journal, or describe a history that a restore has discarded.
//!
//! Histories have no ids, and at most one journal entry is compared, so a dump of a discarded history can pass.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use streamkeeper_base::types::{CollectMap, Lsn, Offset, TopicPartition};
use streamkeeper_state::partitions;
use streamkeeper_storage::disk::{Disk, RealDisk};
use streamkeeper_storage::journal::Journal;
use streamkeeper_storage::log::{ExpectedLogs, check_logs};
use streamkeeper_storage::store::{Change, DataDir, KvStore, StoreError, Visit};

use super::loader::{JournalSuffix, directory_status, journal_options, recovered_bounds};
use super::read_only::{check_logs_alone, empty_engine, journal_end_after};
use super::replay::replay;
use crate::checkpoint::dirty::DirtyState;
use crate::persist::dump::{DumpItem, read_dump};
use crate::{OpenError, persist};

/// Returns the reason why the directory does not continue the dump, if one is found. `lsn` is the dump's LSN. The dump
/// must be intact, and the journal must have no gap after it.
///
/// An automatic dump is a checkpoint of this directory, so its contents are not compared. Missing segments then do not
/// prevent the repair.
pub(crate) fn dump_mismatch(
    dir: &DataDir,
    file: &Path,
    lsn: Lsn,
    is_automatic: bool,
) -> Result<Option<&'static str>, OpenError> {
    let disk: Arc<dyn Disk> = Arc::new(RealDisk::new());
    let options = journal_options(dir, &disk);
    let mut dump = DumpStore { file, lsn };
    let mut suffix = JournalSuffix::default();
    let later = Journal::replay_read_only(&options, lsn, &mut |entry| {
        suffix.track(&entry);
        Ok(())
    })?;

    // There is nothing to compare if the journal starts right after the dump, or has never been written.
    let previous = Lsn(lsn.0.saturating_sub(1));
    if Journal::exists(&options)? && journal_end_after(dir, previous)?.is_some() {
        let mut last_change = DirtyState::default();
        let replayed = Journal::replay_read_only(&options, previous, &mut |entry| {
            if entry.lsn == lsn {
                last_change.track(&entry);
            }
            Ok(())
        })?;
        if replayed.entries == 0 && later.entries == 0 {
            return Ok(Some("the journal has neither the dump's last change nor a later one"));
        }
        if !is_automatic && !dump.includes(&mut last_change)? {
            return Ok(Some("the journal has another change at the dump's LSN"));
        }
    }
    if is_automatic {
        return Ok(None);
    }

    let mut engine = empty_engine(Arc::default());
    replay(&mut engine, &mut dump, &mut suffix.dirty)?;
    let recovered = recovered_bounds(&engine, &suffix).into_iter().map(|it| (it.partition, it)).collect_map();
    let dir_status = |partition| directory_status(partition, engine.image(), &suffix);
    let expected = ExpectedLogs { recovered, dir_status: &dir_status };
    let mut missing = Vec::new();
    check_logs(&disk, &dir.logs_dir(), Some(expected), &mut |finding| {
        if finding.is_corruption {
            missing.push(finding);
        }
    })?;
    if !missing.is_empty() {
        // A batch that is corrupt with any dump must not prevent the repair, because `--give-up` needs a KV store.
        check_logs_alone(dir, &mut |finding| missing.retain(|it| *it != finding))?;
    }
    Ok((!missing.is_empty()).then_some("the segments lack records that the dump counts"))
}

/// A dump as a read-only KV store.
struct DumpStore<'a> {
    file: &'a Path,
    lsn: Lsn,
}

/// The parts of a state that its last change can affect.
#[derive(Default, PartialEq, Eq)]
struct Summary {
    keys: usize,
    newest_records: Vec<persist::Record>,
}

impl DumpStore<'_> {
    /// Whether the dump already has the effects of `change`, the journal's entry with the dump's LSN.
    fn includes(&mut self, change: &mut DirtyState) -> Result<bool, StoreError> {
        let (before, log_ends) = self.summarize(&mut DirtyState::default())?;
        let (after, _) = self.summarize(change)?;
        let has_appends = change.appended_partitions().all(|it| change.log_end(it) == log_ends.get(&it).copied());
        Ok(before == after && has_appends)
    }

    /// Summarizes the dump with `change` applied. Also returns the stored log end offsets.
    fn summarize(
        &mut self,
        change: &mut DirtyState,
    ) -> Result<(Summary, BTreeMap<TopicPartition, Offset>), StoreError> {
        let dump_lsn = self.lsn;
        let mut summary = Summary::default();
        let mut log_ends = BTreeMap::new();
        change.overlay(self, &mut |key, value| {
            let (lsn, record) = persist::read(key, Some(value))?;
            match record {
                persist::Record::Partitions(partitions::Record::LogEndOffset { partition, value: Some(end) }) => {
                    log_ends.insert(partition, end.next_offset);
                }
                // Appends also change this state, so it can differ from the values in the journal.
                persist::Record::Partitions(_) => {}
                other => {
                    summary.keys += 1;
                    if lsn == dump_lsn {
                        summary.newest_records.push(other);
                    }
                }
            }
            Ok(())
        })?;
        Ok((summary, log_ends))
    }
}

impl KvStore for DumpStore<'_> {
    fn checkpoint_lsn(&mut self) -> Result<Lsn, StoreError> {
        Ok(self.lsn)
    }

    fn load(&mut self, visit: Visit<'_>) -> Result<Lsn, StoreError> {
        let read = read_dump(&RealDisk::new(), self.file, &mut |_, item| match item {
            DumpItem::Record { key, value } => Ok(visit(&key, &value)?),
            DumpItem::Batch { .. } => Ok(()),
        });
        read.map_err(|error| StoreError::Visitor(Box::new(error)))?;
        Ok(self.lsn)
    }

    fn checkpoint(&mut self, _lsn: Lsn, _changes: &[Change]) -> Result<(), StoreError> {
        unreachable!("the check only reads the dump")
    }

    fn disk_bytes(&self) -> u64 {
        0
    }
}
