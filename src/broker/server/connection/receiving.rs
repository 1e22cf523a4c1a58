//! Finds a place for a connection's next frame while it arrives: the receive pool, or else the
//! [spool](crate::server::spool).
//!
//! A frame moves to the spool if the receive pool cannot hold it, or if it arrives slowly while that pool is crowded. It
//! returns to memory once it is complete. Only if the spool is full does a partial frame hold memory that others wait for.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::time::{Instant, sleep};

use super::Connection;
use crate::server::admission::{Blocked, MemoryCost, ReserveMode, UNRESERVED_FRAME_BYTES};
use crate::server::frames::FramePrefix;
use crate::server::{offload, spool};

/// The largest spooled frame that is read without a reservation, by one of a few threads.
const PREVIEW_BYTES_MAX: usize = 1024 * 1024;
/// How often a partial frame that waits for memory checks whether the spool has space again.
const SPOOL_CHECK_INTERVAL: Duration = Duration::from_millis(500);

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<S> {
    /// Makes room for more of a frame that is not completely in memory.
    pub(super) async fn make_room(&mut self, prefix: &FramePrefix) -> Result<(), Blocked> {
        self.last_activity = Instant::now();
        self.admission.start_deadline(self.frames.received_bytes());
        if !self.frames.is_spooled()
            && let Some(allowed) = self.admission.try_admit_partial(prefix, self.frames.received_bytes())
        {
            self.frames.allow(allowed);
            return Ok(());
        }
        // Boxed, because every connection would otherwise have to store this future.
        Box::pin(self.make_room_in_spool(prefix)).await
    }

    async fn make_room_in_spool(&mut self, prefix: &FramePrefix) -> Result<(), Blocked> {
        loop {
            let mut has_room = self.frames.bytes_in_memory() < UNRESERVED_FRAME_BYTES;
            if !has_room && self.frames.missing_bytes(prefix) > 0 {
                has_room = self.spool_frame(prefix).await.is_ok();
            }
            if has_room && self.frames.missing_bytes(prefix) > 0 {
                return Ok(());
            }

            // The frame is complete, or the spool is full.
            self.admission.pause_deadline();
            if self.reserve_mode() != ReserveMode::Wait {
                return Err(Blocked::ByEarlierRequests);
            }
            if self.reserve_unless_spool_drains(prefix).await? {
                break;
            }
            self.admission.start_deadline(self.frames.received_bytes());
        }
        if self.frames.is_spooled() {
            offload::leave_worker().await;
        }
        if let Err(error) = self.frames.load(prefix) {
            tracing::warn!(%error, "a spooled request could not be read");
            self.closing = Some(error.into());
        }
        self.last_activity = Instant::now();
        self.admission.start_deadline(self.frames.received_bytes());
        Ok(())
    }

    /// Waits for the memory of the whole frame. Returns `false` if the spool has space for the rest of it first. A paused
    /// client holds up the queue for seconds, so it is worth leaving.
    async fn reserve_unless_spool_drains(&mut self, prefix: &FramePrefix) -> Result<bool, Blocked> {
        let is_complete = self.frames.missing_bytes(prefix) == 0;
        let cost = if is_complete { self.cost_of_spooled(prefix).await } else { None };
        let flow = self.flow(prefix.api_key);
        let (frames, spool) = (&self.frames, &self.context.shared.spool);
        let fits_in_spool = || frames.fits_in(spool, frames.missing_bytes(prefix));
        let spool_drains = async {
            while !fits_in_spool() {
                sleep(SPOOL_CHECK_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            reserved = self.admission.reserve_frame(flow, prefix, is_complete, cost) => reserved.map(|()| true),
            () = spool_drains, if !is_complete && !fits_in_spool() => Ok(false),
        }
    }

    /// Reads a complete frame just to find the memory that it needs. Returns `None` if the frame is invalid, too large for
    /// that, or a Produce request, whose size is enough.
    async fn cost_of_spooled(&mut self, prefix: &FramePrefix) -> Option<MemoryCost> {
        if prefix.is_produce() || prefix.len > PREVIEW_BYTES_MAX {
            return None;
        }
        offload::leave_worker().await;
        let frame = self.frames.preview(prefix).ok()?;
        self.inspect(&frame).ok().map(|received| received.cost)
    }

    /// Spools the partial frame if its pool is crowded. It stays in memory if the spool is full.
    pub(super) async fn spool_slow_frame(&mut self) {
        if self.admission.check_crowding()
            && let Ok(Some(prefix)) = self.frames.peek()
            && self.frames.missing_bytes(&prefix) > 0
        {
            let _ = Box::pin(self.spool_frame(&prefix)).await;
        }
    }

    /// Moves a partial frame to the spool, along with more of it that can be read without waiting.
    async fn spool_frame(&mut self, prefix: &FramePrefix) -> io::Result<()> {
        let spool = &self.context.shared.spool;
        if !self.frames.fits_in(spool, 0) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        offload::leave_worker().await;
        let turn_end = self.frames.received_bytes() + spool::TURN_BYTES;
        loop {
            self.frames.spool(spool, UNRESERVED_FRAME_BYTES)?;
            self.admission.release_partial();
            if self.frames.received_bytes() >= turn_end {
                return Ok(());
            }
            // The connection's own loop deals with the end of the stream and with errors, which recur.
            let read = futures_util::future::poll_immediate(self.stream.read_buf(self.frames.read_buffer())).await;
            let Some(Ok(bytes @ 1..)) = read else { return Ok(()) };
            self.context.shared.metrics.requests.record_received(bytes);
            if self.frames.missing_bytes(prefix) == 0 {
                return Ok(());
            }
        }
    }
}
