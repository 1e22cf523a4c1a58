//! Backups of a running broker. `migrations/backups.md` specifies the format.
//!
//! The [`client`] takes, verifies and restores backups. The broker also uses [`access`] and [`listing`], so these two
//! do not depend on the client. The rest of the broker's side is in `runtime/backup/` and `http/backup.rs`.
//!
//! # Invariants
//!
//! - A manifest lists the KV store and then every segment, with the sizes that the broker has listed.
//! - A new backup only appends to the files of earlier backups, so their manifests stay valid.
//! - Rotation keeps the newest backup, and as many backups as were requested.
//! - A restore discards records only with `--give-up`.

mod access;
#[cfg(feature = "cli")]
mod client;
mod listing;

pub(crate) use access::LocalAccess;
#[cfg(feature = "cli")]
pub(crate) use client::{
    BackupDir, BackupError, CommittedBatch, CommittedRecords, Loss, Manifest, Options, Progress, RestoreOptions, Scrub,
    Source, StoredBackup, Summary, console, rejected, restore, verify, write_archive,
};
pub(crate) use listing::{CHECKSUM_BYTES_MAX, Listing, READ_BYTES_MAX, ROUTE, pieces};
