//! A bad neighbor: a client with very long names that joins groups and never heartbeats, opens sessions and never uses
//! them, and often vanishes without waiting for its response. It checks nothing itself.
//!
//! It keeps going after the faults have stopped, until all other clients have finished. They must therefore make
//! progress next to it.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::Response;
use streamkeeper_state::{Limits, ReplyTo};

use super::actor::{Actor, NEVER, SimContext, SimRequest};
use crate::tests::requests;
use crate::{Input, Reply};

const PARTITIONS: i32 = 40;
/// The neighbor does not send while this many requests are queued. This models the network layer, which stops reading
/// large requests when their memory is used up. The queue would otherwise grow without bound on a slow disk.
const QUEUED_MAX: usize = 16;

pub(super) struct Neighbor {
    name_bytes: usize,
    next_at: i64,
}

impl Neighbor {
    pub(super) fn new(ctx: &mut SimContext) -> Self {
        // The shorter names reach the same checks, because the limits shrink with them, and they are faster.
        Self { name_bytes: if ctx.is_one_in(4) { 32_767 } else { 4_000 }, next_at: ctx.now }
    }

    /// Limits that a few of this client's names exceed, and that the other clients stay within.
    pub(super) fn limits(&self) -> Limits {
        Limits { decision_bytes: 12 * self.name_bytes, soft_bytes: 8 * self.name_bytes, ..Limits::default() }
    }
}

impl Actor for Neighbor {
    fn next_at(&self) -> i64 {
        self.next_at
    }

    fn act(&mut self, ctx: &mut SimContext) -> Option<SimRequest> {
        if ctx.have_clients_finished {
            self.next_at = NEVER;
            return None;
        }
        // The next request does not wait for this one's response.
        let pause_ms_max = if ctx.is_one_in(3) { 5 } else { 400 };
        self.next_at = ctx.now + ctx.random_between(0, pause_ms_max);
        if ctx.queued_count >= QUEUED_MAX {
            return None;
        }

        let kind = ctx.rng.below(24);
        let name = "n".repeat(self.name_bytes - 3);
        // Each type of group has its own name. Start offsets go to many groups, so that deleting the topic is large.
        let number = if (10..16).contains(&kind) { 10 + ctx.rng.below(30) } else { kind / 2 };
        let name = format!("{name}{number:03}");
        let member = format!("neighbor-{}", ctx.rng.below(6));
        let partitions = 0..if ctx.is_one_in(3) { PARTITIONS } else { 1 };
        let make = move |to: ReplyTo| -> Input {
            match kind {
                0 | 1 => requests::join_consumers(to, &name, &member),
                2 | 3 => requests::join_streams(to, &name, &member),
                4 | 5 => requests::join_shares(to, &name, &member),
                6 => requests::join_classic(to, 3, &name, name.len()),
                7 => requests::join_classic(to, 4, &name, 0),
                8 => requests::commit(to, &name, partitions.clone()),
                9 => requests::delete_group(to, &name),
                10..16 => requests::set_start_offsets(to, &name, partitions.clone()),
                16 | 17 => requests::use_share_session(to, &name, &member, 0),
                18 | 19 => requests::init_producer(to, &name),
                20 => requests::delete_topic(to),
                _ => requests::create_topic(to, PARTITIONS),
            }
        };
        Some(SimRequest { parked_ms_max: 3 * i64::from(requests::CLASSIC_TIMEOUT_MS), ..SimRequest::new(make) })
    }

    fn on_reply(&mut self, reply: Option<Reply>, ctx: &mut SimContext) {
        if let Some(Reply::Response(Response::ConsumerGroupHeartbeat(response))) = reply
            && response.error_code == ErrorCode::GroupMaxSizeReached.code()
        {
            ctx.coverage.hit("a group with a long id is full");
        }
    }

    fn is_finished(&self) -> bool {
        true
    }
}
