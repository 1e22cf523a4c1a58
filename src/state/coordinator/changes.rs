//! Accessors that the runtime uses to log changes to groups.

use streamkeeper_base::types::{InstanceId, MemberId, TopicImage};

use super::members::history::{History, HistoryEntry};
use super::streams::tasks::TaskSet;
use super::{Coordinator, GroupKind, GroupType, Record, Soft, classic};

impl Coordinator {
    /// The group's type, or `None` if the group does not exist or only has offsets.
    pub fn type_of(&self, group_id: &str) -> Option<GroupType> {
        let kind = &self.groups.get(group_id)?.kind;
        match kind {
            GroupKind::Simple => None,
            _ => Some(kind.group_type()),
        }
    }

    /// The client of a member. A classic member that has just left is found as long as its group's record has it.
    pub fn client_of(&self, soft: &Soft, group_id: &str, member_id: &MemberId) -> Option<MemberClient> {
        match self.groups.get(group_id).map(|group| &group.kind) {
            Some(GroupKind::Consumer(group)) => group.client_of(member_id),
            Some(GroupKind::Share(group)) => group.client_of(member_id),
            Some(GroupKind::Streams(group)) => group.client_of(member_id),
            Some(GroupKind::Classic(group)) => classic::explain::client_of(soft, group_id, Some(group), member_id),
            Some(GroupKind::Simple) | None => classic::explain::client_of(soft, group_id, None, member_id),
        }
    }

    /// The member to which a record is about to give further active tasks, and those tasks.
    pub fn gained_tasks(&self, record: &Record) -> Option<(MemberId, TaskSet)> {
        let Record::StreamsGroupCurrentMemberAssignment { group, member, value: Some(next) } = record else {
            return None;
        };
        let mut gained = next.assigned.active.to_set();
        if let Some(before) = self.streams_group(group).and_then(|group| group.active_tasks_of(member)) {
            gained = gained.difference(&before);
        }
        (!gained.is_empty()).then(|| (member.clone(), gained))
    }

    /// A group's committed offset in a partition.
    pub fn committed_offset(&self, group_id: &str, topic: &TopicImage, partition: i32) -> Option<i64> {
        Some(self.groups.get(group_id)?.offsets.get(topic, partition)?.offset)
    }
}

impl Soft {
    /// The entries added to the group's history since the last call.
    pub fn take_new_decisions(&mut self, group_id: &str) -> impl Iterator<Item = &HistoryEntry> {
        if let Some(member) = self.fenced_by_test.take() {
            self.histories_mut(group_id).for_each(|history| history.record_injected_fence(&member));
        }
        self.histories_mut(group_id).flat_map(History::take_new)
    }
}

/// The client behind a member id.
#[derive(Clone, Debug)]
pub struct MemberClient {
    pub client_id: String,
    pub host: String,
    pub instance_id: Option<InstanceId>,
}

impl MemberClient {
    pub(super) fn new(client_id: &str, client_host: &str, instance_id: Option<&InstanceId>) -> Self {
        let host = client_host.trim_start_matches('/').to_owned();
        Self { client_id: client_id.to_owned(), host, instance_id: instance_id.cloned() }
    }
}
