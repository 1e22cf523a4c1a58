//! The report for the terminal.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::printable::{MESSAGE_BYTES_MAX, abbreviated, pluralize, printable, quoted, shell_quoted};
use streamkeeper_testkit::faults::chaos::exploration::{Language, WHOLE_COMMAND};
use streamkeeper_testkit::faults::chaos::plan::PlannedFault;
use streamkeeper_testkit::faults::chaos::subject::Position;
use streamkeeper_testkit::faults::chaos::table::ChaosFault;

use super::{Report, TestReport, first_of, verdict_name};
use crate::explorer::acceptance::accepting_lines;
use crate::explorer::explore::{Explorer, Repetition};
use crate::explorer::finding::{Failure, Finding, HANG, Status};
use crate::explorer::run::Injected;
use crate::explorer::search::{Gap, Search, Verdict};
use crate::explorer::selection::Selecting;

/// A fixture prints this, followed by the reason.
const REFUSAL_TO_REPEAT: &str = "Streamkeeper: this session cannot be repeated";
const JOINT_FAULTS: &str = "Several brokers, or tests with one name, got each fault together, so a replay needs its \
    line for each. To try each fault alone, use one broker from a fixture per test, or spare the others' clients.";
const IDLE_APPLICATION: &str = "An application was never restarted, because it sent nothing to its own address, or was \
    spared or paused. Pass the fixture's bootstrap address unchanged in an argument or a variable.";
const PREEMPTED: &str =
    "The broker processed requests that got only the test's own faults. To cover them, search without those faults.";
const BYPASSED: &str = "Pass the fixture's bootstrap address unchanged in an argument or a variable. If the client belongs \
    to the test itself, spare it in the file for --accept.";
const UNDECIDED_SEND: &str = "A send failed for good, and the broker cannot see whether the application has handled that. If \
    it raises the error and commits no record that the send came from, add the accept line below. If the client only \
    feeds the test, spare it.";
/// How librdkafka and its bindings spell this error.
const ALL_BROKERS_DOWN: [&str; 4] =
    ["ALL_BROKERS_DOWN", "AllBrokersDown", "brokers are down", "broker connections are down"];
const HIDDEN_BY_CLUSTER: &str = "A client reported that all brokers are down. If that is why the test failed, a second broker would have hidden it.";
const SHARED_CLIENT: &str =
    "The fault came during this test. The client may belong to an application or a fixture that the tests share.";
