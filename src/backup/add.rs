//! Adds a backup to a backup directory.

use std::collections::BTreeSet;

use streamkeeper_node::backup::listing::Listing;
use streamkeeper_storage::disk::{is_out_of_space, sync_all};

use super::directory::{BackupDir, FileWriter, UNSYNCED_FILES_MAX};
use super::history::History;
use super::manifest::{Manifest, StoredFile};
use super::scrub::Scrub;
use super::source::{Source, Transfer, Transferred, manifest_of};
use super::verify::check_files;
use super::{BackupError, Options, Progress, Summary, plan};

/// The disk space that a backup leaves free. It is more than the free space that a broker requires by default. On a
/// small volume, a backup leaves only an eighth of the volume free.
const FREE_BYTES_MIN: u64 = 512 << 20;

impl BackupDir {
    /// Adds a backup. Call [`BackupDir::scrub`] before and [`BackupDir::remove_oldest`] afterwards. If the new backup
    /// fails or is interrupted, the backups that are kept stay intact.
    pub fn add(
        &self,
        listing: &Listing,
        source: &mut dyn Source,
        options: Options,
        scrub: &Scrub,
        progress: &mut dyn Progress,
    ) -> Result<Summary, BackupError> {
        let mut history = History::load(self)?;
        history.check_origin(listing, progress)?;
        let number = history.next_number();
        let keep = options.keep.or_else(|| history.remembered_keep());
        if let Err(error) = history.remove_discarded(progress) {
            progress.warn(&error.to_string());
        }

        let mut transfers = plan::full(listing, number, &history.file_usage())?;
        let mut changed_segments = BTreeSet::new();
        if let Some(previous) = history.newest().filter(|_| !options.is_full) {
            let is_usable = |file: &StoredFile| !scrub.corrupt_files.contains_key(&file.path) && self.is_present(file);
            changed_segments = plan::reuse(&mut transfers, listing, previous, &is_usable, source, progress)?;
        }
        history.corrupt_files.clone_from(&scrub.corrupt_files);

        let copied_bytes = plan::missing_bytes(&transfers);
        if let Some(now) = scrub.time_if_partial
            && self.keep_for_room(copied_bytes, &history, keep).is_some()
        {
            // Backups will be deleted before the new one exists. Only reading the others shows which one must stay.
            let scrub = self.scrub(now, Options { verifies: true, ..options }, progress)?;
            return self.add(listing, source, options, &scrub, progress);
        }
        let room = self.make_room(copied_bytes, &mut history, keep, progress);
        let written = room.and_then(|()| {
            progress.begin("copying", Some(copied_bytes));
            let (files, changed_paths) = self.copy(transfers, source, progress)?;
            let mut manifest = manifest_of(number, listing, files, progress)?;
            manifest.keep = keep;
            // A corrupt batch changes a segment too, but does not begin another history.
            let has_changed = |(segment, file): (_, &StoredFile)| {
                changed_segments.contains(&segment) && !manifest.corrupt.contains(&file.path)
            };
            let is_new_history = history.is_rolled_back(listing) || manifest.segments().any(has_changed);
            manifest.last_of_history = history.last_of_histories();
            if is_new_history {
                manifest.last_of_history.extend(history.end_history(progress));
            }
            if options.verifies {
                self.read_back(&manifest, &changed_paths, progress)?;
            }
            self.commit(&manifest)?;
            Ok(manifest)
        });
        if let Err(error) = &written {
            // Free the space of a failed backup now. If the cleanup fails too, the next backup frees the space.
            let _ = clean_up_after(error, &mut history, keep, progress);
        }
        let manifest = written?;
        let corrupt_files = scrub.corrupt_files.len() + scrub.unreadable_count + manifest.corrupt.len();
        Ok(Summary { manifest, copied_bytes, corrupt_files })
    }

    /// Deletes the backups beyond the number that the directory keeps.
    pub fn remove_oldest(&self, progress: &mut dyn Progress) -> Result<(), BackupError> {
        History::load(self)?.rotate(progress)
    }

