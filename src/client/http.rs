//! A minimal HTTP client: single requests on a given stream, and a [`Connection`] that stays open between requests.

use std::sync::Arc;

use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Bytes;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{HOST, HeaderName, HeaderValue};
use hyper::http::response::Parts;
use hyper::{Request, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use streamkeeper_security::{Stream, tls};

use super::transport;

pub type AnyError = Box<dyn std::error::Error + Send + Sync>;

pub const CHECKSUM_HEADER: HeaderName = HeaderName::from_static("streamkeeper-crc32c");

/// Marks a request whose successful response must have a matching [`CHECKSUM_HEADER`].
#[derive(Clone, Copy)]
pub struct ChecksumRequired;

/// A response failed the check of its [`CHECKSUM_HEADER`].
#[derive(Debug, thiserror::Error)]
pub enum ChecksumError {
    #[error(
        "the response has no Streamkeeper-Crc32c header, so it cannot be checked; make any proxy forward that header, \
         and check that the server is Streamkeeper 0.4.0 or later"
    )]
    Missing,
    #[error("the request or its response was changed in transit; check the network and any proxy, and try again")]
    Mismatch,
}

/// The value of [`CHECKSUM_HEADER`]. It covers the path and query, so that the response to a changed request is rejected.
pub fn checksum_header(uri: &Uri, body: &[u8]) -> HeaderValue {
    let target = uri.path_and_query().map_or("", |target| target.as_str());
    crc32c::crc32c_append(crc32c::crc32c(target.as_bytes()), body).into()
}

/// Sends a request and returns the response's status and body. Fails if the body is larger than `bytes_max`.
pub async fn send(
    stream: Box<dyn Stream>,
    request: Request<Full<Bytes>>,
    bytes_max: usize,
) -> Result<(StatusCode, Bytes), AnyError> {
    exchange(stream, request, bytes_max).await.map(|(head, body)| (head.status, body))
}

/// Like [`send`], but also returns the response headers.
pub(crate) async fn exchange(
    stream: Box<dyn Stream>,
    request: Request<Full<Bytes>>,
    bytes_max: usize,
) -> Result<(Parts, Bytes), AnyError> {
    let (mut sender, connection) = handshake(TokioIo::new(stream)).await?;
    let response = async move {
        let (head, body) = sender.send_request(request).await?.into_parts();
        let body = Limited::new(body, bytes_max).collect().await?;
        Ok((head, body.to_bytes()))
    };
    tokio::select! {
        result = response => result,
        Err(error) = connection => Err(error.into()),
    }
}

/// A connection that is opened by the first request and kept open between requests.
pub struct Connection {
    address: String,
    tls: Option<Arc<ClientConfig>>,
    response_bytes_max: usize,
    /// The open connection, if the last request succeeded.
    sender: Option<SendRequest<Full<Bytes>>>,
}

impl Connection {
    pub fn new(address: String, tls: Option<Arc<ClientConfig>>, response_bytes_max: usize) -> Self {
        Self { address, tls, response_bytes_max, sender: None }
    }

    /// Sends a request and returns the response's status and body. If the request fails on a reused connection, it is
    /// sent again on a new one, because the server may have closed the old one.
    pub async fn request(&mut self, request: Request<Bytes>) -> Result<(StatusCode, Bytes), AnyError> {
        let is_reused = self.sender.is_some();
        match self.request_once(request.clone()).await {
            Err(_) if is_reused => self.request_once(request).await,
            result => result,
        }
    }

    /// Like [`Connection::request`], but never repeats the request.
    pub async fn request_once(&mut self, mut request: Request<Bytes>) -> Result<(StatusCode, Bytes), AnyError> {
        request.headers_mut().entry(HOST).or_insert(self.address.parse()?);
        let (mut sender, driver) = if let Some(sender) = self.sender.take() {
            (sender, None)
        } else {
            let stream = transport::open(&self.address, self.tls.as_ref()).await?;
            let (sender, connection) = handshake(TokioIo::new(stream)).await?;
            (sender, Some(tokio::spawn(connection)))
        };
        let response = round_trip(&mut sender, request, self.response_bytes_max).await;
        match (response, driver) {
            (Ok(response), _) => {
                self.sender = Some(sender);
                Ok(response)
            }
            // A new connection can fail before the request is sent. In that case only the driver task has the cause.
            (Err(error), Some(driver)) if driver.is_finished() => match driver.await? {
                Ok(()) => Err(error),
                Err(cause) => Err(cause.into()),
            },
            (Err(error), _) => Err(error),
        }
    }
}

/// Sends a request on an open connection and reads the whole response.
async fn round_trip(
    sender: &mut SendRequest<Full<Bytes>>,
    request: Request<Bytes>,
    bytes_max: usize,
) -> Result<(StatusCode, Bytes), AnyError> {
    sender.ready().await?;
    let uri = request.uri().clone();
    let is_checked = request.extensions().get::<ChecksumRequired>().is_some();
    let (head, body) = sender.send_request(request.map(Full::new)).await?.into_parts();
    let body = Limited::new(body, bytes_max).collect().await?.to_bytes();
    if is_checked && head.status.is_success() {
        let checksum = head.headers.get(CHECKSUM_HEADER).ok_or(ChecksumError::Missing)?;
        if checksum != checksum_header(&uri, &body) {
            return Err(ChecksumError::Mismatch.into());
        }
    }
    Ok((head.status, body))
}

/// Whether a response with this status is worth another attempt.
pub fn is_retriable(status: StatusCode) -> bool {
    status.is_server_error() || [StatusCode::REQUEST_TIMEOUT, StatusCode::TOO_MANY_REQUESTS].contains(&status)
}

/// Whether a request failed because the response was not HTTP, which suggests that the server uses TLS.
pub fn is_not_http(error: &AnyError) -> bool {
    error.downcast_ref().is_some_and(hyper::Error::is_parse)
}

/// Explains why a request failed, if the cause is TLS.
pub fn describe_tls_failure(error: &AnyError) -> Option<String> {
    // The I/O error is either the error itself or its source.
    let io_error = match error.downcast_ref() {
        Some(io_error) => io_error,
        None => error.source()?.downcast_ref()?,
    };
    tls::describe_failure(io_error)
}
