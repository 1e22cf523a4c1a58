//! Removes duplicate items from a request, and limits overlong topic names, before it is authorized and handled.
//!
//! Without this step, a small request could get a huge response by naming one large item, such as a group, many times.
//! Each API's spec chooses among the functions here.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use streamkeeper_base::types::{ErrorCode, topic_names};

use super::StrBytes;

/// Limits the work caused by topic names that are too long to be valid. The work is name length times partition count,
/// summed over all such topics in a request. Handlers compare a topic's name once per partition, so without this limit
/// their time would be quadratic in the request size.
const LONG_NAME_WORK_MAX: usize = 4 << 20;

/// Applies [`check_names`] to `$topics`. `$name` and `$partitions` are the field names to use.
macro_rules! check_topics {
    ($topics:expr, $name:ident, $partitions:ident) => {
        $crate::normalize::check_names($topics.map(|topic| (&topic.$name, topic.$partitions.len())))
    };
}
pub(super) use check_topics;

/// Merges the entries that name the same topic, then removes each topic's partitions whose `$key` is a duplicate.
macro_rules! merge_topics {
    ($topics:expr, $name:ident $(+ $id:ident)?, $partitions:ident, $key:expr) => {{
        let topics: &mut Vec<_> = $topics;
        $crate::normalize::merge(
            topics,
            |topic| (topic.$name.clone(), $(topic.$id)?),
            |first, repeat| first.$partitions.extend(repeat.$partitions),
        );
        for topic in topics {
            $crate::normalize::dedup_by(&mut topic.$partitions, $key);
        }
    }};
}
pub(super) use merge_topics;

/// Keeps the duplicates in a list, because its handler deals with them. As in Kafka, either the last occurrence wins or
/// a duplicate is an error.
pub(super) fn leave_to_handler<T>(_: &mut Vec<T>) {}

/// Keeps the duplicates in a list, because each occurrence gets its own result, as in Kafka. Use this if clients match
/// the results by position, or if a result is too small to inflate the response.
pub(super) fn respond_to_each<T>(_: &mut Vec<T>) {}

/// The keys of the items of a nullable list.
pub(super) fn keys_of<T, K>(list: Option<&[T]>, key: impl Fn(&T) -> K) -> Option<Vec<K>> {
    list.map(|list| list.iter().map(key).collect())
}

/// Enforces [`LONG_NAME_WORK_MAX`], given each topic's name and partition count.
pub(super) fn check_names<'a>(topics: impl Iterator<Item = (&'a StrBytes, usize)>) -> Result<(), ErrorCode> {
    let overlong_topics = topics.filter(|(name, _)| name.len() > topic_names::BYTES_MAX);
    let work = overlong_topics.map(|(name, count)| name.len().saturating_mul(count)).fold(0, usize::saturating_add);
    if work > LONG_NAME_WORK_MAX { Err(ErrorCode::InvalidTopicException) } else { Ok(()) }
}

/// Removes duplicate names. Clients match the results by name, so one result serves every occurrence.
pub(super) fn dedup(names: &mut Vec<StrBytes>) {
    dedup_by(names, StrBytes::clone);
}

/// Keeps the first of the items with the same key, preserving their order.
pub(super) fn dedup_by<T, K: Ord>(items: &mut Vec<T>, key: impl Fn(&T) -> K) {
    merge(items, key, |_, _| ());
}

/// Merges each item into the first item with the same key. Usually the keys are strictly ascending. Such a list has no
/// duplicates, so it is not copied.
pub(super) fn merge<T, K: Ord>(items: &mut Vec<T>, key: impl Fn(&T) -> K, merge_into: impl Fn(&mut T, T)) {
    if items.is_sorted_by(|previous, next| key(previous) < key(next)) {
        return;
    }
    let mut positions = BTreeMap::new();
    for item in std::mem::take(items) {
        match positions.entry(key(&item)) {
            Entry::Vacant(position) => {
                position.insert(items.len());
                items.push(item);
            }
            Entry::Occupied(position) => {
                if let Some(first) = items.get_mut(*position.get()) {
                    merge_into(first, item);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
