//! The steps that all commands share: parsing options, connecting to the cluster and printing the output.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Duration;

use super::client_properties::{ClientKind, ClientProperties, from_file, from_option};
use super::options::Options;
use super::output::{self, Format, Output};
use super::spec::CommandSpec;
use super::{Tool, ToolError};
use crate::client::Security;
use crate::client::admin::{Admin, AdminError, AdminOptions, bootstrap_addresses};
use crate::runtime::Clock;

/// Kafka's default for `--timeout`.
const TIMEOUT_MS: u64 = 30_000;
/// The port for an address that has none, as in kcat and rpk.
const DEFAULT_PORT: u16 = 9092;
/// The Kafka release that these tools are compatible with.
const KAFKA_VERSION: &str = "4.4.0";

/// A running command with its connection to the cluster. `T` holds the command-specific state.
pub(super) struct Session<T = Tool> {
    pub(super) tool: T,
    pub(super) options: Options,
    pub(super) admin: Admin,
    pub(super) output: Output,
    pub(super) clock: Clock,
}

/// Runs a command: parses its arguments, connects to the cluster and prints its output.
#[derive(Clone, Copy)]
pub(super) struct Runner {
    /// The default `client.id`.
    pub(super) name: &'static str,
    pub(super) spec: &'static CommandSpec,
    /// The address to use if none is given.
    pub(super) bootstrap: Option<&'static str>,
    /// The name of the option that sets the timeout of each operation.
    pub(super) timeout_option: &'static str,
    /// Interprets the positional arguments.
    pub(super) positional: fn(&mut Options) -> Result<(), ToolError>,
}

/// Rejects all positional arguments. If they were allowed, `--delete --group a b` would delete `a` and silently ignore
/// `b`.
pub(super) fn no_positional(options: &mut Options) -> Result<(), ToolError> {
    match options.positional.first() {
        Some(argument) => Err(ToolError::Usage(format!("Unexpected argument '{argument}'"))),
        None => Ok(()),
    }
}

/// Treats the positional arguments as values of `--topic`.
#[allow(clippy::unnecessary_wraps, reason = "the signature must match `Runner::positional`")]
pub(super) fn positional_topics(options: &mut Options) -> Result<(), ToolError> {
    let topics = std::mem::take(&mut options.positional);
    if !topics.is_empty() {
        options.add("topic", topics);
    }
    Ok(())
}

/// Treats one positional argument as the value of the option `name`.
pub(super) fn single_positional(options: &mut Options, name: &'static str) -> Result<(), ToolError> {
    if !options.positional.is_empty() && !options.has(name) {
        let value = options.positional.remove(0);
        options.add(name, [value]);
    }
    no_positional(options)
}

impl Runner {
    /// Parses the options, calls `execute` and prints its output. `execute` returns an error for invalid usage.
    pub(super) fn run(
        self,
        arguments: &[String],
        execute: impl FnOnce(Options, Output) -> Result<Output, ToolError>,
    ) -> ExitCode {
        match Options::parse(self.spec, arguments).and_then(|options| self.dispatch(options, execute)) {
            Ok(output) => output.finish(),
            Err(error) => {
                let mut output = Output::new(Format::Text, !self.is_native());
                match error {
                    ToolError::Usage(message) => {
                        output.stderr_error(message);
                        output.stderr_error("For more information, try '--help'.");
                    }
                    ToolError::Failed(message) => output.stderr_error(format_args!("Error: {message}")),
                }
                output.finish()
            }
        }
    }

    fn dispatch(
        self,
        mut options: Options,
        execute: impl FnOnce(Options, Output) -> Result<Output, ToolError>,
    ) -> Result<Output, ToolError> {
        let mut output = Output::new(output_format(&options)?, !self.is_native());
        if options.has("help") {
            output.data(&self.spec.to_string());
            return Ok(output);
        }
        if options.has("version") {
            output.data(&format!("{KAFKA_VERSION} (streamkeeper {})\n", env!("CARGO_PKG_VERSION")));
            return Ok(output);
        }
        (self.positional)(&mut options)?;
        execute(options, output)
    }

    /// Connects to the cluster and calls `execute`. Returns the buffered output together with any connection or
    /// execution failure.
    ///
    /// # Errors
    /// Only [`ToolError::Usage`] is returned as the outer error.
    pub(super) fn with_admin<T>(
        self,
        tool: T,
        options: Options,
        output: Output,
        execute: impl AsyncFnOnce(&mut Session<T>) -> Result<(), ToolError>,
    ) -> Result<(Output, Result<(), String>), ToolError> {
        self.with_client(ClientKind::Admin, tool, options, output, execute)
    }

