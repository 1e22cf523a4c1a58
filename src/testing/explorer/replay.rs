//! `--replay`: runs the suite with one fault, as the search that printed it did.

use std::ffi::OsString;

use streamkeeper_base::signals::StopSignals;
use streamkeeper_base::types::printable::printable_lines;
use streamkeeper_broker::faults::chaos::plan::PlannedFault;

use super::error::ChaosError;
use super::explore::{Attempts, Explorer, Options};
use super::report::NO_VERDICT;
use super::run::{Exit, Injected, Process, Runner, SuiteRun};
use super::search::Attempt;
use super::selection::Selection;
use super::suite::Suite;
use super::{notice, record};

/// The result of a replay.
pub struct Replayed {
    /// The command's output, followed by the fault and the outcome.
    pub text: String,
    pub exit_code: u8,
}

/// A fault and its position, as a finding prints them.
pub struct Replay<'a> {
    pub fault: PlannedFault,
    pub test: &'a str,
    /// For a fault outside the tests, the test beside which the search injected it. Such faults have one numbering, so a
    /// change to one fixture can move them into another.
    pub near: Option<&'a str>,
}

/// Runs `command` with a fault. A run without faults comes first, to show overlapping tests and time a hang.
pub async fn replay(
    command: &[OsString],
    options: Options,
    replay: Replay<'_>,
    signals: &mut StopSignals,
) -> Result<Replayed, ChaosError> {
    let mut suite = Suite::new(command);
    let result = async {
        let explorer = record(&mut suite, options, signals).await?;
        notice(&format!("Running the tests with {}.\n", replay.fault));
        let plan = explorer.plan(&Attempts::from([(replay.test.to_owned(), Attempt::new(replay.fault))]));
        let run = tokio::select! {
            run = suite.run(&plan, &Selection::All, Process::New, explorer.limit) => run?,
            () = signals.received() => return Err(ChaosError::Stopped),
        };
        let (outcome, exit_code) = replay.judge(&explorer, &run);
        Ok(Replayed { text: printable_lines(&format!("{}\n{outcome}\n", run.output)), exit_code })
    };
    let result = result.await;
    suite.stop().await?;
    result
}

impl Replay<'_> {
    /// Returns the outcome in words, and the exit code.
    fn judge(&self, explorer: &Explorer, run: &SuiteRun) -> (String, u8) {
        let Self { fault, test, near } = *self;
        let injected = run.tests.get(test).and_then(|log| Some((log.injected.as_ref()?, &log.observed)));
        let Some((Injected { description, places, .. }, observed)) = injected else {
            let reason = "its request did not occur, or had nothing to affect";
            let advice = "Check --test, and the other options and the command of the search";
            return (format!("{fault} was not injected, because {reason}. {advice}."), NO_VERDICT);
        };
        if let Some(near) = near.filter(|near| places.iter().all(|place| place.near() != *near)) {
            return (
                format!("{fault} did not come near {near}, so the requests have changed. Search again."),
                NO_VERDICT,
            );
        }
        let (outcome, exit_code) = match run.exit {
            Exit::TimedOut => ("hung", 1),
            _ if explorer.has_failed(run) => ("failed", 1),
            _ if explorer.recording.exit != Exit::Success => {
                ("fails without faults, and no further test failed", NO_VERDICT)
            }
            _ if !explorer.has_result(test, run) => ("skipped a check", NO_VERDICT),
            _ => ("passed", 0),
        };
        (format!("{observed}\nThe command {outcome} with {fault}: {description}"), exit_code)
    }
}