    /// Ensures that the disk has space for `bytes` plus a reserve, because the broker may share the disk. If space is
    /// short, the old backups are rotated out before the new backup instead of after it.
    fn make_room(
        &self,
        bytes: u64,
        history: &mut History<'_>,
        keep: Option<usize>,
        progress: &mut dyn Progress,
    ) -> Result<(), BackupError> {
        if let Some(others) = self.keep_for_room(bytes, history, keep) {
            history.remove_beyond(others, "to make room for the new backup", progress)?;
        }
        let Some(shortage) = self.shortage(bytes) else { return Ok(()) };
        let path = self.path().display();
        let alternative = if history.bytes_beyond(0) >= shortage { "lower --keep" } else { "use another disk" };
        let shortage = shortage.div_ceil(1 << 20);
        Err(BackupError::Rejected(format!(
            "the backup needs {shortage} MiB more free space in {path}, including a reserve; free up space, or {alternative}"
        )))
    }

    /// How many old backups to keep, if space for `bytes` is short and deleting the others frees enough.
    fn keep_for_room(&self, bytes: u64, history: &History<'_>, keep: Option<usize>) -> Option<usize> {
        let shortage = self.shortage(bytes)?;
        // The new backup will be one of those that are kept.
        keep.map(|keep| keep.saturating_sub(1)).filter(|others| history.bytes_beyond(*others) >= shortage)
    }

    /// How much space is missing to write `bytes` and leave the reserve free. Returns `None` if there is enough space,
    /// or if the free space is unknown.
    fn shortage(&self, bytes: u64) -> Option<u64> {
        let volume = self.disk.volume(self.path()).ok()?;
        // Some network file systems report no size.
        if volume.total_bytes == 0 {
            return None;
        }
        let reserve = FREE_BYTES_MIN.min(volume.total_bytes / 8);
        let missing = bytes.saturating_add(reserve).saturating_sub(volume.usable_bytes);
        (missing > 0).then_some(missing)
    }

    /// Runs the transfers and makes their files durable. Also returns the paths of the files that were written to.
    fn copy(
        &self,
        transfers: Vec<Transfer>,
        source: &mut dyn Source,
        progress: &mut dyn Progress,
    ) -> Result<(Vec<Transferred>, BTreeSet<String>), BackupError> {
        let mut files = Vec::new();
        let mut changed = BTreeSet::new();
        let mut created = Vec::new();
        let mut unsynced = Vec::new();
        for transfer in transfers {
            let path = transfer.stored.path.clone();
            if transfer.stored.bytes == 0 {
                created.push(path.clone());
            } else if transfer.missing_bytes() == 0 {
                files.push(Transferred { file: transfer.stored, is_corrupt: transfer.is_corrupt });
                continue;
            }
            let file = self.write(&path)?;
            // Remove any bytes that an interrupted backup has appended to the file.
            file.truncate(transfer.stored.bytes)?;
            files.push(transfer.run(source, progress, |bytes, position| file.write_at(bytes, position))?);
            changed.insert(path);
            unsynced.push(file);
            if unsynced.len() == UNSYNCED_FILES_MAX {
                sync_all(&*self.disk, &std::mem::take(&mut unsynced), FileWriter::sync)?;
            }
        }
        sync_all(&*self.disk, &unsynced, FileWriter::sync)?;
        self.sync_parents(created.iter().map(String::as_str))?;
        Ok((files, changed))
    }

    /// Checks the files that were written to. The scrub has checked the others.
    fn read_back(
        &self,
        manifest: &Manifest,
        changed: &BTreeSet<String>,
        progress: &mut dyn Progress,
    ) -> Result<(), BackupError> {
        let problems = check_files(self, &[manifest], &|path| changed.contains(path), progress);
        match problems.first() {
            Some(problem) => Err(BackupError::Rejected(format!("{problem} after it was written; check the disk"))),
            None => Ok(()),
        }
    }
}

fn clean_up_after(
    error: &BackupError,
    history: &mut History<'_>,
    keep: Option<usize>,
    progress: &mut dyn Progress,
) -> Result<(), BackupError> {
    // Reload, because a failed commit may still have written the new manifest.
    history.reload()?;
    // `make_room` cannot foresee a full disk under a quota, or on a mount that reports no size. So make room for the
    // next attempt here.
    let is_full = matches!(error, BackupError::Io { source, .. } if is_out_of_space(source));
    match keep {
        Some(keep) if is_full => history.remove_beyond(keep, "to make room for the next backup", progress),
        _ => history.remove_unused_files(),
    }
}
