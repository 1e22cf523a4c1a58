//! Builds the records of a heartbeat, in the order Kafka writes them.

use streamkeeper_base::types::{GroupId, MemberId};

use super::plan::HeartbeatPlan;
use crate::coordinator::Record;
use crate::coordinator::members::GroupRecords;
use crate::coordinator::streams::StreamsGroup;

/// Returns the records for `plan`. A heartbeat that changes nothing has none.
pub(super) fn from_plan(group_id: &GroupId, plan: &HeartbeatPlan<'_>) -> Vec<Record> {
    let group = group_id.clone();
    let mut records = replacement_records(group_id, plan);
    if let Some(metadata) = &plan.next_metadata {
        let member = plan.member.member_id.clone();
        records.push(Record::StreamsGroupMemberMetadata {
            group: group.clone(),
            member,
            value: Some(metadata.clone()),
        });
    }
    if let Some(topology) = &plan.next_topology {
        records.push(Record::StreamsGroupTopology { group: group.clone(), value: Some(topology.clone()) });
    }
    if let Some(metadata) = &plan.next_group_metadata {
        records.push(Record::StreamsGroupMetadata { group: group.clone(), value: Some(metadata.clone()) });
    }
    if let Some(target) = &plan.target.computed {
        let stored = |member_id: &MemberId| {
            let is_own = *member_id == plan.member.member_id;
            if is_own { plan.member.target } else { plan.group.target_of(member_id) }
        };
        records.extend(target.records(group_id, &stored));
    }
    if let Some(current) = &plan.next_current {
        records.push(StreamsGroup::current_record(group_id, &plan.member.member_id, current.clone()));
    }
    records
}

/// Moves the records of a replaced member to its successor, whose member id may be the same.
fn replacement_records(group_id: &GroupId, plan: &HeartbeatPlan<'_>) -> Vec<Record> {
    let member = &plan.member;
    let Some(replaced) = member.replaces else { return Vec::new() };
    let mut records = Vec::from(StreamsGroup::member_tombstones(group_id, replaced));
    records.extend([
        Record::StreamsGroupMemberMetadata {
            group: group_id.clone(),
            member: member.member_id.clone(),
            value: Some(member.metadata.clone().into_owned()),
        },
        StreamsGroup::target_record(group_id, &member.member_id, member.target.cloned().unwrap_or_default()),
        StreamsGroup::current_record(group_id, &member.member_id, member.current.clone().into_owned()),
    ]);
    records
}
