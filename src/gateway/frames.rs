//! Frames that come in. One that is only passed on takes no more memory than a piece of it.

use std::io;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

pub(super) const PREFIX_BYTES: usize = 4;
/// How much is read ahead.
const READ_BYTES: usize = 8 * 1024;
/// A piece of a large frame: few system calls, and it stays in the processor's cache.
const PIECE_BYTES: usize = 256 * 1024;

pub(super) struct Frames<R> {
    reader: R,
    input: BytesMut,
}

impl<R: AsyncRead + Unpin> Frames<R> {
    pub(super) fn new(reader: R) -> Self {
        Self { reader, input: BytesMut::new() }
    }

    /// The length of the next frame, without its prefix. Nothing is taken, and nothing is lost if this is given up.
    pub(super) async fn next_len(&mut self) -> io::Result<usize> {
        self.fill(PREFIX_BYTES).await?;
        usize::try_from(self.input.as_ref().get_i32()).map_err(|_| invalid("a frame of negative length"))
    }

    /// The first `len` bytes of it.
    pub(super) async fn peek(&mut self, len: usize) -> io::Result<&[u8]> {
        self.fill(PREFIX_BYTES + len).await?;
        Ok(self.input.get(PREFIX_BYTES..PREFIX_BYTES + len).unwrap_or_default())
    }

    /// Takes it, with its prefix.
    pub(super) async fn whole(&mut self, len: usize) -> io::Result<Bytes> {
        self.fill(PREFIX_BYTES + len).await?;
        let frame = self.input.split_to(PREFIX_BYTES + len).freeze();
        if len > READ_BYTES {
            // Or the connection would keep the room of its largest frame.
            self.input = BytesMut::from(self.input.as_ref());
        }
        Ok(frame)
    }

    /// Writes it to `out` as it comes.
    pub(super) async fn pass(&mut self, len: usize, out: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        let mut left = PREFIX_BYTES + len;
        if left <= self.input.len() {
            return send(out, &self.input.split_to(left)).await;
        }
        let mut piece = Vec::with_capacity(left.min(PIECE_BYTES));
        piece.extend_from_slice(&self.input);
        self.input.clear();
        while left > 0 {
            let room = left - piece.len();
            if self.reader.read_buf(&mut (&mut piece).limit(room)).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            send(out, &piece).await?;
            left -= piece.len();
            piece.clear();
        }
        Ok(())
    }

    /// Returns if the stream ends within what is read ahead. Nothing is lost if this is given up.
    pub(super) async fn end(&mut self) {
        if self.fill(READ_BYTES).await.is_ok() {
            std::future::pending::<()>().await;
        }
    }

    /// Memory grows with what arrives, not with what is announced.
    async fn fill(&mut self, len: usize) -> io::Result<()> {
        while self.input.len() < len {
            self.input.reserve(READ_BYTES);
            if self.reader.read_buf(&mut self.input).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(())
    }
}

pub(super) async fn send(out: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
    out.write_all(bytes).await?;
    out.flush().await
}

/// Bytes that are not what they should be.
pub(super) fn invalid(why: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}
