//! The backups that a directory has: which broker they are from, which of them are kept, and which files they use.
//!
//! A backup is deleted only because of `--keep`, and every deletion is reported.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use streamkeeper_base::types::{TimestampMs, TopicId};
use streamkeeper_log::{SegmentFile, partition_of};
use streamkeeper_node::backup::listing::Listing;

use super::directory::BackupDir;
use super::manifest::{COPIES_DIR, FileKind, LOGS_DIR, Manifest, STATES_DIR, creator_of, manifest_path};
use super::verify::{check_files, longest_prefixes};
use super::{BackupError, Progress};

const KEEP_DEFAULT: usize = 7;

/// The numbers of the backups that each corrupt file affects, by path.
pub(super) type CorruptFiles = BTreeMap<String, Vec<u64>>;

pub(super) struct History<'a> {
    dir: &'a BackupDir,
    /// The manifest of each backup, or the reason why it is unreadable.
    backups: BTreeMap<u64, Result<Manifest, BackupError>>,
    /// The files that are known to be corrupt.
    pub(super) corrupt_files: CorruptFiles,
}

impl<'a> History<'a> {
    pub(super) fn load(dir: &'a BackupDir) -> Result<Self, BackupError> {
        let mut history = Self { dir, backups: BTreeMap::new(), corrupt_files: CorruptFiles::new() };
        history.reload()?;
        Ok(history)
    }

    pub(super) fn reload(&mut self) -> Result<(), BackupError> {
        self.backups.clear();
        for number in self.dir.numbers()? {
            match self.dir.manifest(number) {
                Err(error) if error.is_permission_denied() => return Err(error),
                manifest => self.backups.insert(number, manifest),
            };
        }
        Ok(())
    }

    /// The readable manifests, oldest first.
    pub(super) fn manifests(&self) -> impl DoubleEndedIterator<Item = &Manifest> {
        self.backups.values().flatten()
    }

    /// The error of each unreadable manifest.
    pub(super) fn errors(&self) -> impl Iterator<Item = &BackupError> {
        self.backups.values().filter_map(|manifest| manifest.as_ref().err())
    }

    /// The newest backup's manifest, or `None` if it is unreadable. There is no fallback to an older backup, because
    /// continuing an older backup would truncate the files of the newest.
    pub(super) fn newest(&self) -> Option<&Manifest> {
        let (_, manifest) = self.backups.last_key_value()?;
        manifest.as_ref().ok()
    }

    pub(super) fn next_number(&self) -> u64 {
        self.backups.keys().next_back().map_or(1, |newest| newest.saturating_add(1))
    }

    /// Fails if the backups do not match the broker's data, and warns if earlier backups seem to be missing.
    pub(super) fn check_origin(&self, listing: &Listing, progress: &mut dyn Progress) -> Result<(), BackupError> {
        let path = self.dir.path().display();
        let manifests: Vec<_> = self.manifests().collect();
        let reason =
            if manifests.is_empty() { self.conflict_of_files(listing)? } else { conflict(&manifests, listing) };
        if let Some(reason) = reason {
            return Err(BackupError::Rejected(format!(
                "the backups in {path} do not match the broker's data: {reason}; use another directory, or restore a \
                 backup first if the broker has lost its data"
            )));
        }

        if self.backups.is_empty() && listing.last_backup_ms > Some(TimestampMs(0)) {
            progress.warn(&format!(
                "{path} has no backups, although the broker has been backed up before; unless this is a new destination, \
                 check that its disk is mounted"
            ));
        }
        Ok(())
    }

    /// Without any manifest, as after an interrupted download, the segments still identify the broker.
    fn conflict_of_files(&self, listing: &Listing) -> Result<Option<String>, BackupError> {
        let dirs = self.dir.list(LOGS_DIR)?;
        let topics: BTreeSet<_> = dirs.iter().filter_map(|dir| Some(partition_of(Path::new(dir))?.topic_id)).collect();
        let is_foreign = !topics.is_empty() && !topics_of(listing).any(|id| topics.contains(&id));
        Ok(is_foreign.then(|| "they have no manifest, and the broker has none of their topic ids".to_owned()))
    }

