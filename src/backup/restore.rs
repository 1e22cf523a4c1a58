//! Creates a data directory from a backup.
//!
//! The `FORMAT` file is written last, after everything else is durable and has been read back. A broker does not open a
//! directory without it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufReader, Read, Seek, Write};
use std::path::{Path, PathBuf};

use streamkeeper_base::config::Config;
use streamkeeper_base::stored::Key;
use streamkeeper_base::types::ClusterId;
use streamkeeper_log::partition_dir;
use streamkeeper_node::backup::last_backup;
use streamkeeper_runtime::kept_retention;
use streamkeeper_storage::disk::{Disk, RealDisk, Stream, private, shell_path, sync_all};
use streamkeeper_storage::store::{DataDir, SideFile, SledStore, StoreBuilder, exported_entries, retention_hold};

use super::archive::read_archive;
use super::contents::BackupContents;
use super::directory::{BackupDir, UNSYNCED_FILES_MAX};
use super::finish::finish_restore;
use super::manifest::{FileKind, Manifest, StoredFile};
use super::receiver::{FileSink, Receiver, read_file};
use super::salvage::{Loss, salvage};
use super::stored::StoredBackup;
use super::{BackupError, Progress};

const GIVE_UP_ADVICE: &str = "pass --give-up to restore everything except the unreadable records";

/// A backup that has been restored.
pub struct Restored {
    pub manifest: Manifest,
    /// The number of transactions that were open in the backup.
    pub aborted_transactions: usize,
    /// The records that were given up.
    pub losses: Vec<Loss>,
    /// The retention settings of the backup's broker that keep more than the defaults.
    pub retention: BTreeMap<String, String>,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct RestoreOptions {
    /// Selects a backup of a backup directory, by default the newest.
    pub number: Option<u64>,
    /// Whether to discard unreadable records instead of failing.
    pub gives_up: bool,
}

/// Restores a backup into a directory that is empty or does not exist. After an error, the directory is as it was before.
pub fn restore(
    backup: StoredBackup,
    options: RestoreOptions,
    path: &Path,
    progress: &mut dyn Progress,
) -> Result<Restored, BackupError> {
    if DataDir::exists(path) {
        let path = path.display();
        return Err(BackupError::Rejected(format!(
            "{path} is a data directory; stop its broker and move it aside, or use another directory"
        )));
    }

    let existed = path.exists();
    let mut dir = DataDir::begin(path, ClusterId::from(""))?;
    let result = fill(&mut dir, backup, options, progress);
    if result.is_err() {
        dir.discard();
        // On Windows, the open lock file would keep the directory from being removed.
        drop(dir);
        if !existed {
            let _ = fs::remove_dir(path);
        }
    }
    result
}

/// Writes the files of the new data directory, `FORMAT` last.
fn fill(
    dir: &mut DataDir,
    backup: StoredBackup,
    options: RestoreOptions,
    progress: &mut dyn Progress,
) -> Result<Restored, BackupError> {
    let state = tempfile::tempfile_in(dir.path()).map_err(BackupError::io("create a file in", dir.path()))?;
    let mut files = RestoredFiles { logs_dir: dir.logs_dir(), state, dirs: BTreeSet::new(), unsynced: Vec::new() };
    let manifest = match backup {
        StoredBackup::Directory(backups) => read_directory(&backups, options, &mut files, progress)?,
        StoredBackup::Archive { .. } if options.number.is_some() => {
            return Err(BackupError::Rejected(
                "--number does not apply to an archive, which has one backup".to_owned(),
            ));
        }
        StoredBackup::Archive { input, name } => {
            progress.begin("restoring", None);
            let (manifest, mut corrupt) = read_archive(input, &name, &mut files, progress)?;
            corrupt.extend(manifest.corrupt.iter().cloned());
            if !options.gives_up
                && let Some(path) = corrupt.first()
            {
                return Err(BackupError::Rejected(format!(
                    "{path} in {name} is corrupt; {GIVE_UP_ADVICE}, or use another backup"
                )));
            }
            manifest
        }
    };

    super::manifest::check_restorable(&manifest.origin)?;
    dir.set_cluster_id(manifest.origin.cluster_id.clone());
    progress.begin("checking", None);
    // Only a salvage needs the topics.
    let mut contents = options.gives_up.then(BackupContents::default);
    let store = files.finish(dir, &manifest, contents.as_mut())?;
    let losses = match contents {
        Some(contents) => salvage(&dir.logs_dir(), &contents, &manifest)?,
        None => Vec::new(),
    };

    let aborted_transactions = finish_restore(dir, store)?;
    retention_hold::create(&RealDisk::new(), dir.path())?;
    let retention = Config::default().shortened_retention(&manifest.origin.retention);
    kept_retention::write(&RealDisk::new(), dir.path(), &retention)?;
    if let Some(options) = &manifest.origin.initial_options {
        SideFile::INITIAL_OPTIONS.write(&RealDisk::new(), dir.path(), options.as_bytes())?;
    }
    // Record the time of the backup, so that the backup alert fires if the restored broker is never backed up.
    let _ = last_backup::write(&RealDisk::new(), dir.path(), manifest.origin.time_ms);
    dir.finish()?;
    Ok(Restored { manifest, aborted_transactions, losses, retention })
}

/// Passes the files of a backup to `receiver`. Returns its manifest.
fn read_directory(
    backups: &BackupDir,
    RestoreOptions { number, gives_up }: RestoreOptions,
    receiver: &mut dyn Receiver,
    progress: &mut dyn Progress,
) -> Result<Manifest, BackupError> {
    let manifest = backups.select(number, progress)?;
    let shown = shell_path(backups.path());
    let unusable = |path: &str, reason: &str| {
        BackupError::Rejected(format!(
            "{shown}/{path} {reason}; {GIVE_UP_ADVICE}, or run `streamkeeper verify {shown}` to find an intact backup \
             and select it with --number"
        ))
    };

    if !gives_up && let Some(path) = manifest.corrupt.first() {
        return Err(unusable(path, "was already corrupt on the broker"));
    }

    // The KV store is the first file, so the first iteration takes `state`.
    let mut state = Some(backups.read_state(&manifest, progress)?);
    progress.begin("restoring", Some(manifest.bytes()));
    for file in &manifest.files {
        let kind = FileKind::of(&file.path).expect("decoding the manifest has checked its paths");
        assert_eq!(state.is_some(), kind == FileKind::State, "the KV store is restored first, and once");
        let read_error = |error: io::Error| {
            if gives_up || error.kind() == io::ErrorKind::PermissionDenied {
                return BackupError::io("read", &backups.path().join(&file.path))(error);
            }
            unusable(&file.path, &format!("cannot be read: {error}"))
        };
        let input: Box<dyn Read> = match state.take() {
            Some(state) => Box::new(state),
            None if !gives_up => Box::new(backups.read(&file.path).map_err(read_error)?),
            None => match backups.open_leniently(&file.path).map_err(read_error)? {
                Some(opened) => Box::new(Stream::new(opened)),
                None => Box::new(io::empty()),
            },
        };
        let mut actual = StoredFile::empty(file.path.clone());
        let sink = receiver.begin_file(kind)?;
        read_file(&mut input.take(file.bytes), &mut actual, sink, progress, &read_error)?;
        if !actual.has_contents_of(file) && (!gives_up || kind == FileKind::State) {
            return Err(unusable(&file.path, "is corrupt"));
        }
    }
    Ok(manifest)
}

/// Writes the segments into the new data directory, and keeps the exported KV store until it has been verified.
struct RestoredFiles {
    logs_dir: PathBuf,
    state: File,
    /// The partition directories.
    dirs: BTreeSet<PathBuf>,
    unsynced: Vec<(File, PathBuf)>,
}

impl Receiver for RestoredFiles {
    fn begin_file(&mut self, kind: FileKind) -> Result<FileSink<'_>, BackupError> {
        let FileKind::Segment(segment) = kind else {
            let data_dir = self.logs_dir.parent().expect("the logs are in the data directory");
            return Ok(Box::new(|bytes| (&self.state).write_all(bytes).map_err(BackupError::io("write to", data_dir))));
        };
        let path = self.logs_dir.join(segment.relative_path());
        self.create_dir(partition_dir(&self.logs_dir, segment.partition()))?;
        if self.unsynced.len() == UNSYNCED_FILES_MAX {
            self.sync_files()?;
        }
        self.unsynced.push((private::create_file(&path).map_err(BackupError::io("create", &path))?, path));
        let (file, path) = self.unsynced.last_mut().expect("a file has been added");
        Ok(Box::new(|bytes| file.write_all(bytes).map_err(BackupError::io("write", path))))
    }
}

