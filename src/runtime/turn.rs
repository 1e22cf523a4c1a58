//! Limits the time that the requests in the sequencer's queue will take, so that none waits behind a long series of slow ones.
//!
//! A request is expected to take as long as earlier ones of its kind have. A slow one first waits for a turn, in a queue
//! that is fair by that time.
//!
//! A *bulk* request may change so much that the next checkpoint takes seconds. Another one would then reach the limit on
//! changes, at which all requests wait. So only one turn at a time is a bulk turn.

use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use streamkeeper_platform::budget::{Flow, Lane, Pool, Reservation, WEIGHT_MIN};
use streamkeeper_protocol::ApiKey;
use streamkeeper_protocol::apis::{Membership, Payload};
use streamkeeper_state::ConnectionId;

/// A request needs a turn if it is expected to take more microseconds.
const SLOW_US: usize = 100;
/// The total time of the requests that have a turn. Writes get more, because they keep it until they are written.
const WRITES_US_MAX: usize = 8_000;
const OTHERS_US_MAX: usize = 2_000;
/// At this rate, a request that is barely slow has the smallest weight in a queue.
const WEIGHT_PER_US: usize = WEIGHT_MIN / SLOW_US;
/// Kinds share this many measurements. A collision only makes an estimate wrong.
const MEASUREMENTS: usize = 1 << 13;

/// What is known about a request before it is queued.
#[derive(Clone, Copy, Debug)]
pub struct RequestKind {
    pub api: ApiKey,
    /// The number of list elements. Each counts as at least a microsecond.
    pub elements: usize,
    pub connection: ConnectionId,
    /// Only the decoded request shows this. See [`Turns::try_make_bulk`].
    pub is_bulk: bool,
}

impl RequestKind {
    /// The measurements of similar requests from any connection, and from this one.
    fn indexes(self) -> [usize; 2] {
        let similar = (self.api as u64) << 8 | u64::from(usize::BITS - self.elements.leading_zeros());
        [similar, similar | (self.connection.0 + 1) << 24]
            .map(|key| key.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (u64::BITS - MEASUREMENTS.ilog2()))
            .map(|index| usize::try_from(index).unwrap_or(0))
    }

    /// Heartbeats and listings must go on while the disk stalls.
    fn waits_for_writes(self) -> bool {
        self.api != ApiKey::Heartbeat
            && self.api.membership() != Membership::EpochHeartbeat
            && self.api.payload() != Payload::Listing
    }
}

/// The microseconds of the last two requests of each kind, or 0 if both were fast.
struct Measurements(Box<[AtomicU32]>);

impl Measurements {
    fn at(&self, indexes: [usize; 2]) -> impl Iterator<Item = &AtomicU32> {
        indexes.into_iter().filter_map(|index| self.0.get(index))
    }

    /// One long time proves nothing, because the sequencer's thread may have been preempted.
    fn expected_us(&self, indexes: [usize; 2]) -> usize {
        let shorter = |pair: u32| (pair >> 16).min(pair & 0xffff) as usize;
        self.at(indexes).map(|pair| shorter(pair.load(Relaxed))).max().unwrap_or(0)
    }

    fn record(&self, indexes: [usize; 2], elapsed: Duration) {
        let time_us = u16::try_from(elapsed.as_micros()).unwrap_or(u16::MAX);
        let newest = if usize::from(time_us) > SLOW_US { u32::from(time_us) } else { 0 };
        for pair in self.at(indexes) {
            // Fast requests write nothing, so the connections' threads keep their cached copies.
            let old = pair.load(Relaxed);
            if old | newest != 0 {
                pair.store(old << 16 | newest, Relaxed);
            }
        }
    }
}

/// The right to queue one request.
pub struct Turn {
    /// `None` for a fast request.
    permit: Option<Reservation>,
    /// The sequencer takes this from a bulk turn, and keeps it while the checkpoints are behind.
    pub(super) bulk_permit: Option<Reservation>,
    waits_for_writes: bool,
    measurements: Arc<Measurements>,
    indexes: [usize; 2],
    /// The number of inputs that the request has become.
    input_count: u32,
}

