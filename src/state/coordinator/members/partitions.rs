//! The set types used for assignment and reconciliation. They hold partitions keyed by topic, or tasks keyed by
//! subtopology.

use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use streamkeeper_base::types::{MetadataImage, TopicId, TopicImage};

use super::shared_map::SharedMap;

/// The key that partitions are grouped by: a topic id or a subtopology id.
pub trait PartitionKey: Ord + Clone + Borrow<Self::Borrowed> {
    /// The borrowed form of the key, used for lookups.
    type Borrowed: Ord + ?Sized;
}

impl PartitionKey for Arc<str> {
    type Borrowed = str;
}

impl PartitionKey for TopicId {
    type Borrowed = Self;
}

/// A set of partitions grouped by key. It never contains a key without partitions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PartitionSet<K: PartitionKey>(SharedMap<K, BTreeSet<i32>>);

/// A set of partitions, each with the target assignment epoch at which it was assigned to its member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PartitionEpochs<K: PartitionKey>(SharedMap<K, BTreeMap<i32, i32>>);

impl<K: PartitionKey> Default for PartitionSet<K> {
    fn default() -> Self {
        Self(SharedMap::default())
    }
}

impl<K: PartitionKey> Default for PartitionEpochs<K> {
    fn default() -> Self {
        Self(SharedMap::default())
    }
}

impl<K: PartitionKey> PartitionSet<K> {
    /// Builds a set from keys and their partitions.
    pub(crate) fn from_keys(partitions: impl IntoIterator<Item = (K, BTreeSet<i32>)>) -> Self {
        Self(partitions.into_iter().filter(|(_, partitions)| !partitions.is_empty()).collect())
    }

    /// Iterates over the keys and their partitions.
    pub(crate) fn by_key(&self) -> impl Iterator<Item = (&K, &BTreeSet<i32>)> {
        self.0.iter()
    }

    /// The partitions of one key.
    pub(crate) fn of_key(&self, key: &K::Borrowed) -> &BTreeSet<i32> {
        static NONE: BTreeSet<i32> = BTreeSet::new();
        self.0.get(key).unwrap_or(&NONE)
    }

    /// Returns `true` if the set has no partitions.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the number of partitions across all keys.
    pub fn len(&self) -> usize {
        self.0.values().map(BTreeSet::len).sum()
    }

    /// Adds a partition. Returns `true` if it was not already present.
    pub fn insert(&mut self, key: &K, partition: i32) -> bool {
        self.0.to_mut().entry(key.clone()).or_default().insert(partition)
    }

    /// Adds partitions of one key.
    pub fn insert_all(&mut self, key: &K, partitions: impl IntoIterator<Item = i32>) {
        let added: BTreeSet<i32> = partitions.into_iter().collect();
        if added.is_empty() {
            return;
        }
        let by_key = self.0.to_mut();
        if let Some(partitions) = by_key.get_mut(key.borrow()) {
            partitions.extend(added);
        } else {
            by_key.insert(key.clone(), added);
        }
    }

    /// Adds the partitions of another set.
    pub fn extend(&mut self, other: &Self) {
        for (key, partitions) in other.by_key() {
            self.insert_all(key, partitions.iter().copied());
        }
    }

    /// Removes a partition. Returns `true` if it was present.
    pub fn remove(&mut self, key: &K::Borrowed, partition: i32) -> bool {
        let by_key = self.0.to_mut();
        let Some(partitions) = by_key.get_mut(key) else { return false };
        let was_present = partitions.remove(&partition);
        if partitions.is_empty() {
            by_key.remove(key);
        }
        was_present
    }

    /// Returns `true` if the set contains the partition.
    pub fn contains(&self, key: &K::Borrowed, partition: i32) -> bool {
        self.0.get(key).is_some_and(|partitions| partitions.contains(&partition))
    }

    /// Returns the partitions for which `predicate` returns `true`.
    #[must_use]
    pub fn filter(&self, mut predicate: impl FnMut(&K::Borrowed, i32) -> bool) -> Self {
        let filter_key = |(key, partitions): (&K, &BTreeSet<i32>)| {
            let is_kept = |partition: &i32| predicate(key.borrow(), *partition);
            let kept: BTreeSet<i32> = partitions.iter().copied().filter(is_kept).collect();
            if kept.is_empty() { None } else { Some((key.clone(), kept)) }
        };
        Self(self.0.iter().filter_map(filter_key).collect())
    }

    /// Returns the partitions that are in both sets.
    #[must_use]
    pub fn intersection(&self, other: &Self) -> Self {
        self.filter(|key, partition| other.contains(key, partition))
    }

    /// Returns the partitions that are not in `other`.
    #[must_use]
    pub fn difference(&self, other: &Self) -> Self {
        self.filter(|key, partition| !other.contains(key, partition))
    }

