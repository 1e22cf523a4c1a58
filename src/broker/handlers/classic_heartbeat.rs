//! `Heartbeat`: ends the coordinator's hold on the response (`state/coordinator/classic/held_responses.rs`) when the
//! connection needs to go on.

use std::pin::pin;

use streamkeeper_node::work::Work;
use streamkeeper_node::{CloseNotice, Input, Slot};
use streamkeeper_protocol::Request;
use streamkeeper_protocol::messages::{HeartbeatRequest, HeartbeatResponse};
use streamkeeper_state::coordinator::{Input as Coordinator, TimerKey};

use crate::context::Context;
use crate::dispatch::parked;

pub(crate) fn submit(context: &Context, request: HeartbeatRequest, slot: Slot) -> Work<HeartbeatResponse> {
    let hold = || TimerKey::ClassicHold((&*request.group_id).into(), (&*request.member_id).into());
    let holdable = context.interrupt.clone().map(|interrupt| (interrupt, hold()));
    let pending = slot.submit(|to| Input::Coordinator(Coordinator::Heartbeat(context.wrap(to, request))));
    let Some((interrupt, hold)) = holdable else { return Work::Submitted(pending) };

    let release = CloseNotice::new(context.handle(), &context.stop, || Input::Coordinator(Coordinator::Expired(hold)));
    parked(context, Request::Heartbeat(Box::default()), async move {
        let mut pending = pin!(pending);
        tokio::select! {
            biased;
            outcome = &mut pending => {
                release.cancel();
                return outcome;
            }
            () = interrupt.cancelled() => drop(release),
        }
        pending.await
    })
}
