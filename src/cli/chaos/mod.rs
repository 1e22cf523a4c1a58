//! `streamkeeper chaos`: runs a test suite many times, to find the fewest faults that break each test.
//!
//! The first run has no faults and records each test's requests. Every later run gives each test its own faults.

mod acceptance;
mod excerpt;
mod explore;
mod finding;
mod investigation;
mod report;
mod run;
mod scope;
mod search;
mod suite;
mod supervisor;
#[cfg(test)]
mod tests;
mod worker;

use std::cell::RefCell;
use std::ffi::OsString;
use std::io::{self, IsTerminal, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;

use super::print;
use super::signals::StopSignals;
use super::values::parse_duration;
use crate::server::chaos::ChaosKind;
use crate::server::chaos::exploration::DIRECTORY_VARIABLE;
use crate::server::chaos::plan::DURATION_MAX;
use crate::types::printable::{printable, printable_lines};
use acceptance::Acceptance;
use explore::{Explorer, Options};
use report::{Report, ReportDirectory};
use scope::{Scope, Shard};
use search::Verdict;
use suite::Suite;

/// The exit code if no fault is known to break a test, but the result is not a pass.
const NO_VERDICT: u8 = 3;
/// How much of the end of its output is shown if a suite cannot be explored.
const SHOWN_BYTES_MAX: usize = 64 << 10;

/// Arguments of `chaos`.
#[derive(Args, Debug)]
pub(super) struct ChaosArguments {
    /// Try no new faults after this time, such as 90s or 30m. Confirming a failure may take as long again, or one minute.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "10m")]
    time: Duration,
    /// Stop searching after this many runs with faults [default: no limit].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    runs: Option<u64>,
    /// How many seeds of chaos mode to try after the single faults.
    #[arg(long, value_name = "N", default_value_t = 10)]
    seeds: u64,
    #[arg(
        long,
        value_name = "LIST",
        value_delimiter = ',',
        value_parser = ChaosKind::parse_explored,
        help = "The kinds of faults: error, delay, lost_response, disconnect, crash, fence, abort, revoke, stop_app, \
            kill_app, coordinator_outage, refuse, final_error. Naming final_error extends it to the producers inside the \
            test [default: all]"
    )]
    kinds: Vec<ChaosKind>,
    /// Also fail all Produce requests for this long. Set it above the producer's delivery timeout, to find ignored send
    /// results.
    #[arg(long, value_name = "DURATION", value_parser = parse_outage)]
    outage: Option<Duration>,
    /// How many runs may be in progress at once. The runs must not share ports or output files.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=64))]
    jobs: u16,
    /// Exit with 3 unless every fault was tried. Use this in CI.
    #[arg(long)]
    require_complete: bool,
    /// A file with the findings that are expected, and the clients that get no faults.
    #[arg(long, value_name = "FILE", value_parser = Acceptance::read)]
    accept: Option<Acceptance>,
    /// Try only part K of N of the faults, to spread a search over several jobs or nights.
    #[arg(long, value_name = "K/N", default_value = "1/1")]
    shard: Shard,
    /// Write junit.xml, report.json and the logs of failed runs to this directory.
    #[arg(long, value_name = "DIR")]
    report_dir: Option<PathBuf>,
    /// Start the command for every run, instead of letting its test framework repeat the tests.
    #[arg(long)]
    isolate: bool,
    /// Internal: supervise one start of the command.
    #[arg(long, value_name = "DIR", hide = true)]
    supervise: Option<PathBuf>,
    /// The command that runs the tests, such as `pytest tests/`, `mvn test`, `go test` or `npm test`.
    #[arg(value_name = "COMMAND", required = true, trailing_var_arg = true)]
    command: Vec<OsString>,
}

/// An error of the `chaos` command.
#[derive(Debug, thiserror::Error)]
pub(super) enum ChaosError {
    #[error("cannot run {0}; give the program and its arguments as separate words")]
    Start(String),
    #[error("cannot write the report to {}: {error}; set --report-dir to a writable directory", path.display())]
    Report { path: PathBuf, error: io::Error },
    #[error(transparent)]
    System(#[from] io::Error),
    #[error("STREAMKEEPER_URL is set, but only a broker that the tests start can be explored; unset it")]
    Attached,
    #[error("the command failed before any test used a broker; make it pass without faults first")]
    Failed,
    #[error(
        "the command started no broker that reported to this one; the tests must use a fixture or `serve \
         --test-control` of this version, must not come from a cache (give Gradle --rerun), and must pass {DIRECTORY_VARIABLE} on"
    )]
    NoBroker,
    #[error("no Kafka client sent a request during a test, or chaos was paused, so there is no place for a fault")]
    NoRequests,
    #[error(
        "--accept spares every client, so there is no place for a fault; give the tests' clients their own client.id"
    )]
    AllSpared,
    #[error("the run without faults was stopped {place} after {seconds} s; if it does not hang, raise --time")]
    Unfinished { seconds: u64, place: String },
    #[error("stopped without a verdict")]
    Stopped,
}

