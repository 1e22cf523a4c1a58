//! Chooses the faults for each run of one test, and reaches a verdict on it.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::investigation::{Conclusion, Failure, Finding, Investigation};
use super::suite::TestLog;
use crate::protocol::ApiKey;
use crate::server::chaos::ChaosKind;
use crate::server::chaos::exploration::{Language, Trial};
use crate::server::chaos::plan::{ChaosFault, PlannedFault};

/// A test is given up after this many runs in a row that did not include it.
const ABSENCES_MAX: u32 = 10;

/// The faults to try.
#[derive(Clone, Debug)]
pub(super) struct Scope {
    pub(super) kinds: Vec<ChaosKind>,
    pub(super) outage: Option<Duration>,
    pub(super) seeds: u64,
}

/// One run of the test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Attempt {
    Single(PlannedFault),
    Seed(u64),
    /// A step of an investigation.
    Replay(Vec<PlannedFault>),
}

#[derive(Debug)]
pub(super) enum AttemptResult {
    Passed {
        injected_count: usize,
    },
    Failed(Failure),
    /// The suite skipped the test, or ended before it.
    Absent,
}

/// The reason why a test's search has ended early.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Broken(Finding),
    /// The test failed in this run without faults.
    Flaky(Failure),
    /// Later runs did not include the test.
    Absent,
}

/// What the search has tried.
#[derive(Debug, Default)]
pub(super) struct Coverage {
    pub(super) request_count: usize,
    pub(super) single_count: usize,
    /// The single faults that were injected, by API.
    pub(super) injected: BTreeMap<ApiKey, usize>,
    /// The single faults whose request did not occur again.
    pub(super) unreached: Vec<PlannedFault>,
    /// The APIs with requests that were not recorded, each with the number that were.
    pub(super) truncated: BTreeMap<String, u64>,
    pub(super) seeds: u64,
    /// The number of faults that the seeds injected.
    pub(super) seed_faults: usize,
    pub(super) could_have_outage: bool,
}

#[derive(Debug)]
pub(super) struct Search {
    pub(super) language: Option<Language>,
    pub(super) coverage: Coverage,
    pub(super) verdict: Option<Verdict>,
    /// The first failure that was not confirmed.
    pub(super) unconfirmed: Option<Finding>,
    pub(super) investigation: Option<Investigation>,
    /// Whether a run of the investigation is in progress. Its steps depend on each other.
    is_replaying: bool,
    /// Failures of concurrent runs, which wait for the current investigation.
    suspects: VecDeque<Failure>,
    queue: VecDeque<Attempt>,
    /// The seeds that have not been queued.
    seeds: std::ops::RangeInclusive<u64>,
    absences: u32,
}

impl Search {
    /// Plans the search for a test from its run without faults.
    pub(super) fn new(log: TestLog, scope: &Scope) -> Self {
        let could_have_outage = log.applicable.iter().any(|planned| matches!(planned.fault, ChaosFault::Outage(_)));
        let mut singles: Vec<PlannedFault> =
            log.applicable.iter().filter_map(|planned| scope.admit(*planned)).collect();
        singles.sort_by_cached_key(|planned| (rank(planned), planned.request, planned.to_string()));
        // A test with several brokers has recorded some faults more than once.
        singles.dedup();

        let coverage = Coverage {
            request_count: log.request_count,
            single_count: singles.len(),
            truncated: log.truncated,
            could_have_outage,
            ..Coverage::default()
        };
        Self {
            language: log.language,
            coverage,
            verdict: None,
            unconfirmed: None,
            investigation: None,
            is_replaying: false,
            suspects: VecDeque::new(),
            queue: singles.into_iter().map(Attempt::Single).collect(),
            seeds: 1..=scope.seeds,
            absences: 0,
        }
    }

    /// The number of single faults and seeds that have not been started.
    pub(super) fn remaining(&self) -> usize {
        if self.verdict.is_some() {
            return 0;
        }
        let (seed_count, _) = self.seeds.size_hint();
        self.queue.len().saturating_add(seed_count)
    }

