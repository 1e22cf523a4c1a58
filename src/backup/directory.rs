//! A backup directory, which holds numbered backups of one broker. The backups share their segment files.

use std::collections::BTreeSet;
use std::fs::{File, TryLockError};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use streamkeeper_storage::disk::{
    Disk, DiskFile, FileLock, OpenMode, RealDisk, Stream, WRITEBACK_BYTES, private, shell_path, sync_all,
};
use streamkeeper_storage::store::entry_names;

use super::manifest::{
    FileKind, MANIFESTS_DIR, MARKER, MARKER_TEXT, Manifest, STATES_DIR, StoredFile, creator_of, manifest_path,
};
use super::{BackupError, Progress};

/// The name of a manifest while it is written.
const UNFINISHED_MANIFEST: &str = "unfinished";

/// An open backup directory.
pub struct BackupDir {
    pub(super) disk: Arc<dyn Disk>,
    path: PathBuf,
    _lock: Option<FileLock>,
}

impl BackupDir {
    /// Whether `path` is a backup directory, even one that has lost its marker.
    pub fn exists(path: &Path) -> bool {
        path.join(MARKER).is_file() || [MANIFESTS_DIR, STATES_DIR].iter().all(|dir| path.join(dir).is_dir())
    }

    /// Fails unless `path` is a backup directory, is empty or does not exist.
    fn check_destination(path: &Path) -> Result<(), BackupError> {
        if Self::exists(path) {
            return Ok(());
        }
        let names = entry_names(path)?.unwrap_or_default();
        if names.is_empty() {
            return Ok(());
        }
        let path = path.display();
        Err(BackupError::Rejected(format!(
            "{path} is not empty and is not a backup directory; use an empty or new directory"
        )))
    }

    /// Opens a directory for adding a backup, and creates it if necessary.
    pub fn create(path: &Path) -> Result<Self, BackupError> {
        Self::check_destination(path)?;
        let marker = path.join(MARKER);
        private::create_dir_all(path).map_err(BackupError::io("create", path))?;
        let open = private::options().read(true).write(true).create(true).truncate(false).open(&marker);
        let mut file = open.map_err(BackupError::io("write", &marker))?;
        check_lock(&file.try_lock(), path)?;
        write_marker(&mut file).map_err(BackupError::io("write", &marker))?;
        Ok(Self {
            disk: Arc::new(RealDisk::with_supported_syncs()),
            path: path.to_owned(),
            _lock: Some(FileLock::new(file)),
        })
    }

