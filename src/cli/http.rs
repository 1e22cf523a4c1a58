//! Asks a running server over HTTP, for `explain`, `top` and `health`.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use http_body_util::Full;
use hyper::body::Bytes;
use hyper::header::{AUTHORIZATION, HOST};
use hyper::{Request, StatusCode};
use rustls::ClientConfig;

use crate::client::http::AnyError;
use crate::client::{self, security};
use crate::config::{Address, ConfigError, Setting, parse_properties};
use crate::security::{Settings, tls};
use crate::server::http::page::TOOL_HEADER;

const TOKEN_VARIABLE: &str = "STREAMKEEPER_HTTP_TOKEN";
const CONFIG_HELP: &str = "For a server with a token or TLS: a file with http.token or http.token.file, and with \
    http.ssl.enable=true and the ssl. settings of Kafka's clients. The token may also be in STREAMKEEPER_HTTP_TOKEN";
/// Longer answers are not read.
const ANSWER_BYTES_MAX: usize = 64 * 1024 * 1024;

/// How to get in.
#[derive(Args, Clone, Debug)]
pub(super) struct AccessArguments {
    #[arg(long, value_name = "FILE.properties", help = CONFIG_HELP)]
    command_config: Option<PathBuf>,
}

/// What that comes to.
pub(super) struct Access {
    token: Option<String>,
    tls: Option<Arc<ClientConfig>>,
}

impl AccessArguments {
    pub(super) fn read(&self) -> Result<Access, ConfigError> {
        let read = |path: &PathBuf| {
            parse_properties(&path.display().to_string(), &Settings::default().read_text("--command-config", path)?)
        };
        let settings = of_http(self.command_config.as_ref().map(read).transpose()?.unwrap_or_default());
        let token = match settings.text("http.token.file") {
            Some(path) => Some(settings.read_text("http.token.file", path)?),
            None => settings.text("http.token").map(str::to_owned).or_else(|| std::env::var(TOKEN_VARIABLE).ok()),
        };
        Ok(Access { token, tls: settings.is_on("http.ssl.enable")?.then(|| tls::client(&settings)).transpose()? })
    }
}

impl Access {
    /// Enough for a probe of the server that has these settings.
    pub(super) fn beside(server: Vec<Setting>) -> Result<Self, ConfigError> {
        let settings = of_http(server);
        Ok(Self {
            token: None,
            tls: settings.is_on("http.ssl.enable")?.then(|| tls::client_beside(&settings)).transpose()?,
        })
    }
}

fn of_http(settings: Vec<Setting>) -> Settings {
    Settings::of_http(settings.into_iter().map(|setting| (setting.key, setting.value)).collect())
}

/// There is no answer.
#[derive(Debug, thiserror::Error)]
#[error("cannot ask {address}: {reason}")]
pub(super) struct Unreachable {
    address: Address,
    reason: String,
}

impl Unreachable {
    /// For what looks like no server, or like another program.
    pub(super) fn new(address: &Address, reason: &str) -> Self {
        let reason = format!("{reason}; is the server running, and is that its --http address?");
        Self { address: address.clone(), reason }
    }
}

/// The answer to a GET request, which may take this long.
pub(super) fn get(
    address: &Address,
    access: &Access,
    path: &str,
    timeout: Duration,
) -> Result<(StatusCode, Bytes), Unreachable> {
    let unreachable = |reason: String| Unreachable::new(address, &reason);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| unreachable(error.to_string()))?;
    let asked = runtime.block_on(async { tokio::time::timeout(timeout, ask(address, access, path)).await });
    let answer = asked.map_err(|_| unreachable("no answer in time".to_owned()))?;
    let reason = match answer {
        Ok((StatusCode::UNAUTHORIZED, _)) if access.token.is_some() => "the token is wrong".to_owned(),
        Ok((StatusCode::UNAUTHORIZED, _)) => {
            format!("it wants a token; give it in {TOKEN_VARIABLE} or --command-config")
        }
        Ok((StatusCode::FORBIDDEN, why)) => String::from_utf8_lossy(&why).trim().to_owned(),
        Ok(answer) => return Ok(answer),
        Err(error) if error.downcast_ref().is_some_and(hyper::Error::is_parse) => {
            "its answer is no HTTP; if it has TLS, set http.ssl.enable=true in --command-config".to_owned()
        }
        Err(error) => {
            let cause = error.downcast_ref().or_else(|| error.source()?.downcast_ref());
            cause.and_then(tls::failure).ok_or_else(|| unreachable(error.to_string()))?
        }
    };
    Err(Unreachable { address: address.clone(), reason })
}

async fn ask(address: &Address, access: &Access, path: &str) -> Result<(StatusCode, Bytes), AnyError> {
    let stream = security::open(&address.to_string(), access.tls.as_ref()).await?;
    let mut request = Request::get(path).header(HOST, address.to_string()).header(TOOL_HEADER, "1");
    if let Some(token) = &access.token {
        request = request.header(AUTHORIZATION, format!("Bearer {}", token.trim()));
    }
    client::http::ask(stream, request.body(Full::default())?, ANSWER_BYTES_MAX).await
}
