//! Offline commands, which work on a data directory that no broker has open: `verify`, `inspect`, `dump`, `restore`,
//! `import`, `compact` and `repair`.
//!
//! Each command locks the directory while it runs. The read-only commands do not modify the data: sled opens a copy of
//! the KV store in the system's temporary directory.

mod compact;
mod give_up;
mod import;
mod inspect;
mod owner;
pub(crate) mod read_only;
mod repair;
mod restore;
#[cfg(test)]
mod tests;
mod verify;

use std::io::{self, Write};
use std::path::Path;

pub use compact::compact;
pub use give_up::give_up;
pub use import::{CopiedLog, Import, NewState};
pub use inspect::{InspectOptions, inspect};
pub use owner::OwnerKeeper;
pub use repair::{Repair, RepairSource};
pub use restore::restore;
pub use verify::verify;

use streamkeeper_log::LogError;
use streamkeeper_node::OpenError;
use streamkeeper_storage::store::StoreError;

use self::read_only::ReadOnlyDataDir;
use crate::dump::{DumpError, DumpItem, DumpTrailer};

/// An error from an offline command. The message tells the user what to do.
#[derive(Debug, thiserror::Error)]
pub enum OfflineError {
    /// The directory cannot be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The dump cannot be written or read.
    #[error(transparent)]
    Dump(#[from] DumpError),
    #[error(transparent)]
    Write(#[from] io::Error),
    /// The command cannot be carried out, for the reason given in the message.
    #[error("{0}")]
    Rejected(String),
}

impl From<StoreError> for OfflineError {
    fn from(error: StoreError) -> Self {
        Self::Open(error.into())
    }
}

impl From<LogError> for OfflineError {
    fn from(error: LogError) -> Self {
        Self::Open(OpenError::other(error))
    }
}

/// Writes the complete state as text, with the record batches if `include_batches` is set.
pub fn dump(dir: &Path, include_batches: bool, out: impl Write) -> Result<DumpTrailer, OfflineError> {
    let (_, trailer) = ReadOnlyDataDir::open(dir)?.dump(io::BufWriter::with_capacity(1 << 20, out), include_batches)?;
    Ok(trailer)
}

/// The size of an item of a dump, as a measure of progress.
fn item_bytes(item: &DumpItem) -> u64 {
    match item {
        DumpItem::Record { key, value } => (key.len() + value.len()) as u64,
        DumpItem::Batch { batch, .. } => batch.len() as u64,
    }
}