    /// Iterates over the partitions, ordered by key and partition number.
    pub fn iter(&self) -> impl Iterator<Item = (&K, i32)> {
        self.0.iter().flat_map(|(key, partitions)| partitions.iter().map(move |partition| (key, *partition)))
    }

    /// Returns `true` if every partition in this set is also in `other`.
    pub fn is_subset(&self, other: &Self) -> bool {
        self.iter().all(|(key, partition)| other.contains(key.borrow(), partition))
    }

    /// Returns `true` if this set has no partition in common with `other`.
    pub fn is_disjoint(&self, other: &Self) -> bool {
        !self.iter().any(|(key, partition)| other.contains(key.borrow(), partition))
    }
}

impl PartitionSet<TopicId> {
    /// The partitions of each topic, with the topic's metadata. Deleted topics are omitted because they have no name.
    pub(crate) fn with_topics<'a>(&self, image: &'a MetadataImage) -> impl Iterator<Item = (&'a TopicImage, Vec<i32>)> {
        self.0.iter().filter_map(|(id, partitions)| {
            let topic: &TopicImage = image.topic_by_id(*id)?;
            Some((topic, partitions.iter().copied().collect()))
        })
    }
}

impl<K: PartitionKey> FromIterator<(K, i32)> for PartitionSet<K> {
    fn from_iter<I: IntoIterator<Item = (K, i32)>>(partitions: I) -> Self {
        let mut set = Self::default();
        for (key, partition) in partitions {
            set.insert(&key, partition);
        }
        set
    }
}

impl<K: PartitionKey> PartitionEpochs<K> {
    /// Builds a set in which all partitions have the same epoch.
    pub fn at_epoch(partitions: &PartitionSet<K>, epoch: i32) -> Self {
        let with_epoch = |(key, partitions): (&K, &BTreeSet<i32>)| {
            (key.clone(), partitions.iter().map(|partition| (*partition, epoch)).collect())
        };
        Self(partitions.0.iter().map(with_epoch).collect())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.values().map(BTreeMap::len).sum()
    }

    /// Adds a partition, or updates its epoch if it is already present.
    pub fn insert(&mut self, key: &K, partition: i32, epoch: i32) {
        self.0.to_mut().entry(key.clone()).or_default().insert(partition, epoch);
    }

    /// The epoch at which the partition was assigned, if it is in the set.
    pub(crate) fn epoch(&self, key: &K::Borrowed, partition: i32) -> Option<i32> {
        self.0.get(key)?.get(&partition).copied()
    }

    pub(crate) fn contains(&self, key: &K::Borrowed, partition: i32) -> bool {
        self.epoch(key, partition).is_some()
    }

    /// The partitions for which `predicate` returns `true`, with their epochs.
    pub(crate) fn filter(&self, mut predicate: impl FnMut(&K::Borrowed, i32) -> bool) -> Self {
        let filter_key = |(key, partitions): (&K, &BTreeMap<i32, i32>)| {
            let entries = partitions.iter().map(|(partition, epoch)| (*partition, *epoch));
            let kept: BTreeMap<i32, i32> =
                entries.filter(|(partition, _)| predicate(key.borrow(), *partition)).collect();
            if kept.is_empty() { None } else { Some((key.clone(), kept)) }
        };
        Self(self.0.iter().filter_map(filter_key).collect())
    }

    /// The partitions that are also in `other`, with their epochs.
    pub(crate) fn intersection(&self, other: &PartitionSet<K>) -> Self {
        self.filter(|key, partition| other.contains(key, partition))
    }

    /// The partitions that are not in `other`, with their epochs.
    pub(crate) fn difference(&self, other: &PartitionSet<K>) -> Self {
        self.filter(|key, partition| !other.contains(key, partition))
    }

    /// Whether this set has exactly the partitions of `other`.
    pub(crate) fn equals(&self, other: &PartitionSet<K>) -> bool {
        self.iter().map(|(key, partition, _)| (key, partition)).eq(other.iter())
    }

    /// Whether this set has no partition in common with `other`.
    pub(crate) fn is_disjoint(&self, other: &PartitionSet<K>) -> bool {
        !self.iter().any(|(key, partition, _)| other.contains(key.borrow(), partition))
    }

    /// Iterates over `(key, partition, epoch)`, ordered by key and partition number.
    pub fn iter(&self) -> impl Iterator<Item = (&K, i32, i32)> {
        self.0
            .iter()
            .flat_map(|(key, partitions)| partitions.iter().map(move |(partition, epoch)| (key, *partition, *epoch)))
    }

    /// The partitions without their epochs.
    pub(crate) fn to_set(&self) -> PartitionSet<K> {
        PartitionSet(
            self.0.iter().map(|(key, partitions)| (key.clone(), partitions.keys().copied().collect())).collect(),
        )
    }
}
