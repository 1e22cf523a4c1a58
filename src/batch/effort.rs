//! Limits the CPU time of validation, which the size of a compressed batch does not predict.
//!
//! Costs are in units of the time to copy one byte.

use super::Compression;

/// Parsing an uncompressed record, in addition to its bytes.
const RECORD_COST: usize = 64;
/// Parsing a record or a header from a decoder's output, in addition to its bytes.
const DECOMPRESSED_ITEM_COST: usize = 256;
/// Reading a compressed byte. Empty blocks and frames take time although they have no output.
const COMPRESSED_BYTE_COST: usize = 32;
const DECOMPRESSED_BYTE_COST: usize = 4;
/// Creating a decoder, in addition to its buffers.
const DECODER_COST: usize = 16 * 1024;
/// The bytes of codec memory per unit of cost. A codec initializes only a part of the memory that it allocates.
const CODEC_BYTES_PER_COST: usize = 8;

/// The work that validation may still do.
#[derive(Debug)]
#[doc(hidden)]
pub struct Effort {
    /// `None` if there is no limit.
    limit: Option<usize>,
    spent: usize,
    may_block: bool,
}

/// Validation stopped at its limit, before it had a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Exhausted;

impl Effort {
    pub const fn unlimited() -> Self {
        Self { limit: None, spent: 0, may_block: true }
    }

    /// With this effort, validation stops when it would cost more than `limit`, or would have to wait for memory.
    pub const fn up_to(limit: usize) -> Self {
        Self { limit: Some(limit), spent: 0, may_block: false }
    }

    /// Like [`Effort::up_to`], but validation waits for memory.
    pub const fn blocking_up_to(limit: usize) -> Self {
        Self { limit: Some(limit), spent: 0, may_block: true }
    }

    /// Whether validation has stopped early. Its results are then void, and it must be repeated with more effort.
    pub fn is_exhausted(&self) -> bool {
        self.limit.is_some_and(|limit| self.spent > limit)
    }

    pub const fn spent(&self) -> usize {
        self.spent
    }

    pub(super) const fn is_limited(&self) -> bool {
        self.limit.is_some()
    }

    pub(super) const fn may_block(&self) -> bool {
        self.may_block
    }

    /// Marks a limited effort as exhausted.
    pub(super) fn give_up(&mut self) -> Exhausted {
        self.spent = usize::MAX;
        Exhausted
    }

    /// Pays for the part of a scan that is known in advance. Compressed records are paid for after decompression.
    pub(super) fn spend_on_input(&mut self, codec: Compression, bytes: usize, records: i32) -> Result<(), Exhausted> {
        self.spend(if codec.is_none() {
            usize::try_from(records).unwrap_or(0).saturating_mul(RECORD_COST)
        } else {
            bytes.saturating_mul(COMPRESSED_BYTE_COST)
        })
    }

    /// Pays for creating codecs that need this much memory.
    pub(super) fn spend_on_codecs(&mut self, memory_bytes: usize) -> Result<(), Exhausted> {
        self.spend(if memory_bytes == 0 { 0 } else { DECODER_COST + memory_bytes / CODEC_BYTES_PER_COST })
    }

    /// The number of bytes that may still be decompressed.
    pub(super) fn decompressed_bytes_max(&self) -> usize {
        self.affordable_count(DECOMPRESSED_BYTE_COST)
    }

    /// The number of records and headers that may still be decompressed.
    pub(super) fn decompressed_items_max(&self) -> usize {
        self.affordable_count(DECOMPRESSED_ITEM_COST)
    }

    pub(super) fn spend_on_decompression(&mut self, bytes: usize, items: usize) -> Result<(), Exhausted> {
        self.spend(bytes.saturating_mul(DECOMPRESSED_BYTE_COST))?;
        self.spend(items.saturating_mul(DECOMPRESSED_ITEM_COST))
    }

    pub(super) fn spend_on_compression(&mut self, codec: Compression, bytes: usize) -> Result<(), Exhausted> {
        let byte_cost = match codec {
            Compression::None => 4,
            Compression::Snappy | Compression::Lz4 | Compression::Zstd => 16,
            // Text with a small alphabet takes four times as long.
            Compression::Gzip => 256,
        };
        self.spend(bytes.saturating_mul(byte_cost))
    }

    fn affordable_count(&self, cost: usize) -> usize {
        self.limit.map_or(usize::MAX, |limit| limit.saturating_sub(self.spent) / cost)
    }

    fn spend(&mut self, cost: usize) -> Result<(), Exhausted> {
        self.spent = self.spent.saturating_add(cost);
        if self.is_exhausted() { Err(Exhausted) } else { Ok(()) }
    }
}
