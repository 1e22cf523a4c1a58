//! `streamkeeper gateway`: runs a proxy that coordinates streams groups in front of another Kafka cluster.

use clap::Args;
use serde_json::json;
use std::collections::BTreeSet;
use std::error::Error;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Once};
use std::time::Duration;
use streamkeeper_base::config::{Address, Config, Setting, parse_address};
use streamkeeper_base::types::{CollectMap, random_seed};
use streamkeeper_broker::ServerState;
use streamkeeper_client::Security;
use streamkeeper_console::HttpContext;
use streamkeeper_console::ui::WebUi;
use streamkeeper_gateway::{self, Options, Role, SystemHost, watchdog};
use streamkeeper_http::HttpAuth;
use streamkeeper_http::access::{AccessRule, Deployment};
use streamkeeper_platform::clock::Clock;
use streamkeeper_platform::system::raise_open_file_limit;
use streamkeeper_state::coordinator::Assignors;
use streamkeeper_tools::stop_signals::StopSignals;
use tokio::process::Command;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::serve::{parse_host_port, parse_key_value, read_settings};

const NAME_CHARS_MAX: usize = 200;
const WATCHDOG_TIMEOUT_MS: std::ops::RangeInclusive<u64> = 500..=3_600_000;

/// Arguments of `gateway`.
#[derive(Args, Debug)]
pub(super) struct GatewayArguments {
    /// The gateway's name. Gateways with the same name share their groups: one is active and the others are on standby.
    /// In the upstream cluster they use the topic NAME-journal, the transactional id NAME-journal and the group
    /// NAME-gateway.
    #[arg(long, value_parser = parse_name)]
    name: String,
    /// Bootstrap servers of the upstream cluster.
    #[arg(long, required = true, value_name = "HOST:PORT,...", value_delimiter = ',', value_parser = parse_broker)]
    upstream: Vec<String>,
    /// Client properties for the gateway's own connections to the cluster: security.protocol, ssl.* and sasl.*, as for
    /// a Java client. Applications authenticate with their own credentials.
    #[arg(long, value_name = "FILE")]
    upstream_config: Option<PathBuf>,
    /// The bootstrap address for applications. Broker N is proxied on PORT + 1 + N. With port 0, the bootstrap address
    /// and each broker get a free port.
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:19092", value_parser = parse_host_port)]
    listen: Address,
    /// The host name or IP address advertised to applications [default: the host of --listen, or this host's name].
    #[arg(long, value_name = "HOST", value_parser = parse_host)]
    advertised_host: Option<String>,
    /// Proxy the broker with this id on a different port. Can be repeated.
    #[arg(long, value_name = "ID=PORT", value_parser = parse_broker_port)]
    broker_port: Vec<(i32, u16)>,
    /// Use TLS for application connections, configured by the ssl.* settings in --config.
    #[arg(long)]
    tls: bool,
    /// The address for the web UI, /metrics, /healthz and /readyz. Port 0 picks a free port [default: http.listen, else
    /// 127.0.0.1:9464].
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_host_port)]
    http: Option<Address>,
    /// A configuration file, as for serve. Only these settings take effect: group.streams.*, http.*, ssl.*, max.groups,
    /// max.connections, queued.max.requests, socket.listen.backlog.size, socket.request.max.bytes, metrics.max.series,
    /// group.disconnect.detection.enable and offsets.retention.check.interval.ms.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Override a setting from the configuration file. Can be repeated.
    #[arg(long = "override", value_name = "KEY=VALUE", value_parser = parse_key_value)]
    overrides: Vec<(String, String)>,
    /// Kill the gateway if it hangs for this long, so that clients fail over to another one. 0 disables the watchdog.
    #[arg(long, value_name = "DURATION", default_value = "4s", value_parser = parse_watchdog_timeout)]
    watchdog_timeout_ms: Duration,
    /// Run as the watchdog of the parent process.
    #[arg(long, hide = true)]
    run_watchdog: bool,
}

fn parse_watchdog_timeout(text: &str) -> Result<Duration, String> {
    let (min, max) = WATCHDOG_TIMEOUT_MS.into_inner();
    match u64::try_from(super::values::parse_timeout(text)?.as_millis()) {
        Ok(ms) if ms == 0 || WATCHDOG_TIMEOUT_MS.contains(&ms) => Ok(Duration::from_millis(ms)),
        _ => Err(format!("expected {min} to {max} milliseconds, or 0 for no watchdog")),
    }
}

fn parse_name(text: &str) -> Result<String, String> {
    let has_legal_chars = text.chars().all(|char| char.is_ascii_alphanumeric() || "._-".contains(char));
    if !has_legal_chars || !(1..=NAME_CHARS_MAX).contains(&text.len()) {
        return Err(format!("expected 1 to {NAME_CHARS_MAX} characters from a-z, A-Z, 0-9, '.', '_' and '-'"));
    }
    Ok(text.to_owned())
}