    /// Opens a directory for reading, which may be on a read-only mount.
    pub fn open(path: &Path) -> Result<Self, BackupError> {
        let marker = path.join(MARKER);
        let lock = match File::open(&marker) {
            Ok(file) => {
                check_lock(&file.try_lock_shared(), path)?;
                Some(FileLock::new(file))
            }
            Err(error) if !matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
                return Err(BackupError::io("open", &marker)(error));
            }
            Err(_) if Self::exists(path) => None,
            Err(_) => {
                let path = path.display();
                return Err(BackupError::Rejected(format!(
                    "{path} is not a backup directory; specify the directory that `streamkeeper backup` wrote"
                )));
            }
        };
        Ok(Self { disk: Arc::new(RealDisk::with_supported_syncs()), path: path.to_owned(), _lock: lock })
    }

    #[cfg(test)]
    pub(super) fn on_disk(disk: Arc<dyn Disk>, path: &Path) -> Self {
        Self { disk, path: path.to_owned(), _lock: None }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The numbers of the complete backups, oldest first.
    pub fn numbers(&self) -> Result<Vec<u64>, BackupError> {
        Ok(Vec::from_iter(self.numbers_in(MANIFESTS_DIR)?))
    }

    /// The numbers of the backups that have a KV store but no manifest.
    pub(super) fn discarded_numbers(&self) -> Result<BTreeSet<u64>, BackupError> {
        Ok(&self.numbers_in(STATES_DIR)? - &self.numbers_in(MANIFESTS_DIR)?)
    }

    fn numbers_in(&self, dir: &str) -> Result<BTreeSet<u64>, BackupError> {
        Ok(self
            .list(dir)?
            .iter()
            .filter(|path| FileKind::of(path).is_some())
            .filter_map(|path| creator_of(path))
            .collect())
    }

    /// Warns about each backup without a manifest, in case the manifest was lost rather than deleted on purpose.
    pub fn warn_of_discarded(&self, progress: &mut dyn Progress) -> Result<(), BackupError> {
        for number in self.discarded_numbers()? {
            progress.warn(&format!(
                "backup {number} has no manifest, so it is incomplete or discarded, and the next backup deletes it"
            ));
        }
        Ok(())
    }

    pub fn manifest(&self, number: u64) -> Result<Manifest, BackupError> {
        let name = manifest_path(number);
        let path = self.path.join(&name);
        let input = self.read(&name).map_err(BackupError::io("open", &path))?;
        let mut manifest = Manifest::decode(input).map_err(|reason| {
            let path = path.display();
            BackupError::Rejected(format!(
                "{path} {reason}; backup {number} cannot be restored, and deleting this file discards it"
            ))
        })?;
        manifest.number = number;
        Ok(manifest)
    }

    /// Returns the manifest of backup `number`, or of the newest backup if `number` is `None`. Fails if this version
    /// cannot restore the backup.
    pub fn select(&self, number: Option<u64>, progress: &mut dyn Progress) -> Result<Manifest, BackupError> {
        self.warn_of_discarded(progress)?;
        let numbers = self.numbers()?;
        let shown = self.path.display();
        let Some(newest) = numbers.last() else {
            return Err(BackupError::Rejected(format!("{shown} has no complete backup")));
        };

        let number = number.unwrap_or(*newest);
        if !numbers.contains(&number) {
            return Err(BackupError::Rejected(format!(
                "{shown} has no backup {number}; run `streamkeeper backup --list {}`",
                shell_path(self.path())
            )));
        }

        let manifest = self.manifest(number)?;
        super::manifest::check_restorable(&manifest.origin)?;
        Ok(manifest)
    }

    /// Opens the file at the relative path `name`.
    pub(super) fn read(&self, name: &str) -> io::Result<impl Read + use<>> {
        self.disk.open(&self.path.join(name), OpenMode::Read).map(Stream::new)
    }

    /// Whether a file exists and is long enough.
    pub(super) fn is_present(&self, file: &StoredFile) -> bool {
        self.file_len(&file.path) >= Some(file.bytes)
    }

    pub(super) fn file_len(&self, name: &str) -> Option<u64> {
        self.disk.open(&self.path.join(name), OpenMode::Read).and_then(|file| file.len()).ok()
    }

    /// Opens a file for writing, and creates it if necessary. A new file is durable only after
    /// [`BackupDir::sync_parents`].
    pub(super) fn write(&self, name: &str) -> Result<FileWriter, BackupError> {
        let path = self.path.join(name);
        let file = self.open_or_create(&path).map_err(BackupError::io("write", &path))?;
        Ok(FileWriter { file, path })
    }

    fn open_or_create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        match self.disk.open(path, OpenMode::ReadWrite) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                if let Some(dir) = path.parent() {
                    self.disk.create_dir_all(dir)?;
                }
                self.disk.open(path, OpenMode::CreateNew)
            }
            opened => opened,
        }
    }

    /// Writes the manifest atomically and durably, which completes the backup.
    pub(super) fn commit(&self, manifest: &Manifest) -> Result<(), BackupError> {
        let name = manifest_path(manifest.number);
        let unfinished = format!("{MANIFESTS_DIR}/{UNFINISHED_MANIFEST}");
        let file = self.write(&unfinished)?;
        file.truncate(0)?;
        file.write_at(&manifest.encode(), 0)?;
        file.sync()?;
        drop(file);

        let from = self.path.join(&unfinished);
        let to = self.path.join(&name);
        self.disk.rename(&from, &to).map_err(BackupError::io("write", &to))?;
        self.sync_parents([name.as_str()])?;

        // Sync the parent too, because the backup directory itself may be new. Ignore errors, because the user may
        // lack permission to read the parent.
        if let Ok(path) = std::path::absolute(&self.path)
            && let Some(parent) = path.parent()
        {
            let _ = self.disk.sync_dir(parent);
        }
        Ok(())
    }

    /// The relative paths of the entries in the subdirectory `dir`, if it exists.
    pub(super) fn list(&self, dir: &str) -> Result<Vec<String>, BackupError> {
        let path = self.path.join(dir);
        match self.disk.list(&path) {
            Ok(entries) => Ok(entries.into_iter().map(|entry| format!("{dir}/{}", entry.name)).collect()),
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
                Ok(Vec::new())
            }
            Err(error) => Err(BackupError::io("list", &path)(error)),
        }
    }

    pub(super) fn remove(&self, name: &str) -> Result<(), BackupError> {
        let path = self.path.join(name);
        self.disk.remove_file(&path).map_err(BackupError::io("remove", &path))
    }

    /// Syncs the directories above these relative paths, up to the backup directory.
    pub(super) fn sync_parents<'a>(&self, names: impl IntoIterator<Item = &'a str>) -> Result<(), BackupError> {
        let dirs: BTreeSet<&Path> = names.into_iter().flat_map(|name| Path::new(name).ancestors().skip(1)).collect();
        sync_all(&*self.disk, &dirs.into_iter().rev().collect::<Vec<_>>(), |dir| {
            let path: PathBuf = self.path.components().chain(dir.components()).collect();
            self.disk.sync_dir(&path).map_err(BackupError::io("sync", &path))
        })
    }
}

