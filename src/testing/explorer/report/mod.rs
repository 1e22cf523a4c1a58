//! The result of an exploration: a verdict for each test, and what was not covered.

mod files;
mod text;

use std::collections::BTreeSet;
use std::path::PathBuf;

pub use files::ReportDirectory;

use streamkeeper_base::types::printable::{pluralize, quoted};
use streamkeeper_testkit::faults::chaos::ChaosKind;
use streamkeeper_testkit::faults::chaos::exploration::WHOLE_COMMAND;
use streamkeeper_testkit::faults::chaos::plan::{PlannedFault, Replay};
use streamkeeper_testkit::faults::chaos::subject::Subject;

use super::acceptance::{Entry, Rule};
use super::explore::{Explorer, Stop};
use super::finding::{Failure, Finding, Status};
use super::run::TestLog;
use super::search::{Search, Verdict};

/// The exit code if no fault is known to break a test, but the result is not a pass.
pub const NO_VERDICT: u8 = 3;
/// The number of items that are named in one line.
const NAMED_MAX: usize = 3;

pub struct Report<'a> {
    explorer: &'a Explorer,
    /// The worst come last, where they stay on the screen.
    tests: Vec<TestReport<'a>>,
    /// The files with the output of failed runs.
    logs: Vec<(&'a Failure, PathBuf)>,
}

struct TestReport<'a> {
    name: &'a str,
    verdict: Verdict,
    search: &'a Search,
}

impl<'a> Report<'a> {
    pub fn new(explorer: &'a Explorer) -> Self {
        let tests = explorer.tests.iter();
        let mut tests: Vec<_> =
            tests.filter_map(|(name, search)| Some(TestReport { name, verdict: search.verdict()?, search })).collect();
        tests.sort_by_key(|test| test.verdict);
        Self { explorer, tests, logs: Vec::new() }
    }

    pub fn exit_code(&self) -> u8 {
        let of_worst = self.tests.last().map_or(NO_VERDICT, |test| exit_code_of(test.verdict));
        if of_worst == 0 && self.is_interrupted() { NO_VERDICT } else { of_worst }
    }

    fn is_interrupted(&self) -> bool {
        matches!(self.explorer.stop, Some(Stop::Signal | Stop::Deadline))
    }

    /// Whether every test got all faults of this shard.
    fn is_complete(&self) -> bool {
        let is_complete =
            |search: &Search| search.gaps().is_empty() && search.instability.is_none() && !search.is_absent();
        !self.is_interrupted() && self.tests.iter().all(|test| is_complete(test.search))
    }

