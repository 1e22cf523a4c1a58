//! Reserves memory for the requests of one connection, from the first bytes of a frame until the request is done.
//!
//! A frame's length prefix is not trusted, so a large frame's reservation in the receive pool grows in proportion to
//! the bytes that have arrived. Each growth step copies the buffer. To avoid these copies, a Produce frame reserves its
//! whole length at once if the receive pool is mostly free.
//!
//! Nothing waits for the receive pool. A frame that does not fit into it arrives in a backlog, and then waits in the
//! produce or request pool for all the memory that it could need. The frame never waits on the same pool again, so frames cannot deadlock.
//!
//! Small requests such as heartbeats reserve nothing, so they never queue for memory.
//!
//! While a connection has responses to send, its next request holds no memory that other clients wait for.

use std::sync::Arc;
use std::time::Duration;

use streamkeeper_base::types::IS_CHECKED_BUILD;
use streamkeeper_platform::budget::{Budget, Flow, Lane, Purpose, Reservation};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::cost::{PRODUCE_COPIES, RequestCost, WORST_COST_RATIO};
use super::frames::FramePrefix;

/// The maximum number of bytes of a frame that are read without a reservation.
pub(super) const UNRESERVED_FRAME_BYTES: usize = 16 * 1024;
/// The maximum total cost of a connection's in-flight requests that have no reservation.
const UNRESERVED_COST_BYTES: usize = 64 * 1024;
/// A frame's whole length is reserved only after this much has arrived, so a length prefix alone reserves nothing.
const WHOLE_FRAME_AFTER_BYTES: usize = 1024;
/// A partial frame's buffer grows by this factor.
const GROWTH_FACTOR: usize = 4;
/// The minimum memory reserved for a listing: a response whose size cannot be predicted from the request. This
/// reservation limits how many listings are built at once. It is capped at the headroom of the request pool.
const LISTING_BYTES: usize = 4 * 1024 * 1024;
/// In each [`PROGRESS_TIME`], a partial frame must complete or grow by this many bytes.
const PROGRESS_BYTES: usize = 512 * 1024;
const PROGRESS_TIME: Duration = Duration::from_secs(30);
/// The produce pool is full whenever the disk is the limit, and a request's size should then not change its wait.
const PRODUCE_WEIGHT: usize = 0;
/// How long a transfer may hold memory of a crowded pool before it counts as slow.
pub(super) const PATIENCE: Duration = Duration::from_millis(100);

/// The memory reserved for one admitted request. The runtime also holds a reference to the reservations until the
/// request's changes are written, even if the client has disconnected by then.
#[derive(Debug, Default)]
pub(super) struct RequestMemory {
    unreserved_bytes: usize,
    pub(super) produce: Option<Arc<Reservation>>,
    pub(super) request: Option<Arc<Reservation>>,
}

/// Whether a request may wait for memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReserveMode {
    /// Nothing is in flight on the connection, so the request can wait.
    Wait,
    /// Reserve only if the memory is free. Earlier requests may hold the missing memory, and waiting would block their
    /// responses.
    Try,
}

/// Why a request cannot be admitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Blocked {
    /// The in-flight requests must complete first.
    ByEarlierRequests,
    Stopping,
}

/// Tracks the memory reserved for a connection's next request.
#[derive(Debug)]
pub(super) struct Admission {
    budget: Budget,
    stop: CancellationToken,
    /// The cost of the requests in flight that have no reservation.
    unreserved_bytes: usize,
    receive: Option<Reservation>,
    /// The memory for a frame that left the receive pool: in the produce pool for Produce, and otherwise in the request
    /// pool. Set only while nothing is in flight.
    whole: Option<Reservation>,
    progress: Option<Progress>,
    /// When to check next whether a partial frame must leave the receive pool.
    crowding_check: Option<Instant>,
}

/// The size of a partial frame at its last progress check.
#[derive(Debug)]
struct Progress {
    checked_at: Instant,
    received_bytes: usize,
}

impl Admission {
    pub(super) fn new(budget: Budget, stop: CancellationToken) -> Self {
        Self { budget, stop, unreserved_bytes: 0, receive: None, whole: None, progress: None, crowding_check: None }
    }

