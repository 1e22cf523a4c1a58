//! Searches a topic for the records of its failed sends, to find those that were stored twice or never retried.
//!
//! Clients build new batches for a retry, and some set new timestamps or choose another partition. Records are
//! therefore compared one by one. An application may also send equal records on purpose, so a record counts as stored
//! twice only if the failed sends account for all of its copies but one.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use streamkeeper_base::types::{Offset, TimestampMs, TopicId, TopicPartition};
use streamkeeper_node::Handle;

use super::fault_log::FaultId;
use super::ranges::OffsetSet;
use super::scan::{Fingerprint, Scanner};
use super::sends::{FailedSend, Fate, Records, Sends};

/// The maximum number of records of failed sends that are searched for in a topic.
const RECORDS_MAX: usize = 100_000;
/// The number of offsets before a failed send that are searched for equal records.
const LOOKBACK_OFFSETS: i64 = 1_000;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SendFinding {
    pub(super) cause: Option<FaultId>,
    pub(super) partition: TopicPartition,
    pub(super) client_id: Arc<str>,
    pub(super) kind: SendFindingKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SendFindingKind {
    StoredTwice {
        /// The partition of the second copy.
        again_in: i32,
        /// Whether the copies also have the same timestamp and headers.
        is_identical: bool,
    },
    /// Not stored, and not retried with success.
    Missing { was_retried: bool },
    /// Stored, but neither acknowledged nor retried with success.
    Unacknowledged { was_retried: bool },
    /// Aborted, and not sent again.
    Aborted,
}

/// The records that a finding is about.
#[derive(Debug, Default)]
pub(super) struct Affected {
    pub(super) count: usize,
    pub(super) offsets: OffsetSet,
    /// The offsets of the second copies.
    pub(super) again_at: OffsetSet,
}

#[derive(Debug, Default)]
pub(super) struct SendFindings {
    pub(super) findings: BTreeMap<SendFinding, Affected>,
    /// The digests of the keys and values that are missing from their topic.
    pub(super) missing: BTreeSet<[u8; 16]>,
    /// The faults of the sends whose records could not be followed among equal ones.
    pub(super) unclear: BTreeSet<FaultId>,
    /// Whether a search did not cover all records.
    pub(super) is_partial: bool,
}

/// One failed send of a record.
#[derive(Clone, Copy)]
struct Attempt<'a> {
    send: &'a FailedSend,
    fingerprint: Fingerprint,
}

#[derive(Clone, Copy)]
struct StoredCopy {
    partition: i32,
    offset: Offset,
    timestamp: TimestampMs,
}

/// The failed sends of a record, and its copies in the topic.
#[derive(Default)]
struct Trace<'a> {
    /// In the order in which they failed.
    attempts: Vec<Attempt<'a>>,
    /// Has at most two copies more than there are attempts.
    copies: Vec<StoredCopy>,
    aborted_count: usize,
    /// Whether an equal record was stored before the first attempt.
    has_predecessor: bool,
}

/// The traces of one topic.
#[derive(Default)]
struct Search<'a> {
    identical: BTreeMap<Fingerprint, Trace<'a>>,
    /// By key and value alone.
    equal: BTreeMap<[u8; 16], Trace<'a>>,
    record_count: usize,
}

impl SendFindings {
    pub(super) fn of(sends: &Sends, topics: &BTreeSet<TopicId>, handle: &Handle, scanner: &mut Scanner) -> Self {
        let mut found = Self::default();
        for (topic_id, log_ends) in sends.log_ends.iter().filter(|(id, _)| topics.contains(id)) {
            let mut search = Search::default();
            let mut starts = log_ends.clone();
            for send in sends.failed.iter().filter(|send| send.partition.topic_id == *topic_id) {
                search.add_send(send, handle, scanner);
                let start = starts.entry(send.partition.partition).or_default();
                *start = send.log_end.min(*start);
            }
            if search.record_count == 0 {
                continue;
            }
            let has_read_all = search.find_copies(*topic_id, &starts, handle, scanner);
            let is_complete = has_read_all && search.record_count <= RECORDS_MAX;
            found.is_partial |= !is_complete;
            found.judge(&search, is_complete && !sends.has_overflowed);
        }
        found
    }

