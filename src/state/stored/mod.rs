//! The table that pairs each record of a state machine with its key and its value, and the conversions in both
//! directions. `streamkeeper_base::stored::keys` declares the keys.
//!
//! One conversion gives a record's size, its journal item and its line in a dump, so they cannot disagree.

mod size;
pub mod table;
mod versions;

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use streamkeeper_base::stored::Key;
use streamkeeper_base::stored::keys::Kind;
use streamkeeper_base::stored::versions::{Encoded, Versioned};
use streamkeeper_base::types::GroupId;

pub use self::size::{Size, StoredSize, stored_key_bytes};
use self::table::read_value;
use crate::{coordinator, group_records, metadata, transactions};

// `table.rs` explains the columns.
crate::records! {
    /// Groups and offsets.
    Coordinator(coordinator) {
        OffsetCommit = Key::OffsetCommit(group, topic, partition), coordinator::OffsetCommitValue;
        PendingOffset = Key::PendingOffset(group, topic, partition, producer_id), coordinator::OffsetCommitValue;
    } + other(form) {
        Self::GroupDeleted { group } => form.prefix_deletion(Key::group_prefix(group)),
        record => convert_group_record(record, form),
    }

    /// Topics and configs.
    Metadata(metadata) {
        Cluster = Key::Cluster, metadata::ClusterValue;
        Topic = Key::Topic(topic_id), metadata::TopicValue;
        GroupConfig = Key::GroupConfig(group), metadata::ConfigValue;
        BrokerConfig = Key::BrokerConfig { default }, metadata::ConfigValue;
    }

    /// Producer ids and transactions.
    Transactions(transactions) {
        ProducerIds = Key::ProducerIds, transactions::ProducerIdsValue;
        TransactionalId = Key::TransactionalId(id), transactions::TransactionalIdValue;
        Partition = Key::TransactionPartition(producer_id, partition), ();
    } + other(form) {
        Self::NoPartitions { producer_id } => form.prefix_deletion(Key::transaction_prefix(*producer_id)),
    }

    @read(encoded) {
        Key::Group(kind, group, part) => read_group_record(kind, group, &part, encoded)?.map(Self::Coordinator),
        _ => None,
    }
}

/// Defines the conversions of the records in [`group_records`], which share the variant `Key::Group`.
macro_rules! convert_group_records {
    ($($group_type:ident $name:ident = $type:literal, { $($part:ident: $part_type:ty)? }, $value:ident;)+) => {
        fn convert_group_record<F: Form>(record: &coordinator::Record, form: F) -> F::Output {
            use coordinator::Record as R;
            match record {
                $(R::$name { group, $($part,)? value } => {
                    let parts: &[&str] = &[$(&**$part)?];
                    let key = Key::Group(const { Kind::of_type($type) }, group.clone(), Arc::from(parts.concat()));
                    form.change(&key, value.as_ref())
                })+
                R::OffsetCommit { .. } | R::PendingOffset { .. } | R::GroupDeleted { .. } => {
                    unreachable!("the table of records converts these")
                }
            }
        }

        fn read_group_record<E: Encoded>(
            kind: Kind,
            group: GroupId,
            part: &str,
            encoded: Option<E>,
        ) -> Result<Option<coordinator::Record>, E::Error> {
            Ok(Some(match kind.record_type {
                $($type => coordinator::Record::$name { group, $($part: part.into(),)? value: read_value(encoded)? },)+
                _ => return Ok(None),
            }))
        }
    };
}
group_records!(convert_group_records);

/// A record that can be stored.
pub trait Stored {
    /// Passes the record's change to `form`.
    fn convert<F: Form>(&self, form: F) -> F::Output;
}

/// What a record is converted to: its journal item, that item's size, or its line in a dump.
pub trait Form {
    type Output;

    /// A put, or a deletion if there is no value.
    fn change<T: Versioned>(self, key: &Key, value: Option<&T>) -> Self::Output;

    fn prefix_deletion(self, prefix: Bytes) -> Self::Output;
}

/// Encodes a key into a buffer that has room for a typical value too.
pub fn key_buffer(key: &Key) -> BytesMut {
    const TYPICAL_ITEM_BYTES: usize = 192;
    let mut buffer = BytesMut::with_capacity(TYPICAL_ITEM_BYTES);
    key.encode_to(&mut buffer);
    buffer
}
