//! The results of calls that operate on several groups, topics or partitions.

use std::collections::BTreeMap;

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
    results.into_iter().map(|(key, result)| Ok((key, result?))).collect()
}
