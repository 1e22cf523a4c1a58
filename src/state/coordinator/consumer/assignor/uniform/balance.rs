//! Balances the assignment when members have different subscriptions. Unassigned partitions first go to the least
//! loaded subscribers. That greedy pass can leave the group unbalanced, so partitions are then moved from the most to
//! the least loaded subscriber of each topic. Swaps finally spread each topic.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use super::{Ownership, UNASSIGNED};

/// The maximum number of balancing passes over all topics. One pass is usually enough.
const PASSES_MAX: usize = 16;
/// The number of members that are asked for a swap before a donor keeps its partitions.
const RECEIVERS_MAX: usize = 8;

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
    let mut ranked = BinaryHeap::new();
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
            let Reverse((load, receiver)) = ranked.pop().expect("the topic has subscribers");
            ownership.try_assign(receiver, slot);
            ranked.push(Reverse((load + 1, receiver)));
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
        if !moved && !spread_topics(ownership, subscribers) {
            return;
        }
    }
}

/// Balances one topic among its subscribers (`members`). Returns whether any partition moved.
fn balance_topic(ownership: &mut Ownership, topic: usize, members: &[usize]) -> bool {
    let slots = ownership.topics[topic].range();
    let min_load = members.iter().map(|member| ownership.loads[*member]).min().expect("the topic has subscribers");
    let owned = slots.map(|slot| (ownership.owners[slot] as usize, slot));
    let mut movable: Vec<_> = owned.filter(|(owner, _)| ownership.loads[*owner] > min_load + 1).collect();
    if movable.is_empty() {
        return false;
    }
    movable.sort_unstable();

    // The highest load only falls and the lowest only rises, so no member both gives and receives.
    let by_owner = movable.chunk_by(|(owner, _), (next, _)| owner == next);
    let mut donors: BinaryHeap<_> = by_owner.map(|owned| (ownership.loads[owned[0].0], owned)).collect();
    let mut receivers = rank(ownership, members);
    while let Some((max_load, owned)) = donors.pop() {
        let Reverse((min_load, receiver)) = receivers.pop().expect("the topic has subscribers");
        if max_load <= min_load + 1 {
            break;
        }
        let ((_, slot), rest) = owned.split_last().expect("a donor owns a partition");
        ownership.reassign(*slot, receiver);
        receivers.push(Reverse((min_load + 1, receiver)));
        if !rest.is_empty() {
            donors.push((max_load - 1, rest));
        }
    }
    true
}

/// Returns `(load, member)` pairs, with the lowest load on top.
fn rank(ownership: &Ownership, members: &[usize]) -> BinaryHeap<Reverse<(usize, usize)>> {
    members.iter().map(|member| Reverse((ownership.loads[*member], *member))).collect()
}

/// Spreads each topic over its subscribers by swapping partitions, which keeps the loads. No swap makes the other topic less
/// even. Returns whether any partition moved.
fn spread_topics(ownership: &mut Ownership, subscribers: &[Vec<usize>]) -> bool {
    let mut owned: Vec<BTreeMap<usize, Vec<usize>>> = vec![BTreeMap::new(); ownership.loads.len()];
    for (index, topic) in ownership.topics.iter().enumerate() {
        for slot in topic.range().filter(|slot| ownership.owners[*slot] != UNASSIGNED) {
            owned[ownership.owners[slot] as usize].entry(index).or_default().push(slot);
        }
    }
    let count =
        |owned: &[BTreeMap<usize, Vec<usize>>], member: usize, topic| owned[member].get(&topic).map_or(0, Vec::len);
    let mut moved = false;
    for (topic, members) in subscribers.iter().enumerate().filter(|(_, members)| members.len() > 1) {
        let owners = &ownership.owners[ownership.topics[topic].range()];
        let share = owners.len() / members.len();
        let has_all_shares = share == 0 || members.iter().all(|member| count(&owned, *member, topic) >= share);
        if has_all_shares && owners.iter().all(|owner| count(&owned, *owner as usize, topic) <= share + 1) {
            continue;
        }
        let mut ranked: BTreeSet<_> = members.iter().map(|it| (count(&owned, *it, topic), *it)).collect();
        while let Some((most, donor)) = ranked.pop_last() {
            let is_wanted = |other: &usize| subscribers[*other].binary_search(&donor).is_ok();
            let receivers = ranked.iter().take_while(|(least, _)| least + 1 < most).take(RECEIVERS_MAX);
            let swap = receivers.copied().find_map(|(least, receiver)| {
                let surplus =
                    owned[receiver].iter().filter(|(other, slots)| slots.len() > count(&owned, donor, **other));
                Some((least, receiver, surplus.map(|(other, _)| *other).find(is_wanted)?))
            });
            let Some((least, receiver, other)) = swap else { continue };
            for (topic, from, to) in [(topic, donor, receiver), (other, receiver, donor)] {
                let slot = owned[from].get_mut(&topic).and_then(Vec::pop).expect("it has more than the other");
                owned[to].entry(topic).or_default().push(slot);
                ownership.reassign(slot, to);
            }
            ranked.remove(&(least, receiver));
            ranked.extend([(least + 1, receiver), (most - 1, donor)]);
            moved = true;
        }
    }
    moved
}
