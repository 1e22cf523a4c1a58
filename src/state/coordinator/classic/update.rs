//! An update of one classic group, with access to the group's timers and history.

use streamkeeper_base::types::{GroupId, MemberId};

use super::ClassicGroupState;
use super::live::{LiveGroup, Member};
use super::records::GroupMetadataValue;
use crate::coordinator::members::history::{Cause, HistoryEntry};
use crate::coordinator::{Coordinator, TimerKey};
use crate::{Env, Evictable, Timers};

/// The memory of a live group without its members.
const LIVE_GROUP_BYTES: usize = 4096;
/// The time that a join is expected to take in addition to the initial rebalance delay.
const JOIN_SLACK_MS: i64 = 1_000;

/// An update of one group in progress. The join, sync, leave and timeout logic is implemented as methods on this type.
pub(super) struct GroupUpdate<'a> {
    pub(super) coordinator: &'a Coordinator,
    pub(super) group_id: &'a GroupId,
    pub(super) group: &'a mut LiveGroup,
    pub(super) timers: &'a mut Timers<TimerKey>,
    pub(super) unstored: &'a mut Evictable<(GroupId, MemberId)>,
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
        self.release_unstored(member_id);
    }

    /// Accounts for a member that exists only in memory. If all such members exceed a decision's size, the sessions of
    /// some of them expire now. A client that is still running then joins again.
    pub(super) fn account_unstored(&mut self, member_id: &MemberId) {
        let member = self.group.members().get(member_id);
        let metadata_bytes = member.map_or(0, Member::metadata_bytes);
        // A member that is alone also keeps its group in memory.
        let is_alone = self.group.members().len() + self.group.pending_members.len() == 1;
        let bytes = member_id.len() + metadata_bytes + if is_alone { LIVE_GROUP_BYTES } else { 0 };
        let (key, now) = ((self.group_id.clone(), member_id.clone()), self.env.now);
        if member.is_some_and(Member::is_awaiting_join) {
            // A new group with several members waits for the initial delay twice.
            let wait_ms = 2 * i64::from(self.env.config.group_initial_rebalance_delay_ms) + JOIN_SLACK_MS;
            self.unstored.set_waiting(key, bytes, now.plus_ms(wait_ms));
        } else {
            self.unstored.set(key, bytes);
        }
        while let Some((group_id, member_id)) = self.unstored.pop_excess_at(self.env.limits.decision_bytes, now) {
            self.timers.set(TimerKey::Session(group_id, member_id), self.env.now);
        }
    }

    /// Stops accounting for a member that has been stored or removed.
    pub(super) fn release_unstored(&mut self, member_id: &MemberId) {
        self.unstored.remove(&(self.group_id.clone(), member_id.clone()));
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
