//! The entries and results of calls that operate on several groups, topics or partitions.

use std::collections::BTreeMap;

use streamkeeper_base::types::group_adjacent;
use streamkeeper_protocol::StrBytes;

use super::error::AdminError;
use super::types::TopicPartition;

/// One result per requested group, by group id.
pub type ByGroup<T> = BTreeMap<String, Result<T, AdminError>>;
/// One result per requested topic, by topic name.
pub type ByTopic<T> = BTreeMap<String, Result<T, AdminError>>;
/// One result per requested partition.
pub type ByPartition<T> = BTreeMap<TopicPartition, Result<T, AdminError>>;

/// Combines per-item results into one result, like the `all()` methods of Kafka's admin client.
///
/// # Errors
/// Returns the first error in key order.
pub fn all<K: Ord, T>(results: BTreeMap<K, Result<T, AdminError>>) -> Result<BTreeMap<K, T>, AdminError> {
    let mut values = BTreeMap::new();
    for (key, result) in results {
        values.insert(key, result?);
    }
    Ok(values)
}

/// Builds an entry of a request from each partition's index and value, and groups the entries by topic.
pub(super) fn topic_entries<T, E>(
    values: &BTreeMap<TopicPartition, T>,
    entry: impl Fn(i32, &T) -> E,
) -> impl Iterator<Item = (StrBytes, Vec<E>)> {
    let entries = values.iter().map(move |(key, value)| (key.topic.as_str(), entry(key.partition, value)));
    group_adjacent(entries).into_iter().map(|(topic, entries)| (StrBytes::from(topic), entries))
}
