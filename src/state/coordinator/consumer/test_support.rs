//! Consumer group accessors for tests in other modules.

use crate::coordinator::consumer::ConsumerGroup;

impl ConsumerGroup {
    pub(crate) fn has_member(&self, member_id: &str) -> bool {
        self.members.contains_key(member_id)
    }

    /// The group epoch and the target assignment epoch.
    pub(crate) fn epochs(&self) -> (i32, i32) {
        (self.epoch(), self.assignment_epoch())
    }
}
