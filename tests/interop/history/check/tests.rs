//! Plants each anomaly in a valid history, and checks that similar histories that Kafka allows are accepted.

use super::Anomaly::{
    AbortedRead, Cycle, DuplicateWrite, LostWrite, NoProgress, OffsetConflict, PhantomRead, PollRewind, PollSkip,
    ProcessedTwice, ReorderedWrite, TwoOwners, UncommittedRead, Unprocessed,
};
use super::{Anomaly, check};
use crate::history::event::{self, Event, Heartbeat, Offset, Record, Time, Topic, Value, WorkerId};
use crate::history::recorder::Recorder;

/// Values and their offsets, in partition 0 unless a test says otherwise.
type Entries<'a> = &'a [(Value, Offset)];

fn records(entries: Entries) -> Vec<Record> {
    entries.iter().map(|&(value, offset)| Record(0, value, offset)).collect()
}

struct History(Vec<Event>);

impl History {
    /// A history in which enough has succeeded. It uses partition 3, and leaves the others to the tests.
    fn new() -> Self {
        let mut events = vec![Event::Run { seed: 0, workers: vec!["java/classic".to_owned()] }];
        let worker = 0;
        let mut log = Vec::new();
        for (value, offset) in [(100, 0), (101, 1), (102, 2)] {
            let records = vec![Record(3, value, offset)];
            log.extend(&records);
            events.extend([
                Event::Send { worker, writes: vec![(3, value)] },
                Event::Acknowledged { worker, records: records.clone() },
                Event::Polled { worker, records: records.clone() },
                Event::Begin { worker },
                Event::Consumed { worker, group: "classic".to_owned(), records },
                Event::Commit { worker },
                Event::End { worker, is_committed: true },
            ]);
        }
        events.push(Event::FinalRead { topic: Topic::Input, records: log });
        Self(events)
    }

    fn add(mut self, event: Event) -> Self {
        self.0.push(event);
        self
    }

    fn send(self, worker: WorkerId, values: &[Value]) -> Self {
        self.add(Event::Send { worker, writes: values.iter().map(|value| (0, *value)).collect() })
    }

    fn acknowledge(self, worker: WorkerId, entries: Entries) -> Self {
        self.add(Event::Acknowledged { worker, records: records(entries) })
    }

    fn write(self, worker: WorkerId, entries: Entries) -> Self {
        let values: Vec<Value> = entries.iter().map(|(value, _)| *value).collect();
        self.send(worker, &values).acknowledge(worker, entries)
    }

    fn poll(self, worker: WorkerId, entries: Entries) -> Self {
        self.add(Event::Polled { worker, records: records(entries) })
    }

    fn consume(self, worker: WorkerId, entries: Entries) -> Self {
        self.add(Event::Consumed { worker, group: "classic".to_owned(), records: records(entries) })
    }

    fn restart(self, worker: WorkerId, offset: Offset) -> Self {
        self.add(Event::Start { worker, offsets: vec![offset] })
    }

    fn begin(self, worker: WorkerId) -> Self {
        self.add(Event::Begin { worker })
    }

    fn commit(self, worker: WorkerId) -> Self {
        self.add(Event::Commit { worker }).add(Event::End { worker, is_committed: true })
    }

    fn commit_without_response(self, worker: WorkerId) -> Self {
        self.add(Event::Commit { worker }).abort(worker)
    }

    fn abort(self, worker: WorkerId) -> Self {
        self.add(Event::End { worker, is_committed: false })
    }

    fn copy(self, entries: Entries) -> Self {
        self.add(Event::FinalRead { topic: Topic::Copy, records: records(entries) })
    }

