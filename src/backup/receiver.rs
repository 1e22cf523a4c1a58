//! Passes the files of a stored backup to a restore or a verification, and computes their checksums on the way.

use std::io::{self, Read};

use super::manifest::{FileKind, StoredFile};
use super::{BackupError, Progress};

const BUFFER_BYTES: usize = 256 * 1024;

/// Receives the files of a backup. They have not been verified yet.
pub(super) trait Receiver {
    /// Starts a file, and returns a function that is called with its contents and then with an empty slice.
    fn begin_file(&mut self, kind: FileKind) -> Result<FileSink<'_>, BackupError>;
}

pub(super) type FileSink<'a> = Box<dyn FnMut(&[u8]) -> Result<(), BackupError> + 'a>;

/// Passes the rest of `input` to `write`, and updates the size and checksum of `file` with those bytes.
pub(super) fn read_file(
    input: &mut dyn Read,
    file: &mut StoredFile,
    mut write: FileSink<'_>,
    progress: &mut dyn Progress,
    read_error: &dyn Fn(io::Error) -> BackupError,
) -> Result<(), BackupError> {
    let mut buffer = Vec::with_capacity(BUFFER_BYTES);
    loop {
        buffer.clear();
        input.take(BUFFER_BYTES as u64).read_to_end(&mut buffer).map_err(read_error)?;
        write(&buffer)?;
        if buffer.is_empty() {
            return Ok(());
        }
        file.append(&buffer);
        progress.advance(buffer.len() as u64);
    }
}
