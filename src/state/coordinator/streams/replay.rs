//! Replays records (types 17, 19 to 23, 145 and 147) into a streams group.

use std::collections::BTreeMap;

use streamkeeper_base::types::{MemberId, TopicName};

use super::StreamsGroup;
use super::records::StreamsGroupTopologyValue;
use super::tasks::SubtopologyId;
use crate::coordinator::Record;

impl StreamsGroup {
    /// Applies one record to the group.
    pub(in crate::coordinator) fn apply(&mut self, record: &Record) {
        match record {
            Record::StreamsGroupTopology { value, .. } => {
                self.readers = value.as_ref().map(readers).unwrap_or_default();
                self.topology.clone_from(value);
            }
            Record::StreamsGroupTopologyDescription { value, .. } => self.topology_description.clone_from(value),
            Record::StreamsGroupLineage { value, .. } => self.lineage.clone_from(value),
            Record::StreamsGroupMemberMetadata { member, .. }
            | Record::StreamsGroupCurrentMemberAssignment { member, .. } => {
                self.unlink(member);
                self.base.apply(record);
                self.link(member);
            }
            _ => self.base.apply(record),
        }
    }

    /// Adds a member's contribution to the derived state.
    fn link(&mut self, member_id: &MemberId) {
        let Some(metadata) = self.base.members.get(member_id) else { return };
        self.by_process.insert((metadata.process_id.clone(), member_id.clone()));
        if let Some(current) = self.base.current.get(member_id) {
            self.ownership.add(&metadata.process_id, current);
        }
    }

    /// Reverts [`StreamsGroup::link`].
    fn unlink(&mut self, member_id: &MemberId) {
        let Some(metadata) = self.base.members.get(member_id) else { return };
        self.by_process.remove(&(metadata.process_id.clone(), member_id.clone()));
        if let Some(current) = self.base.current.get(member_id) {
            self.ownership.remove(&metadata.process_id, current);
        }
    }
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
