//! A backup directory, which holds numbered backups of one broker. The backups share their segment files.

use std::collections::BTreeSet;
use std::fs::{File, TryLockError};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::manifest::{
    FileKind, LOGS_DIR, MANIFESTS_DIR, MARKER, MARKER_TEXT, Manifest, STATES_DIR, StoredFile, manifest_path,
};
use super::source::{Listing, Source, Transfer};
use super::verify::check_files;
use super::{BackupError, Progress, Summary, plan};
use crate::storage::disk::{Disk, DiskFile, FileLock, OpenMode, RealDisk, Stream, WRITEBACK_BYTES, private};
use crate::storage::store::entry_names;

/// The name of a manifest while it is written.
const UNFINISHED_MANIFEST: &str = "unfinished";

/// A backup leaves this much space free, or an eighth of a smaller volume. That is more than a broker's default
/// minimum.
const FREE_BYTES_MIN: u64 = 512 << 20;

/// How to take a backup.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Options {
    /// The number of backups to keep, including the new one.
    pub(crate) keep: usize,
    /// Whether to copy everything instead of reusing the files of the previous backup.
    pub(crate) is_full: bool,
    /// Whether to read all files back before the backup counts as complete.
    pub(crate) verifies: bool,
}

/// An open backup directory.
pub(crate) struct BackupDir {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    _lock: Option<FileLock>,
}

impl BackupDir {
    /// Whether `path` is a backup directory, even one that has lost its marker.
    pub(crate) fn exists(path: &Path) -> bool {
        path.join(MARKER).is_file() || [MANIFESTS_DIR, STATES_DIR].iter().all(|dir| path.join(dir).is_dir())
    }

    /// Fails unless `path` is a backup directory, is empty or does not exist.
    pub(crate) fn check_destination(path: &Path) -> Result<(), BackupError> {
        if Self::exists(path) || entry_names(path)?.is_none_or(|names| names.is_empty()) {
            return Ok(());
        }
        let path = path.display();
        Err(BackupError::Rejected(format!(
            "{path} is not empty and is not a backup directory; use an empty or new directory"
        )))
    }

    /// Opens a directory for adding a backup, and creates it if necessary.
    pub(crate) fn create(path: &Path) -> Result<Self, BackupError> {
        Self::check_destination(path)?;
        let marker = path.join(MARKER);
        private::create_dir_all(path).map_err(BackupError::io("create", path))?;
        let open = private::options().write(true).create(true).truncate(false).open(&marker);
        let mut file = open.map_err(BackupError::io("write", &marker))?;
        check_lock(&file.try_lock(), path)?;
        file.write_all(MARKER_TEXT.as_bytes())
            .and_then(|()| file.sync_all())
            .map_err(BackupError::io("write", &marker))?;
        Ok(Self { disk: Arc::new(RealDisk::new()), path: path.to_owned(), _lock: Some(FileLock::new(file)) })
    }

