//! The soft state that only the draft dialect of KIP-1071 needs.

use streamkeeper_base::types::{MemberId, TimestampMs};
use streamkeeper_protocol::messages::draft::Status;

use crate::coordinator::streams::StreamsGroup;

/// The values last sent to a member. Responses omit values that have not changed.
#[derive(Debug, Default)]
pub(in crate::coordinator::streams) struct LastSent {
    /// Empty while the group has no topology.
    pub(in crate::coordinator::streams) topology_id: String,
    pub(in crate::coordinator::streams) statuses: Vec<Status>,
    pub(in crate::coordinator::streams) endpoint_epoch: i32,
}

/// The member chosen to initialize the topology. Only one member is chosen at a time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::coordinator::streams) struct Initializer {
    pub(in crate::coordinator::streams) member_id: MemberId,
    chosen_at: TimestampMs,
}

impl Initializer {
    /// Returns the initializer after a heartbeat from `member_id`.
    ///
    /// `member_id` becomes the initializer if there is none. It replaces another initializer that has left or was
    /// chosen at least `interval_ms` ago. An unresponsive initializer therefore delays the group only briefly. A late
    /// request from a replaced initializer is still accepted.
    pub(in crate::coordinator::streams) fn next(
        stored: Option<&Self>,
        group: Option<&StreamsGroup>,
        member_id: &MemberId,
        now: TimestampMs,
        interval_ms: i32,
    ) -> Self {
        let Some(stored) = stored else { return Self { member_id: member_id.clone(), chosen_at: now } };
        let is_member = group.is_some_and(|group| group.members.contains_key(&stored.member_id));
        let has_time_left = now < stored.chosen_at.plus_ms(i64::from(interval_ms));
        if stored.member_id == *member_id || (is_member && has_time_left) {
            return stored.clone();
        }
        Self { member_id: member_id.clone(), chosen_at: now }
    }
}
