//! The size limit and the result of a read, which are the same for the tail cache and for segment files.

use bytes::Bytes;
use streamkeeper_base::types::Offset;

/// The maximum size of a read, whatever the requested limit, unless a single batch is larger.
pub(super) const READ_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The size limit of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadLimit {
    /// The maximum total size of the batches.
    pub max_bytes: usize,
    /// Return the first batch even if it exceeds the limit, so that a consumer can always make progress (Kafka's
    /// `minOneMessage`).
    pub at_least_one: bool,
    /// After at least one complete batch, fill the rest of the limit with the start of the next batch, as Kafka does.
    /// The partial batch is not verified, because clients ignore it.
    pub allow_partial: bool,
}

impl ReadLimit {
    /// Whether a batch of size `bytes` may be added to a result that already has `total` bytes.
    pub(super) fn admits(self, total: usize, bytes: usize) -> bool {
        let is_forced = total == 0 && self.at_least_one;
        is_forced || total.saturating_add(bytes) <= self.max_bytes.min(READ_BYTES_MAX)
    }

    /// The number of bytes to return from a batch of size `bytes` that does not fit after `total` bytes.
    pub(super) fn partial_bytes(self, total: usize, bytes: usize) -> usize {
        let is_allowed = self.allow_partial && total > 0;
        if is_allowed { self.max_bytes.min(READ_BYTES_MAX).saturating_sub(total).min(bytes) } else { 0 }
    }
}

/// The result of a read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadBatches {
    /// The batches as stored. The last one may be partial if [`ReadLimit::allow_partial`] is set.
    pub bytes: Bytes,
    /// The offset after the last complete batch, where the next read starts. Equals the requested offset if there is no
    /// complete batch.
    pub next_offset: Offset,
    /// The size of the first batch, if nothing was read because that batch exceeds the limit.
    pub required_bytes: Option<usize>,
}

impl ReadBatches {
    pub(super) fn new(bytes: Bytes, next_offset: Offset) -> Self {
        Self { bytes, next_offset, required_bytes: None }
    }

    pub(super) fn empty(offset: Offset) -> Self {
        Self::new(Bytes::new(), offset)
    }

    /// The result of a read whose first batch, of `batch_bytes`, exceeds the limit.
    pub(super) fn too_large(offset: Offset, batch_bytes: usize) -> Self {
        Self { required_bytes: Some(batch_bytes), ..Self::empty(offset) }
    }
}
