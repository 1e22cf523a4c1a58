//! `streamkeeper serve`: runs the broker.

mod container;
mod data_dir;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use serde::Serialize;

use super::listeners::listeners;
use super::notify::{log_if_unoptimized, notify_started};
use super::print;
use super::signals::{StopSignals, stdin_closed};
use super::topics::topics;
use super::users::users;
use crate::config::{
    Address, Config, ConfigError, DEV_SETTINGS, NewTopic, PROPERTIES_BYTES_MAX, Setting, parse_address,
    parse_properties, properties_text, read_bounded,
};
use crate::embed::{Chaos, ChaosIntensity, ChaosKind, ChaosState, Server, ServerBuilder, ServerFailed, StartError};
use crate::http::base_url;
use crate::platform::process::Parent;
use crate::platform::signals::is_hangup_ignored;
use crate::platform::system::raise_open_file_limit;
use crate::platform::{self, Os};
use crate::runtime::Durability;

/// How often to check whether the parent process has exited.
const PARENT_CHECK_INTERVAL: Duration = Duration::from_millis(500);

const ENV_HELP: &str = "Read settings from KAFKA_* environment variables, as Kafka's container images do: KAFKA_NUM_PARTITIONS sets \
 num.partitions. They override --dev. Listens on all interfaces unless a listener is configured";

/// Arguments of `serve`. Each option overrides the corresponding setting.
#[derive(Args, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "a command line has switches")]
pub(super) struct ServeArguments {
    /// The data directory, created if it does not exist [default: log.dirs, else ./data].
    #[arg(long, value_name = "DIR", conflicts_with = "ephemeral")]
    data_dir: Option<PathBuf>,
    /// Use a temporary data directory, without fsync, and delete it on exit. With --listen HOST:0 the broker also exits
    /// when its parent process does, unless it was started with nohup.
    #[arg(long)]
    ephemeral: bool,
    /// Exit when stdin is closed, and ignore Ctrl-C. If a parent process holds the other end of the pipe, the broker
    /// stops when that process exits or crashes.
    #[arg(long)]
    until_stdin_ends: bool,
    /// The address to listen on for clients. Replaces all configured listeners with a single one, which keeps the first
    /// listener's protocol and advertised address. Port 0 picks a free port [default: listeners, else 127.0.0.1:9092].
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_host_port)]
    pub(super) listen: Option<Address>,
    /// The address that the first listener advertises to clients [default: advertised.listeners, else the listen
    /// address].
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_host_port)]
    pub(super) advertised_listener: Option<Address>,
    /// The address for the web UI, /metrics, /healthz and /readyz. Port 0 picks a free port [default: http.listen, else
    /// 127.0.0.1:9464, or a free port with --ephemeral and --listen HOST:0].
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_host_port)]
    http: Option<Address>,
    /// Serve a Confluent-compatible schema registry on this address, such as 127.0.0.1:8081. Port 0 picks a free port
    /// [default: schema.registry.listen, else no registry].
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_host_port)]
    schema_registry: Option<Address>,
    /// Create a topic at startup if it does not exist. Examples: orders, orders:6 (six partitions),
    /// orders:6:cleanup.policy=compact,retention.ms=-1. Can be repeated.
    #[arg(long, value_name = "NAME[:PARTITIONS[:KEY=VALUE,...]]")]
    pub(super) topic: Vec<NewTopic>,
    /// Create the topics listed in a file, one per line in the format of --topic. Comments start with #.
    #[arg(long, value_name = "FILE")]
    pub(super) topics: Vec<PathBuf>,
    /// Create a SCRAM user at startup if it does not exist (see docs/security.md). Can be repeated. Other users of this
    /// host can read the command line, so prefer --users for real passwords.
    #[arg(long, value_name = "NAME:PASSWORD")]
    pub(super) user: Vec<String>,
    /// Create the users listed in a file, one per line in the format of --user. Lines that start with # are comments.
    #[arg(long, value_name = "FILE")]
    pub(super) users: Vec<PathBuf>,
    #[arg(long, help = dev_help())]
    dev: bool,
    /// Enable the test control API on the --http address: advance the clock, reset or crash the broker, inject faults
    /// (see docs/test-control.md).
    #[arg(long)]
    test_control: bool,
    /// Keep injecting the faults of a real cluster, to test an application. The seed fixes their schedule (see
    /// docs/chaos.md).
    #[arg(long, value_name = "SEED")]
    chaos: Option<u64>,
    /// How often --chaos injects faults: low, medium or high [default: medium].
    #[arg(long, value_name = "LEVEL", requires = "chaos")]
    chaos_intensity: Option<ChaosIntensity>,
    #[arg(long, value_name = "KIND,...", requires = "chaos", value_delimiter = ',', help = chaos_kinds_help())]
    chaos_kinds: Option<Vec<ChaosKind>>,
    /// A configuration file with Kafka's setting names.
    #[arg(long, value_name = "FILE.properties")]
    config: Option<PathBuf>,
    #[arg(long, help = ENV_HELP)]
    env: bool,
    /// Override a setting. Can be repeated. Precedence, highest first: --override, --env, --dev, --config.
    #[arg(long = "override", value_name = "KEY=VALUE", value_parser = parse_key_value)]
    overrides: Vec<(String, String)>,
}

