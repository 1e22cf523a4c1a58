//! Protects test control from cross-site requests, with which any web page open in a developer's browser could control
//! a broker on the same host.
//!
//! Two headers are checked. `Origin` reveals a cross-site request, because browsers add it to such requests. `Host`
//! reveals DNS rebinding, where a page's own domain name resolves to the broker's host.

use std::net::IpAddr;

use hyper::StatusCode;
use hyper::header::{CONTENT_TYPE, HOST, HeaderMap, ORIGIN};

use crate::http::hosts::normalize_host;
use crate::http::responses::HttpError;

/// Rejects requests that have an `Origin` header or whose `Host` is not a loopback address. If the server requires a
/// token or a client certificate, any `Host` is accepted.
pub(super) fn check(headers: &HeaderMap, requires_auth: bool) -> Result<(), HttpError> {
    if headers.contains_key(ORIGIN) {
        return Err(HttpError::forbidden("test control does not accept requests from web pages"));
    }
    check_host(headers, requires_auth)
}

/// Rejects requests from other sites, but accepts those from this server's own web UI. Also requires a JSON content
/// type, and checks `Host` as [`check`] does.
pub(super) fn check_same_origin(headers: &HeaderMap, requires_auth: bool) -> Result<(), HttpError> {
    let text = |name: &str| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    // Prefer `Sec-Fetch-Site`, because a reverse proxy may rewrite `Host`. Browsers send `Sec-Fetch-Site` only to HTTPS
    // and loopback addresses, so fall back to comparing `Origin` with `Host`.
    let is_same_origin = match (text("sec-fetch-site"), text(ORIGIN.as_str())) {
        (Some(site), _) => site == "same-origin",
        (None, Some(origin)) => origin.split_once("://").is_some_and(|(_, host)| Some(host) == text(HOST.as_str())),
        (None, None) => true,
    };
    if !is_same_origin {
        return Err(HttpError::forbidden("actions do not accept requests from other sites"));
    }
    // Require `application/json`. Another site can send that content type only after a CORS preflight request, which
    // this server never approves.
    let media_type = text(CONTENT_TYPE.as_str()).and_then(|value| value.split(';').next());
    if media_type != Some("application/json") {
        return Err(HttpError::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "the Content-Type must be application/json"));
    }
    check_host(headers, requires_auth)
}

fn check_host(headers: &HeaderMap, requires_auth: bool) -> Result<(), HttpError> {
    let host = headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    if requires_auth || is_loopback(host) {
        return Ok(());
    }
    let message = format!("host {host:?} is not a loopback address; use 127.0.0.1 or localhost");
    Err(HttpError::forbidden(message))
}

/// Whether a `Host` header is `localhost` or a loopback address.
fn is_loopback(host: &str) -> bool {
    let name = normalize_host(host);
    match name.parse::<IpAddr>() {
        Ok(address) => address.to_canonical().is_loopback(),
        Err(_) => name == "localhost",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_hosts_are_accepted() {
        for host in [
            "127.0.0.1",
            "127.0.0.1:9464",
            "127.8.8.8:1",
            "localhost",
            "LocalHost:9464",
            "localhost.",
            "[::1]:9464",
            "[::1]",
        ] {
            assert!(is_loopback(host), "{host}");
        }
        for host in
            ["", "example.com", "localhost.example.com", "127.0.0.1.example.com:80", "10.0.0.1", "0.0.0.0", "[::]:1"]
        {
            assert!(!is_loopback(host), "{host}");
        }
    }
}
