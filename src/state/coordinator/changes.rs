//! What the runtime uses to log changes to groups, and to note the departures of members.

use std::ops::Range;

use streamkeeper_base::types::{GroupId, InstanceId, MemberId, TopicImage, TopicPartition};
use streamkeeper_protocol::member_epoch::LEAVE_STATIC_EPOCH;

use super::members::departures::Stall;
use super::members::history::{Cause, History, HistoryEntry};
use super::streams::tasks::TaskSet;
use super::{Coordinator, Group, GroupKind, GroupType, Record, Soft, classic};
use crate::Env;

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

    /// Notes the unread partitions of the members that go away with these decisions, which have not been applied yet.
    /// `records_of` returns the range of a partition's records.
    pub fn note_departures(
        &self,
        soft: &mut Soft,
        env: &Env,
        group_id: &GroupId,
        decisions: &[HistoryEntry],
        records_of: impl Fn(TopicPartition) -> Range<i64>,
    ) {
        let Some(group) = self.groups.get(group_id) else { return };
        for cause in decisions.iter().flat_map(|entry| &entry.causes) {
            if matches!(cause, Cause::Joined(_) | Cause::StaticRejoined(_)) {
                soft.histories_mut(group_id).for_each(|history| history.departures.record_join());
            }
            let (member_id, is_leave) = match cause {
                Cause::Left(id) | Cause::LeftTemporarily(id) => (id, true),
                // A static classic member takes its own place without a leave. Other ones own nothing yet.
                Cause::StaticRejoined(id) => (id, false),
                Cause::SessionTimedOut(id)
                | Cause::Disconnected(id)
                | Cause::Unreachable(id)
                | Cause::Replaced(id)
                | Cause::RevocationTimedOut(id)
                | Cause::MissedRebalance(id) => {
                    soft.histories_mut(group_id).for_each(|history| history.totals.removed_members += 1);
                    (id, false)
                }
                _ => continue,
            };
            for partition in group.partitions_of(soft, env, group_id, member_id) {
                let Some(topic) = env.image.topic_by_id(partition.topic_id) else { continue };
                let committed = group.consumed_offset(topic, partition);
                let Range { start, end } = records_of(partition);
                let offset = committed.unwrap_or(start).max(start);
                if offset < end
                    && let Some(history) = soft.histories_mut(group_id).next()
                {
                    let (first_at, last_at) = (env.now, env.now);
                    let stall = Stall { partition, committed, offset, end, departure_count: 1, first_at, last_at };
                    history.departures.record(stall, is_leave);
                }
            }
            soft.account_notes(env, group_id);
        }
    }
}

impl Group {
    /// The committed offset. Clients commit -1 to indicate that they have none.
    pub(super) fn consumed_offset(&self, topic: &TopicImage, partition: TopicPartition) -> Option<i64> {
        Some(self.offsets.get(topic, partition.partition)?.offset).filter(|offset| *offset >= 0)
    }

    /// The partitions that a member reads. A share group limits the deliveries of a record by itself.
    fn partitions_of(&self, soft: &Soft, env: &Env, group_id: &str, member_id: &MemberId) -> Vec<TopicPartition> {
        match &self.kind {
            GroupKind::Classic(group) => classic::explain::partitions_of(soft, group_id, group, member_id, env),
            GroupKind::Consumer(group) if group.epoch_of(member_id) != LEAVE_STATIC_EPOCH => {
                let current = group.current.get(member_id).into_iter();
                let owned =
                    current.flat_map(|it| it.assigned_partitions.iter().chain(it.partitions_pending_revocation.iter()));
                owned.map(|(&topic_id, partition, _)| TopicPartition { topic_id, partition }).collect()
            }
            GroupKind::Streams(group) if group.epoch_of(member_id) != LEAVE_STATIC_EPOCH => {
                group.claimed_partitions(&env.image, group.current.get(member_id))
            }
            _ => Vec::new(),
        }
    }
}

impl Soft {
    pub fn count_task_moves(&mut self, group_id: &str, gained: &TaskSet) {
        if let Some(group) = self.streams.get_mut(group_id) {
            group.history.totals.task_moves += gained.len() as u64;
        }
    }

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
