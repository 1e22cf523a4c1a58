//! Judges a test that fails after a send has failed for good. Correct code may fail such a test too.
//!
//! Only what the broker saw counts, in that run and in the recording. A producer that raises the error and one that ignores
//! it send the same requests. A consumer differs: it either commits the send's input or does not. But only a copy shows
//! which record a send came from. Any other consumer may have nothing to do with the send.

use std::collections::BTreeSet;

use streamkeeper_testkit::faults::chaos::exploration::{ConsequenceKind, GroupTally, Original, Tally};
use streamkeeper_testkit::faults::chaos::plan::PlannedFault;
use streamkeeper_testkit::faults::chaos::table::ChaosFault;

use super::finding::{Status, stable_name};
use super::run::TestLog;

/// Returns `None` if the failure counts as after any other fault.
pub(super) fn excuse(log: &TestLog, recorded: &TestLog) -> Option<Status> {
    let planned = log.injected.as_ref()?.fault;
    let lost = log.consequences.iter().filter(|consequence| consequence.kind == ConsequenceKind::Lost);
    let outputs: Vec<&String> = lost.map(|consequence| &consequence.topic).collect();
    let may_lack_records = !outputs.is_empty() || exceeds(recorded, log) || log.observed.is_empty();
    if !matches!(planned.fault, ChaosFault::FinalError | ChaosFault::Outage(_)) || !may_lack_records {
        return None;
    }
    if exceeds(log, recorded) {
        // The further records may be dead letters.
        return Some(Status::Undecided);
    }
    let is_restarted = recorded.faults().any(|it| *it == PlannedFault { fault: ChaosFault::KillApp, ..planned });
    if is_restarted || (!outputs.is_empty() && has_committed_original(log)) {
        return None;
    }
    Some(if has_left_input(log, recorded, &outputs) { Status::Uncommitted } else { Status::Undecided })
}

/// Whether a group was working on the original of a lost record, and has then committed it. No other reader may have left
/// one uncommitted, because the send may be that reader's.
fn has_committed_original(log: &TestLog) -> bool {
    let has = |state| log.tallies.values().any(|tally| tally.originals.contains(&state));
    has(Original::CommittedAfterFailure) && !has(Original::Uncommitted)
}

/// Whether all groups that can have committed the send's input have stopped before it.
fn has_left_input(log: &TestLog, recorded: &TestLog, outputs: &[&String]) -> bool {
    let output_tallies = outputs.iter().filter_map(|topic| log.tallies.get(*topic));
    let downstream: BTreeSet<&String> = output_tallies.flat_map(|tally| tally.groups.keys()).collect();
    let [mut readers, mut committers, mut stopped] = <[BTreeSet<&String>; 3]>::default();
    for (topic, tally) in &log.tallies {
        let is_input = is_input(recorded, topic, tally);
        for (group, progress) in tally.groups.iter().filter(|(group, _)| !downstream.contains(group)) {
            let GroupTally { committed_count, has_uncommitted } = *progress;
            let usual = namesakes(recorded, topic).flat_map(|it| &it.groups);
            let usual = usual.filter(|(other, _)| stable_name(other) == stable_name(group));
            let usual_count = usual.map(|(_, it)| it.committed_count).max().unwrap_or(0);
            readers.extend(is_input.then_some(group));
            if has_uncommitted && committed_count < usual_count {
                if outputs.iter().any(|output| lacks_output(log, recorded, output, (committed_count, usual_count))) {
                    return false;
                }
                stopped.insert(group);
            } else if is_input && committed_count > 0 {
                committers.insert(group);
            }
        }
    }
    committers.is_subset(&stopped) && !stopped.is_disjoint(&readers)
}

/// Whether a topic is known not to come after the send. One that the fault has shortened may, unless the test feeds it.
fn is_input(recorded: &TestLog, topic: &str, tally: &Tally) -> bool {
    let is_complete = namesakes(recorded, topic).any(|it| it.distinct_count == tally.distinct_count);
    is_complete || !tally.has_producer || !tally.originals.is_empty()
}

/// Whether a group has committed more records, or a greater share of its usual number, than `output` has got. The commit
/// may then include the failed send's input.
fn lacks_output(log: &TestLog, recorded: &TestLog, output: &str, (committed, usually_committed): (i64, i64)) -> bool {
    let count = |tally: &Tally| i64::try_from(tally.distinct_count).unwrap_or(i64::MAX);
    let written = log.tallies.get(output).map_or(0, count);
    let usually_written = namesakes(recorded, output).map(count).max().unwrap_or(0);
    committed > written || committed.saturating_mul(usually_written) > written.saturating_mul(usually_committed)
}

/// Whether a topic has more different records in one run than in another.
fn exceeds(log: &TestLog, other: &TestLog) -> bool {
    let other_count = |topic| namesakes(other, topic).map(|tally| tally.distinct_count).max().unwrap_or(0);
    log.tallies.iter().any(|(topic, tally)| tally.distinct_count > other_count(topic))
}

/// The topics of a run that can correspond to `topic` of another.
fn namesakes<'a>(log: &'a TestLog, topic: &str) -> impl Iterator<Item = &'a Tally> + use<'a> {
    let name = stable_name(topic);
    log.tallies.iter().filter(move |(other, _)| stable_name(other) == name).map(|(_, tally)| tally)
}

#[cfg(test)]
mod tests {
    use streamkeeper_testkit::faults::chaos::exploration::Consequence;

    use super::*;
    use crate::explorer::run::Injected;

