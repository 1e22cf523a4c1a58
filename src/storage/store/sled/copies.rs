//! Numbered copies of the sled database: the *active* copy, which startup reads, and each process's *working* copy.
//!
//! sled modifies its file in several steps while opening it. A power loss between those steps can leave a database that
//! fails to open or, worse, opens with data missing. This was observed even with a previously intact file, so sled
//! never opens the only copy. Each process copies the active directory and opens the copy. The first checkpoint makes
//! the working copy active, and only then is the previous copy removed. A startup interrupted before that point changes
//! nothing, however often it happens.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, ErrorKind, Write};
use std::path::{Path, PathBuf};
use tempfile::TempDir;

use super::StoreError;
use crate::disk::{Volume, bytes_under, private, volume};
use crate::store::files::sync_dir;

/// An empty marker file `N.whole` marks directory `N` as the active copy.
const ACTIVE_SUFFIX: &str = ".whole";
/// An empty marker file that exists from the start of a checkpoint until its fsync succeeds. After a failed fsync, the
/// page cache can return data that will never reach the disk. The marker need not be durable, because a power loss also
/// clears the page cache.
const UNSYNCED: &str = "unsynced";
/// The suffix given to a damaged copy that has been replaced.
const REPLACED_SUFFIX: &str = ".damaged";
/// The extension of a partial snapshot, left by a crash while sled was opening. sled cannot open a database that
/// contains a partial snapshot.
const PARTIAL_SNAPSHOT: &str = "generating";

/// The minimum space that the broker needs before it can delete data: a few journal writes and a checkpoint.
pub(super) const HEADROOM_BYTES: u64 = 2 << 20;

/// This process's copy of the database. It is removed on drop unless it has become active.
#[derive(Debug)]
pub(super) struct WorkingCopy {
    /// The directory that holds the numbered copies.
    parent: PathBuf,
    number: u64,
    is_active: bool,
    /// Whether the previously active copy is renamed rather than deleted.
    keeps_old: bool,
    /// Owns `parent` if that is a temporary directory.
    temp_dir: Option<TempDir>,
}

/// The numbered directories and active markers in the store's directory.
#[derive(Debug, Default)]
struct Listing {
    dirs: BTreeSet<u64>,
    markers: BTreeSet<u64>,
    /// The highest number of a replaced copy.
    last_replaced: u64,
}

impl WorkingCopy {
    /// Removes the inactive copies, and creates a working copy from the active copy.
    ///
    /// If no copy is active, the working copy starts empty, and the existing copies are kept until
    /// [`Self::remove_unmarked`]. One of them may be intact and have lost only its marker file.
    pub(super) fn begin(parent: &Path) -> Result<Self, StoreError> {
        let listing = Listing::read(parent)?;
        let active = listing.active(parent)?;
        let is_unsynced = has_unsynced_checkpoint(parent)?;
        if is_unsynced {
            sync_dir(parent)?;
        }

        if active.is_some() {
            listing.remove_all_but(parent, active)?;
        }
        let copied_bytes = match active {
            Some(number) => {
                let path = parent.join(number.to_string());
                bytes_under(&path).map_err(StoreError::io("list", &path))?
            }
            None => 0,
        };

        check_disk_space(parent.parent().unwrap_or(parent), copied_bytes.saturating_add(HEADROOM_BYTES))?;
        let working_copy = Self::next_unused(parent, &listing);
        match active {
            Some(active) => {
                let from = parent.join(active.to_string());
                // Make the active copy durable first, because this process may discard the journal entries that the
                // copy's checkpoint covers.
                if is_unsynced {
                    let file = from.join("db");
                    rewrite_in_place(&file).map_err(StoreError::io("rewrite", &file))?;
                }
                sync_all(&from)?;
                copy_dir(&from, &working_copy.path())?;
            }
            None => {
                private::create_dir_all(&working_copy.path())
                    .map_err(StoreError::io("create", &working_copy.path()))?;
            }
        }
        Ok(working_copy)
    }

    /// Copies the active copy to a temporary directory, and leaves `parent` unchanged.
    pub(super) fn temporary(parent: &Path) -> Result<Self, StoreError> {
        let active = Listing::read(parent)?.active(parent)?;
        let working_copy = Self::empty_temporary()?;
        if let Some(active) = active {
            copy_dir(&parent.join(active.to_string()), &working_copy.path())?;
        }
        Ok(working_copy)
    }

