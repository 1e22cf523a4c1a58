//! Finds the offsets that a group received twice, and those that it committed without fetching them.

mod partition;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use partition::ObservedPartition;

use super::fault_log::{FaultId, FaultLog};
use super::peer::{ClientName, Peer};
use super::ranges::OffsetSet;
use super::{ENTRY_BYTES, Tick};
use crate::types::{GroupId, Offset, TopicPartition};

/// The estimated memory at which consumers are no longer followed. Dropping old entries instead would make their
/// offsets look as if they had not been fetched.
const BYTES_MAX: usize = 32 * 1024 * 1024;

/// A finding about some offsets of a partition.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ConsumerFinding {
    pub(super) cause: Option<FaultId>,
    pub(super) partition: TopicPartition,
    /// `None` for a consumer whose group is unknown.
    pub(super) group: Option<GroupId>,
    pub(super) kind: ConsumerFindingKind,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ConsumerFindingKind {
    /// With the ids of the clients that received the offsets.
    DeliveredTwice {
        first: Arc<str>,
        second: Arc<str>,
    },
    CommittedUnfetched,
    /// The group had received the offsets, and resumed after them. This is a loss only if its work was unfinished.
    ResumedAfter,
}

/// An offset that a group has committed.
#[derive(Clone, Debug)]
pub(super) struct Commit {
    pub(super) group: GroupId,
    pub(super) partition: TopicPartition,
    pub(super) offset: Offset,
    /// False if the commit may come from an admin client that moves the group on purpose.
    pub(super) is_by_application: bool,
}

#[derive(Debug, Default)]
pub(super) struct Consumers {
    /// When a client last received an assignment from a group.
    assignments: BTreeMap<(GroupId, ClientName), Tick>,
    partitions: BTreeMap<TopicPartition, ObservedPartition>,
    ledger: Ledger,
}

/// The findings, and the memory that all notes about consumers take.
#[derive(Debug, Default)]
struct Ledger {
    findings: BTreeMap<ConsumerFinding, OffsetSet>,
    bytes: usize,
}

impl Consumers {
    pub(super) const fn is_full(&self) -> bool {
        self.ledger.bytes > BYTES_MAX
    }

    /// Records that a member has received an assignment.
    pub(super) fn assigned(&mut self, group: &GroupId, client: &ClientName, now: Tick) {
        if self.is_full() {
            return;
        }
        let earlier = self.assignments.insert((group.clone(), client.clone()), now);
        if earlier.is_none() {
            self.ledger.charge(group.len() + client.id.len());
        }
    }

    /// Records that a client has received a group's committed offset, or learned that there is none.
    pub(super) fn offset_fetched(
        &mut self,
        partition: TopicPartition,
        group: &GroupId,
        client: &ClientName,
        committed: Option<Offset>,
    ) {
        // Without an assignment, the client may only be looking at the group.
        let Some(&assigned_at) = self.assignments.get(&(group.clone(), client.clone())) else { return };
        self.update(partition, |observed, ledger| observed.expect_start(group, client, committed, assigned_at, ledger));
    }

    /// Records that a Fetch request names a partition and an offset.
    pub(super) fn requested(&mut self, partition: TopicPartition, peer: &Peer, at: FetchPoint, faults: &FaultLog) {
        self.update(partition, |observed, ledger| observed.requested(peer, at, faults, ledger));
    }

    /// Records that a Fetch response with the batches of these offsets is sent.
    pub(super) fn delivered(&mut self, partition: TopicPartition, peer: &Peer, batches: Range<Offset>) {
        self.update(partition, |observed, ledger| observed.delivered(peer, batches, ledger));
    }

    /// Records that a fault has failed a fetch from a partition.
    pub(super) fn fetch_failed(&mut self, partition: TopicPartition, peer: &Peer, fault: FaultId) {
        self.update(partition, |observed, _| observed.fetch_failed(peer, fault));
    }

    pub(super) fn committed(&mut self, commit: &Commit, client: &ClientName, now: Tick) {
        self.update(commit.partition, |observed, ledger| observed.committed(commit, client, now, ledger));
    }

    /// The findings with their offsets, which include those of transaction markers and removed records.
    pub(super) fn findings(&self) -> BTreeMap<ConsumerFinding, OffsetSet> {
        let mut findings = self.ledger.findings.clone();
        for (finding, offsets) in &mut findings {
            if finding.kind == ConsumerFindingKind::CommittedUnfetched
                && let Some(group) = &finding.group
                && let Some(observed) = self.partitions.get(&finding.partition)
            {
                // The group may have fetched them after its commit.
                observed.remove_delivered(group, offsets);
            }
        }
        findings
    }

    fn update(&mut self, partition: TopicPartition, change: impl FnOnce(&mut ObservedPartition, &mut Ledger)) {
        if self.is_full() {
            return;
        }
        let observed = self.partitions.entry(partition).or_insert_with(|| {
            self.ledger.charge(0);
            ObservedPartition::new(partition)
        });
        change(observed, &mut self.ledger);
    }
}

/// The offset of a fetch, and the time of its arrival.
#[derive(Clone, Copy, Debug)]
pub(super) struct FetchPoint {
    pub(super) offset: Offset,
    pub(super) now: Tick,
}

impl Ledger {
    /// Accounts for a new entry with names of this size. Its map may allocate a whole node for it.
    const fn charge(&mut self, name_bytes: usize) {
        self.bytes += 4 * ENTRY_BYTES + name_bytes;
    }

    /// Adds a range to a set, and accounts for it.
    fn insert(&mut self, set: &mut OffsetSet, range: Range<Offset>) {
        if set.insert(range) {
            self.bytes += ENTRY_BYTES;
        }
    }

    fn add_finding(&mut self, finding: ConsumerFinding, range: Range<Offset>) {
        if self.findings.entry(finding).or_default().insert(range) {
            self.bytes += ENTRY_BYTES;
        }
    }
}

#[cfg(test)]
mod tests;