const REVOKED: &str = "If one of the test's own timeouts expired, allow three more heartbeat intervals.";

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

        let Explorer { runs, started, stop, repetition, selecting, recording, .. } = self.explorer;
        lines.push(String::new());
        if *repetition == Repetition::Abandoned {
            lines.push(
                "The tests failed or differed when they were repeated in one process, so later runs started their own."
                    .to_owned(),
            );
        }
        if let Selecting::Abandoned(test) = selecting {
            lines.push(format!("Each run had all tests, because this fails without the others: {}", self.title(test)));
        }
        lines.extend(recording.output.lines().find(|line| line.contains(REFUSAL_TO_REPEAT)).map(str::to_owned));
        let mut counts = Vec::new();
        for tests in self.tests.chunk_by(|one, other| one.verdict == other.verdict).rev() {
            counts.extend(tests.first().map(|test| format!("{} {}", tests.len(), verdict_name(test.verdict))));
        }
        if counts.is_empty() {
            counts.push("No request could get the fault; check --test".to_owned());
        }
        let seconds = started.elapsed().as_secs();
        let extent = if stop.is_some() { ", with faults left to try" } else { "" };
        lines.push(format!("{} ({}, {seconds} s){extent}", counts.join(", "), pluralize(runs, "run")));
        joined(&lines)
    }

    /// Names a confirmed finding, while the search continues.
    pub(in crate::explorer) fn announcement(&self, Finding { failure, .. }: &Finding) -> String {
        let (test, fault) = (self.title(&failure.test), fault_names(failure.fault().into_iter()));
        printable(&format!("Found: {test} is BROKEN by {fault}. The report follows at the end, or after Ctrl-C."))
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
            let faults = fault_names(finding.cases().map(|(fault, _)| fault));
            match finding.status {
                Status::Accepted => {
                    let symptoms = finding.cases().flat_map(|(_, cause)| cause.symptoms.iter().map(String::as_str));
                    let symptoms = Vec::from_iter(symptoms.collect::<BTreeSet<_>>()).join(" ");
                    lines.push(format!("Accepted: {symptoms} after {faults}."));
                    lines.extend(quoted_lines(&finding.failure).take(1));
                }
                Status::Uncommitted => lines.push(format!(
                    "After {faults}, it failed, but nothing was lost: the send's input was not committed."
                )),
                Status::Undecided | Status::Unconfirmed | Status::Confirmed => {
                    lines.push(String::new());
                    lines.extend(self.finding_lines(finding));
                }
            }
        }
        lines
    }

    fn finding_lines(&self, finding: &Finding) -> Vec<String> {
        let Finding { failure, status, others, replays, failed_replays, controls } = finding;
        let mut lines = Vec::new();
        match status {
            Status::Unconfirmed => lines.push("A run failed, but the failure was not confirmed.".to_owned()),
            Status::Undecided => lines.push(UNDECIDED_SEND.to_owned()),
            _ => {}
        }
        lines.extend(self.output_lines(failure));
        let Some(injected) = &failure.injected else {
            lines.push("In that run, only other tests had faults.".to_owned());
            return lines;
        };

        let verb = match (failure.cause.symptoms.contains(HANG), *status == Status::Confirmed) {
            (true, true) => "hangs",
            (true, false) => "hung",
            (false, true) => "fails",
            (false, false) => "failed",
        };
        lines.push(if failure.cause.failed_test == failure.test && failure.test != WHOLE_COMMAND {
            format!("The test {verb} with this fault:")
        } else {
            format!("With this fault, {} {verb}:", self.title(&failure.cause.failed_test))
        });
        lines.push(format!("  {}: {}", injected.fault, injected.description));
        lines.extend(injected.places.iter().map(|place| format!("The fault came {place}.")));
        if failure.test != WHOLE_COMMAND && failure.cause.failed_test != failure.test {
            lines.push(SHARED_CLIENT.to_owned());
        }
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
            lines.push(format!("It failed in the same way with {}.", fault_names(others.iter().map(|(it, _)| *it))));
        }
        if *failed_replays == 0 && *status == Status::Unconfirmed {
            lines.push("The fault may not be the cause. If the host was overloaded, lower --jobs.".to_owned());
            return lines;
        }
        lines.extend(self.reproduction(&failure.test, injected));
        if failed_replays < replays {
            lines.push(
                "The failure also depends on timing or on other tests, so check a fix with several runs.".to_owned(),
            );
        }
        lines.extend(caveat(injected.fault.fault, failure).map(str::to_owned));
        lines.push(
            "If a failure is expected, add its line to the file for --accept, with * for any random text:".to_owned(),
        );
        lines.extend(accepting_lines(finding).iter().map(|line| format!("  {line}")));
        lines
    }

    fn reproduction(&self, test: &str, injected: &Injected) -> Vec<String> {
        let fault = injected.fault;
        let mut options = format!("  --replay {}", shell_quoted(&fault.to_string()));
        if test != WHOLE_COMMAND {
            options = format!("{options} --test={}", shell_quoted(test));
        }
        let mut lines = vec!["To reproduce it, add this to the options of `streamkeeper chaos`:".to_owned(), options];
        let Some(recorded) = self.explorer.recording.tests.get(test) else { return lines };
        let Some(language) = recorded.language else { return lines };

        // A fault's text has no quotes or backslashes, so it needs no escaping in any language.
        let faults = match injected.position.clone() {
            // A name that the recording lacks is new in each run.
            Some(Position { subject, request }) if recorded.has_subject(&subject) => {
                self.replay(PlannedFault { request, ..fault }, Some(subject))
            }
            _ => self.replay(fault, None),
        };
        let line = match language {
            Language::Python => format!("streamkeeper.replay_chaos(\"{faults}\")"),
            Language::Java => format!("@streamkeeper.ReplayChaos(\"{faults}\")"),
            Language::Node => format!("await server.replayChaos('{faults}');"),
            Language::Go => format!("kafka.ReplayChaos(t, \"{faults}\")"),
            Language::Rust => format!("kafka.replay_chaos(\"{faults}\").await?;"),
        };
        let advice = match language {
            Language::Java => "add this annotation to its method",
            _ => "call this on its broker, before it starts its clients or pauses chaos",
        };
        lines.extend([format!("To keep the fault in the test, {advice}:"), format!("  {line}")]);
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
        ChaosFault::RevokeBefore | ChaosFault::RevokeAfter => Some(REVOKED),
        ChaosFault::Crash(_) | ChaosFault::Refuse(_) | ChaosFault::Disconnect | ChaosFault::LostResponse => {
            ALL_BROKERS_DOWN.iter().any(mentions).then_some(HIDDEN_BY_CLUSTER)
        }
        _ => None,
    }
}

