//! TLS and authentication for the HTTP server and the schema registry, by token or client certificate.
//!
//! The [access rule](super::access) decides which requests need credentials.
//!
//! A backup contains all data, so its routes are never open. They accept the secret in the data directory, which proves
//! file access. If `http.backup.enable` is set, they also accept the configured methods.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use hyper::StatusCode;
use hyper::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use streamkeeper_base::config::{Config, ConfigError};
use streamkeeper_broker::authentication::{REFRESH_INTERVAL, tls_handshake};
use streamkeeper_broker::offload::Offload;
use streamkeeper_node::backup::access::LocalAccess;
use streamkeeper_node::blocking::run_blocking;
use streamkeeper_security::tls::{ClientAuth, ServerTls};
use streamkeeper_security::{PLACEHOLDER_ERROR, Reloadable, Settings, Stream, is_placeholder, is_same_secret};
use tokio::net::TcpStream;

use super::access::Denial;

/// Minimum length of a token. Failed attempts are not rate-limited, so a token must be too long to guess.
const TOKEN_CHARS_MIN: usize = 16;
const TOKEN_SETTING: &str = "http.token";
const TOKEN_FILE_SETTING: &str = "http.token.file";
const BACKUP_SETTING: &str = "http.backup.enable";

/// The HTTP server's TLS and authentication configuration. The default accepts every request except backups.
#[derive(Default)]
pub struct HttpAuth {
    tls: Option<Reloadable<ServerTls>>,
    token: Option<Reloadable<String>>,
    needs_certificate: bool,
    /// Whether the token and client certificates permit backups.
    allows_remote_backups: bool,
    /// The secret that permits backups, if it has been generated.
    local_secret: Option<String>,
}

impl HttpAuth {
    pub fn new(config: &Config) -> Result<Self, ConfigError> {
        let settings = Settings::for_http(config.explicit_settings().clone());
        let needs_certificate = match ClientAuth::from_settings(&settings, true)? {
            ClientAuth::None => false,
            ClientAuth::Required => true,
            ClientAuth::Requested => {
                return Err(
                    settings.error("ssl.client.auth", "'requested' does not enforce authentication; use 'required'")
                );
            }
        };
        let tls = load_tls(&settings, needs_certificate)?;

        // An empty token, such as from an unset variable, is an error and does not disable authentication.
        let has_token = settings.is_set(TOKEN_SETTING) || settings.is_set(TOKEN_FILE_SETTING);
        if config.http_anonymous_enable && (has_token || needs_certificate) {
            let message = "it contradicts http.token and http.ssl.client.auth=required; remove one of the settings";
            return Err(settings.error("http.anonymous.enable", message));
        }
        let allows_remote_backups = settings.is_on(BACKUP_SETTING)?;
        if allows_remote_backups && !has_token && !needs_certificate {
            let message = "a backup contains all data, so it requires http.token or http.ssl.client.auth=required";
            return Err(settings.error(BACKUP_SETTING, message));
        }
        let token =
            if has_token { Some(Reloadable::new("the HTTP token".to_owned(), settings, load_token)?) } else { None };
        Ok(Self { tls, token, needs_certificate, allows_remote_backups, local_secret: None })
    }

    /// Generates a secret that permits backups. Returns the secret and the details for connecting to `address`.
    pub fn grant_local_access(&mut self, address: std::net::SocketAddr) -> Option<LocalAccess> {
        let access = LocalAccess::generate(address, self.tls.is_some())?;
        self.local_secret = Some(access.secret.clone());
        Some(access)
    }

    /// Whether requests must present a token or a client certificate.
    pub fn requires_auth(&self) -> bool {
        self.token.is_some() || self.needs_certificate
    }

    /// The URL under which a client on this host reaches a listener that is bound to `address`.
    pub fn url(&self, address: std::net::SocketAddr) -> String {
        base_url(address, self.tls.is_some())
    }

    /// When the certificate expires, in seconds since the Unix epoch.
    pub fn certificate_expiry(&self) -> Option<i64> {
        self.tls.as_ref()?.get().expires_at_seconds
    }

    pub fn has_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Periodically reloads the certificate and token files if they have changed.
    pub(super) async fn reload_periodically(self: Arc<Self>) {
        while self.tls.is_some() || self.token.is_some() {
            tokio::time::sleep(REFRESH_INTERVAL).await;
            let auth = Arc::clone(&self);
            let refresh = move || {
                if let Some(tls) = &auth.tls {
                    tls.refresh(&BTreeMap::new());
                }
                if let Some(token) = &auth.token {
                    token.refresh(&BTreeMap::new());
                }
            };
            let _ = run_blocking(refresh).await;
        }
    }

    /// Performs the TLS handshake, if TLS is enabled. Returns the stream and whether the client presented a valid
    /// certificate.
    pub(super) async fn handshake(
        &self,
        stream: TcpStream,
        offload: &Offload,
    ) -> std::io::Result<(Box<dyn Stream>, bool)> {
        let Some(tls) = &self.tls else { return Ok((Box::new(stream), false)) };
        let stream = offload.run(tls_handshake(Arc::clone(&tls.get().config), stream)).await?;
        let (_, session) = stream.get_ref();
        let has_certificate = session.peer_certificates().is_some_and(|chain| !chain.is_empty());
        Ok((Box::new(stream), has_certificate))
    }

