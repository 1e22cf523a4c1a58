//! The header of a record batch in format v2. `streamkeeper_batch` reads and writes its records.

mod codec;
mod error;
mod header;

pub use codec::Compression;
pub use error::BatchError;
pub use header::{
    Attributes, BatchHeader, TimestampType, assemble, seal, set_base_offset, set_leader_epoch, set_max_timestamp,
};
