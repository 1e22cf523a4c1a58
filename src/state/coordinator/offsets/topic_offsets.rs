//! Compact in-memory storage for one group's committed offsets of one topic.
//!
//! A million offsets must fit in memory and load quickly, so each topic's offsets are a sorted vector of fixed-size
//! entries. Loading reads them in key order and therefore only appends.

use streamkeeper_base::types::{Lsn, TimestampMs};

use crate::coordinator::OffsetCommitValue;

/// One committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedOffset {
    pub partition: i32,
    /// The committed leader epoch, or -1 if there is none.
    pub leader_epoch: i32,
    pub offset: i64,
    pub commit_timestamp: TimestampMs,
    /// The LSN at which the offset was received. For a transactional offset, this is the LSN of its pending record.
    pub(crate) received_lsn: Lsn,
    extra: Extra,
}

/// An offset's optional fields. Empty metadata needs no allocation.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Extra {
    /// The client's metadata string.
    Metadata(Box<str>),
    /// Metadata plus an explicit expiration time, which only very old clients set.
    Expiring(Box<Expiring>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Expiring {
    expire_timestamp: TimestampMs,
    metadata: Box<str>,
}

impl CommittedOffset {
    /// Converts a stored value. The topic id is left out because it is kept once per topic.
    pub fn new(lsn: Lsn, partition: i32, value: &OffsetCommitValue) -> Self {
        let metadata = Box::from(value.metadata.as_str());
        let extra = match value.expire_timestamp {
            None => Extra::Metadata(metadata),
            Some(expire_timestamp) => Extra::Expiring(Box::new(Expiring { expire_timestamp, metadata })),
        };
        Self {
            partition,
            leader_epoch: value.leader_epoch,
            offset: value.offset,
            commit_timestamp: value.commit_timestamp,
            received_lsn: value.sent.unwrap_or(lsn),
            extra,
        }
    }

    /// The client's metadata string, empty if there is none.
    pub fn metadata(&self) -> &str {
        match &self.extra {
            Extra::Metadata(metadata) => metadata,
            Extra::Expiring(expiring) => &expiring.metadata,
        }
    }

    /// The explicit expiration time, if the client set a retention time.
    pub fn expire_timestamp(&self) -> Option<TimestampMs> {
        match &self.extra {
            Extra::Expiring(expiring) if !self.is_reset() => Some(expiring.expire_timestamp),
            _ => None,
        }
    }

    /// Whether an operator has set the offset, in a running group or in a streams group. A restore does not count.
    pub(in crate::coordinator) fn is_reset(&self) -> bool {
        matches!(&self.extra, Extra::Expiring(it) if it.expire_timestamp == OffsetCommitValue::RESET_MARK)
    }
}

/// Offsets sorted by partition, at most one per partition.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct TopicOffsets(Vec<CommittedOffset>);

impl TopicOffsets {
    pub(super) fn single(offset: CommittedOffset) -> Self {
        Self(vec![offset])
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn get(&self, partition: i32) -> Option<&CommittedOffset> {
        let index = self.position(partition).ok()?;
        self.0.get(index)
    }

    pub(super) fn get_mut(&mut self, partition: i32) -> Option<&mut CommittedOffset> {
        let index = self.position(partition).ok()?;
        self.0.get_mut(index)
    }

    /// Inserts or replaces an offset. Returns `true` if the partition had none.
    pub(super) fn insert(&mut self, offset: CommittedOffset) -> bool {
        match self.position(offset.partition) {
            Ok(index) => {
                *self.0.get_mut(index).expect("the search has found this index") = offset;
                false
            }
            Err(index) => {
                if self.0.len() == self.0.capacity() {
                    self.0.reserve_exact(capacity_increment(self.0.len()));
                }
                self.0.insert(index, offset);
                true
            }
        }
    }

    /// Removes a partition's offset. Returns `true` if there was one.
    pub(super) fn remove(&mut self, partition: i32) -> bool {
        let Ok(index) = self.position(partition) else { return false };
        self.0.remove(index);
        true
    }

    /// Iterates in partition order.
    pub(super) fn iter(&self) -> std::slice::Iter<'_, CommittedOffset> {
        self.0.iter()
    }

    /// Returns the offsets of all partitions with a lower index than `partition`.
    pub(super) fn below(&self, partition: i32) -> &[CommittedOffset] {
        let (Ok(end) | Err(end)) = self.position(partition);
        self.0.split_at(end).0
    }

    pub(super) fn as_slice(&self) -> &[CommittedOffset] {
        &self.0
    }

    fn position(&self, partition: i32) -> Result<usize, usize> {
        // Fast path: most groups have an offset for every partition, so the partition index is the position.
        if let Ok(index) = usize::try_from(partition)
            && self.0.get(index).is_some_and(|slot| slot.partition == partition)
        {
            return Ok(index);
        }
        match self.0.last() {
            // Loading and first commits insert partitions in ascending order.
            Some(last) if last.partition < partition => Err(self.0.len()),
            _ => self.0.binary_search_by_key(&partition, |slot| slot.partition),
        }
    }
}

/// How many entries to add when a vector is full. Doubling would waste up to half the memory. Growing by a quarter
/// still gives amortized constant cost per entry.
pub(super) fn capacity_increment(len: usize) -> usize {
    len / 4 + 1
}

#[cfg(test)]
mod tests {
    use streamkeeper_base::types::TopicId;

    use super::*;

    fn value(offset: i64) -> OffsetCommitValue {
        OffsetCommitValue {
            offset,
            leader_epoch: 3,
            metadata: "note".to_owned(),
            commit_timestamp: TimestampMs(5),
            expire_timestamp: None,
            topic_id: TopicId::ZERO,
            sent: None,
        }
    }

    #[test]
    fn offset_takes_48_bytes_with_little_spare_capacity() {
        assert_eq!(size_of::<CommittedOffset>(), 48);
        let mut offsets = TopicOffsets::default();
        for partition in 0..10_000 {
            offsets.insert(CommittedOffset::new(Lsn(1), partition, &value(1)));
        }
        assert!(offsets.0.capacity() <= offsets.len() * 5 / 4 + 1, "{}", offsets.0.capacity());
    }

    #[test]
    fn metadata_is_kept_with_and_without_expire_timestamp() {
        let expiring = OffsetCommitValue { expire_timestamp: Some(TimestampMs(9)), ..value(1) };
        let offset = CommittedOffset::new(Lsn(1), 0, &expiring);
        assert_eq!((offset.metadata(), offset.expire_timestamp()), ("note", Some(TimestampMs(9))));
        let offset = CommittedOffset::new(Lsn(1), 0, &value(1));
        assert_eq!((offset.metadata(), offset.expire_timestamp()), ("note", None));
    }

    #[test]
    fn offsets_are_sorted_regardless_of_insertion_order() {
        let mut offsets = TopicOffsets::default();
        for partition in [5, 1, 9, 3, 1] {
            offsets.insert(CommittedOffset::new(Lsn(1), partition, &value(partition.into())));
        }
        assert!(offsets.remove(3));
        assert!(!offsets.remove(3));
        assert_eq!(offsets.iter().map(|slot| slot.partition).collect::<Vec<_>>(), [1, 5, 9]);
        assert_eq!(offsets.below(9).len(), 2);
        assert_eq!(offsets.below(2).len(), 1);
        assert_eq!(offsets.below(99).len(), 3);
        assert_eq!(offsets.get(5).map(|slot| slot.offset), Some(5));
        assert_eq!(offsets.get(4), None);
    }
}
