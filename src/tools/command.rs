//! The steps that all commands share: parsing options, connecting to the cluster and printing the output.

use std::process::ExitCode;

use futures_util::FutureExt;
use streamkeeper_base::clock::Clock;
use streamkeeper_client::admin::Admin;
use tokio::runtime::{Builder, Runtime};

use super::client_properties::ClientKind;
use super::options::Options;
use super::output::{Format, Output};
use super::spec::CommandSpec;
use super::style::Style;
use super::{GroupTool, ToolError, connection, native_tools, operands, rules};

/// The Kafka release that these tools are compatible with.
const KAFKA_VERSION: &str = "4.4.0";

/// A running command with its connection to the cluster. `T` holds the command-specific state.
pub(super) struct Session<T = GroupTool> {
    pub(super) tool: T,
    pub(super) options: Options,
    pub(super) admin: Admin,
    pub(super) output: Output,
    pub(super) clock: Clock,
}

/// A call of a tool, as its handler receives it.
#[derive(Clone, Copy)]
pub(super) struct Invocation<'a> {
    pub(super) style: Style,
    pub(super) spec: &'static CommandSpec,
    /// The arguments after the tool's name.
    pub(super) arguments: &'a [String],
}

/// A function that interprets the positional arguments.
pub(super) type Positional = fn(&mut Options) -> Result<(), ToolError>;

/// The body of a command. It is boxed so that the steps around it are compiled only once.
type Execute<'a> = Box<dyn FnOnce(Options, Output) -> Result<Output, ToolError> + 'a>;

/// Prints the message of a failed command. Each of Kafka's tools has its own prefix and stream for it.
type Report<'a> = &'a dyn Fn(&mut Output, String);

/// Runs a command: parses its arguments, connects to the cluster and prints its output.
#[derive(Clone, Copy)]
pub(super) struct Runner<'a> {
    invocation: Invocation<'a>,
    /// The default `client.id`.
    client_id: &'static str,
    positional: Positional,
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
pub(super) fn positional_topics(options: &mut Options) -> Result<(), ToolError> {
    operands::check_topics(options, false)?;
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

impl<'a> Runner<'a> {
    pub(super) fn new(invocation: Invocation<'a>, client_id: &'static str, positional: Positional) -> Self {
        Self { invocation, client_id, positional }
    }

    /// Parses the options, checks the spec's rules, calls `execute` and prints its output. `execute` returns an error
    /// for invalid usage.
    pub(super) fn run(self, execute: impl FnOnce(Options, Output) -> Result<Output, ToolError>) -> ExitCode {
        self.run_without_rules(Box::new(|options, output| {
            rules::check(self.invocation.spec.rules, &options)?;
            execute(options, output)
        }))
    }

    /// Parses the options, calls `execute` and prints its output. `execute` must check the spec's rules itself.
    pub(super) fn run_without_rules(self, execute: Execute<'_>) -> ExitCode {
        let style = self.invocation.style;
        match self.dispatch(execute) {
            Ok(output) => output.finish(),
            Err(error) => {
                let mut output = Output::new(Format::Text, style);
                match error {
                    ToolError::Usage(message) => {
                        output
                            .stderr_error("", style.pick(message.clone(), with_dashes(self.invocation.spec, message)));
                        output.warning("For more information, try '--help'.");
                    }
                    ToolError::Failed(failure) => output.stderr_error("Error: ", failure.text(style)),
                }
                output.finish()
            }
        }
    }

    fn dispatch(self, execute: Execute<'_>) -> Result<Output, ToolError> {
        let Invocation { style, spec, arguments } = self.invocation;
        let mut options = spec.parse(style, arguments).map_err(|error| self.subcommand_error().unwrap_or(error))?;
        let mut format = output_format(&options)?;
        // A command that has `--json` prints its records as they arrive, and not in one array.
        if format == Format::Json && spec.options().any(|option| option.name == "json") {
            options.add("json", []);
            format = Format::Text;
        }
        let mut output = Output::new(format, style);
        if options.has("help") {
            output.data(&spec.to_string());
            return Ok(output);
        }
        if options.has("version") {
            output.data(&format!("{KAFKA_VERSION} (streamkeeper {})\n", env!("CARGO_PKG_VERSION")));
            return Ok(output);
        }
        // The command's own error is more specific.
        let checked = style.pick(Ok(()), operands::check(spec, &options));
        (self.positional)(&mut options)?;
        checked?;
        execute(options, output)
    }

    /// Checks the words before an invalid option. If a subcommand is mistyped, its options are unknown too.
    fn subcommand_error(self) -> Option<ToolError> {
        let Invocation { style, spec, arguments } = self.invocation;
        let name = spec.command.strip_prefix("streamkeeper ")?;
        if native_tools(Some(name)).is_empty() {
            return None;
        }
        let mut options = (0..arguments.len()).rev().find_map(|end| spec.parse(style, arguments.get(..end)?).ok())?;
        (self.positional)(&mut options).err()
    }

    /// Connects to the cluster and calls `execute`. Passes any connection or execution failure to `report`.
    ///
    /// # Errors
    /// Returns only [`ToolError::Usage`].
    pub(super) fn with_admin<T>(
        self,
        tool: T,
        options: Options,
        output: Output,
        report: Report<'_>,
        execute: impl AsyncFnOnce(&mut Session<T>) -> Result<(), ToolError>,
    ) -> Result<Output, ToolError> {
        self.with_client(ClientKind::Admin, tool, options, output, report, execute)
    }

    /// Like [`Runner::with_admin`], but connects with the properties of the given kind of client.
    pub(super) fn with_client<T>(
        self,
        kind: ClientKind,
        tool: T,
        options: Options,
        mut output: Output,
        report: Report<'_>,
        execute: impl AsyncFnOnce(&mut Session<T>) -> Result<(), ToolError>,
    ) -> Result<Output, ToolError> {
        let (runtime, admin) = match self.connect(kind, &options) {
            Ok(connected) => connected,
            Err(ToolError::Failed(failure)) => {
                report(&mut output, failure.text(options.style));
                return Ok(output);
            }
            Err(usage) => return Err(usage),
        };
        let mut session = Session { tool, options, admin, output, clock: Clock::system() };
        // With boxed futures, all commands share one copy of `block_on`.
        let result = runtime.block_on(execute(&mut session).boxed_local());
        match result {
            Ok(()) => {}
            Err(ToolError::Failed(failure)) => {
                let message = runtime.block_on(session.explain(failure).boxed_local());
                report(&mut session.output, message);
            }
            Err(usage) => return Err(usage),
        }
        if session.output.has_failed() && session.admin.is_change_in_doubt() {
            session.output.warning(
                "WARN A change was retried or got no response, so it may have taken effect. Check before you repeat it.",
            );
        }
        Ok(session.output)
    }

    fn connect(self, kind: ClientKind, options: &Options) -> Result<(Runtime, Admin), ToolError> {
        let connecting = connection::prepare(kind, self.client_id, options)?;
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| ToolError::failed(error.to_string()))?;
        let admin = runtime.block_on(connecting)?;
        Ok((runtime, admin))
    }
}

/// Writes the options in a usage error as users type them. Kafka's messages have `"[topic]"` for `--topic`.
fn with_dashes(spec: &CommandSpec, mut message: String) -> String {
    for name in spec.known_names() {
        for quote in ["\"", "'", ""] {
            message = message.replace(&format!("{quote}[{name}]{quote}"), &format!("--{name}"));
        }
    }
    message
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