    /// Parses topics such as `orders=3 billing:1+`. Group `billing` has committed one of three records, and has received
    /// more (`+`). Other words say that only the `fixture` has written, or that an original was `left` uncommitted, or
    /// was committed `before` or `after` the failure.
    fn log(topics: &str) -> TestLog {
        let mut log = TestLog { observed: "Never retried".to_owned(), ..TestLog::default() };
        for text in topics.split(", ") {
            let mut words = text.split(' ');
            let (topic, count) = words.next().unwrap().split_once('=').unwrap();
            let mut tally = Tally { distinct_count: count.parse().unwrap(), has_producer: true, ..Tally::default() };
            for word in words {
                match word {
                    "fixture" => tally.has_producer = false,
                    "left" => tally.originals.extend([Original::Uncommitted]),
                    "before" => tally.originals.extend([Original::CommittedBeforeFailure]),
                    "after" => tally.originals.extend([Original::CommittedAfterFailure]),
                    _ => {
                        let (group, progress) = word.split_once(':').unwrap();
                        let committed_count = progress.trim_end_matches('+').parse().unwrap();
                        let progress = GroupTally { committed_count, has_uncommitted: progress.ends_with('+') };
                        tally.groups.insert(group.to_owned(), progress);
                    }
                }
            }
            log.tallies.insert(topic.to_owned(), tally);
        }
        log
    }

    /// A run in which this fault has lost a record for `bills`.
    fn lost(fault: &str, topics: &str) -> TestLog {
        let injected = Injected {
            fault: fault.parse().unwrap(),
            description: String::new(),
            position: None,
            places: BTreeSet::new(),
        };
        let consequences = [Consequence { kind: ConsequenceKind::Lost, topic: "bills".to_owned() }].into();
        TestLog { injected: Some(injected), consequences, ..log(topics) }
    }

    #[test]
    fn a_failed_send_is_a_bug_if_its_input_was_committed() {
        let (bug, correct, unknown) = (None, Some(Status::Uncommitted), Some(Status::Undecided));
        for (recorded, failed, expected) in [
            ("in=3 app:3, bills=3", "in=3 app:3 after, bills=2", bug),
            ("in=3 app:3, bills=3", "in=2 app:2 after, bills=1", bug),
            ("in=1 app:1, bills=1", "in=1 app:1 after, bills=0", bug),
            ("in=3 app:1+, bills=1", "in=3 app:1+ after, bills=0", bug),
            ("in=3 app:3 spy:3, bills=3 check:3", "in=3 app:3 spy:3 before after, bills=2 check:0+", bug),
            ("in=3 app:3, bills=3", "in=2 app:1+ fixture, bills=1", correct),
            ("in=3 app:3, bills=3", "in=2 app:1+ left, bills=1", correct),
            ("in-aaaaaa=3 g-aaaaaa:3, bills=3", "in-bbbbbb=3 g-bbbbbb:1+, bills=1", correct),
            ("in=3 app:3, bills=3", "in=2 app:1+, bills=1", unknown),
            ("in=3 app:3, bills=3", "in=3 app:3, bills=2", unknown),
            ("in=1 app:1, bills=1", "in=1 app:1 before, bills=0", unknown),
            ("in=3 app:3 spy:3, bills=3", "in=3 app:1+ spy:3 left after, bills=1", unknown),
            ("in=3 app:3, bills=3", "in=3 app:0+, bills=0", correct),
            ("in=3 app:3, bills=3 check:3", "in=3 app:1+, bills=1 check:1", correct),
            ("prices=1 app:1, in=3 app:3, bills=3", "prices=1 app:1, in=2 app:1+, bills=1", correct),
            ("in=3 app:3, bills=2", "in=3 app:1+, bills=0", unknown),
            ("in=3 app:3, bills=3", "in=3 app:2+, bills=1", unknown),
            ("in=3 app:3, bills=6", "in=3 app:2+, bills=3", unknown),
            ("in=4 app:4, bills=2", "in=4 app:2+, bills=1", unknown),
            ("bills=3", "bills=2", unknown),
            ("in=3 app:2+, bills=3", "in=3 app:2+, bills=2", unknown),
            ("in=3 app:0+, bills=3", "in=3 app:1+, bills=1", unknown),
            ("in=3 app:3 other:3, bills=3", "in=3 app:3 other:0+, bills=2", unknown),
            ("in=3 app:3, bills=3", "in=3 app:3, bills=2, dead=1", unknown),
            ("bills=3 app:3, mails=3 check:3", "bills=1 app:1, mails=1 check:1", unknown),
            ("bills=3 app:3, mails=3 check:3", "bills=2 app:2, mails=2 check:0+", unknown),
            ("prices=1 app:1, bills=1 app:1", "prices=1 app:1, bills=0 app:0", unknown),
        ] {
            for fault in ["Produce#1:final_error", "Produce#1:outage=5s"] {
                assert_eq!(excuse(&lost(fault, failed), &log(recorded)), expected, "{recorded} | {failed}");
            }
        }
    }

    #[test]
    fn nothing_excuses_a_restarted_application_a_successful_retry_or_another_fault() {
        let (recorded, failed) = (log("in=1 app:1, bills=1"), "in=1 app:0+, bills=0");
        let application = TestLog { applicable: vec!["Produce#1:kill_app".parse().unwrap()], ..recorded.clone() };
        assert_eq!(excuse(&lost("Produce#1:final_error", failed), &application), None);
        let retried =
            TestLog { consequences: BTreeSet::new(), ..lost("Produce#1:final_error", "in=1 app:0+, bills=1") };
        assert_eq!(excuse(&retried, &recorded), None);
        assert_eq!(excuse(&lost("Produce#1:disconnect", failed), &recorded), None);
    }
}
