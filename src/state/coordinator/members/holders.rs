//! An index from each partition to the members that hold it, derived from their current assignments.
//!
//! Kafka keeps only the last holder it has seen. This index keeps every claim (one member holding one partition), so
//! the result does not depend on the order in which members are added and removed. If two members temporarily hold the
//! same partition, removing one claim leaves the other in place (see KAFKA-19862).

use std::collections::BTreeMap;

use super::partitions::{PartitionEpochs, PartitionKey};

/// What a member holds: the partitions or active tasks that are assigned to it, and those pending revocation.
pub(in crate::coordinator) type Claims<'a, K> = [&'a PartitionEpochs<K>; 2];

/// The holders of each partition. A holder appears once per claim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::coordinator) struct Holders<K, H>(BTreeMap<K, BTreeMap<i32, Vec<H>>>);

impl<K, H> Default for Holders<K, H> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: PartitionKey, H: Ord + Clone> Holders<K, H> {
    /// The holders of a partition.
    pub(in crate::coordinator) fn of(&self, key: &K::Borrowed, partition: i32) -> &[H] {
        self.0.get(key).and_then(|partitions| partitions.get(&partition)).map_or(&[], Vec::as_slice)
    }

    /// The total number of claims.
    pub(in crate::coordinator) fn count(&self) -> usize {
        self.0.values().flat_map(BTreeMap::values).map(Vec::len).sum()
    }

    /// Adds a claim. Holders are kept sorted so that equal sets of claims compare equal.
    pub(in crate::coordinator) fn add(&mut self, key: &K, partition: i32, holder: &H) {
        if !self.0.contains_key(key.borrow()) {
            self.0.insert(key.clone(), BTreeMap::new());
        }
        let partitions = self.0.get_mut(key.borrow()).expect("the key has just been added");
        let holders = partitions.entry(partition).or_default();
        let index = holders.partition_point(|other| other <= holder);
        holders.insert(index, holder.clone());
    }

    /// Removes a claim that was added before.
    pub(in crate::coordinator) fn remove(&mut self, key: &K, partition: i32, holder: &H) {
        let partitions = self.0.get_mut(key.borrow()).expect("the key has claims");
        let holders = partitions.get_mut(&partition).expect("the partition has claims");
        let index = holders.binary_search(holder).expect("the holder has a claim");
        holders.remove(index);
        if holders.is_empty() {
            partitions.remove(&partition);
        }
        if partitions.is_empty() {
            self.0.remove(key.borrow());
        }
    }
}
