//! Assigns numeric ids to values that are too long to serve as their own storage key.

use std::collections::BTreeMap;

/// A bidirectional map between ids and values.
#[derive(Debug)]
pub(super) struct IdMap<T> {
    values: BTreeMap<i64, T>,
    ids: BTreeMap<T, i64>,
}

impl<T> Default for IdMap<T> {
    fn default() -> Self {
        Self { values: BTreeMap::new(), ids: BTreeMap::new() }
    }
}

impl<T: Clone + Ord> IdMap<T> {
    /// Sets or removes the value of `id`, and returns the previous value.
    pub(super) fn set(&mut self, id: i64, value: Option<&T>) -> Option<T> {
        let previous = self.values.remove(&id);
        if let Some(old_value) = &previous {
            self.ids.remove(old_value);
        }
        if let Some(new_value) = value {
            self.values.insert(id, new_value.clone());
            self.ids.insert(new_value.clone(), id);
        }
        previous
    }

    pub(super) fn get(&self, id: i64) -> Option<&T> {
        self.values.get(&id)
    }

    pub(super) fn id_of(&self, value: &T) -> Option<i64> {
        self.ids.get(value).copied()
    }

    /// An id above all ids in use.
    pub(super) fn next_id(&self) -> i64 {
        self.values.last_key_value().map_or(0, |(id, _)| id + 1)
    }

    pub(super) fn len(&self) -> usize {
        self.values.len()
    }
}