    /// Reserves memory for more of a frame, of which `buffered` bytes have arrived. Returns how many of its bytes may
    /// be buffered, or `None` if the receive pool is full.
    pub(super) fn try_admit_partial(&mut self, frame: &FramePrefix, buffered: usize) -> Option<usize> {
        if self.receive.is_none() && buffered >= WHOLE_FRAME_AFTER_BYTES {
            self.receive = self.try_reserve_whole(frame);
        }
        let mut allowed_bytes = self.receive.as_ref().map_or(UNRESERVED_FRAME_BYTES, Reservation::bytes).min(frame.len);
        if buffered >= allowed_bytes {
            allowed_bytes = self.try_grow(frame, buffered)?;
        }
        if self.receive.is_some() {
            self.crowding_check.get_or_insert_with(|| Instant::now() + PATIENCE);
        }
        Some(allowed_bytes)
    }

    /// Reserves the whole length of a large Produce frame, if three quarters of the receive pool stay free.
    fn try_reserve_whole(&self, frame: &FramePrefix) -> Option<Reservation> {
        if !frame.is_produce() || frame.len <= UNRESERVED_FRAME_BYTES {
            return None;
        }
        let pool = self.budget.pool(Purpose::Receive);
        if pool.usage().used.saturating_add(frame.len) > pool.capacity() / 4 {
            return None;
        }
        pool.try_reserve(frame.len)
    }

    fn try_grow(&mut self, frame: &FramePrefix, buffered: usize) -> Option<usize> {
        let step = buffered.saturating_mul(GROWTH_FACTOR);
        // Each step copies the buffer, so take the whole frame if little would be left for a last step.
        let target = if frame.len <= step.saturating_add(step / 4) { frame.len } else { step };
        let pool = self.budget.pool(Purpose::Receive);
        let receive = self.receive.get_or_insert_with(|| pool.charge(0));
        // Produce requests may fill only three quarters of the receive pool. The rest is left for other requests.
        let is_within_share =
            !frame.is_produce() || pool.usage().used + target - receive.bytes() <= pool.capacity() / 4 * 3;
        if is_within_share && receive.try_grow(target) {
            return Some(target);
        }
        self.receive.take_if(|receive| receive.bytes() == 0);
        None
    }

    /// Releases the frame's memory in the receive pool.
    pub(super) fn release_partial(&mut self) {
        self.receive = None;
        self.crowding_check = None;
    }

    /// Waits for the memory to load a complete frame from its backlog. Nothing may be in flight. `cost` is
    /// that of a request other than Produce, if it is known.
    pub(super) async fn reserve_frame(
        &mut self,
        flow: Flow,
        frame: &FramePrefix,
        cost: Option<RequestCost>,
    ) -> Result<(), Blocked> {
        assert!(!IS_CHECKED_BUILD || self.whole.is_none(), "a frame never waits on a pool in which it holds memory");
        let (purpose, bytes) = if frame.is_produce() {
            (Purpose::Produce, frame.len.saturating_mul(PRODUCE_COPIES))
        } else {
            let capacity = self.budget.pool(Purpose::Request).capacity();
            let worst_case_bytes = frame.len.saturating_mul(WORST_COST_RATIO).min(capacity).max(frame.len);
            (Purpose::Request, cost.map_or(worst_case_bytes, |cost| cost.request_bytes))
        };
        let lane = self.budget.pool(purpose).lane_of(bytes);
        let weight = || if frame.is_produce() { PRODUCE_WEIGHT } else { bytes };
        self.whole = Some(self.reserve(flow, purpose, lane, bytes, weight, ReserveMode::Wait).await?);
        self.release_partial();
        Ok(())
    }