    /// An accepted heartbeat. `owned` and `assigned` say whether the sets contain partition 0.
    fn heartbeat(self, member: &str, epoch: i32, owned: Option<bool>, assigned: Option<bool>) -> Self {
        let set = |has_partition: bool| if has_partition { [0].into() } else { [].into() };
        let group = "consumer".to_owned();
        let member = member.to_owned();
        let sent_after = self.0.len();
        let owned = owned.map(set);
        let assigned = assigned.map(set);
        self.add(Event::Heartbeat(Heartbeat { group, member, sent_after, epoch, owned, is_accepted: true, assigned }))
    }

    fn join(self, member: &str) -> Self {
        self.heartbeat(member, 0, Some(false), Some(true))
    }

    fn change_heartbeat(mut self, change: impl FnOnce(&mut Heartbeat)) -> Self {
        let Some(Event::Heartbeat(heartbeat)) = self.0.last_mut() else { panic!("the last event is a heartbeat") };
        change(heartbeat);
        self
    }

    fn rejected(self) -> Self {
        self.change_heartbeat(|heartbeat| heartbeat.is_accepted = false)
    }

    fn sent_earlier(self, lines: Time) -> Self {
        self.change_heartbeat(|heartbeat| heartbeat.sent_after -= lines)
    }

    /// Adds the final read and checks the history.
    #[track_caller]
    fn expect(self, log: Entries, expected: &[Anomaly]) {
        let topic = Topic::Input;
        self.add(Event::FinalRead { topic, records: records(log) })
            .add(Event::FinalReadComplete { topic })
            .expect_as_is(expected);
    }

    #[track_caller]
    fn expect_as_is(self, expected: &[Anomaly]) {
        let report = check(|| self.0.iter().cloned());
        assert_eq!(report.anomalies(), expected, "{report}");
    }
}

#[test]
fn lost_writes_are_found() {
    History::new().write(1, &[(1, 0)]).expect(&[], &[LostWrite]);
    History::new().send(1, &[1]).poll(2, &[(1, 0)]).expect(&[], &[LostWrite]);
    History::new().begin(1).write(1, &[(1, 0)]).commit(1).expect(&[], &[LostWrite]);
}

#[test]
fn lost_writes_are_found_behind_a_hanging_transaction() {
    let topic = Topic::UncommittedInput;
    let read = |log: Entries| {
        let records = [records(log), vec![Record(3, 100, 0), Record(3, 101, 1), Record(3, 102, 2)]].concat();
        let history = History::new().begin(1).write(1, &[(1, 0)]).write(2, &[(2, 1)]);
        history.add(Event::FinalRead { topic, records }).add(Event::FinalReadComplete { topic })
    };
    read(&[(1, 0), (2, 1)]).expect_as_is(&[NoProgress]);
    read(&[(1, 0)]).expect_as_is(&[LostWrite, NoProgress]);
}

#[test]
fn indeterminate_send_may_arrive_late_or_never() {
    History::new().send(1, &[1]).write(1, &[(2, 0)]).expect(&[(2, 0)], &[]);
    History::new().send(1, &[1]).write(1, &[(2, 0)]).expect(&[(2, 0), (1, 1)], &[]);
}

#[test]
fn indeterminate_commit_must_only_be_atomic() {
    let history = || History::new().begin(1).write(1, &[(1, 0), (2, 1)]).commit_without_response(1);
    history().expect(&[], &[]);
    history().expect(&[(1, 0), (2, 1)], &[]);
    history().expect(&[(1, 0)], &[LostWrite]);
    history().poll(2, &[(1, 0)]).expect(&[], &[LostWrite]);
}

#[test]
fn duplicate_writes_are_found() {
    History::new().write(1, &[(1, 1)]).expect(&[(1, 0), (1, 1)], &[DuplicateWrite]);
    History::new().write(1, &[(1, -1)]).expect(&[(1, 0)], &[]);
}

#[test]
fn reordered_writes_are_found_unless_they_are_concurrent() {
    let log = &[(2, 0), (1, 1)];
    History::new().write(1, &[(1, 1), (2, 0)]).expect(log, &[ReorderedWrite]);
    History::new().write(1, &[(1, 1)]).write(2, &[(2, 0)]).expect(log, &[ReorderedWrite]);
    History::new().send(1, &[1]).write(2, &[(2, 0)]).acknowledge(1, &[(1, 1)]).expect(log, &[]);
}

