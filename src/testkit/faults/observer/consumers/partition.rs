//! Follows the consumers of one partition, and attributes each to its group.
//!
//! A Fetch request names no group, and client ids are not unique. But a member that has received an assignment fetches
//! the group's committed offset, and then starts to read there. A connection that makes such an expected start belongs
//! to the group. If several groups could account for it, its group stays unknown.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use streamkeeper_base::types::{GroupId, Offset, TopicPartition};

use super::ledger::{ConsumerFinding, ConsumerFindingKind, Ledger};
use crate::faults::chaos::exploration::Original;
use crate::faults::observer::fault_log::{FaultId, FaultKind, FaultLog, Period};
use crate::faults::observer::peer::{ClientName, Peer};
use crate::faults::observer::ranges::OffsetSet;
use crate::faults::observer::units::Tick;

/// With this many readers, a new one displaces one whose connection has closed.
const READERS_KEPT: usize = 100;

/// An offset that a group has committed.
#[derive(Clone, Debug)]
pub(in crate::faults::observer) struct Commit {
    pub(in crate::faults::observer) group: GroupId,
    pub(in crate::faults::observer) partition: TopicPartition,
    pub(in crate::faults::observer) offset: Offset,
    /// False if the commit may come from an admin client that moves the group on purpose.
    pub(in crate::faults::observer) is_by_application: bool,
}

/// The offsets that a group has received from a partition.
pub(in crate::faults::observer) struct Received {
    pub(in crate::faults::observer) group: GroupId,
    pub(in crate::faults::observer) committed_count: i64,
    pub(in crate::faults::observer) uncommitted: OffsetSet,
}

/// The offset of a fetch, and the time of its arrival.
#[derive(Clone, Copy, Debug)]
pub(in crate::faults::observer) struct FetchPoint {
    pub(in crate::faults::observer) offset: Offset,
    pub(in crate::faults::observer) now: Tick,
}

#[derive(Debug)]
pub(super) struct ObservedPartition {
    partition: TopicPartition,
    /// By the time at which their connection opened.
    readers: BTreeMap<Tick, Reader>,
    groups: BTreeMap<GroupId, Progress>,
    expected: Vec<ExpectedStart>,
    /// What was delivered to readers of unknown groups.
    unattributed: OffsetSet,
    /// The time at which the connection of the latest producer opened.
    pub(super) producer: Option<Tick>,
    /// The end of the offsets that were delivered.
    delivered_to: Offset,
    /// The end of the offsets from which the first failed send can have come.
    pub(super) originals_end: Offset,
}

/// A connection that fetches from the partition.
#[derive(Debug)]
struct Reader {
    peer: Peer,
    group: Option<GroupId>,
    /// Where the reader last started or sought to.
    start: Offset,
    /// The offset of its latest fetch.
    position: Offset,
    /// The offset after the last batch that it received since `start`.
    next: Offset,
    /// The end of a response that the client has discarded, as a repeated fetch shows.
    discarded_to: Offset,
    /// The fault that failed its latest fetch.
    failed_by: Option<FaultId>,
    /// What it received while its group was unknown.
    own: Deliveries,
}

/// The offsets that a group or a single reader has received.
#[derive(Debug, Default)]
struct Deliveries {
    /// By the id of the client that received them first.
    offsets: BTreeMap<Arc<str>, OffsetSet>,
    /// The fault that explains the latest new position.
    cause: Option<FaultId>,
}

/// A group's progress in the partition.
#[derive(Debug, Default)]
struct Progress {
    deliveries: Deliveries,
    /// The group's latest reader.
    reader: Option<Peer>,
    /// The group's latest new position, and when it was due.
    moved_to: Offset,
    moved_at: Tick,
    /// The time of the last assignment for which a start was expected.
    assigned_at: Tick,
    /// Where the group started, or the highest offset that it has committed since.
    done_to: Option<Offset>,
    /// The value of `done_to` when the first send failed.
    done_before_failure: Offset,
    committed_at: Tick,
}