    /// `is_complete` says that the search knows all sends and copies, so that the absence of a retry is certain.
    fn judge(&mut self, search: &Search<'_>, is_complete: bool) {
        let mut settled = BTreeSet::new();
        for (fingerprint, trace) in &search.identical {
            if trace.copies.len() > 1 && trace.is_one_record() {
                self.add_duplicates(trace, true);
                settled.insert(fingerprint.content);
            }
        }
        for (content, trace) in &search.equal {
            if settled.contains(content) {
                continue;
            }
            match trace.copies.as_slice() {
                [] if is_complete => self.add_missing(trace),
                [copy] if is_complete => self.add_unacknowledged(trace, *copy),
                [] | [_] => {}
                _ if trace.is_one_record() => self.add_duplicates(trace, false),
                _ => self.add_unclear(trace, search),
            }
        }
    }

    /// Blames each copy after the first on a failed send.
    fn add_duplicates(&mut self, trace: &Trace<'_>, is_identical: bool) {
        let mut sends: Vec<&FailedSend> = trace.possibly_stored().collect();
        sends.sort_by_key(|send| send.fate);
        let Some(first_partition) = sends.first().map(|send| send.partition) else { return };
        let mut copies = trace.copies.clone();
        copies.sort_by_key(|copy| (copy.timestamp, copy.partition != first_partition.partition, copy.offset));
        let Some((first, later)) = copies.split_first() else { return };

        for (send, copy) in sends.into_iter().zip(later) {
            let is_identical = is_identical && send.fate != Fate::Late;
            if !is_identical && send.cause.is_none() {
                // Without a fault, a second record is more likely than a retry.
                continue;
            }
            let kind = SendFindingKind::StoredTwice { again_in: copy.partition, is_identical };
            let affected = self.add(send, first.partition, kind);
            affected.offsets.insert_one(first.offset);
            affected.again_at.insert_one(copy.offset);
        }
    }

    fn add_missing(&mut self, trace: &Trace<'_>) {
        let Some(last) = trace.attempts.last() else { return };
        let is_written = |attempt: &&Attempt<'_>| !matches!(attempt.send.fate, Fate::Rejected | Fate::Late);
        if last.send.fate == Fate::Late || trace.aborted_count > trace.attempts.iter().filter(is_written).count() {
            // The retry went into a transaction that was aborted.
            return;
        }
        self.missing.insert(last.fingerprint.content);
        let kind = if last.send.fate == Fate::Aborted {
            SendFindingKind::Aborted
        } else {
            SendFindingKind::Missing { was_retried: trace.was_retried() }
        };
        for attempt in trace.attempts.iter().filter(|attempt| std::ptr::eq(attempt.send, last.send)) {
            self.add(attempt.send, attempt.send.partition.partition, kind);
        }
    }

    fn add_unacknowledged(&mut self, trace: &Trace<'_>, copy: StoredCopy) {
        let Some(last) = trace.attempts.last() else { return };
        if last.send.fate == Fate::Stored && trace.aborted_count == 0 {
            let kind = SendFindingKind::Unacknowledged { was_retried: trace.was_retried() };
            self.add(last.send, copy.partition, kind).offsets.insert_one(copy.offset);
        }
    }

    fn add_unclear(&mut self, trace: &Trace<'_>, search: &Search<'_>) {
        for Attempt { send, fingerprint } in &trace.attempts {
            let has_identical_copy = search.identical.get(fingerprint).is_some_and(|same| !same.copies.is_empty());
            let is_retried = send.fate == Fate::Rejected && has_identical_copy;
            if !is_retried {
                self.unclear.extend(send.cause);
            }
        }
    }

    /// Counts a record for a finding.
    fn add(&mut self, send: &FailedSend, partition: i32, kind: SendFindingKind) -> &mut Affected {
        let partition = TopicPartition { partition, ..send.partition };
        let finding = SendFinding { cause: send.cause, partition, client_id: Arc::clone(&send.client_id), kind };
        let affected = self.findings.entry(finding).or_default();
        affected.count += 1;
        affected
    }
}

