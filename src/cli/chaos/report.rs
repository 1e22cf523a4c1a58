//! The report of `streamkeeper chaos`: a verdict for each test, and what was not covered.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::process::ExitCode;

use super::explore::{Explorer, Stop};
use super::investigation::{Failure, Finding};
use super::search::{Coverage, Search, Verdict};
use crate::http::explain::pluralize;
use crate::server::chaos::ChaosKind;
use crate::server::chaos::exploration::{Language, WHOLE_COMMAND};
use crate::server::chaos::plan::PlannedFault;
use crate::types::printable::printable;

/// The exit code if no fault is known to break a test, but the result is not a pass.
const NO_VERDICT: u8 = 3;
/// The number of unreached faults that are named for one test.
const UNREACHED_NAMED_MAX: usize = 3;

/// The summary of one test, from the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Status {
    Passed,
    Undecided,
    Flaky,
    Broken,
}

impl Status {
    fn of(search: &Search) -> Self {
        let has_injected = !search.coverage.injected.is_empty() || search.coverage.seed_faults > 0;
        match search.verdict {
            Some(Verdict::Broken(_)) => Self::Broken,
            Some(Verdict::Flaky(_)) => Self::Flaky,
            None if suspect(search).is_none() && has_injected => Self::Passed,
            Some(Verdict::Absent) | None => Self::Undecided,
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Undecided => "undecided",
            Self::Flaky => "flaky",
            Self::Broken => "broken",
        }
    }
}

pub(super) fn exit_code(explorer: &Explorer) -> ExitCode {
    let is_in_doubt =
        explorer.stop == Some(Stop::Signal) || explorer.has_other_failure || explorer.has_unattributed_failure;
    match explorer.tests.values().map(Status::of).max() {
        Some(Status::Broken) => ExitCode::FAILURE,
        Some(Status::Passed) if !is_in_doubt => ExitCode::SUCCESS,
        _ => ExitCode::from(NO_VERDICT),
    }
}

pub(super) fn text(explorer: &Explorer) -> String {
    let mut tests: Vec<(&String, &Search)> = explorer.tests.iter().collect();
    // The worst come last, where they stay on the screen.
    tests.sort_by_key(|(_, search)| Status::of(search));

    let mut lines = Vec::new();
    for (name, search) in &tests {
        let name = if *name == WHOLE_COMMAND { "the whole command" } else { name.as_str() };
        lines.push(String::new());
        lines.push(format!("{} {name}", Status::of(search).name().to_uppercase()));
        lines.extend(indented(details(search, explorer.scope.seeds)));
    }
    let omissions = omissions(explorer);
    if !omissions.is_empty() {
        lines.push(String::new());
        lines.push("Not covered:".to_owned());
        lines.extend(indented(omissions));
    }

    let mut counts = Vec::new();
    for status in [Status::Broken, Status::Flaky, Status::Undecided, Status::Passed] {
        let count = tests.iter().filter(|(_, search)| Status::of(search) == status).count();
        if count > 0 {
            counts.push(format!("{count} {}", status.name()));
        }
    }
    let seconds = explorer.started.elapsed().as_secs();
    lines.push(String::new());
    let extent = if explorer.stop.is_some() { ", with faults left to try" } else { "" };
    lines.push(format!("{} ({}, {seconds} s){extent}", counts.join(", "), pluralize(explorer.runs, "run")));

    let mut text = String::new();
    for line in lines {
        let _ = writeln!(text, "{}", printable(line.trim_end()));
    }
    text
}

/// A failure with faults that was not confirmed, or whose investigation was interrupted.
fn suspect(search: &Search) -> Option<&Finding> {
    let interrupted = search.investigation.as_ref().map(|investigation| &investigation.finding);
    interrupted.or(search.unconfirmed.as_ref())
}

fn details(search: &Search, seeds: u64) -> Vec<String> {
    match &search.verdict {
        Some(Verdict::Broken(finding)) => finding_lines(finding, search.language),
        Some(Verdict::Flaky(failure)) => {
            let mut lines = vec!["The test fails without faults too. Make it pass reliably first.".to_owned()];
            lines.extend(output_lines(failure));
            lines
        }
        Some(Verdict::Absent) => {
            vec!["Later runs did not include the test. Its name must be the same in every run.".to_owned()]
        }
        None => {
            let mut lines = coverage_lines(&search.coverage, seeds);
            if let Some(finding) = suspect(search) {
                lines.push("One run failed, but the failure was not confirmed.".to_owned());
                lines.extend(finding_lines(finding, search.language));
            }
            lines
        }
    }
}

fn finding_lines(finding: &Finding, language: Option<Language>) -> Vec<String> {
    let Finding { failure, first_fault_count, replays, failed_replays, controls } = finding;
    let count = failure.injected.len();
    let mut lines = output_lines(failure);

    let verb = if failure.has_timed_out { "hangs" } else { "fails" };
    let origin = if *first_fault_count > count { format!(", shrunk from {first_fault_count}") } else { String::new() };
    lines.push(format!("The test {verb} with {}{origin}:", pluralize(count, "fault")));
    let faults = failure.injected.iter().map(|injected| format!("{}: {}", injected.fault, injected.description));
    lines.extend(indented(faults));
    if !failure.observed.trim().is_empty() {
        lines.push("The broker saw:".to_owned());
        lines.extend(indented(failure.observed.lines().map(str::to_owned)));
    }
    lines.push(format!(
        "It failed again in {failed_replays} of {}, and passed {} without faults.",
        pluralize(*replays, "replay"),
        pluralize(*controls, "run"),
    ));
    lines.extend(reproduction(&failure.faults(), language));
    if failed_replays < replays {
        lines.push("The failure also depends on timing, so check a fix with several runs.".to_owned());
    }
    lines
}

