//! Converts the broker's records to journal items and back.

use streamkeeper_base::types::{Lsn, Offset};
use streamkeeper_cluster::partitions;
pub(crate) use streamkeeper_cluster::stored::Record;
pub(crate) use streamkeeper_runtime::persist::{PersistError, item};
use streamkeeper_storage::journal::Item;

use crate::Cluster;

/// The journal item for a partition record. A record batch is journaled unchanged.
pub fn partition_item(lsn: Lsn, record: partitions::Record) -> Item {
    match record {
        partitions::Record::Append { partition, base_offset: Offset(base_offset), batch, .. } => {
            Item::Append { partition, base_offset, batch }
        }
        record => item(lsn, &record),
    }
}

/// Decodes a stored key and value. A `None` value yields the key's tombstone record.
pub fn read(key: &[u8], value: Option<&[u8]>) -> Result<(Lsn, Record), PersistError> {
    streamkeeper_runtime::persist::read::<Cluster>(key, value)
}
