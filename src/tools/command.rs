//! The steps that all commands share: parsing options, connecting to the cluster and printing the output.

use std::process::ExitCode;

use futures_util::FutureExt;
use streamkeeper_client::admin::Admin;
use streamkeeper_platform::clock::Clock;
use tokio::runtime::{Builder, Runtime};

use super::client_properties::ClientKind;
use super::common_options::{HELP, JSON, OUTPUT, VERSION};
use super::group_options::{EXPORT, EXPORT_OFFSETS};
use super::options::Options;
use super::output::{Format, Output};
use super::spec::{CommandSpec, OptionSpec};
use super::style::Style;
use super::{GroupTool, ToolError, connection, operands, rules};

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
pub(super) struct Invocation<'a> {
    /// The arguments after the tool's name.
    pub(super) arguments: &'a [String],
    pub(super) options: Options,
    pub(super) output: Output,
    client_id: &'static str,
}

/// Prints the message of a failed command. Each of Kafka's tools has its own prefix and stream for it.
type Report<'a> = &'a dyn Fn(&mut Output, String);

/// Reports a failure on stderr.
pub(super) fn to_stderr(prefix: &'static str) -> impl Fn(&mut Output, String) {
    move |output, message| output.stderr_error(prefix, message)
}

impl CommandSpec {
    /// Parses the options, checks the rules, calls the handler and prints its output.
    pub(super) fn run(&self, style: Style, arguments: &[String]) -> ExitCode {
        let error = match self.dispatch(style, arguments) {
            Ok(output) => return output.finish(),
            Err(error) => error,
        };
        let mut output = Output::new(Format::Text, style);
        match error {
            ToolError::Usage(message) => {
                output.stderr_error("", style.pick(message.clone(), self.with_dashes(message)));
                output.warning("For more information, try '--help'.");
            }
            ToolError::Failed(failure) => output.stderr_error("Error: ", failure.text(style)),
        }
        output.finish()
    }

    fn dispatch(&self, style: Style, arguments: &[String]) -> Result<Output, ToolError> {
        let parsed = self.parser.map_or_else(|| self.parse(style, arguments), |parse| parse(arguments));
        let mut options = parsed.map_err(|error| self.subcommand_error(arguments).unwrap_or(error))?;
        let mut format = output_format(&options)?;
        // A command that has `--json` prints its records as they arrive, and not in one array.
        if format == Format::Json && self.has_option(JSON) {
            options.add(JSON, []);
            format = Format::Text;
        }
        let mut output = Output::new(format, style);
        if options.has(HELP) {
            output.data(&self.to_string());
            return Ok(output);
        }
        if options.has(VERSION) {
            output.data(&format!("{KAFKA_VERSION} (streamkeeper {})\n", env!("CARGO_PKG_VERSION")));
            return Ok(output);
        }
        // The command's own error is more specific.
        let checked = style.pick(Ok(()), operands::check(self, &options));
        (self.read_operands)(&mut options)?;
        checked?;
        rules::check(self.rules, &options)?;
        let handler = self.handler.expect("the catalog selects only tools");
        handler(Invocation { arguments, options, output, client_id: self.client_id })
    }

    /// Checks the words before an invalid option. If a subcommand is mistyped, its options are unknown too.
    fn subcommand_error(&self, arguments: &[String]) -> Option<ToolError> {
        if !self.subcommands.iter().any(Self::is_tool) {
            return None;
        }
        let mut options =
            (0..arguments.len()).rev().find_map(|end| self.parse(Style::Native, arguments.get(..end)?).ok())?;
        (self.read_operands)(&mut options).err()
    }

    /// Writes the options in a usage error as users type them. Kafka's messages have `"[topic]"` for `--topic`.
    fn with_dashes(&self, mut message: String) -> String {
        for OptionSpec { name, .. } in self.options() {
            for quote in ["\"", "'", ""] {
                message = message.replace(&format!("{quote}[{name}]{quote}"), &format!("--{name}"));
            }
        }
        message
    }
}

impl Invocation<'_> {
    /// Ends the command before it has connected. Passes a failure to `report`, and returns a usage error.
    pub(super) fn fail(mut self, error: ToolError, report: Report<'_>) -> Result<Output, ToolError> {
        let ToolError::Failed(failure) = error else { return Err(error) };
        report(&mut self.output, failure.text(self.options.style));
        Ok(self.output)
    }

    /// Connects to the cluster and calls `execute`. Passes any connection or execution failure to `report`.
    ///
    /// # Errors
    /// Returns only [`ToolError::Usage`].
    pub(super) fn with_admin<T>(
        self,
        tool: T,
        report: Report<'_>,
        execute: impl AsyncFnOnce(&mut Session<T>) -> Result<(), ToolError>,
    ) -> Result<Output, ToolError> {
        self.with_client(ClientKind::Admin, tool, report, execute)
    }

    /// Like [`Invocation::with_admin`], but connects with the properties of the given kind of client.
    pub(super) fn with_client<T>(
        self,
        kind: ClientKind,
        tool: T,
        report: Report<'_>,
        execute: impl AsyncFnOnce(&mut Session<T>) -> Result<(), ToolError>,
    ) -> Result<Output, ToolError> {
        let (runtime, admin) = match connect(kind, self.client_id, &self.options) {
            Ok(connected) => connected,
            Err(error) => return self.fail(error, report),
        };
        let mut session = Session { tool, options: self.options, admin, output: self.output, clock: Clock::system() };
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
}

fn connect(kind: ClientKind, client_id: &str, options: &Options) -> Result<(Runtime, Admin), ToolError> {
    let connecting = connection::prepare(kind, client_id, options)?;
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| ToolError::failed(error.to_string()))?;
    let admin = runtime.block_on(connecting)?;
    Ok((runtime, admin))
}

fn output_format(options: &Options) -> Result<Format, ToolError> {
    if options.has(EXPORT) || options.has(EXPORT_OFFSETS) {
        return Ok(Format::Csv);
    }
    match options.value(OUTPUT) {
        None | Some("text") => Ok(Format::Text),
        Some("json") => Ok(Format::Json),
        Some(other) => Err(ToolError::Usage(format!("Invalid output format '{other}'. Valid formats are: text, json"))),
    }
}
