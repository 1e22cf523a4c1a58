//! Replays records (types 17, 19 to 23 and 145) into a streams group.
//!
//! Records with different keys can be replayed in any order. A member exists while its metadata record does. The
//! member's contribution to the derived state is removed before each change and added back afterwards.

use std::collections::BTreeMap;

use streamkeeper_base::types::{MemberId, TopicName};

use super::group::{StreamsGroup, initial_assignment};
use super::reconcile::MemberState;
use super::records::{StreamsGroupCurrentMemberAssignmentValue, StreamsGroupTopologyValue};
use super::tasks::SubtopologyId;
use crate::coordinator::Record;
use crate::coordinator::members::replay::put;
use crate::coordinator::members::static_members;

impl StreamsGroup {
    /// Applies one record to the group.
    pub(in crate::coordinator) fn apply(&mut self, record: &Record) {
        match record {
            Record::StreamsGroupMetadata { value, .. } => self.metadata.clone_from(value),
            Record::StreamsGroupTargetAssignmentMetadata { value, .. } => self.target.clone_from(value),
            Record::StreamsGroupTopology { value, .. } => {
                self.readers = value.as_ref().map(readers).unwrap_or_default();
                self.topology.clone_from(value);
            }
            Record::StreamsGroupTopologyDescription { value, .. } => self.topology_description.clone_from(value),
            Record::StreamsGroupTargetAssignmentMember { member, value, .. } => {
                put(&mut self.member_targets, member, value.as_ref());
            }
            Record::StreamsGroupMemberMetadata { member, value, .. } => {
                self.unlink(member);
                if let Some(old) = self.members.get(member) {
                    self.by_process.remove(&(old.process_id.clone(), member.clone()));
                }
                put(&mut self.members, member, value.as_ref());
                self.by_process.extend(value.as_ref().map(|new| (new.process_id.clone(), member.clone())));
                self.link(member);
            }
            Record::StreamsGroupCurrentMemberAssignment { member, value, .. } => {
                self.unlink(member);
                put(&mut self.current, member, value.as_ref());
                self.link(member);
            }
            _ => {}
        }
    }

    /// Adds a member's contribution to the derived state.
    fn link(&mut self, member_id: &MemberId) {
        let Some(metadata) = self.members.get(member_id) else { return };
        static_members::link(&mut self.instances, metadata.instance_id.as_ref(), member_id);
        let current = self.current.get(member_id);
        self.reconciled_counts.transfer(None, stable_epoch(current));
        if let Some(current) = current {
            self.ownership.add(&metadata.process_id, current);
        }
    }

    /// Reverts [`StreamsGroup::link`].
    fn unlink(&mut self, member_id: &MemberId) {
        let Some(metadata) = self.members.get(member_id) else { return };
        static_members::unlink(&mut self.instances, metadata.instance_id.as_ref(), member_id);
        let current = self.current.get(member_id);
        self.reconciled_counts.transfer(stable_epoch(current), None);
        if let Some(current) = current {
            self.ownership.remove(&metadata.process_id, current);
        }
    }
}

/// Returns the member epoch if the member is `Stable`.
fn stable_epoch(current: Option<&StreamsGroupCurrentMemberAssignmentValue>) -> Option<i32> {
    let initial = initial_assignment();
    let current = current.unwrap_or(&initial);
    let is_stable = current.state == MemberState::Stable.to_byte();
    is_stable.then_some(current.member_epoch)
}

fn readers(topology: &StreamsGroupTopologyValue) -> BTreeMap<TopicName, Vec<SubtopologyId>> {
    let mut readers: BTreeMap<TopicName, Vec<SubtopologyId>> = BTreeMap::new();
    for subtopology in &topology.subtopologies {
        for topic in subtopology.inputs() {
            readers.entry(topic.clone()).or_default().push(subtopology.subtopology_id.clone());
        }
    }
    readers
}
