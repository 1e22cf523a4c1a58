//! The stored form of the records whose size the state machines must know before they decide on them.
//!
//! The same functions give a record's size and its journal item, so the two cannot differ.

mod size;
mod versions;

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use streamkeeper_base::stored::Key;
use streamkeeper_base::stored::keys::Kind;
use streamkeeper_base::stored::versions::Versioned;
use streamkeeper_base::types::Lsn;

pub use self::size::{StoredSize, stored_key_bytes};
use crate::{coordinator, group_records, share_partitions, transactions};

/// The typical size of a key and its value, used to preallocate buffers.
pub const TYPICAL_ITEM_BYTES: usize = 192;

/// What a record is converted to: its journal item, or only that item's size.
pub trait Form {
    /// A put, or a deletion if there is no value. `buffer` holds the encoded key.
    fn change<T: Versioned>(buffer: BytesMut, record_type: u8, lsn: Lsn, value: Option<&T>) -> Self;

    fn prefix_deletion(prefix: Bytes) -> Self;
}

/// Converts a change to one key.
pub fn change<T: Versioned, F: Form>(lsn: Lsn, key: &Key, value: Option<&T>) -> F {
    let mut buffer = BytesMut::with_capacity(TYPICAL_ITEM_BYTES);
    key.encode_to(&mut buffer);
    F::change(buffer, key.record_type(), lsn, value)
}

/// Converts a producer id or transaction record.
pub fn txn_change<F: Form>(lsn: Lsn, record: &transactions::Record) -> F {
    use transactions::Record as R;
    match record {
        R::ProducerIds { value } => change(lsn, &Key::ProducerIds, Some(value)),
        R::TransactionalId { id, value } => change(lsn, &Key::TransactionalId(id.clone()), value.as_ref()),
        R::Partition { producer_id, partition } => {
            change(lsn, &Key::TransactionPartition(*producer_id, *partition), Some(&()))
        }
        R::NoPartitions { producer_id } => F::prefix_deletion(Key::transaction_prefix(*producer_id)),
    }
}

/// Converts a share partition record.
pub fn share_partition_change<F: Form>(lsn: Lsn, record: &share_partitions::Record) -> F {
    use share_partitions::Record as R;
    match record {
        R::SharePartition { group, partition, value } => {
            change(lsn, &Key::SharePartition(group.clone(), *partition), Some(value))
        }
        R::TopicRemoved { group, topic } => F::prefix_deletion(Key::share_prefix(group, *topic)),
    }
}

macro_rules! convert_group_records {
    ($($group_type:ident $name:ident = $type:literal, { $($part:ident: $part_type:ty)? }, $value:ident;)+) => {
        /// Converts a coordinator record.
        pub fn coordinator_change<F: Form>(lsn: Lsn, record: &coordinator::Record) -> F {
            use coordinator::Record as R;
            match record {
                R::OffsetCommit { group, topic, partition, value } => {
                    change(lsn, &Key::OffsetCommit(group.clone(), topic.clone(), *partition), value.as_ref())
                }
                R::PendingOffset { group, topic, partition, producer_id, value } => {
                    let key = Key::PendingOffset(group.clone(), topic.clone(), *partition, *producer_id);
                    change(lsn, &key, value.as_ref())
                }
                R::GroupDeleted { group } => F::prefix_deletion(Key::group_prefix(group)),
                $(R::$name { group, $($part,)? value } => {
                    const KIND: Kind = Kind::of_type($type);
                    let parts: &[&str] = &[$(&**$part)?];
                    change(lsn, &Key::Group(KIND, group.clone(), Arc::from(parts.concat())), value.as_ref())
                })+
            }
        }
    };
}
group_records!(convert_group_records);
