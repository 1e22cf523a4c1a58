//! Converts the records of all state machines to stored keys and values, and back. `streamkeeper_state::stored` has
//! the part that the state machines need to limit their decisions.
//!
//! Each record type has a unique number: Kafka's if Kafka has the same record, otherwise 64 or higher. Numbers are
//! never reused. A value's version identifies the struct it was encoded from. The submodules `dump` and `text` define
//! the dump format.

pub(crate) mod dump;
#[cfg(test)]
mod golden;
pub(crate) mod text;

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use streamkeeper_base::stored::Key;
use streamkeeper_base::stored::envelope::{self, Envelope, EnvelopeError};
use streamkeeper_base::stored::keys::{KeyError, Kind};
use streamkeeper_base::stored::versions::Versioned;
use streamkeeper_base::types::{GroupId, Lsn, Offset, TopicName};
use streamkeeper_state::stored::{self, Form, TYPICAL_ITEM_BYTES, stored_key_bytes};
use streamkeeper_state::{
    access, coordinator, group_records, metadata, partitions, registry, share_partitions, transactions,
};
use streamkeeper_storage::journal::{Item, MultiPut};
use streamkeeper_storage::store::StoreError;

/// The typical size of a committed offset's payload, used to preallocate buffers.
const TYPICAL_OFFSET_BYTES: usize = 64;

/// A record of any state machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Record {
    /// Groups and offsets.
    Coordinator(coordinator::Record),
    /// ACLs, credentials and quotas.
    Access(access::Record),
    /// Topics and configs.
    Metadata(metadata::Record),
    /// Partition state.
    Partitions(partitions::Record),
    /// Schemas and subjects.
    Registry(registry::Record),
    /// The delivery state of share groups.
    SharePartitions(share_partitions::Record),
    /// Producer ids and transactions.
    Transactions(transactions::Record),
}

/// The journal items for coordinator records. Consecutive committed offsets of one group and topic share an item.
pub(crate) fn coordinator_items(lsn: Lsn, records: &[coordinator::Record]) -> impl Iterator<Item = Item> {
    records.chunk_by(is_same_commit).map(move |run| match run {
        [record] if CommittedOffset::of(record).is_none() => coordinator_item(lsn, record),
        offsets => Item::MultiPut(Box::new(offsets_item(offsets))),
    })
}

fn is_same_commit(first: &coordinator::Record, next: &coordinator::Record) -> bool {
    let Some(first) = CommittedOffset::of(first) else { return false };
    let Some(next) = CommittedOffset::of(next) else { return false };
    first.group == next.group && first.topic == next.topic
}

/// The fields of a record that commits an offset.
struct CommittedOffset<'a> {
    group: &'a GroupId,
    topic: &'a TopicName,
    partition: i32,
    value: &'a coordinator::OffsetCommitValue,
}

impl<'a> CommittedOffset<'a> {
    fn of(record: &'a coordinator::Record) -> Option<Self> {
        let coordinator::Record::OffsetCommit { group, topic, partition, value } = record else { return None };
        let value = value.as_ref()?;
        Some(Self { group, topic, partition: *partition, value })
    }
}

/// The multi-put for committed offsets of one group and topic.
fn offsets_item(records: &[coordinator::Record]) -> MultiPut {
    let first = records.first().and_then(CommittedOffset::of).expect("the records are committed offsets");
    let key = Key::OffsetCommit(first.group.clone(), first.topic.clone(), first.partition);
    let mut key_bytes = BytesMut::with_capacity(TYPICAL_ITEM_BYTES);
    key.encode_to(&mut key_bytes);
    let prefix = key_bytes.strip_suffix(&Key::offset_suffix(first.partition)).expect("the key ends with its partition");

    let version = coordinator::OffsetCommitValue::VERSION;
    let mut put = MultiPut::with_capacity(prefix, key.record_type(), version, records.len(), TYPICAL_OFFSET_BYTES);
    let mut payload = Vec::with_capacity(TYPICAL_OFFSET_BYTES);
    for offset in records.iter().filter_map(CommittedOffset::of) {
        payload.clear();
        envelope::encode_payload(&mut payload, offset.value);
        put.push(Key::offset_suffix(offset.partition), &payload);
    }
    put
}

