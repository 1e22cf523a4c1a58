//! Collects keys and values from an iterator with little generated code.

use std::collections::BTreeMap;

pub trait CollectMap<K: Ord, V>: Iterator<Item = (K, V)> + Sized {
    /// Like `collect`, which compiles a copy of the stable sort for each call. Use `collect` on hot paths and for large
    /// maps that live long, because it is faster and fills the nodes.
    fn collect_map(self) -> BTreeMap<K, V> {
        let mut map = BTreeMap::new();
        for (key, value) in self {
            map.insert(key, value);
        }
        map
    }
}

impl<K: Ord, V, I: Iterator<Item = (K, V)>> CollectMap<K, V> for I {}

/// Groups the values of adjacent entries that have the same key.
pub fn group_adjacent<K: PartialEq, V>(entries: impl Iterator<Item = (K, V)>) -> Vec<(K, Vec<V>)> {
    let mut groups: Vec<(K, Vec<V>)> = Vec::new();
    for (key, value) in entries {
        match groups.last_mut() {
            Some((last_key, values)) if *last_key == key => values.push(value),
            _ => groups.push((key, vec![value])),
        }
    }
    groups
}
