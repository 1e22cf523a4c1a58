//! Journal errors.

use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};

use streamkeeper_base::types::Lsn;

use crate::disk::hint;
use crate::disk::shell_path;

/// An error from opening or writing the journal. The messages tell the operator what to do.
#[derive(Debug, thiserror::Error)]
pub enum JournalError {
    /// A file operation failed.
    #[error("cannot {action} {}: {source}{}", path.display(), hint(source))]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    /// A durable entry is missing or unreadable. Nothing on disk has been changed.
    #[error(
        "the journal is corrupt in {} at byte {offset}: {problem}; LSN {lsn} was durable and cannot be read. \
         No data has been changed. Restore the data directory from a backup. Alternatively, to discard this \
         entry and all later ones, {}every later journal file and the file `synced` out of the directory, and restart",
        file.display(),
        discard_advice(file, *offset)
    )]
    Corrupt { file: PathBuf, offset: u64, lsn: Lsn, problem: &'static str },
    /// There are no journal files, although the checkpoint or the sync marker shows that entries were written.
    #[error(
        "{} contains no journal file, but everything up to LSN {durable} was durable. No data has been \
         changed. Put the directory back, or restore the data directory from a backup. Alternatively, to \
         continue from the KV store's checkpoint and discard all later changes, re-create the directory with \
         only an empty file named {empty_file} in it",
        dir.display()
    )]
    Missing { dir: PathBuf, durable: Lsn, empty_file: String },
    /// The KV store is older than the journal. The files that would fill the gap were recycled after a later
    /// checkpoint.
    #[error(
        "the journal in {} starts at LSN {first}, but the KV store ends at LSN {checkpoint}: either \
         the KV store and its second copy are both corrupt or missing, or journal files are missing. No data has \
         been changed. Put them back, or restore the data directory from a backup",
        dir.display()
    )]
    StaleStore { dir: PathBuf, first: Lsn, checkpoint: Lsn },
    /// A frame was written by a newer version of Streamkeeper.
    #[error(
        "{} at byte {offset} uses journal format {version}, but this version of Streamkeeper reads format \
         {supported}. No data has been changed. Start the version that wrote it, or a later one",
        file.display()
    )]
    NewerFormat { file: PathBuf, offset: u64, version: u16, supported: u16 },
    /// An earlier failure has left the file in an unknown state.
    #[error("an earlier write to the journal failed; restart the server to recover from what is on disk")]
    Poisoned,
    /// A bug in the caller: LSNs must be consecutive.
    #[error("LSN {got} does not follow LSN {last}")]
    OutOfOrder { last: Lsn, got: Lsn },
    /// A bug in the caller: the entry exceeds the maximum size.
    #[error("the entry at LSN {lsn} has {bytes} bytes, but the limit is {max}")]
    TooLarge { lsn: Lsn, bytes: usize, max: usize },
    /// The `visit` callback rejected an entry, or a referenced batch could not be accessed.
    #[error(transparent)]
    Rejected(Box<dyn Error + Send + Sync>),
}

/// The part of the error message that tells the operator how to discard `file` from `offset` on.
fn discard_advice(file: &Path, offset: u64) -> String {
    match offset {
        0 => "move this file, ".to_owned(),
        _ => format!("truncate the file there (`truncate -s {offset} {}`), and move ", shell_path(file)),
    }
}

impl JournalError {
    /// Returns a function that adds the action and the path to an I/O error.
    pub(super) fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { action, path: path.to_owned(), source }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggested_commands_quote_their_paths() {
        let quote = if cfg!(windows) { '"' } else { '\'' };
        let advice = discard_advice(Path::new("my data/1.journal"), 8);
        assert!(advice.contains(&format!("`truncate -s 8 {quote}my data/1.journal{quote}`")), "{advice}");
    }
}
