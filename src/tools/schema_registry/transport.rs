//! Sends requests to the servers of a registry, with failover and retries, and turns failures into messages.

use std::time::Duration;

use bytes::Bytes;
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use hyper::{Method, Request, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use streamkeeper_base::types::printable::{MESSAGE_BYTES_MAX, abbreviated};
use streamkeeper_batch::schema::{MEDIA_TYPE, RESPONSE_BYTES_MAX};
use streamkeeper_client::http::{self, AnyError, Connection};
use tokio::time::{Instant, sleep, timeout};

use super::RegistryError;
use super::config::{RegistryConfig, ServerConfig};

/// The pauses before all servers are tried again.
const RETRY_PAUSES: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(1)];
/// The pause before each further attempt, while a server limits the request rate.
const THROTTLED_PAUSE: Duration = Duration::from_secs(1);
const CREDENTIALS_ADVICE: &str = "; to send credentials, set the client property basic.auth.user.info or \
    bearer.auth.token, or put them in the URL, as in any:TOKEN@HOST for a broker's http.token";
/// The error codes for an unknown subject, version and schema.
const NOT_FOUND_CODES: [i32; 3] = [40401, 40402, 40403];

pub(super) struct Transport {
    /// Tried in this order. The server that sent the most recent final response is the first.
    servers: Vec<Server>,
    timeout: Duration,
}

struct Server {
    config: ServerConfig,
    connection: Connection,
}

/// A response that is not worth a retry.
struct FinalResponse<'a> {
    server: &'a Server,
    status: StatusCode,
    body: Bytes,
}

#[derive(Deserialize)]
struct ErrorBody {
    error_code: i32,
    message: String,
}

impl Transport {
    pub(super) fn new(config: RegistryConfig) -> Self {
        let server = |config: ServerConfig| Server {
            connection: Connection::new(config.url.address.clone(), config.tls.clone(), RESPONSE_BYTES_MAX),
            config,
        };
        Self { servers: config.servers.into_iter().map(server).collect(), timeout: config.timeout }
    }

    /// Sends a GET request, or a POST request if there is a body. The request must be idempotent. `name` describes the
    /// requested resource in errors.
    pub(super) async fn call<T: DeserializeOwned>(
        &mut self,
        name: &str,
        path: &str,
        body: Option<&Value>,
    ) -> Result<T, RegistryError> {
        let method = if body.is_some() { Method::POST } else { Method::GET };
        let FinalResponse { server, status, body } = self.send(name, &method, path, body).await?;
        server.parse(name, status, &body)
    }

    /// Sends an idempotent request with any method. Returns `None` for status 404, whatever its error code. Any other
    /// rejection is a [`RegistryError::Unusable`].
    pub(super) async fn request<T: DeserializeOwned>(
        &mut self,
        name: &str,
        method: &Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Option<T>, RegistryError> {
        let FinalResponse { server, status, body } = self.send(name, method, path, body).await?;
        if status == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        if !status.is_success() {
            return Err(RegistryError::Unusable(server.failure(name, &server.describe_status(status, &body))));
        }
        server.parse(name, status, &body).map(Some)
    }

    /// Tries the servers in turn, in several rounds.
    async fn send(
        &mut self,
        name: &str,
        method: &Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<FinalResponse<'_>, RegistryError> {
        let started_at = Instant::now();
        let mut pauses = RETRY_PAUSES.into_iter();
        loop {
            let mut failures = Vec::new();
            let mut is_throttled = false;
            for (index, server) in self.servers.iter_mut().enumerate() {
                let reason = match timeout(self.timeout, server.send(method, path, body)).await {
                    Ok(Ok((status, response_body))) if http::is_retriable(status) => {
                        is_throttled |= status == StatusCode::TOO_MANY_REQUESTS;
                        server.describe_status(status, &response_body)
                    }
                    Ok(Ok((status, response_body))) => {
                        self.servers.rotate_left(index);
                        let server =
                            self.servers.first().expect("the server that responded has been rotated to the front");
                        return Ok(FinalResponse { server, status, body: response_body });
                    }
                    Ok(Err(error)) => describe_error(&error),
                    Err(_) => format!("no response within {:?}", self.timeout),
                };
                failures.push(server.failure(name, &reason));
            }

            let has_time = started_at.elapsed() < self.timeout;
            match pauses.next() {
                Some(pause) if has_time => sleep(pause).await,
                None if has_time && is_throttled => sleep(THROTTLED_PAUSE).await,
                _ => return Err(RegistryError::Failed(failures.join("; "))),
            }
        }
    }
}

impl Server {
    async fn send(
        &mut self,
        method: &Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<(StatusCode, Bytes), AnyError> {
        let mut request = Request::builder().method(method).uri(format!("{}{path}", self.config.url.path));
        if body.is_some() {
            request = request.header(CONTENT_TYPE, MEDIA_TYPE);
        }
        let body = body.map_or_else(Bytes::new, |body| body.to_string().into());
        let mut request = request.header(ACCEPT, format!("{MEDIA_TYPE}, application/json")).body(body)?;
        request.headers_mut().extend(self.config.headers.clone());
        self.connection.request(request).await
    }

    fn parse<T: DeserializeOwned>(&self, name: &str, status: StatusCode, body: &[u8]) -> Result<T, RegistryError> {
        let failed = |reason: String| RegistryError::Failed(self.failure(name, &reason));
        if status.is_success() {
            return serde_json::from_slice(body)
                .map_err(|error| failed(format!("the response is invalid ({error}); check the URL and its path")));
        }
        match serde_json::from_slice(body) {
            Ok(ErrorBody { error_code, .. }) if NOT_FOUND_CODES.contains(&error_code) => {
                Err(RegistryError::NotFound(format!("{name} does not exist in the registry at {}", self.config.url)))
            }
            _ => Err(failed(self.describe_status(status, body))),
        }
    }

    fn describe_status(&self, status: StatusCode, body: &[u8]) -> String {
        let has_credentials = self.config.headers.contains_key(AUTHORIZATION);
        let advice = match status {
            StatusCode::UNAUTHORIZED if has_credentials => {
                return "the credentials were rejected".to_owned();
            }
            StatusCode::UNAUTHORIZED => return format!("authentication is required{CREDENTIALS_ADVICE}"),
            StatusCode::FORBIDDEN if !has_credentials => CREDENTIALS_ADVICE,
            StatusCode::NOT_FOUND => "; check the URL and its path",
            _ if status.is_redirection() => "; redirects are not followed, so check the URL",
            _ => "",
        };
        match serde_json::from_slice(body) {
            Ok(ErrorBody { error_code, message }) => {
                format!("{} (error code {error_code}){advice}", abbreviated(&message, MESSAGE_BYTES_MAX))
            }
            Err(_) => format!("HTTP status {status}{advice}"),
        }
    }

    fn failure(&self, name: &str, reason: &str) -> String {
        format!("the request to {} for {name} failed: {reason}", self.config.url)
    }
}

fn describe_error(error: &AnyError) -> String {
    if http::is_not_http(error) {
        return "the response is not HTTP; if the registry uses TLS, use an https:// URL".to_owned();
    }
    match http::describe_tls_failure(error) {
        Some(reason) => reason.replace("ssl.", "schema.registry.ssl."),
        None => error.to_string(),
    }
}
