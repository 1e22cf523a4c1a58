//! The metadata hash of a topology's topics, which is stored in the group metadata record.

use streamkeeper_base::types::MetadataImage;

use super::records::StreamsGroupTopologyValue;
use super::topology::required_topics;
use crate::coordinator::members::topics;

/// Hashes the id, name and partition count of each required topic that exists. Returns 0 if none exists.
pub(crate) fn metadata_hash(topology: &StreamsGroupTopologyValue, image: &MetadataImage) -> i64 {
    let required = required_topics(topology);
    topics::metadata_hash(required.iter().filter_map(|name| image.topic(name)).map(AsRef::as_ref))
}

#[cfg(test)]
mod tests {
    use streamkeeper_base::types::{TopicId, TopicImage};

    use super::super::configure::testing::{image, topology};
    use super::*;

    #[test]
    fn the_hash_is_0_while_none_of_the_topics_exists() {
        let topology = topology("0: in >out");
        assert_eq!(metadata_hash(&topology, &image(&[])), 0);
        assert_eq!(metadata_hash(&topology, &image(&[("other", 1), ("out", 1)])), 0);
        assert_ne!(metadata_hash(&topology, &image(&[("in", 1)])), 0);
    }

    #[test]
    fn hash_depends_only_on_the_topics_of_the_topology() {
        let topology = topology("0: in >r\n1: <r #store");
        let baseline = metadata_hash(&topology, &image(&[("in", 2)]));
        let grown = metadata_hash(&topology, &image(&[("in", 3)]));
        let with_repartition = metadata_hash(&topology, &image(&[("in", 2), ("r", 2)]));
        let with_changelog = metadata_hash(&topology, &image(&[("in", 2), ("store", 2)]));
        let mut distinct = vec![baseline, grown, with_repartition, with_changelog];
        distinct.sort_unstable();
        distinct.dedup();
        assert_eq!(distinct.len(), 4);
        assert_eq!(metadata_hash(&topology, &image(&[("in", 2), ("other", 7)])), baseline);
    }

    #[test]
    fn hash_changes_when_a_topic_is_recreated() {
        let topology = topology("0: in");
        let before = image(&[("in", 1)]);
        let mut after = before.clone();
        let recreated = TopicImage { id: TopicId::from_bytes([9; 16]), ..(**before.topic("in").unwrap()).clone() };
        after.topics.insert("in".into(), recreated.into());
        assert_ne!(metadata_hash(&topology, &before), metadata_hash(&topology, &after));
    }

    #[test]
    fn hash_is_stable_across_releases() {
        let hash = metadata_hash(&topology("0: in other"), &image(&[("in", 2), ("other", 3)]));
        assert_eq!(hash, 1_534_449_927_923_974_665);
    }
}