/// The journal item for an ACL, credential or quota record.
pub(crate) fn access_item(lsn: Lsn, record: &access::Record) -> Item {
    use access::Record as R;
    match record {
        R::Acl { id, value } => item(lsn, &Key::Acl(*id), value.as_ref()),
        R::ScramCredentials { user, value } => item(lsn, &Key::ScramCredentials(Arc::clone(user)), value.as_ref()),
        R::ClientQuota { id, value } => item(lsn, &Key::ClientQuota(*id), value.as_ref()),
    }
}

/// The journal item for a schema registry record.
pub(crate) fn registry_item(lsn: Lsn, record: &registry::Record) -> Item {
    use registry::Record as R;
    match record {
        R::SchemaIds { value } => item(lsn, &Key::SchemaIds, Some(value)),
        R::Schema { id, value } => item(lsn, &Key::Schema(*id), value.as_deref()),
        R::SubjectVersion { subject, version, value } => {
            item(lsn, &Key::SubjectVersion(Arc::clone(subject), *version), value.as_ref())
        }
        R::SubjectConfig { subject, value } => item(lsn, &Key::SubjectConfig(Arc::clone(subject)), value.as_ref()),
    }
}

/// The journal item for a metadata record.
pub(crate) fn metadata_item(lsn: Lsn, record: &metadata::Record) -> Item {
    use metadata::Record as R;
    match record {
        R::Cluster { value } => item(lsn, &Key::Cluster, value.as_ref()),
        R::Topic { topic_id, value } => item(lsn, &Key::Topic(*topic_id), value.as_ref()),
        R::GroupConfig { group, value } => item(lsn, &Key::GroupConfig(group.clone()), value.as_ref()),
        R::BrokerConfig { default, value } => item(lsn, &Key::BrokerConfig { default: *default }, value.as_ref()),
    }
}

/// The journal item for a partition record. A record batch is journaled unchanged.
pub(crate) fn partition_item(lsn: Lsn, record: partitions::Record) -> Item {
    use partitions::Record as R;
    match record {
        R::Append { partition, base_offset: Offset(base_offset), batch, .. } => {
            Item::Append { partition, base_offset, batch }
        }
        R::LogStartOffset { partition, value } => item(lsn, &Key::LogStartOffset(partition), value.as_ref()),
        R::LogEndOffset { partition, value } => item(lsn, &Key::LogEndOffset(partition), value.as_ref()),
        R::LeaderEpoch { partition, epoch, value } => item(lsn, &Key::LeaderEpoch(partition, epoch), value.as_ref()),
        R::Aborted { partition, last_offset, value } => {
            item(lsn, &Key::AbortedTransaction(partition, last_offset), value.as_ref())
        }
        R::Producer { partition, producer_id, value } => {
            item(lsn, &Key::Producer(partition, producer_id), value.as_ref())
        }
    }
}

/// The journal item for a producer id or transaction record.
pub(crate) fn txn_item(lsn: Lsn, record: &transactions::Record) -> Item {
    stored::txn_change::<Journaled>(lsn, record).0
}

/// The journal item for a share partition record.
pub(crate) fn share_partition_item(lsn: Lsn, record: &share_partitions::Record) -> Item {
    stored::share_partition_change::<Journaled>(lsn, record).0
}

/// The journal item for a single coordinator record.
pub(super) fn coordinator_item(lsn: Lsn, record: &coordinator::Record) -> Item {
    stored::coordinator_change::<Journaled>(lsn, record).0
}

/// A record's journal item.
struct Journaled(Item);

