//! Reads and parses the JSON body of a test control request.

use bytes::Bytes;
use hyper::body::Incoming;
use serde::Deserialize;

use super::super::body::read_body;
use super::super::responses::HttpError;

/// Maximum body size, far above that of any valid request without records.
pub(super) const BYTES_MAX: usize = 64 * 1024;

pub(super) struct Body(Bytes);

/// The body of a request that takes no parameters.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NoFields {}

impl Body {
    /// Reads the whole body, subject to the size and time limits.
    pub(super) async fn receive(body: Incoming, bytes_max: usize) -> Result<Self, HttpError> {
        read_body(body, bytes_max).await.map(Self).map_err(|error| HttpError::bad_request(error.to_string()))
    }

    /// Parses the body as JSON. An empty body is treated as `{}`.
    pub(super) fn parse<'a, T: Deserialize<'a>>(&'a self) -> Result<T, HttpError> {
        let text = if self.0.trim_ascii().is_empty() { &b"{}"[..] } else { &self.0[..] };
        let result = serde_json::from_slice(text);
        result.map_err(|error| HttpError::bad_request(format!("invalid request body: {error}")))
    }
}
