//! A bounded cache of schema lookups.

use std::collections::{BTreeMap, VecDeque};

use streamkeeper_batch::schema::wire::SchemaKey;

use super::Lookup;

const ENTRIES_MAX: usize = 10_000;
/// The maximum total size of the schemas' texts. A record's key schema and value schema always fit together.
const TEXT_BYTES_MAX: usize = 64 << 20;

/// Evicts the oldest entries first.
#[derive(Default)]
pub(super) struct Cache {
    entries: BTreeMap<SchemaKey, Lookup>,
    order: VecDeque<SchemaKey>,
    text_bytes: usize,
}

impl Cache {
    pub(super) fn get(&self, key: SchemaKey) -> Option<&Lookup> {
        self.entries.get(&key)
    }

    /// Adds a key that is not cached yet.
    pub(super) fn insert(&mut self, key: SchemaKey, lookup: Lookup) {
        self.text_bytes += text_bytes(&lookup);
        self.entries.insert(key, lookup);
        self.order.push_back(key);
        while self.order.len() > ENTRIES_MAX || self.text_bytes > TEXT_BYTES_MAX {
            let Some(oldest) = self.order.pop_front() else { break };
            if let Some(evicted) = self.entries.remove(&oldest) {
                self.text_bytes -= text_bytes(&evicted);
            }
        }
    }
}

fn text_bytes(lookup: &Lookup) -> usize {
    match lookup {
        Ok(schema) => schema.text_bytes,
        Err(error) => error.to_string().len(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::RegistryError;
    use super::*;

    #[test]
    fn oldest_entries_are_evicted_by_count_and_by_size() {
        for (bytes, capacity) in [(1, ENTRIES_MAX), (TEXT_BYTES_MAX / 16, 16)] {
            let mut cache = Cache::default();
            let last = i32::try_from(capacity).unwrap();
            for id in 0..=last {
                cache.insert(SchemaKey::Id(id), Err(RegistryError::Unusable("x".repeat(bytes))));
            }
            assert_eq!([0, 1, last].map(|id| cache.get(SchemaKey::Id(id)).is_some()), [false, true, true]);
        }
    }
}