    /// Like [`Runner::with_admin`], but applies the properties of the given kind of client.
    pub(super) fn with_client<T>(
        self,
        kind: ClientKind,
        tool: T,
        options: Options,
        output: Output,
        execute: impl AsyncFnOnce(&mut Session<T>) -> Result<(), ToolError>,
    ) -> Result<(Output, Result<(), String>), ToolError> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let (output, result) = match (self.connection_config(kind, &options), runtime) {
            (Ok(config), Ok(runtime)) => runtime.block_on(async {
                match config.connect().await {
                    Ok(admin) => {
                        let mut session = Session { tool, options, admin, output, clock: Clock::system() };
                        let outcome = execute(&mut session).await;
                        (session.output, outcome)
                    }
                    Err(error) => (output, Err(error.into())),
                }
            }),
            (Err(error), _) => (output, Err(error)),
            (_, Err(error)) => (output, Err(ToolError::Failed(error.to_string()))),
        };
        match result {
            Ok(()) => Ok((output, Ok(()))),
            Err(ToolError::Failed(message)) => Ok((output, Err(message))),
            Err(usage) => Err(usage),
        }
    }
}

fn output_format(options: &Options) -> Result<Format, ToolError> {
    if options.has("export") || options.has("export-offsets") {
        return Ok(Format::Csv);
    }
    match options.value("output") {
        None | Some("text") => Ok(Format::Text),
        Some("json") => Ok(Format::Json),
        Some(other) => Err(ToolError::Usage(format!("Invalid output format '{other}'. Valid formats are: text, json"))),
    }
}

/// Reads the properties file named by `file_option`, then the `name=value` arguments of `property_options`. The last
/// value of a key wins.
pub(super) fn properties(
    options: &Options,
    file_option: &str,
    property_options: &[&'static str],
) -> Result<BTreeMap<String, String>, ToolError> {
    let mut settings = from_file(options, file_option)?;
    for name in property_options {
        settings.extend(from_option(options, name)?);
    }
    Ok(settings.into_iter().map(|setting| (setting.key, setting.value)).collect())
}

/// The settings for connecting to the cluster.
struct ConnectionConfig {
    bootstrap: Vec<String>,
    options: AdminOptions,
    security: Security,
}

impl ConnectionConfig {
    async fn connect(self) -> Result<Admin, AdminError> {
        let timeout = self.options.timeout;
        let on_retry = |error: &AdminError| output::eprint_now(format_args!("{error}; retrying for {timeout:?}"));
        Admin::connect_reporting(&self.bootstrap, self.options, self.security, on_retry).await
    }
}

impl Runner {
    /// Connects to an additional cluster.
    pub(super) async fn connect(self, options: &Options) -> Result<Admin, ToolError> {
        Ok(self.connection_config(ClientKind::Admin, options)?.connect().await?)
    }

    /// Whether this is a native `streamkeeper` command. Only native commands have a default address.
    fn is_native(self) -> bool {
        self.bootstrap.is_some()
    }

    /// Builds the connection settings from options and client properties, and warns about properties that have no
    /// effect.
    fn connection_config(self, kind: ClientKind, options: &Options) -> Result<ConnectionConfig, ToolError> {
        let client = options.client()?;
        let bootstrap = self.addresses(options, client)?;
        let millis = |option, key| match options.number(option)? {
            Some(ms) => Ok(Some(Duration::from_millis(ms))),
            None => client.millis(key),
        };
        let mut timeout = millis(self.timeout_option, "default.api.timeout.ms")?;
        if kind == ClientKind::Producer && !options.has(self.timeout_option) {
            timeout = client.millis("delivery.timeout.ms")?.or(client.millis("max.block.ms")?).or(timeout);
        }
        let defaults = AdminOptions::default();
        let admin = AdminOptions {
            client_id: client.text("client.id").unwrap_or(self.name).to_owned(),
            timeout: timeout.unwrap_or(Duration::from_millis(TIMEOUT_MS)),
            request_timeout: millis("request-timeout-ms", "request.timeout.ms")?.unwrap_or(defaults.request_timeout),
            retry_backoff: millis("retry-backoff-ms", "retry.backoff.ms")?.unwrap_or(defaults.retry_backoff),
            retry_backoff_max: client.millis("retry.backoff.max.ms")?.unwrap_or(defaults.retry_backoff_max),
            ..defaults
        };
        client.check(kind)?.iter().for_each(output::eprint_now);
        Ok(ConnectionConfig { bootstrap, options: admin, security: client.security()? })
    }

    /// Returns the addresses from `--bootstrap-server`, falling back to `bootstrap.servers` and then to the default.
    fn addresses(self, options: &Options, client: &ClientProperties) -> Result<Vec<String>, ToolError> {
        let Some(list) = options.value("bootstrap-server").or(client.text("bootstrap.servers")).or(self.bootstrap)
        else {
            return Err(ToolError::Usage("Missing required argument \"[bootstrap-server]\"".to_owned()));
        };
        let with_port = |address: &str| {
            let is_host = !address.contains(':') || address.ends_with(']');
            if is_host && self.is_native() { format!("{address}:{DEFAULT_PORT}") } else { address.to_owned() }
        };
        let has_port = |address: &String| address.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
        let addresses: Vec<String> = bootstrap_addresses(list).map(with_port).collect();
        if !addresses.iter().any(has_port) {
            return Err(ToolError::Usage(format!("Invalid url in bootstrap.servers: '{list}' is not HOST:PORT")));
        }
        Ok(addresses)
    }
}
