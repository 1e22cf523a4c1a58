//! Reads the body of a request, with limits on its size and on the time that the client may take.
//!
//! A large body arrives in a [`Backlog`], so that a slow client holds no memory that others wait for.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::{Body, Incoming};
use serde::Deserialize;
use streamkeeper_base::memory::{Share, count_json_values};
use streamkeeper_broker::Running;
use streamkeeper_broker::backlog::Backlog;
use streamkeeper_broker::spool::Spool;
use streamkeeper_platform::budget::{Purpose, Reservation};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::responses::HttpError;

const TIMEOUT: Duration = Duration::from_secs(10);
/// A body moves to its backlog in pieces of at least this size.
const SPOOLED_BYTES_MIN: usize = 16 * 1024;
/// Maximum size of a JSON body without records. Valid requests are far smaller.
pub const JSON_BYTES_MAX: usize = 64 * 1024;
/// Maximum size of a JSON body with records.
pub const RECORDS_BYTES_MAX: usize = 4 * 1024 * 1024;
/// A body's records are in memory four times: as raw JSON, parsed, as batches, and as validated batches.
const RECORD_COPIES: usize = 4;
/// The memory for each key and value of a parsed body.
const PARSED_VALUE_BYTES: usize = 64;

/// The bytes by which schema defaults may enlarge the records of all requests in progress. One for the process, like the
/// memory limit.
static GROWTH: LazyLock<Semaphore> = LazyLock::new(|| {
    Semaphore::new(Share::PARSING.items(RECORD_COPIES).clamp(RECORDS_BYTES_MAX, Semaphore::MAX_PERMITS))
});

type BoxError = Box<dyn std::error::Error + Send + Sync>;

#[derive(Debug, thiserror::Error)]
pub enum BodyError {
    #[error("cannot read the request body: length limit exceeded (the size limit is {0} bytes)")]
    TooLarge(usize),
    #[error("{0}")]
    Incomplete(String),
    /// The backlog was evicted, or its file failed.
    #[error("cannot buffer the request body: {0}")]
    Unavailable(#[from] std::io::Error),
}

/// A body that has arrived, and is not in memory yet. Its operations must run off the worker.
pub struct ReceivedBody {
    backlog: Backlog,
    tail: Vec<u8>,
}

impl ReceivedBody {
    pub async fn receive(
        body: impl Body<Data = Bytes, Error: Into<BoxError>> + Unpin,
        bytes_max: usize,
        spool: Option<&Arc<Spool>>,
    ) -> Result<Self, BodyError> {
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
        Ok(Self { backlog, tail })
    }

    pub fn len(&self) -> usize {
        self.backlog.len() + self.tail.len()
    }

    /// Reads the body into memory, which the caller has reserved.
    pub fn load(mut self) -> Result<Vec<u8>, BodyError> {
        let mut bytes = Vec::with_capacity(self.len());
        while self.backlog.len() > 0 {
            let chunk = self.backlog.peek()?;
            bytes.extend_from_slice(&chunk);
            self.backlog.skip(chunk.len());
        }
        bytes.append(&mut self.tail);
        Ok(bytes)
    }
}

/// The body of a test control request.
#[derive(Default)]
pub struct JsonBody {
    json: Bytes,
    _memory: Option<Reservation>,
}

/// The body of a request that takes no parameters.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NoFields {}

impl JsonBody {
    /// Reads the whole body. One above [`JSON_BYTES_MAX`] has records, and takes its memory from the produce pool.
    pub async fn receive(body: Incoming, bytes_max: usize, running: Option<Running>) -> Result<Self, HttpError> {
        let (pool, spool) =
            running.map(|running| (running.handle.memory().pool(Purpose::Produce).clone(), running.spool)).unzip();
        let body = ReceivedBody::receive(body, bytes_max, spool.as_ref()).await?;
        let memory = match pool.filter(|_| body.len() > JSON_BYTES_MAX) {
            Some(pool) => Some(pool.reserve(body.len() * RECORD_COPIES).await),
            None => None,
        };
        Ok(Self { json: body.load()?.into(), _memory: memory })
    }

    /// Reserves the bytes by which the body's records exceed it. This does not wait, because they are in memory already.
    pub fn reserve_growth(&self, records_bytes: usize) -> Result<SemaphorePermit<'static>, HttpError> {
        let growth = records_bytes.saturating_sub(self.json.len().max(JSON_BYTES_MAX)).min(RECORDS_BYTES_MAX);
        let permit = u32::try_from(growth).ok().and_then(|growth| GROWTH.try_acquire_many(growth).ok());
        permit.ok_or_else(|| HttpError::unavailable("other requests hold the memory for encoded records; try again"))
    }

    /// Parses the body as JSON. An empty body is treated as `{}`.
    pub fn parse<'a, T: Deserialize<'a>>(&'a self) -> Result<T, HttpError> {
        let text = if self.json.trim_ascii().is_empty() { &b"{}"[..] } else { &self.json[..] };
        let (count, count_max) = (count_json_values(text), Share::PARSING.items(PARSED_VALUE_BYTES));
        if count > count_max {
            return Err(HttpError::bad_request(format!(
                "the request body has {count} JSON keys and values, but the broker's memory limit allows {count_max}; \
                 send fewer records or headers at a time"
            )));
        }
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
    use futures_util::{FutureExt, stream};
    use http_body_util::StreamBody;
    use hyper::body::Frame;
    use streamkeeper_broker::testing::Fixture;

    use super::*;

    #[tokio::test]
    async fn a_slow_body_arrives_in_the_spool_and_is_complete_even_if_the_spool_fills_up() {
        let pieces = [(1, 20_000), (2, 5), (3, 20_000), (4, 7)].map(|(byte, count)| vec![byte; count]);
        for (full_from_piece, spooled_bytes) in [(0, 0), (2, 20_000), (4, 40_005)] {
            let fixture = Fixture::new();
            let spool = fixture.spool();
            let (sender, mut receiver) = tokio::sync::mpsc::channel::<Result<_, std::io::Error>>(1);
            let body = StreamBody::new(stream::poll_fn(|context| receiver.poll_recv(context)));
            let mut reading = Box::pin(ReceivedBody::receive(body, 99_999, Some(&spool)));
            for (number, piece) in pieces.iter().enumerate() {
                if number == full_from_piece {
                    fixture.fill_disk();
                }
                sender.try_send(Ok(Frame::data(Bytes::from(piece.clone())))).unwrap();
                assert!(reading.as_mut().now_or_never().is_none());
            }
            assert_eq!(spool.used_bytes(), spooled_bytes);
            drop(sender);
            let body = reading.await.unwrap();
            assert_eq!(body.len(), 40_012);
            assert_eq!(body.load().unwrap(), pieces.concat());
            assert_eq!(spool.used_bytes(), 0);
        }
    }

    #[tokio::test]
    async fn a_body_that_is_evicted_from_the_spool_gets_status_503() {
        let fixture = Fixture::new();
        let spool = fixture.spool();
        let body = http_body_util::Full::new(Bytes::from(vec![7; 20_000]));
        let body = ReceivedBody::receive(body, 99_999, Some(&spool)).await.unwrap();
        fixture.fill_disk();
        spool.evict_excess();
        let error = body.load().unwrap_err();
        assert_eq!(HttpError::from(error).into_response().status(), 503);
    }
}
