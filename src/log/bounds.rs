//! The readable range of a partition's log.

use streamkeeper_base::types::Offset;

/// The offsets that bound the readable part of a log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Bounds {
    /// The log start offset.
    pub log_start: Offset,
    /// The offset after the last readable record.
    pub high_watermark: Offset,
    /// The first offset of the oldest open transaction, or the high watermark if there is none.
    pub last_stable_offset: Offset,
}

impl Bounds {
    /// The offset up to which a client may read: the last stable offset for `read_committed`, otherwise the high
    /// watermark.
    pub const fn readable_end(self, is_read_committed: bool) -> Offset {
        if is_read_committed { self.last_stable_offset } else { self.high_watermark }
    }
}
