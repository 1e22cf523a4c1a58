//! Keeps a data directory usable by the broker's user after root has run an offline command on it. New files are
//! private to the user who creates them, so the broker could not open the files that root has created.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::Path;

use streamkeeper_platform::permissions::{owner_other_than_root, transfer_from_root};
use streamkeeper_storage::disk::shell_path;

/// The file whose owner is taken to be the broker's user. The directory's owner is less reliable, because the directory
/// may be a volume that belongs to someone else.
const FORMAT: &str = "FORMAT";
/// The entries in which a command can create files. Others, such as `lost+found`, keep their owner.
const WRITTEN: [&str; 6] = [FORMAT, "LOCK", "journal", "state", "state-copy", "logs"];

/// A data directory, with the entries that it had before the command.
pub struct OwnerKeeper<'a> {
    dir: &'a Path,
    old_entries: BTreeSet<OsString>,
}

impl<'a> OwnerKeeper<'a> {
    pub fn new(dir: &'a Path) -> Self {
        Self { dir, old_entries: entries(dir) }
    }

    /// For a command that has written all of the directory, in one run or several.
    pub fn all_of(dir: &'a Path) -> Self {
        Self { dir, old_entries: BTreeSet::new() }
    }

    /// Transfers the lock file, if a read-only command had to create it.
    pub fn after_read(self) {
        self.transfer(&self.new_entries(), &self.dir.join(FORMAT));
    }

    /// Transfers all of root's files in the data, including those that an interrupted command left.
    pub fn after_write(self) {
        let mut names = self.new_entries();
        names.extend(WRITTEN.map(OsString::from));
        // A repair may have replaced `FORMAT`.
        let format = self.dir.join(FORMAT);
        let model = if owner_other_than_root(&format).is_some() { format } else { self.dir.join("journal") };
        self.transfer(&names, &model);
    }

    /// Transfers the restored files to the owner of the directory.
    ///
    /// If root owns the directory, the broker's user is unknown and nothing is transferred. A warning is then logged if
    /// another user owns a parent directory or the source.
    pub fn after_restore(self, source: &Path) {
        let names = self.new_entries();
        if names.is_empty() {
            return;
        }
        if owner_other_than_root(self.dir).is_some() {
            self.transfer(&names, self.dir);
        } else if let Some(uid) = self.dir.ancestors().chain([source]).find_map(owner_other_than_root) {
            tracing::warn!(
                "the restored files belong to root; if the broker runs as user {uid}, run `chown -R {uid} {}`",
                shell_path(self.dir)
            );
        }
    }

    fn new_entries(&self) -> BTreeSet<OsString> {
        &entries(self.dir) - &self.old_entries
    }

    /// Transfers root's files in and below the entries `names` to the owner of `model`.
    fn transfer(&self, names: &BTreeSet<OsString>, model: &Path) {
        let Some(uid) = owner_other_than_root(model) else { return };
        if let Err(error) = transfer_from_root(self.dir, names, model) {
            tracing::warn!(
                "some files in {} may still belong to root ({error}); change their owner to user {uid} before you \
                 start the broker",
                self.dir.display()
            );
        }
    }
}

/// The names in a directory. An unreadable directory counts as empty, because the command itself reports that error.
fn entries(dir: &Path) -> BTreeSet<OsString> {
    let Ok(entries) = std::fs::read_dir(dir) else { return BTreeSet::new() };
    entries.flatten().map(|entry| entry.file_name()).collect()
}
