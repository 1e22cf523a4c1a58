//! Length-prefixed Kafka frames, for the client and the proxies. Forwarded frames are streamed in chunks instead of being
//! buffered whole.

use std::io;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use streamkeeper_platform::net::is_closed_by_peer;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

pub const PREFIX_BYTES: usize = 4;
/// The maximum size of a buffered frame. It is well above the 100 MiB that Kafka's clients accept, and leaves ample space
/// for a 50 MiB fetch response.
pub(crate) const FRAME_BYTES_MAX: usize = 256 * 1024 * 1024;
/// The size of the read-ahead buffer.
const READ_BYTES: usize = 8 * 1024;
/// The chunk size for forwarding a large frame: large enough for few system calls, small enough for the CPU cache.
const CHUNK_BYTES: usize = 256 * 1024;

/// A connection with a read-ahead buffer.
#[derive(Debug)]
pub struct FrameStream<S> {
    /// Reading from this directly would bypass the buffer.
    pub stream: S,
    buffer: BytesMut,
    /// Whether the peer has closed or reset the connection between two frames, or within a buffered one.
    pub is_closed: bool,
}

impl<S: AsyncRead + Unpin> FrameStream<S> {
    pub fn new(stream: S) -> Self {
        Self { stream, buffer: BytesMut::new(), is_closed: false }
    }

    /// Returns the length of the next frame, excluding its prefix, without consuming it. Cancel safe.
    pub async fn next_len(&mut self) -> io::Result<usize> {
        usize::try_from(self.next_prefix().await?).map_err(|_| invalid("a frame of negative length"))
    }

    pub(crate) async fn next_prefix(&mut self) -> io::Result<i32> {
        self.fill(PREFIX_BYTES).await?;
        Ok(self.buffer.as_ref().get_i32())
    }

    /// Returns the first `len` bytes after the frame's prefix, without consuming them.
    pub async fn peek(&mut self, len: usize) -> io::Result<&[u8]> {
        self.fill(PREFIX_BYTES + len).await?;
        Ok(self.buffer.get(PREFIX_BYTES..PREFIX_BYTES + len).expect("`fill` has buffered these bytes"))
    }

    /// Reads the whole frame, including its prefix.
    pub async fn read_frame(&mut self) -> io::Result<Bytes> {
        let len = self.next_len().await?;
        if len > FRAME_BYTES_MAX {
            return Err(invalid(format!("a frame of {len} bytes is too large")));
        }
        let frame = self.split_frame(len).await?;
        if len > READ_BYTES {
            // Reallocate, or the connection would retain the capacity of its largest frame.
            self.buffer = BytesMut::from(self.buffer.as_ref());
        }
        Ok(frame)
    }

    /// Like [`Self::read_frame`], but keeps the buffer's capacity for the next frame.
    pub(crate) async fn split_frame(&mut self, len: usize) -> io::Result<Bytes> {
        self.fill(PREFIX_BYTES + len).await?;
        Ok(self.buffer.split_to(PREFIX_BYTES + len).freeze())
    }

    /// Streams the frame to `out` as it arrives.
    pub async fn forward(&mut self, len: usize, out: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        let mut remaining = PREFIX_BYTES + len;
        if remaining <= self.buffer.len() {
            return send(out, &self.buffer.split_to(remaining)).await;
        }
        let mut chunk = Vec::with_capacity(remaining.min(CHUNK_BYTES));
        chunk.extend_from_slice(&self.buffer);
        self.buffer.clear();
        while remaining > 0 {
            let limit = remaining - chunk.len();
            let bytes_read = self.stream.read_buf(&mut (&mut chunk).limit(limit)).await?;
            if bytes_read == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            send(out, &chunk).await?;
            remaining -= chunk.len();
            chunk.clear();
        }
        Ok(())
    }

    /// Reads ahead, and completes if the stream ends or fails before the read-ahead buffer is full. Otherwise it never
    /// completes. Cancel safe.
    pub async fn wait_for_eof(&mut self) {
        if self.fill(READ_BYTES).await.is_ok() {
            std::future::pending::<()>().await;
        }
    }

    /// Buffers at least `len` bytes. The buffer grows with the bytes received, not with the declared length.
    async fn fill(&mut self, len: usize) -> io::Result<()> {
        while self.buffer.len() < len {
            self.buffer.reserve(READ_BYTES);
            let read = self.stream.read_buf(&mut self.buffer).await;
            self.is_closed |= read.as_ref().map_or_else(is_closed_by_peer, |bytes| *bytes == 0);
            if read? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(())
    }
}

pub async fn send(out: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
    out.write_all(bytes).await?;
    out.flush().await
}

/// Whether a response, without its length prefix, has the error code `NONE` right after its correlation id.
pub fn starts_without_error(response: &[u8]) -> bool {
    response.get(4..6) == Some(&[0, 0])
}

/// Builds an `InvalidData` error for a protocol violation.
pub fn invalid(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}
