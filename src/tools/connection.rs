//! Builds the settings for connecting to a cluster from options and client properties.

use std::time::Duration;

use streamkeeper_client::admin::{Admin, AdminError, AdminOptions, bootstrap_addresses};

use super::ToolError;
use super::client_properties::ClientKind;
use super::common_options::{BOOTSTRAP_SERVER, TIMEOUT};
use super::options::Options;
use super::output;
use super::produce::spec::{MAX_BLOCK_MS, REQUEST_TIMEOUT_MS, RETRY_BACKOFF_MS};
use super::spec::Name;
use super::style::Style;

/// The default address for native commands, which is the broker's default listener. Kafka's tools have no default.
const DEFAULT_BOOTSTRAP: &str = "127.0.0.1:9092";
/// Kafka's default for `--timeout`.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// `consume --timeout` also limits the wait for a record, so it can be shorter than a fetch or a commit.
const CONSUMER_TIMEOUT_MIN: Duration = Duration::from_secs(3);
/// The port for an address that has none, as in kcat and rpk.
const DEFAULT_PORT: u16 = 9092;

/// Reads the settings, and warns about properties that have no effect. Returns the future that connects to the cluster.
/// `client_id` is the default `client.id`.
pub(super) fn prepare(
    kind: ClientKind,
    client_id: &str,
    options: &Options,
) -> Result<impl Future<Output = Result<Admin, AdminError>>, ToolError> {
    let client = options.client()?;
    let bootstrap = addresses(options)?;

    let defaults = AdminOptions::default();
    let admin = AdminOptions {
        client_id: client.text("client.id").unwrap_or(client_id).to_owned(),
        timeout: timeout(kind, options)?,
        request_timeout: millis(options, REQUEST_TIMEOUT_MS, "request.timeout.ms")?.unwrap_or(defaults.request_timeout),
        retry_backoff: millis(options, RETRY_BACKOFF_MS, "retry.backoff.ms")?.unwrap_or(defaults.retry_backoff),
        retry_backoff_max: client.millis("retry.backoff.max.ms")?.unwrap_or(defaults.retry_backoff_max),
        ..defaults
    };

    for warning in client.check(kind)? {
        output::eprint_now(warning);
    }
    let security = client.security()?;
    let timeout = admin.timeout;
    let on_retry = move |error: &AdminError| output::eprint_now(format_args!("{error}; retrying for {timeout:?}"));
    Ok(async move { Admin::connect_reporting(&bootstrap, admin, security, on_retry).await })
}

/// Connects an admin client as the native commands do.
pub(super) async fn connect(client_id: &str, options: &Options) -> Result<Admin, ToolError> {
    let connecting = prepare(ClientKind::Admin, client_id, options)?;
    Ok(connecting.await?)
}

/// Returns the timeout of each operation.
fn timeout(kind: ClientKind, options: &Options) -> Result<Duration, ToolError> {
    let is_producer = kind == ClientKind::Producer;
    // Kafka's console producer uses `--max-block-ms` for this. Its `--timeout` is the time to wait for a batch to fill.
    let option = if is_producer && options.style == Style::Kafka { MAX_BLOCK_MS } else { TIMEOUT };
    let mut timeout = millis(options, option, "default.api.timeout.ms")?;
    if is_producer && !options.has(option) {
        let client = options.client()?;
        let delivery_timeout = client.millis("delivery.timeout.ms")?;
        let max_block = client.millis("max.block.ms")?;
        timeout = delivery_timeout.or(max_block).or(timeout);
    }
    if kind == ClientKind::Consumer && options.has(option) {
        timeout = timeout.max(Some(CONSUMER_TIMEOUT_MIN));
    }
    Ok(timeout.unwrap_or(DEFAULT_TIMEOUT))
}

/// Reads a duration from an option, or else from a client property.
fn millis(options: &Options, option: Name, property: &str) -> Result<Option<Duration>, ToolError> {
    match options.number(option)? {
        Some(ms) => Ok(Some(Duration::from_millis(ms))),
        None => options.client()?.millis(property),
    }
}

/// Returns the addresses from `--bootstrap-server`, falling back to `bootstrap.servers` and then to the default.
fn addresses(options: &Options) -> Result<Vec<String>, ToolError> {
    let property = options.client()?.text("bootstrap.servers");
    let list = match options.value(BOOTSTRAP_SERVER).or(property) {
        Some(list) => list,
        None if options.style == Style::Native => DEFAULT_BOOTSTRAP,
        None => return Err(ToolError::Usage("Missing required argument \"[bootstrap-server]\"".to_owned())),
    };

    let mut addresses = Vec::new();
    for address in bootstrap_addresses(list) {
        let is_host_only = !address.contains(':') || address.ends_with(']');
        if is_host_only && options.style == Style::Native {
            addresses.push(format!("{address}:{DEFAULT_PORT}"));
        } else {
            addresses.push(address.to_owned());
        }
    }
    if !addresses.iter().any(|address| has_port(address)) {
        return Err(ToolError::Usage(format!(
            "{}: '{list}' is not HOST:PORT",
            options.style.pick("Invalid url in bootstrap.servers", "invalid broker address")
        )));
    }
    Ok(addresses)
}

fn has_port(address: &str) -> bool {
    address.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok())
}