/// Parses an entry of `bootstrap.servers`, which may have surrounding spaces and a protocol prefix.
fn parse_broker(text: &str) -> Result<String, &'static str> {
    let without_protocol = text.split_once("://").map_or(text, |(_, rest)| rest);
    Ok(parse_host_port(without_protocol.trim())?.to_string())
}

fn parse_host(text: &str) -> Result<String, &'static str> {
    let bare = text.trim_start_matches('[').trim_end_matches(']');
    let is_host_only = !bare.contains([':', '/', ' ', ',']) || bare.parse::<std::net::IpAddr>().is_ok();
    let is_specific = !Address { host: bare.to_owned(), port: 0 }.is_everywhere();
    if !is_host_only || !is_specific {
        return Err("expected the name or IP address of one host, without a port");
    }
    Ok(bare.to_owned())
}

fn parse_broker_port(text: &str) -> Result<(i32, u16), &'static str> {
    const EXPECTED: &str = "expected ID=PORT, such as 1001=19093";

    let (id, port) = text.split_once('=').ok_or(EXPECTED)?;
    match (id.trim().parse(), port.trim().parse()) {
        (Ok(id @ 0..), Ok(port @ 1..)) => Ok((id, port)),
        _ => Err(EXPECTED),
    }
}

fn check_broker_ports(arguments: &GatewayArguments) -> Result<(), String> {
    let mut ids = BTreeSet::new();
    let mut ports = BTreeSet::from([arguments.listen.port]);
    for &(id, port) in &arguments.broker_port {
        let is_new_id = ids.insert(id);
        let is_new_port = ports.insert(port);
        if !is_new_id || !is_new_port {
            return Err(format!("--broker-port {id}={port}: duplicate broker id or port"));
        }
    }
    Ok(())
}

/// Runs the gateway, active or on standby, until it receives a stop signal.
pub(super) fn run(arguments: GatewayArguments) -> Result<(), Box<dyn Error>> {
    super::logging::start_queue()?;
    if arguments.run_watchdog {
        return watchdog::run().map_err(|error| format!("the gateway's watchdog failed: {error}").into());
    }
    check_broker_ports(&arguments)?;

    let settings = read_settings(arguments.config.as_deref())?;
    let mut overrides = arguments.overrides.clone();
    let (config, ..) = Config::read_sources(&settings, &overrides);
    if config.has_authorizer() || config.has_secured_listener() {
        return Err(
            "a gateway has no listeners or authorizer of its own: use --listen and --tls, and the cluster's ACLs"
                .into(),
        );
    }
    if config.schema_registry_listen.as_ref().is_some_and(|address| !address.is_empty()) {
        return Err("a gateway has no schema registry: remove schema.registry.listen".into());
    }

    // Parse the settings again, only to check them. With `--tls`, declare a TLS listener first, so that the `ssl.*`
    // settings are not reported as unused.
    if arguments.tls {
        overrides.push(("listeners".to_owned(), format!("SSL://{}", arguments.listen)));
    }
    let (with_listener, warnings, mut errors) = Config::read_sources(&settings, &overrides);
    let (rejected, ignored) = with_listener.misplaced_listener_settings();
    errors.extend(rejected);
    super::serve::report(warnings, errors)?;
    for setting in ignored {
        tracing::warn!("ignoring {setting}");
    }
    if config.memory_budget_bytes.is_some() || config.queued_max_request_bytes > 0 {
        tracing::warn!(
            "memory.budget.bytes and queued.max.request.bytes have no effect on a gateway, which does not \
             buffer records"
        );
    }
    Assignors::default().check(&config)?;
    raise_open_file_limit();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(serve(arguments, config))
}

