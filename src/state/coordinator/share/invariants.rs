//! The invariants of a share group.

use super::ShareGroup;
use crate::coordinator::Record;
use crate::coordinator::members::invariants::{EpochChanges, Violation, check_no_orphans, require};

impl ShareGroup {
    /// Checks the records of one decision before they are replayed.
    pub(in crate::coordinator) fn check_changes(&self, records: &[Record]) -> Result<(), Violation> {
        let mut epochs = EpochChanges::default();
        for record in records {
            match record {
                Record::ShareGroupMetadata { value: Some(value), .. } => epochs.group = Some(value.epoch),
                Record::ShareGroupTargetAssignmentMetadata { value: Some(value), .. } => {
                    epochs.assignment = Some(value.assignment_epoch);
                }
                _ => {}
            }
        }
        epochs.check(self.metadata.epoch)
    }

    /// Checks the whole group. This is slow.
    pub(in crate::coordinator) fn check(&self) -> Result<(), Violation> {
        let assignment_epoch = self.target.assignment_epoch;
        require(assignment_epoch <= self.metadata.epoch, "the assignment epoch is at most the group epoch")?;
        check_no_orphans(&self.members, &self.member_targets)?;
        check_no_orphans(&self.members, &self.current)?;
        let is_any_ahead = self.current.values().any(|current| current.member_epoch > assignment_epoch);
        require(!is_any_ahead, "no member is ahead of the target assignment")
    }
}
