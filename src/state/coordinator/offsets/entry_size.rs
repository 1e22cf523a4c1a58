//! Limits the size of the journal entry that one offset request produces. Every record repeats the group id, so a small
//! request with a long id and many partitions can produce a very large entry.

use crate::state::coordinator::{OffsetCommitValue, Record};
use crate::types::{GroupId, TopicName};

/// Maximum (approximate) size of an entry, unless `RECORD_BYTES_ALLOWANCE` raises it. A larger `OffsetCommit` or
/// `OffsetDelete` fails with `UNKNOWN_SERVER_ERROR`, as it does in Kafka when the record batch is too large.
pub(super) const ENTRY_BYTES_MAX: usize = 15 << 20;

/// An entry may exceed `ENTRY_BYTES_MAX` if its records average at most this size, which is enough for names of typical
/// length.
const RECORD_BYTES_ALLOWANCE: usize = 640;
/// Maximum size of any entry. It fits 100,000 records of `RECORD_BYTES_ALLOWANCE` bytes and is well within the
/// journal's own entry size limit.
const LARGE_ENTRY_BYTES_MAX: usize = 64 << 20;
/// An upper bound on the journal bytes of one offset, without its names and its metadata.
const OFFSET_OVERHEAD_BYTES: usize = 128;

/// Whether `records` exceed the size limit for one entry.
pub(super) fn is_too_large(records: &[Record]) -> bool {
    let allowance = records.len().saturating_mul(RECORD_BYTES_ALLOWANCE);
    bytes_of(records) > allowance.clamp(ENTRY_BYTES_MAX, LARGE_ENTRY_BYTES_MAX)
}

/// An upper bound on the journal bytes that `records` take.
pub(super) fn bytes_of(records: &[Record]) -> usize {
    let bytes = |record: &Record| match record {
        Record::OffsetCommit { group, topic, value, .. } | Record::PendingOffset { group, topic, value, .. } => {
            offset_bytes(group, topic, value.as_ref())
        }
        _ => 0,
    };
    records.iter().map(bytes).sum()
}

/// An upper bound on the journal bytes that one offset takes. Escaping can double the length of a name.
pub(super) fn offset_bytes(group: &GroupId, topic: &TopicName, value: Option<&OffsetCommitValue>) -> usize {
    let name_bytes = 2 * (group.len() + topic.len());
    let metadata_bytes = value.map_or(0, |value| value.metadata.len());
    name_bytes + metadata_bytes + OFFSET_OVERHEAD_BYTES
}
