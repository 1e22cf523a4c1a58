//! Errors from reading and writing record batches.

use streamkeeper_base::types::ErrorCode;

use super::Compression;

/// An error reading or writing a record batch.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BatchError {
    /// The batch is truncated.
    #[error("the batch is truncated")]
    Truncated,
    /// The batch's length field is invalid.
    #[error("invalid batch length {0}")]
    BadLength(i32),
    /// The batch is not in format v2.
    #[error("unsupported magic {0}; only record batch format 2 is supported")]
    UnsupportedMagic(i8),
    /// The CRC does not match the bytes.
    #[error("CRC mismatch in the batch: stored {stored:#010x}, computed {computed:#010x}")]
    BadCrc {
        /// The CRC in the header.
        stored: u32,
        /// The CRC computed from the bytes.
        computed: u32,
    },
    /// The attributes specify an unknown codec.
    #[error("unknown compression codec {0}")]
    UnknownCompression(i16),
    /// The records cannot be decompressed.
    #[error("the records are not valid {}: {reason}", codec.name())]
    Decompress {
        /// The batch's codec.
        codec: Compression,
        /// The decoder's error message.
        reason: String,
    },
    /// The decompressed records exceed the size limit.
    #[error("the records exceed {max} bytes when decompressed")]
    DecompressedTooLarge {
        /// The limit, in bytes.
        max: usize,
    },
    /// The codec needs more memory for this batch than the per-operation limit allows. The batch may be valid.
    #[error(
        "the batch needs at least {needed} bytes of memory and the limit for one batch is {max}; use smaller batches or a \
         lower compression level, or raise the broker's memory limit"
    )]
    MemoryLimit {
        /// The memory needed, in bytes.
        needed: usize,
        /// The limit, in bytes.
        max: usize,
    },
    /// An allocation failed. The batch may be valid.
    #[error("out of memory while processing the batch; use smaller batches or raise the memory limit")]
    OutOfMemory,
    /// A single decompressed record exceeds the size limit.
    #[error("a record of {size} bytes is larger than {max} bytes")]
    RecordTooLarge {
        /// The record's declared size, in bytes.
        size: usize,
        /// The limit, in bytes.
        max: usize,
    },
    /// A record is malformed.
    #[error("malformed record: {0}")]
    MalformedRecord(&'static str),
    /// The number of records does not match the count in the header.
    #[error("the number of records in the batch does not match the header's count of {0}")]
    WrongCount(i32),
    /// The data cannot be represented in the batch format.
    #[error("a batch cannot contain {0}")]
    Unrepresentable(&'static str),
    /// A compressed batch has too many records and headers for its size.
    #[error("the batch has more than {max} records and headers; use smaller batches or fewer headers")]
    TooManyItems {
        /// The limit.
        max: usize,
    },
}

impl BatchError {
    /// Whether the cause is a lack of memory, not the content of the batch.
    #[doc(hidden)]
    pub const fn is_memory_error(&self) -> bool {
        matches!(self, Self::MemoryLimit { .. } | Self::OutOfMemory)
    }

    /// The error code returned to a producer whose batch fails with this error.
    ///
    /// Kafka 4.4.0 returns `UNKNOWN_SERVER_ERROR` for an unknown codec or an invalid compressed stream. This broker
    /// returns more specific errors. Like Kafka's error, they are not retriable.
    ///
    /// Decompression and memory limits map to `MESSAGE_TOO_LARGE`, so that the Java producer splits the batch and
    /// retries.
    #[must_use]
    pub const fn code(&self) -> ErrorCode {
        match self {
            Self::BadLength(_) | Self::BadCrc { .. } => ErrorCode::CorruptMessage,
            Self::UnknownCompression(_) => ErrorCode::UnsupportedCompressionType,
            Self::DecompressedTooLarge { .. }
            | Self::TooManyItems { .. }
            | Self::MemoryLimit { .. }
            | Self::OutOfMemory => ErrorCode::MessageTooLarge,
            Self::Truncated
            | Self::UnsupportedMagic(_)
            | Self::Decompress { .. }
            | Self::RecordTooLarge { .. }
            | Self::MalformedRecord(_)
            | Self::WrongCount(_)
            | Self::Unrepresentable(_) => ErrorCode::InvalidRecord,
        }
    }
}
