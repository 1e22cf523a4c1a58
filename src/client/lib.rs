//! A minimal Kafka client for tools and tests.
//!
//! A [`Client`] is a single connection that sends request structs and returns response structs. It does not discover
//! brokers or retry. For that, use the `admin` module.
//!
//! Requests can be pipelined: call [`Client::submit`] several times, then call [`Client::receive`] to read the
//! responses in the same order.
//!
//! # Invariants
//!
//! - The Kafka client uses only Kafka's protocol, so it works with any broker.
//!   [`http`] is a separate HTTP client.
//! - The retries of a request end with the timeout of its call.

pub mod admin;
pub mod broker_addresses;
pub mod draft;
#[allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]
pub mod frames;
#[allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]
pub mod http;
pub mod properties;
#[allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]
pub mod records;
pub(crate) mod security;
#[allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]
pub mod simulated_member;
mod transport;
#[allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]
pub mod url;

pub use self::admin::{Admin, AdminError, AdminOptions};
pub use self::security::Security;

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use streamkeeper_protocol::{ApiKey, Exchange, Numbering, Request, Response, WireError, message};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, ToSocketAddrs};

use self::frames::{FRAME_BYTES_MAX, FrameStream, PREFIX_BYTES};

/// The default timeout. See [`Client::set_timeout`].
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// The `ApiVersions` version to use. It is the first that identifies the client software, and is supported since Kafka
/// 2.4.
const API_VERSIONS_VERSION: i16 = 3;