impl Form for Journaled {
    fn change<T: Versioned>(mut buffer: BytesMut, record_type: u8, lsn: Lsn, value: Option<&T>) -> Self {
        let Some(value) = value else { return Self(Item::Delete { key: buffer.freeze() }) };
        let (key, value) = envelope::encode_after_key(&mut buffer, record_type, T::VERSION, lsn, value);
        Self(Item::Put { key, value })
    }

    fn prefix_deletion(prefix: Bytes) -> Self {
        Self(Item::DeletePrefix { prefix })
    }
}

fn item<T: Versioned>(lsn: Lsn, key: &Key, value: Option<&T>) -> Item {
    stored::change::<T, Journaled>(lsn, key, value).0
}

/// The size of an item's changes to the KV store. A multi-put's prefix counts once per value, because a checkpoint
/// builds the complete keys.
pub(crate) fn stored_bytes(item: &Item) -> usize {
    match item {
        Item::Put { key, value } => stored_key_bytes(key) + value.len(),
        Item::Delete { key } | Item::DeletePrefix { prefix: key } => stored_key_bytes(key),
        Item::MultiPut(put) => put.values().count() * stored_key_bytes(&put.prefix) + put.encoded_values().len(),
        Item::Append { .. } | Item::Reference(_) => 0,
    }
}

