//! What the maps of changed keys have in common: prefix deletion, and the cost of a key.

use std::collections::BTreeMap;
use std::ops::Bound;

/// Removes the entries whose keys start with `prefix`. Returns the sum of `bytes_of` over those entries.
pub(super) fn remove_prefixed<V>(
    map: &mut BTreeMap<Box<[u8]>, V>,
    prefix: &[u8],
    bytes_of: impl Fn(&[u8], &V) -> usize,
) -> usize {
    let following = map.range::<[u8], _>((Bound::Included(prefix), Bound::Unbounded)).map(|(key, _)| key);
    let matching: Vec<Box<[u8]>> = following.take_while(|key| key.starts_with(prefix)).cloned().collect();

    let mut removed_bytes = 0;
    for key in matching {
        let value = map.remove(&key).expect("the key was just found");
        removed_bytes += bytes_of(&key, &value);
    }
    removed_bytes
}

/// What a changed key counts toward the next checkpoint's memory. The KV store writes a long key in parts, which takes
/// several times its size.
pub(super) fn key_cost(key: &[u8]) -> usize {
    const LONG_KEY_BYTES: usize = 256;
    if key.len() > LONG_KEY_BYTES { 4 * key.len() } else { key.len() }
}