    /// Creates an empty copy in a temporary directory.
    pub(super) fn empty_temporary() -> Result<Self, StoreError> {
        let temp_root = std::env::temp_dir();
        let created = private::temp_dir(&temp_root, "streamkeeper-look-");
        let temp_dir = created.map_err(StoreError::io("create a temporary directory in", &temp_root))?;
        let mut working_copy = Self::empty(temp_dir.path(), false)?;
        working_copy.temp_dir = Some(temp_dir);
        Ok(working_copy)
    }

    /// Creates an empty copy for a new store. The active copy stays active until this one is activated.
    pub(super) fn empty(parent: &Path, keeps_old: bool) -> Result<Self, StoreError> {
        let mut working_copy = Self::next_unused(parent, &Listing::read(parent)?);
        working_copy.keeps_old = keeps_old;
        private::create_dir_all(&working_copy.path()).map_err(StoreError::io("create", &working_copy.path()))?;
        Ok(working_copy)
    }

    /// Picks the next unused number, without creating the directory.
    fn next_unused(parent: &Path, listing: &Listing) -> Self {
        let last = listing.dirs.last().max(listing.markers.last()).copied().unwrap_or(0).max(listing.last_replaced);
        let parent = parent.to_owned();
        let number = last.saturating_add(1);
        Self { parent, number, is_active: false, keeps_old: false, temp_dir: None }
    }

    pub(super) fn path(&self) -> PathBuf {
        self.parent.join(self.number.to_string())
    }

    /// Creates or removes the marker that shows that a checkpoint may have been written but not fsynced.
    pub(super) fn set_unsynced(&self, is_unsynced: bool) -> Result<(), StoreError> {
        let path = self.parent.join(UNSYNCED);
        if is_unsynced {
            private::create_file(&path).map_err(StoreError::io("create", &path))?;
        } else {
            streamkeeper_platform::fs::remove_file(&path).map_err(StoreError::io("remove", &path))?;
        }
        Ok(())
    }

    /// Removes the copies that crashes have left before the first checkpoint. The journal must be known to have all changes.
    pub(super) fn remove_unmarked(&self) -> Result<(), StoreError> {
        let listing = Listing::read(&self.parent)?;
        if listing.markers.is_empty() { listing.remove_all_but(&self.parent, Some(self.number)) } else { Ok(()) }
    }

    /// Fsyncs this copy, makes it the active one and removes the others.
    pub(super) fn activate(&mut self) -> Result<(), StoreError> {
        if self.is_active {
            return Ok(());
        }
        sync_all(&self.path())?;
        // This comes before the marker, because a startup deletes the copies that are older than the active one.
        if self.keeps_old {
            Listing::read(&self.parent)?.rename_all_but(&self.parent, self.number)?;
        }
        sync_dir(&self.parent)?;
        if let Some(data_dir) = self.parent.parent() {
            sync_dir(data_dir)?;
        }

        let marker = self.parent.join(format!("{}{ACTIVE_SUFFIX}", self.number));
        private::create_file(&marker).map_err(StoreError::io("create", &marker))?;
        self.is_active = true;
        sync_dir(&self.parent)?;
        Listing::read(&self.parent)?.remove_all_but(&self.parent, Some(self.number))
    }
}

/// Whether the last checkpoint in `parent` may have been written but not fsynced.
pub(super) fn has_unsynced_checkpoint(parent: &Path) -> Result<bool, StoreError> {
    parent.join(UNSYNCED).try_exists().map_err(StoreError::io("check for", parent))
}

/// Overwrites a file with its own contents, so that the next fsync writes every page.
fn rewrite_in_place(path: &Path) -> std::io::Result<()> {
    let mut from = BufReader::with_capacity(1 << 20, File::open(path)?);
    let mut to = File::options().write(true).open(path)?;
    // Avoid `io::copy`, which a file system may optimize into a no-op.
    loop {
        let bytes = from.fill_buf()?;
        if bytes.is_empty() {
            return Ok(());
        }
        to.write_all(bytes)?;
        let written = bytes.len();
        from.consume(written);
    }
}

impl Drop for WorkingCopy {
    fn drop(&mut self) {
        if !self.is_active {
            // If this fails, the next startup removes the directory.
            let _ = streamkeeper_platform::fs::remove_dir_all(&self.path());
        }
    }
}

impl Listing {
    fn read(parent: &Path) -> Result<Self, StoreError> {
        let mut listing = Self::default();
        if !parent.try_exists().map_err(StoreError::io("check for", parent))? {
            return Ok(listing);
        }
        for entry in fs::read_dir(parent).map_err(StoreError::io("list", parent))? {
            let name = entry.map_err(StoreError::io("list", parent))?.file_name();
            let name = name.to_string_lossy();
            let replaced = name.strip_suffix(REPLACED_SUFFIX).and_then(|number| number.parse().ok());
            listing.last_replaced = listing.last_replaced.max(replaced.unwrap_or(0));
            match name.strip_suffix(ACTIVE_SUFFIX) {
                Some(number) => listing.markers.extend(number.parse::<u64>()),
                None => listing.dirs.extend(name.parse::<u64>()),
            }
        }
        Ok(listing)
    }