#[test]
fn two_values_at_one_offset_are_found() {
    History::new().begin(1).write(1, &[(1, 0)]).abort(1).write(2, &[(2, 0)]).expect(&[(2, 0)], &[OffsetConflict]);
}

#[test]
fn value_that_was_not_sent_to_the_partition_is_found() {
    History::new().expect(&[(1, 0)], &[PhantomRead]);
    History::new().expect(&[(100, 0)], &[PhantomRead]);
}

#[test]
fn aborted_and_uncommitted_reads_are_found() {
    let open = || History::new().begin(1).write(1, &[(1, 0)]);
    let log = &[(1, 0)];
    open().abort(1).expect(&[], &[]);
    open().abort(1).poll(2, log).expect(&[], &[AbortedRead]);
    open().restart(1, 0).expect(log, &[AbortedRead]);
    open().poll(2, log).commit(1).expect(log, &[UncommittedRead]);
    // A reader may see the commit before the writer does.
    open().add(Event::Commit { worker: 1 }).poll(2, log).expect(log, &[]);
}

#[test]
fn polls_that_skip_or_rewind_are_found() {
    let log = &[(1, 0), (2, 2), (3, 5)];
    let history = || History::new().write(1, log);
    history().poll(2, &log[..1]).poll(2, &log[1..]).restart(2, 1).poll(2, &log[1..]).expect(log, &[]);
    history().poll(2, &[(1, 0), (3, 5)]).expect(log, &[PollSkip]);
    history().poll(2, &log[..1]).poll(2, &log[2..]).expect(log, &[PollSkip]);
    history().restart(2, 1).poll(2, &log[2..]).expect(log, &[PollSkip]);
    history().poll(2, log).poll(2, &log[2..]).expect(log, &[PollRewind]);
}

#[test]
fn cycles_of_reads_are_found() {
    let log = &[(1, 0), (2, 1)];
    let both = History::new().begin(1).begin(2).write(1, &log[..1]).write(2, &log[1..]);
    let each_reads_the_other = both.poll(2, &log[..1]).consume(1, &log[1..]).commit(2).commit_without_response(1);
    each_reads_the_other.expect(log, &[UncommittedRead, Cycle, Unprocessed]);
    History::new().begin(1).write(1, log).poll(1, log).commit(1).expect(log, &[UncommittedRead, Cycle]);
}

#[test]
fn cycles_with_a_write_write_edge_are_allowed() {
    let log = &[(1, 0), (2, 1), (3, 2)];
    let both = || History::new().begin(1).begin(2).write(1, &log[..1]);
    both().write(2, &log[1..2]).write(1, &log[2..]).commit(1).commit(2).expect(log, &[]);

    // Transaction 1 precedes transaction 2 in partition 0, and reads its write from partition 1.
    let other = || vec![Record(1, 4, 0)];
    both()
        .write(2, &log[1..])
        .add(Event::Send { worker: 2, writes: vec![(1, 4)] })
        .commit(2)
        .add(Event::Polled { worker: 1, records: other() })
        .commit(1)
        .add(Event::FinalRead { topic: Topic::Input, records: other() })
        .expect(log, &[]);
}

#[test]
fn two_owners_are_found() {
    let both = || History::new().join("a").join("b");
    both().heartbeat("a", 1, Some(true), None).expect(&[], &[TwoOwners]);
    // The partition is only now being revoked.
    both().heartbeat("a", 1, None, Some(false)).expect(&[], &[TwoOwners]);
}

