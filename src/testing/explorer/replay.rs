//! `--replay`: runs the suite with one fault, as the search that printed it did.

use std::ffi::OsString;

use streamkeeper_base::signals::StopSignals;
use streamkeeper_base::types::printable::printable_lines;
use streamkeeper_broker::faults::chaos::plan::PlannedFault;

use super::error::ChaosError;
use super::explore::{Attempts, Options};
use super::report::NO_VERDICT;
use super::run::{Exit, Process, Runner, SuiteRun};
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

/// Runs `command` with a fault in `test`. A run without faults comes first, to show overlapping tests and time a hang.
pub async fn replay(
    command: &[OsString],
    options: Options,
    test: &str,
    fault: PlannedFault,
    signals: &mut StopSignals,
) -> Result<Replayed, ChaosError> {
    let mut suite = Suite::new(command);
    let result = async {
        let explorer = record(&mut suite, options, signals).await?;
        notice(&format!("Running the tests with {fault}.\n"));
        let plan = explorer.plan(&Attempts::from([(test.to_owned(), Attempt::new(fault))]));
        tokio::select! {
            run = suite.run(&plan, &Selection::All, Process::New, explorer.limit) => run,
            () = signals.received() => Err(ChaosError::Stopped),
        }
    };
    let result = result.await;
    suite.stop().await?;
    Ok(describe(&result?, test, fault))
}

fn describe(run: &SuiteRun, test: &str, fault: PlannedFault) -> Replayed {
    let injected = run.tests.get(test).and_then(|log| Some((log.injected.as_ref()?, &log.observed)));
    let Some((injected, observed)) = injected else {
        let reason = "its request did not occur. Check --test, and the other options and the command of the search";
        let output = format!("{}\n{fault} was not injected, because {reason}.\n", run.output);
        return Replayed { text: printable_lines(&output), exit_code: NO_VERDICT };
    };
    let (outcome, exit_code) = match run.exit {
        Exit::Success => ("passed", 0),
        Exit::Failure => ("failed", 1),
        Exit::TimedOut => ("hung", 1),
    };
    let description = &injected.description;
    let output = format!("{}\n{observed}\nThe command {outcome} with {fault}: {description}\n", run.output);
    Replayed { text: printable_lines(&output), exit_code }
}
