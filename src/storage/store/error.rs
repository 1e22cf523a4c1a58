//! Errors of the data directory and the KV store. The messages tell the operator what to do.

use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};

use streamkeeper_base::stored::envelope::EnvelopeError;

use crate::disk::{hint, repair_command};

/// An error opening or using the data directory or the KV store. A rejected open leaves the data unchanged.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// A file system operation failed.
    #[error("cannot {action} {}: {source}{}", path.display(), hint(source))]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    /// Another process holds the lock.
    #[error("the data directory {} is in use by another process{holder}; stop it, or use another directory", path.display())]
    InUse { path: PathBuf, holder: String },
    /// The directory contains unrelated files.
    #[error(
        "{} is not a data directory: it has no FORMAT file and is not empty; use an empty or new directory{}",
        path.display(),
        missing_format_advice(path)
    )]
    NotADataDirectory { path: PathBuf },
    /// The directory is an Apache Kafka log directory.
    #[error(
        "{} contains Apache Kafka data, whose format this broker cannot read; use an empty or new directory (in \
         a container, a new volume), into which `streamkeeper import` can copy that Kafka while it runs",
        path.display()
    )]
    KafkaData { path: PathBuf },
    /// An import into the directory is running, or was interrupted.
    #[error("the import into {} has not finished; repeat `streamkeeper import`, which continues it", path.display())]
    UnfinishedImport { path: PathBuf },
    /// The target directory of a restore is not empty.
    #[error(
        "{} is not empty; use an empty or new directory",
        path.display()
    )]
    NotEmpty { path: PathBuf },
    /// The operation needs an existing data directory, and there is none at this path.
    #[error(
        "there is no data directory in {}; specify the directory that the broker was started with{}",
        path.display(),
        missing_format_advice(path)
    )]
    NoDataDirectory { path: PathBuf },
    /// The path exists but is not a directory.
    #[error("{} is not a directory; use an empty or new directory", path.display())]
    NotADirectory { path: PathBuf },
    /// The current user cannot write to the directory.
    #[error("the data directory {} is not writable: {source}; change its owner or permissions, or use another directory", path.display())]
    NotWritable { path: PathBuf, source: io::Error },
    /// There is not enough free disk space to open or build the KV store.
    #[error(
        "not enough disk space for the data directory {}: the KV store needs at least {needed_bytes} bytes and \
         {usable_bytes} are free. Free up disk space and try again",
        path.display()
    )]
    NoSpace { path: PathBuf, needed_bytes: u64, usable_bytes: u64 },
    /// The directory was written by a newer version, in a format that this version cannot read.
    #[error(
        "the data directory {} has format {format}, written by Streamkeeper {writer}; it needs a version that reads \
         format {oldest_reader}, and this one reads format {supported}. Start Streamkeeper {writer} or later",
        path.display()
    )]
    NewerFormat { path: PathBuf, format: u32, oldest_reader: u32, supported: u32, writer: String },
    /// The directory has a format that no release has written, and from which there is no migration.
    #[error(
        "the data directory {} has format {format}, written by a development build; the oldest supported format is \
         {oldest}. Nothing has been changed. Use an empty or new directory",
        path.display()
    )]
    UnsupportedFormat { path: PathBuf, format: u32, oldest: u32 },
    /// The directory needs a migration, which runs only at broker startup.
    #[error(
        "the data directory {} has format {format}, and this command reads format {supported}; start the broker \
         once to migrate the data",
        path.display()
    )]
    OlderFormat { path: PathBuf, format: u32, supported: u32 },
    /// The `FORMAT` file cannot be parsed.
    #[error("{} is corrupt: {reason}; to write it again from a backup, run {}", path.display(), repair_command(path.parent().unwrap_or(path)))]
    CorruptFormat { path: PathBuf, reason: &'static str },
    /// The KV store is corrupt. sled's recovery does not report a failed read, which can therefore look the same.
    #[error(
        "the KV store in {} is corrupt or was misread: {reason}. A startup rebuilds it if its second copy is intact. \
         If a startup repeats this error, restore the data directory from a backup",
        path.display()
    )]
    Corrupt { path: PathBuf, reason: String },
    /// The directory of the store's active copy is missing.
    #[error(
        "the KV store directory {} is missing, and there is no intact second copy. No data has been changed. Put it \
         back, or restore the data directory from a backup",
        path.display()
    )]
    MissingStore { path: PathBuf },
    /// A stored value cannot be decoded.
    #[error(transparent)]
    Envelope(#[from] EnvelopeError),
    /// An earlier failure has left the store in an unknown state.
    #[error("the KV store is unusable until the broker restarts: {cause}")]
    Poisoned { cause: String },
    /// The callback passed to `load` returned an error.
    #[error(transparent)]
    Visitor(Box<dyn Error + Send + Sync>),
}

/// The advice for a path without `FORMAT`, if it has data. An interrupted restore looks the same as a lost `FORMAT`.
fn missing_format_advice(path: &Path) -> String {
    if !["journal", "state", "logs"].iter().any(|name| path.join(name).is_dir()) {
        return String::new();
    }
    format!(
        ". If a restore into it was interrupted, restore again into an empty directory. If a broker has run in it, \
         run {}",
        repair_command(path)
    )
}

impl StoreError {
    /// Returns a `map_err` closure that adds the action and the path to an I/O error.
    pub fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { action, path: path.to_owned(), source }
    }
}