/// A member has fetched its group's committed offset after an assignment, and will read from there.
#[derive(Debug)]
struct ExpectedStart {
    group: GroupId,
    client: ClientName,
    /// `None` if nothing is committed, so that the member may start anywhere.
    offset: Option<Offset>,
    assigned_at: Tick,
    /// Whether this start may already have happened, because a new reader matched several groups.
    is_ambiguous: bool,
}

impl ObservedPartition {
    pub(super) fn new(partition: TopicPartition) -> Self {
        Self {
            partition,
            readers: BTreeMap::new(),
            groups: BTreeMap::new(),
            expected: Vec::new(),
            unattributed: OffsetSet::default(),
            producer: None,
            delivered_to: Offset(0),
            originals_end: Offset(0),
        }
    }

    pub(super) fn expect_start(
        &mut self,
        group: &GroupId,
        client: &ClientName,
        offset: Option<Offset>,
        assigned_at: Tick,
        ledger: &mut Ledger,
    ) {
        let progress = self.progress(group, ledger);
        if progress.assigned_at == assigned_at {
            // The application itself looks up the committed offset.
            return;
        }
        progress.assigned_at = assigned_at;
        if offset.is_some() {
            progress.done_to = offset;
        }
        self.expected.retain(|start| start.group != *group);
        let start =
            ExpectedStart { group: group.clone(), client: client.clone(), offset, assigned_at, is_ambiguous: false };
        self.expected.push(start);
    }

    pub(super) fn requested(&mut self, peer: &Peer, at: FetchPoint, faults: &FaultLog, ledger: &mut Ledger) {
        let FetchPoint { offset, now } = at;
        let known = self.readers.remove(&peer.connection.opened_at).or_else(|| self.reconnect(peer, offset));
        let is_new = known.is_none();
        let mut reader = known.unwrap_or_else(|| self.new_reader(peer, offset, ledger));
        let start = self.take_expected_start(&reader, offset, is_new);
        let is_continuing = !is_new && (offset == reader.next || offset == reader.position);

        if let Some(start) = start {
            self.join(&mut reader, start.group, ledger);
            let group_cause = self.cause_of_move(&reader, faults);
            let cause = group_cause.or(reader.failed_by);
            if matches!(cause.and_then(|id| faults.kind_of(id)), Some(FaultKind::Restart | FaultKind::Revocation)) {
                self.resumed(&reader, offset, cause, ledger);
            }
            self.move_reader(&mut reader, FetchPoint { offset, now: start.assigned_at }, cause);
        } else if !is_continuing {
            let cause = reader.failed_by.or_else(|| self.cause_of_move(&reader, faults));
            self.move_reader(&mut reader, FetchPoint { offset, now }, cause);
        } else if offset < reader.next {
            reader.discarded_to = reader.discarded_to.max(reader.next);
        } else if offset > reader.position {
            // The group keeps reading, so it will not restart. A stale entry could match another consumer.
            self.expected.retain(|start| start.offset.is_some() || reader.group.as_ref() != Some(&start.group));
        }
        reader.position = offset;
        self.readers.insert(peer.connection.opened_at, reader);
    }

    pub(super) fn delivered(&mut self, peer: &Peer, batches: Range<Offset>, ledger: &mut Ledger) {
        // The reader is unknown if its fetch arrived before the test began.
        let known = self.readers.remove(&peer.connection.opened_at);
        let mut reader = known.unwrap_or_else(|| self.new_reader(peer, batches.start, ledger));
        self.delivered_to = self.delivered_to.max(batches.end);
        reader.next = batches.end;
        reader.failed_by = None;
        let range = reader.position.max(reader.discarded_to)..batches.end;

        let deliveries = if let Some(group) = &reader.group {
            &mut self.groups.entry(group.clone()).or_default().deliveries
        } else {
            ledger.insert(&mut self.unattributed, range.clone());
            &mut reader.own
        };
        // A consumer without a group often reads again on purpose, such as one that verifies the test's output.
        if reader.group.is_some() || deliveries.cause.is_some() {
            for (first, offsets) in &deliveries.offsets {
                for repeated in offsets.overlap(range.clone()) {
                    let second = Arc::clone(&peer.client.id);
                    let finding = ConsumerFinding {
                        cause: deliveries.cause,
                        partition: self.partition,
                        group: reader.group.clone(),
                        kind: ConsumerFindingKind::DeliveredTwice { first: Arc::clone(first), second },
                    };
                    ledger.add_finding(finding, repeated);
                }
            }
        }
        deliveries.add(&peer.client.id, range, ledger);
        self.readers.insert(peer.connection.opened_at, reader);
    }

