//! A connection's output buffer: encoded responses and their memory reservations, held until they are written to the
//! socket.

use std::future::{Future, poll_fn};
use std::io::IoSlice;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::time::{Instant, timeout_at};

use super::STALL_TIME;
use crate::memory::{Pool, Reservation};
use crate::protocol::{Response, Segments, WireError};
use crate::server::close_reason::CloseReason;
use crate::server::offload;

/// Buffered responses are written once they reach this size. A single response larger than this is charged to the
/// memory budget. A buffer that has grown beyond this size is not reused.
const BUFFER_BYTES: usize = 64 * 1024;
/// The maximum number of segments in one vectored write.
const SLICES_MAX: usize = 32;
/// A client must read its responses within this time plus their transfer time at [`BYTES_PER_SECOND_MIN`].
const TRANSFER_GRACE: Duration = Duration::from_secs(30);
const BYTES_PER_SECOND_MIN: usize = 128 * 1024;

pub(super) struct Output {
    segments: Segments,
    memory: Vec<Reservation>,
    /// Charged for large responses that come without a reservation.
    pool: Pool,
}

impl Output {
    pub(super) fn new(pool: Pool) -> Self {
        Self { segments: Segments::default(), memory: Vec::new(), pool }
    }

    /// Whether the buffer must be written before more responses are added.
    pub(super) fn is_full(&self) -> bool {
        self.segments.len() >= BUFFER_BYTES
    }

    /// Encodes a response. `memory` is the reservation for its records, if it has any.
    pub(super) fn push(
        &mut self,
        response: &Response,
        version: i16,
        correlation_id: i32,
        memory: Option<Reservation>,
    ) -> Result<(), WireError> {
        let len_before = self.segments.len();
        response.encode_segments(version, correlation_id, &mut self.segments)?;
        let bytes = self.segments.len() - len_before;
        let mut memory = match memory {
            Some(memory) => memory,
            None if bytes > BUFFER_BYTES => self.pool.charge(0),
            None => return Ok(()),
        };
        memory.resize(bytes);
        self.memory.push(memory);
        Ok(())
    }

    /// Writes the whole buffer and returns its size. `blocks_others` returns whether other clients are waiting for
    /// memory that the connection holds outside this buffer.
    pub(super) async fn write<S: AsyncWrite + Unpin>(
        &mut self,
        stream: &mut S,
        blocks_others: impl FnMut() -> bool,
    ) -> Result<usize, CloseReason> {
        let bytes = self.segments.len();
        if bytes > 0 {
            // The socket nearly always accepts everything immediately, so try that first without a timer.
            let first_try = poll_fn(|context| Poll::Ready(pin!(write_all(stream, &mut self.segments)).poll(context)));
            match first_try.await {
                Poll::Ready(written) => written?,
                Poll::Pending => self.write_slowly(stream, bytes, blocks_others).await?,
            }
        }
        if bytes > BUFFER_BYTES {
            // Free the enlarged buffer.
            self.segments = Segments::default();
        }
        self.memory.clear();
        Ok(bytes)
    }

    async fn write_slowly<S: AsyncWrite + Unpin>(
        &mut self,
        stream: &mut S,
        bytes: usize,
        mut blocks_others: impl FnMut() -> bool,
    ) -> Result<(), CloseReason> {
        let deadline = Instant::now() + TRANSFER_GRACE + Duration::from_secs((bytes / BYTES_PER_SECOND_MIN) as u64);
        loop {
            let remaining = self.segments.len();
            let next_check = deadline.min(Instant::now() + STALL_TIME);
            let attempt = timeout_at(next_check, write_all(stream, &mut self.segments)).await;
            if let Ok(written) = attempt {
                return Ok(written?);
            }
            if next_check == deadline {
                return Err(CloseReason::NotReading);
            }
            let is_contended = |memory: &Reservation| memory.pool().is_contended();
            let has_stalled = self.segments.len() == remaining;
            if has_stalled && (self.memory.iter().any(is_contended) || blocks_others()) {
                return Err(CloseReason::Stalled);
            }
        }
    }
}

/// Writes all segments with vectored writes. Cancel safe: unwritten bytes stay in `output`.
async fn write_all<S: AsyncWrite + Unpin>(stream: &mut S, output: &mut Segments) -> std::io::Result<()> {
    while !output.is_empty() {
        let mut slices = [IoSlice::new(&[]); SLICES_MAX];
        let count = output.slices(&mut slices);
        let written = match slices.split_at(count).0 {
            // A plain write is the cheaper system call.
            [slice] => stream.write(slice).await?,
            slices => stream.write_vectored(slices).await?,
        };
        if written == 0 {
            return Err(std::io::ErrorKind::WriteZero.into());
        }
        output.advance(written);
        // Yield explicitly, because the writes to a fast client never wait and therefore never yield.
        offload::spend(written);
        if !output.is_empty() {
            offload::pause().await;
        }
    }
    stream.flush().await
}