fn parse_outage(text: &str) -> Result<Duration, &'static str> {
    let length = parse_duration(text)?;
    if length.is_zero() || length > DURATION_MAX {
        return Err("expected a time from 1ms to 10m");
    }
    Ok(length)
}

/// Explores the suite, prints the report, and returns the exit code for its verdict.
pub(super) fn run(arguments: &ChaosArguments) -> Result<ExitCode, ChaosError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let result = runtime.block_on(async {
        match &arguments.supervise {
            Some(directory) => Ok(supervisor::supervise(&arguments.command, directory).await?),
            None => explore_and_report(arguments).await,
        }
    });
    // A read of stdin may be in progress.
    runtime.shutdown_background();
    match result {
        Err(error @ (ChaosError::Unfinished { .. } | ChaosError::Stopped)) => {
            notice(&format!("streamkeeper: {}\n", printable(&error.to_string())));
            Ok(NO_VERDICT.into())
        }
        result => result,
    }
}

async fn explore_and_report(arguments: &ChaosArguments) -> Result<ExitCode, ChaosError> {
    let mut signals = StopSignals::new()?;
    let directory = arguments.report_dir.clone().map(ReportDirectory::prepare).transpose()?;
    if std::env::var_os("STREAMKEEPER_URL").is_some_and(|url| !url.is_empty()) {
        return Err(ChaosError::Attached);
    }
    let mut suites: Vec<Suite<'_>> = (0..arguments.jobs).map(|_| Suite::new(&arguments.command)).collect();
    let result = explore(&mut suites, arguments.options(), &mut signals).await;
    let stopped = futures_util::future::try_join_all(suites.iter_mut().map(Suite::stop)).await;
    let explorer = result?;

    let mut report = Report::new(&explorer, arguments.require_complete);
    let saved = report.save(directory);
    print(report.text())?;
    stopped?;
    saved?;
    Ok(report.exit_code().into())
}

async fn explore(
    suites: &mut [Suite<'_>],
    options: Options,
    signals: &mut StopSignals,
) -> Result<Explorer, ChaosError> {
    notice("Running the tests without faults, to record their requests.\n");
    let suite = suites.first_mut().expect("there is at least one job");
    let explorer = tokio::select! {
        recorded = Explorer::record(suite, options) => recorded?,
        () = signals.received() => return Err(ChaosError::Stopped),
    };
    if let Err(error) = explorer.check_recording() {
        let output = &explorer.recording.output;
        let (_, end) = output.split_at(output.floor_char_boundary(output.len().saturating_sub(SHOWN_BYTES_MAX)));
        notice(&printable_lines(end));
        return Err(error);
    }

    let explorer = RefCell::new(explorer);
    tokio::select! {
        result = worker::explore(&explorer, suites, signals.received()) => result?,
        () = show_progress(&explorer) => {}
    }
    if io::stderr().is_terminal() {
        notice("\n");
    }
    Ok(explorer.into_inner())
}

impl ChaosArguments {
    fn options(&self) -> Options {
        Options {
            scope: Scope { kinds: self.kinds.clone(), outage: self.outage, seeds: self.seeds, shard: self.shard },
            time: self.time,
            runs: self.runs,
            isolates: self.isolate,
            acceptance: self.accept.clone().unwrap_or_default(),
        }
    }
}

/// Never completes.
async fn show_progress(explorer: &RefCell<Explorer>) {
    let is_terminal = io::stderr().is_terminal();
    loop {
        let line = progress(&explorer.borrow());
        notice(&if is_terminal { format!("\r{line:<79}") } else { line + "\n" });
        tokio::time::sleep(Duration::from_secs(if is_terminal { 1 } else { 10 })).await;
    }
}

fn progress(explorer: &Explorer) -> String {
    let seconds = explorer.started.elapsed().as_secs();
    let broken = explorer.verdicts().filter(|verdict| *verdict == Verdict::Broken).count();
    let open = explorer.tests.values().map(|search| search.open_count).max().unwrap_or(0);
    let (runs, queued) = (explorer.runs, explorer.remaining_runs());
    format!("{seconds} s: runs {runs}, faults queued {queued}, being examined {open}, broken tests {broken}")
}

/// Progress is not worth an error if stderr is closed.
fn notice(text: &str) {
    let _ = io::stderr().write_all(text.as_bytes());
}
