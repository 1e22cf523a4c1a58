//! The size of records, as the limit on a decision counts it.

use bytes::Bytes;
use streamkeeper_base::stored::versions::Versioned;
use streamkeeper_base::stored::{Key, envelope};

use super::{Form, Stored, key_buffer};
use crate::coordinator::streams::tasks::Tasks;
use crate::{coordinator, transactions};

/// The memory that a changed key takes in addition to its bytes. It also covers the item's framing in the journal.
const KEY_OVERHEAD_BYTES: usize = 128;
/// A longer key counts twice, because the KV store needs much more memory to write it.
const SHORT_KEY_BYTES_MAX: usize = 1024;

/// What a changed key counts toward the limit on a decision.
pub fn stored_key_bytes(key: &[u8]) -> usize {
    let copies = if key.len() > SHORT_KEY_BYTES_MAX { 2 } else { 1 };
    copies * key.len() + KEY_OVERHEAD_BYTES
}

/// A record whose size is known.
pub trait StoredSize {
    /// The sizes of the key and of the encoded value. The first includes the memory that tracks a changed key until the
    /// next checkpoint.
    fn key_and_value_bytes(&self) -> (usize, usize);

    fn stored_bytes(&self) -> usize {
        let (key_bytes, value_bytes) = self.key_and_value_bytes();
        key_bytes + value_bytes
    }
}

/// The key's and the value's part of the size of a record, found without encoding its value.
pub struct Size;

impl Form for Size {
    type Output = (usize, usize);

    fn change<T: Versioned>(self, key: &Key, value: Option<&T>) -> Self::Output {
        (stored_key_bytes(&key_buffer(key)), value.map_or(0, envelope::encoded_bytes))
    }

    fn prefix_deletion(self, prefix: Bytes) -> Self::Output {
        (stored_key_bytes(&prefix), 0)
    }
}

impl StoredSize for coordinator::Record {
    fn key_and_value_bytes(&self) -> (usize, usize) {
        let Self::StreamsGroupTargetAssignmentMember { group, member, value: Some(target) } = self else {
            return self.convert(Size);
        };
        let value = Some(coordinator::values::StreamsGroupTargetAssignmentMember { tasks: Tasks::default() });
        let empty = Self::StreamsGroupTargetAssignmentMember { group: group.clone(), member: member.clone(), value };
        let (key_bytes, empty_bytes) = empty.convert(Size);
        (key_bytes, empty_bytes + task_bytes(&target.tasks))
    }
}

/// The encoded size that tasks add to an empty target. The serializer would visit each task, which takes milliseconds
/// for a large group.
fn task_bytes(tasks: &Tasks) -> usize {
    const LENGTH_BYTES: usize = size_of::<u64>();
    let subtopologies = tasks.by_role().into_iter().flat_map(|(_, tasks)| tasks.by_subtopology());
    subtopologies.map(|(id, partitions)| 2 * LENGTH_BYTES + id.len() + size_of::<i32>() * partitions.len()).sum()
}

impl StoredSize for transactions::Record {
    fn key_and_value_bytes(&self) -> (usize, usize) {
        self.convert(Size)
    }
}
