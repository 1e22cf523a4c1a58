//! The `uniform` assignor balances partition counts as evenly as subscriptions allow, in total and for each topic. It is
//! sticky: members keep their partitions where possible.

#![allow(clippy::indexing_slicing, reason = "members, topics and slots are numbered here, so a bad index is a bug")]

mod balance;
mod shares;

use std::collections::BTreeSet;

use streamkeeper_base::types::TopicId;

use super::{Assignment, GroupSpec, subscribers};
use crate::coordinator::consumer::Partitions;

pub(super) fn assign(group: &GroupSpec<'_>) -> Assignment {
    let mut ownership = Ownership::new(group);
    ownership.keep_all(group);
    if group.is_homogeneous() {
        shares::assign(&mut ownership);
    } else {
        let subscribers = subscribers(&group.topics, group.members.values().map(|member| &member.subscribed));
        balance::assign_remaining(&mut ownership, &subscribers);
        balance::balance_topics(&mut ownership, &subscribers);
    }
    ownership.into_assignment(group)
}

/// The owner value of an unassigned partition.
const UNASSIGNED: u32 = u32::MAX;

/// The assignment under construction. Members are identified by their index in the group. The partitions of all topics
/// form one flat list, and a partition's index in that list is its slot.
struct Ownership {
    topics: Vec<Topic>,
    /// The index of the owning member, by slot.
    owners: Vec<u32>,
    /// The number of partitions assigned to each member.
    loads: Vec<usize>,
}

struct Topic {
    id: TopicId,
    /// The slot of the topic's first partition.
    start: usize,
    partition_count: usize,
}

impl Topic {
    fn range(&self) -> std::ops::Range<usize> {
        self.start..self.start + self.partition_count
    }
}

impl Ownership {
    fn new(group: &GroupSpec<'_>) -> Self {
        let mut start = 0;
        let mut topics = Vec::with_capacity(group.topics.len());
        for (id, partition_count) in &group.topics {
            let partition_count = usize::try_from(*partition_count).unwrap_or(0);
            topics.push(Topic { id: *id, start, partition_count });
            start += partition_count;
        }
        Self { topics, owners: vec![UNASSIGNED; start], loads: vec![0; group.members.len()] }
    }

    /// The slot of a partition, if the partition exists.
    fn slot(&self, topic: TopicId, partition: i32) -> Option<usize> {
        let topic_index = self.topics.binary_search_by_key(&topic, |topic| topic.id).ok()?;
        let topic = &self.topics[topic_index];
        let partition = usize::try_from(partition).ok()?;
        (partition < topic.partition_count).then(|| topic.start + partition)
    }

    /// Assigns a partition to a member. Returns `false` if the partition already has an owner.
    fn try_assign(&mut self, member: usize, slot: usize) -> bool {
        if self.owners[slot] != UNASSIGNED {
            return false;
        }
        self.owners[slot] = u32::try_from(member).expect("a group has fewer than 2^32 members");
        self.loads[member] += 1;
        true
    }

    /// Moves a partition from its owner, if it has one, to `receiver`.
    fn reassign(&mut self, slot: usize, receiver: usize) {
        let donor = std::mem::replace(&mut self.owners[slot], UNASSIGNED);
        if donor != UNASSIGNED {
            self.loads[donor as usize] -= 1;
        }
        self.try_assign(receiver, slot);
    }

    /// Lets each member keep all of its previous partitions of the topics it still subscribes to.
    fn keep_all(&mut self, group: &GroupSpec<'_>) {
        for (member, spec) in group.members.values().enumerate() {
            for (topic, partition) in spec.assigned.into_iter().flat_map(Partitions::iter) {
                if spec.subscribed.contains(topic)
                    && let Some(slot) = self.slot(*topic, partition)
                {
                    self.try_assign(member, slot);
                }
            }
        }
    }

    fn into_assignment(self, group: &GroupSpec<'_>) -> Assignment {
        let mut sets: Vec<Vec<(TopicId, BTreeSet<i32>)>> = self.loads.iter().map(|_| Vec::new()).collect();
        let mut by_member: Vec<(u32, i32)> = Vec::new();
        for topic in &self.topics {
            let owners = &self.owners[topic.range()];
            by_member.clear();
            by_member.extend(owners.iter().copied().zip(0..).filter(|(owner, _)| *owner != UNASSIGNED));
            by_member.sort_unstable();
            for run in by_member.chunk_by(|(owner, _), (next, _)| owner == next) {
                let (owner, _) = run[0];
                sets[owner as usize].push((topic.id, run.iter().map(|(_, partition)| *partition).collect()));
            }
        }
        let partitions = sets.into_iter().map(Partitions::from_keys);
        group.members.keys().map(|member_id| (*member_id).clone()).zip(partitions).collect()
    }
}
