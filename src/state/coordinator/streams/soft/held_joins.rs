//! The joins whose response is held until the initial rebalance delay ends (see `streams::held_joins`).

use std::collections::BTreeMap;

use streamkeeper_base::types::{GroupId, MemberId};
use streamkeeper_protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use crate::coordinator::{Soft, TimerKey};
use crate::{CheckedResponse, ReplyTo, RequestContext};

/// The joins that wait for their response.
#[derive(Debug, Default)]
pub struct HeldJoins(pub(in crate::coordinator::streams) BTreeMap<(GroupId, MemberId), HeldJoin>);

#[derive(Debug)]
pub(in crate::coordinator::streams) struct HeldJoin {
    /// The heartbeat that the member would send after `response`. Its reply goes to the sender of the join.
    pub(in crate::coordinator::streams) next_heartbeat: RequestContext<StreamsGroupHeartbeatRequest>,
    /// The response as of the join.
    pub(in crate::coordinator::streams) response: StreamsGroupHeartbeatResponse,
}

impl HeldJoins {
    pub(in crate::coordinator::streams) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(in crate::coordinator::streams) fn has_group(&self, group_id: &GroupId) -> bool {
        let first = self.0.range((group_id.clone(), MemberId::from(""))..).next();
        first.is_some_and(|((group, _), _)| group == group_id)
    }

    /// Drops the held joins of a group without a response, and returns their callers.
    pub(in crate::coordinator) fn remove_group(&mut self, group_id: &GroupId) -> Vec<ReplyTo> {
        let removed = self.0.extract_if(.., |(group, _), _| group == group_id);
        removed.map(|(_, held)| held.next_heartbeat.to).collect()
    }
}

/// Ends the hold of a member that has sent another heartbeat. Returns the reply to its held join, if any.
pub(in crate::coordinator::streams) fn release_early(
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
