//! Reads the body of a request, with limits on its size and on the time that the client may take.

use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::Incoming;

const TIMEOUT: Duration = Duration::from_secs(10);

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