    pub(super) fn fetch_failed(&mut self, peer: &Peer, fault: FaultId) {
        if let Some(reader) = self.readers.get_mut(&peer.connection.opened_at) {
            reader.failed_by = Some(fault);
        }
    }

    pub(super) fn committed(&mut self, commit: &Commit, client: &ClientName, now: Tick, ledger: &mut Ledger) {
        let group = &commit.group;
        let unattributed_start = self.unattributed_start(commit);
        let is_reading = |reader: &Reader| reader.peer.client == *client && reader.peer.connection.is_open();
        let is_by_consumer = commit.is_by_application || self.readers.values().any(is_reading);
        let progress = self.progress(group, ledger);
        progress.committed_at = now;
        let from = progress.done_to.take().or(unattributed_start);
        if !is_by_consumer {
            return;
        }
        // If the group's start is unknown, it may have fetched the offsets before the test began.
        let Some(from) = from else { return };
        progress.done_to = Some(from.max(commit.offset));

        let mut skipped = OffsetSet::of(from..commit.offset);
        self.remove_delivered(group, &mut skipped);
        skipped.subtract(&self.unattributed);
        if skipped.is_empty() {
            return;
        }
        self.remove_delivered_to_namesakes(group, client, &mut skipped);
        for range in skipped.ranges() {
            let finding = ConsumerFinding {
                cause: self.cause_of_skip(group, &range),
                partition: self.partition,
                group: Some(group.clone()),
                kind: ConsumerFindingKind::CommittedUnfetched,
            };
            ledger.add_finding(finding, range);
        }
    }

    pub(super) fn first_send_failed(&mut self, sender: &Peer) {
        // A producer that writes one record to two topics has not read it from either.
        let is_own = self.producer == Some(sender.connection.opened_at);
        self.originals_end = if is_own { Offset(0) } else { self.delivered_to };
        for progress in self.groups.values_mut() {
            progress.done_before_failure = progress.done_to.unwrap_or_default();
        }
    }

    /// What each reader of the original at this offset has done with it.
    pub(super) fn original(&self, offset: Offset) -> BTreeSet<Original> {
        let mut states = BTreeSet::new();
        for progress in self.groups.values() {
            if !self.delivered_sets(progress).iter().any(|offsets| offsets.contains(offset)) {
                continue;
            }
            states.insert(if offset >= progress.done_to.unwrap_or_default() {
                Original::Uncommitted
            } else if offset < progress.done_before_failure {
                Original::CommittedBeforeFailure
            } else {
                Original::CommittedAfterFailure
            });
        }
        let are_groups_known = self.groups.values().all(|progress| !progress.deliveries.offsets.is_empty());
        if are_groups_known && self.unattributed.contains(offset) {
            // This reader has no group.
            states.insert(Original::Uncommitted);
        }
        states
    }

    /// The offsets that a group has received. If its reader is unknown, they are those of all unknown readers.
    fn delivered_sets<'a>(&'a self, progress: &'a Progress) -> Vec<&'a OffsetSet> {
        let sets: Vec<&OffsetSet> = progress.deliveries.offsets.values().collect();
        if sets.is_empty() { vec![&self.unattributed] } else { sets }
    }

    pub(super) fn received(&self) -> Vec<Received> {
        let of_group = |(group, progress): (&GroupId, &Progress)| {
            let sets = self.delivered_sets(progress);
            let done_to = progress.done_to.unwrap_or_default();
            let committed = sets.iter().flat_map(|offsets| offsets.overlap(Offset(0)..done_to));
            let committed_count = committed.map(|range| range.end.0 - range.start.0).sum();
            let mut uncommitted = OffsetSet::default();
            for range in sets.iter().flat_map(|offsets| offsets.overlap(done_to..Offset(i64::MAX))) {
                uncommitted.insert(range);
            }
            Received { group: group.clone(), committed_count, uncommitted }
        };
        self.groups.iter().map(of_group).collect()
    }

