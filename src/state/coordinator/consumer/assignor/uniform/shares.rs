//! Assigns the partitions when all members have the same subscription.
//!
//! Each member gets the same share of each topic, rounded down. The rest of a topic are *extras*, of which a member gets at
//! most one. The extras even out the totals.

use std::collections::BTreeSet;

use super::{Ownership, UNASSIGNED};

/// `ownership` has the previous assignment.
pub(super) fn assign(ownership: &mut Ownership) {
    let member_count = ownership.loads.len();
    if member_count == 0 {
        return;
    }
    let mut extras = Extras::new(member_count);
    let mut counts = vec![0; member_count];
    let mut free_counts = Vec::new();
    let mut candidates: Vec<(usize, Vec<usize>)> = Vec::new();
    for (index, topic) in ownership.topics.iter().enumerate() {
        let owners = || ownership.owners[topic.range()].iter().filter(|it| **it != UNASSIGNED).map(|it| *it as usize);
        owners().for_each(|owner| counts[owner] += 1);
        let above = owners().filter(|owner| std::mem::take(&mut counts[*owner]) > topic.partition_count / member_count);
        candidates.push((index, above.collect()));
        free_counts.push(topic.partition_count % member_count);
    }
    // The topics that leave a choice come last, when the totals are known best.
    candidates.sort_by_key(|(topic, members)| members.len() > free_counts[*topic]);
    for (topic, mut members) in candidates {
        members.sort_unstable_by_key(|member| (extras.topics[*member].len(), *member));
        members.truncate(free_counts[topic]);
        free_counts[topic] -= members.len();
        for member in members {
            extras.set(member, topic, true);
        }
    }
    for (topic, count) in free_counts.into_iter().enumerate() {
        let lacking =
            extras.ranking.iter().map(|(_, member)| *member).filter(|it| !extras.topics[*it].contains(&topic));
        for member in lacking.take(count).collect::<Vec<_>>() {
            extras.set(member, topic, true);
        }
    }
    extras.even_out();

    let mut holders = vec![Vec::new(); ownership.topics.len()];
    for (member, topics) in extras.topics.iter().enumerate() {
        for topic in topics {
            holders[*topic].push(member);
        }
    }
    for (topic, holders) in holders.iter().enumerate() {
        fill(ownership, topic, holders, &mut counts);
    }
}

/// Lets each member keep its share of a topic, and hands out the rest in member order. `needed` is all zeros, also afterwards.
fn fill(ownership: &mut Ownership, topic: usize, holders: &[usize], needed: &mut [usize]) {
    let (slots, share) = (ownership.topics[topic].range(), ownership.topics[topic].partition_count / needed.len());
    let members: Vec<usize> = if share > 0 { (0..needed.len()).collect() } else { holders.to_vec() };
    for member in &members {
        needed[*member] = share + usize::from(holders.binary_search(member).is_ok());
    }
    let mut free = Vec::new();
    for slot in slots {
        match needed.get_mut(ownership.owners[slot] as usize).filter(|count| **count > 0) {
            Some(count) => *count -= 1,
            None => free.push(slot),
        }
    }
    let receivers =
        members.iter().flat_map(|member| std::iter::repeat_n(*member, std::mem::take(&mut needed[*member])));
    for (receiver, slot) in receivers.zip(free) {
        ownership.reassign(slot, receiver);
    }
}

struct Extras {
    /// The topics of which each member has an extra.
    topics: Vec<BTreeSet<usize>>,
    /// Each member, after its number of extras.
    ranking: BTreeSet<(usize, usize)>,
}

impl Extras {
    fn new(member_count: usize) -> Self {
        Self { topics: vec![BTreeSet::new(); member_count], ranking: (0..member_count).map(|it| (0, it)).collect() }
    }

    fn set(&mut self, member: usize, topic: usize, has_extra: bool) {
        let topics = &mut self.topics[member];
        self.ranking.remove(&(topics.len(), member));
        let has_changed = if has_extra { topics.insert(topic) } else { topics.remove(&topic) };
        assert!(has_changed, "a member has at most one extra of a topic");
        self.ranking.insert((topics.len(), member));
    }

    fn even_out(&mut self) {
        // Each search goes on after the receiver's last find. From the start, it would pass all earlier ones again.
        let mut cursors = vec![0; self.topics.len()];
        while let Some((&(least, receiver), &(most, donor))) = self.ranking.first().zip(self.ranking.last())
            && most > least + 1
        {
            let mut offered = self.topics[donor].range(cursors[receiver]..).chain(&self.topics[donor]);
            let topic = *offered.find(|it| !self.topics[receiver].contains(it)).expect("the donor has more extras");
            cursors[receiver] = topic;
            self.set(donor, topic, false);
            self.set(receiver, topic, true);
        }
    }
}
