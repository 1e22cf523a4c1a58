//! Retrieves OAUTHBEARER tokens from a file, or from an issuer with the client credentials grant (KIP-768).
//!
//! A token from an issuer is cached and shared by all connections until most of its lifetime has passed.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use hyper::Request;
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST, RETRY_AFTER};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rustls::ClientConfig;
use rustls::pki_types::UnixTime;
use serde_json::Value;
use streamkeeper_base::config::ConfigError;
use streamkeeper_security::sasl::write_bearer;
use streamkeeper_security::{Settings, expiry, file_of_url, jaas, read_text, tls};
use tokio::sync::Mutex;

use crate::url::HttpUrl;
use crate::{ClientError, http, transport};

const TOKEN_URL: &str = "sasl.oauthbearer.token.endpoint.url";
/// The characters that form encoding escapes.
const FORM_ESCAPES: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'*');
const RESPONSE_BYTES_MAX: usize = 1024 * 1024;
/// The lifetime assumed for a token without an expiry.
const DEFAULT_LIFETIME_SECONDS: u64 = 60;

pub(crate) struct TokenProvider {
    source: Source,
    /// The SASL extensions (KIP-342), each as `name=value`.
    extensions: Vec<String>,
}

enum Source {
    File(PathBuf),
    Issuer(Box<Endpoint>),
}

struct Endpoint {
    address: String,
    tls: Option<Arc<ClientConfig>>,
    request: Request<String>,
    /// The initial retry backoff, which doubles with each retry.
    backoff: Duration,
    /// The maximum total backoff across all retries.
    backoff_max: Duration,
    /// The lock is held while a token is requested, so that concurrent connections trigger only one request.
    cached: Mutex<Option<CachedToken>>,
}

/// A token with its refresh and expiry times. These are Unix timestamps in seconds, because a monotonic clock does not
/// advance while the host is suspended.
struct CachedToken {
    token: String,
    refresh_at: u64,
    expires_at: u64,
}

impl CachedToken {
    fn new(token: &str, response: &Value, now: u64) -> Self {
        // Some issuers send the number as a string.
        let seconds = |value: &Value| value.as_u64().or_else(|| value.as_str()?.parse().ok());
        let from_response = response.get("expires_in").and_then(seconds);
        let from_exp_claim = expiry(token).map(|at| at.saturating_sub(now));
        let lifetime = from_response.into_iter().chain(from_exp_claim).min().unwrap_or(DEFAULT_LIFETIME_SECONDS);
        let refresh_at = now.saturating_add(lifetime.saturating_mul(4) / 5);
        Self { token: token.to_owned(), refresh_at, expires_at: now.saturating_add(lifetime) }
    }
}

impl TokenProvider {
    pub(super) fn new(settings: &Settings, options: &jaas::Options) -> Result<Self, ConfigError> {
        let url = settings.text(TOKEN_URL).unwrap_or_default();
        let source = match file_of_url(url) {
            Some(path) => Source::File(path),
            None => Source::Issuer(Box::new(Endpoint::new(url, settings, options)?)),
        };
        let mut extensions = Vec::new();
        for (option, value) in options {
            if let Some(name) = option.strip_prefix("extension_") {
                extensions.push(format!("{name}={value}"));
            }
        }
        Ok(Self { source, extensions })
    }

    /// The token to authenticate with now.
    pub(super) async fn get(&self) -> Result<String, ClientError> {
        match &self.source {
            Source::File(path) => read_text(path)
                .map_err(|error| ClientError::Login(format!("{TOKEN_URL}: cannot read {}: {error}", path.display()))),
            Source::Issuer(endpoint) => endpoint.token(|| UnixTime::now().as_secs()).await,
        }
    }

    /// Builds the OAUTHBEARER client message for `token`.
    pub(super) fn message(&self, token: &str) -> String {
        write_bearer(token, &self.extensions)
    }

    /// Drops a token that a broker has rejected.
    pub(super) async fn invalidate(&self, token: &str) {
        if let Source::Issuer(endpoint) = &self.source {
            let mut cached = endpoint.cached.lock().await;
            cached.take_if(|current| current.token == token);
        }
    }
}

fn millis(settings: &Settings, key: &str, default: u32) -> Result<Duration, ConfigError> {
    let Some(text) = settings.text(key) else { return Ok(Duration::from_millis(default.into())) };
    match text.parse::<u32>() {
        Ok(ms) => Ok(Duration::from_millis(ms.into())),
        Err(_) => Err(settings.error(key, format!("'{text}' is not a number of milliseconds"))),
    }
}

