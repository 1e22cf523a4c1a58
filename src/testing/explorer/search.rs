//! The search of one test: the faults that remain, what they have shown, and the verdict.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::iter::StepBy;
use std::ops::RangeInclusive;

use streamkeeper_broker::faults::chaos::exploration::{Trial, is_sent_while_idle};
use streamkeeper_broker::faults::chaos::plan::{ChaosFault, PlannedFault};
use streamkeeper_protocol::ApiKey;

use super::finding::{Failure, Finding, Standing};
use super::run::{SuiteRun, TestLog, is_write};
use super::scope::Scope;

/// A test is given up after this many runs in a row without a result for it.
const ABSENCES_MAX: u32 = 10;
/// The number of runs in which a request may be missing before its fault counts as unreached.
const MISSES_MAX: u32 = 3;

/// The faults for one run of the test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Attempt {
    Single {
        fault: PlannedFault,
        misses: u32,
    },
    Seed(u64),
    /// Faults of an earlier run.
    Replay(Vec<PlannedFault>),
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
    Vanished(ApiKey),
    /// The tests after an accepted failure did not run.
    LaterTests,
    /// See [`Coverage::has_joint_faults`].
    JointFaults,
    /// An application sent no request to its own listener.
    IdleApplication,
    /// The broker processed a request that the test's own fault had hit.
    Preempted,
    /// See [`TestLog::has_late_writes`].
    LateWrites,
}

/// What the search has tried.
#[derive(Debug, Default)]
pub(super) struct Coverage {
    pub(super) single_count: usize,
    /// The single faults that were injected, by API.
    pub(super) injected: BTreeMap<ApiKey, usize>,
    /// The single faults whose request did not occur again.
    pub(super) unreached: Vec<PlannedFault>,
    pub(super) seed_count: usize,
    pub(super) seeds_tried: usize,
    /// The number of faults that the seeds injected.
    pub(super) seed_faults: usize,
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
    seeds: StepBy<RangeInclusive<u64>>,
    /// The number of attempts that have started, and have no result yet.
    pub(super) open_count: usize,
    /// The number of runs in a row without a result for the test.
    pub(super) absences: u32,
}

