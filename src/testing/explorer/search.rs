//! The search of one test: the faults that remain, what they have shown, and the verdict.

use std::collections::{BTreeSet, VecDeque};

use streamkeeper_protocol::ApiKey;
use streamkeeper_testkit::faults::chaos::exploration::is_sent_while_idle;
use streamkeeper_testkit::faults::chaos::plan::PlannedFault;
use streamkeeper_testkit::faults::chaos::table::{Likelihood, writes_records};

use super::finding::{Failure, Finding, Status};
use super::run::{SuiteRun, TestLog, is_write};
use super::scope::Scope;

/// A test is given up after this many runs in a row without a result for it.
const ABSENCES_MAX: u32 = 10;
/// The number of runs in which a request may be missing before its fault counts as unreached.
const MISSES_MAX: u32 = 3;

/// The fault for one run of the test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Attempt {
    pub(super) fault: PlannedFault,
    /// The number of runs that have lacked its request.
    misses: u32,
}

/// From the best to the worst. `docs/chaos.md` has the meaning of each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Verdict {
    Passed,
    Accepted,
    Partial,
    Incomplete,
    Undecided,
    Flaky,
    Failing,
    Broken,
}

/// The reason why a search is incomplete.
pub(super) enum Gap {
    /// This many attempts remain.
    Untried(usize),
    /// The API had more requests than are recorded.
    Truncated(ApiKey),
    /// Only the recording had writes of this API.
    NotRepeated(ApiKey),
    /// The tests after an accepted failure did not run.
    LaterTests,
    /// See [`Coverage::has_joint_faults`].
    JointFaults,
    /// An application sent no request to its own listener.
    IdleApplication,
    /// The broker processed a request that the test's own fault had hit.
    Preempted,
    /// See [`TestLog::bypassing`].
    Bypassed,
}

/// What the search has tried.
#[derive(Debug, Default)]
pub(super) struct Coverage {
    pub(super) fault_count: usize,
    pub(super) injected: Vec<PlannedFault>,
    /// The faults whose request did not occur again.
    pub(super) unreached: Vec<PlannedFault>,
    /// Whether other shards have faults for the test.
    is_partial: bool,
    /// Whether the suite stopped at a failure.
    pub(super) lacks_later_tests: bool,
    /// Whether one fault names several requests. All brokers of a test follow one plan, and so do tests with one name.
    has_joint_faults: bool,
}

#[derive(Debug)]
pub(super) struct Search {
    /// The test's first run, without faults.
    pub(super) recording: TestLog,
    pub(super) coverage: Coverage,
    pub(super) findings: Vec<Finding>,
    /// A failure in a run without faults. It ends the search, and later failures of the test prove nothing.
    pub(super) instability: Option<Failure>,
    /// Whether the test passed in any run.
    pub(super) has_passed: bool,
    queue: VecDeque<Attempt>,
    /// The number of attempts that have started, and have no result yet.
    pub(super) open_count: usize,
    /// The number of runs in a row without a result for the test.
    pub(super) absences: u32,
}

impl Coverage {
    pub(super) fn add(&mut self, injected: Option<PlannedFault>) {
        let new = injected.filter(|fault| !self.injected.contains(fault));
        self.injected.extend(new);
    }
}

impl Search {
    pub(super) fn new(test: &str, mut recording: TestLog, scope: &Scope) -> Self {
        let mut queued = scope.order(recording.faults());
        if !scope.has_test(test) {
            // Like a test without requests, it can only fail after another's fault.
            (recording, queued) = (TestLog::default(), Vec::new());
        }
        let is_partial = scope.shard.count > 1 && !queued.is_empty();
        queued.retain(|planned| scope.shard.contains(planned));
        // Every client sends Metadata requests, and their faults do not touch records.
        let mut faults = recording.applicable.iter().filter(|planned| planned.api != ApiKey::Metadata);
        let mut names = BTreeSet::new();
        let has_joint_faults = faults.any(|planned| !names.insert(planned.to_string()));
        Self {
            recording,
            coverage: Coverage { fault_count: queued.len(), is_partial, has_joint_faults, ..Coverage::default() },
            findings: Vec::new(),
            instability: None,
            has_passed: false,
            queue: queued.into_iter().map(Attempt::new).collect(),
            open_count: 0,
            absences: 0,
        }
    }

    /// Whether later runs gave no result for the test.
    pub(super) const fn is_absent(&self) -> bool {
        self.absences >= ABSENCES_MAX
    }

    /// The number of attempts that have not been started.
    pub(super) fn remaining(&self) -> usize {
        if self.instability.is_some() || self.is_absent() { 0 } else { self.queue.len() }
    }

    pub(super) fn peek(&self) -> Option<Attempt> {
        self.queue.front().copied().filter(|_| self.remaining() > 0)
    }

    pub(super) fn next_attempt(&mut self) -> Option<Attempt> {
        self.peek()?;
        self.open_count += 1;
        self.queue.pop_front()
    }

    /// Ends the attempt that `test` had in `run`.
    pub(super) fn record(&mut self, test: &str, attempt: Attempt, run: &SuiteRun) {
        self.open_count -= 1;
        self.absences = 0;
        if run.fault(test).is_some() {
            self.coverage.add(Some(attempt.fault));
        } else if deserves_retry(attempt.fault, run) && !attempt.is_last_try() {
            self.queue.push_back(Attempt { misses: attempt.misses + 1, ..attempt });
        } else {
            self.coverage.unreached.push(attempt.fault);
        }
    }

    /// Counts a fault as tried that is still queued.
    pub(super) fn record_early(&mut self, fault: PlannedFault) {
        self.queue.retain(|attempt| attempt.fault != fault);
        self.coverage.add(Some(fault));
    }

