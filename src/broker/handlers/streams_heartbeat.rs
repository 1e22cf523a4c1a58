//! `StreamsGroupHeartbeat`: lets the coordinator hold the response to a join
//! (`state/coordinator/streams/held_joins.rs`).

use streamkeeper_node::work::Work;
use streamkeeper_node::{Input, Slot};
use streamkeeper_protocol::member_epoch::JOIN_EPOCH;
use streamkeeper_protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
use streamkeeper_state::coordinator::Input as Coordinator;

use crate::context::Context;

pub(crate) fn submit(
    context: &Context,
    request: StreamsGroupHeartbeatRequest,
    slot: Slot,
) -> Work<StreamsGroupHeartbeatResponse> {
    // With a manual clock, the response is never held. A test waits for the response before it advances the clock, so
    // the hold would never end.
    let can_wait = request.member_epoch == JOIN_EPOCH && !context.handle().has_manual_clock();
    let input = if can_wait { Coordinator::StreamsGroupJoin } else { Coordinator::StreamsGroupHeartbeat };
    Work::Submitted(slot.submit(|to| Input::Coordinator(input(context.wrap(to, request)))))
}
