//! The joins whose response is held until the initial rebalance delay ends (see `streams::held_joins`).

use std::collections::BTreeMap;

use crate::protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
use crate::state::coordinator::{Soft, TimerKey};
use crate::state::{CheckedResponse, ReplyTo, RequestContext};
use crate::types::{GroupId, MemberId};

/// The joins that wait for their response.
#[derive(Debug, Default)]
pub(in crate::state::coordinator) struct HeldJoins(
    pub(in crate::state::coordinator::streams) BTreeMap<(GroupId, MemberId), HeldJoin>,
);

#[derive(Debug)]
pub(in crate::state::coordinator::streams) struct HeldJoin {
    /// The heartbeat that the member would send after `response`. Its reply goes to the sender of the join.
    pub(in crate::state::coordinator::streams) next_heartbeat: RequestContext<StreamsGroupHeartbeatRequest>,
    /// The response as of the join.
    pub(in crate::state::coordinator::streams) response: StreamsGroupHeartbeatResponse,
}

impl HeldJoins {
    pub(in crate::state::coordinator::streams) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(in crate::state::coordinator::streams) fn has_group(&self, group_id: &GroupId) -> bool {
        let first = self.0.range((group_id.clone(), MemberId::from(""))..).next();
        first.is_some_and(|((group, _), _)| group == group_id)
    }

    /// Drops the held joins of a group without a response, and returns their callers.
    pub(in crate::state::coordinator) fn remove_group(&mut self, group_id: &GroupId) -> Vec<ReplyTo> {
        let removed = self.0.extract_if(.., |(group, _), _| group == group_id);
        removed.map(|(_, held)| held.next_heartbeat.to).collect()
    }
}

/// Ends the hold of a member that has sent another heartbeat. Returns the reply to its held join, if any.
pub(in crate::state::coordinator::streams) fn release_early(
    soft: &mut Soft,
    request: &StreamsGroupHeartbeatRequest,
) -> Option<(ReplyTo, CheckedResponse)> {
    if soft.held_joins.is_empty() {
        return None;
    }
    let key = (GroupId::from(&*request.group_id), MemberId::from(&*request.member_id));
    let held = soft.held_joins.0.remove(&key)?;
    soft.timers.cancel(&TimerKey::StreamsHeldJoin(key.0, key.1));
    Some(held.next_heartbeat.reply(held.response))
}