    /// Decides whether a backup request may proceed. The local secret always suffices. The token and client
    /// certificates count only if `http.backup.enable` is set.
    pub fn check_backup(&self, headers: &HeaderMap, has_certificate: bool) -> Result<(), Denial> {
        if self.local_secret.as_deref().is_some_and(|secret| is_presented(headers, secret)) {
            return Ok(());
        }
        if !self.allows_remote_backups {
            return Err(Denial::forbidden(
                "backups over the network are disabled; run the backup on the broker's host with --data-dir, or set \
                 http.backup.enable=true and http.token on the broker",
            ));
        }
        self.authenticate(headers, has_certificate)
    }

    /// Checks that a request presents everything that is configured.
    pub(super) fn authenticate(&self, headers: &HeaderMap, has_certificate: bool) -> Result<(), Denial> {
        if self.needs_certificate && !has_certificate {
            Err(Denial::forbidden("a client certificate is required"))
        } else if self.token.as_ref().is_some_and(|token| !is_presented(headers, &token.get())) {
            let message =
                "authentication required: send http.token as a bearer token, or as the password with any user name";
            Err(Denial { status: StatusCode::UNAUTHORIZED, message: message.to_owned() })
        } else {
            Ok(())
        }
    }
}

/// The URL, without a trailing slash, under which a client on this host reaches a listener that is bound to `address`.
pub fn base_url(address: std::net::SocketAddr, has_tls: bool) -> String {
    let scheme = if has_tls { "https" } else { "http" };
    if address.ip().is_unspecified() {
        format!("{scheme}://localhost:{}", address.port())
    } else {
        format!("{scheme}://{address}")
    }
}

fn is_presented(headers: &HeaderMap, secret: &str) -> bool {
    let presented = headers.get(AUTHORIZATION).and_then(token_from_header);
    presented.is_some_and(|presented| is_same_secret(presented.as_bytes(), secret.as_bytes()))
}

/// Returns `None` if TLS is disabled.
fn load_tls(settings: &Settings, needs_certificate: bool) -> Result<Option<Reloadable<ServerTls>>, ConfigError> {
    if !settings.is_on("http.ssl.enable")? {
        let key_stores = ["ssl.keystore.location", "ssl.keystore.key", "ssl.keystore.filename"];
        let has_key_store = key_stores.iter().any(|key| settings.is_prefixed(key));
        if needs_certificate || has_key_store {
            let message = "it must be true for the other http.ssl.* settings to take effect";
            return Err(settings.error("http.ssl.enable", message));
        }
        return Ok(None);
    }

    let trust_stores = ["ssl.truststore.location", "ssl.truststore.certificates"];
    let is_set_for_http = |key: &&str| settings.is_prefixed(key) && settings.text(key).is_some();
    if needs_certificate && !trust_stores.iter().any(is_set_for_http) {
        let message = "it must be set: with the listeners' trust store, every Kafka client could see everything over \
             HTTP, regardless of its ACLs";
        return Err(settings.error("http.ssl.truststore.location", message));
    }

    // Health probes have no certificate, so the handshake requests a certificate without requiring it.
    // `authenticate` enforces the requirement for each request.
    let client_auth = if needs_certificate { ClientAuth::Requested } else { ClientAuth::None };
    let load = move |settings: &Settings| ServerTls::new(settings, client_auth);
    Reloadable::new("the HTTP server's TLS configuration".to_owned(), settings.clone(), load).map(Some)
}

fn load_token(settings: &Settings) -> Result<String, ConfigError> {
    let (key, token) = match (settings.text(TOKEN_SETTING), settings.text(TOKEN_FILE_SETTING)) {
        (Some(_), Some(_)) => {
            return Err(settings.error(TOKEN_SETTING, "http.token.file is also set; set only one of them"));
        }
        (None, Some(path)) => (TOKEN_FILE_SETTING, settings.read_text(TOKEN_FILE_SETTING, path)?),
        (token, None) => (TOKEN_SETTING, token.unwrap_or_default().to_owned()),
    };
    if is_placeholder(&token) {
        return Err(settings.error(key, format!("it {PLACEHOLDER_ERROR}")));
    }
    if token.len() < TOKEN_CHARS_MIN || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        let message = format!(
            "a token must have {TOKEN_CHARS_MIN} or more ASCII characters and no spaces; generate one with: openssl \
         rand -hex 16"
        );
        return Err(settings.error(key, message));
    }
    Ok(token)
}

fn token_from_header(header: &HeaderValue) -> Option<String> {
    let (scheme, value) = header.to_str().ok()?.split_once(' ')?;
    match scheme.to_ascii_lowercase().as_str() {
        "bearer" => Some(value.trim().to_owned()),
        "basic" => {
            let decoded = BASE64_STANDARD.decode(value.trim()).ok()?;
            let credentials = String::from_utf8_lossy(&decoded);
            let (_user, password) = credentials.split_once(':')?;
            Some(password.to_owned())
        }
        _ => None,
    }
}
