//! Empties a data directory or replaces its data with a copy from another directory. Test control uses this for
//! resets and snapshots.
//!
//! A marker file exists while a replacement is in progress. If startup finds the marker, it empties the directory,
//! because partially copied data would look like corruption.

use bytes::Bytes;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::clear::{DATA_SUBDIRS, MARKER, remove_data};
use super::files::sync_dir;
use super::format::{DataDir, LOCK_FILE};
use super::sled::sync_all;
use super::{KvStore, SideFile, SledStore, StoreBuilder, StoreError};
use crate::disk::private;

/// Files that hold no data and are not copied: spare journal files, and snapshots that sled leaves if it is killed
/// while opening.
const SKIPPED_EXTENSIONS: [&str; 2] = ["spare", "generating"];
/// The maximum number of attempts to copy the data. An attempt fails if trimming replaces a file during the copy.
const COPY_ATTEMPTS_MAX: usize = 100;

impl DataDir {
    /// Turns the empty directory `to` into a data directory with the cluster id of `from`, and copies the data if
    /// `with_data` is set. Nothing is fsynced. The caller must stop all writes to `from`, except trimming.
    pub fn copy(from: &Path, to: &Path, with_data: bool) -> Result<(), StoreError> {
        // `LOCK` is not copied, because Windows does not allow reading a locked file.
        private::create_file(&to.join(LOCK_FILE)).map_err(StoreError::io("create", &to.join(LOCK_FILE)))?;
        let format = SideFile::FORMAT.path(from);
        streamkeeper_platform::fs::copy(&format, &SideFile::FORMAT.path(to))
            .map_err(StoreError::io("copy", &format))?;
        if with_data { copy_data(from, to, &DATA_SUBDIRS) } else { Ok(()) }
    }

    /// Copies the data directory `from`, including its data, while its KV store is open. See [`DataDir::copy`].
    pub fn copy_open(from: &Path, store: &mut dyn KvStore, to: &Path) -> Result<(), StoreError> {
        if streamkeeper_platform::fs::HAS_MANDATORY_LOCKS && SledStore::exists_in(from) {
            Self::copy_by_entry(from, store, to)
        } else {
            Self::copy(from, to, true)
        }
    }

    /// Copies the KV store's entries instead of its files, which sled has locked.
    fn copy_by_entry(from: &Path, store: &mut dyn KvStore, to: &Path) -> Result<(), StoreError> {
        Self::copy(from, to, false)?;
        copy_data(from, to, &["journal", "logs"])?;
        let dir = Self::open_existing(to)?;
        let mut copy = StoreBuilder::begin(&dir)?;
        let lsn = store.load(&mut |key, value| copy.put(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)))?;
        copy.finish(lsn)?;
        Ok(())
    }

    /// Replaces the data in `path` with a copy of `data`, or removes the data if `data` is `None`. The directory must
    /// not be open, and keeps its cluster id. Unless `should_sync` is set, a power loss may undo the replacement.
    pub fn replace(path: &Path, data: Option<&Path>, should_sync: bool) -> Result<(), StoreError> {
        let sync = |dir| if should_sync { sync_dir(dir) } else { Ok(()) };
        let dir = Self::open_existing(path)?;
        let marker = path.join(MARKER);
        private::create_file(&marker).map_err(StoreError::io("create", &marker))?;
        sync(path)?;
        remove_data(path)?;
        if let Some(data) = data {
            copy_data(data, path, &DATA_SUBDIRS)?;
            if should_sync {
                // Sync only the data subdirectories, because only root can read a volume's `lost+found`.
                for subdir in DATA_SUBDIRS.map(|name| path.join(name)) {
                    if subdir.exists() {
                        sync_all(&subdir)?;
                    }
                }
                sync(path)?;
            }
        }

        streamkeeper_platform::fs::remove_file(&marker).map_err(StoreError::io("remove", &marker))?;
        sync(path)?;
        drop(dir);
        Ok(())
    }
}