/// A fault's text has no quotes or backslashes, so it needs no escaping in any language.
fn reproduction(faults: &[PlannedFault], language: Option<Language>) -> [String; 2] {
    let faults = faults.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ");
    let line = match language {
        Some(Language::Python) => format!("streamkeeper.replay_chaos(\"{faults}\")"),
        Some(Language::Java) => {
            let advice = "To reproduce it, add this annotation to the test method:";
            return [advice.to_owned(), format!("  @streamkeeper.ReplayChaos(\"{faults}\")")];
        }
        Some(Language::Node) => format!("await server.replayChaos('{faults}');"),
        Some(Language::Go) => format!("kafka.ReplayChaos(t, \"{faults}\")"),
        Some(Language::Rust) => format!("kafka.replay_chaos(\"{faults}\").await?;"),
        None => {
            let advice = "To reproduce it, send this request after the broker has started:";
            return [advice.to_owned(), format!("  POST /test/v1/chaos/replay {{\"faults\":\"{faults}\"}}")];
        }
    };
    ["To reproduce it, add this line before the test starts its clients:".to_owned(), format!("  {line}")]
}

fn output_lines(failure: &Failure) -> Vec<String> {
    if failure.output.is_empty() {
        return Vec::new();
    }
    let mut lines = vec!["From the command's output:".to_owned()];
    lines.extend(failure.output.iter().map(|line| format!("  | {line}")));
    lines
}

fn coverage_lines(coverage: &Coverage, seeds: u64) -> Vec<String> {
    let injected: usize = coverage.injected.values().sum();
    let mut lines = vec![format!(
        "Injected {injected} of {} at {}, then {} with {} of {}.",
        pluralize(coverage.single_count, "single fault"),
        pluralize(coverage.request_count, "request"),
        pluralize(coverage.seed_faults, "fault"),
        coverage.seeds,
        pluralize(seeds, "seed"),
    )];
    if coverage.single_count == 0 {
        lines.push("None of the faults in --kinds applies to the test's requests.".to_owned());
    }
    if injected > 0 {
        let by_api: Vec<String> =
            coverage.injected.iter().map(|(api, count)| format!("{} {count}", api.name())).collect();
        lines.push(format!("By API: {}.", by_api.join(", ")));
    }
    if !coverage.unreached.is_empty() {
        let count = coverage.unreached.len();
        let named: Vec<String> = coverage.unreached.iter().take(UNREACHED_NAMED_MAX).map(ToString::to_string).collect();
        let more = if count > named.len() { " and others" } else { "" };
        lines.push(format!(
            "For {}, the request did not recur or had nothing to affect: {}{more}.",
            pluralize(count, "fault"),
            named.join(" ")
        ));
    }
    lines
}

/// Lists what the exploration as a whole has left out.
fn omissions(explorer: &Explorer) -> Vec<String> {
    let mut lines = Vec::new();
    match explorer.stop {
        Some(Stop::Time) => {
            lines.push("The remaining faults, because the time ran out. Raise --time or --jobs.".to_owned());
        }
        Some(Stop::Runs) => lines.push("The remaining faults, because the limit of --runs was reached.".to_owned()),
        Some(Stop::Signal) => lines.push("The remaining faults, because the command was stopped.".to_owned()),
        None => {}
    }

    let open_searches = explorer.tests.values().filter(|search| search.verdict.is_none());
    let coverages: Vec<&Coverage> = open_searches.map(|search| &search.coverage).collect();
    let truncated: BTreeSet<_> = coverages.iter().flat_map(|coverage| &coverage.truncated).collect();
    if !truncated.is_empty() {
        let limits: Vec<String> = truncated.iter().map(|(api, limit)| format!("{limit} {api}")).collect();
        lines.push(format!("Single faults beyond a test's first requests of these APIs: {}.", limits.join(", ")));
    }
    let omitted_kinds = ChaosKind::ALL.iter().filter(|kind| !explorer.scope.kinds.contains(kind));
    let omitted_kinds: Vec<&str> = omitted_kinds.map(|kind| kind.name()).collect();
    if !omitted_kinds.is_empty() {
        lines.push(format!("The kinds that --kinds omits: {}.", omitted_kinds.join(", ")));
    }
    if explorer.scope.outage.is_none() && coverages.iter().any(|coverage| coverage.could_have_outage) {
        lines.push("Sends that fail for good. Set --outage above the producer's delivery timeout.".to_owned());
    }
    if !coverages.is_empty() {
        lines.push("Combinations of faults other than those of the seeds, and restarts of the application.".to_owned());
    }

    if explorer.idle_tests > 0 {
        lines.push(format!("{} in which no Kafka client sent a request.", pluralize(explorer.idle_tests, "test")));
    }
    if explorer.has_other_requests {
        lines.push("The requests before, between and after the tests.".to_owned());
    }
    if explorer.has_overlap {
        lines.push("Each test on its own, because tests share a broker concurrently. Run them in sequence.".to_owned());
    }
    if explorer.has_unattributed_failure && !explorer.tests.values().any(|search| Status::of(search) == Status::Broken)
    {
        lines
            .push("One run failed outside the tests with faults, and no single test's fault was the cause.".to_owned());
    }
    if explorer.has_other_failure {
        lines.push("The command fails without faults, outside the tests above. Make it pass first.".to_owned());
    }
    lines
}

fn indented(lines: impl IntoIterator<Item = String>) -> impl Iterator<Item = String> {
    lines.into_iter().map(|line| format!("  {line}"))
}
