//! Applies records (types 3, 5 to 8 and 16) to a consumer group.

use std::collections::BTreeSet;

use streamkeeper_base::types::{GroupId, MemberId};

use super::{AssignedPartitions, ConsumerGroup};
use crate::coordinator::Record;
use crate::coordinator::members::GroupRecords;
use crate::coordinator::members::replay::put;

impl ConsumerGroup {
    /// Applies a consumer group record.
    pub(in crate::coordinator) fn apply(&mut self, record: &Record) {
        match record {
            Record::ConsumerGroupRegularExpression { pattern, value, .. } => {
                put(&mut self.resolved_regexes, pattern, value.as_ref());
            }
            Record::ConsumerGroupMemberMetadata { member, .. }
            | Record::ConsumerGroupCurrentMemberAssignment { member, .. } => {
                self.unlink(member);
                self.base.apply(record);
                self.link(member);
            }
            _ => self.base.apply(record),
        }
    }

    /// The tombstones that delete all of the group's records.
    pub(in crate::coordinator) fn tombstones(&self, group_id: &GroupId) -> Vec<Record> {
        let members: BTreeSet<&MemberId> =
            self.members.keys().chain(self.member_targets.keys()).chain(self.current.keys()).collect();
        let mut records = Vec::new();
        for member_id in members {
            records.extend(Self::member_tombstones(group_id, member_id));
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
        let Some(metadata) = self.base.members.get(member_id) else { return };
        for topic in &*metadata.subscribed_topic_names {
            self.name_subscribers.increment(topic);
        }
        if let Some(pattern) = &metadata.subscribed_topic_regex {
            self.regex_subscribers.increment(&pattern.as_str().into());
        }
        self.classic_member_count += usize::from(metadata.classic_member_metadata.is_some());
        let current = self.base.current_of(member_id);
        for (topic, partition, _) in current.claims().into_iter().flat_map(AssignedPartitions::iter) {
            self.holders.add(topic, partition, member_id);
        }
    }

    /// Reverses [`ConsumerGroup::link`].
    fn unlink(&mut self, member_id: &MemberId) {
        let Some(metadata) = self.base.members.get(member_id) else { return };
        for topic in &*metadata.subscribed_topic_names {
            self.name_subscribers.decrement(topic);
        }
        if let Some(pattern) = &metadata.subscribed_topic_regex {
            self.regex_subscribers.decrement(pattern.as_str());
        }
        self.classic_member_count -= usize::from(metadata.classic_member_metadata.is_some());
        let current = self.base.current_of(member_id);
        for (topic, partition, _) in current.claims().into_iter().flat_map(AssignedPartitions::iter) {
            self.holders.remove(topic, partition, member_id);
        }
    }
}