    /// Returns the next step of an investigation, if one can start now.
    pub(super) fn next_replay(&mut self) -> Option<Attempt> {
        if self.verdict.is_some() || self.is_replaying {
            return None;
        }
        let faults = self.investigation.as_ref()?.next_faults();
        self.is_replaying = true;
        Some(Attempt::Replay(faults))
    }

    /// Returns the next single fault or seed. The search waits while a failure is investigated.
    pub(super) fn next_attempt(&mut self) -> Option<Attempt> {
        if self.verdict.is_some() || self.investigation.is_some() {
            return None;
        }
        self.queue.pop_front().or_else(|| self.seeds.next().map(Attempt::Seed))
    }

    pub(super) fn record(&mut self, attempt: Attempt, result: AttemptResult) {
        if self.verdict.is_some() {
            return;
        }
        let (injected_count, failure) = match result {
            AttemptResult::Absent => return self.record_absence(attempt),
            AttemptResult::Passed { injected_count } => (injected_count, None),
            AttemptResult::Failed(failure) => (failure.injected.len(), Some(failure)),
        };
        self.absences = 0;

        match attempt {
            Attempt::Replay(_) => return self.record_replay(failure),
            Attempt::Single(planned) if injected_count == 0 => self.coverage.unreached.push(planned),
            Attempt::Single(planned) => *self.coverage.injected.entry(planned.api).or_default() += 1,
            Attempt::Seed(_) => {
                self.coverage.seeds += 1;
                self.coverage.seed_faults += injected_count;
            }
        }
        match failure {
            None => {}
            Some(failure) if failure.injected.is_empty() => self.verdict = Some(Verdict::Flaky(failure)),
            Some(failure) if self.investigation.is_some() => self.suspects.push_back(failure),
            Some(failure) => self.investigation = Some(Investigation::new(failure)),
        }
    }

    fn record_absence(&mut self, attempt: Attempt) {
        match attempt {
            Attempt::Replay(_) => self.is_replaying = false,
            Attempt::Single(_) | Attempt::Seed(_) => self.queue.push_front(attempt),
        }
        self.absences += 1;
        if self.absences == ABSENCES_MAX {
            self.verdict = Some(Verdict::Absent);
        }
    }

    fn record_replay(&mut self, failure: Option<Failure>) {
        self.is_replaying = false;
        let mut investigation = self.investigation.take().expect("only an investigation starts a replay");
        match investigation.record(failure) {
            None => self.investigation = Some(investigation),
            Some(Conclusion::Confirmed) => self.verdict = Some(Verdict::Broken(investigation.finding)),
            Some(Conclusion::Flaky(failure)) => self.verdict = Some(Verdict::Flaky(failure)),
            Some(Conclusion::Unconfirmed) => {
                self.unconfirmed.get_or_insert(investigation.finding);
                self.investigation = self.suspects.pop_front().map(Investigation::new);
            }
        }
    }
}

impl Attempt {
    pub(super) fn trial(&self, scope: &Scope) -> Trial {
        match self {
            Self::Single(planned) => Trial::Faults(vec![*planned]),
            Self::Seed(seed) => Trial::Seed { seed: *seed, kinds: scope.kinds.clone() },
            Self::Replay(faults) => Trial::Faults(faults.clone()),
        }
    }
}

impl Scope {
    /// Returns a recorded fault as it is to be tried, or `None` if it is out of scope.
    fn admit(&self, planned: PlannedFault) -> Option<PlannedFault> {
        match planned.fault {
            ChaosFault::Outage(_) => Some(PlannedFault { fault: ChaosFault::Outage(self.outage?), ..planned }),
            fault if self.kinds.contains(&fault.kind()) => Some(planned),
            _ => None,
        }
    }
}