    fn title<'name>(&self, test: &'name str) -> &'name str {
        match test {
            WHOLE_COMMAND if self.explorer.recording.named_tests().next().is_none() => "the whole command",
            WHOLE_COMMAND => "the rest of the command",
            _ => test,
        }
    }

    fn replay(&self, fault: PlannedFault, subject: Option<Subject>) -> String {
        let spared = self.explorer.recording.spared.iter().cloned().collect();
        Replay { faults: vec![fault], spared, subject }.to_string()
    }

    fn log_of(&self, failure: &Failure) -> Option<String> {
        self.logs.iter().find(|(logged, _)| std::ptr::eq(*logged, failure)).map(|(_, path)| path.display().to_string())
    }

    /// The tests that passed without a request that can get a fault, or were skipped.
    fn untouched_tests(&self) -> Vec<String> {
        let names = self.explorer.recording.named_tests().map(|(name, _)| name);
        let names = names.filter(|name| self.explorer.options.scope.has_test(name));
        names.filter(|name| self.explorer.tests.get(*name).and_then(Search::verdict).is_none()).cloned().collect()
    }

    /// The entries of `--accept` that are known to have no effect, each with the reason.
    fn stale_entries(&self) -> Vec<(&Entry, &'static str)> {
        let Explorer { options, recording, tests, .. } = self.explorer;
        let has_tried_all = self.is_complete() && options.scope.shard.count == 1 && options.scope.replay.is_none();
        let is_used = |entry: &Entry| {
            let mut cases = tests.values().flat_map(|search| &search.findings).flat_map(Finding::cases);
            cases.any(|(_, cause)| !entry.covered(cause).is_empty())
        };
        let reason = |entry: &Entry| match &entry.rule {
            Rule::Spare(client) => (!recording.spared.contains(client)).then_some("spared no client"),
            Rule::Accept { test: Some(test), .. } if !tests.keys().any(|name| test.matches(name)) => {
                Some("names no test that ran")
            }
            Rule::Accept { .. } => (has_tried_all && !is_used(entry)).then_some("matched no failure"),
        };
        options.acceptance.entries.iter().filter_map(|entry| Some((entry, reason(entry)?))).collect()
    }

    /// Lists what the exploration as a whole has left out.
    fn omissions(&self) -> Vec<String> {
        let mut lines = self.omitted_faults();
        let Explorer { recording, has_overlap, repeated_runs, tests, .. } = self.explorer;
        let untouched = self.untouched_tests();
        if !untouched.is_empty() {
            let count = pluralize(untouched.len(), "test");
            lines
                .push(format!("{count}, skipped or without a request that can get a fault: {}.", first_of(&untouched)));
        }
        if !recording.spared.is_empty() {
            let clients: Vec<String> = recording.spared.iter().map(ToString::to_string).collect();
            lines.push(format!("The requests of the spared clients: {}.", clients.join(", ")));
        }
        let preempted = recording.tests.iter().filter(|(_, log)| log.preempted_count > 0);
        let preempted: Vec<String> =
            preempted.map(|(name, log)| format!("{} in {}", log.preempted_count, self.title(name))).collect();
        if !preempted.is_empty() {
            lines.push(format!("The requests that a test's own faults hit: {}.", first_of(&preempted)));
        }
        for (client, faults) in &recording.exempt {
            let faults = faults.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
            lines.push(format!("The faults that stall KafkaJS, which client {} may be: {faults}.", quoted(client)));
        }
        if !recording.impatient.is_empty() && self.explorer.options.scope.includes(ChaosKind::Refuse) {
            let clients: Vec<String> = recording.impatient.iter().map(|client| quoted(client)).collect();
            lines.push(format!("The fault refuse, from which client {} may not recover.", first_of(&clients)));
        }
        if *has_overlap {
            lines.push(
                "Each test on its own, because tests share a broker concurrently. Run them in sequence.".to_owned(),
            );
        }
        if tests.values().filter(|search| search.recording.request_count > 0).count() > 1 {
            lines.push("Failures that another test's fault in the same run cancels, if tests share data.".to_owned());
        }
        if tests.values().any(|search| search.instability.is_some()) {
            lines.push("Failures that are hidden by those that occur without faults.".to_owned());
        }
        if tests.values().flat_map(|search| &search.findings).any(|finding| finding.status == Status::Accepted) {
            lines.push(
                "What accepted failures hide: later checks, losses outside Kafka, and unreported failures.".to_owned(),
            );
        }
        if *repeated_runs > 0 {
            let count = pluralize(repeated_runs, "run");
            lines.push(format!(
                "Failures that leftover state hides: {count} reused a process. --isolate prevents that."
            ));
        }
        lines
    }

    fn omitted_faults(&self) -> Vec<String> {
        let Explorer { options, recording, stop, .. } = self.explorer;
        let scope = &options.scope;
        let reason = stop.map(|stop| match stop {
            Stop::Time => "the time ran out. Raise --time or --jobs, or use --shard",
            Stop::Runs => "the limit of --runs was reached",
            Stop::Deadline => "the time ran out during a run, which a fault may have hung. Raise --time",
            Stop::Signal => "the command was stopped",
            Stop::Finding => "--fail-fast or --replay ended the search",
        });
        let mut lines = Vec::from_iter(reason.map(|reason| format!("The remaining faults, because {reason}.")));
        if let Some(replay) = &scope.replay {
            let (PlannedFault { api, fault, .. }, test) = (replay.fault, self.title(&replay.test));
            lines.push(format!("Everything but {} at the {} requests of {test}.", fault.name(), api.name()));
        }
        if scope.shard.count > 1 {
            lines.push(format!("The faults outside shard {}.", scope.shard));
        }
        let truncated: BTreeSet<_> = recording.tests.values().flat_map(|log| &log.truncated).collect();
        if !truncated.is_empty() {
            let limits: Vec<String> = truncated.iter().map(|(api, limit)| format!("{limit} {api}")).collect();
            lines.push(format!("The faults beyond a test's first requests of these APIs: {}.", limits.join(", ")));
        }
        let omitted_kinds = ChaosKind::explored().into_iter().filter(|kind| !scope.includes(*kind));
        let omitted_kinds: Vec<&str> = omitted_kinds.map(ChaosKind::name).collect();
        if !omitted_kinds.is_empty() {
            lines.push(format!("The kinds that --kinds omits: {}.", omitted_kinds.join(", ")));
        }
        let has_restarts = |log: &TestLog| log.faults().any(|planned| planned.fault.kind() == ChaosKind::KillApp);
        if recording.tests.values().any(|log| log.request_count > 0 && !has_restarts(log)) {
            lines.push("Restarts of an application that the fixture does not run as a process.".to_owned());
        }
        if recording.tests.values().any(|log| log.application_count > 0) {
            lines.push("The last commit of an application that the test is stopping.".to_owned());
        }
        lines.push("Combinations of faults.".to_owned());
        lines
    }
}

const fn exit_code_of(verdict: Verdict) -> u8 {
    match verdict {
        Verdict::Passed | Verdict::Accepted | Verdict::Partial => 0,
        Verdict::Incomplete | Verdict::Undecided | Verdict::Flaky | Verdict::Failing => NO_VERDICT,
        Verdict::Broken => 1,
    }
}

const fn verdict_name(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Passed => "passed",
        Verdict::Accepted => "accepted",
        Verdict::Partial => "partial",
        Verdict::Incomplete => "incomplete",
        Verdict::Undecided => "undecided",
        Verdict::Flaky => "flaky",
        Verdict::Failing => "failing",
        Verdict::Broken => "broken",
    }
}

fn first_of(items: &[String]) -> String {
    match items.split_at_checked(NAMED_MAX) {
        Some((named, others @ [_, ..])) => format!("{} and {} more", named.join(", "), others.len()),
        _ => items.join(", "),
    }
}
