//! Finds the offsets that a group received twice, and those that it committed without fetching them.

mod ledger;
mod partition;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use ledger::Ledger;
pub(super) use ledger::{ConsumerFinding, ConsumerFindingKind};
use partition::ObservedPartition;
pub(super) use partition::{Commit, FetchPoint, Received};

use streamkeeper_base::types::{GroupId, Offset, TopicPartition};

use super::fault_log::{FaultId, FaultLog};
use super::peer::{ClientName, Peer};
use super::ranges::OffsetSet;
use super::units::Tick;
use crate::faults::chaos::exploration::Original;

/// The estimated memory at which consumers are no longer followed. Dropping old entries instead would make their
/// offsets look as if they had not been fetched.
const BYTES_MAX: usize = 32 * 1024 * 1024;

#[derive(Debug, Default)]
pub(super) struct Consumers {
    /// When a client last received an assignment from a group.
    assignments: BTreeMap<(GroupId, ClientName), Tick>,
    partitions: BTreeMap<TopicPartition, ObservedPartition>,
    ledger: Ledger,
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

    /// Records that a producer's batch is acknowledged.
    pub(super) fn produced(&mut self, partition: TopicPartition, peer: &Peer) {
        self.update(partition, |observed, _| observed.producer = Some(peer.connection.opened_at));
    }

    pub(super) fn has_producer(&self, partition: TopicPartition) -> bool {
        self.partitions.get(&partition).is_some_and(|observed| observed.producer.is_some())
    }

    /// Records how far the consumers have come, because a send cannot come from a record that is delivered later.
    pub(super) fn first_send_failed(&mut self, sender: &Peer) {
        for observed in self.partitions.values_mut() {
            observed.first_send_failed(sender);
        }
    }

    /// The offsets that can hold an [`Original`].
    pub(super) fn original_offsets(&self, partition: TopicPartition) -> Range<Offset> {
        Offset(0)..self.partitions.get(&partition).map_or(Offset(0), |observed| observed.originals_end)
    }

    pub(super) fn original(&self, partition: TopicPartition, offset: Offset) -> BTreeSet<Original> {
        self.partitions.get(&partition).map(|observed| observed.original(offset)).unwrap_or_default()
    }

    pub(super) fn received(&self, partition: TopicPartition) -> Vec<Received> {
        self.partitions.get(&partition).map(ObservedPartition::received).unwrap_or_default()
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

#[cfg(test)]
mod tests;
