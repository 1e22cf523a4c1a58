//! Applies a record to the map that holds the values of its type.

use std::collections::BTreeMap;

/// Inserts the value, or removes the key if the value is `None` (a tombstone).
pub(in crate::coordinator) fn put<K: Ord + Clone, V: Clone>(values: &mut BTreeMap<K, V>, key: &K, value: Option<&V>) {
    if let Some(value) = value {
        values.insert(key.clone(), value.clone());
    } else {
        values.remove(key);
    }
}