    /// Opens a directory for reading, which may be on a read-only mount.
    pub(crate) fn open(path: &Path) -> Result<Self, BackupError> {
        let marker = path.join(MARKER);
        let lock = match File::open(&marker) {
            Ok(file) => check_lock(&file.try_lock_shared(), path).map(|()| Some(FileLock::new(file)))?,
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
        Ok(Self { disk: Arc::new(RealDisk::new()), path: path.to_owned(), _lock: lock })
    }

    #[cfg(test)]
    pub(super) fn on_disk(disk: Arc<dyn Disk>, path: &Path) -> Self {
        Self { disk, path: path.to_owned(), _lock: None }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// The numbers of the complete backups, oldest first.
    pub(crate) fn numbers(&self) -> Result<Vec<u64>, BackupError> {
        let numbers = self.list(MANIFESTS_DIR)?.into_iter().filter_map(|path| match FileKind::of(&path) {
            Some(FileKind::Manifest(number)) => Some(number),
            _ => None,
        });
        Ok(numbers.collect::<BTreeSet<_>>().into_iter().collect())
    }

    pub(crate) fn manifest(&self, number: u64) -> Result<Manifest, BackupError> {
        let name = manifest_path(number);
        let path = self.path.join(&name);
        let decoded = Manifest::decode(io::BufReader::new(self.read(&name).map_err(BackupError::io("open", &path))?));
        let mut manifest = decoded.map_err(|reason| {
            BackupError::Rejected(format!("{} {reason}; to discard backup {number}, delete this file", path.display()))
        })?;
        manifest.number = number;
        Ok(manifest)
    }

    /// Opens the file at the relative path `name`.
    pub(super) fn read(&self, name: &str) -> io::Result<impl Read + use<>> {
        self.disk.open(&self.path.join(name), OpenMode::Read).map(Stream::new)
    }

    /// Adds a backup, and then removes the oldest ones. The existing backups stay intact if this fails or is
    /// interrupted.
    pub(crate) fn add(
        &self,
        listing: &Listing,
        source: &mut dyn Source,
        options: Options,
        progress: &mut dyn Progress,
    ) -> Result<Summary, BackupError> {
        let mut numbers = self.numbers()?;
        let previous = numbers.last().map(|number| self.manifest(*number)).transpose()?;
        let number = numbers.last().map_or(1, |last| last.saturating_add(1));
        if let Some(reason) = previous.as_ref().and_then(|previous| plan::conflict(listing, previous)) {
            return Err(BackupError::Rejected(format!(
                "{} has the backups of another broker: {reason}; use another directory, or restore a backup first if \
                 the broker has lost its data",
                self.path.display()
            )));
        }
        let mut transfers = plan::full(listing, number, &self.remove_unused_files(&numbers)?)?;
        if let Some(previous) = previous.filter(|_| !options.is_full) {
            plan::reuse(&mut transfers, (listing, &previous), &|file| self.is_present(file), source, progress)?;
        }
        let copied_bytes = plan::missing_bytes(&transfers);
        self.check_space(copied_bytes)?;
        progress.begin("copying", Some(copied_bytes));
        let copied = self.copy(transfers, source, progress).and_then(|files| {
            let manifest = Manifest::new(number, listing.origin.clone(), files);
            let problems = if options.verifies {
                check_files(self, std::slice::from_ref(&manifest), progress)
            } else {
                Vec::new()
            };
            match problems.first() {
                Some(problem) => Err(BackupError::Rejected(format!("{problem}; take a backup with --full"))),
                None => Ok(manifest),
            }
        });
        // Free the space of a failed backup now. If this fails too, the next backup does it.
        let manifest = copied.inspect_err(|_| drop(self.remove_unused_files(&numbers)))?;
        self.commit(&manifest)?;
        numbers.push(number);
        self.remove_oldest(numbers, options.keep)?;
        Ok(Summary { manifest, copied_bytes })
    }

    /// Fails if `bytes` would nearly fill the disk, which the broker may share.
    fn check_space(&self, bytes: u64) -> Result<(), BackupError> {
        // Some network file systems report no size.
        let Some(volume) = self.disk.volume(&self.path).ok().filter(|volume| volume.total_bytes > 0) else {
            return Ok(());
        };
        let needed = bytes.saturating_add(FREE_BYTES_MIN.min(volume.total_bytes / 8));
        if needed <= volume.usable_bytes {
            return Ok(());
        }
        let (path, needed, free) = (self.path.display(), needed.div_ceil(1 << 20), volume.usable_bytes >> 20);
        Err(BackupError::Rejected(format!(
            "the backup needs {needed} MiB in {path}, including a reserve, and {free} MiB are free; free up space, or \
             delete the oldest files in {path}/{MANIFESTS_DIR} to discard those backups"
        )))
    }

    fn is_present(&self, file: &StoredFile) -> bool {
        let opened = self.disk.open(&self.path.join(&file.path), OpenMode::Read);
        opened.and_then(|opened| opened.len()).is_ok_and(|len| len >= file.bytes)
    }

    /// Runs the transfers and makes their files durable.
    fn copy(
        &self,
        transfers: Vec<Transfer>,
        source: &mut dyn Source,
        progress: &mut dyn Progress,
    ) -> Result<Vec<StoredFile>, BackupError> {
        let (mut files, mut changed_dirs) = (Vec::new(), BTreeSet::new());
        for transfer in transfers {
            let (path, is_new) = (self.path.join(&transfer.stored.path), transfer.stored.bytes == 0);
            if !is_new && transfer.missing_bytes() == 0 {
                files.push(transfer.stored);
                continue;
            }
            if let Some(dir) = path.parent().filter(|dir| is_new && changed_dirs.insert(dir.to_path_buf())) {
                self.disk.create_dir_all(dir).map_err(BackupError::io("create", dir))?;
            }
            let mode = if is_new { OpenMode::CreateNew } else { OpenMode::ReadWrite };
            let file = self.disk.open(&path, mode).map_err(BackupError::io("write", &path))?;
            // An interrupted backup may have appended to the file.
            file.set_len(transfer.stored.bytes).map_err(BackupError::io("write", &path))?;
            files.push(transfer.run(source, progress, |bytes, position| {
                write_steadily(&*file, bytes, position).map_err(BackupError::io("write", &path))
            })?);
            file.sync_data().map_err(BackupError::io("sync", &path))?;
        }
        changed_dirs.extend(changed_dirs.iter().filter_map(|dir| dir.parent().map(Path::to_owned)).collect::<Vec<_>>());
        changed_dirs.iter().try_for_each(|dir| self.sync_dir(dir))?;
        Ok(files)
    }

    /// Writes the manifest atomically and durably, which completes the backup.
    fn commit(&self, manifest: &Manifest) -> Result<(), BackupError> {
        let dir = self.path.join(MANIFESTS_DIR);
        let unfinished = dir.join(UNFINISHED_MANIFEST);
        let write = || {
            self.disk.create_dir_all(&dir)?;
            if self.disk.exists(&unfinished)? {
                self.disk.remove_file(&unfinished)?;
            }
            let file = self.disk.open(&unfinished, OpenMode::CreateNew)?;
            file.write_all_at(&manifest.encode(), 0)?;
            file.sync_data()?;
            self.disk.rename(&unfinished, &self.path.join(manifest_path(manifest.number)))
        };
        write().map_err(BackupError::io("write", &unfinished))?;
        self.sync_dir(&dir)?;
        self.sync_dir(&self.path)?;
        // The directory's own entry may be new. The user need not have permission to read its parent.
        let _ = std::path::absolute(&self.path).map(|path| path.parent().map(|parent| self.sync_dir(parent)));
        Ok(())
    }

    fn remove_oldest(&self, mut numbers: Vec<u64>, keep: usize) -> Result<(), BackupError> {
        for number in numbers.drain(..numbers.len().saturating_sub(keep)) {
            self.remove(&manifest_path(number))?;
        }
        self.remove_unused_files(&numbers).map(drop)
    }

    /// Removes the files that the backups with these numbers do not use. Returns the paths that they use.
    fn remove_unused_files(&self, numbers: &[u64]) -> Result<BTreeSet<String>, BackupError> {
        let mut used = BTreeSet::new();
        for number in numbers {
            used.extend(self.manifest(*number)?.files.into_iter().map(|file| file.path));
        }
        if !numbers.is_empty() {
            // A removed manifest must not reappear after a power loss, once its files are gone.
            self.sync_dir(&self.path.join(MANIFESTS_DIR))?;
        }
        for dir in self.list(LOGS_DIR)?.into_iter().chain([STATES_DIR.to_owned()]) {
            let files = self.list(&dir)?;
            let unused: Vec<_> =
                files.iter().filter(|file| FileKind::of(file).is_some() && !used.contains(*file)).collect();
            unused.iter().try_for_each(|file| self.remove(file))?;
            if !unused.is_empty() && unused.len() == files.len() {
                let path = self.path.join(dir);
                self.disk.remove_dir_all(&path).map_err(BackupError::io("remove", &path))?;
            }
        }
        Ok(used)
    }

    /// The relative paths of the entries in the subdirectory `dir`, if it exists.
    fn list(&self, dir: &str) -> Result<Vec<String>, BackupError> {
        let path = self.path.join(dir);
        match self.disk.list(&path) {
            Ok(entries) => Ok(entries.into_iter().map(|entry| format!("{dir}/{}", entry.name)).collect()),
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
                Ok(Vec::new())
            }
            Err(error) => Err(BackupError::io("list", &path)(error)),
        }
    }

    fn remove(&self, name: &str) -> Result<(), BackupError> {
        let path = self.path.join(name);
        self.disk.remove_file(&path).map_err(BackupError::io("remove", &path))
    }

    fn sync_dir(&self, dir: &Path) -> Result<(), BackupError> {
        match self.disk.sync_dir(dir) {
            // Some SMB and FUSE mounts cannot sync a directory.
            Err(error) if matches!(error.kind(), io::ErrorKind::InvalidInput | io::ErrorKind::Unsupported) => Ok(()),
            result => result.map_err(BackupError::io("sync", dir)),
        }
    }
}

/// Writes in small pieces and starts write-back after each. If the backup shares a disk with the broker, a large
/// backlog would delay the journal's fsyncs.
fn write_steadily(file: &dyn DiskFile, bytes: &[u8], mut position: u64) -> io::Result<()> {
    for piece in bytes.chunks(usize::try_from(WRITEBACK_BYTES).unwrap_or(usize::MAX)) {
        file.write_all_at(piece, position)?;
        file.begin_writeback(position, piece.len() as u64);
        position += piece.len() as u64;
    }
    Ok(())
}

/// Fails if another process holds the lock. A file system without locks is used without one.
fn check_lock(result: &Result<(), TryLockError>, path: &Path) -> Result<(), BackupError> {
    if let Err(TryLockError::WouldBlock) = result {
        let path = path.display();
        return Err(BackupError::Rejected(format!(
            "{path} is in use by another backup, restore or verify; wait until it has finished"
        )));
    }
    Ok(())
}
