//! Prefix deletion in the maps that hold changed keys.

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
