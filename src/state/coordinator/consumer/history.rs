//! Derives a consumer group's history entries from the records of each decision (see [`super::explain`]).

use streamkeeper_base::types::{MemberId, TimestampMs};
use streamkeeper_protocol::member_epoch::LEAVE_STATIC_EPOCH;

use super::ConsumerGroup;
use crate::coordinator::members::history::{Cause, HistoryEntry, Trigger, member_causes, truncated_id};
use crate::coordinator::{Coordinator, GroupType, Record, Soft};

/// Adds a history entry if the decision affects the whole group. Must be called before the records are applied.
pub(in crate::coordinator) fn record_decision(
    coordinator: &Coordinator,
    soft: &mut Soft,
    now: TimestampMs,
    trigger: Trigger,
    records: &[Record],
) {
    let is_consumer_record = |record: &&Record| record.group_type() == Some(GroupType::Consumer);
    let Some(group_id) = records.iter().find(is_consumer_record).map(Record::group) else { return };
    let empty = ConsumerGroup::default();
    let group = coordinator.consumer_group(group_id).unwrap_or(&empty);
    if let Some(entry) = history_entry(group, now, trigger, records) {
        soft.consumers.entry(group_id.clone()).or_default().history.push(entry);
    }
}

fn history_entry(
    group: &ConsumerGroup,
    now: TimestampMs,
    trigger: Trigger,
    records: &[Record],
) -> Option<HistoryEntry> {
    let mut removed_member = None;
    let mut written_member = None;
    let mut temporary_leave = None;
    let mut group_metadata = None;
    let mut is_assigned = false;
    for record in records {
        match record {
            Record::ConsumerGroupMemberMetadata { member, value: None, .. } => removed_member = Some(member),
            Record::ConsumerGroupMemberMetadata { member, value: Some(_), .. } => written_member = Some(member),
            Record::ConsumerGroupCurrentMemberAssignment { member, value: Some(value), .. }
                if value.member_epoch == LEAVE_STATIC_EPOCH =>
            {
                temporary_leave = Some(Cause::LeftTemporarily(truncated_id(member)));
            }
            Record::ConsumerGroupMetadata { value: Some(value), .. } => group_metadata = Some(value),
            // Without a positive timestamp, the group became empty or was upgraded, and no assignment was computed.
            Record::ConsumerGroupTargetAssignmentMetadata { value: Some(value), .. } => {
                is_assigned = value.assignment_timestamp > TimestampMs(0);
            }
            _ => {}
        }
    }
    let was_member = |member: &MemberId| group.members.contains_key(member);
    let has_left = |member: &MemberId| group.epoch_of(member) == LEAVE_STATIC_EPOCH || group.is_classic_member(member);
    let mut causes = match temporary_leave {
        Some(cause) => vec![cause],
        None => member_causes(trigger, removed_member, written_member, was_member, has_left),
    };
    if group_metadata.is_none() && !is_assigned && !causes.iter().any(Cause::is_kept_alone) {
        return None;
    }
    if causes.is_empty() {
        causes.push(if group_metadata.is_some() { Cause::TopicsChanged } else { Cause::AssignmentDue });
    }
    let epoch = group_metadata.map_or(group.epoch(), |group_metadata| group_metadata.epoch);
    Some(HistoryEntry { at: now, epoch, causes, is_assigned })
}