pub(super) fn parse_host_port(text: &str) -> Result<Address, &'static str> {
    parse_address(text).ok_or("expected HOST:PORT")
}

pub(super) fn parse_key_value(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

/// The reason the broker failed to start or had to exit.
#[derive(Debug, thiserror::Error)]
pub(super) enum ServeError {
    #[error("cannot read {path}: {error}")]
    File { path: String, error: std::io::Error },
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Start(#[from] StartError),
    #[error("cannot start: {0}")]
    System(std::io::Error),
    #[error("{0}. The server has stopped. {outlook}; restart the server", outlook = .1.after_failure())]
    Failed(ServerFailed, Durability),
}

/// Runs the broker until it receives a stop signal or fails.
pub(super) fn run(arguments: ServeArguments) -> Result<(), ServeError> {
    super::small_memory::tune_allocator();
    let config = load_config(&arguments)?;
    raise_open_file_limit();
    let runtime = super::small_memory::runtime().map_err(ServeError::System)?;
    runtime.block_on(serve(arguments, config))
}

async fn serve(arguments: ServeArguments, config: Config) -> Result<(), ServeError> {
    let (parent, exits_with_parent) = (Parent::find(), is_for_test_run(&arguments));
    // Install the handlers first, so that a signal during a long startup is not lost.
    let mut signals = StopSignals::new().map_err(ServeError::System)?;
    if arguments.until_stdin_ends {
        signals.stdin = Some(stdin_closed().map_err(ServeError::System)?);
    }
    if arguments.dev && !arguments.ephemeral {
        tracing::warn!("--dev is not for production; see --help for the settings it changes");
    }
    if arguments.chaos.is_some() && !arguments.ephemeral {
        tracing::warn!("--chaos is not for production; it fails requests and crashes the broker on purpose");
    }
    let has_https = config.explicit_text("http.ssl.enable").is_some_and(|value| value.eq_ignore_ascii_case("true"));
    let durability = if arguments.ephemeral { Durability::Ephemeral } else { Durability::configured(&config) };
    let server = tokio::select! {
        started = builder(&arguments, config)?.start() => started?,
        () = signals.received() => return Ok(()),
    };
    log_if_unoptimized();
    print_ready_line(&server).map_err(ServeError::System)?;
    notify_started(arguments.env);
    if let Some(address) = server.http_address() {
        tracing::info!("the web UI is at {}/", base_url(address, has_https));
    }
    if let Some(url) = server.schema_registry_url() {
        tracing::info!("the schema registry is at {url}");
    }
    let failure = tokio::select! {
        error = server.failed() => Some(error),
        () = signals.received() => None,
        () = parent_exited(parent), if exits_with_parent => None,
    };
    if failure.is_none() {
        tracing::info!("stopping");
    }
    let chaos = server.chaos().report();
    if chaos.state != ChaosState::Off {
        tracing::info!("{chaos}");
    }
    let stop_result = server.stop().await;
    match (failure, stop_result) {
        (Some(failure), _) | (None, Err(failure)) => Err(ServeError::Failed(failure, durability)),
        (None, Ok(())) => Ok(()),
    }
}

/// Configures the broker from the command line, falling back to the settings.
fn builder(arguments: &ServeArguments, config: Config) -> Result<ServerBuilder, ServeError> {
    let http = match &arguments.http {
        Some(address) => address.to_string(),
        // Several test brokers may run at once, so avoid the fixed default port.
        None if is_for_test_run(arguments) && config.explicit_text("http.listen").is_none() => "127.0.0.1:0".to_owned(),
        None => config.http_listen.clone(),
    };
    let data_dir = arguments.data_dir.clone().or_else(|| config.data_dir().map(PathBuf::from));

    let mut builder = Server::builder().listeners(listeners(arguments, &config)?);
    for (name, password) in users(arguments, &config)? {
        builder = builder.user(name, password);
    }
    if !http.is_empty() {
        builder = builder.http(http);
    }
    if let Some(address) = &arguments.schema_registry {
        builder = builder.schema_registry(address.to_string());
    }
    if !arguments.ephemeral {
        builder = builder.data_dir(data_dir.unwrap_or_else(|| PathBuf::from("./data")));
    }
    for topic in topics(arguments, &config)? {
        builder = builder.topic(topic);
    }
    if arguments.test_control {
        builder = builder.test_control();
    }
    if let Some(seed) = arguments.chaos {
        let kinds = arguments.chaos_kinds.as_deref().unwrap_or(ChaosKind::ALL).iter().copied();
        builder = builder.chaos(Chaos::new(seed).intensity(arguments.chaos_intensity.unwrap_or_default()).kinds(kinds));
    }
    Ok(builder.config(config))
}

fn chaos_kinds_help() -> String {
    let kinds: Vec<&str> = ChaosKind::ALL.iter().map(|kind| kind.name()).collect();
    format!("The kinds of faults that --chaos injects: {} [default: all]", kinds.join(", "))
}

/// Whether this broker belongs to a single test run: it is ephemeral and `--listen` has port 0.
fn is_for_test_run(arguments: &ServeArguments) -> bool {
    arguments.ephemeral && arguments.listen.as_ref().is_some_and(|address| address.port == 0)
}

/// Completes when the parent process has exited. Never completes under `nohup`.
async fn parent_exited(parent: Parent) {
    if is_hangup_ignored() == Some(true) {
        return std::future::pending().await;
    }
    while !parent.has_exited() {
        tokio::time::sleep(PARENT_CHECK_INTERVAL).await;
    }
    let advice = if Os::CURRENT == Os::Windows { "on a fixed port" } else { "with nohup" };
    tracing::info!(
        "the parent process exited, so this --ephemeral server is stopping; start it {advice} to keep it running"
    );
}

#[derive(Serialize)]
struct ReadyLine<'a> {
    ready: bool,
    bootstrap: &'a str,
    /// The advertised address of each listener, if there is more than one.
    #[serde(skip_serializing_if = "Option::is_none")]
    listeners: Option<&'a [String]>,
    http: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_registry: Option<String>,
    pid: u32,
    data_dir: PathBuf,
    ready_ms: u64,
    loaded: LoadedCounts,
}

#[derive(Serialize)]
struct LoadedCounts {
    groups: usize,
    records: usize,
}

/// Prints one line of JSON to stdout to announce that the broker is ready. Scripts wait for this line.
fn print_ready_line(server: &Server) -> std::io::Result<()> {
    let http = server.http_address().map(|address| address.to_string()).unwrap_or_default();
    let loaded = server.loaded();
    let data_dir = server.data_dir();
    let line = ReadyLine {
        ready: true,
        bootstrap: server.bootstrap(),
        listeners: Some(server.bootstraps()).filter(|addresses| addresses.len() > 1),
        http: &http,
        schema_registry: server.schema_registry_address().map(|address| address.to_string()),
        pid: std::process::id(),
        data_dir: platform::fs::canonicalize(&data_dir).unwrap_or(data_dir),
        ready_ms: u64::try_from(server.ready_after().as_millis()).unwrap_or(u64::MAX),
        loaded: LoadedCounts { groups: loaded.groups, records: loaded.records },
    };
    print(serde_json::to_string(&line)? + "\n")
}

/// Reads the settings in a `.properties` file, if a path is given.
pub(super) fn read_settings(path: Option<&Path>) -> Result<Vec<Setting>, ServeError> {
    let Some(path) = path else { return Ok(Vec::new()) };
    let bytes = read_bounded(path, PROPERTIES_BYTES_MAX)
        .map_err(|error| ServeError::File { path: path.display().to_string(), error })?;
    Ok(parse_properties(&path.display().to_string(), &properties_text(&bytes))?)
}

/// Merges the settings of the file, `--dev`, `--env` and `--override`. Later sources override earlier ones.
fn load_config(arguments: &ServeArguments) -> Result<Config, ServeError> {
    let mut settings = read_settings(arguments.config.as_deref())?;
    if arguments.dev {
        settings.extend(DEV_SETTINGS.iter().map(|(key, value)| Setting {
            key: (*key).to_owned(),
            value: (*value).to_owned(),
            place: "--dev".to_owned(),
        }));
    }
    if arguments.env {
        container::add_settings(&mut settings, &arguments.overrides, arguments.listen.as_ref())?;
    }
    let (config, warnings) = Config::from_sources(&settings, &arguments.overrides)?;
    data_dir::check(arguments, &config, &settings)?;
    for warning in warnings {
        tracing::warn!("{warning}");
    }
    let ignored_keys = config.without_effect();
    if !ignored_keys.is_empty() {
        tracing::info!("these settings are accepted but have no effect: {}", ignored_keys.join(", "));
    }
    Ok(config)
}

fn dev_help() -> String {
    let settings: Vec<String> = DEV_SETTINGS.iter().map(|(key, value)| format!("{key}={value}")).collect();
    format!(
        "Tune for development and tests, so that members get their assignment immediately and topics may request any \
         replication factor. Sets {}",
        settings.join(", ")
    )
}
