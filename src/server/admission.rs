//! Reserves memory for the requests of one connection, from the first bytes of a frame until the request is done.
//!
//! A frame's length prefix is not trusted, so a large frame's reservation in the receive pool grows in proportion to
//! the bytes that have arrived. Each growth step copies the buffer. To avoid these copies, a Produce frame reserves its
//! whole length at once if the receive pool is mostly free.
//!
//! If the receive pool is full, a frame turns to the produce or request pool, and waits there for all the memory that
//! it could need. The frame never waits on the same pool again, so partial frames cannot deadlock.
//!
//! Small requests such as heartbeats reserve nothing, so they never queue for memory.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::frames::FramePrefix;
use crate::memory::{Budget, Pool, Purpose, Reservation};
use crate::protocol::ApiKey;
use crate::protocol::apis::Payload;

/// The maximum number of bytes of a frame that are read without a reservation.
const UNRESERVED_FRAME_BYTES: usize = 16 * 1024;
/// The maximum total cost of a connection's in-flight requests that have no reservation.
const UNRESERVED_COST_BYTES: usize = 64 * 1024;
/// A frame's whole length is reserved only after this much has arrived, so a length prefix alone reserves nothing.
const WHOLE_FRAME_AFTER_BYTES: usize = 1024;
/// A partial frame's buffer grows by this factor.
const GROWTH_FACTOR: usize = 4;
/// A Produce request is in memory twice: as the frame and as the copy of its batches.
pub(super) const PRODUCE_COPIES: usize = 2;
/// Handling a request takes this multiple of its decoded size. This covers the request, the handler's lists, the
/// records and the response.
const WORKING_FACTOR: usize = 4;
/// The working factor for Produce. It is higher because each partition also becomes a runtime input and a journal
/// entry.
const PRODUCE_WORKING_FACTOR: usize = 8;
/// The minimum cost of a list element. A partition number decodes to 4 bytes, but its response entry is far larger.
const ELEMENT_BYTES_MIN: usize = 32;
/// The cost per byte of a frame that consists entirely of tiny list elements.
const WORST_COST_RATIO: usize = 400;
/// The extra memory reserved for a listing: a response whose size cannot be predicted from the request. This
/// reservation limits how many listings are built at once. It is capped at a quarter of the request pool.
const LISTING_BYTES: usize = 4 * 1024 * 1024;
/// In each [`PROGRESS_TIME`], a partial frame must complete or grow by this many bytes.
const PROGRESS_BYTES: usize = 512 * 1024;
const PROGRESS_TIME: Duration = Duration::from_secs(30);

/// The memory that a fully received request needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MemoryCost {
    /// The bytes to reserve from the produce pool.
    produce: usize,
    /// The bytes to reserve from the request pool.
    request: usize,
    is_listing: bool,
}

impl MemoryCost {
    pub(super) fn of(api: ApiKey, frame_bytes: usize, decoded_bytes: usize, elements: usize) -> Self {
        let decoded_bytes = decoded_bytes.max(elements.saturating_mul(ELEMENT_BYTES_MIN));
        let is_listing = api.payload() == Payload::Listing;
        if api == ApiKey::Produce {
            let produce = frame_bytes.saturating_mul(PRODUCE_COPIES);
            let request = decoded_bytes.saturating_mul(PRODUCE_WORKING_FACTOR);
            return Self { produce, request, is_listing };
        }
        let request = decoded_bytes.saturating_mul(WORKING_FACTOR).saturating_add(frame_bytes);
        Self { produce: 0, request, is_listing }
    }

    /// The larger of the two reservations.
    pub(super) fn largest(self) -> usize {
        self.produce.max(self.request)
    }
}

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
    /// An earlier request is parked. This request may not reserve from the request pool, since it would hold that
    /// memory until the parked request completes.
    AfterParked,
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
    produce: Option<Reservation>,
    request: Option<Reservation>,
    progress: Option<Progress>,
}

/// The size of a partial frame at its last progress check.
#[derive(Debug)]
struct Progress {
    checked_at: Instant,
    buffered: usize,
}

impl Admission {
    pub(super) fn new(budget: Budget, stop: CancellationToken) -> Self {
        Self { budget, stop, unreserved_bytes: 0, receive: None, produce: None, request: None, progress: None }
    }

    /// Reserves memory for more of a frame, of which `buffered` bytes have arrived. Returns how many of its bytes may
    /// be buffered.
    pub(super) async fn admit_partial(
        &mut self,
        frame: &FramePrefix,
        buffered: usize,
        mode: ReserveMode,
    ) -> Result<usize, Blocked> {
        let is_fully_reserved = self.produce.is_some() || self.request.is_some();
        let has_reservation = is_fully_reserved || self.receive.is_some();
        if !has_reservation && buffered >= WHOLE_FRAME_AFTER_BYTES && mode != ReserveMode::AfterParked {
            self.receive = self.try_reserve_whole(frame);
        }

        let partial_limit = self.receive.as_ref().map_or(UNRESERVED_FRAME_BYTES, Reservation::bytes);
        let mut allowed_bytes = if is_fully_reserved { frame.len } else { partial_limit.min(frame.len) };
        if buffered >= allowed_bytes {
            allowed_bytes = self.grow(frame, buffered, mode).await?;
        }
        self.progress.get_or_insert_with(|| Progress { checked_at: Instant::now(), buffered });
        Ok(allowed_bytes)
    }

