//! Reads the body of a request, with limits on its size and on the time that the client may take.
//!
//! A large body arrives in the [spool](crate::server::spool), so that a slow client holds no memory that others wait for.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::{Body, Incoming};
use serde::Deserialize;

use super::responses::HttpError;
use crate::memory::{Purpose, Reservation};
use crate::server::Running;
use crate::server::spool::{Spool, SpoolFile};

const TIMEOUT: Duration = Duration::from_secs(10);
/// A body is spooled in pieces of at least this size.
const SPOOLED_BYTES_MIN: usize = 16 * 1024;
/// Maximum size of a JSON body without records. Valid requests are far smaller.
const JSON_BYTES_MAX: usize = 64 * 1024;
/// Maximum size of a JSON body with records.
pub(crate) const RECORDS_BYTES_MAX: usize = 4 * 1024 * 1024;
/// A body's records are in memory four times: as raw JSON, parsed, as batches, and as validated batches.
const RECORD_COPIES: usize = 4;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

#[derive(Debug, thiserror::Error)]
pub(super) enum BodyError {
    #[error("cannot read the request body: length limit exceeded (the size limit is {0} bytes)")]
    TooLarge(usize),
    #[error("{0}")]
    Incomplete(String),
}

/// Reads a body, and returns it with the memory that `reserve` provides for its size. That is reserved when the body is
/// complete, or when the spool has no space for more of it. Blocks, so it must run off the worker.
pub(super) async fn read_body<M, Reserving: Future<Output = M>>(
    body: impl Body<Data = Bytes, Error: Into<BoxError>> + Unpin,
    bytes_max: usize,
    spool: Option<&Arc<Spool>>,
    reserve: impl FnOnce(usize) -> Reserving,
) -> Result<(Vec<u8>, M), BodyError> {
    let declared_bytes = body.size_hint().upper().and_then(|bytes| usize::try_from(bytes).ok());
    let mut body = Limited::new(body, bytes_max);
    let (mut file, mut tail) = (None, Vec::new());
    let spooling = async {
        while let Some(data) = next_data(&mut body, bytes_max).await? {
            tail.extend_from_slice(&data);
            if tail.len() >= SPOOLED_BYTES_MIN {
                if spool.is_none_or(|spool| spool.append(&mut file, &tail).is_err()) {
                    return Ok(false);
                }
                tail.clear();
            }
        }
        Ok(true)
    };
    let is_complete = in_time(spooling).await?;

    let spooled_bytes = file.as_ref().map_or(0, SpoolFile::len);
    let size =
        if is_complete { spooled_bytes + tail.len() } else { declared_bytes.unwrap_or(bytes_max).min(bytes_max) };
    let memory = reserve(size).await;
    let mut bytes = Vec::with_capacity(size);
    bytes.resize(spooled_bytes, 0);
    if let Some(mut file) = file {
        file.peek(&mut bytes).map_err(unreadable)?;
    }
    bytes.append(&mut tail);
    let rest = async {
        while !is_complete && let Some(data) = next_data(&mut body, bytes_max).await? {
            bytes.extend_from_slice(&data);
        }
        Ok(())
    };
    in_time(rest).await?;
    Ok((bytes, memory))
}

async fn next_data(
    body: &mut (impl Body<Data = Bytes, Error = BoxError> + Unpin),
    bytes_max: usize,
) -> Result<Option<Bytes>, BodyError> {
    match body.frame().await.transpose() {
        // Trailers are ignored.
        Ok(frame) => Ok(frame.map(|frame| frame.into_data().unwrap_or_default())),
        Err(error) if error.is::<LengthLimitError>() => Err(BodyError::TooLarge(bytes_max)),
        Err(error) => Err(unreadable(error)),
    }
}

async fn in_time<T>(reading: impl Future<Output = Result<T, BodyError>>) -> Result<T, BodyError> {
    let timed_out = |_| BodyError::Incomplete("timed out reading the request body".to_owned());
    tokio::time::timeout(TIMEOUT, reading).await.map_err(timed_out)?
}

fn unreadable(error: impl std::fmt::Display) -> BodyError {
    BodyError::Incomplete(format!("cannot read the request body: {error}"))
}

/// The body of a test control request.
#[derive(Default)]
pub(super) struct JsonBody {
    json: Bytes,
    _memory: Option<Reservation>,
}

/// The body of a request that takes no parameters.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NoFields {}

impl JsonBody {
    /// Reads the whole body, subject to the size and time limits.
    pub(super) async fn receive(body: Incoming) -> Result<Self, HttpError> {
        let (json, ()) = read_body(body, JSON_BYTES_MAX, None, |_| async {}).await?;
        Ok(Self { json: json.into(), _memory: None })
    }

    /// Reads a body that may have records. A large one takes its memory from the produce pool.
    pub(super) async fn receive_records(body: Incoming, running: Option<Running>) -> Result<Self, HttpError> {
        let (pool, spool) =
            running.map(|running| (running.handle.memory().pool(Purpose::Produce).clone(), running.spool)).unzip();
        let reserve = |bytes: usize| async move {
            let pool = pool.filter(|_| bytes > JSON_BYTES_MAX)?;
            Some(pool.reserve(bytes * RECORD_COPIES).await)
        };
        let (json, memory) = read_body(body, RECORDS_BYTES_MAX, spool.as_ref(), reserve).await?;
        Ok(Self { json: json.into(), _memory: memory })
    }

    /// Parses the body as JSON. An empty body is treated as `{}`.
    pub(super) fn parse<'a, T: Deserialize<'a>>(&'a self) -> Result<T, HttpError> {
        let text = if self.json.trim_ascii().is_empty() { &b"{}"[..] } else { &self.json[..] };
        let result = serde_json::from_slice(text);
        result.map_err(|error| HttpError::bad_request(format!("invalid request body: {error}")))
    }
}

impl From<BodyError> for HttpError {
    fn from(error: BodyError) -> Self {
        Self::bad_request(error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures_util::{FutureExt, stream};
    use http_body_util::StreamBody;
    use hyper::body::Frame;

    use super::*;
    use crate::server::testing::Fixture;

    #[tokio::test]
    async fn a_slow_body_has_no_memory_until_it_is_complete_unless_the_spool_is_full() {
        let pieces = [(1, 20_000), (2, 5), (3, 20_000), (4, 7)].map(|(byte, count)| vec![byte; count]);
        for (full_from_piece, expected) in [(4, [0, 0, 0, 0, 40_012]), (2, [0, 0, 99_999, 99_999, 99_999])] {
            let fixture = Fixture::new();
            let spool = fixture.spool();
            let (sender, mut receiver) = tokio::sync::mpsc::channel::<Result<_, std::io::Error>>(1);
            let body = StreamBody::new(stream::poll_fn(|context| receiver.poll_recv(context)));
            let reserved = &Cell::new(0);
            let mut reading =
                Box::pin(read_body(body, 99_999, Some(&spool), |bytes| async move { reserved.set(bytes) }));
            let mut seen = Vec::new();
            for (number, piece) in pieces.iter().enumerate() {
                if number == full_from_piece {
                    fixture.fill_disk();
                }
                sender.try_send(Ok(Frame::data(Bytes::from(piece.clone())))).unwrap();
                assert!(reading.as_mut().now_or_never().is_none());
                seen.push(reserved.get());
            }
            drop(sender);
            assert_eq!(reading.await.unwrap().0, pieces.concat());
            seen.push(reserved.get());
            assert_eq!((seen, spool.used_bytes()), (expected.to_vec(), 0));
        }
    }
}
