//! Helpers for building HTTP responses and errors.

use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{CONNECTION, CONTENT_TYPE, HeaderValue};
use hyper::{Response, StatusCode};
use percent_encoding::percent_decode_str;
use serde::Serialize;
use streamkeeper_node::{Unavailable, ViewError};

use super::control_error::ControlError;

/// Security headers sent with every response. They allow only same-origin scripts and requests, and forbid HTML
/// injection into the DOM, embedding by other sites, and caching.
const SECURITY_HEADERS: [(&str, &str); 5] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; \
         form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
    ),
    ("x-content-type-options", "nosniff"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "no-referrer"),
    ("cache-control", "no-store"),
];

/// A response with a fully buffered body.
pub type HttpResponse = Response<Full<Bytes>>;

/// What a handler returns.
pub type HttpResult = Result<HttpResponse, HttpError>;

/// Builds a JSON response with status 200.
pub fn ok(body: &impl Serialize) -> HttpResponse {
    json(StatusCode::OK, body)
}

/// Builds the response of an operation that has no result.
pub fn done() -> HttpResponse {
    ok(&serde_json::Map::new())
}

/// Builds a JSON response.
pub fn json(status: StatusCode, body: &impl Serialize) -> HttpResponse {
    match serde_json::to_vec(body) {
        Ok(body) => with_status(status, with_content_type("application/json", body.into())),
        Err(error) => text(StatusCode::INTERNAL_SERVER_ERROR, &format!("{error}\n")),
    }
}

/// Builds a plain-text response.
pub fn text(status: StatusCode, body: &str) -> HttpResponse {
    with_status(status, with_content_type("text/plain; charset=utf-8", Bytes::copy_from_slice(body.as_bytes())))
}

/// Builds a 200 response with the given content type.
pub fn with_content_type(content_type: &'static str, body: Bytes) -> HttpResponse {
    let mut response = Response::new(Full::new(body));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    for (name, value) in SECURITY_HEADERS {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

fn with_status(status: StatusCode, mut response: HttpResponse) -> HttpResponse {
    *response.status_mut() = status;
    response
}

/// Closes the connection after the response. Otherwise keep-alive connections from open browser tabs could use up the
/// connection limit and lock out scrapes and health checks.
pub fn closing(mut response: HttpResponse) -> HttpResponse {
    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    response
}

/// An error that is returned as JSON: `{"error": "..."}`.
#[derive(Clone, Debug)]
pub struct HttpError {
    status: StatusCode,
    message: String,
}

impl HttpError {
    pub fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Self { status, message: message.into() }
    }

    /// Creates a 400 error.
    pub fn bad_request(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }

    /// Creates a 403 error.
    pub fn forbidden(message: impl Into<String>) -> Self {
        Self::new(StatusCode::FORBIDDEN, message)
    }

    /// Creates a 404 error.
    pub fn not_found(message: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, message)
    }

    /// Creates a 500 error.
    pub fn internal(message: impl Into<String>) -> Self {
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, message)
    }

    /// Creates a 503 error.
    pub fn unavailable(message: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, message)
    }

    pub fn into_response(self) -> HttpResponse {
        json(self.status, &serde_json::json!({ "error": self.message }))
    }
}

impl From<Unavailable> for HttpError {
    fn from(error: Unavailable) -> Self {
        Self::unavailable(error.to_string())
    }
}

impl From<ViewError> for HttpError {
    fn from(error: ViewError) -> Self {
        Self::unavailable(error.to_string())
    }
}

impl From<ControlError> for HttpError {
    fn from(error: ControlError) -> Self {
        let status = match error {
            ControlError::NotFound(_) => StatusCode::NOT_FOUND,
            ControlError::Invalid(_) => StatusCode::BAD_REQUEST,
            ControlError::Failed(_) => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self::new(status, error.to_string())
    }
}

/// Converts the parameter `name` from milliseconds to a duration. Fails if it exceeds `max`.
pub fn bounded_duration(name: &str, ms: u64, max: Duration) -> Result<Duration, HttpError> {
    let duration = Duration::from_millis(ms);
    if duration > max {
        return Err(HttpError::bad_request(format!("invalid {name} {ms}: must be at most {}", max.as_millis())));
    }
    Ok(duration)
}

/// Percent-decodes a path segment, in which `+` stands for itself.
pub fn percent_decode(text: &str) -> Result<String, HttpError> {
    let decoded =
        percent_decode_str(text).decode_utf8().map_err(|_| HttpError::bad_request("the URL contains invalid UTF-8"))?;
    Ok(decoded.into_owned())
}