/// An error that prevented a request from getting a response.
///
/// The connection should be dropped after any error other than [`ClientError::NoCommonVersion`].
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ClientError {
    /// The connection failed or was closed by the server.
    #[error("connection error: {0}")]
    Io(#[from] io::Error),
    /// The operation timed out.
    #[error("no response within {0:?}")]
    TimedOut(Duration),
    /// The request could not be encoded, or the response could not be decoded, in the given version.
    #[error(transparent)]
    Wire(#[from] WireError),
    /// The response has an unexpected correlation id.
    #[error("received a response with correlation id {got}, expected {expected}")]
    Correlation {
        /// The correlation id of the oldest in-flight request.
        expected: i32,
        /// The correlation id in the response.
        got: i32,
    },
    /// The size prefix of the response is negative or too large.
    #[error("invalid response size of {0} bytes")]
    Length(i64),
    /// No request is in flight.
    #[error("no request is waiting for a response")]
    NothingAsked,
    /// The client and the server have no version of the API in common.
    #[error("{0:?}: the server supports no version that this client supports")]
    NoCommonVersion(ApiKey),
    /// Kafka has not assigned a key to the API, and none was configured with [`Client::set_numbering`].
    #[error("{0}: the server does not support this API")]
    NotNumbered(&'static str),
    /// The server rejected the `ApiVersions` request.
    #[error("the ApiVersions request was rejected: {0:?}")]
    Refused(Option<ErrorCode>),
    /// TLS failed, because a certificate was not trusted or only one side uses TLS.
    #[error("TLS: {0}")]
    Tls(String),
    /// SASL authentication failed.
    #[error("{0}")]
    Login(String),
}

/// A request that has been sent and is waiting for its response.
#[derive(Clone, Copy, Debug)]
struct InFlightRequest {
    api: ApiKey,
    version: i16,
    correlation_id: i32,
}

/// A connection to a single broker.
#[derive(Debug)]
pub struct Client<S = TcpStream> {
    frames: FrameStream<S>,
    in_flight: VecDeque<InFlightRequest>,
    next_correlation_id: i32,
    id: Option<String>,
    numbering: Numbering,
    timeout: Duration,
}

impl Client {
    /// Opens a TCP connection to a broker.
    ///
    /// # Errors
    /// Returns [`ClientError::Io`] if the connection fails, or [`ClientError::TimedOut`] after 30 seconds.
    pub async fn connect(address: impl ToSocketAddrs) -> Result<Self, ClientError> {
        let stream = with_timeout(DEFAULT_TIMEOUT, streamkeeper_platform::net::connect(address)).await?;
        stream.set_nodelay(true)?;
        Ok(Self::over(stream))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Client<S> {
    /// Creates a client that uses an existing byte stream.
    pub fn over(stream: S) -> Self {
        Self {
            frames: FrameStream::new(stream),
            in_flight: VecDeque::new(),
            next_correlation_id: 1,
            id: Some("streamkeeper".to_owned()),
            numbering: Numbering::default(),
            timeout: DEFAULT_TIMEOUT,
        }
    }

    /// Gives up the connection, for a proxy to continue on it.
    #[doc(hidden)]
    pub fn into_frames(self) -> FrameStream<S> {
        self.frames
    }

    /// Sets the client id for subsequent requests.
    pub fn set_client_id(&mut self, client_id: Option<&str>) {
        self.id = client_id.map(str::to_owned);
    }

    /// Sets the keys that the server uses for APIs to which Kafka has not assigned one (`unstable.api.keys.from`).
    pub fn set_numbering(&mut self, numbering: Numbering) {
        self.numbering = numbering;
    }

    /// Sets the timeout for each subsequent read or write. The default is 30 seconds.
    pub fn set_timeout(&mut self, timeout: Duration) {
        self.timeout = timeout;
    }

    /// Sends a request and waits for its response. No other request may be in flight.
    ///
    /// # Errors
    /// Returns a [`ClientError`] if no valid response arrives. Error codes in the response are not checked.
    pub async fn send(&mut self, request: impl Into<Request>, version: i16) -> Result<Response, ClientError> {
        self.submit(request, version).await?;
        self.receive().await
    }

    /// Like [`Client::send`], but returns the request's own response type. Also works for APIs that the Streamkeeper
    /// broker does not support.
    ///
    /// # Errors
    /// Returns a [`ClientError`] if no valid response arrives. Error codes in the response are not checked.
    pub async fn call<R: Exchange>(&mut self, request: &R, version: i16) -> Result<R::Response, ClientError> {
        let api_key = self.numbering.number(R::KEY).ok_or(ClientError::NotNumbered(R::NAME))?;
        let correlation_id = self.take_correlation_id();
        let frame = request.encode_as(api_key, version, correlation_id, self.id.as_deref())?;
        let (got, response) = R::decode_response(version, self.round_trip(&frame).await?)?;
        check_correlation(correlation_id, got)?;
        Ok(response)
    }

    /// Sends a request without waiting for the response, and returns its correlation id.
    ///
    /// A `Produce` request with `acks=0` gets no response. Send it with [`Client::send_without_response`] instead.
    ///
    /// # Errors
    /// Returns a [`ClientError`] if the request cannot be encoded or written.
    pub async fn submit(&mut self, request: impl Into<Request>, version: i16) -> Result<i32, ClientError> {
        let request = request.into();
        let correlation_id = self.write(&request, version).await?;
        self.in_flight.push_back(InFlightRequest { api: request.api(), version, correlation_id });
        Ok(correlation_id)
    }

    /// Sends a request that gets no response, such as a `Produce` request with `acks=0`.
    ///
    /// # Errors
    /// Returns a [`ClientError`] if the request cannot be encoded or written.
    pub async fn send_without_response(
        &mut self,
        request: impl Into<Request>,
        version: i16,
    ) -> Result<(), ClientError> {
        self.write(&request.into(), version).await?;
        Ok(())
    }

    /// Waits for the response to the oldest in-flight request.
    ///
    /// # Errors
    /// Returns a [`ClientError`] if no request is in flight or no valid response arrives.
    pub async fn receive(&mut self) -> Result<Response, ClientError> {
        let request = self.in_flight.pop_front().ok_or(ClientError::NothingAsked)?;
        let frame = self.read_frame().await?;
        let (got, response) = Response::decode(request.api, request.version, frame)?;
        check_correlation(request.correlation_id, got)?;
        Ok(response)
    }

    /// Sends an `ApiVersions` request and returns the newest version of `api` that both sides support.
    ///
    /// # Errors
    /// Returns [`ClientError::NoCommonVersion`] if there is no such version.
    pub async fn newest_version(&mut self, api: ApiKey) -> Result<i16, ClientError> {
        let response = self.api_versions().await?;
        if response.error_code != 0 {
            return Err(ClientError::Refused(ErrorCode::from_code(response.error_code)));
        }

        let (min, max) = api.served();
        let api_key = self.numbering.code(api);
        let Some(broker_api) = response.api_keys.iter().find(|entry| Some(entry.api_key) == api_key) else {
            return Err(ClientError::NoCommonVersion(api));
        };
        let newest = broker_api.max_version.min(max);
        if newest < broker_api.min_version.max(min) {
            return Err(ClientError::NoCommonVersion(api));
        }
        Ok(newest)
    }

    /// Sends an `ApiVersions` request. A broker before Kafka 2.4 rejects it, and is asked again in version 0.
    async fn api_versions(&mut self) -> Result<ApiVersionsResponse, ClientError> {
        match self.call(&api_versions_request(API_VERSIONS_VERSION), API_VERSIONS_VERSION).await {
            Ok(response) if response.error_code == ErrorCode::UnsupportedVersion.code() => {}
            // The rejection has the layout of version 0, so it may not decode.
            Err(ClientError::Wire(_)) => {}
            result => return result,
        }
        self.call(&api_versions_request(0), 0).await
    }

    /// Writes raw bytes to the connection. Useful for testing malformed input.
    ///
    /// # Errors
    /// Returns a [`ClientError`] if the write fails or times out.
    pub async fn send_raw(&mut self, bytes: &[u8]) -> Result<(), ClientError> {
        with_timeout(self.timeout, frames::send(&mut self.frames.stream, bytes)).await
    }

    /// Reads one response frame and returns it undecoded, without its size prefix. Useful for testing malformed input.
    ///
    /// # Errors
    /// Returns [`ClientError::Io`] with `UnexpectedEof` if the server has closed the connection.
    pub async fn read_frame(&mut self) -> Result<Bytes, ClientError> {
        let prefix = with_timeout(self.timeout, self.frames.next_prefix()).await?;
        let Ok(len @ ..=FRAME_BYTES_MAX) = usize::try_from(prefix) else {
            return Err(ClientError::Length(prefix.into()));
        };
        let frame = with_timeout(self.timeout, self.frames.split_frame(len)).await?;
        Ok(frame.slice(PREFIX_BYTES..))
    }

    async fn round_trip(&mut self, frame: &[u8]) -> Result<Bytes, ClientError> {
        self.send_raw(frame).await?;
        self.read_frame().await
    }

    fn take_correlation_id(&mut self) -> i32 {
        let next = self.next_correlation_id.checked_add(1).unwrap_or(1);
        std::mem::replace(&mut self.next_correlation_id, next)
    }

    async fn write(&mut self, request: &Request, version: i16) -> Result<i32, ClientError> {
        let correlation_id = self.take_correlation_id();
        let api = request.api();
        let api_key = self.numbering.code(api).ok_or(ClientError::NoCommonVersion(api))?;
        let frame = request.encode_as(api_key, version, correlation_id, self.id.as_deref())?;
        self.send_raw(&frame).await?;
        Ok(correlation_id)
    }
}

fn check_correlation(expected: i32, got: i32) -> Result<(), ClientError> {
    if got == expected { Ok(()) } else { Err(ClientError::Correlation { expected, got }) }
}

/// The `ApiVersions` request, which also tells the broker this client's software name and version.
fn api_versions_request(version: i16) -> ApiVersionsRequest {
    if version < API_VERSIONS_VERSION {
        return ApiVersionsRequest::default();
    }
    message!(ApiVersionsRequest {
        client_software_name: "streamkeeper".into(),
        client_software_version: env!("CARGO_PKG_VERSION").into(),
    })
}

async fn with_timeout<T>(timeout: Duration, operation: impl Future<Output = io::Result<T>>) -> Result<T, ClientError> {
    match tokio::time::timeout(timeout, operation).await {
        Ok(result) => Ok(result?),
        Err(_) => Err(ClientError::TimedOut(timeout)),
    }
}
