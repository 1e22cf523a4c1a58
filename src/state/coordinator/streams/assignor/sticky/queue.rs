//! Priority queues that find the least loaded process or member.

use std::cmp::Ordering;

use crate::coordinator::streams::assignor::index::{GroupIndex, IndexVec, MemberIdx, ProcessIdx};

/// The load of a process in tasks per member. It is kept as a fraction so that comparisons are exact.
#[derive(Clone, Copy, Debug)]
pub(super) struct Load {
    tasks: u64,
    members: u64,
}

impl Load {
    pub(super) fn empty(members: usize) -> Self {
        Self { tasks: 0, members: members as u64 }
    }

    pub(super) fn add_task(&mut self) {
        self.tasks += 1;
    }
}

impl PartialEq for Load {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Load {}

impl PartialOrd for Load {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Load {
    fn cmp(&self, other: &Self) -> Ordering {
        // Cross-multiplying compares the fractions exactly.
        let own = u128::from(self.tasks) * u128::from(other.members);
        let others = u128::from(other.tasks) * u128::from(self.members);
        own.cmp(&others)
    }
}

/// A binary min-heap ordered by load. How it breaks ties affects the assignment.
///
/// Like the heap in Kafka's assignor, it never moves an item past an equal one. An item that was just given a task
/// therefore comes after its equals, and the result matches Kafka's wherever Kafka's is deterministic.
#[derive(Clone, Debug)]
pub(super) struct Queue<L, N> {
    items: Vec<(L, N)>,
}

impl<L: Copy + Ord, N: Copy> Queue<L, N> {
    /// Builds the heap by pushing the items in order.
    pub(super) fn new(items: impl IntoIterator<Item = (L, N)>) -> Self {
        let mut queue = Self { items: Vec::new() };
        for (load, item) in items {
            queue.push(load, item);
        }
        queue
    }

    pub(super) fn push(&mut self, load: L, item: N) {
        let mut position = self.items.len();
        self.items.push((load, item));
        while position > 0 {
            let parent = (position - 1) / 2;
            if !self.is_less(position, parent) {
                return;
            }
            self.items.swap(position, parent);
            position = parent;
        }
    }

    /// Removes and returns the item with the lowest load.
    pub(super) fn pop(&mut self) -> Option<(L, N)> {
        if self.items.is_empty() {
            return None;
        }
        let least = self.items.swap_remove(0);
        let mut position = 0;
        loop {
            let left = 2 * position + 1;
            let right = left + 1;
            let child = if self.is_less(right, left) { right } else { left };
            if !self.is_less(child, position) {
                return Some(least);
            }
            self.items.swap(child, position);
            position = child;
        }
    }

    /// Whether the item at `position` has a lower load than the item at `other`. Returns `false` if either is out of
    /// bounds.
    fn is_less(&self, position: usize, other: usize) -> bool {
        match (self.items.get(position), self.items.get(other)) {
            (Some((load, _)), Some((other_load, _))) => load < other_load,
            _ => false,
        }
    }
}

/// For each process, a lazily built queue of its members ordered by task count.
#[derive(Debug)]
pub(super) struct MemberQueues(IndexVec<ProcessIdx, Option<Queue<usize, MemberIdx>>>);

impl MemberQueues {
    pub(super) fn new(index: &GroupIndex<'_>) -> Self {
        Self(index.processes.map(|_| None))
    }

    /// Discards the queue of a process. Call this after assigning a task to one of its members without going through
    /// `next`.
    pub(super) fn invalidate(&mut self, process: ProcessIdx) {
        self.0[process] = None;
    }

    /// Returns the least loaded member of the process and counts one more task for it.
    pub(super) fn next(
        &mut self,
        process: ProcessIdx,
        index: &GroupIndex<'_>,
        member_tasks: &IndexVec<MemberIdx, usize>,
    ) -> Option<MemberIdx> {
        let members = index.processes[process].iter().map(|member| (member_tasks[*member], *member));
        let queue = self.0[process].get_or_insert_with(|| Queue::new(members));
        let (tasks, member) = queue.pop()?;
        queue.push(tasks + 1, member);
        Some(member)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn load_is_a_fraction() {
        let load = |tasks, members| Load { tasks, members };
        assert!(load(1, 3) < load(1, 2) && load(2, 3) > load(1, 2));
        assert_eq!(load(2, 4), load(1, 2));
        assert_eq!(load(0, 1), load(0, 7));
        assert!(load(u64::MAX - 1, u64::MAX) < load(1, 1));
    }

    #[test]
    fn lowest_load_pops_first_and_reinserted_item_follows_its_equals() {
        let mut queue = Queue::new([(3, 'c'), (1, 'a'), (2, 'b')]);
        assert_eq!(queue.pop(), Some((1, 'a')));
        queue.push(2, 'a');
        assert_eq!([queue.pop(), queue.pop(), queue.pop()], [Some((2, 'b')), Some((2, 'a')), Some((3, 'c'))]);
        assert_eq!(queue.pop(), None);
    }

    #[test]
    fn queue_pops_all_items_in_order() {
        let loads = [5, 3, 9, 3, 0, 7, 7, 1, 2, 8];
        let mut queue = Queue::new(loads.map(|load| (load, load)));
        let popped: Vec<i32> = std::iter::from_fn(|| queue.pop()).map(|(load, _)| load).collect();
        assert_eq!(popped, [0, 1, 2, 3, 3, 5, 7, 7, 8, 9]);
    }
}
