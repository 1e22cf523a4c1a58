//! Counts that are maintained with each change, so that reading one needs no scan of the members or groups.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::ops::Deref;

/// A count for each key. A key whose count is zero has no entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::coordinator) struct Counts<K>(BTreeMap<K, usize>);

impl<K> Default for Counts<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K> Deref for Counts<K> {
    type Target = BTreeMap<K, usize>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<K: Ord + Clone> Counts<K> {
    pub(in crate::coordinator) fn of(&self, key: &K) -> usize {
        self.0.get(key).copied().unwrap_or(0)
    }

    pub(in crate::coordinator) fn increment(&mut self, key: &K) {
        if let Some(count) = self.0.get_mut(key) {
            *count += 1;
        } else {
            self.0.insert(key.clone(), 1);
        }
    }

    pub(in crate::coordinator) fn decrement<Q: Ord + ?Sized>(&mut self, key: &Q)
    where
        K: Borrow<Q>,
    {
        let count = self.0.get_mut(key).expect("the key has been counted");
        *count -= 1;
        if *count == 0 {
            self.0.remove(key);
        }
    }

    /// Moves one item from one key to another. `None` means that the item is not counted.
    pub(in crate::coordinator) fn transfer(&mut self, from: Option<K>, to: Option<K>) {
        if from == to {
            return;
        }
        if let Some(key) = from {
            self.decrement::<K>(&key);
        }
        if let Some(key) = to {
            self.increment(&key);
        }
    }
}