    /// The number of the active copy, if there is one.
    fn active(&self, parent: &Path) -> Result<Option<u64>, StoreError> {
        let Some(&active) = self.markers.last() else { return Ok(None) };
        if !self.dirs.contains(&active) {
            return Err(StoreError::MissingStore { path: parent.join(active.to_string()) });
        }
        Ok(Some(active))
    }

    /// Renames the other copies to `N.damaged`. Later cleanups ignore that name.
    fn rename_all_but(&self, parent: &Path, active: u64) -> Result<(), StoreError> {
        for number in self.dirs.iter().filter(|number| **number != active) {
            let path = parent.join(number.to_string());
            let new_path = parent.join(format!("{number}{REPLACED_SUFFIX}"));
            match streamkeeper_platform::fs::rename(&path, &new_path) {
                // overlayfs cannot rename a directory of an image layer, and Windows cannot rename a directory that a
                // virus scanner is reading. Copy it instead. The caller removes the original.
                Err(error) if matches!(error.kind(), ErrorKind::CrossesDevices | ErrorKind::ResourceBusy) => {
                    copy_dir(&path, &new_path)?;
                }
                renamed => renamed.map_err(StoreError::io("rename", &path))?,
            }
        }
        Ok(())
    }

    /// Removes every copy and marker except the active one. The removals are not fsynced: if a power loss undoes them,
    /// the next startup repeats them.
    fn remove_all_but(&self, parent: &Path, active: Option<u64>) -> Result<(), StoreError> {
        for number in self.dirs.iter().filter(|number| Some(**number) != active) {
            let path = parent.join(number.to_string());
            streamkeeper_platform::fs::remove_dir_all(&path).map_err(StoreError::io("remove", &path))?;
        }
        for number in self.markers.iter().filter(|number| Some(**number) != active) {
            let path = parent.join(format!("{number}{ACTIVE_SUFFIX}"));
            streamkeeper_platform::fs::remove_file(&path).map_err(StoreError::io("remove", &path))?;
        }
        Ok(())
    }
}

