//! An update of one classic group, with access to the group's timers and history.

use streamkeeper_base::types::{GroupId, MemberId};

use super::ClassicGroupState;
use super::live::{LiveGroup, Member};
use super::records::GroupMetadataValue;
use crate::coordinator::members::classic_requests::CONSUMER;
use crate::coordinator::members::history::{Cause, HistoryEntry};
use crate::coordinator::members::pace::FIRST_START_DELAY_MS;
use crate::coordinator::members::presence::{ClassicKind, Presence};
use crate::coordinator::{Coordinator, TimerKey};
use crate::{Connection, Env, Evictable, Timers};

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
    pub(super) presence: &'a mut Presence,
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
        self.timers.cancel(&self.hold_timer(member_id));
        self.presence.forget(self.group_id, member_id);
        self.release_unstored(member_id);
    }

    /// Whether the group departs from Kafka's timing. Other protocol types, such as that of Connect, may rely on it.
    pub(super) fn tracks_presence(&self) -> bool {
        self.group.protocol_type == CONSUMER && self.env.config.group_disconnect_detection_enable
    }

    /// Notes a member's `JoinGroup` or `SyncGroup` request.
    pub(super) fn note_request(&mut self, member_id: &str, connection: Option<Connection>, kind: ClassicKind) {
        if let Some(member) = self.group.members().get(member_id).filter(|_| self.group.protocol_type == CONSUMER) {
            self.presence.on_classic_request(self.timers, self.env, member.request(self.group_id, connection, kind));
        }
    }

    /// The initial rebalance delay. Instances of Kafka Streams that restart together need all of it to get their own
    /// tasks back.
    pub(super) fn initial_delay_ms(&self) -> i64 {
        let has_offsets = self.coordinator.groups.get(self.group_id).is_some_and(|group| !group.offsets.is_empty());
        let delay = self.env.config.classic_initial_delay();
        let is_short = self.tracks_presence() && !(has_offsets && self.group.is_streams_application());
        i64::from(if is_short { delay.unless_set(FIRST_START_DELAY_MS) } else { delay.ms }).max(0)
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
