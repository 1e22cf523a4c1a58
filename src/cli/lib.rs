//! The `streamkeeper` command line.
//!
//! Data goes to stdout and everything else to stderr. An error is one sentence that states what failed, where, and how
//! to fix it. The exit code is 1 for a failure and 2 for a usage error. The tools exit with 1 for both.
//!
//! # Invariants
//!
//! - Only this crate uses clap.
//! - The help, the completions and the man page are generated from one command tree.

mod backup;
mod chaos;
mod check_topology;
mod copy_schemas;
mod demo;
mod explain;
mod export;
mod gateway;
mod health;
mod help;
mod history;
mod http;
mod import;
mod logging;
mod notify;
mod offline;
mod serve;
mod small_memory;
mod supervise;
mod top;
mod torture;
mod values;

use std::ffi::OsString;
use std::fmt::Display;
use std::io::{self, Write};
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use streamkeeper_base::config::Setting;
use streamkeeper_base::types::printable::{MESSAGE_BYTES_MAX, abbreviated, printable, printable_lines};
use streamkeeper_embed::environment_settings;
use streamkeeper_platform::line_queue::STDERR;
use streamkeeper_platform::stdout::print;
use streamkeeper_tools as tools;

use self::help::{completions, man};

const USAGE_EXIT_CODE: u8 = 2;

/// A persistent coordinator of Kafka Streams groups (KIP-1071) and all other groups, in a single-node Kafka broker.
#[derive(Parser)]
#[command(name = "streamkeeper", version)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run a Kafka-compatible broker on one data directory.
    Serve(serve::ServeArguments),
    /// Take a streams group (KIP-1071) through its states on a running broker, without a JVM.
    ///
    /// Simulated members wait for a missing topic, join, scale out with a warm-up, and one is killed. Each state is
    /// printed beside the broker's metric. The demo takes a minute and a half, and removes its group and its topics.
    Demo(demo::DemoArguments),
    /// Copy a schema registry with its ids, configs and modes. Repeat the command to catch up.
    CopySchemas(copy_schemas::CopySchemasArguments),
    /// Run a proxy that coordinates Kafka Streams applications for a Kafka cluster.
    Gateway(gateway::GatewayArguments),
    /// Explain a group's state, what it is waiting for, why it lags, and its assignment.
    Explain(explain::ExplainArguments),
    /// Check whether a streams group would accept a new version of its application, while the old one runs.
    ///
    /// It changes nothing. Exit codes: 0 if the group would accept the version, 3 if it would reject it, 1 for a failure,
    /// and 2 for a usage error.
    CheckTopology(check_topology::CheckTopologyArguments),
    /// Show who changed what, and what happened in the groups, also before a restart.
    History(history::HistoryArguments),
    /// Monitor groups, their lag and their tasks.
    ///
    /// The figures are sampled, so they can be a few seconds old, or more with many groups. `groups describe` reads the
    /// current offsets. WHY explains a group's state, and a steady lag does not count as needing attention. To find out
    /// why a group lags, use `explain`.
    Top(top::TopArguments),
    /// Check whether a broker or gateway is ready. Exits with 0 if it is, otherwise with 1 and the reason.
    Health(health::HealthArguments),
    /// Back up a running broker, incrementally to a directory or in full to a tar stream.
    Backup(backup::BackupArguments),
    /// Copy a running Kafka into a new data directory: topics, records at their offsets, groups' offsets and ACLs.
    ///
    /// It only reads the source. Repeat the command to copy what is new. Exit codes: 0 if the copy is complete, 3 if the
    /// copy is usable but the source is still in use or partly offline, 1 for a failure, and 2 for a usage error.
    Import(import::ImportArguments),
    /// Copy a running broker to a Kafka cluster: topics, committed records, groups' translated offsets and ACLs.
    ///
    /// It only reads the source. Repeat the command to copy what is new, and start no client on the target before it exits
    /// with 0. Exit codes: 0 if the copy is complete, 3 if the source is still in use, 1 for a failure, and 2 for a usage
    /// error.
    Export(export::ExportArguments),
    #[command(flatten)]
    Offline(offline::OfflineCommand),
    /// Repeat a test suite with faults, request by request, and name those that break it.
    ///
    /// Exit codes: 0 if no fault that was tried broke a test, 1 if one did or the suite cannot be explored, 2 for a usage
    /// error, and 3 if a test fails without faults or has no verdict.
    Chaos(chaos::ChaosArguments),
    /// Run a test's application so that `chaos` can stop, kill and restart it. The fixtures call this.
    ///
    /// Prints one JSON line with the application's id and address. Kills the application and exits when stdin ends or
    /// has any input. Reads the broker's http.token from `STREAMKEEPER_HTTP_TOKEN`.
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
    let code = streamkeeper_platform::process::run_main(run);
    STDERR.flush();
    code
}

