//! A connection's output buffer: encoded responses and their memory reservations, held until they are written to the
//! socket or moved to a [`Backlog`].

use std::io::{self, IoSlice};
use std::sync::Arc;

use bytes::{Buf, Bytes};
use streamkeeper_platform::budget::{Pool, Reservation};
use streamkeeper_protocol::{Response, Segments, WireError};
use tokio::io::{AsyncWrite, AsyncWriteExt};

use crate::backlog::Backlog;
use crate::offload;
use crate::spool::{self, Spool};

/// Buffered responses are written once they reach this size. A single response larger than this is charged to the
/// memory budget.
const BUFFER_BYTES: usize = 64 * 1024;
/// The most that a connection keeps outside the budget while it is idle or waits for its socket.
const KEPT_BYTES: usize = 16 * 1024;
/// The maximum number of segments in one vectored write.
const SLICES_MAX: usize = 32;

/// The bytes are sent in the order `chunk`, `backlog`, `segments`.
pub(super) struct Output {
    /// The part of `backlog` that is being written.
    chunk: Bytes,
    backlog: Option<Backlog>,
    segments: Segments,
    /// The reservations for `segments`.
    memory: Vec<Reservation>,
    /// The number of bytes added since the last [`Output::reset`].
    total_bytes: usize,
    /// Charged for responses that come without a reservation.
    pool: Pool,
}

impl Output {
    pub(super) fn new(pool: Pool) -> Self {
        let segments = Segments::default();
        Self { chunk: Bytes::new(), backlog: None, segments, memory: Vec::new(), total_bytes: 0, pool }
    }

    /// Whether the buffer must be written before more responses are added.
    pub(super) fn is_full(&self) -> bool {
        self.segments.len() >= BUFFER_BYTES
    }

    /// The number of bytes that have not been written.
    pub(super) fn len(&self) -> usize {
        self.chunk.len() + self.backlog.as_ref().map_or(0, Backlog::len) + self.segments.len()
    }

    pub(super) fn total_bytes(&self) -> usize {
        self.total_bytes
    }

    /// The pools in which the output holds memory.
    pub(super) fn pools(&self) -> impl Iterator<Item = &Pool> {
        self.memory.iter().map(Reservation::pool)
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
        self.total_bytes += bytes;
        let mut memory = match memory {
            Some(memory) => memory,
            None if bytes > BUFFER_BYTES => self.pool.charge(0),
            None => return Ok(()),
        };
        memory.resize(bytes);
        self.memory.push(memory);
        Ok(())
    }

    /// Charges the responses that have no reservation, because they have to wait for the socket.
    pub(super) fn charge_unreserved(&mut self) {
        let reserved_bytes: usize = self.memory.iter().map(Reservation::bytes).sum();
        let unreserved_bytes = self.total_bytes.saturating_sub(reserved_bytes);
        if unreserved_bytes > KEPT_BYTES {
            self.memory.push(self.pool.charge(unreserved_bytes));
        }
    }

    /// Moves the buffered responses to the backlog and releases their memory.
    pub(super) async fn spool(&mut self, spool: &Arc<Spool>) -> io::Result<()> {
        offload::leave_worker().await;
        while !self.segments.is_empty() {
            let mut first = [IoSlice::new(&[])];
            self.segments.slices(&mut first);
            let [first] = first;
            let bytes = first.len();
            self.backlog.get_or_insert_default().append(Some(spool), &first)?;
            self.segments.advance(bytes);
        }
        self.segments = Segments::default();
        self.memory.clear();
        Ok(())
    }

    /// Writes everything. Cancel safe: unwritten bytes stay in the output.
    pub(super) async fn write<S: AsyncWrite + Unpin>(&mut self, stream: &mut S) -> io::Result<()> {
        if self.backlog.is_some() {
            // Boxed, because few connections need this future and all would have to store it.
            Box::pin(self.write_spooled(stream)).await?;
        }
        write_segments(stream, &mut self.segments).await?;
        stream.flush().await
    }

    async fn write_spooled<S: AsyncWrite + Unpin>(&mut self, stream: &mut S) -> io::Result<()> {
        let mut turn_bytes = 0;
        while let Some(backlog) = &mut self.backlog {
            while !self.chunk.is_empty() {
                let written = check_written(stream.write(&self.chunk).await?)?;
                self.chunk.advance(written);
            }
            if turn_bytes >= spool::TURN_BYTES {
                turn_bytes = 0;
                offload::pause().await;
            }

            // Closing a large file is long work too.
            offload::leave_worker().await;
            if backlog.len() == 0 {
                self.backlog = None;
                self.chunk = Bytes::new();
                break;
            }
            self.chunk = backlog.peek()?;
            backlog.skip(self.chunk.len());
            turn_bytes += self.chunk.len();
        }
        Ok(())
    }

    /// Releases the memory of the written responses.
    pub(super) fn reset(&mut self) {
        assert!(self.len() == 0, "everything has been written");
        if self.total_bytes > KEPT_BYTES {
            // Free the enlarged buffer.
            self.segments = Segments::default();
        }
        self.total_bytes = 0;
        self.memory.clear();
    }
}

/// Writes all segments with vectored writes. Cancel safe: unwritten bytes stay in `output`.
async fn write_segments<S: AsyncWrite + Unpin>(stream: &mut S, output: &mut Segments) -> io::Result<()> {
    while !output.is_empty() {
        let mut slices = [IoSlice::new(&[]); SLICES_MAX];
        let count = output.slices(&mut slices);
        let written = match slices.split_at(count).0 {
            // A plain write is the cheaper system call.
            [slice] => stream.write(slice).await?,
            slices => stream.write_vectored(slices).await?,
        };
        output.advance(check_written(written)?);
        // Yield explicitly, because the writes to a fast client never wait and therefore never yield.
        offload::spend(written);
        if !output.is_empty() {
            offload::pause().await;
        }
    }
    Ok(())
}

fn check_written(bytes: usize) -> io::Result<usize> {
    if bytes == 0 { Err(io::ErrorKind::WriteZero.into()) } else { Ok(bytes) }
}
