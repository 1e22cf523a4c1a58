//! The task sets used by assignment and reconciliation.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::coordinator::members::partitions::{PartitionEpochs, PartitionSet};

/// A subtopology id: an opaque string chosen by the client.
pub type SubtopologyId = Arc<str>;

/// A set of tasks, stored as partitions by subtopology. It never contains a subtopology without partitions.
pub type TaskSet = PartitionSet<SubtopologyId>;

/// Active tasks, each with the epoch at which it was assigned to its member.
pub type ActiveTasks = PartitionEpochs<SubtopologyId>;

/// The role in which a member holds a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    Active,
    Standby,
    Warmup,
}

/// Active, standby and warm-up tasks without epochs: a target assignment, or the tasks that a member reports as owned.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tasks {
    /// Tasks that process records.
    #[serde(rename = "activeTasks")]
    pub active: TaskSet,
    /// Replicas that keep a copy of an active task's state up to date.
    #[serde(rename = "standbyTasks")]
    pub standby: TaskSet,
    /// Replicas that restore a task's state before the task moves to this member.
    #[serde(rename = "warmupTasks")]
    pub warmup: TaskSet,
}

/// The tasks assigned to a member, with the assignment epoch of each active task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignedTasks {
    /// Tasks that process records.
    #[serde(rename = "activeTasks")]
    pub active: ActiveTasks,
    /// Replicas that keep a copy of an active task's state up to date.
    #[serde(rename = "standbyTasks")]
    pub standby: TaskSet,
    /// Replicas that restore a task's state before the task moves to this member.
    #[serde(rename = "warmupTasks")]
    pub warmup: TaskSet,
}

impl Role {
    /// The role's name in metrics and in the web UI.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Standby => "standby",
            Self::Warmup => "warmup",
        }
    }
}

impl Tasks {
    pub(crate) fn by_role(&self) -> [(Role, &TaskSet); 3] {
        [(Role::Active, &self.active), (Role::Standby, &self.standby), (Role::Warmup, &self.warmup)]
    }

    /// A hash for comparisons within this process. It must not be stored.
    pub(super) fn fingerprint(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        for (role, tasks) in self.by_role() {
            for task in tasks.iter() {
                (role as u8, task).hash(&mut hasher);
            }
        }
        hasher.finish()
    }

    /// Returns `true` if there are no tasks in any role.
    pub fn is_empty(&self) -> bool {
        self.active.is_empty() && self.standby.is_empty() && self.warmup.is_empty()
    }
}

impl AssignedTasks {
    /// The tasks without their epochs.
    pub fn to_tasks(&self) -> Tasks {
        Tasks { active: self.active.to_set(), standby: self.standby.clone(), warmup: self.warmup.clone() }
    }

    pub(crate) fn role_of(&self, subtopology: &str, partition: i32) -> Option<Role> {
        if self.active.contains(subtopology, partition) {
            Some(Role::Active)
        } else if self.standby.contains(subtopology, partition) {
            Some(Role::Standby)
        } else {
            self.warmup.contains(subtopology, partition).then_some(Role::Warmup)
        }
    }

    /// Returns `true` if there are no tasks in any role.
    pub(crate) fn is_empty(&self) -> bool {
        self.active.is_empty() && self.standby.is_empty() && self.warmup.is_empty()
    }
}

impl TaskSet {
    /// Builds a set from the partitions of each subtopology.
    pub fn of_subtopologies(tasks: impl IntoIterator<Item = (SubtopologyId, BTreeSet<i32>)>) -> Self {
        Self::from_keys(tasks)
    }

    /// Iterates over the subtopologies and their partitions.
    pub fn by_subtopology(&self) -> impl Iterator<Item = (&SubtopologyId, &BTreeSet<i32>)> {
        self.by_key()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(tasks: &[(&str, i32)]) -> TaskSet {
        tasks.iter().map(|(id, partition)| (SubtopologyId::from(*id), *partition)).collect()
    }

    #[test]
    fn a_subtopology_without_partitions_is_never_in_a_set() {
        let empty = TaskSet::default();
        let mut tasks = set(&[("0", 1)]);
        assert!(tasks.remove("0", 1));
        assert!(!tasks.remove("0", 1));
        assert_eq!(tasks, empty);

        tasks.insert_all(&SubtopologyId::from("0"), []);
        assert_eq!(tasks, empty);
        assert_eq!(set(&[("0", 1)]).filter(|_, _| false), empty);
        let active = ActiveTasks::at_epoch(&set(&[("0", 1)]), 3);
        assert_eq!(active.filter(|_, _| false), ActiveTasks::default());
    }

    #[test]
    fn set_operations_compare_subtopology_and_partition() {
        let left = set(&[("0", 0), ("0", 1), ("1", 0)]);
        let right = set(&[("0", 1), ("2", 0)]);
        assert_eq!(left.intersection(&right), set(&[("0", 1)]));
        assert_eq!(left.difference(&right), set(&[("0", 0), ("1", 0)]));
        let mut both = left.clone();
        both.extend(&right);
        assert_eq!(both, set(&[("0", 0), ("0", 1), ("1", 0), ("2", 0)]));
        assert_eq!(both.len(), 4);
        assert!(left.is_subset(&both) && !both.is_subset(&left));
        assert!(!left.is_disjoint(&right) && left.is_disjoint(&set(&[("1", 1)])));
    }

    #[test]
    fn active_task_keeps_its_assignment_epoch() {
        let mut active = ActiveTasks::at_epoch(&set(&[("0", 0), ("0", 1)]), 2);
        active.insert(&SubtopologyId::from("1"), 0, 5);
        let kept = active.intersection(&set(&[("0", 1), ("1", 0), ("1", 1)]));
        assert_eq!(
            kept.iter().map(|(id, partition, epoch)| (&**id, partition, epoch)).collect::<Vec<_>>(),
            [("0", 1, 2), ("1", 0, 5)]
        );
        let lost = active.difference(&kept.to_set());
        assert_eq!((lost.len(), lost.epoch("0", 0)), (1, Some(2)));
        assert!(lost.is_disjoint(&kept.to_set()) && !lost.is_disjoint(&set(&[("0", 0)])));
    }
}
