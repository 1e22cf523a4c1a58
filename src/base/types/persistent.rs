//! An ordered map for immutable images: a clone costs O(1), and a change copies only the path to its key.

use std::borrow::Borrow;
use std::fmt;
use std::ops::Deref;

use rpds::RedBlackTreeMapSync;

/// A persistent map with an in-place API like that of `BTreeMap`. Lookups and iterators come from the underlying tree.
#[derive(Clone, PartialEq, Eq)]
pub struct PersistentMap<K: Ord, V>(RedBlackTreeMapSync<K, V>);

impl<K: Ord, V> PersistentMap<K, V> {
    pub fn len(&self) -> usize {
        self.0.size()
    }

    pub fn insert(&mut self, key: K, value: V) {
        self.0.insert_mut(key, value);
    }

    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
        V: Clone,
    {
        let value = self.0.get(key)?.clone();
        self.0.remove_mut(key);
        Some(value)
    }

    /// Updates the value of a key. A missing key starts with the default value, and a key left with the default value
    /// is removed.
    pub fn update(&mut self, key: K, change: impl FnOnce(&mut V))
    where
        V: Clone + Default + PartialEq,
    {
        let mut value = self.0.get(&key).cloned().unwrap_or_default();
        change(&mut value);
        if value == V::default() {
            self.0.remove_mut(&key);
        } else {
            self.0.insert_mut(key, value);
        }
    }
}

impl<K: Ord, V> Default for PersistentMap<K, V> {
    fn default() -> Self {
        Self(RedBlackTreeMapSync::new_sync())
    }
}

impl<K: Ord, V> Deref for PersistentMap<K, V> {
    type Target = RedBlackTreeMapSync<K, V>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for PersistentMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        Self(entries.into_iter().collect())
    }
}

/// Shows the entries, not the shape of the tree, which depends on the order of changes.
impl<K: Ord + fmt::Debug, V: fmt::Debug> fmt::Debug for PersistentMap<K, V> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_map().entries(&self.0).finish()
    }
}
