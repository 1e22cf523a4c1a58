//! The `simple` assignor (Kafka's `SimpleAssignor`). Every partition gets a member, every member gets a partition, and
//! as few partitions as possible move.
//!
//! Topics with the same subscribers are assigned together. With M subscribers and P partitions in those topics, each
//! partition has ⌈M/P⌉ slots for members, and the slots are spread evenly across the members.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use streamkeeper_base::types::{MemberId, MetadataImage, TopicId};

use super::group::{Subscriptions, subscribed_topics};
use super::{Partitions, ShareGroup};

/// The assignor name in `ShareGroupDescribe` responses.
pub(super) const NAME: &str = "simple";

/// Computes the target assignment of each member.
pub(super) fn assign<'a>(
    group: &ShareGroup,
    subscriptions: &Subscriptions<'a>,
    image: &MetadataImage,
) -> BTreeMap<&'a MemberId, Partitions> {
    let mut pools: BTreeMap<Vec<&MemberId>, Vec<(TopicId, i32)>> = BTreeMap::new();
    for topic in subscribed_topics(subscriptions, image) {
        let members = subscriptions.iter().filter(|(_, names)| names.contains(&topic.name)).map(|(member, _)| *member);
        let partitions = group.initialized.of_key(&topic.id).iter().map(|partition| (topic.id, *partition));
        pools.entry(members.collect()).or_default().extend(partitions);
    }

    let mut targets: BTreeMap<_, _> = subscriptions.keys().map(|member| (*member, Partitions::default())).collect();
    for (members, partitions) in &pools {
        if partitions.is_empty() {
            continue;
        }
        for (member, assigned) in spread(group, members, partitions) {
            let assigned: Partitions = assigned.into_iter().collect();
            targets.entry(member).or_default().extend(&assigned);
        }
    }
    targets
}

/// Assigns `partitions` to `members`, who all subscribe to them. Members keep previous partitions up to their quota.
fn spread<'a>(
    group: &ShareGroup,
    members: &[&'a MemberId],
    partitions: &[(TopicId, i32)],
) -> Vec<(&'a MemberId, Vec<(TopicId, i32)>)> {
    let slots_per_partition = members.len().div_ceil(partitions.len());
    let slot_count = slots_per_partition * partitions.len();
    let quota = |rank: usize| slot_count / members.len() + usize::from(rank < slot_count % members.len());
    let mut slots = FreeSlots(partitions.iter().map(|partition| (*partition, slots_per_partition)).collect());

    let mut assignments = Vec::with_capacity(members.len());
    for member in members {
        let previous = group.target_of(member).into_iter().flat_map(Partitions::iter);
        let mut previous: Vec<_> = previous.map(|(topic, partition)| (*topic, partition)).collect();
        previous.retain(|partition| slots.0.contains_key(partition));
        assignments.push((*member, previous));
    }
    // The members that already have the most partitions get the larger quotas.
    assignments.sort_by_key(|(_, previous)| Reverse(previous.len()));

    // Each member keeps its previous partitions, the highest first, as far as its quota and the free slots allow.
    for (rank, (_, assigned)) in assignments.iter_mut().enumerate() {
        let previous = std::mem::take(assigned);
        for partition in previous.into_iter().rev() {
            if assigned.len() == quota(rank) {
                break;
            }
            let was_free = slots.take(partition);
            if was_free {
                assigned.push(partition);
            }
        }
    }

    // Each member fills its quota with partitions that it does not have yet. If each partition has a single slot, a
    // partition with a free slot cannot be in `assigned`, so that search is skipped.
    for (rank, (_, assigned)) in assignments.iter_mut().enumerate() {
        let free =
            slots.0.keys().copied().filter(|partition| slots_per_partition == 1 || !assigned.contains(partition));
        let additional: Vec<_> = free.take(quota(rank) - assigned.len()).collect();
        for partition in additional {
            let was_free = slots.take(partition);
            assert!(was_free, "only partitions with a free slot have an entry");
            assigned.push(partition);
        }
    }

    assert!(slots.0.values().all(|free| *free < slots_per_partition), "every partition has a member");
    assert!(assignments.iter().all(|(_, assigned)| !assigned.is_empty()), "every member has a partition");
    assignments
}

/// The number of free member slots of each partition. Full partitions have no entry.
struct FreeSlots(BTreeMap<(TopicId, i32), usize>);

impl FreeSlots {
    /// Takes a slot of the partition. Returns `false` if the partition is full.
    fn take(&mut self, partition: (TopicId, i32)) -> bool {
        let Some(remaining) = self.0.remove(&partition) else { return false };
        if remaining > 1 {
            self.0.insert(partition, remaining - 1);
        }
        true
    }
}
