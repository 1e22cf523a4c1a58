//! Tracks the changes since the last checkpoint: the latest value of each key, and the partitions that were appended
//! to.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use bytes::Bytes;
use streamkeeper_base::types::{Lsn, Offset, ProducerId, TopicPartition};
use streamkeeper_storage::journal::{Entry, Item};
use streamkeeper_storage::store::{Change, KvStore, StoreError, Visit};

use super::bare_values::BareValues;
use super::prefixes::{key_cost, remove_prefixed};
use crate::Extension;

type PartitionProducer = (TopicPartition, ProducerId);

/// What the header of an appended batch says.
#[derive(Clone, Copy, Debug)]
pub struct Appended {
    pub end: Offset,
    pub bytes: usize,
    pub producer_id: ProducerId,
}

/// The changes that the next checkpoint must write to the KV store.
#[derive(Debug, Default)]
pub struct DirtyState {
    /// The latest value of each changed key, or `None` if the key was deleted.
    values: BTreeMap<Box<[u8]>, Option<Box<[u8]>>>,
    /// The values from multi-puts. Each is newer than the same key's entry in `values`.
    bare_values: BareValues,
    deleted_prefixes: BTreeSet<Bytes>,
    /// The log end offset of each partition that was appended to.
    log_ends: BTreeMap<TopicPartition, Offset>,
    /// The producers that appended to each partition.
    producers: BTreeSet<PartitionProducer>,
    bytes: usize,
    appended_bytes: u64,
    last_lsn: Lsn,
}

/// Estimated memory overhead per changed key. Used only to decide when to checkpoint.
const KEY_OVERHEAD_BYTES: usize = 96;

fn estimated_bytes(key: &[u8], value: Option<&[u8]>) -> usize {
    key_cost(key) + value.map_or(0, <[u8]>::len) + KEY_OVERHEAD_BYTES
}

impl DirtyState {
    /// Records the changes in a journal entry.
    pub fn track<X: Extension>(&mut self, entry: &Entry) {
        self.last_lsn = entry.lsn;
        for item in &entry.items {
            match item {
                Item::Put { key, value } => self.set(key, Some(value)),
                Item::MultiPut(put) => self.bare_values.set(entry.lsn, put),
                Item::Delete { key } => self.set(key, None),
                Item::DeletePrefix { prefix } => self.delete_prefix(prefix),
                Item::Append { partition, batch, .. } => self.append(*partition, X::read_header(batch)),
                Item::Reference(reference) => self.append(reference.partition, X::read_header(&reference.header)),
            }
        }
    }

    /// Sets the latest value of `key`. The key and value are copied, because a journal item's buffer has spare
    /// capacity. Most updates keep the value's size and are done in place.
    fn set(&mut self, key: &[u8], value: Option<&[u8]>) {
        self.bare_values.remove(key);
        if let Some(new) = value
            && let Some(Some(old)) = self.values.get_mut(key)
            && old.len() == new.len()
        {
            old.copy_from_slice(new);
            return;
        }

        self.bytes += estimated_bytes(key, value);
        if let Some(replaced) = self.values.insert(key.into(), value.map(Into::into)) {
            self.bytes -= estimated_bytes(key, replaced.as_deref());
        }
    }

    fn delete_prefix(&mut self, prefix: &Bytes) {
        self.bare_values.remove_prefix(prefix);
        self.bytes -= remove_prefixed(&mut self.values, prefix, |key, value| estimated_bytes(key, value.as_deref()));
        self.bytes += prefix.len() + KEY_OVERHEAD_BYTES;
        self.deleted_prefixes.insert(prefix.clone());
    }

    fn append(&mut self, partition: TopicPartition, batch: Option<Appended>) {
        // An invalid header means that the journal is corrupt. Recovery reports that later, when it replays the batch.
        let Some(Appended { end, bytes, producer_id }) = batch else { return };
        self.appended_bytes += bytes as u64;
        let is_new_partition = self.log_ends.insert(partition, end).is_none();
        if is_new_partition {
            self.bytes += KEY_OVERHEAD_BYTES;
        }

        let has_producer = producer_id.0 >= 0;
        if has_producer {
            let is_new_producer = self.producers.insert((partition, producer_id));
            if is_new_producer {
                self.bytes += KEY_OVERHEAD_BYTES;
            }
        }
    }

