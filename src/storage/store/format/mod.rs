//! The data directory: its `FORMAT` file (format version, writer version, cluster id) and its process lock.
//!
//! `FORMAT` is a short checksummed text file, written atomically through a temporary file and a rename. `LOCK` stays
//! locked for the life of the process. The process id in it is used only in error messages. A rejected open leaves the
//! data unchanged.

#[cfg(test)]
mod tests;

use std::fs::{self, File, TryLockError};
use std::io::{self, Read, Seek, Write};
use std::path::{Path, PathBuf};
use streamkeeper_base::types::ClusterId;

use super::files::sync_dir;
use super::migrate::{self, FORMAT, OLDEST_FORMAT, OLDEST_READER};
use super::{SideFile, StoreError, clear};
use crate::disk::{Disk, FileLock, RealDisk, private};

pub(super) const LOCK_FILE: &str = "LOCK";
/// An upper bound on the size of a valid `FORMAT` file.
const MAX_FORMAT_BYTES: u64 = 4096;

/// Entries that file systems, storage appliances, file managers and Git create in a directory that its user considers
/// empty.
const IGNORED_ENTRIES: &[&str] = &[
    "#recycle",
    "#snapshot",
    "$RECYCLE.BIN",
    ".DS_Store",
    ".Spotlight-V100",
    ".Trashes",
    ".fseventsd",
    ".gitignore",
    ".gitkeep",
    ".keep",
    ".snapshot",
    ".snapshots",
    ".zfs",
    "@eaDir",
    "System Volume Information",
    "Thumbs.db",
    "desktop.ini",
    "lost+found",
];
/// Apache Kafka writes this file into each of its log directories.
const KAFKA_META_FILE: &str = "meta.properties";

const TITLE: &str = "streamkeeper data directory\n";
const CRC_LINE: &str = "crc32c=";

/// A data directory that is open and locked.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    cluster_id: ClusterId,
    is_new: bool,
    _lock: FileLock,
}

/// The contents of the `FORMAT` file.
#[derive(Debug, PartialEq, Eq)]
struct Format {
    version: u32,
    /// The lowest format version that a build must support to open the directory.
    oldest_reader: u32,
    /// The Streamkeeper version that wrote the file.
    writer: String,
    cluster_id: ClusterId,
}

impl DataDir {
    #[cfg(any(test, feature = "test-support"))]
    pub fn open(path: &Path, new_cluster_id: impl FnOnce() -> ClusterId) -> Result<Self, StoreError> {
        Self::open_with(&RealDisk::new(), path, new_cluster_id)
    }

    /// Opens and locks a data directory. If the directory is empty or does not exist, it is initialized with a new
    /// cluster id. The new `FORMAT` file is written through `disk`, which decides whether it is synced.
    pub fn open_with(
        disk: &dyn Disk,
        path: &Path,
        new_cluster_id: impl FnOnce() -> ClusterId,
    ) -> Result<Self, StoreError> {
        let exists = check_path(path)?;
        if let Some(format) = Format::read(path)? {
            format.check_readable(path)?;
        }

        if !exists {
            create_dirs(path)?;
        }
        let lock = lock(path)?;

        // Read `FORMAT` again under the lock, because another process may have been initializing the directory.
        let existing_format = Format::read(path)?;
        let is_new = existing_format.is_none();
        if is_new {
            private::restrict(path);
        }

        let format = match existing_format {
            Some(format) => format,
            None => Format::new(new_cluster_id()).write(disk, path)?,
        };

        format.check_readable(path)?;
        clear::recover(path)?;
        let dir = Self { path: path.to_owned(), cluster_id: format.cluster_id.clone(), is_new, _lock: lock };
        dir.check_subdirs_writable()?;
        dir.migrate(format)?;
        dir.forget_backup_of_lost_data(disk)?;
        Ok(dir)
    }

