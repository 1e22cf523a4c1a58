//! `streamkeeper serve`: runs the broker.

mod arguments;
mod container;
mod data_dir;
mod error;
mod images;
mod listeners;
mod topics;
mod users;

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Serialize;

pub(super) use self::arguments::{ServeArguments, parse_host_port, parse_key_value};
use streamkeeper_base::config::{Config, ConfigError, DEV_PLACE, DEV_SETTINGS, Setting, Warning, read_properties};
use streamkeeper_broker::{ListenerSecurity, check_client_auth_applies};
use streamkeeper_embed::{Chaos, ChaosKind, ChaosState, Server, ServerBuilder};
use streamkeeper_http::base_url;
use streamkeeper_node::Durability;
use streamkeeper_platform::Os;
use streamkeeper_platform::process::Parent;
use streamkeeper_platform::signals::is_hangup_ignored;
use streamkeeper_platform::system::raise_open_file_limit;
use streamkeeper_storage::store::DataDir;
use streamkeeper_tools::stop_signals::{StopSignals, stdin_closed};

use self::error::ServeError;
use self::listeners::listeners;
use self::topics::topics;
use self::users::users;
use super::notify::{log_if_unoptimized, notify_started, print_status};

/// How often to check whether the parent process has exited.
const PARENT_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Runs the broker until it receives a stop signal or fails.
pub(super) fn run(arguments: ServeArguments) -> Result<(), ServeError> {
    super::small_memory::tune_allocator();
    super::logging::start_queue().map_err(ServeError::System)?;
    let config = load_config(&arguments)?;
    raise_open_file_limit();
    let runtime = super::small_memory::runtime().map_err(ServeError::System)?;
    runtime.block_on(serve(arguments, config))
}

async fn serve(arguments: ServeArguments, config: Config) -> Result<(), ServeError> {
    let parent = Parent::find();
    let exits_with_parent = is_for_test_run(&arguments);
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
    if durability == Durability::Relaxed {
        tracing::warn!("durability=relaxed: a power loss can lose acknowledged writes");
    }
    let builder = builder(&arguments, config)?;
    let server = tokio::select! {
        started = builder.start() => started?,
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

    let mut builder = Server::builder().listeners(listeners(arguments, &config)?);
    for (name, password) in users(arguments)? {
        builder = builder.user(name, password);
    }
    if !http.is_empty() {
        builder = builder.http(http);
    }
    if let Some(address) = &arguments.schema_registry {
        builder = builder.schema_registry(address.to_string());
    }
    if let Some(dir) = data_dir(arguments, &config) {
        builder = builder.data_dir(dir);
    }
    for topic in topics(arguments)? {
        builder = builder.topic(topic);
    }
    if arguments.test_control {
        builder = builder.test_control();
    }
    if let Some(bootstrap) = &arguments.external_kafka {
        builder = builder.external_kafka(bootstrap.clone(), own_broker_option(arguments));
    }
    if let Some(seed) = arguments.chaos {
        let kinds = arguments.chaos_kinds.as_deref().unwrap_or(ChaosKind::ALL).iter().copied();
        builder = builder.chaos(Chaos::new(seed).intensity(arguments.chaos_intensity.unwrap_or_default()).kinds(kinds));
    }
    Ok(builder.config(config))
}

/// Returns `None` for an ephemeral broker.
fn data_dir(arguments: &ServeArguments, config: &Config) -> Option<PathBuf> {
    let configured = || config.data_dir().unwrap_or("./data").into();
    (!arguments.ephemeral).then(|| arguments.data_dir.clone().unwrap_or_else(configured))
}

/// Describes the first option that an external Kafka cannot follow.
fn own_broker_option(arguments: &ServeArguments) -> Option<String> {
    let is_local =
        |key: &str| key == "num.partitions" || key.starts_with("http.") || key.starts_with("schema.registry.");
    if let Some((key, _)) = arguments.overrides.iter().find(|(key, _)| !is_local(key)) {
        return Some(format!("the broker setting {key}"));
    }
    let fixed_address = arguments.listen.as_ref().filter(|address| address.port != 0 || address.host != "127.0.0.1")?;
    Some(format!("a broker that listens on {fixed_address}"))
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
        listeners: if server.bootstraps().len() > 1 { Some(server.bootstraps()) } else { None },
        http: &http,
        schema_registry: server.schema_registry_address().map(|address| address.to_string()),
        pid: std::process::id(),
        data_dir: streamkeeper_platform::fs::canonicalize(&data_dir).unwrap_or(data_dir),
        ready_ms: u64::try_from(server.ready_after().as_millis()).unwrap_or(u64::MAX),
        loaded: LoadedCounts { groups: loaded.groups, records: loaded.records },
    };
    print_status(serde_json::to_string(&line)?)
}