/// How many written files stay open until they are synced together.
pub(super) const UNSYNCED_FILES_MAX: usize = 32;

/// A file in a backup directory that is open for writing.
pub(super) struct FileWriter {
    file: Arc<dyn DiskFile>,
    path: PathBuf,
}

impl FileWriter {
    pub(super) fn truncate(&self, bytes: u64) -> Result<(), BackupError> {
        self.file.set_len(bytes).map_err(BackupError::io("write", &self.path))
    }

    /// Writes in small pieces and starts write-back after each. If the backup shares a disk with the broker, a large
    /// backlog would delay the journal's fsyncs.
    pub(super) fn write_at(&self, bytes: &[u8], mut position: u64) -> Result<(), BackupError> {
        for piece in bytes.chunks(usize::try_from(WRITEBACK_BYTES).unwrap_or(usize::MAX)) {
            self.file.write_all_at(piece, position).map_err(BackupError::io("write", &self.path))?;
            self.file.begin_writeback(position, piece.len() as u64);
            position += piece.len() as u64;
        }
        Ok(())
    }

    pub(super) fn sync(&self) -> Result<(), BackupError> {
        self.file.sync_data().map_err(BackupError::io("sync", &self.path))
    }
}

/// Writes the marker's text. An intact marker is not rewritten, because the disk may be full.
fn write_marker(file: &mut File) -> io::Result<()> {
    let mut text = [0; MARKER_TEXT.len()];
    if file.read_exact(&mut text).is_ok() && text == MARKER_TEXT.as_bytes() {
        return Ok(());
    }
    streamkeeper_platform::fs::write_all_at(file, MARKER_TEXT.as_bytes(), 0)?;
    streamkeeper_platform::fs::sync_as_supported(file)
}

/// Fails if another process holds the lock. Other errors are ignored, so that a file system without locks works.
fn check_lock(result: &Result<(), TryLockError>, path: &Path) -> Result<(), BackupError> {
    if let Err(TryLockError::WouldBlock) = result {
        let path = path.display();
        return Err(BackupError::Rejected(format!(
            "{path} is in use by another backup, restore, verify or repair; wait until it has finished"
        )));
    }
    Ok(())
}