    /// The approximate memory used by the changes, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes + self.bare_values.bytes()
    }

    /// The total size of the appended record batches.
    pub(crate) fn appended_bytes(&self) -> u64 {
        self.appended_bytes
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.values.is_empty()
            && self.bare_values.is_empty()
            && self.deleted_prefixes.is_empty()
            && self.log_ends.is_empty()
    }

    /// The LSN of the last tracked entry.
    pub fn last_lsn(&self) -> Lsn {
        self.last_lsn
    }

    /// Whether `key` starts with a deleted prefix.
    fn has_deleted_prefix_of(&self, key: &[u8]) -> bool {
        // No deleted prefix starts with another, so only the greatest one that is <= `key` can match.
        let up_to_key = (Bound::Unbounded, Bound::Included(key));
        let nearest = self.deleted_prefixes.range::<[u8], _>(up_to_key).next_back();
        nearest.is_some_and(|prefix| key.starts_with(prefix))
    }

    /// Whether any log was appended to.
    pub fn has_appends(&self) -> bool {
        !self.log_ends.is_empty()
    }

    /// Whether all changes are appends and multi-puts. Multi-puts hold only committed offsets.
    pub(crate) fn has_only_appends_and_offsets(&self) -> bool {
        self.values.is_empty() && self.deleted_prefixes.is_empty()
    }

    /// The partitions that were appended to, in order.
    pub fn appended_partitions(&self) -> impl Iterator<Item = TopicPartition> {
        self.log_ends.keys().copied()
    }

    /// The log end offset of `partition`, if it was appended to.
    pub fn log_end(&self, partition: TopicPartition) -> Option<Offset> {
        self.log_ends.get(&partition).copied()
    }

    /// The producers that appended to each partition.
    pub fn producers(&self) -> impl Iterator<Item = PartitionProducer> {
        self.producers.iter().copied()
    }

    /// Gives the values from multi-puts their keys and envelopes.
    fn complete_bare_values(&mut self) {
        for (key, value) in std::mem::take(&mut self.bare_values).into_entries() {
            self.set(&key, Some(&value));
        }
    }

    /// Visits the store's entries in key order, with these changes applied on top.
    pub fn overlay(&mut self, store: &mut dyn KvStore, visit: Visit<'_>) -> Result<(), StoreError> {
        self.complete_bare_values();
        let mut changed = self.values.iter().peekable();
        store.load(&mut |key, stored_value| {
            // Visit the changes up to and including this key.
            let mut is_changed = false;
            while let Some((changed_key, value)) = changed.next_if(|(changed_key, _)| changed_key.as_ref() <= key) {
                is_changed = **changed_key == *key;
                if let Some(value) = value {
                    visit(changed_key, value)?;
                }
            }
            if is_changed || self.has_deleted_prefix_of(key) {
                return Ok(());
            }
            visit(key, stored_value)
        })?;

        // These keys come after the store's last key.
        for (key, value) in changed {
            if let Some(value) = value {
                visit(key, value)?;
            }
        }
        Ok(())
    }

    /// Returns the changes for a checkpoint: prefix deletions first, then the latest value of each key.
    pub fn into_changes(mut self) -> Vec<Change> {
        self.complete_bare_values();
        let prefixes = self.deleted_prefixes.into_iter().map(|prefix| Change::DeletePrefix { prefix });
        let values = self.values.into_iter().map(|(key, value)| match value {
            Some(value) => Change::Put { key: key.into(), value: value.into() },
            None => Change::Delete { key: key.into() },
        });
        prefixes.chain(values).collect()
    }
}

#[cfg(test)]
mod tests {
    use streamkeeper_base::types::{GroupId, Rng, TimestampMs, TopicId};
    use streamkeeper_state::coordinator::{OffsetCommitValue, Record};

    use super::*;
    use crate::persist::{coordinator_items, item};

