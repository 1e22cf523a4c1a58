//! Builds the assignor's input and computes a new target assignment (Kafka's `TargetAssignmentBuilder`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use streamkeeper_base::types::holds::Holds;
use streamkeeper_base::types::{InstanceId, MemberId, MetadataImage, PersistentMap, TopicId, TopicImage, TopicName};

use super::Partitions;
use super::assignor::{self, Assignment, GroupSpec, MemberSpec};
use super::holds::is_drained;
use super::records::ConsumerGroupMemberMetadataValue;
use super::subscription::SubscribedTopics;

/// An assignor's memory for a topic in a distinct subscription.
const SUBSCRIPTION_BYTES: usize = 32;
/// Its memory for a subscriber of a topic, unless all subscriptions are equal.
const SUBSCRIBER_BYTES: usize = 16;
/// Its memory for a member, for a topic in a member's target, and for a partition.
const MEMBER_BYTES: usize = 1024;
const TARGET_TOPIC_BYTES: usize = 160;
const PARTITION_BYTES: usize = 32;

/// A member to assign partitions to.
pub(super) struct Candidate<'a> {
    pub(super) metadata: &'a ConsumerGroupMemberMetadataValue,
    /// The member's previous target assignment.
    pub(super) target: Option<&'a Partitions>,
}

/// What an assignor needs of a group. It shares the large parts with the group, so it is cheap to build.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssignorInput {
    members: Vec<MemberInput>,
    drained: Vec<MemberId>,
    topics: PersistentMap<TopicName, Arc<TopicImage>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct MemberInput {
    id: MemberId,
    instance_id: Option<InstanceId>,
    names: Arc<BTreeSet<TopicName>>,
    /// The topics that match the member's regex.
    matched: Option<Arc<BTreeSet<TopicName>>>,
    target: Option<Partitions>,
}

impl MemberInput {
    /// Members with equal keys have the same topics. Those with the same regex share its matches.
    fn subscription_key(&self) -> impl Ord {
        (self.matched.as_ref().map(Arc::as_ptr), self.names.len(), &self.names)
    }

    fn topic_count(&self) -> usize {
        self.names.len() + self.matched.as_deref().map_or(0, BTreeSet::len)
    }
}

impl AssignorInput {
    pub(super) fn new(
        candidates: &BTreeMap<&MemberId, Candidate<'_>>,
        topics: SubscribedTopics<'_>,
        image: &MetadataImage,
        holds: &Holds,
    ) -> Self {
        let (drained, members): (Vec<_>, Vec<_>) =
            candidates.iter().partition(|(id, it)| is_drained(holds, id, it.metadata));
        let drained = drained.into_iter().map(|(id, _)| (*id).clone()).collect();
        let members = members.into_iter().map(|(id, Candidate { metadata, target })| MemberInput {
            id: (*id).clone(),
            instance_id: metadata.instance_id.clone(),
            names: Arc::clone(&metadata.subscribed_topic_names),
            matched: metadata.subscribed_topic_regex.as_deref().and_then(|pattern| topics.of_regex(pattern)).cloned(),
            target: target.cloned(),
        });
        Self { members: members.collect(), drained, topics: image.topics.clone() }
    }

    /// The subscribed topics, summed over the members.
    pub(super) fn subscription_count(&self) -> usize {
        self.members.iter().map(MemberInput::topic_count).sum()
    }

    /// The estimated peak memory of an assignor, as if the group subscribed to all topics.
    pub(crate) fn memory_bytes(&self) -> usize {
        let partition_counts = self.topics.values().map(|topic| usize::try_from(topic.partition_count).unwrap_or(0));
        let partition_count: usize = partition_counts.sum();
        let distinct: BTreeMap<_, _> =
            self.members.iter().map(|member| (member.subscription_key(), member.topic_count())).collect();
        let subscriber_count = if distinct.len() > 1 { self.subscription_count() } else { 0 };
        SUBSCRIPTION_BYTES * distinct.values().sum::<usize>()
            + SUBSCRIBER_BYTES * subscriber_count
            + MEMBER_BYTES * self.members.len()
            + TARGET_TOPIC_BYTES * partition_count.min(self.subscription_count())
            + PARTITION_BYTES * partition_count
    }

    /// Runs the assignor with this name.
    pub(crate) fn assign(&self, name: &str) -> Assignment {
        let spec = self.spec();
        let mut targets = if spec.members.is_empty() { Assignment::new() } else { assignor::assign(name, &spec) };
        assert_complete(&spec, &targets);
        targets.extend(self.drained.iter().map(|id| (id.clone(), Partitions::default())));
        targets
    }

    /// Looks up the subscribed topics, and omits those that do not exist.
    fn spec(&self) -> GroupSpec<'_> {
        let mut spec = GroupSpec::default();
        // Most members have the same subscription, so members with equal subscriptions share one topic set.
        let mut topic_sets = BTreeMap::new();
        let mut ids_by_name = BTreeMap::new();
        for member @ MemberInput { id, instance_id, names, matched, target } in &self.members {
            let subscribed = topic_sets.entry(member.subscription_key()).or_insert_with(|| {
                let topic_ids = names.iter().chain(matched.as_deref().into_iter().flatten()).filter_map(|name| {
                    *ids_by_name.entry(name).or_insert_with(|| {
                        let topic = self.topics.get(name)?;
                        spec.topics.insert(topic.id, topic.partition_count);
                        Some(topic.id)
                    })
                });
                Arc::new(topic_ids.collect::<BTreeSet<_>>())
            });
            let subscribed = Arc::clone(subscribed);
            let member = MemberSpec { instance_id: instance_id.as_deref(), subscribed, assigned: target.as_ref() };
            spec.members.insert(id, member);
        }
        spec
    }
}

/// Asserts that `targets` gives every partition in `spec` to exactly one subscriber.
fn assert_complete(spec: &GroupSpec<'_>, targets: &Assignment) {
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
