//! Converts the records of all state machines to journal items, and stored keys and values back to records.
//!
//! The table in `streamkeeper_state::stored` gives each record's key and value.

use bytes::Bytes;
use streamkeeper_base::stored::Key;
use streamkeeper_base::stored::envelope::{self, EnvelopeError};
use streamkeeper_base::stored::keys::KeyError;
use streamkeeper_base::stored::versions::Versioned;
use streamkeeper_base::types::{GroupId, Lsn, TopicName};
use streamkeeper_state::coordinator;
use streamkeeper_state::stored::{Form, Stored, key_buffer, stored_key_bytes};
use streamkeeper_storage::journal::{Item, MultiPut};
use streamkeeper_storage::store::StoreError;

use crate::Extension;

/// The typical size of a committed offset's payload, used to preallocate buffers.
const TYPICAL_OFFSET_BYTES: usize = 64;

/// The journal item for a record.
pub fn item(lsn: Lsn, record: &impl Stored) -> Item {
    record.convert(Journaled(lsn))
}

/// The journal items for coordinator records. Consecutive committed offsets of one group and topic share an item.
pub(crate) fn coordinator_items(lsn: Lsn, records: &[coordinator::Record]) -> impl Iterator<Item = Item> {
    records.chunk_by(is_same_commit).map(move |run| match run {
        [record] if CommittedOffset::of(record).is_none() => item(lsn, record),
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
    let key_bytes = key_buffer(&key);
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

/// A record's item in the journal entry with this LSN.
pub struct Journaled(pub Lsn);

impl Form for Journaled {
    type Output = Item;

    fn change<T: Versioned>(self, key: &Key, value: Option<&T>) -> Item {
        let mut buffer = key_buffer(key);
        let Some(value) = value else { return Item::Delete { key: buffer.freeze() } };
        let (key, value) = envelope::encode_after_key(&mut buffer, key.record_type(), T::VERSION, self.0, value);
        Item::Put { key, value }
    }

    fn prefix_deletion(self, prefix: Bytes) -> Item {
        Item::DeletePrefix { prefix }
    }
}

/// The size of an item's changes to the KV store. A multi-put's prefix counts once per value, because a checkpoint
/// builds the complete keys.
pub fn stored_bytes(item: &Item) -> usize {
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
pub fn read<X: Extension>(key_bytes: &[u8], value: Option<&[u8]>) -> Result<(Lsn, X::Record), PersistError> {
    read_value::<X>(Key::decode(key_bytes)?, key_bytes, value)
}

/// Decodes the value stored under `key`, whose encoding is `key_bytes`. A `None` value yields the tombstone record.
pub(super) fn read_value<X: Extension>(
    key: Key,
    key_bytes: &[u8],
    value: Option<&[u8]>,
) -> Result<(Lsn, X::Record), PersistError> {
    let envelope = value.map(|value| envelope::decode_as(Some(key.record_type()), key_bytes, value)).transpose()?;
    let Some(record) = X::read(key, envelope.as_ref())? else { return Err(unexpected(key_bytes)) };
    Ok((envelope.map_or(Lsn(0), |envelope| envelope.lsn), record))
}

pub fn unexpected(key_bytes: &[u8]) -> PersistError {
    PersistError::Unexpected(Key::describe(key_bytes))
}
