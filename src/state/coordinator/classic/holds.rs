//! Applies an operator's holds to a classic group, by editing the leader's list of members and its assignment.
//!
//! A drained member's subscription is not emptied instead, because several assignors ignore that.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::holds::{Holds, MemberNames};
use streamkeeper_base::types::{MemberId, MetadataImage, TopicPartition};
use streamkeeper_protocol::consumer::{
    COOPERATIVE_ASSIGNOR, assigned_partitions, assignment_for, is_standard_assignor, subscription, without_partitions,
};

use super::ClassicGroupState::Stable;
use super::explain::in_existing_topics;
use super::live::{LiveGroup, Member};
use super::update::GroupUpdate;
use crate::coordinator::consumer::Partitions;
use crate::coordinator::members::classic_requests::CONSUMER;
use crate::coordinator::members::history::Cause;
use crate::coordinator::offsets::fence::Filter;

impl GroupUpdate<'_> {
    /// The holds that the group's assignment must obey.
    pub(super) fn holds(&self) -> Holds {
        let holds = Holds::on_assignment(&self.env.image, self.group_id, self.env.wall());
        if holds.is_empty() || self.group.obeys_holds() { holds } else { Holds::default() }
    }

    /// Starts a rebalance if the holds have changed since the last assignment.
    pub(super) fn follow_holds(&mut self) {
        if self.group.state == Stable && !self.holds().actions().eq(self.group.applied_holds.actions()) {
            self.record_cause(Cause::HoldsChanged);
            self.rebalance();
        }
    }
}

impl LiveGroup {
    pub(super) fn drained_members(&self, holds: &Holds) -> BTreeSet<MemberId> {
        let members = self.members().values().filter(|_| !holds.is_empty()).map(|member| &member.metadata);
        let drained = members.filter(|member| {
            let (member_id, instance_id) = (&member.member_id, member.group_instance_id.as_deref());
            let (client_id, host) = (&member.client_id, &member.client_host);
            holds.drains(MemberNames { member_id, instance_id, process_id: None, client_id, host })
        });
        drained.map(|member| member.member_id.clone()).collect()
    }

    /// Whether the leader is not told of this member. It needs at least one member to assign to.
    pub(super) fn is_hidden(&self, member_id: &str) -> bool {
        self.drained.contains(member_id) && self.drained.len() < self.members().len()
    }

    /// Returns what each member gets of the leader's assignment.
    pub(super) fn edit(&self, holds: &Holds, assigned: impl Fn(&str) -> Vec<u8>) -> BTreeMap<MemberId, Vec<u8>> {
        // The leader does not know that a drained member has yet to let go of these.
        let drained = self.drained.iter().filter_map(|member_id| self.members().get(member_id));
        let kept: Vec<_> = drained.flat_map(|member| self.kept_partitions(member).unwrap_or_default()).collect();
        let kept: BTreeSet<(&str, i32)> =
            kept.iter().flat_map(|(topic, numbers)| numbers.iter().map(|it| (topic.as_str(), *it))).collect();
        let is_withheld = |topic: &str, partition| holds.pauses(topic, partition) || kept.contains(&(topic, partition));
        let edit = |(member_id, member): (&MemberId, &Member)| {
            let mut assignment = assigned(member_id);
            if self.drained.contains(member_id) {
                assignment =
                    assignment_for(member.subscription(self.protocol.as_deref().unwrap_or_default()), &BTreeMap::new());
            } else if !holds.is_empty() {
                assignment = without_partitions(&assignment, &is_withheld).unwrap_or(assignment);
            }
            (member_id.clone(), assignment)
        };
        self.members().iter().map(edit).collect()
    }

    /// The partitions that a member has kept during its last join, if that is known.
    fn kept_partitions(&self, member: &Member) -> Option<BTreeMap<String, Vec<i32>>> {
        if self.protocol.as_deref() != Some(COOPERATIVE_ASSIGNOR) {
            return Some(BTreeMap::new());
        }
        Some(subscription(member.subscription(COOPERATIVE_ASSIGNOR))?.owned)
    }

    /// Whether the members take their partitions from the assignment alone.
    fn obeys_holds(&self) -> bool {
        self.protocol_type == CONSUMER && self.protocol.as_deref().is_none_or(is_standard_assignor)
    }

    pub(in crate::coordinator) fn has_member(&self, member_id: &str) -> bool {
        self.members().contains_key(member_id)
    }

    /// The partitions that the selected members may be reading, if that is known. An eager member has let go of all
    /// partitions before it got its assignment. A cooperative one does so afterwards, and then joins again.
    pub(in crate::coordinator) fn claims(&self, image: &MetadataImage, filter: Filter<'_>) -> Option<Partitions> {
        if !self.obeys_holds() {
            return None;
        }
        let mut claims = Partitions::default();
        for (member_id, member) in self.members() {
            let metadata = &member.metadata;
            if !filter(member_id, &metadata.client_id, &metadata.client_host) {
                continue;
            }
            let mut lists = Vec::from_iter(self.kept_partitions(member)?);
            if !metadata.assignment.is_empty() {
                lists.extend(assigned_partitions(&metadata.assignment)?);
            }
            for TopicPartition { topic_id, partition } in in_existing_topics(lists, image) {
                claims.insert(&topic_id, partition);
            }
        }
        Some(claims)
    }
}