impl Endpoint {
    fn new(url: &str, settings: &Settings, options: &jaas::Options) -> Result<Self, ConfigError> {
        let no_url =
            || settings.error(TOKEN_URL, "OAUTHBEARER needs the issuer's https: URL, or a file: URL with a token");
        let url = HttpUrl::parse(url).ok_or_else(no_url)?;
        let path = url.uri.path_and_query().ok_or_else(no_url)?;
        // As in Java, the trust store for the issuer is configured in the options of the login module.
        let tls = url.is_https.then(|| tls::client_config(&Settings::new(options.clone()))).transpose()?;

        let find = |key: &str, option: &str| {
            let key = format!("sasl.oauthbearer.{key}");
            let value = settings.text(&key).or_else(|| options.get(option).map(String::as_str));
            value.ok_or_else(|| settings.error(&key, format!("not set, and sasl.jaas.config has no {option} option")))
        };
        let id = find("client.credentials.client.id", "clientId")?;
        let secret = find("client.credentials.client.secret", "clientSecret")?;
        let encode_key = "sasl.oauthbearer.header.urlencode";
        let should_encode = settings.text(encode_key).is_some() && settings.is_on(encode_key)?;
        let [id, secret] = [id, secret].map(|text| {
            if should_encode { utf8_percent_encode(text, FORM_ESCAPES).to_string() } else { text.to_owned() }
        });
        let scope_parameter = match find("scope", "scope") {
            Ok(scope) => format!("&scope={}", utf8_percent_encode(scope, NON_ALPHANUMERIC)),
            // The scope is optional.
            Err(_) => String::new(),
        };

        let request = Request::post(path.to_string())
            .header(HOST, &url.authority)
            .header(AUTHORIZATION, format!("Basic {}", BASE64_STANDARD.encode(format!("{id}:{secret}"))))
            .header(ACCEPT, "application/json")
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(format!("grant_type=client_credentials{scope_parameter}"));
        Ok(Self {
            address: url.address,
            tls,
            request: request.map_err(|_| no_url())?,
            backoff: millis(settings, "sasl.login.retry.backoff.ms", 100)?.max(Duration::from_millis(1)),
            backoff_max: millis(settings, "sasl.login.retry.backoff.max.ms", 10_000)?,
            cached: Mutex::default(),
        })
    }

    /// Returns the cached token, after refreshing it if that is due. Requests a new token if none is valid.
    async fn token(&self, now: impl Fn() -> u64) -> Result<String, ClientError> {
        let mut cached = self.cached.lock().await;
        let current = match cached.as_mut() {
            Some(current) if now() < current.expires_at => current,
            _ => {
                let fresh = self.fetch(self.backoff_max, &now).await?;
                return Ok(cached.insert(fresh).token.clone());
            }
        };
        if now() >= current.refresh_at {
            // If the refresh fails or is cancelled, try again after half of the token's remaining lifetime.
            current.refresh_at = now().midpoint(current.expires_at);
            match self.fetch(Duration::ZERO, &now).await {
                Ok(fresh) => *current = fresh,
                Err(error) => {
                    tracing::warn!("cannot refresh the OAuth token, so the current one stays in use: {error}");
                }
            }
        }
        Ok(current.token.clone())
    }

