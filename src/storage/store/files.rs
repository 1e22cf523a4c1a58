//! The small files beside the KV store. `migrations/README.md` specifies their contents.

use std::path::{Path, PathBuf};
use std::{fs, io};

use super::StoreError;
use crate::disk::{Disk, OpenMode};

/// A small file in the root of a data directory.
#[derive(Clone, Copy, Debug)]
pub struct SideFile {
    pub name: &'static str,
}

impl SideFile {
    /// Exists from the start of a backup until one completes, so that a crash counts as a failure.
    pub const BACKUP_INCOMPLETE: Self = Self { name: "BACKUP_INCOMPLETE" };
    /// The format version and the cluster id.
    pub(super) const FORMAT: Self = Self { name: "FORMAT" };
    /// The progress of `streamkeeper import`, which lets a later run continue the copy.
    pub const IMPORT: Self = Self { name: "IMPORT" };
    /// The initial topics and users of earlier startups, by which a startup recognizes an edited option.
    pub const INITIAL_OPTIONS: Self = Self { name: "INITIAL_OPTIONS" };
    /// The retention settings of the broker that the data was restored or imported from.
    pub const KEPT_RETENTION: Self = Self { name: "KEPT_RETENTION" };
    /// When the last complete backup began.
    pub const LAST_BACKUP: Self = Self { name: "LAST_BACKUP" };
    /// See [`super::LossMarker`].
    pub(super) const LOSS_MARKER: Self = Self { name: "LOSS_MARKER" };
    /// See [`super::origin`].
    pub const ORIGIN: Self = Self { name: "ORIGIN" };
    /// See [`super::retention_hold`].
    pub const RETENTION_HOLD: Self = Self { name: "RETENTION_HOLD" };

    pub fn path(self, data_dir: &Path) -> PathBuf {
        data_dir.join(self.name)
    }

    /// The temporary file of a replacement, which a crash may leave behind.
    pub(super) fn new_path(self, data_dir: &Path) -> PathBuf {
        self.path(data_dir).with_extension("new")
    }

    pub fn exists(self, data_dir: &Path) -> bool {
        self.path(data_dir).exists()
    }

    /// Returns `None` if the file does not exist.
    pub fn read(self, data_dir: &Path) -> Result<Option<Vec<u8>>, StoreError> {
        let path = self.path(data_dir);
        match fs::read(&path) {
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Ok(None),
            bytes => bytes.map(Some).map_err(StoreError::io("read", &path)),
        }
    }

    /// Returns `None` if the file is missing, unreadable or not text.
    pub fn text(self, data_dir: &Path) -> Option<String> {
        fs::read_to_string(self.path(data_dir)).ok()
    }

    /// Replaces the file atomically and durably.
    pub fn write(self, disk: &dyn Disk, data_dir: &Path, contents: &[u8]) -> Result<(), StoreError> {
        let written = self.replace(disk, data_dir, contents).and_then(|()| disk.sync_dir(data_dir));
        written.map_err(StoreError::io("write", &self.path(data_dir)))
    }

    /// Replaces the file atomically. A power loss may bring the previous one back.
    pub fn replace(self, disk: &dyn Disk, data_dir: &Path, contents: &[u8]) -> io::Result<()> {
        self.replace_with(disk, data_dir, |_| Ok(contents))
    }

    /// Like [`SideFile::replace`], for contents that depend on the new file. `contents` gets its temporary path.
    pub(super) fn replace_with<C: AsRef<[u8]>>(
        self,
        disk: &dyn Disk,
        data_dir: &Path,
        contents: impl FnOnce(&Path) -> io::Result<C>,
    ) -> io::Result<()> {
        let new_path = self.new_path(data_dir);
        if disk.exists(&new_path)? {
            disk.remove_file(&new_path)?;
        }
        let file = disk.open(&new_path, OpenMode::CreateNew)?;
        file.write_all_at(contents(&new_path)?.as_ref(), 0)?;
        file.sync_data()?;
        disk.rename(&new_path, &self.path(data_dir))
    }
}

/// Makes a directory's entries durable.
pub(super) fn sync_dir(dir: &Path) -> Result<(), StoreError> {
    streamkeeper_platform::fs::sync_dir(dir).map_err(StoreError::io("sync", dir))
}