    /// Whether the broker is behind the newest backup, or has restarted without remembering it.
    pub(super) fn is_rolled_back(&self, listing: &Listing) -> bool {
        let Some(Manifest { origin, .. }) = self.manifests().next_back() else { return false };
        let has_forgotten = listing.last_backup_ms.is_some_and(|time| time < origin.time_ms);
        listing.origin.lsn < origin.lsn || (has_forgotten && listing.origin.run != origin.run)
    }

    /// Reports that the broker does not continue these backups. Returns the newest and the newest intact one.
    pub(super) fn end_history(&self, progress: &mut dyn Progress) -> Vec<u64> {
        let Some(newest) = self.manifests().next_back() else { return Vec::new() };
        progress.warn(&format!(
            "the broker lacks data of backup {}, as after a restore, a rollback or `repair --give-up`; rotation keeps \
             that backup",
            newest.number
        ));
        self.newest_intact().into_iter().chain([newest.number]).collect()
    }

    /// The backups whose data later ones lack. Versions before 0.5.0 did not list them, but the LSNs may show them.
    pub(super) fn last_of_histories(&self) -> BTreeSet<u64> {
        let listed = self.manifests().flat_map(|manifest| manifest.last_of_history.iter().copied());
        let pairs = self.manifests().zip(self.manifests().skip(1));
        let ahead = pairs.filter(|(older, newer)| older.origin.lsn > newer.origin.lsn).map(|(older, _)| older.number);
        listed.chain(ahead).filter(|number| self.backups.contains_key(number)).collect()
    }

    /// The number of backups that the directory keeps. If no manifest records the number, the default applies, with two
    /// exceptions that return `None`: an older version has kept more backups than the default, or an unreadable
    /// manifest may hold the number.
    pub(super) fn remembered_keep(&self) -> Option<usize> {
        if let Some(keep) = self.manifests().rev().find_map(|manifest| manifest.keep) {
            return Some(keep);
        }
        let is_default = self.backups.len() <= KEEP_DEFAULT && !self.has_unreadable();
        is_default.then_some(KEEP_DEFAULT)
    }

    fn has_unreadable(&self) -> bool {
        self.errors().next().is_some()
    }

    /// Deletes the files of backups that have no manifest, including the files that an interrupted backup has left.
    pub(super) fn remove_discarded(&self, progress: &mut dyn Progress) -> Result<(), BackupError> {
        for number in self.dir.discarded_numbers()? {
            progress.deleted(number, None, "because it has no manifest");
        }
        self.remove_unused_files()
    }

    /// Deletes the backups beyond the number that the directory keeps.
    pub(super) fn rotate(&mut self, progress: &mut dyn Progress) -> Result<(), BackupError> {
        let Some(keep) = self.remembered_keep() else {
            progress.warn("no backup was deleted, because it is unknown how many to keep; pass --keep once");
            return Ok(());
        };
        self.remove_beyond(keep, &format!("to keep {keep}"), progress)?;
        let last_of_histories = self.last_of_histories();
        for number in self.backups.keys().rev().skip(keep) {
            let reason = if last_of_histories.contains(number) {
                let path = self.dir.path().join(manifest_path(*number));
                format!("it has data that the broker has lost since; to discard it, delete {}", path.display())
            } else {
                "no newer backup is intact".to_owned()
            };
            progress.warn(&format!("backup {number} is kept too, because {reason}"));
        }
        Ok(())
    }

    fn is_intact(&self, manifest: &Manifest) -> bool {
        let has_corrupt_file = self.corrupt_files.values().any(|numbers| numbers.contains(&manifest.number));
        manifest.corrupt.is_empty() && !has_corrupt_file
    }

