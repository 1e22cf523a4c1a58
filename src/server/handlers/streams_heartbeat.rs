//! `StreamsGroupHeartbeat`: lets the coordinator hold the response to a join
//! (`state/coordinator/streams/held_joins.rs`).

use crate::protocol::member_epoch::JOIN_EPOCH;
use crate::protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
use crate::runtime::work::Work;
use crate::runtime::{Input, Slot};
use crate::server::context::Context;
use crate::state::coordinator::Input as Coordinator;

pub(in crate::server) fn submit(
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