/// Fails early if startup would run out of disk space. Callers ask for as little space as possible, because the broker
/// must be running before an operator can delete data.
fn check_disk_space(dir: &Path, needed_bytes: u64) -> Result<(), StoreError> {
    match volume(dir) {
        Ok(Volume { usable_bytes, .. }) if usable_bytes < needed_bytes => {
            Err(StoreError::NoSpace { path: dir.to_owned(), needed_bytes, usable_bytes })
        }
        // If the free space is unknown, try anyway.
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Copies a directory recursively, except for partial sled snapshots.
fn copy_dir(from: &Path, to: &Path) -> Result<(), StoreError> {
    private::create_dir_all(to).map_err(StoreError::io("create", to))?;
    for entry in fs::read_dir(from).map_err(StoreError::io("list", from))? {
        let entry = entry.map_err(StoreError::io("list", from))?;
        let path = entry.path();
        let copied = to.join(entry.file_name());
        if path.is_dir() {
            copy_dir(&path, &copied)?;
        } else if path.extension() != Some(OsStr::new(PARTIAL_SNAPSHOT)) {
            streamkeeper_platform::fs::copy(&path, &copied).map_err(|error| copy_error(&path, &copied, error))?;
        }
    }
    Ok(())
}

/// Names the file that caused the error, because the two may be on different disks.
fn copy_error(from: &Path, to: &Path, error: io::Error) -> StoreError {
    match File::open(from).and_then(|mut file| io::copy(&mut file, &mut io::sink())) {
        Ok(_) => StoreError::io("copy to", to)(error),
        Err(error) => StoreError::io("read", from)(error),
    }
}

/// Syncs every file under a directory, and the directories themselves.
pub(in crate::store) fn sync_all(dir: &Path) -> Result<(), StoreError> {
    for entry in fs::read_dir(dir).map_err(StoreError::io("list", dir))? {
        let path = entry.map_err(StoreError::io("list", dir))?.path();
        if path.is_dir() {
            sync_all(&path)?;
        } else {
            streamkeeper_platform::fs::sync_file(&path).map_err(StoreError::io("sync", &path))?;
        }
    }
    sync_dir(dir)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lists the names in `parent`, each followed by the contents of its `db` file if it has one.
    fn content(parent: &Path) -> Vec<String> {
        let mut content: Vec<_> = fs::read_dir(parent)
            .unwrap()
            .map(|entry| {
                let path = entry.unwrap().path();
                let name = path.file_name().unwrap().to_string_lossy().into_owned();
                fs::read_to_string(path.join("db")).map_or(name.clone(), |text| format!("{name}: {text}"))
            })
            .collect();
        content.sort();
        content
    }

    fn write(dir: &WorkingCopy, text: &str) {
        fs::write(dir.path().join("db"), text).unwrap();
    }

    /// Creates a store directory whose active copy is number 1 and contains "one".
    fn parent() -> (tempfile::TempDir, PathBuf) {
        let dir = tempfile::tempdir().unwrap();
        let parent = dir.path().join("state");
        let mut working_copy = WorkingCopy::begin(&parent).unwrap();
        write(&working_copy, "one");
        working_copy.activate().unwrap();
        (dir, parent)
    }

    #[test]
    fn failed_copy_names_the_source_only_if_it_is_unreadable() {
        let (_dir, parent) = parent();
        let message = |name| copy_error(&parent.join(name), Path::new("tmp"), ErrorKind::Other.into()).to_string();
        assert!(message("1.whole").starts_with("cannot copy to tmp: "));
        assert!(message("missing").starts_with("cannot read "));
    }

    #[test]
    fn working_copy_becomes_active_at_its_first_checkpoint() {
        let (_dir, parent) = parent();
        assert_eq!(content(&parent), ["1.whole", "1: one"]);
        let mut working_copy = WorkingCopy::begin(&parent).unwrap();
        assert_eq!(content(&parent), ["1.whole", "1: one", "2: one"]);
        write(&working_copy, "two");
        working_copy.activate().unwrap();
        working_copy.activate().unwrap();
        drop(working_copy);
        assert_eq!(content(&parent), ["2.whole", "2: two"]);
    }

    #[test]
    fn working_copy_without_a_checkpoint_is_removed() {
        let (_dir, parent) = parent();
        drop(WorkingCopy::begin(&parent).unwrap());
        assert_eq!(content(&parent), ["1.whole", "1: one"]);
    }

    #[test]
    fn startup_removes_crash_leftovers_and_finds_the_active_copy() {
        let (_dir, parent) = parent();
        fs::create_dir(parent.join("2")).unwrap();
        fs::write(parent.join("2/db"), "half").unwrap();
        drop(WorkingCopy::begin(&parent).unwrap());
        assert_eq!(content(&parent), ["1.whole", "1: one"], "the copy was never activated");
        fs::create_dir(parent.join("2")).unwrap();
        fs::write(parent.join("2/db"), "two").unwrap();
        fs::write(parent.join("2.whole"), "").unwrap();
        fs::remove_file(parent.join("1/db")).unwrap();
        drop(WorkingCopy::begin(&parent).unwrap());
        assert_eq!(content(&parent), ["2.whole", "2: two"], "the old copy was partly removed");
    }

    #[test]
    fn nothing_is_removed_if_the_active_marker_is_missing() {
        let (_dir, parent) = parent();
        fs::remove_file(parent.join("1.whole")).unwrap();
        drop(WorkingCopy::begin(&parent).unwrap());
        assert_eq!(content(&parent), ["1: one"]);
        let mut working_copy = WorkingCopy::begin(&parent).unwrap();
        write(&working_copy, "two");
        working_copy.activate().unwrap();
        assert_eq!(content(&parent), ["2.whole", "2: two"]);
    }

    #[test]
    fn missing_active_copy_is_an_error_and_changes_nothing() {
        let (_dir, parent) = parent();
        fs::remove_dir_all(parent.join("1")).unwrap();
        fs::create_dir(parent.join("7")).unwrap();
        let error = WorkingCopy::begin(&parent).unwrap_err().to_string();
        assert!(error.replace('\\', "/").contains("state/1 is missing"), "{error}");
        assert_eq!(content(&parent), ["1.whole", "7"]);
    }

    #[test]
    fn copy_replaced_by_a_repair_is_renamed_and_kept() {
        let (_dir, parent) = parent();
        let mut working_copy = WorkingCopy::empty(&parent, true).unwrap();
        write(&working_copy, "two");
        working_copy.activate().unwrap();
        drop(working_copy);
        drop(WorkingCopy::begin(&parent).unwrap());
        assert_eq!(content(&parent), ["1.damaged: one", "2.whole", "2: two"]);
    }
}
