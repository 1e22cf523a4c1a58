//! A checksum over everything stored in sled. Each checkpoint updates it incrementally and stores it.
//!
//! sled detects a corrupt record when it reads it. But if a segment header is corrupt, sled silently skips the segment,
//! and some keys revert to older values or disappear. The digest detects this.

use serde::{Deserialize, Serialize};
use streamkeeper_base::versions;

/// The order-independent sum of the entries' checksums. Stored as the value of the checkpoint entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Digest(pub(super) u64);

versions! { Digest; }

impl Digest {
    /// The digest of a single entry.
    pub(super) fn of(key: &[u8], value: &[u8]) -> Self {
        let crc = crc32c::crc32c_append(crc32c::crc32c(key), value);
        // Add one to the upper half, so that an entry whose CRC is zero still changes the sum.
        Self(u64::from(crc) + (1 << 32))
    }

    pub(super) fn plus(self, other: Self) -> Self {
        Self(self.0.wrapping_add(other.0))
    }

    pub(super) fn minus(self, other: Self) -> Self {
        Self(self.0.wrapping_sub(other.0))
    }
}
