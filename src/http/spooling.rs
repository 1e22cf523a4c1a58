//! Moves the rest of a response to the [spool](crate::server::spool), or else to the [overflow](super::overflow), when
//! its client does not keep up. The response thus releases its memory.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;

use super::overflow::{Overflow, OverflowQueue};
use crate::server::spool::SpoolFile;
use crate::server::{ServerState, offload};

/// The most that one write takes from the file or the queue.
const CHUNK_BYTES: usize = 32 * 1024;

/// A stream whose writes do not wait. Flushing waits instead.
pub(super) struct SpoolingStream<'a, S> {
    stream: S,
    state: &'a watch::Receiver<ServerState>,
    overflow: Arc<Overflow>,
    /// The bytes that `stream` has not accepted yet.
    file: Option<SpoolFile>,
    /// The bytes after those, for which the spool had no space.
    queue: Option<OverflowQueue>,
    /// Whether there are any. The next response must wait meanwhile, or a client that pipelines could fill the spool.
    is_spooling: &'a watch::Sender<bool>,
}

impl<'a, S: AsyncWrite + Unpin> SpoolingStream<'a, S> {
    pub(super) fn new(
        stream: S,
        state: &'a watch::Receiver<ServerState>,
        overflow: Arc<Overflow>,
        is_spooling: &'a watch::Sender<bool>,
    ) -> Self {
        Self { stream, state, overflow, file: None, queue: None, is_spooling }
    }

    /// Writes the file and the queue to the stream, and then removes them.
    fn poll_drain(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.file.is_none() && self.queue.is_none() {
            return Poll::Ready(Ok(()));
        }
        ready!(offload::poll_leave_worker());
        let mut chunk = Vec::new();
        let mut write = |bytes: &[u8]| match ready!(Pin::new(&mut self.stream).poll_write(context, bytes)) {
            Ok(0) => Poll::Ready(Err(io::Error::from(io::ErrorKind::WriteZero))),
            result => Poll::Ready(result),
        };
        if let Some(file) = &mut self.file {
            while file.len() > 0 {
                chunk.resize(file.len().min(CHUNK_BYTES), 0);
                file.peek(&mut chunk)?;
                file.skip(ready!(write(&chunk))?);
            }
        }
        self.file = None;
        if let Some(queue) = &self.queue {
            while queue.peek(&mut chunk, CHUNK_BYTES)? {
                queue.skip(ready!(write(&chunk))?);
            }
        }
        self.queue = None;
        self.is_spooling.send_replace(false);
        Poll::Ready(Ok(()))
    }

    /// Stores the first slice that is not empty, or more. Returns the number of bytes.
    fn store(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        let Some(first) = slices.iter().find(|slice| !slice.is_empty()) else { return Ok(0) };
        self.is_spooling.send_replace(true);
        let spool = self.state.borrow().running().map(|running| Arc::clone(&running.spool));
        if self.queue.is_none() && spool.is_some_and(|spool| spool.append(&mut self.file, first).is_ok()) {
            return Ok(first.len());
        }
        self.queue.get_or_insert_with(|| self.overflow.new_queue()).append(slices)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for SpoolingStream<'_, S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for SpoolingStream<'_, S> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if self.poll_drain(context)?.is_ready()
            && let Poll::Ready(written) = Pin::new(&mut self.stream).poll_write_vectored(context, slices)
        {
            return Poll::Ready(written);
        }
        // Even a small rest is spooled, because it keeps the whole response in memory.
        ready!(offload::poll_leave_worker());
        Poll::Ready(self.store(slices))
    }

    /// Without vectored writes, hyper would copy each response to a buffer that is outside the memory budget.
    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_drain(context))?;
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_drain(context))?;
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