    fn newest_intact(&self) -> Option<u64> {
        self.manifests().rev().find(|manifest| self.is_intact(manifest)).map(|manifest| manifest.number)
    }

    /// The numbers of the backups to delete: those before the newest `keep`, except the newest intact one and the last of
    /// each history. While the broker has corrupt batches, the later backups without them stay too, because `repair` can
    /// use their readable parts.
    fn beyond(&self, keep: usize) -> BTreeSet<u64> {
        let intact = self.newest_intact();
        let last_of_histories = self.last_of_histories();
        let has_corrupt_batch = |manifest: &Manifest| !manifest.corrupt.is_empty();
        let is_broker_suspect = self.newest().is_none_or(has_corrupt_batch);
        let mut surplus = BTreeSet::new();
        for (&number, manifest) in self.backups.iter().rev().skip(keep.max(1)) {
            let may_be_intact = Some(number) > intact && !manifest.as_ref().is_ok_and(has_corrupt_batch);
            let is_needed =
                Some(number) == intact || last_of_histories.contains(&number) || (is_broker_suspect && may_be_intact);
            if !is_needed {
                surplus.insert(number);
            }
        }
        surplus
    }

    /// The space that [`History::remove_beyond`] would free.
    pub(super) fn bytes_beyond(&self, keep: usize) -> u64 {
        let surplus = self.beyond(keep);
        let keeps_unreadable =
            self.backups.iter().any(|(number, manifest)| manifest.is_err() && !surplus.contains(number));
        // A backup with an unreadable manifest may use any segment, so count no space as freed.
        if keeps_unreadable {
            return 0;
        }

        let mut freed = BTreeMap::new();
        let (removed, kept): (Vec<_>, Vec<_>) =
            self.manifests().partition(|manifest| surplus.contains(&manifest.number));
        for file in removed.iter().flat_map(|manifest| &manifest.files) {
            // A file may be missing or truncated, so its size in the manifest does not count.
            freed.insert(&file.path, self.dir.file_len(&file.path).unwrap_or(0));
        }

        for file in kept.iter().flat_map(|manifest| &manifest.files) {
            freed.remove(&file.path);
        }
        freed.into_values().fold(0, u64::saturating_add)
    }

    /// Deletes the backups of [`History::beyond`].
    pub(super) fn remove_beyond(
        &mut self,
        keep: usize,
        reason: &str,
        progress: &mut dyn Progress,
    ) -> Result<(), BackupError> {
        // If the newest backup is corrupt, only reading the others shows which one must stay.
        if self.backups.len() > keep && !self.newest().is_some_and(|newest| self.is_intact(newest)) {
            let problems = check_files(self.dir, &self.manifests().collect::<Vec<_>>(), &|_| true, progress);
            for problem in problems.iter().filter(|problem| !self.corrupt_files.contains_key(&problem.path)) {
                progress.warn(&format!("{problem}; {}", problem.consequence()));
            }
            self.corrupt_files = problems.into_iter().map(|problem| (problem.path, problem.numbers)).collect();
        }
        for number in self.beyond(keep) {
            assert!(self.backups.len() > keep, "only surplus backups are deleted");
            assert!(self.backups.keys().next_back() > Some(&number), "the newest backup is never deleted");
            self.dir.remove(&manifest_path(number))?;
            let manifest = self.backups.remove(&number).expect("a surplus backup is in the history").ok();
            progress.deleted(number, manifest.as_ref(), reason);
        }
        self.remove_unused_files()
    }

    /// Returns a function that tells whether a backup may use the file at a path. A backup with an unreadable manifest
    /// may use any segment that is not newer than the newest backup.
    pub(super) fn file_usage(&self) -> impl Fn(&str) -> bool {
        let listed: BTreeSet<&str> =
            self.manifests().flat_map(|manifest| &manifest.files).map(|file| &*file.path).collect();
        let has_unreadable = self.has_unreadable();
        let next_number = self.next_number();
        move |path| {
            if listed.contains(path) {
                return true;
            }
            let creator = creator_of(path);
            if path.starts_with(LOGS_DIR) {
                has_unreadable && creator.is_none_or(|number| number < next_number)
            } else {
                creator.is_some_and(|number| self.backups.contains_key(&number))
            }
        }
    }