fn copy_data(from: &Path, to: &Path, subdirs: &[&str]) -> Result<(), StoreError> {
    let mut result = Ok(());
    for _ in 0..COPY_ATTEMPTS_MAX {
        result = subdirs.iter().try_for_each(|name| copy_dir(&from.join(name), &to.join(name)));
        let was_file_replaced =
            matches!(&result, Err(StoreError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound);
        if !was_file_replaced {
            break;
        }
        remove_data(to)?;
    }
    result
}

/// Copies a directory recursively. Does nothing if `from` does not exist.
fn copy_dir(from: &Path, to: &Path) -> Result<(), StoreError> {
    if !from.try_exists().map_err(StoreError::io("check for", from))? {
        return Ok(());
    }
    private::create_dir(to).map_err(StoreError::io("create", to))?;
    let paths = paths_in(from)?;
    for path in &paths {
        let copy = to.join(path.file_name().expect("a directory entry has a name"));
        let extension = path.extension().and_then(OsStr::to_str).unwrap_or_default();
        if path.is_dir() {
            copy_dir(path, &copy)?;
        } else if !SKIPPED_EXTENSIONS.contains(&extension) {
            streamkeeper_platform::fs::copy(path, &copy).map_err(StoreError::io("copy", path))?;
        }
    }

    // Trimming may have replaced a segment under a new name. Report that as a missing file, so the copy is retried.
    let is_new_segment = |path: &PathBuf| path.extension() == Some(OsStr::new("log")) && !paths.contains(path);
    let current_paths = paths_in(from)?;
    let Some(path) = current_paths.into_iter().find(is_new_segment) else { return Ok(()) };
    let not_found = io::Error::from(io::ErrorKind::NotFound);
    Err(not_found).map_err(StoreError::io("copy", &path))
}

fn paths_in(dir: &Path) -> Result<BTreeSet<PathBuf>, StoreError> {
    let paths = fs::read_dir(dir).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    paths.map_err(StoreError::io("list", dir))
}

#[cfg(test)]
mod tests {
    use streamkeeper_base::types::{ClusterId, Lsn};

    use super::*;

    fn names(dir: &Path) -> Vec<String> {
        let names = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name().to_string_lossy().into_owned());
        let mut names: Vec<String> = names.collect();
        names.sort();
        names
    }

    #[test]
    fn a_copy_by_entry_has_the_entries_and_the_checkpoint_of_the_open_store() {
        let from = tempfile::tempdir().unwrap();
        let to = tempfile::tempdir().unwrap();
        let data = DataDir::open(from.path(), || ClusterId::from("ours")).unwrap();
        let mut store = StoreBuilder::begin(&data).unwrap();
        store.put("key".into(), "value".into()).unwrap();
        fs::create_dir(data.journal_dir()).unwrap();
        DataDir::copy_by_entry(from.path(), &mut store.finish(Lsn(7)).unwrap(), to.path()).unwrap();

        assert_eq!(names(to.path()), ["FORMAT", "LOCK", "journal", "state", "state-copy"]);
        let mut entries = Vec::new();
        let lsn = SledStore::open(&DataDir::open_existing(to.path()).unwrap()).unwrap().load(&mut |key, value| {
            entries.push([key, value].concat());
            Ok(())
        });
        assert_eq!((lsn.unwrap(), entries), (Lsn(7), vec![b"keyvalue".to_vec()]));
    }

    #[test]
    fn replacement_is_atomic_and_keeps_the_cluster_id() {
        let dir = tempfile::tempdir().unwrap();
        let other = tempfile::tempdir().unwrap();
        let open = |dir: &Path, id: &str| DataDir::open(dir, || ClusterId::from(id)).unwrap();
        drop((open(dir.path(), "ours"), open(other.path(), "other")));
        fs::create_dir_all(other.path().join("state/3")).unwrap();
        for (root, file) in [(&dir, "journal"), (&other, "journal")] {
            fs::create_dir_all(root.path().join(file)).unwrap();
            fs::write(root.path().join("journal/1.journal"), "whole").unwrap();
            fs::write(root.path().join("journal/0.spare"), "old").unwrap();
        }
        fs::write(other.path().join("state/3/db"), "its own").unwrap();

        DataDir::replace(dir.path(), Some(other.path()), true).unwrap();
        assert_eq!(names(dir.path()), ["FORMAT", "LOCK", "journal", "state"]);
        assert_eq!(names(&dir.path().join("journal")), ["1.journal"]);
        assert_eq!(fs::read(dir.path().join("state/3/db")).unwrap(), b"its own");

        // Simulate a process that was killed during the copy.
        fs::write(dir.path().join(MARKER), "").unwrap();
        assert_eq!(open(dir.path(), "new").cluster_id(), &ClusterId::from("ours"));
        assert_eq!(names(dir.path()), ["FORMAT", "LOCK"]);
        let locked = open(dir.path(), "new");
        assert!(DataDir::replace(dir.path(), None, true).unwrap_err().to_string().contains("is in use"));
        drop(locked);
    }
}