    /// Requests a token. Retries after a 5xx, 408 or 429 response, with a total backoff of at most `budget`.
    async fn fetch(&self, mut budget: Duration, now: &impl Fn() -> u64) -> Result<CachedToken, ClientError> {
        let describe = |reason: &dyn std::fmt::Display| format!("cannot get a token from {}: {reason}", self.address);
        let mut backoff = self.backoff;
        loop {
            let exchange = async {
                let stream = transport::open(&self.address, self.tls.as_ref()).await?;
                http::exchange(stream, self.request.clone().map(Into::into), RESPONSE_BYTES_MAX).await
            };
            let (head, body) = exchange.await.map_err(|error| io::Error::other(describe(&error)))?;
            let status = head.status;
            if !http::is_retriable(status) {
                let response: Value = serde_json::from_slice(&body).unwrap_or_default();
                let field = |name| response.get(name).and_then(Value::as_str);
                if status.is_success()
                    && let Some(token) = field("access_token")
                {
                    return Ok(CachedToken::new(token, &response, now()));
                }
                let reason = format!("{status}, {:?}", field("error").unwrap_or("no access_token"));
                return Err(ClientError::Login(describe(&reason)));
            }

            if budget.is_zero() {
                return Err(io::Error::other(describe(&status)).into());
            }
            let retry_after = head.headers.get(RETRY_AFTER).and_then(|value| value.to_str().ok());
            let retry_after_seconds: u64 = retry_after.and_then(|text| text.parse().ok()).unwrap_or(0);
            let pause = backoff.max(Duration::from_secs(retry_after_seconds)).min(budget);
            tokio::time::sleep(pause).await;
            budget = budget.saturating_sub(pause);
            backoff = backoff.saturating_mul(2);
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    /// An issuer that responds with these statuses in turn. Its tokens are numbered by request and last 100 seconds.
    async fn issuer(statuses: &'static [u16]) -> TokenProvider {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/token", listener.local_addr().unwrap());
        tokio::spawn(async move {
            for (number, status) in statuses.iter().enumerate() {
                let mut stream = BufReader::new(listener.accept().await.unwrap().0);
                let mut request = Vec::new();
                while !request.ends_with(b"client_credentials") {
                    assert_ne!(stream.read_until(b's', &mut request).await.unwrap(), 0);
                }
                let body = format!(r#"{{"access_token": "t{number}", "expires_in": 100}}"#);
                stream.write_all(format!("HTTP/1.0 {status} X\r\n\r\n{body}").as_bytes()).await.unwrap();
            }
        });
        let owned = |(key, value): (&str, &str)| (key.to_owned(), value.to_owned());
        let settings =
            [(TOKEN_URL, &*url), ("sasl.login.retry.backoff.ms", "1"), ("sasl.login.retry.backoff.max.ms", "7")];
        let options = [("clientId", "a"), ("clientSecret", "b")].map(owned).into();
        TokenProvider::new(&Settings::new(settings.map(owned).into()), &options).unwrap()
    }

    async fn token_at(tokens: &TokenProvider, now: u64) -> Result<String, ClientError> {
        let Source::Issuer(endpoint) = &tokens.source else { panic!("not an issuer") };
        endpoint.token(|| now).await
    }

    #[tokio::test]
    async fn token_is_shared_until_refresh_or_rejection() {
        let tokens = issuer(&[200, 200, 200]).await;
        let (first, second) = tokio::join!(token_at(&tokens, 0), token_at(&tokens, 0));
        assert_eq!([first.unwrap(), second.unwrap(), token_at(&tokens, 79).await.unwrap()], ["t0"; 3]);
        assert_eq!(token_at(&tokens, 80).await.unwrap(), "t1");
        tokens.invalidate("t0").await;
        assert_eq!(token_at(&tokens, 80).await.unwrap(), "t1");
        tokens.invalidate("t1").await;
        assert_eq!(token_at(&tokens, 80).await.unwrap(), "t2");
    }

    #[tokio::test]
    async fn an_overloaded_issuer_is_retried_and_a_rejection_is_final() {
        assert_eq!(issuer(&[429, 408, 503, 200]).await.get().await.unwrap(), "t3");
        assert!(matches!(issuer(&[401, 200]).await.get().await, Err(ClientError::Login(_))));
        let error = issuer(&[429; 4]).await.get().await.unwrap_err();
        assert!(matches!(&error, ClientError::Io(error) if error.to_string().contains("429")), "{error}");
    }

    #[tokio::test]
    async fn valid_token_survives_a_failed_refresh() {
        let tokens = issuer(&[200, 429, 200]).await;
        for (now, token) in [(0, "t0"), (80, "t0"), (89, "t0"), (90, "t2")] {
            assert_eq!(token_at(&tokens, now).await.unwrap(), token, "at {now}");
        }
    }

    #[test]
    fn expiry_is_the_earlier_of_expires_in_and_exp() {
        let token = format!("x.{}.x", base64::prelude::BASE64_URL_SAFE_NO_PAD.encode(r#"{"exp":1050}"#));
        let expiry = |token, response: &str| CachedToken::new(token, &response.parse().unwrap(), 1000).expires_at;
        assert_eq!(expiry(&token, r#"{"expires_in": 3600}"#), 1050);
        assert_eq!(expiry(&token, r#"{"expires_in": "20"}"#), 1020);
        assert_eq!(expiry("opaque", "{}"), 1060);
    }
}