impl RestoredFiles {
    fn sync_files(&mut self) -> Result<(), BackupError> {
        let files = std::mem::take(&mut self.unsynced);
        sync_all(&RealDisk::new(), &files, |(file, path)| file.sync_data().map_err(BackupError::io("write", path)))
    }

    fn create_dir(&mut self, dir: PathBuf) -> Result<(), BackupError> {
        private::create_dir_all(&dir).map_err(BackupError::io("create", &dir))?;
        self.dirs.insert(dir);
        Ok(())
    }

    /// Builds the KV store, and syncs the segments. If `contents` is given, loads the topics into it.
    fn finish(
        mut self,
        dir: &DataDir,
        manifest: &Manifest,
        mut contents: Option<&mut BackupContents>,
    ) -> Result<SledStore, BackupError> {
        let read_error = |error| BackupError::io("read", Path::new("the backup's KV store"))(error);
        let mut state = self.state.try_clone().map_err(read_error)?;
        state.rewind().map_err(read_error)?;
        let mut store = StoreBuilder::begin(dir)?;
        for entry in exported_entries(BufReader::new(state)) {
            let (key, value) = entry.map_err(read_error)?;
            // A partition has a directory even if all its records have been deleted.
            if let Ok(Key::LogEndOffset(partition)) = Key::decode(&key) {
                self.create_dir(partition_dir(&self.logs_dir, partition))?;
            }
            if let Some(contents) = &mut contents {
                contents.load(&key, &value, &|_, _| false)?;
            }
            store.put(key, value)?;
        }

        self.sync_files()?;
        let disk = RealDisk::new();
        sync_all(&disk, &Vec::from_iter(&self.dirs), |dir| disk.sync_dir(dir).map_err(BackupError::io("sync", dir)))?;
        Ok(store.finish(manifest.origin.lsn)?)
    }
}
