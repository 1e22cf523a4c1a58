//! The report for the terminal.

use std::collections::BTreeSet;

use streamkeeper_base::types::printable::{MESSAGE_BYTES_MAX, abbreviated, pluralize, printable};
use streamkeeper_broker::faults::chaos::exploration::{Language, WHOLE_COMMAND};
use streamkeeper_broker::faults::chaos::plan::{ChaosFault, PlannedFault, Replay};

use super::{Report, TestReport, first_of, verdict_name};
use crate::explorer::acceptance::accepting_line;
use crate::explorer::explore::{Explorer, Repetition};
use crate::explorer::finding::{Failure, Finding, HANG, Standing};
use crate::explorer::search::{Gap, Search, Verdict};

/// A fixture prints this, followed by the reason.
const REFUSAL_TO_REPEAT: &str = "Streamkeeper: this session cannot be repeated";
const JOINT_FAULTS: &str = "Several brokers, or tests with one name, got each fault together, so a replay needs its \
    line for each. To try each fault alone, use one broker from a fixture per test, or spare the others' clients.";
const IDLE_APPLICATION: &str = "An application was never restarted, because it sent nothing to its own address, or was \
    spared or paused. Pass the fixture's bootstrap address unchanged in an argument or a variable.";
const PREEMPTED: &str =
    "The broker processed requests that got only the test's own faults. To cover them, search without those faults.";
const LATE_WRITES: &str =
    "Writes after one of its subtests got no faults. Move them before the subtests, or into a test of their own.";
/// How librdkafka and its bindings spell this error.
const ALL_BROKERS_DOWN: [&str; 4] =
    ["ALL_BROKERS_DOWN", "AllBrokersDown", "brokers are down", "broker connections are down"];
const HIDDEN_BY_CLUSTER: &str = "A client reported that all brokers are down. If that is why the test failed, a second broker would have hidden it.";
const RESTARTED: &str = "The broker does not see records that the application drops, so they are no symptom.";
const REVOKED: &str = "The broker does not see records that the application drops, so they are no symptom. If one of the \
    test's own timeouts expired, allow three more heartbeat intervals.";
const ONE_TEST: &str =
    r#"If the command resets the broker or announces tests, first send POST /test/v1/tests {"name":"all"}"#;

