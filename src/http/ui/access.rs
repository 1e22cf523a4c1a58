//! Access control for the web UI and for the records it can show.
//!
//! With DNS rebinding, another site can point its own domain name at this server and then read responses as
//! same-origin. The browser sends that name as `Host`, so the web UI is served only for IP addresses and known host
//! names.

use std::net::{IpAddr, SocketAddr};

use hyper::StatusCode;
use hyper::header::{HOST, HeaderMap};

use crate::config::Config;
use crate::http::hosts::normalize_host;
use crate::http::responses::HttpError;
use crate::server::KafkaListener;

/// A header sent by the CLI that exempts a request from the `Host` check. Scripts in a browser cannot set headers that
/// start with `Sec-`.
pub(crate) const TOOL_HEADER: &str = "sec-streamkeeper-tool";

pub(super) const RECORDS_DISABLED: &str = "records are not shown: http.records.enable is false";

/// The access policy of a server's web UI.
#[derive(Debug, Default)]
pub(crate) struct UiAccess {
    allowed_hosts: Vec<String>,
    /// Whether the HTTP server requires credentials. Any host name is then accepted, because a browser sends
    /// credentials only to the host they were entered for.
    requires_auth: bool,
    /// The reason records are hidden, or `None` if they are shown.
    pub(super) records_hidden_reason: Option<&'static str>,
    /// Whether `http.records.enable` is false.
    pub(super) are_records_disabled: bool,
    /// Whether the listener of the bootstrap address uses TLS or SASL. Always false in a gateway.
    pub(super) is_bootstrap_secured: bool,
}

impl UiAccess {
    /// Creates the policy for an HTTP server on `bound`. `own_addresses` are the server's addresses as `host:port`.
    pub(crate) fn new<'a>(
        config: &'a Config,
        bound: SocketAddr,
        requires_auth: bool,
        listeners: &[KafkaListener],
        own_addresses: impl Iterator<Item = &'a String>,
    ) -> Self {
        let allowed_hosts = own_addresses.chain(&config.http_allowed_hosts).map(|host| normalize_host(host)).collect();
        let is_local = bound.ip().to_canonical().is_loopback();
        // An application that embeds the server may add listeners that are not in the settings.
        let is_secured = config.has_authorizer()
            || config.has_secured_listener()
            || listeners.iter().any(|listener| !listener.security.is_plaintext());
        let records_hidden_reason = match config.http_records_enable {
            Some(false) => Some(RECORDS_DISABLED),
            _ if requires_auth => None,
            _ if is_secured => Some(
                "records are not shown: the Kafka listeners are secured but the web UI has no authentication; \
                 set http.token",
            ),
            None if !is_local => Some(
                "records are not shown on an address that other hosts can reach, unless http.records.enable is \
                 true",
            ),
            Some(true) | None => None,
        };
        let is_bootstrap_secured = listeners.first().is_some_and(|listener| !listener.security.is_plaintext());
        let are_records_disabled = config.http_records_enable == Some(false);
        Self { allowed_hosts, requires_auth, records_hidden_reason, are_records_disabled, is_bootstrap_secured }
    }

    /// Rejects a request whose `Host` is not an IP address or a known name.
    pub(super) fn check_host(&self, headers: &HeaderMap) -> Result<(), HttpError> {
        let host = headers.get(HOST).and_then(|host| host.to_str().ok());
        let name = normalize_host(host.unwrap_or_default());
        let is_allowed = name.parse::<IpAddr>().is_ok()
            || name == "localhost"
            || self.allowed_hosts.iter().any(|allowed_host| *allowed_host == name || allowed_host == "*");
        if is_allowed || self.requires_auth || headers.contains_key(TOOL_HEADER) {
            return Ok(());
        }
        let message = format!(
            "host '{name}' is not allowed for the web UI; use an IP address, or add the host to http.allowed.hosts"
        );
        Err(HttpError::new(StatusCode::FORBIDDEN, message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_hidden_if_disabled_or_exposed_without_authentication() {
        // Whether records are shown on loopback, on all interfaces, and on all interfaces with authentication.
        let shown = |settings: &[(&str, &str)]| {
            let mut config = Config::default();
            for (key, value) in settings {
                config.set(key, value).unwrap().unwrap();
            }
            [("127.0.0.1:1", false), ("0.0.0.0:1", false), ("0.0.0.0:1", true)].map(|(bound, requires_auth)| {
                UiAccess::new(&config, bound.parse().unwrap(), requires_auth, &[], [].iter())
                    .records_hidden_reason
                    .is_none()
            })
        };
        let enabled = ("http.records.enable", "true");
        assert_eq!(shown(&[]), [true, false, true]);
        assert_eq!(shown(&[enabled]), [true; 3]);
        assert_eq!(shown(&[("http.records.enable", "false")]), [false; 3]);
        for secured in [
            ("authorizer.class.name", "StandardAuthorizer"),
            ("listeners", "SSL://:1"),
            ("listeners", "PLAINTEXT://:1,SASL_PLAINTEXT://:2"),
        ] {
            assert_eq!(shown(&[enabled, secured]), [false, false, true], "{secured:?}");
        }
    }
}
