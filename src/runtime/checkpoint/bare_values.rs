//! The latest values from multi-puts. They get their complete keys and envelopes only when they are stored.
//!
//! A *multi-put* is the journal item that the committed offsets of one group and topic share.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use streamkeeper_base::stored::envelope;
use streamkeeper_base::types::Lsn;
use streamkeeper_storage::journal::MultiPut;

use super::prefixes::{key_cost, remove_prefixed};

/// The estimated memory of a value once it has a key and an envelope, excluding the key's prefix and the payload.
const VALUE_OVERHEAD_BYTES: usize = 128;

/// The latest value of each key that a multi-put has set.
#[derive(Debug, Default)]
pub(super) struct BareValues {
    /// The values by key prefix, and then by key suffix as a big-endian number.
    by_prefix: BTreeMap<Box<[u8]>, BTreeMap<u32, BareValue>>,
    bytes: usize,
}

#[derive(Debug, Default)]
struct BareValue {
    record_type: u8,
    version: u16,
    lsn: Lsn,
    payload: Vec<u8>,
}

impl BareValue {
    fn estimated_bytes(&self, prefix: &[u8]) -> usize {
        key_cost(prefix) + self.payload.len() + VALUE_OVERHEAD_BYTES
    }
}

impl BareValues {
    pub(super) fn set(&mut self, lsn: Lsn, put: &MultiPut) {
        let values = match self.by_prefix.get_mut(&put.prefix) {
            Some(values) => values,
            None => self.by_prefix.entry(put.prefix.clone()).or_default(),
        };
        for (suffix, payload) in put.values() {
            let value = match values.entry(u32::from_be_bytes(suffix)) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(entry) => {
                    self.bytes += key_cost(&put.prefix) + VALUE_OVERHEAD_BYTES;
                    entry.insert(BareValue::default())
                }
            };
            self.bytes = self.bytes + payload.len() - value.payload.len();

            value.record_type = put.record_type;
            value.version = put.version;
            value.lsn = lsn;
            if value.payload.len() == payload.len() {
                value.payload.copy_from_slice(payload);
            } else {
                value.payload = payload.to_vec();
            }
        }
    }

    /// Drops the value of `key`, if there is one.
    pub(super) fn remove(&mut self, key: &[u8]) {
        let Some((prefix, suffix)) = key.split_last_chunk() else { return };
        let Some(values) = self.by_prefix.get_mut(prefix) else { return };
        if let Some(value) = values.remove(&u32::from_be_bytes(*suffix)) {
            self.bytes -= value.estimated_bytes(prefix);
        }
        if values.is_empty() {
            self.by_prefix.remove(prefix);
        }
    }

    /// Drops the values whose keys start with `deleted`. The comparison ignores each key's four-byte suffix, so
    /// `deleted` must not extend into a suffix.
    pub(super) fn remove_prefix(&mut self, deleted: &[u8]) {
        self.bytes -= remove_prefixed(&mut self.by_prefix, deleted, |prefix, values| {
            values.values().map(|value| value.estimated_bytes(prefix)).sum()
        });
    }

    /// The approximate memory that the values need until they are stored.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_prefix.is_empty()
    }

    /// The keys and values as the KV store holds them.
    pub(super) fn into_entries(self) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
        self.by_prefix.into_iter().flat_map(|(prefix, values)| {
            values.into_iter().map(move |(suffix, value)| {
                let key = [&*prefix, &suffix.to_be_bytes()].concat();
                let stored = envelope::wrap(&key, value.record_type, value.version, value.lsn, &value.payload);
                (key, stored)
            })
        })
    }
}