impl Report<'_> {
    pub fn text(&self) -> String {
        let mut lines = Vec::new();
        for test in &self.tests {
            let heading = format!("{} {}", verdict_name(test.verdict).to_uppercase(), self.title(test.name));
            lines.extend(section(&heading, self.details(test)));
        }
        lines.extend(section("Not covered:", self.omissions()));
        let stale = self.stale_entries().into_iter();
        let stale = stale.map(|(entry, reason)| format!("Line {} {reason}: {}", entry.line, entry.text));
        lines.extend(section("Stale entries of --accept, unless other options or tests need them:", stale.collect()));

        let Explorer { runs, started, stop, repetition, recording, .. } = self.explorer;
        lines.push(String::new());
        if *repetition == Repetition::Abandoned {
            lines.push(
                "The tests failed or differed when they were repeated in one process, so later runs started their own."
                    .to_owned(),
            );
        }
        lines.extend(recording.output.lines().find(|line| line.contains(REFUSAL_TO_REPEAT)).map(str::to_owned));
        let mut counts = Vec::new();
        for tests in self.tests.chunk_by(|one, other| one.verdict == other.verdict).rev() {
            counts.extend(tests.first().map(|test| format!("{} {}", tests.len(), verdict_name(test.verdict))));
        }
        let seconds = started.elapsed().as_secs();
        let extent = if stop.is_some() { ", with faults left to try" } else { "" };
        lines.push(format!("{} ({}, {seconds} s){extent}", counts.join(", "), pluralize(runs, "run")));
        lines.iter().map(|line| printable(line.trim_end()) + "\n").collect()
    }

    pub(super) fn details(&self, test: &TestReport<'_>) -> Vec<String> {
        let search = test.search;
        let mut lines = Vec::new();
        if let Some(failure) = &search.instability {
            lines.push(if test.verdict == Verdict::Failing {
                "It fails without faults, and passed in no run. Make it pass first.".to_owned()
            } else {
                "It sometimes fails without faults too. Make it pass reliably first.".to_owned()
            });
            lines.extend(self.output_lines(failure));
        } else {
            lines.extend(coverage_lines(search, test.verdict));
        }
        for other in self.tests.iter().filter(|other| other.name != test.name) {
            if other.search.findings.iter().any(|finding| finding.failure.cause.failed_test == test.name) {
                lines.push(format!("It failed after a fault in {}.", self.title(other.name)));
            }
        }
        for finding in &search.findings {
            if finding.standing == Standing::Accepted {
                let symptoms = finding.failure.cause.symptoms.iter().cloned().collect::<Vec<_>>().join(" ");
                lines.push(format!("Accepted: {symptoms} after {}.", fault_lists(finding.fault_lists())));
                lines.extend(quoted_lines(&finding.failure).take(1));
            } else {
                lines.push(String::new());
                lines.extend(self.finding_lines(finding, search.recording.language));
            }
        }
        lines
    }

    fn finding_lines(&self, finding: &Finding, language: Option<Language>) -> Vec<String> {
        let Finding { failure, standing, others, first_fault_count, replays, failed_replays, controls } = finding;
        let count = failure.injected.len();
        let mut lines = Vec::new();
        if *standing == Standing::Unconfirmed {
            lines.push("A run failed, but the failure was not confirmed.".to_owned());
        }
        lines.extend(self.output_lines(failure));
        if count == 0 {
            lines.push("In that run, only other tests had faults.".to_owned());
            return lines;
        }

        let verb = match (failure.cause.symptoms.contains(HANG), *standing == Standing::Confirmed) {
            (true, true) => "hangs",
            (true, false) => "hung",
            (false, true) => "fails",
            (false, false) => "failed",
        };
        let origin =
            if *first_fault_count > count { format!(", shrunk from {first_fault_count}") } else { String::new() };
        let faults = pluralize(count, "fault");
        lines.push(if failure.cause.failed_test == failure.test {
            format!("The test {verb} with {faults}{origin}:")
        } else {
            format!("With {faults} in this test{origin}, {} {verb}:", self.title(&failure.cause.failed_test))
        });
        lines.extend(failure.injected.iter().map(|injected| format!("  {}: {}", injected.fault, injected.description)));
        if !failure.observed.trim().is_empty() {
            lines.push("The broker saw:".to_owned());
            lines.extend(failure.observed.lines().map(|line| format!("  {line}")));
        }
        if *replays > 0 {
            let (replays, controls) = (pluralize(replays, "replay"), pluralize(controls, "run"));
            lines.push(format!(
                "It failed again in {failed_replays} of {replays}, and passed {controls} without faults."
            ));
        }
        if !others.is_empty() {
            lines.push(format!("It failed in the same way with {}.", fault_lists(others.iter().cloned())));
        }
        if *failed_replays == 0 {
            lines.push("The faults may not be the cause. If the host was overloaded, lower --jobs.".to_owned());
            return lines;
        }
        lines.extend(reproduction(&self.replay(failure.faults()), language));
        lines.extend((failure.test == WHOLE_COMMAND).then(|| ONE_TEST.to_owned()));
        if failed_replays < replays {
            lines.push(
                "The failure also depends on timing or on other tests, so check a fix with several runs.".to_owned(),
            );
        }
        let caveats: BTreeSet<&str> =
            failure.faults().iter().filter_map(|planned| caveat(planned.fault, failure)).collect();
        lines.extend(caveats.into_iter().map(str::to_owned));
        lines.push(
            "If this failure is expected, add this line to the file for --accept, with * for any random text:"
                .to_owned(),
        );
        lines.push(format!("  {}", accepting_line(&failure.cause)));
        lines
    }

    fn output_lines(&self, failure: &Failure) -> Vec<String> {
        let mut lines = Vec::from_iter((!failure.quote.is_empty()).then(|| "From the command's output:".to_owned()));
        lines.extend(quoted_lines(failure));
        lines.extend(self.log_of(failure).map(|path| format!("The run's log: {path}")));
        lines
    }
}