    /// Removes the offsets that were delivered to a group.
    pub(super) fn remove_delivered(&self, group: &GroupId, offsets: &mut OffsetSet) {
        if let Some(progress) = self.groups.get(group) {
            progress.deliveries.remove_from(offsets);
        }
    }

    /// Removes the offsets that were delivered to other groups under the committer's or its consumer's client id. A
    /// consumer that assigns partitions to itself can be mistaken for a member of those groups.
    fn remove_delivered_to_namesakes(&self, group: &GroupId, committer: &ClientName, offsets: &mut OffsetSet) {
        let consumer = self.groups.get(group).and_then(|progress| progress.reader.as_ref());
        let consumer = consumer.map_or(committer, |peer| &peer.client);
        for other in self.groups.values() {
            for client in [committer, consumer] {
                if let Some(delivered) = other.deliveries.offsets.get(&client.id) {
                    offsets.subtract(delivered);
                }
            }
        }
    }

    /// The latest offset at which the committing group can have started, if its reader is one of the unattributed.
    fn unattributed_start(&self, commit: &Commit) -> Option<Offset> {
        if self.expected.iter().any(|start| start.group == commit.group) {
            return None;
        }
        let unattributed = self.readers.values().filter(|reader| reader.group.is_none());
        unattributed.map(|reader| reader.start).filter(|start| *start <= commit.offset).max()
    }

    fn cause_of_skip(&self, group: &GroupId, skipped: &Range<Offset>) -> Option<FaultId> {
        let progress = self.groups.get(group)?;
        if progress.moved_to >= skipped.end {
            return progress.deliveries.cause;
        }
        let may_be_member = |reader: &&Reader| reader.group.as_ref().is_none_or(|known| known == group);
        self.readers.values().filter(may_be_member).find_map(|reader| {
            if reader.group.is_none() && reader.start == skipped.end {
                reader.own.cause
            } else if skipped.contains(&reader.position) {
                reader.failed_by
            } else {
                None
            }
        })
    }

    fn progress(&mut self, group: &GroupId, ledger: &mut Ledger) -> &mut Progress {
        self.groups.entry(group.clone()).or_insert_with(|| {
            ledger.charge(group.len());
            Progress::default()
        })
    }

    fn new_reader(&mut self, peer: &Peer, offset: Offset, ledger: &mut Ledger) -> Reader {
        let closed = self.readers.iter().find(|(_, reader)| !reader.peer.connection.is_open()).map(|(key, _)| *key);
        if self.readers.len() >= READERS_KEPT
            && let Some(key) = closed
        {
            self.readers.remove(&key);
        } else {
            ledger.charge(peer.client.id.len());
        }
        Reader {
            peer: peer.clone(),
            group: None,
            start: offset,
            position: offset,
            next: offset,
            discarded_to: offset,
            failed_by: None,
            own: Deliveries::default(),
        }
    }

    /// Takes the reader that continues on a new connection after the broker has closed its previous one. Returns `None`
    /// if the new connection could also belong to another group.
    fn reconnect(&mut self, peer: &Peer, offset: Offset) -> Option<Reader> {
        let is_candidate = |reader: &&Reader| {
            let is_at_offset = offset == reader.next || offset == reader.position;
            is_at_offset && reader.peer.client == peer.client && reader.peer.connection.is_closed_by_broker()
        };
        let candidate = self.readers.values().rfind(is_candidate)?;
        let key = candidate.peer.connection.opened_at;
        let mut groups: BTreeSet<_> = self.readers.values().filter(is_candidate).map(|it| it.group.clone()).collect();
        let matching = self.expected.iter().filter(|start| start.matches(&peer.client, offset));
        groups.extend(matching.map(|start| Some(start.group.clone())));
        if groups.len() > 1 {
            for start in self.expected.iter_mut().filter(|start| start.matches(&peer.client, offset)) {
                start.is_ambiguous = true;
            }
            return None;
        }

        let mut reader = self.readers.remove(&key)?;
        reader.peer = peer.clone();
        if let Some(progress) = self.progress_of(&reader) {
            progress.reader = Some(peer.clone());
        }
        Some(reader)
    }