/// An error decoding a stored key and value into a record.
#[derive(Debug, thiserror::Error)]
pub enum PersistError {
    /// The key cannot be decoded.
    #[error("{0}; it may have been written by a later version, so try starting that version")]
    Key(#[from] KeyError),
    /// The value cannot be decoded.
    #[error(transparent)]
    Envelope(#[from] EnvelopeError),
    /// Found a tombstone for a key that must have a value, or a key that belongs to no state machine.
    #[error("unexpected entry for key {0}; restore the data directory from a backup")]
    Unexpected(String),
}

impl From<PersistError> for StoreError {
    fn from(error: PersistError) -> Self {
        Self::Visitor(Box::new(error))
    }
}

/// Decodes a stored key and value. A `None` value yields the key's tombstone record.
///
/// # Errors
/// [`PersistError`] naming the key, if the key or the value is unknown or corrupt.
pub(crate) fn read(key_bytes: &[u8], value: Option<&[u8]>) -> Result<(Lsn, Record), PersistError> {
    read_value(Key::decode(key_bytes)?, key_bytes, value)
}

/// Decodes the value stored under `key`, whose encoding is `key_bytes`. A `None` value yields the tombstone record.
pub(super) fn read_value(key: Key, key_bytes: &[u8], value: Option<&[u8]>) -> Result<(Lsn, Record), PersistError> {
    let Some(value) = value else {
        let tombstone = record(key, None)?;
        return Ok((Lsn(0), tombstone));
    };
    let envelope = envelope::decode_as(Some(key.record_type()), key_bytes, value)?;
    let decoded = record(key, Some(&envelope))?;
    Ok((envelope.lsn, decoded))
}

fn record(key: Key, envelope: Option<&Envelope<'_>>) -> Result<Record, PersistError> {
    use coordinator::Record as C;
    let stored = StoredValue(envelope);
    Ok(match key {
        Key::OffsetCommit(group, topic, partition) => {
            Record::Coordinator(C::OffsetCommit { group, topic, partition, value: stored.payload()? })
        }
        Key::PendingOffset(group, topic, partition, producer_id) => {
            Record::Coordinator(C::PendingOffset { group, topic, partition, producer_id, value: stored.payload()? })
        }
        Key::Group(kind, group, part) => Record::Coordinator(group_record(kind, group, &part, stored)?),
        Key::Cluster => Record::Metadata(metadata::Record::Cluster { value: stored.payload()? }),
        Key::Topic(topic_id) => Record::Metadata(metadata::Record::Topic { topic_id, value: stored.payload()? }),
        Key::GroupConfig(group) => Record::Metadata(metadata::Record::GroupConfig { group, value: stored.payload()? }),
        Key::BrokerConfig { default } => {
            Record::Metadata(metadata::Record::BrokerConfig { default, value: stored.payload()? })
        }
        Key::Acl(id) => Record::Access(access::Record::Acl { id, value: stored.payload()? }),
        Key::ScramCredentials(user) => {
            Record::Access(access::Record::ScramCredentials { user, value: stored.payload()? })
        }
        Key::ClientQuota(id) => Record::Access(access::Record::ClientQuota { id, value: stored.payload()? }),
        Key::LogStartOffset(partition) => {
            Record::Partitions(partitions::Record::LogStartOffset { partition, value: stored.payload()? })
        }
        Key::LogEndOffset(partition) => {
            Record::Partitions(partitions::Record::LogEndOffset { partition, value: stored.payload()? })
        }
        Key::LeaderEpoch(partition, epoch) => {
            Record::Partitions(partitions::Record::LeaderEpoch { partition, epoch, value: stored.payload()? })
        }
        Key::AbortedTransaction(partition, last_offset) => {
            Record::Partitions(partitions::Record::Aborted { partition, last_offset, value: stored.payload()? })
        }
        Key::Producer(partition, producer_id) => {
            Record::Partitions(partitions::Record::Producer { partition, producer_id, value: stored.payload()? })
        }
        Key::TransactionalId(id) => {
            Record::Transactions(transactions::Record::TransactionalId { id, value: stored.payload()? })
        }
        Key::TransactionPartition(producer_id, partition) => {
            let value: Option<()> = stored.payload()?;
            if value.is_none() {
                return Err(unexpected(&Key::TransactionPartition(producer_id, partition)));
            }
            Record::Transactions(transactions::Record::Partition { producer_id, partition })
        }
        Key::SharePartition(ref group, partition) => {
            let value = stored.payload()?.ok_or_else(|| unexpected(&key))?;
            Record::SharePartitions(share_partitions::Record::SharePartition { group: group.clone(), partition, value })
        }
        Key::ProducerIds => {
            let value = stored.payload()?.ok_or_else(|| unexpected(&Key::ProducerIds))?;
            Record::Transactions(transactions::Record::ProducerIds { value })
        }
        Key::SchemaIds => {
            let value = stored.payload()?.ok_or_else(|| unexpected(&Key::SchemaIds))?;
            Record::Registry(registry::Record::SchemaIds { value })
        }
        Key::Schema(id) => Record::Registry(registry::Record::Schema { id, value: stored.payload()?.map(Arc::new) }),
        Key::SubjectVersion(subject, version) => {
            Record::Registry(registry::Record::SubjectVersion { subject, version, value: stored.payload()? })
        }
        Key::SubjectConfig(subject) => {
            Record::Registry(registry::Record::SubjectConfig { subject, value: stored.payload()? })
        }
        Key::Checkpoint => return Err(unexpected(&Key::Checkpoint)),
    })
}

fn unexpected(key: &Key) -> PersistError {
    PersistError::Unexpected(key.to_string())
}

/// The value stored under a key, or `None` for a tombstone.
#[derive(Clone, Copy)]
struct StoredValue<'a>(Option<&'a Envelope<'a>>);

impl StoredValue<'_> {
    fn payload<T: Versioned>(self) -> Result<Option<T>, PersistError> {
        Ok(self.0.map(Envelope::value).transpose()?)
    }
}

macro_rules! persist_group_records {
    ($($group_type:ident $name:ident = $type:literal, { $($part:ident: $part_type:ty)? }, $value:ident;)+) => {
        /// Decodes the group record for a key of this kind.
        fn group_record(
            kind: Kind,
            group: GroupId,
            part: &str,
            stored: StoredValue<'_>,
        ) -> Result<coordinator::Record, PersistError> {
            use coordinator::Record as R;
            Ok(match kind.record_type {
                $($type => R::$name { group, $($part: part.into(),)? value: stored.payload()? },)+
                _ => return Err(unexpected(&Key::Group(kind, group, Arc::from(part)))),
            })
        }
    };
}
group_records!(persist_group_records);