    /// Reserves the whole length of a large Produce frame, if three quarters of the receive pool stay free.
    fn try_reserve_whole(&self, frame: &FramePrefix) -> Option<Reservation> {
        if frame.api_key != ApiKey::Produce.code() || frame.len <= UNRESERVED_FRAME_BYTES {
            return None;
        }
        let pool = self.budget.pool(Purpose::Receive);
        if pool.usage().used.saturating_add(frame.len) > pool.capacity() / 4 {
            return None;
        }
        pool.try_reserve(frame.len)
    }

    async fn grow(&mut self, frame: &FramePrefix, buffered: usize, mode: ReserveMode) -> Result<usize, Blocked> {
        let is_produce = frame.api_key == ApiKey::Produce.code();
        let step = buffered.saturating_mul(GROWTH_FACTOR);
        // Each step copies the buffer, so take the whole frame if little would be left for a last step.
        let target = if frame.len <= step.saturating_add(step / 4) { frame.len } else { step };
        let pool = self.budget.pool(Purpose::Receive);
        let receive = self.receive.get_or_insert_with(|| pool.charge(0));
        // Produce requests may fill only three quarters of the receive pool. The rest is left for other requests.
        let is_within_share = !is_produce || pool.usage().used + target - receive.bytes() <= pool.capacity() / 4 * 3;
        let may_grow = mode != ReserveMode::AfterParked && is_within_share;
        if may_grow && receive.try_grow(target) {
            return Ok(target);
        }

        self.receive.take_if(|receive| receive.bytes() == 0);
        // Time spent waiting for memory must not count against the client's progress deadline.
        self.progress = None;
        if is_produce {
            let produce_bytes = frame.len.saturating_mul(PRODUCE_COPIES);
            self.produce = Some(self.reserve(Purpose::Produce, produce_bytes, mode).await?);
        } else {
            let capacity = self.budget.pool(Purpose::Request).capacity();
            let worst_case_bytes = frame.len.saturating_mul(WORST_COST_RATIO).min(capacity).max(frame.len);
            self.request = Some(self.reserve(Purpose::Request, worst_case_bytes, mode).await?);
        }
        self.receive = None;
        Ok(frame.len)
    }

    /// Reserves the memory for a fully received request. If the request is blocked, the next call resumes where this
    /// one stopped.
    pub(super) async fn admit(&mut self, cost: MemoryCost, mode: ReserveMode) -> Result<RequestMemory, Blocked> {
        self.progress = None;
        if cost.produce > 0 && self.produce.is_none() {
            self.produce = Some(self.reserve(Purpose::Produce, cost.produce, mode).await?);
            self.receive = None;
        }

        let mut bytes = cost.request;
        if cost.is_listing {
            let listing_bytes = LISTING_BYTES.min(self.budget.pool(Purpose::Request).capacity() / 4);
            bytes = bytes.saturating_add(listing_bytes);
        }
        let mut memory = RequestMemory::default();
        if let Some(mut request) = self.request.take() {
            request.resize(bytes);
            memory.request = Some(Arc::new(request));
        } else if !cost.is_listing && self.unreserved_bytes.saturating_add(bytes) <= UNRESERVED_COST_BYTES {
            self.unreserved_bytes += bytes;
            memory.unreserved_bytes = bytes;
        } else {
            let request = self.reserve(Purpose::Request, bytes, mode).await?;
            memory.request = Some(Arc::new(request));
        }
        self.receive = None;
        memory.produce = self.produce.take().map(Arc::new);
        Ok(memory)
    }

    async fn reserve(&self, purpose: Purpose, bytes: usize, mode: ReserveMode) -> Result<Reservation, Blocked> {
        let pool = self.budget.pool(purpose);
        if mode == ReserveMode::AfterParked && purpose == Purpose::Request {
            return Err(Blocked::ByEarlierRequests);
        }
        match (pool.try_reserve(bytes), mode) {
            (Some(reservation), _) => Ok(reservation),
            (None, ReserveMode::Wait) => {
                self.stop.run_until_cancelled(pool.reserve(bytes)).await.ok_or(Blocked::Stopping)
            }
            (None, ReserveMode::Try | ReserveMode::AfterParked) => Err(Blocked::ByEarlierRequests),
        }
    }

    /// Drops the connection's reference to a request's memory.
    pub(super) fn release(&mut self, memory: &mut RequestMemory) {
        let released = std::mem::take(memory);
        self.unreserved_bytes = self.unreserved_bytes.saturating_sub(released.unreserved_bytes);
    }

    /// Each of the produce and request pools in which the next request holds memory. Other connections may be waiting
    /// for that memory.
    pub(super) fn pools(&self) -> impl Iterator<Item = &Pool> {
        self.produce.iter().chain(&self.request).map(Reservation::pool)
    }

    /// The time by which the partial frame must have made progress.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.progress.as_ref().map(|progress| progress.checked_at + PROGRESS_TIME)
    }

    /// Whether the partial frame has made enough progress since the last check. If so, its deadline is renewed.
    pub(super) fn renew_deadline(&mut self, buffered: usize) -> bool {
        let Some(progress) = &mut self.progress else { return true };
        let is_enough = buffered >= progress.buffered.saturating_add(PROGRESS_BYTES);
        if is_enough {
            *progress = Progress { checked_at: Instant::now(), buffered };
        }
        is_enough
    }
}