    /// Reserves the memory for a fully received request. `listing_bytes` is called only if the request has to wait.
    pub(super) async fn admit(
        &mut self,
        flow: Flow,
        cost: RequestCost,
        listing_bytes: impl FnOnce() -> usize,
        mode: ReserveMode,
    ) -> Result<RequestMemory, Blocked> {
        if IS_CHECKED_BUILD {
            match mode {
                ReserveMode::Wait => assert_eq!(self.unreserved_bytes, 0, "completed requests have been released"),
                ReserveMode::Try => assert!(self.whole.is_none(), "`whole` is set only while nothing is in flight"),
            }
        }
        self.pause_deadline();
        let (mut produce, mut request) = (None, self.whole.take());
        if cost.produce_bytes > 0 {
            let lane = self.budget.pool(Purpose::Produce).lane_of(cost.produce_bytes);
            produce = match request.take() {
                Some(whole) => Some(whole),
                None => {
                    Some(self.reserve(flow, Purpose::Produce, lane, cost.produce_bytes, || PRODUCE_WEIGHT, mode).await?)
                }
            };
        }

        let pool = self.budget.pool(Purpose::Request);
        let bytes_min = if cost.is_listing { LISTING_BYTES.min(pool.headroom()) } else { 0 };
        let bytes = cost.request_bytes.max(bytes_min);
        let mut unreserved_bytes = 0;
        if let Some(request) = &mut request {
            request.resize(bytes);
        } else if !cost.is_listing && self.unreserved_bytes.saturating_add(bytes) <= UNRESERVED_COST_BYTES {
            unreserved_bytes = bytes;
        } else {
            // A listing's lane depends on its request, so that Metadata does not queue behind large requests.
            let weight = || cost.request_bytes.saturating_add(listing_bytes());
            request = Some(
                self.reserve(flow, Purpose::Request, pool.lane_of(cost.request_bytes), bytes, weight, mode).await?,
            );
        }
        self.unreserved_bytes += unreserved_bytes;
        self.release_partial();
        Ok(RequestMemory { unreserved_bytes, produce: produce.map(Arc::new), request: request.map(Arc::new) })
    }

    /// A request that has to wait is queued by its `weight`.
    async fn reserve(
        &self,
        flow: Flow,
        purpose: Purpose,
        lane: Lane,
        bytes: usize,
        weight: impl FnOnce() -> usize,
        mode: ReserveMode,
    ) -> Result<Reservation, Blocked> {
        let pool = self.budget.pool(purpose);
        if let Some(reservation) = pool.try_reserve_in(lane, bytes) {
            return Ok(reservation);
        }
        if mode == ReserveMode::Try {
            return Err(Blocked::ByEarlierRequests);
        }
        self.stop.run_until_cancelled(pool.reserve_for(flow, lane, bytes, weight())).await.ok_or(Blocked::Stopping)
    }

    /// Drops the connection's reference to a request's memory.
    pub(super) fn release(&mut self, memory: &mut RequestMemory) {
        let released = std::mem::take(memory).unreserved_bytes;
        self.unreserved_bytes = self.unreserved_bytes.checked_sub(released).expect("`admit` has counted these bytes");
    }

    /// When to call [`Admission::check_crowding`].
    pub(super) fn crowding_check(&self) -> Option<Instant> {
        self.crowding_check
    }

    /// Whether the partial frame should leave the receive pool. Schedules the next check.
    pub(super) fn check_crowding(&mut self) -> bool {
        self.crowding_check = Some(Instant::now() + PATIENCE);
        self.budget.pool(Purpose::Receive).is_crowded()
    }

    /// Starts the progress deadline of a partial frame, unless it is running.
    pub(super) fn start_deadline(&mut self, received_bytes: usize) {
        self.progress.get_or_insert_with(|| Progress { checked_at: Instant::now(), received_bytes });
    }

    /// Stops the progress deadline. Time spent waiting for memory must not count against the client.
    pub(super) fn pause_deadline(&mut self) {
        self.progress = None;
    }

    /// The time by which the partial frame must have made progress.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.progress.as_ref().map(|progress| progress.checked_at + PROGRESS_TIME)
    }

    /// Whether the partial frame has made enough progress since the last check. If so, its deadline is renewed.
    pub(super) fn renew_deadline(&mut self, received_bytes: usize) -> bool {
        let Some(progress) = &mut self.progress else { return true };
        let is_enough = received_bytes >= progress.received_bytes.saturating_add(PROGRESS_BYTES);
        if is_enough {
            *progress = Progress { checked_at: Instant::now(), received_bytes };
        }
        is_enough
    }
}