/// What to know before judging a failure after this fault.
fn caveat(fault: ChaosFault, failure: &Failure) -> Option<&'static str> {
    let mentions = |word: &&str| failure.quote.iter().chain([&failure.observed]).any(|text| text.contains(word));
    match fault {
        ChaosFault::Outage(_) => Some("If one of the test's own timeouts expired, raise it above the outage."),
        ChaosFault::Revoke(_) => Some(REVOKED),
        ChaosFault::Crash(_) | ChaosFault::Refuse(_) | ChaosFault::Disconnect | ChaosFault::LostResponse => {
            ALL_BROKERS_DOWN.iter().any(mentions).then_some(HIDDEN_BY_CLUSTER)
        }
        ChaosFault::StopApp | ChaosFault::KillApp | ChaosFault::KillAppAfterWrite | ChaosFault::AtRead(_) => {
            Some(RESTARTED)
        }
        _ => None,
    }
}

fn quoted_lines(failure: &Failure) -> impl Iterator<Item = String> {
    failure.quote.iter().map(|line| format!("  | {}", abbreviated(line, MESSAGE_BYTES_MAX)))
}

fn fault_lists(lists: impl Iterator<Item = Vec<PlannedFault>>) -> String {
    let texts: Vec<String> = lists.map(|faults| Replay { faults, spared: Vec::new() }.to_string()).collect();
    first_of(&texts)
}

/// A fault's text has no quotes or backslashes, so it needs no escaping in any language.
fn reproduction(faults: &str, language: Option<Language>) -> [String; 2] {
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
    [
        "To reproduce it, add this line before the test starts its clients or pauses chaos:".to_owned(),
        format!("  {line}"),
    ]
}

fn coverage_lines(search: &Search, verdict: Verdict) -> Vec<String> {
    let coverage = &search.coverage;
    let injected: usize = coverage.injected.values().sum();
    let seed_faults = pluralize(coverage.seed_faults, "fault");
    let seeds = match coverage.seed_count {
        0 => String::new(),
        count => format!(", then {seed_faults} with {} of {}", coverage.seeds_tried, pluralize(count, "seed")),
    };
    let mut lines = vec![format!(
        "Injected {injected} of {} at {}{seeds}.",
        pluralize(coverage.single_count, "single fault"),
        pluralize(search.recording.request_count, "request"),
    )];
    if coverage.single_count == 0 && verdict == Verdict::Undecided && search.findings.is_empty() {
        let exception = if search.recording.preempted_count > 0 { " that its own faults did not hit" } else { "" };
        lines.push(format!("None of the selected faults applies to the test's requests{exception}."));
    }
    if injected > 0 {
        let by_api: Vec<String> =
            coverage.injected.iter().map(|(api, count)| format!("{} {count}", api.name())).collect();
        lines.push(format!("By API: {}.", by_api.join(", ")));
    }
    if !coverage.unreached.is_empty() {
        let faults: Vec<String> = coverage.unreached.iter().map(ToString::to_string).collect();
        let count = pluralize(faults.len(), "fault");
        lines.push(format!("For {count}, the request did not recur or had nothing to affect: {}.", first_of(&faults)));
    }
    if search.absences > 0 {
        lines.push(
            "Later runs gave no result for it: it was skipped or expected to fail, had another name, or another test failed.".to_owned(),
        );
    }
    lines.extend(search.gaps().into_iter().map(|gap| match gap {
        Gap::Untried(count) => format!("The search needs at least {}.", pluralize(count, "more run")),
        Gap::Truncated(api) => format!("It has more {} requests than get faults. Make the test smaller.", api.name()),
        Gap::Vanished(api) => format!("Its {} requests did not recur. Make each run do the same.", api.name()),
        Gap::LaterTests => "After a failure, some tests gave no result. Let the command continue after one.".to_owned(),
        Gap::IdleApplication => IDLE_APPLICATION.to_owned(),
        Gap::Preempted => PREEMPTED.to_owned(),
        Gap::LateWrites => LATE_WRITES.to_owned(),
        Gap::JointFaults => JOINT_FAULTS.to_owned(),
    }));
    lines
}

/// Returns nothing if there are no lines.
fn section(heading: &str, lines: Vec<String>) -> Vec<String> {
    if lines.is_empty() {
        return lines;
    }
    [String::new(), heading.to_owned()].into_iter().chain(lines.iter().map(|line| format!("  {line}"))).collect()
}
