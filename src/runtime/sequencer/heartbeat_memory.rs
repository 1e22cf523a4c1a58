//! Bounds the memory of heartbeat responses. A heartbeat reserves none, so that it never waits, but its response can have
//! a large assignment or the endpoints of a whole group.

use streamkeeper_platform::budget::{Lane, Pool};
use streamkeeper_protocol::apis::Membership;

use crate::engine::inputs::{Outcome, Reply};
use crate::{Extension, Unavailable};

/// A response up to this size is not counted.
const UNCHARGED_BYTES_MAX: usize = 1024;
/// The responses that wait for slow clients may overdraw the pool up to this multiple of its capacity.
const OVERDRAFT_FACTOR: usize = 3;

pub(super) struct HeartbeatMemory {
    pool: Pool,
    /// The parts of `pool` that small and large responses may take. The rest is left to the requests that wait for it.
    small_share: Pool,
    large_share: Pool,
}

impl HeartbeatMemory {
    pub(super) fn new(pool: &Pool) -> Self {
        let share = || Pool::new(pool.capacity() / 4);
        Self { pool: pool.clone(), small_share: share(), large_share: share() }
    }

    /// Charges a heartbeat's response until its connection takes it. If there is no memory, the response is dropped. The
    /// member then retries with a full heartbeat, as after any lost response.
    pub(super) fn charge<X: Extension>(&self, outcome: Outcome<X>) -> Outcome<X> {
        let response = match outcome {
            Ok(Reply::Response(response)) if response.api().membership() == Membership::EpochHeartbeat => response,
            other => return other,
        };
        let bytes = response.heap().heap_bytes();
        if bytes <= UNCHARGED_BYTES_MAX {
            return Ok(Reply::Response(response));
        }
        let share = if self.pool.lane_of(bytes) == Lane::Large { &self.large_share } else { &self.small_share };
        let is_overdrawn = self.pool.usage().used / OVERDRAFT_FACTOR > self.pool.capacity();
        if is_overdrawn || share.usage().used > share.capacity() {
            return Err(Unavailable::NoMemory);
        }
        Ok(Reply::ChargedResponse { response, _memory: Box::new([share.charge(bytes), self.pool.charge(bytes)]) })
    }
}

#[cfg(test)]
mod tests {
    use streamkeeper_protocol::message;
    use streamkeeper_protocol::messages::StreamsGroupHeartbeatResponse;

    use super::*;
    use crate::standalone::Standalone;

    #[test]
    fn unsent_responses_are_bounded_and_smaller_ones_still_fit() {
        let pool = Pool::new(1_000_000);
        let memory = HeartbeatMemory::new(&pool);
        let respond = |bytes: usize| {
            let response = message!(StreamsGroupHeartbeatResponse { member_id: "m".repeat(bytes).into() });
            memory.charge(Ok(Reply::Response(response.into()))).ok()
        };
        let large: Vec<Reply<Standalone>> = (0..100).filter_map(|_| respond(100_000)).collect();
        let small: Vec<Reply<Standalone>> = (0..100).filter_map(|_| respond(40_000)).collect();
        assert_eq!((large.len(), small.len()), (3, 7));
        assert!(pool.try_reserve(pool.headroom()).is_some(), "a listing still fits");
        assert!(respond(36).is_some());
        drop((large, small));
        assert_eq!(pool.usage().used, 0);
        let _unread = pool.charge(3_100_000);
        assert!(respond(40_000).is_none());
    }
}
