//! Reads the body of a request, with limits on its size and on the time that the client may take.

use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::{Body as _, Incoming};
use serde::Deserialize;

use super::responses::HttpError;
use crate::memory::{Pool, Reservation};

const TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum size of a JSON body without records. Valid requests are far smaller.
const JSON_BYTES_MAX: usize = 64 * 1024;
/// Maximum size of a JSON body with records.
pub(crate) const RECORDS_BYTES_MAX: usize = 4 * 1024 * 1024;
/// A body's records are in memory four times: as raw JSON, parsed, as batches, and as validated batches.
const RECORD_COPIES: usize = 4;

#[derive(Debug, thiserror::Error)]
pub(super) enum BodyError {
    #[error("cannot read the request body: length limit exceeded (the size limit is {0} bytes)")]
    TooLarge(usize),
    #[error("{0}")]
    Incomplete(String),
}

pub(super) async fn read_body(body: Incoming, bytes_max: usize) -> Result<Bytes, BodyError> {
    match tokio::time::timeout(TIMEOUT, Limited::new(body, bytes_max).collect()).await {
        Ok(Ok(collected)) => Ok(collected.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(BodyError::TooLarge(bytes_max)),
        Ok(Err(error)) => Err(BodyError::Incomplete(format!("cannot read the request body: {error}"))),
        Err(_) => Err(BodyError::Incomplete("timed out reading the request body".to_owned())),
    }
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
        Ok(Self { json: read_body(body, JSON_BYTES_MAX).await?, _memory: None })
    }

    /// Reads a body that may have records. A large body first waits to reserve its memory in `pool`.
    pub(super) async fn receive_records(body: Incoming, pool: Option<Pool>) -> Result<Self, HttpError> {
        let declared_bytes = body.size_hint().upper().and_then(|bytes| usize::try_from(bytes).ok());
        let bytes = declared_bytes.unwrap_or(usize::MAX).min(RECORDS_BYTES_MAX);
        let memory = match pool {
            Some(pool) if bytes > JSON_BYTES_MAX => Some(pool.reserve(bytes * RECORD_COPIES).await),
            _ => None,
        };
        Ok(Self { json: read_body(body, RECORDS_BYTES_MAX).await?, _memory: memory })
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
