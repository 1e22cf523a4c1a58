//! The size of records and journal items, as the limit on a decision counts it.

use bytes::{Bytes, BytesMut};

use super::{Form, coordinator_change, share_partition_change, txn_change};
use crate::state::{StoredSize, coordinator, share_partitions, transactions};
use crate::storage::journal::Item;
use crate::storage::store::envelope;
use crate::storage::store::versions::Versioned;
use crate::types::Lsn;

/// The memory that a changed key takes in addition to its bytes. It also covers the item's framing in the journal.
const KEY_OVERHEAD_BYTES: usize = 128;

/// The size of an item's changes to the KV store. A multi-put's prefix counts once per value, because a checkpoint
/// builds the complete keys.
pub(crate) fn stored_bytes(item: &Item) -> usize {
    match item {
        Item::Put { key, value } => key.len() + value.len() + KEY_OVERHEAD_BYTES,
        Item::Delete { key } | Item::DeletePrefix { prefix: key } => key.len() + KEY_OVERHEAD_BYTES,
        Item::MultiPut(put) => {
            put.values().count() * (put.prefix.len() + KEY_OVERHEAD_BYTES) + put.encoded_values().len()
        }
        Item::Append { .. } | Item::Reference(_) => 0,
    }
}

/// The [`stored_bytes`] of a record's item, found without encoding its value.
struct Size(usize);

impl Form for Size {
    fn change<T: Versioned>(key: BytesMut, _record_type: u8, _lsn: Lsn, value: Option<&T>) -> Self {
        Self(key.len() + value.map_or(0, envelope::encoded_bytes) + KEY_OVERHEAD_BYTES)
    }

    fn prefix_deletion(prefix: Bytes) -> Self {
        Self(prefix.len() + KEY_OVERHEAD_BYTES)
    }
}

impl StoredSize for coordinator::Record {
    fn stored_bytes(&self) -> usize {
        coordinator_change::<Size>(Lsn(0), self).0
    }
}

impl StoredSize for share_partitions::Record {
    fn stored_bytes(&self) -> usize {
        share_partition_change::<Size>(Lsn(0), self).0
    }
}

impl StoredSize for transactions::Record {
    fn stored_bytes(&self) -> usize {
        txn_change::<Size>(Lsn(0), self).0
    }
}