impl<'a> Search<'a> {
    fn add_send(&mut self, send: &'a FailedSend, handle: &Handle, scanner: &mut Scanner) {
        let mut add = |_, fingerprint: Fingerprint| {
            self.record_count += 1;
            if self.record_count <= RECORDS_MAX {
                let attempt = Attempt { send, fingerprint };
                self.identical.entry(fingerprint).or_default().attempts.push(attempt);
                self.equal.entry(fingerprint.content).or_default().attempts.push(attempt);
            }
        };
        match &send.records {
            Records::Batch(header, batch) => {
                // The batch may have failed because it is invalid.
                let _ = scanner.records(header, batch, handle.memory(), add);
            }
            Records::Transaction(producer_id) => {
                let Some(log) = handle.logs().get(send.partition) else { return };
                let first = send.log_end;
                let mut aborted = log.aborted_txns(first, Offset(first.0.saturating_add(1))).into_iter();
                let Some(transaction) = aborted.find(|aborted| aborted.producer_id == *producer_id) else { return };
                scanner.batches(&log, first..transaction.last_offset, |scanner, batch| {
                    if !transaction.contains(&batch.header) {
                        return ControlFlow::Continue(());
                    }
                    scanner.records(&batch.header, batch.bytes, handle.memory(), &mut add)
                });
            }
        }
    }

    /// Reads each partition from shortly before its offset in `starts`. Returns whether no record from that offset on
    /// was left out.
    fn find_copies(
        &mut self,
        topic_id: TopicId,
        starts: &BTreeMap<i32, Offset>,
        handle: &Handle,
        scanner: &mut Scanner,
    ) -> bool {
        let mut is_complete = true;
        for log in handle.logs_of(topic_id) {
            let partition = log.partition().partition;
            let start = starts.get(&partition).copied().unwrap_or_default();
            let lookback = Offset((start.0 - LOOKBACK_OFFSETS).max(0));
            for range in [lookback..start, start..Offset(i64::MAX)] {
                let has_read_all = scanner.batches(&log, range.clone(), |scanner, batch| {
                    scanner.records(&batch.header, batch.bytes, handle.memory(), |offset, fingerprint| {
                        if range.contains(&offset) {
                            let copy = StoredCopy { partition, offset, timestamp: fingerprint.timestamp };
                            self.add_copy(fingerprint, copy, batch.is_aborted, offset < start);
                        }
                    })
                });
                is_complete &= has_read_all || range.end == start;
            }
        }
        is_complete
    }

    /// `is_old` says that the copy was stored before any send to the topic failed.
    fn add_copy(&mut self, fingerprint: Fingerprint, copy: StoredCopy, is_aborted: bool, is_old: bool) {
        let traces = self.identical.get_mut(&fingerprint).into_iter().chain(self.equal.get_mut(&fingerprint.content));
        for trace in traces {
            let Some(first) = trace.attempts.first() else { continue };
            let is_before_send = copy.partition == first.send.partition.partition && copy.offset < first.send.log_end;
            if is_old || is_before_send {
                trace.has_predecessor |= !is_aborted;
            } else if is_aborted {
                trace.aborted_count += 1;
            } else if trace.copies.len() < trace.attempts.len() + 2 {
                trace.has_predecessor |= copy.timestamp < first.fingerprint.timestamp;
                trace.copies.push(copy);
            }
        }
    }
}

impl<'a> Trace<'a> {
    fn possibly_stored(&self) -> impl Iterator<Item = &'a FailedSend> {
        let sends = self.attempts.iter().map(|attempt| attempt.send);
        sends.filter(|send| matches!(send.fate, Fate::Stored | Fate::Unknown | Fate::Late))
    }

    fn was_retried(&self) -> bool {
        self.attempts
            .first()
            .zip(self.attempts.last())
            .is_some_and(|(first, last)| !std::ptr::eq(first.send, last.send))
    }

    /// Whether one record and its retries explain all attempts and copies.
    fn is_one_record(&self) -> bool {
        let mut pairs = self.attempts.iter().zip(self.attempts.iter().skip(1));
        let are_consecutive = pairs.all(|(earlier, later)| earlier.send.failed_at < later.send.arrived_at);
        let has_few_copies = self.copies.len() <= self.possibly_stored().count() + 1;
        are_consecutive && has_few_copies && !self.has_predecessor && self.aborted_count == 0
    }
}