    /// Whether the directory has been backed up, but has no KV store, journal or logs.
    pub fn has_been_emptied(&self) -> Result<bool, StoreError> {
        if !SideFile::LAST_BACKUP.exists(&self.path) {
            return Ok(false);
        }
        for dir in [self.store_dir(), self.journal_dir(), self.logs_dir()] {
            if entry_names(&dir)?.is_some_and(|names| !names.is_empty()) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Sets `LAST_BACKUP` to 0 if all data is gone. `backup` takes its time as proof that the broker continues the history
    /// of its backups, and would replace them with backups of the emptied broker. The file keeps the backup alerts on.
    fn forget_backup_of_lost_data(&self, disk: &dyn Disk) -> Result<(), StoreError> {
        if !self.has_been_emptied()? {
            return Ok(());
        }
        tracing::warn!(dir = %self.path.display(), "the data directory has no data; if it had any, restore a backup");
        SideFile::LAST_BACKUP.write(disk, &self.path, b"0\n")
    }

    /// Checks that the subdirectories are writable. Without this check at startup, the broker would stop later, at the
    /// first write that creates a file.
    fn check_subdirs_writable(&self) -> Result<(), StoreError> {
        for dir in [self.journal_dir(), self.store_dir(), self.second_copy_dir(), self.logs_dir()] {
            match streamkeeper_platform::permissions::check_writable(&dir) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(write_error("access", &dir)(error));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Migrates the data to the current format.
    fn migrate(&self, mut format: Format) -> Result<(), StoreError> {
        for migration in migrate::MIGRATIONS {
            if migration.format > format.version {
                tracing::info!(dir = %self.path.display(), from = format.version, to = migration.format, "migrating the data directory");
                (migration.up)(&self.path)?;
                let next = Format { version: migration.format, ..Format::new(self.cluster_id.clone()) };
                format = next.write(&RealDisk::new(), &self.path)?;
                migrate::after_write();
            }
            (migration.clean_up)(&self.path)?;
        }
        Ok(())
    }

    /// Locks an existing data directory without initializing or migrating it. Writes nothing except the process id in
    /// `LOCK`.
    pub fn open_existing(path: &Path) -> Result<Self, StoreError> {
        // `None` if `path` is not a data directory.
        let existing_format = match check_path(path) {
            Err(StoreError::NotADirectory { .. } | StoreError::NotADataDirectory { .. }) => None,
            Err(error) => return Err(error),
            Ok(_) => Format::read(path)?,
        };

        let Some(format) = existing_format else { return Err(StoreError::NoDataDirectory { path: path.to_owned() }) };
        format.check_readable(path)?;
        if format.version < FORMAT {
            return Err(StoreError::OlderFormat { path: path.to_owned(), format: format.version, supported: FORMAT });
        }

        let lock = match lock(path) {
            Err(StoreError::NotWritable { .. }) => lock_read_only(path)?,
            lock => lock?,
        };
        Ok(Self { path: path.to_owned(), cluster_id: format.cluster_id, is_new: false, _lock: lock })
    }

    /// Creates and locks a directory, which does not become a valid data directory until [`DataDir::finish`] is called.
    pub fn begin(path: &Path, cluster_id: ClusterId) -> Result<Self, StoreError> {
        let check_unused = || match entry_names(path)? {
            Some(names) if !is_unused(&names) => Err(StoreError::NotEmpty { path: path.to_owned() }),
            _ => Ok(()),
        };
        check_unused()?;
        create_dirs(path)?;
        private::restrict(path);
        let lock = lock(path)?;
        // Another process may have filled the directory meanwhile.
        check_unused()?;
        Ok(Self { path: path.to_owned(), cluster_id, is_new: true, _lock: lock })
    }

    /// Locks a directory whose `FORMAT` is corrupt or missing. [`DataDir::finish`] writes that file again.
    pub fn open_without_format(path: &Path, cluster_id: ClusterId) -> Result<Self, StoreError> {
        Ok(Self { path: path.to_owned(), cluster_id, is_new: false, _lock: lock(path)? })
    }

    /// Changes the cluster id that [`DataDir::finish`] writes.
    pub fn set_cluster_id(&mut self, cluster_id: ClusterId) {
        self.cluster_id = cluster_id;
    }

    /// Removes the files of a directory that was begun but not finished.
    pub fn discard(&self) {
        // `FORMAT` goes first, because it would make the remains a valid directory.
        let others =
            [SideFile::RETENTION_HOLD, SideFile::KEPT_RETENTION, SideFile::INITIAL_OPTIONS, SideFile::LAST_BACKUP];
        for file in std::iter::once(SideFile::FORMAT).chain(others) {
            let _ = streamkeeper_platform::fs::remove_file(&file.path(&self.path));
            let _ = streamkeeper_platform::fs::remove_file(&file.new_path(&self.path));
        }
        for dir in [self.journal_dir(), self.store_dir(), self.second_copy_dir(), self.logs_dir()] {
            let _ = streamkeeper_platform::fs::remove_dir_all(&dir);
        }
        let _ = streamkeeper_platform::fs::remove_file(&self.path.join(LOCK_FILE));
    }

    /// Makes the directory invalid until [`DataDir::finish`], and removes its KV store and its journal.
    pub fn keep_only_logs(&self) -> Result<(), StoreError> {
        let format = SideFile::FORMAT.path(&self.path);
        clear::ignore_not_found(streamkeeper_platform::fs::remove_file(&format), &format)?;
        sync_dir(&self.path)?;
        let dirs = [self.journal_dir(), self.store_dir(), self.second_copy_dir()];
        dirs.iter().try_for_each(|dir| clear::ignore_not_found(streamkeeper_platform::fs::remove_dir_all(dir), dir))
    }

    /// Writes `FORMAT`, which makes the directory valid. All other contents must already be durable.
    pub fn finish(&self) -> Result<(), StoreError> {
        Format::new(self.cluster_id.clone()).write(&RealDisk::new(), &self.path)?;
        Ok(())
    }

    /// Whether `path` is a data directory.
    pub fn exists(path: &Path) -> bool {
        SideFile::FORMAT.path(path).is_file()
    }

    /// Whether `path` is a data directory that no running process has locked.
    pub fn is_abandoned(path: &Path) -> bool {
        // Accept only regular files, because opening a named pipe would block.
        if !path.join(LOCK_FILE).is_file() || !Self::exists(path) {
            return false;
        }
        let Ok(lock_file) = File::open(path.join(LOCK_FILE)) else { return false };
        let Some(_lock) = FileLock::try_acquire(lock_file) else { return false };
        matches!(Format::read(path), Ok(Some(_)))
    }

    /// The id of the cluster that the data belongs to.
    pub fn cluster_id(&self) -> &ClusterId {
        &self.cluster_id
    }

    /// Whether this open initialized the directory.
    pub fn is_new(&self) -> bool {
        self.is_new
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn journal_dir(&self) -> PathBuf {
        self.path.join("journal")
    }

    /// The directory of the KV store.
    pub fn store_dir(&self) -> PathBuf {
        self.path.join("state")
    }

    /// The directory of the KV store's second copy.
    pub fn second_copy_dir(&self) -> PathBuf {
        self.path.join("state-copy")
    }

    /// The directory of the partition logs.
    pub fn logs_dir(&self) -> PathBuf {
        self.path.join("logs")
    }
}

/// Lists the names in a directory, except [`IGNORED_ENTRIES`]. Returns `None` if the directory does not exist.
pub fn entry_names(path: &Path) -> Result<Option<Vec<String>>, StoreError> {
    match listed_names(path) {
        Ok(names) => Ok(Some(names)),
        // Systems return different errors if `path` or one of its ancestors is a file, so check for that directly.
        Err(error) if error.kind() == io::ErrorKind::NotADirectory || path.ancestors().any(Path::is_file) => {
            Err(StoreError::NotADirectory { path: path.to_owned() })
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(StoreError::io("list", path)(error)),
    }
}

fn listed_names(dir: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(dir)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let is_ignored = IGNORED_ENTRIES.contains(&name.as_str()) || name.starts_with(".Trash-");
        if !is_ignored {
            names.push(name);
        }
    }
    Ok(names)
}

/// Whether a directory has at most the files of a process that ended before it had stored anything.
fn is_unused(names: &[String]) -> bool {
    let unfinished = [SideFile::FORMAT.name, SideFile::IMPORT.name];
    let is_unfinished = |name: &str| name.strip_suffix(".new").is_some_and(|name| unfinished.contains(&name));
    names.iter().all(|name| name == LOCK_FILE || is_unfinished(name))
}

/// Returns whether the directory exists. Fails if `path` cannot be used as a data directory.
fn check_path(path: &Path) -> Result<bool, StoreError> {
    let Some(names) = entry_names(path)? else { return Ok(false) };
    let has = |expected: &str| names.iter().any(|name| name == expected);
    if has(SideFile::FORMAT.name) || is_unused(&names) {
        Ok(true)
    } else if has(SideFile::IMPORT.name) {
        Err(StoreError::UnfinishedImport { path: path.to_owned() })
    } else if has(KAFKA_META_FILE) {
        Err(StoreError::KafkaData { path: path.to_owned() })
    } else {
        Err(StoreError::NotADataDirectory { path: path.to_owned() })
    }
}

/// Creates a directory and its missing parents, and fsyncs the new directory entries.
fn create_dirs(path: &Path) -> Result<(), StoreError> {
    let absolute_path = std::path::absolute(path).map_err(StoreError::io("find", path))?;
    let missing: Vec<_> = absolute_path.ancestors().take_while(|dir| !dir.exists()).collect();
    private::create_dir_all(path).map_err(write_error("create", path))?;
    missing.into_iter().filter_map(Path::parent).try_for_each(sync_dir)
}

fn write_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> StoreError {
    move |source| match source.kind() {
        io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => {
            StoreError::NotWritable { path: path.to_owned(), source }
        }
        _ => StoreError::io(action, path)(source),
    }
}

fn lock(path: &Path) -> Result<FileLock, StoreError> {
    let lock_path = path.join(LOCK_FILE);
    let opened = streamkeeper_platform::fs::open(
        private::options().read(true).write(true).create(true).truncate(false),
        &lock_path,
    );
    let mut lock = opened.map_err(write_error("open the lock file in", path))?;
    match lock.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            // The holder's process id is optional in the message, because on Windows a locked file cannot be read.
            let mut text = String::new();
            let _ = lock.take(20).read_to_string(&mut text);
            let holder = match text.trim().parse::<u32>() {
                // A process in another container can have the same id.
                Ok(pid) if pid == std::process::id() => format!(" (pid {pid}), or by this one until it closes it"),
                Ok(pid) => format!(" (pid {pid})"),
                Err(_) => String::new(),
            };
            return Err(StoreError::InUse { path: path.to_owned(), holder });
        }
        Err(TryLockError::Error(source)) => return Err(StoreError::io("lock", &lock_path)(source)),
    }

    // Ignore errors: the process id is only for messages, and the broker must start on a full disk so that data can be
    // deleted.
    let _ = write_process_id(&mut lock);
    Ok(FileLock::new(lock))
}

fn write_process_id(lock: &mut File) -> io::Result<()> {
    lock.set_len(0)?;
    lock.rewind()?;
    writeln!(lock, "{}", std::process::id())
}

/// Takes the lock without write permission. If there is no `LOCK` file, no broker has run here, so this function locks
/// the directory itself instead.
fn lock_read_only(path: &Path) -> Result<FileLock, StoreError> {
    let lock_path = path.join(LOCK_FILE);
    let lock = match File::open(&lock_path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => File::open(path),
        lock => lock,
    };
    let lock = lock.map_err(StoreError::io("open", &lock_path))?;
    match lock.try_lock() {
        Ok(()) => Ok(FileLock::new(lock)),
        Err(TryLockError::WouldBlock) => Err(StoreError::InUse { path: path.to_owned(), holder: String::new() }),
        Err(TryLockError::Error(source)) => Err(StoreError::io("lock", &lock_path)(source)),
    }
}

impl Format {
    fn read(dir: &Path) -> Result<Option<Self>, StoreError> {
        let path = SideFile::FORMAT.path(dir);
        let file = match File::open(&path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(StoreError::io("open", &path)(error)),
        };
        let mut bytes = Vec::new();
        file.take(MAX_FORMAT_BYTES).read_to_end(&mut bytes).map_err(StoreError::io("read", &path))?;
        let format = Self::parse(&bytes);
        format.map(Some).map_err(|reason| StoreError::CorruptFormat { path, reason })
    }

    /// Parses the file. The checksum on the last line covers all preceding text. Unknown lines are ignored.
    fn parse(bytes: &[u8]) -> Result<Self, &'static str> {
        let text = std::str::from_utf8(bytes).map_err(|_| "it is not valid UTF-8")?;
        let body = text.strip_prefix(TITLE).ok_or("the title line is missing")?;
        let crc_start = text.rfind(CRC_LINE).ok_or("it has no checksum")?;
        let (checked, crc_line) = text.split_at_checked(crc_start).ok_or("it has no checksum")?;
        let crc = crc_line.strip_prefix(CRC_LINE).and_then(|crc| crc.strip_suffix('\n')).unwrap_or_default();
        if crc.len() != 8 || u32::from_str_radix(crc, 16) != Ok(crc32c::crc32c(checked.as_bytes())) {
            return Err("checksum mismatch");
        }

        let value = |name: &str| body.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
        let number = |name: &str| value(name).and_then(|text| text.parse::<u32>().ok());
        Ok(Self {
            version: number("format").ok_or("the format field is missing or invalid")?,
            oldest_reader: number("oldest_reader").ok_or("the oldest_reader field is missing or invalid")?,
            writer: value("writer").ok_or("the writer field is missing")?.to_owned(),
            cluster_id: ClusterId::from(value("cluster_id").ok_or("the cluster_id field is missing")?),
        })
    }

    fn text(&self) -> String {
        let Self { version, oldest_reader, writer, cluster_id } = self;
        let body = format!(
            "{TITLE}format={version}\noldest_reader={oldest_reader}\nwriter={writer}\ncluster_id={cluster_id}\n"
        );
        let crc = crc32c::crc32c(body.as_bytes());
        format!("{body}{CRC_LINE}{crc:08x}\n")
    }

    fn check_readable(&self, dir: &Path) -> Result<(), StoreError> {
        if self.version < OLDEST_FORMAT {
            let path = dir.to_owned();
            return Err(StoreError::UnsupportedFormat { path, format: self.version, oldest: OLDEST_FORMAT });
        }
        if migrate::is_readable(self.oldest_reader) {
            return Ok(());
        }

        Err(StoreError::NewerFormat {
            path: dir.to_owned(),
            format: self.version,
            oldest_reader: self.oldest_reader,
            supported: FORMAT,
            writer: self.writer.clone(),
        })
    }

    /// The format that this version writes.
    fn new(cluster_id: ClusterId) -> Self {
        let writer = env!("CARGO_PKG_VERSION").to_owned();
        Self { version: FORMAT, oldest_reader: OLDEST_READER, writer, cluster_id }
    }

    /// Atomically and durably replaces the `FORMAT` file.
    fn write(self, disk: &dyn Disk, dir: &Path) -> Result<Self, StoreError> {
        let written = SideFile::FORMAT.replace(disk, dir, self.text().as_bytes());
        written.map_err(write_error("write", &SideFile::FORMAT.new_path(dir)))?;
        disk.sync_dir(dir).map_err(StoreError::io("sync", dir))?;
        Ok(self)
    }
}
