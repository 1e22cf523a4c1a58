//! `streamkeeper chaos`: runs a test suite many times, to find the fewest faults that break each test.
//!
//! The first run has no faults and records each test's requests. Every later run gives each test its own faults.

mod excerpt;
mod explore;
mod investigation;
mod report;
mod search;
mod suite;

use std::ffi::OsString;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;

use super::explain::parse_duration;
use super::print;
use super::signals::StopSignals;
use crate::server::chaos::ChaosKind;
use crate::server::chaos::plan::DURATION_MAX;
use explore::{Budget, Explorer, Stop};
use search::Scope;
use suite::{Suite, SuiteError};

/// Arguments of `chaos`.
#[derive(Args, Debug)]
#[command(
    after_help = "Exit codes: 0 if no fault broke a test, 1 if one did or the suite cannot be explored, 2 for a \
    usage error, and 3 if a test is flaky or has no verdict.\n\nExample: streamkeeper chaos -- pytest tests/"
)]
pub(super) struct ChaosArguments {
    /// Stop searching after this time, such as 90s or 30m. A failure is still shrunk and confirmed.
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "10m")]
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
        help = "The kinds of faults: error, delay, lost_response, disconnect, crash, fence, abort [default: all]"
    )]
    kinds: Vec<ChaosKind>,
    /// Also fail all Produce requests for this long. Set it above the producer's delivery timeout, to find ignored send
    /// results.
    #[arg(long, value_name = "TIME", value_parser = parse_outage)]
    outage: Option<Duration>,
    /// How many runs may be in progress at once. The runs must not share ports or output files.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=64))]
    jobs: u16,
    /// The command that runs the tests, such as `pytest tests/`, `mvn test`, `go test` or `npm test`.
    #[arg(value_name = "COMMAND", required = true, trailing_var_arg = true)]
    command: Vec<OsString>,
}

/// An error of the `chaos` command.
#[derive(Debug, thiserror::Error)]
pub(super) enum ChaosError {
    #[error(transparent)]
    Suite(#[from] SuiteError),
    #[error(transparent)]
    System(#[from] std::io::Error),
    #[error("STREAMKEEPER_URL is set, but only a broker that the tests start can be explored; unset it")]
    Attached,
    #[error("stopped")]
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
pub(super) fn run(arguments: ChaosArguments) -> Result<ExitCode, ChaosError> {
    if std::env::var_os("STREAMKEEPER_URL").is_some_and(|url| !url.is_empty()) {
        return Err(ChaosError::Attached);
    }
    let ChaosArguments { time, runs, seeds, mut kinds, outage, jobs, command } = arguments;
    if kinds.is_empty() {
        kinds = ChaosKind::ALL.to_vec();
    }
    let scope = Scope { kinds, outage, seeds };
    let budget = Budget { time, runs, jobs: jobs.into() };
    let suite = Suite::new(command);

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let explorer = runtime.block_on(explore_until_signal(&suite, scope, budget))?;
    print(report::text(&explorer))?;
    Ok(report::exit_code(&explorer))
}

/// A signal drops the runs in progress, which ends their processes.
async fn explore_until_signal(suite: &Suite, scope: Scope, budget: Budget) -> Result<Explorer, ChaosError> {
    let mut signals = StopSignals::new()?;
    let mut explorer = tokio::select! {
        recorded = Explorer::record(suite, scope, budget) => recorded?,
        () = signals.received() => return Err(ChaosError::Stopped),
    };
    tokio::select! {
        result = explorer.explore(suite) => result?,
        () = signals.received() => explorer.stop = Some(Stop::Signal),
    }
    Ok(explorer)
}
