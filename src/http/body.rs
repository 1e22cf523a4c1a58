//! Reads the body of a request, with limits on its size and on the time that the client may take.
//!
//! A large body arrives in a [`Backlog`], so that a slow client holds no memory that others wait for.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::{Body, Incoming};
use serde::Deserialize;

use super::backlog::Backlog;
use super::responses::HttpError;
use crate::memory::{Purpose, Reservation};
use crate::server::Running;
use crate::server::spool::Spool;

const TIMEOUT: Duration = Duration::from_secs(10);
/// A body moves to its backlog in pieces of at least this size.
const SPOOLED_BYTES_MIN: usize = 16 * 1024;
/// Maximum size of a JSON body without records. Valid requests are far smaller.
pub(super) const JSON_BYTES_MAX: usize = 64 * 1024;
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
    /// The backlog was evicted, or its file failed.
    #[error("cannot buffer the request body: {0}")]
    Unavailable(#[from] std::io::Error),
}

/// Reads a body. When it is complete, `reserve` provides the memory for its size. Must run off the worker.
pub(super) async fn read_body<M, Reserving: Future<Output = M>>(
    body: impl Body<Data = Bytes, Error: Into<BoxError>> + Unpin,
    bytes_max: usize,
    spool: Option<&Arc<Spool>>,
    reserve: impl FnOnce(usize) -> Reserving,
) -> Result<(Vec<u8>, M), BodyError> {
    let mut body = Limited::new(body, bytes_max);
    let (mut backlog, mut tail) = (Backlog::default(), Vec::new());
    let receiving = async {
        while let Some(frame) = body.frame().await {
            match frame {
                Ok(frame) => tail.extend_from_slice(&frame.into_data().unwrap_or_default()),
                Err(error) if error.is::<LengthLimitError>() => return Err(BodyError::TooLarge(bytes_max)),
                Err(error) => return Err(BodyError::Incomplete(format!("cannot read the request body: {error}"))),
            }
            if tail.len() >= SPOOLED_BYTES_MIN {
                backlog.append(spool, &std::mem::take(&mut tail))?;
            }
        }
        Ok(())
    };
    let timed_out = |_| BodyError::Incomplete("timed out reading the request body".to_owned());
    tokio::time::timeout(TIMEOUT, receiving).await.map_err(timed_out)??;

    let size = backlog.len() + tail.len();
    let memory = reserve(size).await;
    let mut bytes = Vec::with_capacity(size);
    while backlog.len() > 0 {
        let chunk = backlog.peek()?;
        bytes.extend_from_slice(&chunk);
        backlog.skip(chunk.len());
    }
    bytes.append(&mut tail);
    Ok((bytes, memory))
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
    /// Reads the whole body. One above [`JSON_BYTES_MAX`] has records, and takes its memory from the produce pool.
    pub(super) async fn receive(body: Incoming, bytes_max: usize, running: Option<Running>) -> Result<Self, HttpError> {
        let (pool, spool) =
            running.map(|running| (running.handle.memory().pool(Purpose::Produce).clone(), running.spool)).unzip();
        let reserve = |bytes: usize| async move {
            let pool = pool.filter(|_| bytes > JSON_BYTES_MAX)?;
            Some(pool.reserve(bytes * RECORD_COPIES).await)
        };
        let (json, memory) = read_body(body, bytes_max, spool.as_ref(), reserve).await?;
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
        match error {
            BodyError::TooLarge(_) | BodyError::Incomplete(_) => Self::bad_request(error.to_string()),
            BodyError::Unavailable(_) => Self::unavailable(error.to_string()),
        }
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
    async fn a_slow_body_has_no_reservation_until_it_is_complete_even_if_the_spool_is_full() {
        let pieces = [(1, 20_000), (2, 5), (3, 20_000), (4, 7)].map(|(byte, count)| vec![byte; count]);
        for (full_from_piece, spooled_bytes) in [(0, 0), (2, 20_000), (4, 40_005)] {
            let fixture = Fixture::new();
            let spool = fixture.spool();
            let (sender, mut receiver) = tokio::sync::mpsc::channel::<Result<_, std::io::Error>>(1);
            let body = StreamBody::new(stream::poll_fn(|context| receiver.poll_recv(context)));
            let reserved = &Cell::new(0);
            let mut reading =
                Box::pin(read_body(body, 99_999, Some(&spool), |bytes| async move { reserved.set(bytes) }));
            for (number, piece) in pieces.iter().enumerate() {
                if number == full_from_piece {
                    fixture.fill_disk();
                }
                sender.try_send(Ok(Frame::data(Bytes::from(piece.clone())))).unwrap();
                assert!(reading.as_mut().now_or_never().is_none());
            }
            assert_eq!((reserved.get(), spool.used_bytes()), (0, spooled_bytes));
            drop(sender);
            assert_eq!(reading.await.unwrap().0, pieces.concat());
            assert_eq!((reserved.get(), spool.used_bytes()), (40_012, 0));
        }
    }

    #[tokio::test]
    async fn a_body_that_is_evicted_from_the_spool_gets_status_503() {
        let fixture = Fixture::new();
        let spool = fixture.spool();
        let body = http_body_util::Full::new(Bytes::from(vec![7; 20_000]));
        let evict = |_| async {
            fixture.fill_disk();
            spool.evict_excess();
        };
        let error = read_body(body, 99_999, Some(&spool), evict).await.unwrap_err();
        assert_eq!(HttpError::from(error).into_response().status(), 503);
    }
}
