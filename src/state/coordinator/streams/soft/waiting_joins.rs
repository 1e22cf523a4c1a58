//! The members that retry their join until the group can take their topology (see `streams::topology_update`).

use std::collections::BTreeMap;

use streamkeeper_base::types::{MemberId, TimestampMs};

use crate::coordinator::members::history::truncated_id;

/// The maximum number of members whose wait is timed. The wait of any other member starts when there is space.
const MEMBERS_MAX: usize = 256;

/// The time of each waiting member's first attempt to join.
#[derive(Debug, Default)]
pub(in crate::coordinator::streams) struct WaitingJoins(BTreeMap<MemberId, TimestampMs>);

impl WaitingJoins {
    /// Records an attempt to join. Returns whether the member has been waiting for at least `timeout_ms`.
    pub(in crate::coordinator::streams) fn record_attempt(
        &mut self,
        member_id: &MemberId,
        now: TimestampMs,
        timeout_ms: i64,
    ) -> bool {
        // A member that stops retrying sends no notice, so forget the waits that should have ended long ago.
        self.0.retain(|_, since| now < since.plus_ms(timeout_ms.saturating_mul(2)));
        let member_id = truncated_id(member_id);
        if let Some(since) = self.0.get(&member_id) {
            return now >= since.plus_ms(timeout_ms);
        }
        if self.0.len() < MEMBERS_MAX {
            self.0.insert(member_id, now);
        }
        false
    }

    pub(super) fn bytes(&self) -> usize {
        self.0.keys().map(|member_id| member_id.len() + 2 * size_of::<(MemberId, TimestampMs)>()).sum()
    }

    /// Ends a member's wait.
    pub(in crate::coordinator::streams) fn remove(&mut self, member_id: &MemberId) {
        self.0.remove(&truncated_id(member_id));
    }
}