#[test]
fn fenced_or_slow_member_is_not_a_second_owner() {
    let both = || History::new().join("a").join("b");
    both().heartbeat("a", 1, Some(true), None).rejected().expect(&[], &[]);
    both().heartbeat("a", 0, None, Some(false)).heartbeat("a", 2, None, None).expect(&[], &[]);
    // The heartbeat may have been accepted before its member was fenced.
    both().heartbeat("a", 1, Some(true), None).sent_earlier(1).expect(&[], &[]);
    // Member b may have had the partition, and been fenced, before member a joined.
    both().sent_earlier(1).heartbeat("a", 1, Some(true), None).expect(&[], &[]);

    // A release may take effect without a response, or after a heartbeat that was sent later.
    let released = History::new().join("a").heartbeat("a", 1, Some(false), None).rejected();
    released.join("b").heartbeat("a", 1, None, None).expect(&[], &[]);
    let overtaken = History::new().write(1, &[]).join("a").heartbeat("a", 1, Some(false), None).sent_earlier(2);
    overtaken.join("b").heartbeat("a", 1, None, None).expect(&[], &[]);
}

#[test]
fn group_must_commit_each_record_once() {
    let log = &[(1, 0), (2, 1), (3, 2)];
    let first = || History::new().write(1, &log[..2]).begin(1).consume(1, &log[..1]).write(1, &log[2..]);
    let second = |history: History, entries| history.begin(2).consume(2, entries).commit(2);
    second(first().commit(1), &log[1..2]).expect(log, &[]);
    second(first().commit(1), &log[..2]).expect(log, &[ProcessedTwice]);
    second(first().abort(1), &log[..2]).expect(&log[..2], &[]);
    second(first().abort(1), &log[1..2]).expect(&log[..2], &[Unprocessed]);
    // The final read shows whether an indeterminate transaction has committed.
    second(first().commit_without_response(1), &log[..2]).expect(&log[..2], &[]);
    second(first().commit_without_response(1), &log[..2]).expect(log, &[ProcessedTwice]);
    second(first().commit_without_response(1), &log[1..2]).expect(log, &[]);
}

#[test]
fn streams_must_copy_each_record_once_and_in_order() {
    let log = &[(1, 0), (2, 1)];
    let history = || History::new().write(1, log);
    history().copy(&[(1, 3), (2, 7)]).expect(log, &[]);
    history().send(1, &[3]).copy(&[(1, 0), (2, 1), (3, 2)]).expect(log, &[]);
    history().copy(&[(1, 0), (1, 1), (2, 2)]).expect(log, &[ProcessedTwice]);
    history().copy(&[(2, 0)]).expect(log, &[Unprocessed]);
    history().copy(&[(2, 0), (1, 1)]).expect(log, &[ReorderedWrite]);
    history().copy(&[(9, 0)]).expect(log, &[PhantomRead]);
}

#[test]
fn history_in_which_too_little_succeeded_is_rejected() {
    History(Vec::new()).expect(&[], &[NoProgress]);
    History::new().add(Event::Stalled { reason: "the broker exited".to_owned() }).expect(&[], &[NoProgress]);
    // Without the final read, nothing is known to be lost.
    History::new().write(1, &[(1, 0)]).expect_as_is(&[NoProgress]);
    for idle_worker in ["franz-go/classic", "streams"] {
        let mut history = History::new().add(Event::FinalReadComplete { topic: Topic::Copy });
        history.0[0] = Event::Run { seed: 0, workers: vec!["java/classic".to_owned(), idle_worker.to_owned()] };
        history.expect(&[], &[NoProgress]);
    }
}

#[test]
fn saved_history_gives_the_same_report() {
    let history = History::new().write(1, &[(1, 1), (2, 0)]).join("a").join("b").heartbeat("a", 1, None, None);
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    let recorder = Recorder::create(file.path());
    for event in &history.0 {
        recorder.record(event);
    }
    let report = check(|| event::read(file.path()));
    assert_eq!(report.anomalies(), [ReorderedWrite, TwoOwners, NoProgress]);
    assert_eq!(report.to_string(), check(|| history.0.iter().cloned()).to_string());
}
