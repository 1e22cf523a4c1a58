//! Shrinks a failure to the fewest faults, confirms it, and checks that the test passes without them.

use super::suite::Injected;
use crate::server::chaos::plan::PlannedFault;

/// The maximum number of runs that shrink one failure.
const SHRINK_RUNS_MAX: u32 = 100;
/// The shrunk faults must break the test this often again, in at most [`REPLAYS_MAX`] runs.
const CONFIRMATIONS: u32 = 2;
const REPLAYS_MAX: u32 = 5;
/// The number of runs without faults that must pass if every replay failed.
const CONTROL_RUNS: u32 = 4;
/// The same number if a replay passed, which makes it more likely that the test is flaky.
const CONTROL_RUNS_IF_INTERMITTENT: u32 = 10;

/// A run in which a test failed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Failure {
    pub(super) injected: Vec<Injected>,
    /// The broker's account of the faults and their consequences.
    pub(super) observed: String,
    /// The lines of the command's output that concern the test.
    pub(super) output: Vec<String>,
    pub(super) has_timed_out: bool,
}

impl Failure {
    pub(super) fn faults(&self) -> Vec<PlannedFault> {
        self.injected.iter().map(|injected| injected.fault).collect()
    }
}

/// A failure, and how often its faults caused it again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Finding {
    pub(super) failure: Failure,
    /// The number of faults before shrinking.
    pub(super) first_fault_count: usize,
    pub(super) replays: u32,
    pub(super) failed_replays: u32,
    /// The number of runs without faults that passed.
    pub(super) controls: u32,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Conclusion {
    Confirmed,
    /// The test passes without faults, but the same faults rarely break it again.
    Unconfirmed,
    /// The test failed in this run without faults.
    Flaky(Failure),
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// Omit `length` faults from `start` on.
    Shrink {
        start: usize,
        length: usize,
    },
    Confirm,
    Control,
}

#[derive(Debug)]
pub(super) struct Investigation {
    pub(super) finding: Finding,
    step: Step,
    shrink_runs: u32,
}

impl Investigation {
    /// `failure` must have at least one fault.
    pub(super) fn new(failure: Failure) -> Self {
        let count = failure.injected.len();
        let finding = Finding { failure, first_fault_count: count, replays: 0, failed_replays: 0, controls: 0 };
        let mut investigation = Self { finding, step: Step::Confirm, shrink_runs: 0 };
        investigation.shrink_from(0, count.div_ceil(2));
        investigation
    }

    /// What the next run is for.
    pub(super) fn activity(&self) -> &'static str {
        match self.step {
            Step::Shrink { .. } => "shrinking",
            Step::Confirm => "confirming",
            Step::Control => "checking for flakiness",
        }
    }

    /// The faults for the next run.
    pub(super) fn next_faults(&self) -> Vec<PlannedFault> {
        let mut faults = self.finding.failure.faults();
        match self.step {
            Step::Shrink { start, length } => {
                let end = faults.len().min(start + length);
                faults.drain(start..end);
            }
            Step::Confirm => {}
            Step::Control => faults.clear(),
        }
        faults
    }

    /// Takes the result of the run with [`Self::next_faults`], which is `None` if the test passed.
    pub(super) fn record(&mut self, failure: Option<Failure>) -> Option<Conclusion> {
        match (self.step, failure) {
            (Step::Control, Some(failure)) => return Some(Conclusion::Flaky(failure)),
            (_, Some(failure)) if failure.injected.is_empty() => return Some(Conclusion::Flaky(failure)),
            (Step::Shrink { start, length }, Some(failure)) => {
                self.shrink_runs += 1;
                self.finding.failure = failure;
                self.shrink_from(start, length);
            }
            (Step::Shrink { start, length }, None) => {
                self.shrink_runs += 1;
                self.shrink_from(start + length, length);
            }
            (Step::Confirm, failure) => self.record_replay(failure.is_some()),
            (Step::Control, None) => return self.record_control(),
        }
        None
    }

    /// Moves to the next part of the faults to omit. After the last part, it starts again with parts of half the length.
    fn shrink_from(&mut self, start: usize, length: usize) {
        let count = self.finding.failure.injected.len();
        let omits_all = start == 0 && length >= count;
        if count <= 1 || self.shrink_runs == SHRINK_RUNS_MAX {
            self.step = Step::Confirm;
        } else if start < count && !omits_all {
            self.step = Step::Shrink { start, length };
        } else if length > 1 {
            self.shrink_from(0, length.div_ceil(2));
        } else {
            self.step = Step::Confirm;
        }
    }

    fn record_replay(&mut self, has_failed: bool) {
        let finding = &mut self.finding;
        finding.replays += 1;
        finding.failed_replays += u32::from(has_failed);
        if finding.failed_replays == CONFIRMATIONS || finding.replays == REPLAYS_MAX {
            self.step = Step::Control;
        }
    }

    fn record_control(&mut self) -> Option<Conclusion> {
        let finding = &mut self.finding;
        finding.controls += 1;
        let is_intermittent = finding.failed_replays < finding.replays;
        let required = if is_intermittent { CONTROL_RUNS_IF_INTERMITTENT } else { CONTROL_RUNS };
        if finding.controls < required {
            return None;
        }
        Some(if finding.failed_replays == CONFIRMATIONS { Conclusion::Confirmed } else { Conclusion::Unconfirmed })
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::protocol::ApiKey;
    use crate::server::chaos::plan::ChaosFault;

    fn lost_response(request: u64) -> PlannedFault {
        PlannedFault { api: ApiKey::Produce, request, fault: ChaosFault::LostResponse }
    }

    pub(in crate::cli::chaos) fn failure(faults: &[PlannedFault]) -> Failure {
        let injected = faults.iter().map(|&fault| Injected { fault, description: String::new() }).collect();
        Failure { injected, ..Failure::default() }
    }

    fn investigate(count: u64, mut fails: impl FnMut(&[PlannedFault]) -> bool) -> (Conclusion, Finding) {
        let faults: Vec<PlannedFault> = (1..=count).map(lost_response).collect();
        let mut investigation = Investigation::new(failure(&faults));
        loop {
            let faults = investigation.next_faults();
            if let Some(conclusion) = investigation.record(fails(&faults).then(|| failure(&faults))) {
                return (conclusion, investigation.finding);
            }
        }
    }

    #[test]
    fn any_one_or_two_faults_among_many_are_isolated() {
        for count in 1..=20 {
            for first in 1..=count {
                for second in first..=count {
                    let mut needed = vec![lost_response(first), lost_response(second)];
                    needed.dedup();
                    let (conclusion, finding) =
                        investigate(count, |faults| needed.iter().all(|fault| faults.contains(fault)));
                    assert_eq!(conclusion, Conclusion::Confirmed);
                    assert_eq!(finding.failure.faults(), needed);
                }
            }
        }
    }

    #[test]
    fn a_test_that_also_fails_without_faults_is_flaky() {
        assert_eq!(investigate(4, |_| true).0, Conclusion::Flaky(Failure::default()));
    }

    #[test]
    fn a_failure_that_does_not_recur_is_not_confirmed() {
        let (conclusion, finding) = investigate(3, |_| false);
        assert_eq!(conclusion, Conclusion::Unconfirmed);
        assert_eq!((finding.replays, finding.failed_replays, finding.controls), (5, 0, 10));
    }
}
