//! Converts the broker's records to journal items and back. The submodules `dump` and `text` define the dump format.

pub(crate) mod dump;
#[cfg(test)]
mod golden;
pub(crate) mod text;

use streamkeeper_base::types::{Lsn, Offset};
use streamkeeper_cluster::partitions;
pub(crate) use streamkeeper_cluster::stored::Record;
pub(crate) use streamkeeper_runtime::persist::{PersistError, item, unexpected};
use streamkeeper_storage::journal::Item;

use crate::Cluster;

/// The journal item for a partition record. A record batch is journaled unchanged.
pub(crate) fn partition_item(lsn: Lsn, record: partitions::Record) -> Item {
    match record {
        partitions::Record::Append { partition, base_offset: Offset(base_offset), batch, .. } => {
            Item::Append { partition, base_offset, batch }
        }
        record => item(lsn, &record),
    }
}

/// Decodes a stored key and value. A `None` value yields the key's tombstone record.
pub(crate) fn read(key: &[u8], value: Option<&[u8]>) -> Result<(Lsn, Record), PersistError> {
    streamkeeper_runtime::persist::read::<Cluster>(key, value)
}
