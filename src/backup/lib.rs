//! Backups of a running broker: takes them to a directory or a tar stream, verifies them, and restores a whole data
//! directory. [`undo`] restores one topic or group into a running broker, [`import`] copies a running Kafka, and
//! [`export`] copies a running broker to a cluster.
//! `migrations/backups.md` specifies the format. [`offline`] has the commands for a stopped broker's data directory.
//!
//! A backup consists of the exported KV store, the segment files and a [`Manifest`], which lists the files with their
//! checksums. The broker's side is `streamkeeper_node::backup`.
//!
//! # Invariants
//!
//! - The manifest is written last. A backup without one is incomplete, and is never restored.
//! - A manifest lists the KV store and then every segment, with the sizes that the broker has listed.
//! - The bytes of a finished backup never change. A new backup only appends to its files, or writes new ones.
//! - Rotation keeps as many backups as were requested, the newest intact one, and the last one of each history.
//! - A restore discards records only with `--give-up`.

#![allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]

mod add;
mod archive;
mod catalog;
pub mod console;
mod contents;
mod directory;
mod dump;
pub mod export;
mod finish;
mod history;
pub mod import;
mod lenient;
mod local;
mod manifest;
pub mod offline;
mod plan;
mod receiver;
mod records;
mod repair;
mod restore;
mod salvage;
mod scan;
mod scrub;
mod source;
mod stored;
#[cfg(test)]
mod tests;
pub mod undo;
mod verify;

use std::io;
use std::path::{Path, PathBuf};

pub use archive::write_archive;
pub use contents::StoredTopic;
pub use directory::BackupDir;
pub use local::read_local_access;
pub(crate) use manifest::Manifest;
pub(crate) use records::{CommittedBatch, CommittedRecords};
pub use repair::repair;
pub use restore::{RestoreOptions, restore};
pub(crate) use salvage::Loss;
pub use scrub::Scrub;
pub use source::Source;
pub use stored::StoredBackup;
pub use verify::verify;

use streamkeeper_log::LogError;
use streamkeeper_node::OpenError;
use streamkeeper_storage::disk::hint;
use streamkeeper_storage::store::StoreError;

/// An error taking, verifying or restoring a backup. The message tells the user what to do.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error("cannot {action} {}: {source}{}", path.display(), hint(source))]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    /// A data directory cannot be created or does not open.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The operation cannot be carried out, for the reason given in the message.
    #[error("{0}")]
    Rejected(String),
}

impl BackupError {
    pub fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { action, path: path.to_owned(), source }
    }

    /// Whether access was denied, which points to a mistake by the user rather than to corruption.
    fn is_permission_denied(&self) -> bool {
        matches!(self, Self::Io { source, .. } if source.kind() == io::ErrorKind::PermissionDenied)
    }
}

impl From<StoreError> for BackupError {
    fn from(error: StoreError) -> Self {
        Self::Open(error.into())
    }
}

impl From<LogError> for BackupError {
    fn from(error: LogError) -> Self {
        Self::Open(OpenError::other(error))
    }
}

/// Receives the progress of a long operation.
pub trait Progress {
    /// Starts a phase, such as "copying". `total_bytes` is `None` if it is not known.
    fn begin(&mut self, phase: &'static str, total_bytes: Option<u64>);
    /// Reports that `bytes` more have been processed. May sleep, to limit the rate.
    fn advance(&mut self, bytes: u64);
    /// Reports a problem that does not fail the operation.
    fn warn(&mut self, message: &str);
    /// Reports that a backup has been deleted. `manifest` is `None` if it was unreadable.
    fn deleted(&mut self, number: u64, manifest: Option<&Manifest>, reason: &str);
}

/// How to take a backup.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The number of backups to keep, including the new one. By default, the number that the directory remembers.
    pub keep: Option<usize>,
    /// Whether to copy everything instead of reusing the files of the previous backup.
    pub is_full: bool,
    /// Whether to read all files back before the backup counts as complete.
    pub verifies: bool,
}

/// A backup that has been taken.
#[derive(Debug)]
pub struct Summary {
    pub manifest: Manifest,
    /// The bytes that were not in an earlier backup.
    pub copied_bytes: u64,
    /// The number of corrupt files that were found, on the broker or in the earlier backups.
    pub corrupt_files: usize,
}

/// What a run of an import or an export has copied.
#[derive(Clone, Copy, Debug, Default, serde::Serialize)]
pub struct Copied {
    pub records: u64,
    pub bytes: u64,
}

pub fn rejected(reason: &impl ToString) -> BackupError {
    BackupError::Rejected(reason.to_string())
}
