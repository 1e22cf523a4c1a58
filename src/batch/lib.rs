//! Record batches in format v2, as sent in `Produce`, stored in segments and returned by `Fetch`.
//!
//! Kafka's counterparts are `DefaultRecordBatch`, `DefaultRecord` and `LogValidator`. All sizes in the input are
//! untrusted: counts are used only as loop bounds, lengths are checked against the remaining bytes, and decompression
//! is streamed with a size limit.
//!
//! - [`BatchHeader`] parses the fixed 61-byte header and checks the CRC.
//! - `split` iterates over the batches in a buffer.
//! - [`set_base_offset`] and the other setters patch a batch in place.
//! - [`records`] and [`RecordIter`] read the records of a batch. [`RecordShapes`] scans them without buffering.
//! - [`validate()`] checks a client's batch before it is appended.
//! - [`BatchBuilder`] writes batches.
//! - The broker itself uses `validate_within`, `RecordStream` and `retain`, which stay within its memory budget.
//! - `schema` has the framing of a record that names its schema, and the types that all users of schemas share.
//!
//! # Invariants
//!
//! - No input causes a panic, or an allocation whose size it has not paid for in bytes or in the memory budget.

#![allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]

mod builder;
mod codec;
mod compression;
mod effort;
mod error;
mod header;
mod iter;
mod lz4;
mod meta;
mod record;
mod retain;
#[doc(hidden)]
pub mod schema;
mod snappy;
mod split;
mod stream;
mod validate;
mod varint;
mod zstd_frames;

#[cfg(test)]
mod budget_tests;
#[cfg(test)]
mod golden_tests;
#[cfg(test)]
mod header_tests;
#[cfg(test)]
mod malformed_tests;

pub use builder::{BatchBuilder, NewRecord};
pub use codec::Compression;
pub use effort::Effort;
pub use error::BatchError;
pub use header::{
    Attributes, BatchHeader, TimestampType, assemble, set_base_offset, set_leader_epoch, set_max_timestamp,
};
pub use iter::{RecordIter, RecordShape, RecordShapes, records};
pub use meta::{BatchMeta, add_to_sequence};
pub use record::transaction_marker_key;
pub use record::{Headers, Record};
pub use retain::retain;
pub use split::split;
pub use stream::{Chunk, RecordInfo, RecordStream};
pub use validate::{Invalid, RecordError, Rules, Validated, decompressed_bytes_max, validate};
pub use validate::{validate_with_effort, validate_within};
pub use varint::FieldKind;