    /// Takes the expected start that a fetch at this offset makes, unless it could make several.
    fn take_expected_start(&mut self, reader: &Reader, offset: Offset, is_new: bool) -> Option<ExpectedStart> {
        let reads_on = !is_new && offset == reader.next;
        let is_match = |start: &ExpectedStart| {
            let is_plausible = match &reader.group {
                Some(group) => start.group == *group && (!reads_on || start.offset.is_some()),
                None => !reads_on,
            };
            is_plausible && start.matches(&reader.peer.client, offset)
        };
        let index = self.expected.iter().position(is_match)?;
        let mut start = self.expected.remove(index);
        for other in self.expected.iter_mut().filter(|other| is_match(other)) {
            other.is_ambiguous = true;
            start.is_ambiguous = true;
        }
        if start.is_ambiguous && reader.group.is_none() { None } else { Some(start) }
    }

    /// Attributes a reader, and what it has received so far, to a group.
    fn join(&mut self, reader: &mut Reader, group: GroupId, ledger: &mut Ledger) {
        let progress = self.progress(&group, ledger);
        for (client_id, offsets) in std::mem::take(&mut reader.own).offsets {
            for range in offsets.ranges() {
                progress.deliveries.add(&client_id, range, ledger);
            }
        }
        reader.group = Some(group);
    }

    /// Notes the offsets that the reader's group has received since its last move, and will not receive again.
    fn resumed(&mut self, reader: &Reader, at: Offset, cause: Option<FaultId>, ledger: &mut Ledger) {
        let (partition, group) = (self.partition, reader.group.clone());
        let finding = ConsumerFinding { cause, partition, group, kind: ConsumerFindingKind::ResumedAfter };
        let Some(progress) = self.progress_of(reader).filter(|progress| progress.moved_to < at) else { return };
        for range in progress.deliveries.offsets.values().flat_map(|offsets| offsets.overlap(progress.moved_to..at)) {
            ledger.add_finding(finding.clone(), range);
        }
    }

    /// The fault that explains why the reader's group takes a new position.
    fn cause_of_move(&self, reader: &Reader, faults: &FaultLog) -> Option<FaultId> {
        let group = reader.group.as_ref()?;
        let progress = self.groups.get(group)?;
        let closed = progress.reader.as_ref().and_then(|peer| peer.connection.closed.get());
        let closed_at = closed.map(|closed| closed.at);
        faults.cause_of_move(group, Period { since: progress.moved_at, committed_at: progress.committed_at, closed_at })
    }

    fn move_reader(&mut self, reader: &mut Reader, to: FetchPoint, cause: Option<FaultId>) {
        reader.start = to.offset;
        reader.next = to.offset;
        reader.discarded_to = to.offset;
        reader.failed_by = None;
        reader.own.cause = cause;
        if let Some(progress) = self.progress_of(reader) {
            progress.deliveries.cause = cause;
            progress.reader = Some(reader.peer.clone());
            progress.moved_to = to.offset;
            progress.moved_at = to.now;
            progress.done_to.get_or_insert(to.offset);
        }
    }

    fn progress_of(&mut self, reader: &Reader) -> Option<&mut Progress> {
        self.groups.get_mut(reader.group.as_ref()?)
    }
}

impl Deliveries {
    /// Adds the offsets that no client has received before.
    fn add(&mut self, client_id: &Arc<str>, range: Range<Offset>, ledger: &mut Ledger) {
        let mut new = OffsetSet::of(range);
        self.remove_from(&mut new);
        for range in new.ranges() {
            let offsets = self.offsets.entry(Arc::clone(client_id)).or_insert_with(|| {
                ledger.charge(client_id.len());
                OffsetSet::default()
            });
            ledger.insert(offsets, range);
        }
    }

    fn remove_from(&self, offsets: &mut OffsetSet) {
        for delivered in self.offsets.values() {
            offsets.subtract(delivered);
        }
    }
}

impl ExpectedStart {
    fn matches(&self, client: &ClientName, offset: Offset) -> bool {
        self.client == *client && self.offset.is_none_or(|expected| expected == offset)
    }
}
