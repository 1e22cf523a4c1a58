//! Balances the assignment when members have different subscriptions. Unassigned partitions first go to the least
//! loaded subscribers. That greedy pass can leave the group unbalanced, so partitions are then moved from the most to
//! the least loaded subscriber of each topic.

use std::collections::{BTreeMap, BTreeSet};

use super::{Ownership, UNASSIGNED};

/// The maximum number of balancing passes over all topics. One pass is usually enough.
const PASSES_MAX: usize = 16;

/// Assigns each unassigned partition to the least loaded subscriber of its topic. Topics with the most partitions per
/// subscriber go first because they are the most constrained.
pub(super) fn assign_remaining(ownership: &mut Ownership, subscribers: &[Vec<usize>]) {
    let mut order: Vec<usize> = (0..ownership.topics.len()).filter(|topic| !subscribers[*topic].is_empty()).collect();
    order.sort_by(|&left, &right| {
        let left_members = subscribers[left].len();
        let right_members = subscribers[right].len();
        // Cross-multiplying compares the partitions per subscriber without fractions.
        let left_ratio = ownership.topics[left].partition_count * right_members;
        let right_ratio = ownership.topics[right].partition_count * left_members;
        right_ratio.cmp(&left_ratio).then(left_members.cmp(&right_members)).then(left.cmp(&right))
    });

    let mut ranked_members: &[usize] = &[];
    let mut ranked = BTreeSet::new();
    for topic in order {
        let members = subscribers[topic].as_slice();
        // Consecutive topics often have the same subscribers, so the ranking can be reused.
        if members != ranked_members {
            ranked = rank(ownership, members);
            ranked_members = members;
        }
        for slot in ownership.topics[topic].range() {
            if ownership.owners[slot] != UNASSIGNED {
                continue;
            }
            let (load, receiver) = ranked.pop_first().expect("the topic has subscribers");
            ownership.try_assign(receiver, slot);
            ranked.insert((load + 1, receiver));
        }
    }
}

/// Moves partitions from the most to the least loaded subscriber of each topic while that improves the balance.
pub(super) fn balance_topics(ownership: &mut Ownership, subscribers: &[Vec<usize>]) {
    for _ in 0..PASSES_MAX {
        let mut moved = false;
        for (topic, members) in subscribers.iter().enumerate() {
            if members.len() > 1 {
                moved |= balance_topic(ownership, topic, members);
            }
        }
        if !moved {
            return;
        }
    }
}

/// Balances one topic among its subscribers (`members`). Returns whether any partition moved.
fn balance_topic(ownership: &mut Ownership, topic: usize, members: &[usize]) -> bool {
    let loads = || members.iter().map(|member| ownership.loads[*member]);
    let min_load = loads().min().expect("the topic has subscribers");
    if loads().all(|load| load <= min_load + 1) {
        return false;
    }

    let mut ranked = rank(ownership, members);
    let mut slots_by_owner: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    for slot in ownership.topics[topic].range() {
        slots_by_owner.entry(ownership.owners[slot] as usize).or_default().push(slot);
    }
    let mut donors: BTreeSet<(usize, usize)> =
        ranked.iter().filter(|(_, member)| slots_by_owner.contains_key(member)).copied().collect();

    let mut moved = false;
    while let Some((max_load, donor)) = donors.pop_last() {
        let &(min_load, receiver) = ranked.first().expect("the topic has subscribers");
        if max_load <= min_load + 1 {
            break;
        }

        let donor_slots = slots_by_owner.get_mut(&donor).expect("a donor owns a partition");
        let slot = donor_slots.pop().expect("a donor owns a partition");
        if !donor_slots.is_empty() {
            donors.insert((max_load - 1, donor));
        }
        donors.remove(&(min_load, receiver));
        donors.insert((min_load + 1, receiver));
        slots_by_owner.entry(receiver).or_default().push(slot);

        ranked.remove(&(max_load, donor));
        ranked.remove(&(min_load, receiver));
        ranked.insert((max_load - 1, donor));
        ranked.insert((min_load + 1, receiver));

        ownership.reassign(slot, receiver);
        moved = true;
    }
    moved
}

/// Returns `(load, member)` pairs in ascending order of load.
fn rank(ownership: &Ownership, members: &[usize]) -> BTreeSet<(usize, usize)> {
    members.iter().map(|member| (ownership.loads[*member], *member)).collect()
}