/// Orders the faults, so that those which most often lose or duplicate records come first.
fn rank(planned: &PlannedFault) -> u8 {
    use ChaosFault::{Abort, Crash, Delay, Disconnect, Error, ErrorAfterWrite, Fence, LostResponse, Outage};

    let is_commit = matches!(
        planned.api,
        ApiKey::OffsetCommit | ApiKey::TxnOffsetCommit | ApiKey::EndTxn | ApiKey::ShareAcknowledge
    );
    let is_produce = planned.api == ApiKey::Produce;
    match planned.fault {
        Outage(_) | Abort => 0,
        LostResponse if is_produce => 0,
        Fence if is_commit => 0,
        Fence => 1,
        Error(_) | ErrorAfterWrite(_) | LostResponse if is_produce || is_commit => 1,
        Disconnect | Crash(_) if is_produce || is_commit => 2,
        Error(_) | ErrorAfterWrite(_) | LostResponse => 3,
        Disconnect | Crash(_) => 4,
        Delay(_) => 5,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::chaos::investigation::tests::failure;
    use crate::server::chaos::plan::parse_plan;

    fn fault(text: &str) -> PlannedFault {
        text.parse().unwrap()
    }

    fn search(kinds: &[ChaosKind], outage: Option<Duration>) -> Search {
        let recorded =
            ["Fetch#1:delay=1s", "Produce#2:lost_response", "Produce#1:outage=0s", "Produce#1:lost_response"];
        let mut applicable = parse_plan("Metadata#1:disconnect").unwrap();
        applicable.extend(recorded.iter().chain(&recorded).map(|text| fault(text)));
        let log = TestLog { applicable, ..TestLog::default() };
        Search::new(log, &Scope { kinds: kinds.to_vec(), outage, seeds: 1 })
    }

    fn attempts(mut search: Search) -> Vec<Attempt> {
        std::iter::from_fn(|| search.next_attempt()).collect()
    }

    #[test]
    fn each_fault_is_tried_once_with_the_likely_ones_first_and_then_the_seeds() {
        let single = |text| Attempt::Single(fault(text));
        let all = [
            single("Produce#1:lost_response"),
            single("Produce#2:lost_response"),
            single("Metadata#1:disconnect"),
            single("Fetch#1:delay=1s"),
            Attempt::Seed(1),
        ];
        assert_eq!(attempts(search(ChaosKind::ALL, None)), all);

        let selected = [single("Produce#1:outage=3s"), single("Fetch#1:delay=1s"), Attempt::Seed(1)];
        assert_eq!(attempts(search(&[ChaosKind::Delay], Some(Duration::from_secs(3)))), selected);
    }

    #[test]
    fn a_concurrent_failure_is_investigated_if_the_first_is_not_confirmed() {
        let mut search = search(ChaosKind::ALL, None);
        let faults = [fault("Produce#1:lost_response"), fault("Produce#2:lost_response")];
        let started = [search.next_attempt().unwrap(), search.next_attempt().unwrap()];
        for (attempt, fault) in started.into_iter().zip(faults) {
            search.record(attempt, AttemptResult::Failed(failure(&[fault])));
        }

        while let Some(attempt) = search.next_replay() {
            assert_eq!(search.next_replay().or(search.next_attempt()), None, "a replay runs alone");
            let result = if attempt == Attempt::Replay(vec![faults[1]]) {
                AttemptResult::Failed(failure(&faults[1..]))
            } else {
                AttemptResult::Passed { injected_count: 0 }
            };
            search.record(attempt, result);
        }
        assert_eq!(search.unconfirmed.unwrap().failure.faults(), faults[..1]);
        let Some(Verdict::Broken(finding)) = search.verdict else { panic!("{:?}", search.verdict) };
        assert_eq!(finding.failure.faults(), faults[1..]);
    }

    #[test]
    fn an_attempt_is_repeated_until_the_test_has_been_absent_too_often() {
        let mut search = search(ChaosKind::ALL, None);
        for _ in 0..ABSENCES_MAX {
            let attempt = search.next_attempt().unwrap();
            assert_eq!(attempt, Attempt::Single(fault("Produce#1:lost_response")));
            search.record(attempt, AttemptResult::Absent);
        }
        assert_eq!(search.verdict, Some(Verdict::Absent));
    }
}
