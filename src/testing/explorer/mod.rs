//! The explorer behind `streamkeeper chaos`: runs a test suite many times, to find the faults that break each test.
//!
//! The first run has no faults and records each test's requests. Every later run gives each test its own fault.

mod acceptance;
mod error;
mod excerpt;
mod explore;
mod failed_send;
mod finding;
mod investigation;
mod jobs;
mod progress;
mod report;
mod run;
mod scope;
mod search;
mod selection;
mod suite;
mod supervisor;
#[cfg(test)]
mod tests;
mod worker;

use std::cell::RefCell;
use std::ffi::OsString;
use std::io::{self, IsTerminal, Write};

pub use acceptance::Acceptance;
pub use error::ChaosError;
pub(crate) use explore::Explorer;
pub use explore::Options;
pub use report::{NO_VERDICT, Report, ReportDirectory};
pub use scope::{Replay, Scope, Shard};
use streamkeeper_base::types::printable::printable_lines;
use streamkeeper_tools::stop_signals::StopSignals;

use suite::Suite;
pub use supervisor::supervise;

/// How much of the end of its output is shown if a suite cannot be explored.
const SHOWN_BYTES_MAX: usize = 64 << 10;

/// Explores the suite that `command` runs. Also returns the result of stopping its processes, which must not hide a verdict.
pub async fn run(
    command: &[OsString],
    jobs: u16,
    options: Options,
    signals: &mut StopSignals,
) -> Result<(Explorer, io::Result<()>), ChaosError> {
    let mut suites: Vec<Suite<'_>> = (0..jobs).map(|_| Suite::new(command)).collect();
    let result = explore(&mut suites, options, signals).await;
    let stopped = futures_util::future::try_join_all(suites.iter_mut().map(Suite::stop)).await;
    Ok((result?, stopped.map(drop)))
}

async fn record(suite: &mut Suite<'_>, options: Options, signals: &mut StopSignals) -> Result<Explorer, ChaosError> {
    if std::env::var_os("STREAMKEEPER_URL").is_some_and(|url| !url.is_empty()) {
        return Err(ChaosError::Attached);
    }
    notice("Running the tests without faults, to record their requests.\n");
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
    Ok(explorer)
}

async fn explore(
    suites: &mut [Suite<'_>],
    options: Options,
    signals: &mut StopSignals,
) -> Result<Explorer, ChaosError> {
    let suite = suites.first_mut().expect("there is at least one job");
    let explorer = RefCell::new(record(suite, options, signals).await?);
    tokio::select! {
        result = jobs::explore(&explorer, suites, signals.received()) => result?,
        () = progress::show(&explorer) => {}
    }
    if io::stderr().is_terminal() {
        notice("\n");
    }
    Ok(explorer.into_inner())
}

/// Progress is not worth an error if stderr is closed.
pub fn notice(text: &str) {
    let _ = io::stderr().write_all(text.as_bytes());
}
