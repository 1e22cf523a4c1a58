//! A stable hash of topic metadata, used to detect that a topic was created, deleted, re-created or expanded.
//!
//! The hash is stored in the group's metadata record and only compared for equality. Kafka uses XXH3 for the same
//! purpose. The value is internal, but it must not change between releases, or every group would rebalance after an
//! upgrade.

use streamkeeper_base::types::TopicImage;

/// Hashes the id, name and partition count of each topic, in the given order. Returns 0 if there are no topics.
pub(in crate::coordinator) fn metadata_hash<'a>(topics: impl IntoIterator<Item = &'a TopicImage>) -> i64 {
    let mut topics = topics.into_iter().peekable();
    if topics.peek().is_none() {
        return 0;
    }
    let mut hash = Fnv1a::new();
    for topic in topics {
        hash.add(&topic.id.to_bytes());
        hash.add(&topic.partition_count.to_be_bytes());
        hash.add(topic.name.as_bytes());
        // Topic names never contain a zero byte, so this terminator makes the encoding unambiguous.
        hash.add(&[0]);
    }
    hash.finish()
}

/// The 64-bit FNV-1a hash, followed by the splitmix64 finalizer so that similar inputs produce very different hashes.
struct Fnv1a(u64);

impl Fnv1a {
    const OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0000_0100_0000_01b3;

    fn new() -> Self {
        Self(Self::OFFSET_BASIS)
    }

    fn add(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(Self::PRIME);
        }
    }

    /// Never returns 0, which is reserved for "no topics".
    fn finish(self) -> i64 {
        let mut bits = self.0;
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        bits ^= bits >> 31;
        bits.max(1).cast_signed()
    }
}