    fn put(key: &'static [u8], value: &'static [u8]) -> Item {
        Item::Put { key: Bytes::from_static(key), value: Bytes::from_static(value) }
    }

    fn tracked(entries: Vec<Vec<Item>>) -> DirtyState {
        let mut dirty = DirtyState::default();
        for (lsn, items) in (1..).map(Lsn).zip(entries) {
            dirty.track::<crate::standalone::Standalone>(&Entry { lsn, items });
        }
        dirty
    }

    #[test]
    fn repeatedly_changed_key_is_stored_once() {
        let dirty = tracked(vec![vec![put(b"k", b"1")], vec![put(b"k", b"2")]]);
        assert_eq!(dirty.last_lsn(), Lsn(2));
        let change = Change::Put { key: Bytes::from_static(b"k"), value: Bytes::from_static(b"2") };
        assert_eq!(dirty.into_changes(), vec![change]);
    }

    #[test]
    fn prefix_deletion_comes_first_and_keeps_later_puts() {
        let prefix = Bytes::from_static(b"g1");
        let dirty = tracked(vec![
            vec![put(b"g1a", b"old"), put(b"g2", b"other")],
            vec![Item::DeletePrefix { prefix: prefix.clone() }],
            vec![put(b"g1b", b"new")],
        ]);
        let expected = vec![
            Change::DeletePrefix { prefix },
            Change::Put { key: Bytes::from_static(b"g1b"), value: Bytes::from_static(b"new") },
            Change::Put { key: Bytes::from_static(b"g2"), value: Bytes::from_static(b"other") },
        ];
        assert_eq!(dirty.into_changes(), expected);
    }

    fn pick<T: Copy, const N: usize>(rng: &mut Rng, choices: [T; N]) -> T {
        choices[usize::try_from(rng.below(N as u64)).unwrap()]
    }

    /// A random offset record or group deletion, in a key space that is small enough for frequent collisions.
    fn any_record(rng: &mut Rng) -> Record {
        let group = GroupId::from(pick(rng, ["g", "g1"]));
        let value = OffsetCommitValue {
            offset: pick(rng, [1, 2, 3]),
            leader_epoch: -1,
            metadata: pick(rng, ["", "some metadata"]).to_owned(),
            commit_timestamp: TimestampMs(5),
            expire_timestamp: None,
            topic_id: TopicId::ZERO,
            sent: None,
        };
        let topic = pick(rng, ["in", "in", "out"]).into();
        let partition = pick(rng, [0, 1, 300]);
        match rng.below(20) {
            0 => Record::GroupDeleted { group },
            1..=3 => Record::OffsetCommit { group, topic, partition, value: None },
            _ => Record::OffsetCommit { group, topic, partition, value: Some(value) },
        }
    }

    #[test]
    fn multi_puts_give_the_same_checkpoint_as_one_put_per_offset() {
        for seed in 0..200 {
            let mut rng = Rng::from_seed(seed);
            let mut mixed = DirtyState::default();
            let mut single = DirtyState::default();
            for lsn in (1..20).map(Lsn) {
                let records: Vec<_> = (0..=rng.below(6)).map(|_| any_record(&mut rng)).collect();
                let puts = Entry { lsn, items: records.iter().map(|record| item(lsn, record)).collect() };
                let multi_puts = Entry { lsn, items: coordinator_items(lsn, &records).collect() };
                single.track::<crate::standalone::Standalone>(&puts);
                // The journal of an earlier format has only puts.
                mixed.track::<crate::standalone::Standalone>(if rng.below(4) == 0 { &puts } else { &multi_puts });
            }
            assert!(mixed.bytes() >= single.bytes(), "seed {seed}: the estimate covers the completed values");
            assert_eq!(mixed.into_changes(), single.into_changes(), "seed {seed}");
        }
    }

    #[test]
    fn size_shrinks_when_keys_are_deleted() {
        let mut dirty = tracked(vec![vec![put(b"g1a", b"old"), put(b"g1b", b"old")]]);
        let before = dirty.bytes();
        dirty.delete_prefix(&Bytes::from_static(b"g1"));
        assert!(dirty.bytes() < before);
        assert!(!dirty.is_empty());
    }
}
