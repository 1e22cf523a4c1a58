//! Partition log errors: storage failures ([`LogError`]) and failures of a single read ([`ReadError`]).

use std::io;
use std::path::{Path, PathBuf};

use streamkeeper_base::types::{ErrorCode, Offset, TopicPartition};
use streamkeeper_batch::BatchError;
use streamkeeper_storage::disk::{hint, repair_command};

use super::bounds::Bounds;
use super::names::parse_dir_name;

/// A failure to open, read or write a log.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// A file system operation failed.
    #[error("cannot {action} {}: {source}{}", path.display(), hint(source))]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    /// Durable data is missing or has been altered.
    #[error(
        "partition log {} is corrupt at offset {offset} (byte {position}): {reason}. No data has been changed. \
         To recover from a backup without losing newer records, stop the broker and run {}",
        path.display(),
        repair_command(data_dir_of(path))
    )]
    Corrupt { path: PathBuf, offset: Offset, position: u64, reason: &'static str },
    /// An allocation failed or would exceed the memory limit. The data may well be intact.
    #[error("not enough memory to read {}: {reason}", path.display())]
    OutOfMemory { path: PathBuf, reason: String },
    /// An appended batch does not start at the log end offset.
    #[error("{partition:?}: out-of-order batch at offset {got}, expected offset {expected}")]
    OutOfOrder { partition: TopicPartition, expected: Offset, got: Offset },
    /// The appended bytes are not exactly one record batch.
    #[error("{partition:?}: not a record batch: {reason}")]
    InvalidBatch { partition: TopicPartition, reason: &'static str },
}

impl LogError {
    /// Whether data is missing or altered, so that retrying cannot help.
    fn is_corruption(&self) -> bool {
        match self {
            Self::Corrupt { .. } | Self::InvalidBatch { .. } => true,
            Self::Io { source, .. } => {
                matches!(source.kind(), io::ErrorKind::UnexpectedEof | io::ErrorKind::NotFound)
            }
            Self::OutOfOrder { .. } | Self::OutOfMemory { .. } => false,
        }
    }

    /// The file and byte position of the failure.
    pub(super) fn location(&self) -> (PathBuf, u64) {
        match self {
            Self::Corrupt { path, position, .. } => (path.clone(), *position),
            Self::Io { path, .. } | Self::OutOfMemory { path, .. } => (path.clone(), 0),
            Self::OutOfOrder { .. } | Self::InvalidBatch { .. } => (PathBuf::new(), 0),
        }
    }

    /// The error for a batch whose checksum is valid but whose records cannot be decoded.
    pub(super) fn from_batch_error(path: PathBuf, offset: Offset, position: u64, error: &BatchError) -> Self {
        if error.is_memory_error() {
            Self::OutOfMemory { path, reason: format!("at offset {offset}, {error}") }
        } else {
            Self::Corrupt { path, offset, position, reason: "the records of the batch cannot be read" }
        }
    }

    /// The error for a read of `bytes` bytes that does not fit in memory.
    pub(super) fn too_large(bytes: usize, path: &Path) -> Self {
        Self::OutOfMemory { path: path.to_owned(), reason: format!("{bytes} bytes are needed; raise the memory limit") }
    }

    /// Returns a closure for `map_err` that adds the action and the path to an I/O error.
    pub(super) fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_path_buf();
        move |source| Self::Io { action, path, source }
    }
}

/// The data directory that contains a partition's directory or file.
fn data_dir_of(path: &Path) -> &Path {
    let is_partition = |dir: &&Path| dir.file_name().and_then(|name| parse_dir_name(name.to_str()?)).is_some();
    let data_dir = path.ancestors().find(is_partition).and_then(|dir| dir.ancestors().nth(2));
    data_dir.unwrap_or(Path::new("DIR"))
}

/// Allocates a zeroed buffer for reading `len` bytes of the file at `path`. A failed allocation returns an error
/// instead of aborting the process.
pub(super) fn try_alloc_buffer(len: usize, path: &Path) -> Result<Vec<u8>, LogError> {
    let mut buffer = Vec::new();
    buffer.try_reserve_exact(len).map_err(|_| LogError::too_large(len, path))?;
    buffer.resize(len, 0);
    Ok(buffer)
}

/// The reason a read failed.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The offset is below the log start offset or above the high watermark.
    #[error("offset is outside {0:?}")]
    OffsetOutOfRange(Bounds),
    /// The topic has been deleted.
    #[error("the topic was deleted")]
    Deleted,
    /// The log could not be read, so the affected data is not served.
    #[error(transparent)]
    Log(#[from] LogError),
}

impl ReadError {
    /// The error code to return to the client.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::OffsetOutOfRange(_) => ErrorCode::OffsetOutOfRange,
            Self::Deleted => ErrorCode::UnknownTopicOrPartition,
            // Clients report `CORRUPT_MESSAGE` to the application, but silently retry on `KAFKA_STORAGE_ERROR`.
            Self::Log(error) if error.is_corruption() => ErrorCode::CorruptMessage,
            Self::Log(_) => ErrorCode::KafkaStorageError,
        }
    }
}
