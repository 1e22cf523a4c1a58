//! Finds a place for a connection's next frame while it arrives: the receive pool, or else a
//! [backlog](crate::backlog).
//!
//! A frame moves to a backlog if the receive pool cannot hold it, or if it arrives slowly while that pool is crowded. It
//! returns to memory once it is complete, so a partial frame never holds memory that others wait for.

use std::io;

use tokio::io::AsyncReadExt;
use tokio::time::Instant;

use super::Connection;
use crate::admission::{Blocked, ReserveMode, UNRESERVED_FRAME_BYTES};
use crate::authentication::ClientStream;
use crate::cost::RequestCost;
use crate::frames::FramePrefix;
use crate::{offload, spool};

/// The largest spooled frame that is read without a reservation, by one of a few threads.
const PREVIEW_BYTES_MAX: usize = 1024 * 1024;

impl<S: ClientStream> Connection<S> {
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
        if self.frames.bytes_in_memory() >= UNRESERVED_FRAME_BYTES && self.frames.missing_bytes(prefix) > 0 {
            self.spool_frame(prefix).await;
        }
        if self.frames.missing_bytes(prefix) > 0 {
            return Ok(());
        }

        self.admission.pause_deadline();
        if self.reserve_mode() != ReserveMode::Wait {
            return Err(Blocked::ByEarlierRequests);
        }
        let cost = self.cost_of_spooled(prefix).await;
        self.admission.reserve_frame(self.flow(prefix.api_key), prefix, cost).await?;
        offload::leave_worker().await;
        if let Err(error) = self.frames.load(prefix) {
            self.closing = Some(error.into());
        }
        self.last_activity = Instant::now();
        Ok(())
    }

    /// Reads a complete frame just to find the memory that it needs. Returns `None` if the frame is invalid, too large for
    /// that, or a Produce request, whose size is enough.
    async fn cost_of_spooled(&mut self, prefix: &FramePrefix) -> Option<RequestCost> {
        if prefix.is_produce() || prefix.len > PREVIEW_BYTES_MAX {
            return None;
        }
        offload::leave_worker().await;
        let frame = self.frames.preview(prefix).ok()?;
        self.inspect(&frame).ok().map(|received| received.cost)
    }

    /// Spools the partial frame if its pool is crowded.
    pub(super) async fn spool_slow_frame(&mut self) {
        if self.admission.check_crowding()
            && let Ok(Some(prefix)) = self.frames.peek()
            && self.frames.missing_bytes(&prefix) > 0
        {
            Box::pin(self.spool_frame(&prefix)).await;
        }
    }

    /// Closes the connection if the backlog has been evicted.
    async fn spool_frame(&mut self, prefix: &FramePrefix) {
        if let Err(error) = self.move_to_backlog(prefix).await {
            self.closing = Some(error.into());
        }
    }

    /// Moves a partial frame to its backlog, along with more of it that can be read without waiting.
    async fn move_to_backlog(&mut self, prefix: &FramePrefix) -> io::Result<()> {
        let spool = &self.context.shared.spool;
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
