//! Builds the records of a heartbeat, in the order in which Kafka writes them.

use streamkeeper_base::types::{GroupId, MemberId};

use super::plan::HeartbeatPlan;
use crate::coordinator::Record;
use crate::coordinator::consumer::ConsumerGroup;
use crate::coordinator::members::{GroupRecords, target_records};

/// Returns the records for a plan, or none if nothing changes.
pub(super) fn from_plan(group_id: &GroupId, plan: &HeartbeatPlan<'_>) -> Vec<Record> {
    let group = group_id.clone();
    let member = plan.member.member_id.clone();
    let is_replacement = plan.member.replaces.is_some();

    let mut records = Vec::new();
    if let Some(replaced) = plan.member.replaces {
        records.extend(ConsumerGroup::member_tombstones(group_id, replaced));
    }
    if plan.next_metadata.is_some() || is_replacement {
        let value = Some(plan.metadata().clone());
        records.push(Record::ConsumerGroupMemberMetadata { group: group.clone(), member: member.clone(), value });
    }
    if let Some(resolved) = &plan.resolved_regex
        && resolved.next.is_some()
    {
        let pattern = resolved.pattern.clone();
        let value = resolved.next.clone();
        records.push(Record::ConsumerGroupRegularExpression { group: group.clone(), pattern, value });
    }
    if let Some(pattern) = plan.unused_regex.clone() {
        records.push(Record::ConsumerGroupRegularExpression { group: group.clone(), pattern, value: None });
    }
    if let Some(metadata) = &plan.next_group_metadata {
        records.push(Record::ConsumerGroupMetadata { group: group.clone(), value: Some(metadata.clone()) });
    }
    if is_replacement {
        let inherited_target = plan.member.target.cloned().unwrap_or_default();
        records.push(ConsumerGroup::target_record(group_id, &member, inherited_target));
    }
    if let Some((targets, metadata)) = &plan.next_target {
        let stored_target = |member_id: &MemberId| {
            if *member_id == member { plan.member.target } else { plan.group.target_of(member_id) }
        };
        records.extend(target_records::<ConsumerGroup>(group_id, targets, *metadata, &stored_target));
    }
    if plan.next_current.is_some() || is_replacement {
        records.push(ConsumerGroup::current_record(group_id, &member, plan.current().clone()));
    }
    records
}
