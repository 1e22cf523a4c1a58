//! Encodes the records of a backup as batches that can be produced.

use streamkeeper_base::types::Offset;
use streamkeeper_batch::{BatchBuilder, Compression};
use streamkeeper_client::records::Record;

use crate::{BackupError, CommittedBatch};

/// Merging may add the size of the batches divided by this, because the records' offset deltas get longer.
pub(super) const GROWTH_DIVISOR: u64 = 16;

/// Takes the batch in a form that can be produced.
pub(super) fn encode(batch: &mut CommittedBatch) -> Result<Vec<u8>, BackupError> {
    batch.stored.take().map_or_else(|| build(batch.codec, &batch.records), Ok)
}

pub(super) fn build(codec: Compression, records: &[(Offset, Record)]) -> Result<Vec<u8>, BackupError> {
    let mut builder = BatchBuilder::new().compression(codec);
    records.iter().try_for_each(|(_, record)| record.push_to(&mut builder))?;
    Ok(builder.build()?.into())
}