async fn serve(arguments: GatewayArguments, config: Config) -> Result<(), Box<dyn Error>> {
    let mut signals = StopSignals::new()?;
    let stop = CancellationToken::new();
    let upstream_settings = read_settings(arguments.upstream_config.as_deref())?;
    let (own_security, proxy_security) = security_settings(&upstream_settings)?;
    let has_upstream_credentials = has_credentials(&upstream_settings, &own_security);
    let instructions = watchdog::Instructions {
        gateway_pid: std::process::id(),
        timeout: arguments.watchdog_timeout_ms,
        name: arguments.name.clone(),
        instance: random_seed(),
        upstream: arguments.upstream.clone(),
        upstream_settings: upstream_settings.into_iter().map(|setting| (setting.key, setting.value)).collect(),
    };
    let system_host = Arc::new(if arguments.tls { SystemHost::with_tls(&config)? } else { SystemHost::default() });
    let advertised_host = match arguments.advertised_host {
        Some(host) => host,
        None if arguments.listen.is_everywhere() => streamkeeper_base::host::host_name(),
        None => arguments.listen.host.clone(),
    };
    let is_secured = has_upstream_credentials || system_host.requires_certificate();
    let (state_sender, state_receiver) = watch::channel(ServerState::Loading);
    let http = match arguments.http.or_else(|| parse_address(&config.http_listen)) {
        Some(address) => {
            let deployment = Deployment {
                addresses: vec![address.to_string(), advertised_host.clone()],
                is_kafka_secured: Arc::new(move || is_secured),
                has_test_control: false,
            };
            serve_http(&address, &deployment, &config, state_receiver, &stop).await?.to_string()
        }
        None => String::new(),
    };
    let options = Options {
        name: arguments.name,
        instance: instructions.instance,
        upstream: arguments.upstream,
        own_security,
        proxy_security,
        listen: arguments.listen,
        advertised_host,
        broker_ports: arguments.broker_port.into_iter().collect_map(),
        config,
        clock: Clock::system(),
        seed: random_seed(),
        host: system_host.clone(),
        state: state_sender,
        on_role_change: Box::new(move |role| report_role(&role, &http)),
    };

    tokio::spawn(async move { system_host.reload_certificates().await });
    let gateway = streamkeeper_gateway::run(options, stop.clone());
    let gateway_task = tokio::spawn(async move {
        match watchdog_command(&instructions) {
            Some(command) => watchdog::supervise(command, &instructions, gateway).await,
            None => gateway.await,
        }
    });
    tokio::spawn(async move {
        signals.received().await;
        tracing::info!("stopping");
        stop.cancel();
    });
    let outcome = gateway_task.await?;
    Ok(outcome?)
}

/// Returns the command that starts the watchdog, or `None` if the watchdog is disabled.
fn watchdog_command(instructions: &watchdog::Instructions) -> Option<Command> {
    if instructions.timeout.is_zero() {
        return None;
    }
    // Without /proc the executable's path is unknown, so fall back to `argv[0]`.
    let program = std::env::current_exe().unwrap_or_else(|_| std::env::args_os().next().unwrap_or_default().into());
    let mut command = Command::new(program);
    command.args(["gateway", "--run-watchdog"]).arg(format!("--name={}", instructions.name));
    command.arg(format!("--upstream={}", instructions.upstream.join(",")));
    Some(command)
}

/// Returns the security settings for the gateway's own connections and for proxied client connections. Proxied
/// connections omit the gateway's certificate, because it would give clients the gateway's permissions.
fn security_settings(settings: &[Setting]) -> Result<(Security, Security), String> {
    let entries = settings.iter().map(|setting| (&setting.key, &setting.value));
    let without_keystore = entries.clone().filter(|(key, _)| !key.starts_with("ssl.keystore."));
    let in_context = |error| format!("--upstream-config: {error}");
    let own = Security::from_settings(entries).map_err(in_context)?;
    let proxied = Security::from_settings(without_keystore).map_err(in_context)?;
    Ok((own, proxied))
}

/// Whether the gateway authenticates to the cluster. It then knows groups that an anonymous client may not see.
fn has_credentials(settings: &[Setting], security: &Security) -> bool {
    security.has_sasl() || settings.iter().any(|setting| setting.key.starts_with("ssl.keystore."))
}

async fn serve_http(
    address: &Address,
    deployment: &Deployment,
    config: &Config,
    state: watch::Receiver<ServerState>,
    stop: &CancellationToken,
) -> Result<SocketAddr, Box<dyn Error>> {
    let host = if address.host.is_empty() { "0.0.0.0" } else { &address.host };
    let listener = streamkeeper_broker::listen::listen(host, address.port).await;
    let listener = listener
        .map_err(|error| format!("cannot listen on {address} for HTTP: {error}; choose another address with --http"))?;
    let bound = listener.local_addr()?;
    let access = AccessRule::new(config, HttpAuth::new(config)?, bound, deployment, "metrics and groups");
    let control = Box::new(streamkeeper_testkit::control::ControlRoutes(None));
    HttpContext::new(state, Some(control), stop.clone(), WebUi::for_gateway(), access).spawn(listener);
    Ok(bound)
}

/// Prints one line of JSON to stdout when the role changes. Scripts wait for this line.
fn report_role(role: &Role, http: &str) {
    // The first role means that the startup has succeeded.
    static STARTED: Once = Once::new();
    STARTED.call_once(super::notify::log_if_unoptimized);
    let pid = std::process::id();
    let line = match role {
        Role::Standby => {
            tracing::info!("on standby, client ports are closed");
            json!({ "ready": false, "http": http, "pid": pid })
        }
        Role::Active { bootstrap, loaded } => {
            tracing::info!(version = env!("CARGO_PKG_VERSION"), %bootstrap, groups = loaded.groups, "active");
            let loaded = json!({ "groups": loaded.groups, "records": loaded.records });
            json!({ "ready": true, "bootstrap": bootstrap.to_string(), "http": http, "pid": pid, "loaded": loaded })
        }
    };
    // Keep serving even if stdout is redirected to a full disk.
    if let Err(error) = super::notify::print_status(line.to_string()) {
        tracing::warn!("{error}");
    }
}
