//! Builds the assignor's input and the records of a new target assignment (Kafka's `TargetAssignmentBuilder`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Partitions;
use super::assignor::{Assignment, GroupSpec, MemberSpec};
use super::records::{
    ConsumerGroupMemberMetadataValue, ConsumerGroupTargetAssignmentMemberValue,
    ConsumerGroupTargetAssignmentMetadataValue,
};
use super::subscription::SubscribedTopics;
use crate::state::coordinator::Record;
use crate::types::{GroupId, MemberId, MetadataImage, TopicId};

/// A member to assign partitions to.
pub(super) struct Candidate<'a> {
    pub(super) metadata: &'a ConsumerGroupMemberMetadataValue,
    /// The member's previous target assignment.
    pub(super) target: Option<&'a Partitions>,
}

/// Builds the assignor's input. Topics that do not exist are omitted.
pub(super) fn spec<'a>(
    candidates: &BTreeMap<&'a MemberId, Candidate<'a>>,
    topics: SubscribedTopics<'a>,
    image: &MetadataImage,
) -> GroupSpec<'a> {
    let mut spec = GroupSpec::default();
    // Most members have the same subscription, so members with equal subscriptions share one topic set.
    let mut topic_sets = BTreeMap::new();
    let mut ids_by_name = BTreeMap::new();
    for (member_id, Candidate { metadata, target }) in candidates {
        let key = (&metadata.subscribed_topic_names, &metadata.subscribed_topic_regex);
        let subscribed = topic_sets.entry(key).or_insert_with(|| {
            let topic_ids = topics.of_member(metadata).filter_map(|name| {
                *ids_by_name.entry(name).or_insert_with(|| {
                    let topic = image.topic(name)?;
                    spec.topics.insert(topic.id, topic.partition_count);
                    Some(topic.id)
                })
            });
            Arc::new(topic_ids.collect::<BTreeSet<_>>())
        });
        let member = MemberSpec {
            instance_id: metadata.instance_id.as_deref(),
            subscribed: Arc::clone(subscribed),
            assigned: *target,
        };
        spec.members.insert(member_id, member);
    }
    spec
}

/// Asserts that `targets` gives every partition in `spec` to exactly one subscriber.
pub(super) fn assert_complete(spec: &GroupSpec<'_>, targets: &Assignment) {
    assert!(spec.members.keys().copied().eq(targets.keys()), "exactly the members have a target assignment");
    let mut owned: BTreeMap<TopicId, Vec<i32>> = spec.topics.keys().map(|topic| (*topic, Vec::new())).collect();
    for (member, target) in spec.members.values().zip(targets.values()) {
        for (topic, partitions) in target.by_key() {
            assert!(member.subscribed.contains(topic), "only subscribers are assigned partitions");
            owned.entry(*topic).or_default().extend(partitions);
        }
    }
    for (mut partitions, partition_count) in owned.into_values().zip(spec.topics.values()) {
        partitions.sort_unstable();
        assert!(partitions.into_iter().eq(0..*partition_count), "every partition is assigned exactly once");
    }
}

/// The records of a new target assignment: one for each member whose target changed, followed by the assignment
/// metadata.
pub(super) fn records<'a>(
    group_id: &GroupId,
    targets: &Assignment,
    stored: impl Fn(&MemberId) -> Option<&'a Partitions>,
    metadata: &ConsumerGroupTargetAssignmentMetadataValue,
) -> Vec<Record> {
    let mut records = Vec::new();
    for (member_id, partitions) in targets {
        if stored(member_id) != Some(partitions) {
            records.push(member_record(group_id, member_id, partitions.clone()));
        }
    }
    let value = Some(metadata.clone());
    records.push(Record::ConsumerGroupTargetAssignmentMetadata { group: group_id.clone(), value });
    records
}

/// The record of one member's target assignment.
pub(super) fn member_record(group_id: &GroupId, member_id: &MemberId, topic_partitions: Partitions) -> Record {
    Record::ConsumerGroupTargetAssignmentMember {
        group: group_id.clone(),
        member: member_id.clone(),
        value: Some(ConsumerGroupTargetAssignmentMemberValue { topic_partitions }),
    }
}
