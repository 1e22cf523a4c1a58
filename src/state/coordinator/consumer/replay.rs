//! Applies records (types 3, 5 to 8 and 16) to a consumer group.
//!
//! Records with different keys can be replayed in any order. A member exists while its metadata record does, and its
//! contribution to the derived state is removed before each change and added back afterwards.

use std::collections::BTreeSet;

use streamkeeper_base::types::{GroupId, MemberId, TopicId};

use super::group::{ConsumerGroup, initial_assignment};
use super::member::tombstones;
use super::reconcile::MemberState;
use super::records::ConsumerGroupCurrentMemberAssignmentValue;
use crate::coordinator::Record;
use crate::coordinator::members::replay::put;
use crate::coordinator::members::static_members;

impl ConsumerGroup {
    /// Applies a consumer group record.
    pub(in crate::coordinator) fn apply(&mut self, record: &Record) {
        match record {
            Record::ConsumerGroupMetadata { value, .. } => self.metadata.clone_from(value),
            Record::ConsumerGroupTargetAssignmentMetadata { value, .. } => self.target.clone_from(value),
            Record::ConsumerGroupTargetAssignmentMember { member, value, .. } => {
                put(&mut self.member_targets, member, value.as_ref());
            }
            Record::ConsumerGroupRegularExpression { pattern, value, .. } => {
                put(&mut self.resolved_regexes, pattern, value.as_ref());
            }
            Record::ConsumerGroupMemberMetadata { member, value, .. } => {
                self.unlink(member);
                put(&mut self.members, member, value.as_ref());
                self.link(member);
            }
            Record::ConsumerGroupCurrentMemberAssignment { member, value, .. } => {
                self.unlink(member);
                put(&mut self.current, member, value.as_ref());
                self.link(member);
            }
            _ => {}
        }
    }

    /// The tombstones that delete all of the group's records.
    pub(in crate::coordinator) fn tombstones(&self, group_id: &GroupId) -> Vec<Record> {
        let members: BTreeSet<&MemberId> =
            self.members.keys().chain(self.member_targets.keys()).chain(self.current.keys()).collect();
        let mut records = Vec::new();
        for member_id in members {
            records.extend(tombstones(group_id, member_id));
        }
        for pattern in self.resolved_regexes.keys().cloned() {
            records.push(Record::ConsumerGroupRegularExpression { group: group_id.clone(), pattern, value: None });
        }
        records.push(Record::ConsumerGroupTargetAssignmentMetadata { group: group_id.clone(), value: None });
        records.push(Record::ConsumerGroupMetadata { group: group_id.clone(), value: None });
        records
    }

    /// Adds a member's contribution to the derived state.
    fn link(&mut self, member_id: &MemberId) {
        let Some(metadata) = self.members.get(member_id) else { return };
        static_members::link(&mut self.instances, metadata.instance_id.as_ref(), member_id);
        for topic in &*metadata.subscribed_topic_names {
            self.name_subscribers.increment(topic);
        }
        if let Some(pattern) = &metadata.subscribed_topic_regex {
            self.regex_subscribers.increment(&pattern.as_str().into());
        }
        self.classic_member_count += usize::from(metadata.classic_member_metadata.is_some());
        let current = self.current.get(member_id);
        self.reconciled.transfer(None, reconciled_epoch(current));
        for (topic, partition, _) in current.into_iter().flat_map(held_partitions) {
            self.holders.add(topic, partition, member_id);
        }
    }

    /// Reverses [`ConsumerGroup::link`].
    fn unlink(&mut self, member_id: &MemberId) {
        let Some(metadata) = self.members.get(member_id) else { return };
        static_members::unlink(&mut self.instances, metadata.instance_id.as_ref(), member_id);
        for topic in &*metadata.subscribed_topic_names {
            self.name_subscribers.decrement(topic);
        }
        if let Some(pattern) = &metadata.subscribed_topic_regex {
            self.regex_subscribers.decrement(pattern.as_str());
        }
        self.classic_member_count -= usize::from(metadata.classic_member_metadata.is_some());
        let current = self.current.get(member_id);
        self.reconciled.transfer(reconciled_epoch(current), None);
        for (topic, partition, _) in current.into_iter().flat_map(held_partitions) {
            self.holders.remove(topic, partition, member_id);
        }
    }
}

/// The member's assigned partitions and its partitions pending revocation.
fn held_partitions(current: &ConsumerGroupCurrentMemberAssignmentValue) -> impl Iterator<Item = (&TopicId, i32, i32)> {
    current.assigned_partitions.iter().chain(current.partitions_pending_revocation.iter())
}

/// The member epoch, if the member is in the `Stable` state.
fn reconciled_epoch(current: Option<&ConsumerGroupCurrentMemberAssignmentValue>) -> Option<i32> {
    let initial = initial_assignment();
    let current = current.unwrap_or(&initial);
    let is_stable = current.state == MemberState::Stable.to_byte();
    is_stable.then_some(current.member_epoch)
}
