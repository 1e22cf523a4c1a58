//! An update of one classic group, with access to the group's timers and history.

use super::ClassicGroupState;
use super::live::LiveGroup;
use super::records::GroupMetadataValue;
use crate::state::coordinator::TimerKey;
use crate::state::coordinator::members::history::{Cause, HistoryEntry};
use crate::state::{Env, Timers};
use crate::types::{GroupId, MemberId};

/// An update of one group in progress. The join, sync, leave and timeout logic is implemented as methods on this type.
pub(super) struct GroupUpdate<'a> {
    pub(super) group_id: &'a GroupId,
    pub(super) group: &'a mut LiveGroup,
    pub(super) timers: &'a mut Timers<TimerKey>,
    pub(super) env: &'a mut Env,
    /// The group's new record, if this update must write one.
    pub(super) record: Option<GroupMetadataValue>,
}

impl GroupUpdate<'_> {
    /// Sets the timer `key` to fire in `after_ms`.
    pub(super) fn arm(&mut self, key: TimerKey, after_ms: i64) {
        self.timers.set(key, self.env.now.plus_ms(after_ms.max(0)));
    }

    /// Sets a member's session to expire in `timeout_ms`.
    pub(super) fn arm_session(&mut self, member_id: &MemberId, timeout_ms: i64) {
        self.arm(TimerKey::Session(self.group_id.clone(), member_id.clone()), timeout_ms);
    }

    pub(super) fn cancel_session(&mut self, member_id: &MemberId) {
        self.timers.cancel(&TimerKey::Session(self.group_id.clone(), member_id.clone()));
    }

    /// Adds the cause of a rebalance to the history that `explain` shows.
    pub(super) fn record_cause(&mut self, cause: Cause) {
        self.group.history.push(HistoryEntry {
            at: self.env.now,
            epoch: self.group.generation,
            causes: vec![cause],
            is_assigned: false,
        });
    }

    /// Adds a new assignment to the history.
    pub(super) fn record_assignment(&mut self) {
        self.group.history.push(HistoryEntry {
            at: self.env.now,
            epoch: self.group.generation,
            causes: Vec::new(),
            is_assigned: true,
        });
    }

    pub(super) fn set_state(&mut self, state: ClassicGroupState) {
        self.group.state = state;
        self.group.state_since = self.env.wall();
    }
}