    /// Removes the files that no backup uses, and the bytes that an interrupted or deleted backup has appended to others.
    pub(super) fn remove_unused_files(&self) -> Result<(), BackupError> {
        if let Some(number) = self.backups.keys().next() {
            // Sync the manifests' directory first. Otherwise, a power loss could bring back a removed manifest whose
            // files are gone.
            self.dir.sync_parents([manifest_path(*number).as_str()])?;
        }

        if !self.has_unreadable() {
            let files = longest_prefixes(&self.manifests().collect::<Vec<_>>());
            for file in files.into_values().filter(|file| self.dir.file_len(&file.path) > Some(file.bytes)) {
                self.dir.write(&file.path)?.truncate(file.bytes)?;
            }
        }

        let is_used = self.file_usage();
        let mut dirs = self.dir.list(LOGS_DIR)?;
        dirs.extend([STATES_DIR.to_owned(), COPIES_DIR.to_owned()]);
        for dir in dirs {
            let files = self.dir.list(&dir)?;
            let unused: Vec<_> = files.iter().filter(|file| is_backup_file(file) && !is_used(file)).collect();
            for file in &unused {
                self.dir.remove(file)?;
            }
            if !unused.is_empty() && unused.len() == files.len() {
                let path = self.dir.path().join(dir);
                self.dir.disk.remove_dir_all(&path).map_err(BackupError::io("remove", &path))?;
            }
        }
        Ok(())
    }
}

/// If the backups are from a different broker, returns the evidence. Comparing cluster ids is not enough: an empty
/// replacement broker may be configured with the same id, and must not displace its predecessor's backups.
fn conflict(manifests: &[&Manifest], listing: &Listing) -> Option<String> {
    let broker = &listing.origin;
    let backup = &manifests.last()?.origin;
    if broker.cluster_id != backup.cluster_id {
        return Some(format!("their cluster id is {}, and the broker's is {}", backup.cluster_id, broker.cluster_id));
    }

    // A backup is a durable checkpoint, and a restore keeps its LSN. Only a loss of data puts a broker behind it.
    let mut origins = manifests.iter().map(|manifest| &manifest.origin);
    let last_backup = origins.find(|origin| Some(origin.time_ms) == listing.last_backup_ms);
    if let Some(last) = last_backup
        && broker.lsn < last.lsn
    {
        return Some(format!("the broker is at LSN {}, behind its last backup at LSN {}", broker.lsn, last.lsn));
    }

    let topics: BTreeSet<_> = manifests.iter().copied().flat_map(Manifest::topics).collect();
    let shares_topic = topics_of(listing).any(|id| topics.contains(&id));
    if shares_topic || last_backup.is_some() || broker.run == backup.run {
        None
    } else if listing.last_backup_ms.is_some_and(|time| time == TimestampMs(0) || !topics.is_empty()) {
        Some("the broker has none of their topic ids, and none of them is its last backup".to_owned())
    } else if broker.lsn < backup.lsn {
        Some("the broker has a shorter history and none of their topic ids".to_owned())
    } else {
        None
    }
}

/// The broker's topics. A topic may occur more than once.
fn topics_of(listing: &Listing) -> impl Iterator<Item = TopicId> {
    let segments = listing.segments.iter().filter_map(|(name, _)| SegmentFile::parse(name));
    let listed = listing.topic_ids.iter().filter_map(|id| TopicId::parse(id));
    segments.map(|segment| segment.partition().topic_id).chain(listed)
}

/// Whether a backup has written the file at this path.
fn is_backup_file(path: &str) -> bool {
    FileKind::of(path).is_some() || (path.starts_with(COPIES_DIR) && creator_of(path).is_some())
}