impl Turn {
    pub(super) fn is_slow(&self) -> bool {
        self.permit.is_some()
    }

    pub(super) fn of_inputs(self, count: usize) -> Self {
        Self { input_count: u32::try_from(count).unwrap_or(u32::MAX), ..self }
    }

    /// Records the time of the request's last input.
    pub fn record(&self, elapsed: Duration) {
        self.measurements.record(self.indexes, elapsed.saturating_mul(self.input_count));
    }

    /// The permit to keep until the request's changes are written, which can take longer than deciding them.
    pub(super) fn until_written(self) -> Option<Arc<Reservation>> {
        self.permit.filter(|_| self.waits_for_writes).map(Arc::new)
    }

    #[cfg(any(test, feature = "test-support"))]
    pub fn released(self) -> Self {
        Self { permit: None, bulk_permit: None, ..self }
    }
}

pub struct Turns {
    measurements: Arc<Measurements>,
    writes: Pool,
    others: Pool,
    bulk: Pool,
}

impl Default for Turns {
    fn default() -> Self {
        Self {
            measurements: Arc::new(Measurements((0..MEASUREMENTS).map(|_| AtomicU32::new(0)).collect())),
            writes: Pool::new(WRITES_US_MAX * WEIGHT_PER_US),
            others: Pool::new(OTHERS_US_MAX * WEIGHT_PER_US),
            bulk: Pool::new(1),
        }
    }
}

impl Turns {
    /// Waits if the request is expected to be slow, or is a bulk request. The caller must not hold a slot.
    pub async fn take(&self, kind: RequestKind, flow: Flow) -> Turn {
        // The waits are boxed, because every connection would otherwise have to store their futures.
        let mut bulk_permit = None;
        if kind.is_bulk {
            bulk_permit = Some(Box::pin(self.bulk.reserve_for(flow, Lane::Large, 1, 1)).await);
        }
        let (indexes, waits_for_writes) = (kind.indexes(), kind.waits_for_writes());
        let time_us = self.measurements.expected_us(indexes).max(kind.elements);
        let mut permit = None;
        if time_us > SLOW_US {
            let pool = if waits_for_writes { &self.writes } else { &self.others };
            let weight = time_us.saturating_mul(WEIGHT_PER_US);
            permit = Some(Box::pin(pool.reserve_for(flow, Lane::Large, weight, weight)).await);
        }
        let measurements = Arc::clone(&self.measurements);
        Turn { permit, bulk_permit, waits_for_writes, measurements, indexes, input_count: 1 }
    }

    /// Makes `turn` a bulk turn, if that needs no wait. Otherwise the caller must drop it and take another.
    pub fn try_make_bulk(&self, turn: &mut Turn) -> bool {
        turn.bulk_permit = turn.bulk_permit.take().or_else(|| self.bulk.try_reserve_in(Lane::Large, 1));
        turn.bulk_permit.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shorter_of_the_last_two_times_counts_for_similar_requests_and_for_the_connection() {
        let turns = Turns::default();
        let kind = |elements, connection| {
            RequestKind { api: ApiKey::OffsetCommit, elements, connection: ConnectionId(connection), is_bulk: false }
                .indexes()
        };
        let after = |time_us, connection| {
            turns.measurements.record(kind(4, connection), Duration::from_micros(time_us));
            [kind(5, 1), kind(5, 2), kind(8, 1)].map(|indexes| turns.measurements.expected_us(indexes))
        };
        assert_eq!(after(900, 1), [0, 0, 0]);
        assert_eq!(after(90_000, 1), [900, 900, 0]);
        assert_eq!(after(100, 2), [900, 0, 0]);
        assert_eq!(after(100, 1), [0, 0, 0]);
    }
}