/// Reads the settings in a `.properties` file, if a path is given.
pub(super) fn read_settings(path: Option<&Path>) -> Result<Vec<Setting>, ServeError> {
    Ok(path.map(read_properties).transpose()?.unwrap_or_default())
}

/// Merges the settings of the file, `--dev`, `--env` and `--override`. Later sources override earlier ones.
fn load_config(arguments: &ServeArguments) -> Result<Config, ServeError> {
    let mut settings = read_settings(arguments.config.as_deref())?;
    if arguments.dev {
        settings.extend(DEV_SETTINGS.iter().map(|(key, value)| Setting {
            key: (*key).to_owned(),
            value: (*value).to_owned(),
            place: DEV_PLACE.to_owned(),
        }));
    }
    let mut errors = Vec::new();
    if arguments.env {
        errors.extend(container::add_settings(&mut settings, &arguments.overrides, arguments.listen.as_ref()).err());
    }

    let (config, warnings, invalid) = Config::read_sources(&settings, &arguments.overrides);
    errors.extend(invalid);
    errors.extend(config.misplaced_listener_settings().0);
    errors.extend(data_dir::check(arguments, &config, &settings).err());
    if !errors.is_empty() {
        for error in later_errors(arguments, &config) {
            if errors.iter().all(|known| known.message != error.message) {
                errors.push(error);
            }
        }
    }
    report(warnings, errors)?;
    let ignored_keys = config.without_effect();
    if !ignored_keys.is_empty() {
        tracing::info!("these settings are accepted but have no effect: {}", ignored_keys.join(", "));
    }
    Ok(config)
}

/// The errors in the options and the listeners' security that the startup would find once the settings are valid.
fn later_errors(arguments: &ServeArguments, config: &Config) -> Vec<ConfigError> {
    let option_errors = [users(arguments).err(), topics(arguments).err()].into_iter().flatten();
    let mut errors: Vec<_> = option_errors.map(|error| ConfigError::new("", error.to_string())).collect();
    let listeners = match listeners(arguments, config) {
        Ok(listeners) => listeners,
        Err(error) => return [errors, vec![error]].concat(),
    };
    let names: Vec<&str> = listeners.iter().map(|listener| listener.name.as_str()).collect();
    let may_have_stored = data_dir(arguments, config).is_some_and(|dir| DataDir::exists(&dir));
    let load = if may_have_stored { ListenerSecurity::new } else { ListenerSecurity::without_stored };
    errors.extend(names.iter().filter_map(|name| load(config, name).err()));
    errors.extend(check_client_auth_applies(config, &names).err());
    errors
}

/// Prints all errors but the last, which it returns for the command to fail with. Without errors, logs the warnings.
pub(super) fn report(warnings: Vec<Warning>, mut errors: Vec<ConfigError>) -> Result<(), ConfigError> {
    if let Some(last) = errors.pop() {
        for error in errors {
            super::fail(&error);
        }
        return Err(last);
    }
    for warning in warnings {
        tracing::warn!("{warning}");
    }
    Ok(())
}