fn quoted_lines(failure: &Failure) -> impl Iterator<Item = String> {
    failure.quote.iter().map(|line| format!("  | {}", abbreviated(line, MESSAGE_BYTES_MAX)))
}

fn fault_names(faults: impl Iterator<Item = PlannedFault>) -> String {
    first_of(&faults.map(|fault| fault.to_string()).collect::<Vec<_>>())
}

fn joined(lines: &[String]) -> String {
    lines.iter().map(|line| printable(line.trim_end()) + "\n").collect()
}

fn coverage_lines(search: &Search, verdict: Verdict) -> Vec<String> {
    let coverage = &search.coverage;
    let mut lines = vec![format!(
        "Injected {} of {} at {}.",
        coverage.injected.len(),
        pluralize(coverage.fault_count, "fault"),
        pluralize(search.recording.request_count, "request"),
    )];
    if coverage.fault_count == 0 && verdict == Verdict::Undecided && search.findings.is_empty() {
        let exception = if search.recording.preempted_count > 0 { " that its own faults did not hit" } else { "" };
        lines.push(format!("None of the selected faults applies to the test's requests{exception}."));
    }
    let mut by_api = BTreeMap::<_, usize>::new();
    for fault in &coverage.injected {
        *by_api.entry(fault.api).or_default() += 1;
    }
    if !by_api.is_empty() {
        let counts: Vec<String> = by_api.iter().map(|(api, count)| format!("{} {count}", api.name())).collect();
        lines.push(format!("By API: {}.", counts.join(", ")));
    }
    if !coverage.unreached.is_empty() {
        let count = pluralize(coverage.unreached.len(), "fault");
        let names = fault_names(coverage.unreached.iter().copied());
        lines.push(format!("For {count}, the request did not recur or had nothing to affect: {names}."));
    }
    if search.absences > 0 {
        lines.push(
            "Later runs gave no result for it: it, a subtest or a later test was skipped, expected to fail or renamed, or another test failed.".to_owned(),
        );
    }
    lines.extend(search.gaps().into_iter().map(|gap| match gap {
        Gap::Untried(count) => format!("The search needs at least {}.", pluralize(count, "more run")),
        Gap::Truncated(api) => format!("It has more {} requests than get faults. Make the test smaller.", api.name()),
        Gap::NotRepeated(api) => format!("Its {} requests did not recur. Make each run do the same.", api.name()),
        Gap::LaterTests => "After a failure, some tests gave no result. Let the command continue after one.".to_owned(),
        Gap::IdleApplication => IDLE_APPLICATION.to_owned(),
        Gap::Preempted => PREEMPTED.to_owned(),
        Gap::Bypassed => {
            let clients: Vec<String> = search.recording.bypassing.iter().map(|client| quoted(client)).collect();
            format!(
                "Client {} got no restarts, because it did not use its application's address. {BYPASSED}",
                first_of(&clients)
            )
        }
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
