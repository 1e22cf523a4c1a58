//! `streamkeeper chaos`: the arguments of the [`explorer`].

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use streamkeeper_base::types::printable::printable;
use streamkeeper_platform::stdout::print;
use streamkeeper_testing::explorer::{
    self, Acceptance, ChaosError, NO_VERDICT, Options, Replay, Report, ReportDirectory, Scope, Shard, notice,
};
use streamkeeper_testkit::faults::chaos::ChaosKind;
use streamkeeper_testkit::faults::chaos::exploration::WHOLE_COMMAND;
use streamkeeper_testkit::faults::chaos::plan::{DURATION_MAX, PlannedFault};
use streamkeeper_tools::stop_signals::StopSignals;

use super::values::parse_duration;

/// Arguments of `chaos`.
#[derive(Args, Debug)]
pub(super) struct ChaosArguments {
    /// Try no new faults after this time, such as 90s or 30m. Confirming a failure may take as long again, or one minute
    /// [default: no limit].
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    time: Option<Duration>,
    /// Stop searching after this many runs with faults [default: no limit].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    runs: Option<u64>,
    /// Stop at the first fault that is confirmed to break a test.
    #[arg(long)]
    fail_fast: bool,
    /// A search tries no seeds, so this accepts only 0.
    #[arg(long = "seeds", value_name = "N", value_parser = parse_seeds, hide = true)]
    _seeds: Option<u64>,
    #[arg(
        long,
        value_name = "LIST",
        value_delimiter = ',',
        value_parser = ChaosKind::parse_explored,
        help = "The kinds of faults: error, delay, lost_response, disconnect, crash, fence, abort, revoke, stop_app, \
            kill_app, coordinator_outage, refuse, final_error [default: all]"
    )]
    kinds: Vec<ChaosKind>,
    /// Also fail all Produce requests for this long. Set it above the producer's delivery timeout.
    #[arg(long, value_name = "DURATION", value_parser = parse_outage)]
    outage: Option<Duration>,
    /// How many runs may be in progress at once. The runs must not share ports or output files.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=64))]
    jobs: u16,
    /// Exit with 3 unless every fault was tried, as every search does.
    #[arg(long = "require-complete", hide = true)]
    _require_complete: bool,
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
    /// Search only for this fault from a finding, at each request of its API, until it breaks a test. This overrides
    /// --kinds, --outage and --shard.
    #[arg(long, value_name = "FAULT")]
    replay: Option<PlannedFault>,
    /// The test that gets the fault of --replay [default: the requests outside the tests].
    #[arg(long, value_name = "NAME", requires = "replay")]
    test: Option<String>,
    /// A replay tries all requests outside the tests, including those beside this test.
    #[arg(long = "near", value_name = "NAME", requires = "replay", hide = true)]
    _near: Option<String>,
    /// Internal: supervise one start of the command.
    #[arg(long, value_name = "DIR", hide = true)]
    supervise: Option<PathBuf>,
    /// The command that runs the tests, such as `pytest tests/`, `mvn test`, `go test` or `npm test`.
    #[arg(value_name = "COMMAND", required = true, trailing_var_arg = true)]
    command: Vec<OsString>,
}

impl ChaosArguments {
    fn options(&self) -> Options {
        let scope = match self.replay {
            Some(fault) => {
                let test = self.test.as_deref().unwrap_or(WHOLE_COMMAND).to_owned();
                Scope { kinds: Vec::new(), outage: None, shard: Shard::ALL, replay: Some(Replay { fault, test }) }
            }
            None => Scope { kinds: self.kinds.clone(), outage: self.outage, shard: self.shard, replay: None },
        };
        Options {
            scope,
            time: self.time.unwrap_or(Duration::MAX),
            runs: self.runs,
            isolates: self.isolate,
            fails_fast: self.fail_fast || self.replay.is_some(),
            acceptance: self.accept.clone().unwrap_or_default(),
        }
    }
}

fn parse_seeds(text: &str) -> Result<u64, &'static str> {
    match text {
        "0" => Ok(0),
        _ => Err("a search tries no seeds; remove this option, and run the tests with STREAMKEEPER_CHAOS=SEED"),
    }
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
            Some(directory) => Ok(explorer::supervise(&arguments.command, directory).await?),
            None => explore_and_report(arguments).await,
        }
    });
    // A read of stdin may be in progress.
    runtime.shutdown_background();
    match result {
        Err(error @ (ChaosError::Unfinished { .. } | ChaosError::UnknownTest | ChaosError::Stopped)) => {
            notice(&format!("streamkeeper: {}\n", printable(&error.to_string())));
            Ok(NO_VERDICT.into())
        }
        result => result,
    }
}

async fn explore_and_report(arguments: &ChaosArguments) -> Result<ExitCode, ChaosError> {
    let mut signals = StopSignals::new()?;
    let directory = arguments.report_dir.clone().map(ReportDirectory::prepare).transpose()?;
    let (explorer, stopped) =
        explorer::run(&arguments.command, arguments.jobs, arguments.options(), &mut signals).await?;

    let mut report = Report::new(&explorer);
    let saved = report.save(directory);
    print(report.text())?;
    stopped?;
    saved?;
    Ok(report.exit_code().into())
}
