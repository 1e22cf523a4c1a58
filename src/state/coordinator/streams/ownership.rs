//! Tracks which processes hold each task, derived from the members' assigned tasks and tasks pending revocation.
//! Kafka's counterparts are `StreamsGroup.currentActiveTaskToProcessId` and the equivalent maps for standby and warm-up
//! tasks.

use streamkeeper_base::types::ProcessId;

use super::records::StreamsGroupCurrentMemberAssignmentValue;
use super::tasks::SubtopologyId;
use crate::coordinator::members;

/// The processes that hold each task, by role. A task pending revocation still counts as held.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Ownership {
    pub(super) active: Holders,
    pub(super) standby: Holders,
    pub(super) warmup: Holders,
}

impl Ownership {
    /// Adds the tasks held by a member of `process`.
    pub(crate) fn add(&mut self, process: &ProcessId, current: &StreamsGroupCurrentMemberAssignmentValue) {
        for_each_held_task(self, current, |holders, id, partition| holders.add(id, partition, process));
    }

    /// Reverses [`Ownership::add`].
    pub(crate) fn remove(&mut self, process: &ProcessId, current: &StreamsGroupCurrentMemberAssignmentValue) {
        for_each_held_task(self, current, |holders, id, partition| holders.remove(id, partition, process));
    }
}

fn for_each_held_task(
    ownership: &mut Ownership,
    current: &StreamsGroupCurrentMemberAssignmentValue,
    mut act: impl FnMut(&mut Holders, &SubtopologyId, i32),
) {
    for (id, partition, _) in current.assigned.active.iter().chain(current.active_pending_revocation.iter()) {
        act(&mut ownership.active, id, partition);
    }
    for (id, partition) in current.assigned.standby.iter().chain(current.standby_pending_revocation.iter()) {
        act(&mut ownership.standby, id, partition);
    }
    for (id, partition) in current.assigned.warmup.iter().chain(current.warmup_pending_revocation.iter()) {
        act(&mut ownership.warmup, id, partition);
    }
}

/// The processes that hold each task in one role. A process appears once per member that holds the task.
pub(super) type Holders = members::Holders<SubtopologyId, ProcessId>;

impl Holders {
    /// Whether any process holds the task.
    pub(super) fn is_held(&self, subtopology: &str, partition: i32) -> bool {
        !self.of(subtopology, partition).is_empty()
    }

    /// How many members of the process hold the task.
    pub(super) fn count_in_process(&self, process: &ProcessId, subtopology: &str, partition: i32) -> usize {
        self.of(subtopology, partition).iter().filter(|holder| *holder == process).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coordinator::streams::tasks::{ActiveTasks, AssignedTasks, TaskSet};

    fn tasks(partitions: &[i32]) -> TaskSet {
        partitions.iter().map(|partition| (SubtopologyId::from("0"), *partition)).collect()
    }

    fn holding(active: &[i32], active_pending: &[i32], standby: &[i32]) -> StreamsGroupCurrentMemberAssignmentValue {
        let mut current = StreamsGroupCurrentMemberAssignmentValue {
            member_epoch: 2,
            previous_member_epoch: 1,
            state: 1,
            assigned: AssignedTasks::default(),
            active_pending_revocation: ActiveTasks::at_epoch(&tasks(active_pending), 2),
            standby_pending_revocation: TaskSet::default(),
            warmup_pending_revocation: TaskSet::default(),
        };
        current.assigned.active = ActiveTasks::at_epoch(&tasks(active), 2);
        current.assigned.standby = tasks(standby);
        current
    }

    #[test]
    fn task_pending_revocation_is_still_held() {
        let process = ProcessId::from("p1");
        let mut ownership = Ownership::default();
        ownership.add(&process, &holding(&[0], &[1], &[2]));
        assert!(ownership.active.is_held("0", 0) && ownership.active.is_held("0", 1));
        assert!(!ownership.active.is_held("0", 2) && ownership.standby.is_held("0", 2));
        assert!(!ownership.active.is_held("1", 0));
        ownership.remove(&process, &holding(&[0], &[1], &[2]));
        assert_eq!(ownership, Ownership::default());
    }

    #[test]
    fn removing_one_of_two_holders_keeps_the_other() {
        let old = ProcessId::from("p1");
        let new = ProcessId::from("p2");
        let mut ownership = Ownership::default();
        ownership.add(&old, &holding(&[0], &[], &[]));
        ownership.add(&new, &holding(&[0], &[], &[]));
        ownership.remove(&old, &holding(&[0], &[], &[]));
        assert_eq!(ownership.active.count_in_process(&new, "0", 0), 1);
        assert_eq!(ownership.active.count_in_process(&old, "0", 0), 0);
    }

    #[test]
    fn the_order_of_members_makes_no_difference() {
        let assignments =
            [("p1", holding(&[0], &[], &[1])), ("p2", holding(&[1], &[0], &[])), ("p1", holding(&[], &[], &[1, 2]))];
        let mut forward = Ownership::default();
        let mut backward = Ownership::default();
        for (process, current) in &assignments {
            forward.add(&ProcessId::from(*process), current);
        }
        for (process, current) in assignments.iter().rev() {
            backward.add(&ProcessId::from(*process), current);
        }
        assert_eq!(forward, backward);
        assert_eq!(forward.standby.count_in_process(&ProcessId::from("p1"), "0", 1), 2);
    }
}