fn run() -> ExitCode {
    let mut args = std::env::args_os().map(|arg| arg.to_string_lossy().into_owned());
    let invoked_as = args.next().unwrap_or_default();
    let rest: Vec<String> = args.collect();
    if let Some(code) = tools::run_as(&invoked_as, &rest) {
        return code;
    }
    if let Some(call) = tools::NativeCall::of(&rest) {
        if let Some(index) = std::env::args_os().skip(1).position(|argument| argument.to_str().is_none()) {
            let _ = writeln!(io::stderr(), "streamkeeper: argument {} is not valid UTF-8", index + 1);
            return ExitCode::from(USAGE_EXIT_CODE);
        }
        if let Some(words) = call.help_topic() {
            let is_long = !rest.iter().any(|argument| argument == "-h");
            return exit_code(print(help::render(&words, is_long)));
        }
        logging::start();
        return call.run();
    }

    let arguments = match Arguments::try_parse() {
        Ok(arguments) => arguments,
        Err(error) => return print_usage(error, rest.first().map_or("", String::as_str)),
    };
    // The log of its temporary broker would read like changes to the cluster.
    if !matches!(arguments.command, Command::CheckTopology(_)) {
        logging::start();
    }

    match arguments.command {
        Command::Serve(arguments) => exit_code(serve::run(arguments)),
        Command::Demo(arguments) => exit_code(demo::run(&arguments)),
        Command::CopySchemas(arguments) => exit_code(copy_schemas::run(&arguments)),
        Command::Gateway(arguments) => exit_code(gateway::run(arguments)),
        Command::History(arguments) => exit_code(history::run(&arguments)),
        Command::Explain(arguments) => exit_code(explain::run(&arguments)),
        Command::CheckTopology(arguments) => check_topology::run(&arguments).unwrap_or_else(|error| fail(&error)),
        Command::Top(arguments) => exit_code(top::run(arguments)),
        Command::Health(arguments) => exit_code(health::run(arguments)),
        Command::Backup(arguments) => exit_code(backup::run(&arguments)),
        Command::Import(arguments) => import::run(&arguments).unwrap_or_else(|error| fail(&error)),
        Command::Export(arguments) => export::run(&arguments).unwrap_or_else(|error| fail(&error)),
        Command::Offline(command) => exit_code(offline::run(&command)),
        Command::Chaos(arguments) => chaos::run(&arguments).unwrap_or_else(|error| fail(&error)),
        Command::Supervise(arguments) => exit_code(supervise::run(arguments)),
        Command::Torture(arguments) => exit_code(torture::run(arguments)),
        Command::Completions(arguments) => exit_code(completions::run(&arguments)),
        Command::Man => exit_code(man::run()),
    }
}

/// Prints a usage error, or the help or the version, which clap also reports as errors.
fn print_usage(error: clap::Error, command: &str) -> ExitCode {
    // The full tree is built only here, so that it does not delay the start of a broker.
    let mut error = help::tree().try_get_matches().err().unwrap_or(error);
    if !error.use_stderr() {
        return exit_code(print(error));
    }
    help::add_address_tip(&mut error, command);
    let text = printable_lines(&error.to_string());
    let _ = match text.strip_prefix("error: ") {
        Some(message) => write!(io::stderr(), "streamkeeper: {message}"),
        None => write!(io::stderr(), "{text}"),
    };
    ExitCode::from(USAGE_EXIT_CODE)
}

fn exit_code(outcome: Result<(), impl Display>) -> ExitCode {
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(&error),
    }
}

/// Prints a warning, whatever the log level.
fn warn(message: &str) {
    STDERR.write(format!("streamkeeper: warning: {message}\n"));
}

/// Prints the error of a failed command.
fn fail(error: &dyn Display) -> ExitCode {
    let message = printable(&abbreviated(&error.to_string(), MESSAGE_BYTES_MAX));
    // If stderr is closed, the exit code still reports the failure.
    let _ = STDERR.write_and_flush(format!("streamkeeper: {message}\n"));
    ExitCode::FAILURE
}

/// Returns the settings found in this process's environment variables.
fn environment() -> Vec<Setting> {
    let text = |text: OsString| text.to_string_lossy().into_owned();
    environment_settings(std::env::vars_os().map(|(name, value)| (text(name), text(value))))
}