impl Search {
    pub(super) fn new(recording: TestLog, scope: &Scope) -> Self {
        let mut singles = scope.singles(&recording.applicable);
        let is_partial = scope.shard.count > 1 && !singles.is_empty();
        singles.retain(|planned| scope.shard.contains(planned));
        let last_seed = if recording.request_count == 0 || scope.seeded_kinds().is_empty() { 0 } else { scope.seeds };
        let seeds = (scope.shard.number.into()..=last_seed).step_by(scope.shard.count.into());
        let (seed_count, _) = seeds.size_hint();
        // Every client sends Metadata requests, and those are only delayed.
        let mut faults = recording.applicable.iter().filter(|planned| planned.api != ApiKey::Metadata);
        let mut names = BTreeSet::new();
        let has_joint_faults = faults.any(|planned| !names.insert(planned.to_string()));
        Self {
            recording,
            coverage: Coverage {
                single_count: singles.len(),
                seed_count,
                is_partial,
                has_joint_faults,
                ..Coverage::default()
            },
            findings: Vec::new(),
            instability: None,
            has_passed: false,
            queue: singles.into_iter().map(|fault| Attempt::Single { fault, misses: 0 }).collect(),
            seeds,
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
        if self.instability.is_some() || self.is_absent() {
            return 0;
        }
        let (seed_count, _) = self.seeds.size_hint();
        self.queue.len().saturating_add(seed_count)
    }

    pub(super) fn next_attempt(&mut self) -> Option<Attempt> {
        if self.remaining() == 0 {
            return None;
        }
        self.open_count += 1;
        // A last try ends the reused process, so the seeds come before it.
        let is_seed_due = self.queue.front().is_none_or(Attempt::is_last_try);
        if is_seed_due && let Some(seed) = self.seeds.next() {
            return Some(Attempt::Seed(seed));
        }
        self.queue.pop_front()
    }

    /// Ends the attempt that `test` had in `run`.
    pub(super) fn record(&mut self, test: &str, attempt: &Attempt, run: &SuiteRun) {
        let injected_count = run.faults(test).len();
        self.open_count -= 1;
        self.absences = 0;
        match *attempt {
            Attempt::Single { fault, .. } if injected_count > 0 => {
                *self.coverage.injected.entry(fault.api).or_default() += 1;
            }
            Attempt::Single { fault, misses } if deserves_retry(fault, run) && !attempt.is_last_try() => {
                self.queue.push_back(Attempt::Single { fault, misses: misses + 1 });
            }
            Attempt::Single { fault, .. } => self.coverage.unreached.push(fault),
            Attempt::Seed(_) => {
                self.coverage.seeds_tried += 1;
                self.coverage.seed_faults += injected_count;
            }
            Attempt::Replay(_) => {}
        }
    }

    /// Ends an attempt that gave no result, and queues it again.
    pub(super) fn record_absence(&mut self, attempt: Attempt) {
        self.open_count -= 1;
        self.absences += 1;
        self.queue.push_back(attempt);
    }

    pub(super) fn queue_replay(&mut self, faults: Vec<PlannedFault>) {
        if !faults.is_empty() {
            self.queue.push_back(Attempt::Replay(faults));
        }
    }

    /// Adds a finding, or merges it into the one with its cause.
    pub(super) fn add(&mut self, mut finding: Finding) {
        let Some(known) = self.findings.iter_mut().find(|known| known.failure.cause == finding.failure.cause) else {
            return self.findings.push(finding);
        };
        if known.standing == Standing::Unconfirmed && finding.standing == Standing::Confirmed {
            std::mem::swap(known, &mut finding);
        }
        for faults in finding.fault_lists() {
            if !known.fault_lists().any(|listed| listed == faults) {
                known.others.push(faults);
            }
        }
    }

    /// Drops the findings that rest on a flaky test. Their faults are tried again, because they may break another.
    pub(super) fn retract(&mut self, flaky_test: &str) {
        let is_void = |finding: &mut Finding| finding.failure.cause.failed_test == flaky_test;
        let retracted: Vec<Finding> = self.findings.extract_if(.., is_void).collect();
        for faults in retracted.iter().flat_map(Finding::fault_lists) {
            self.queue_replay(faults);
        }
    }

    pub(super) fn gaps(&self) -> Vec<Gap> {
        let Coverage { injected, unreached, lacks_later_tests, has_joint_faults, .. } = &self.coverage;
        let untried = self.remaining().saturating_add(self.open_count);
        let mut gaps = Vec::from_iter((untried > 0).then_some(Gap::Untried(untried)));

        let apis: BTreeSet<ApiKey> = injected.keys().copied().chain(unreached.iter().map(|fault| fault.api)).collect();
        for api in apis {
            if !is_sent_while_idle(api) && self.recording.truncated.contains_key(api.name()) {
                gaps.push(Gap::Truncated(api));
            }
            let lacks_first = unreached.iter().any(|fault| fault.is_at(api, 1));
            if is_write(api) && lacks_first && !injected.contains_key(&api) {
                gaps.push(Gap::Vanished(api));
            }
        }
        if *lacks_later_tests && !self.has(Standing::Confirmed) {
            gaps.push(Gap::LaterTests);
        }
        if self.recording.active_application_count < self.recording.application_count {
            gaps.push(Gap::IdleApplication);
        }
        gaps.extend((self.recording.processed_preempted_count > 0).then_some(Gap::Preempted));
        gaps.extend(self.recording.has_late_writes.then_some(Gap::LateWrites));
        gaps.extend(has_joint_faults.then_some(Gap::JointFaults));
        gaps
    }

    /// Returns `None` for a test that has no requests and has never failed.
    pub(super) fn verdict(&self) -> Option<Verdict> {
        let is_complete = self.gaps().is_empty();
        let has_injected = !self.coverage.injected.is_empty() || self.coverage.seed_faults > 0;
        Some(if self.has(Standing::Confirmed) {
            Verdict::Broken
        } else if self.instability.is_some() {
            if self.has_passed { Verdict::Flaky } else { Verdict::Failing }
        } else if self.has(Standing::Unconfirmed) || self.is_absent() {
            Verdict::Undecided
        } else if self.recording.request_count == 0 && self.recording.preempted_count == 0 {
            return self.recording.has_late_writes.then_some(Verdict::Incomplete);
        } else if is_complete && self.coverage.is_partial {
            Verdict::Partial
        } else if !has_injected {
            Verdict::Undecided
        } else if !is_complete {
            Verdict::Incomplete
        } else if self.has(Standing::Accepted) {
            Verdict::Accepted
        } else {
            Verdict::Passed
        })
    }

    fn has(&self, standing: Standing) -> bool {
        self.findings.iter().any(|finding| finding.standing == standing)
    }
}

impl Attempt {
    pub(super) fn trial(&self, scope: &Scope) -> Trial {
        match self {
            Self::Single { fault, .. } => Trial::Faults(vec![*fault]),
            Self::Seed(seed) => Trial::Seed { seed: *seed, kinds: scope.seeded_kinds() },
            Self::Replay(faults) => Trial::Faults(faults.clone()),
        }
    }

    /// Whether the fault counts as unreached if its request is missing once more.
    pub(super) const fn is_last_try(&self) -> bool {
        matches!(self, Self::Single { misses, .. } if *misses + 1 == MISSES_MAX)
    }
}

/// Whether a fault is tried again after `run` lacked its request. A warm process may end before a heartbeat that a new one
/// sends. The number of lookups and empty fetches also varies between new processes.
fn deserves_retry(PlannedFault { api, fault, .. }: PlannedFault, run: &SuiteRun) -> bool {
    let is_at_records = matches!(fault, ChaosFault::Revoke(_) | ChaosFault::AtRead(_));
    is_write(api)
        || is_at_records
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