    /// Whether the next fault is a likely one, for a test that nothing has broken yet.
    pub(super) fn is_promising(&self) -> bool {
        let is_likely = |Attempt { fault, .. }| fault.fault.likelihood(fault.api) == Likelihood::Likely;
        !self.has(Status::Confirmed) && self.peek().is_some_and(is_likely)
    }

    /// Ends an attempt that gave no result, and queues it again.
    pub(super) fn record_absence(&mut self, attempt: Attempt) {
        self.open_count -= 1;
        self.absences += 1;
        self.queue.push_back(attempt);
    }

    /// Adds a finding, or merges it into an equal one. Returns whether it is news that this breaks the test.
    pub(super) fn add(&mut self, mut finding: Finding) -> bool {
        let is_confirmed = finding.status == Status::Confirmed;
        let Some(known) = self.findings.iter_mut().find(|known| known.is_like(&finding)) else {
            self.findings.push(finding);
            return is_confirmed;
        };
        let is_newly_confirmed = is_confirmed && known.status == Status::Unconfirmed;
        if is_newly_confirmed {
            std::mem::swap(known, &mut finding);
        }
        for (fault, cause) in finding.cases() {
            if !known.cases().any(|case| case == (fault, cause)) {
                known.others.push((fault, cause.clone()));
            }
        }
        is_newly_confirmed
    }

    /// Drops the findings that rest on a flaky test. Their faults are tried again, because they may break another.
    pub(super) fn retract(&mut self, flaky_test: &str) {
        let is_void = |finding: &mut Finding| finding.failure.cause.failed_test == flaky_test;
        let retracted: Vec<Finding> = self.findings.extract_if(.., is_void).collect();
        self.queue.extend(retracted.iter().flat_map(Finding::cases).map(|(fault, _)| Attempt::new(fault)));
    }

    pub(super) fn gaps(&self) -> Vec<Gap> {
        let Coverage { injected, unreached, lacks_later_tests, has_joint_faults, .. } = &self.coverage;
        let untried = self.remaining().saturating_add(self.open_count);
        let mut gaps = Vec::from_iter((untried > 0).then_some(Gap::Untried(untried)));

        let apis: BTreeSet<ApiKey> = injected.iter().chain(unreached).map(|fault| fault.api).collect();
        for api in apis {
            if !is_sent_while_idle(api) && self.recording.truncated.contains_key(api.name()) {
                gaps.push(Gap::Truncated(api));
            }
            let lacks_first = unreached.iter().any(|fault| fault.is_at(api, 1));
            if writes_records(api) && lacks_first && injected.iter().all(|fault| fault.api != api) {
                gaps.push(Gap::NotRepeated(api));
            }
        }
        if *lacks_later_tests && !self.has(Status::Confirmed) {
            gaps.push(Gap::LaterTests);
        }
        if self.recording.active_application_count < self.recording.application_count {
            gaps.push(Gap::IdleApplication);
        }
        gaps.extend((self.recording.processed_preempted_count > 0).then_some(Gap::Preempted));
        gaps.extend((!self.recording.bypassing.is_empty()).then_some(Gap::Bypassed));
        gaps.extend(has_joint_faults.then_some(Gap::JointFaults));
        gaps
    }

    /// Returns `None` for a test that has no requests and has never failed.
    pub(super) fn verdict(&self) -> Option<Verdict> {
        let is_complete = self.gaps().is_empty();
        let has_injected = !self.coverage.injected.is_empty();
        Some(if self.has(Status::Confirmed) {
            Verdict::Broken
        } else if self.instability.is_some() {
            if self.has_passed { Verdict::Flaky } else { Verdict::Failing }
        } else if self.has(Status::Unconfirmed) || self.has(Status::Undecided) || self.is_absent() {
            Verdict::Undecided
        } else if self.recording.request_count == 0 && self.recording.preempted_count == 0 {
            return None;
        } else if is_complete && self.coverage.is_partial {
            Verdict::Partial
        } else if is_complete
            && !has_injected
            && self.recording.applicable.is_empty()
            && !self.recording.setup.is_empty()
        {
            // Nothing was written outside the tests, and the other requests have moved into them.
            return None;
        } else if !has_injected && self.remaining() + self.open_count == 0 {
            Verdict::Undecided
        } else if !is_complete {
            Verdict::Incomplete
        } else if self.has(Status::Accepted) {
            Verdict::Accepted
        } else {
            Verdict::Passed
        })
    }

    pub(super) fn has(&self, status: Status) -> bool {
        self.findings.iter().any(|finding| finding.status == status)
    }
}

impl Attempt {
    pub(super) const fn new(fault: PlannedFault) -> Self {
        Self { fault, misses: 0 }
    }

    /// Whether the fault counts as unreached if its request is missing once more.
    pub(super) const fn is_last_try(&self) -> bool {
        self.misses + 1 == MISSES_MAX
    }
}

/// Whether a fault is tried again after `run` lacked its request. A warm process may end before a heartbeat that a new one
/// sends. The number of lookups and empty fetches also varies between new processes.
fn deserves_retry(PlannedFault { api, fault, .. }: PlannedFault, run: &SuiteRun) -> bool {
    is_write(api)
        || fault.is_at_records()
        || (run.is_repeated && !matches!(api, ApiKey::Metadata | ApiKey::FindCoordinator | ApiKey::Fetch))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missed_fetch_is_tried_again_only_if_it_had_records() {
        let faults = ["Fetch#2:revoke_before", "Fetch#2:kill_app_after_read", "Fetch#2:kill_app"];
        assert_eq!(faults.map(|text| deserves_retry(text.parse().unwrap(), &SuiteRun::default())), [true, true, false]);
    }
}
