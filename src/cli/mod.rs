//! The `streamkeeper` command line.
//!
//! Data goes to stdout and everything else to stderr. An error is one sentence that states what failed, where, and how
//! to fix it. The exit code is 1 for a failure and 2 for a usage error.

mod backup;
mod chaos;
mod command_tree;
mod completions;
mod copy_schemas;
mod explain;
mod gateway;
mod health;
mod http;
mod logging;
mod man;
mod notify;
mod offline;
mod serve;
mod signals;
mod small_memory;
mod supervise;
mod top;
mod torture;

use std::ffi::OsString;
use std::io::{self, Write};
use std::process::ExitCode;

use clap::{CommandFactory, Parser, Subcommand};

use crate::config::{Setting, environment_settings};
use crate::stdout::{self, print};
use crate::tools;
use crate::types::printable::{MESSAGE_BYTES_MAX, abbreviated, printable};

/// A durable single-node Kafka broker in one binary, with no JVM, for tests, development and small deployments.
#[derive(Parser)]
#[command(name = "streamkeeper", version, infer_long_args = true)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run a Kafka-compatible broker on one data directory.
    Serve(serve::ServeArguments),
    #[command(flatten)]
    Tool(command_tree::ToolCommand),
    /// Copy a schema registry with its ids, configs and modes. Repeat the command to catch up.
    CopySchemas(copy_schemas::CopySchemasArguments),
    /// Run a proxy that adds streams groups to a Kafka cluster that does not support them.
    Gateway(gateway::GatewayArguments),
    /// Explain a group's state, what it is waiting for, and its assignment.
    Explain(explain::ExplainArguments),
    /// Monitor groups, their lag and their tasks.
    Top(top::TopArguments),
    /// Check whether a broker or gateway is ready. Exits with 0 if it is, otherwise with 1 and the reason.
    Health(health::HealthArguments),
    /// Back up a running broker, incrementally to a directory or in full to a tar stream.
    Backup(backup::BackupArguments),
    #[command(flatten)]
    Offline(offline::OfflineCommand),
    /// Run a test suite with each fault at each request, and find the fewest faults that break it.
    Chaos(chaos::ChaosArguments),
    /// Run a test's application so that `chaos` can stop, kill and restart it. The fixtures call this.
    Supervise(supervise::SuperviseArguments),
    /// Crash a broker repeatedly and verify that it loses no acknowledged data.
    Torture(torture::TortureArguments),
    /// Print the completion script for a shell.
    Completions(completions::CompletionsArguments),
    /// Print the man page.
    Man,
}

/// Runs the CLI. When invoked under the name of one of Kafka's tools, the binary acts as that tool.
#[must_use]
pub fn main() -> ExitCode {
    crate::platform::process::run_main(run)
}

fn run() -> ExitCode {
    let mut args = std::env::args_os().map(|arg| arg.to_string_lossy().into_owned());
    let invoked_as = args.next().unwrap_or_default();
    let rest: Vec<String> = args.collect();
    if let Some(code) = tools::run_as(&invoked_as, &rest) {
        return code;
    }

    let arguments = match Arguments::try_parse() {
        Ok(arguments) => arguments,
        Err(usage) if usage.use_stderr() => usage.exit(),
        // Clap reports `--help` and `--version` as errors, and its `exit` ignores a failure to print them.
        Err(help) => {
            return match stdout::flush_after(help.print()) {
                Ok(_) => ExitCode::SUCCESS,
                Err(error) => exit_code(Err(error.to_string())),
            };
        }
    };
    logging::start();

    let outcome = match arguments.command {
        Command::Serve(arguments) => serve::run(arguments).map_err(|error| error.to_string()),
        Command::CopySchemas(arguments) => copy_schemas::run(&arguments).map_err(|error| error.to_string()),
        Command::Gateway(arguments) => gateway::run(arguments).map_err(|error| error.to_string()),
        Command::Explain(arguments) => explain::run(&arguments).map_err(|error| error.to_string()),
        Command::Top(arguments) => top::run(arguments).map_err(|error| error.to_string()),
        Command::Health(arguments) => health::run(arguments).map_err(|error| error.to_string()),
        Command::Backup(arguments) => backup::run(&arguments).map_err(|error| error.to_string()),
        Command::Offline(command) => offline::run(&command).map_err(|error| error.to_string()),
        Command::Chaos(arguments) => match chaos::run(&arguments) {
            Ok(code) => return code,
            Err(error) => Err(error.to_string()),
        },
        Command::Supervise(arguments) => supervise::run(&arguments).map_err(|error| error.to_string()),
        Command::Torture(arguments) => torture::run(arguments).map_err(|error| error.to_string()),
        Command::Completions(arguments) => {
            completions::run(Arguments::command(), &arguments).map_err(|error| error.to_string())
        }
        Command::Man => man::run(Arguments::command()).map_err(|error| error.to_string()),
        // A tool parses its own arguments. It gets the original ones, because clap drops a leading `--`.
        Command::Tool(command_tree::ToolCommand(tool)) => return tool.run(rest.get(1..).unwrap_or_default()),
    };
    exit_code(outcome)
}

/// Prints the error of a failed command.
fn exit_code(outcome: Result<(), String>) -> ExitCode {
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // If stderr is closed, the exit code still reports the failure.
            let _ = writeln!(io::stderr(), "streamkeeper: {}", printable(&abbreviated(&error, MESSAGE_BYTES_MAX)));
            ExitCode::FAILURE
        }
    }
}

/// Returns the settings found in this process's environment variables.
fn environment() -> Vec<Setting> {
    let text = |text: OsString| text.to_string_lossy().into_owned();
    environment_settings(std::env::vars_os().map(|(name, value)| (text(name), text(value))))
}
