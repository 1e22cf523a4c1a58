//! Where a client gets its OAUTHBEARER token for each login: from a file, or from an issuer by client credentials (KIP-768).

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST};
use hyper::{Request, Uri};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use rustls::ClientConfig;
use serde_json::Value;

use crate::client::{ClientError, http};
use crate::config::ConfigError;
use crate::security::sasl::write_bearer;
use crate::security::{Settings, file_of_url, jaas, read_text, tls};

const URL: &str = "sasl.oauthbearer.token.endpoint.url";
const ANSWER_BYTES_MAX: usize = 1024 * 1024;

pub(in crate::client) struct Tokens {
    source: Source,
    /// Each as `name=value` (KIP-342).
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
}

impl Tokens {
    pub(super) fn new(settings: &Settings, options: &jaas::Options) -> Result<Self, ConfigError> {
        let url = settings.text(URL).unwrap_or_default();
        let source = match file_of_url(url) {
            Some(path) => Source::File(path),
            None => Source::Issuer(Box::new(Endpoint::new(url, settings, options)?)),
        };
        let extension = |(name, value): (&String, _)| Some(format!("{}={value}", name.strip_prefix("extension_")?));
        Ok(Self { source, extensions: options.iter().filter_map(extension).collect() })
    }

    /// What to log in with now.
    pub(super) async fn message(&self) -> Result<String, ClientError> {
        let token = match &self.source {
            Source::File(path) => read_text(path)
                .map_err(|error| ClientError::Login(format!("{URL}: cannot read {}: {error}", path.display())))?,
            Source::Issuer(endpoint) => endpoint.ask().await?,
        };
        Ok(write_bearer(&token, &self.extensions))
    }
}

impl Endpoint {
    fn new(url: &str, settings: &Settings, options: &jaas::Options) -> Result<Self, ConfigError> {
        let no_url = || settings.error(URL, "OAUTHBEARER needs the issuer's https: URL, or a file: URL with a token");
        let url: Uri = url.parse().map_err(|_| no_url())?;
        let (port, tls) = match url.scheme_str() {
            // As in Java, whom to trust here is among the options of the login module.
            Some("https") => (443, Some(tls::client(&Settings::new(options.clone()))?)),
            Some("http") => (80, None),
            _ => return Err(no_url()),
        };
        let (host, path) = url.authority().zip(url.path_and_query()).ok_or_else(no_url)?;
        let find = |key: &str, option: &str| {
            let key = format!("sasl.oauthbearer.{key}");
            let found = settings.text(&key).or_else(|| options.get(option).map(String::as_str));
            found.ok_or_else(|| settings.error(&key, format!("it is not set, nor {option} in sasl.jaas.config")))
        };
        let id = find("client.credentials.client.id", "clientId")?;
        let secret = find("client.credentials.client.secret", "clientSecret")?;
        let scope =
            find("scope", "scope").map(|scope| format!("&scope={}", utf8_percent_encode(scope, NON_ALPHANUMERIC)));
        let request = Request::post(path.to_string())
            .header(HOST, host.as_str())
            .header(AUTHORIZATION, format!("Basic {}", BASE64_STANDARD.encode(format!("{id}:{secret}"))))
            .header(ACCEPT, "application/json")
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(format!("grant_type=client_credentials{}", scope.unwrap_or_default()));
        let address = format!("{}:{}", host.host(), host.port_u16().unwrap_or(port));
        Ok(Self { address, tls, request: request.map_err(|_| no_url())? })
    }

    async fn ask(&self) -> Result<String, ClientError> {
        let told = |why: &dyn std::fmt::Display| format!("no token from {}: {why}", self.address);
        let asked = async {
            let stream = super::open(&self.address, self.tls.as_ref()).await?;
            http::ask(stream, self.request.clone().map(Into::into), ANSWER_BYTES_MAX).await
        };
        let (status, body) = asked.await.map_err(|error| io::Error::other(told(&error)))?;
        let answer: Value = serde_json::from_slice(&body).unwrap_or_default();
        let field = |name| answer.get(name).and_then(Value::as_str);
        match field("access_token") {
            Some(token) if status.is_success() => Ok(token.to_owned()),
            _ if status.is_server_error() => Err(io::Error::other(told(&status)).into()),
            _ => Err(ClientError::Login(told(&format!("{status}, {:?}", field("error").unwrap_or("no access_token"))))),
        }
    }
}
