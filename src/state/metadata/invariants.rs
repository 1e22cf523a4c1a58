//! The invariants of a metadata decision. They hold whatever the stored state is.

use std::collections::BTreeSet;

use super::{ClusterMetadata, Record};

impl ClusterMetadata {
    /// Asserts that the records of a decision are a valid next step for the image.
    pub(super) fn assert_valid_changes(&self, records: &[Record]) {
        let mut created = BTreeSet::new();
        for record in records {
            match record {
                Record::Cluster { value } => {
                    let is_monotonic = value.is_some_and(|value| value.leader_epoch >= self.image.leader_epoch);
                    assert!(is_monotonic, "the leader epoch never decreases");
                }
                Record::Topic { topic_id, value: Some(next) } => {
                    if let Some(stored) = self.image.topic_by_id(*topic_id) {
                        assert_eq!(next.name, stored.name, "a topic keeps its name");
                        assert!(next.partition_count >= stored.partition_count, "a topic never loses partitions");
                    } else {
                        assert!(next.partition_count > 0, "a new topic has partitions");
                        // If the name were in use, replay would silently drop the topic that has it.
                        assert!(self.image.topic(&next.name).is_none(), "a new topic has an unused name");
                        let is_first = created.insert(&next.name);
                        assert!(is_first, "a decision creates a topic only once");
                    }
                }
                Record::Topic { topic_id, value: None } => {
                    assert!(self.image.topic_by_id(*topic_id).is_some(), "only an existing topic is deleted");
                }
                Record::GroupConfig { .. } | Record::BrokerConfig { .. } => {}
            }
        }
    }
}
