//! Derives a streams group's rebalance history from the records of each decision (see [`super::explain`]).

use streamkeeper_protocol::messages::StreamsGroupHeartbeatRequest;

use super::group::NO_TOPOLOGY_EPOCH;
use super::records::StreamsGroupMetadataValue;
use super::{StreamsGroup, topology};
pub(crate) use crate::coordinator::members::history::{Cause, History, HistoryEntry};
use streamkeeper_base::types::{GroupId, TimestampMs};

use crate::coordinator::members::history::{Summary, Trigger, summarize};
use crate::coordinator::{Coordinator, GroupError, GroupType, Record, Soft};

/// Adds a decision to the group's history if it affects the whole group. Must be called before the records are
/// replayed.
pub(in crate::coordinator) fn record_decision(
    coordinator: &Coordinator,
    soft: &mut Soft,
    now: TimestampMs,
    trigger: Trigger,
    records: &[Record],
) {
    let is_streams_record = |record: &&Record| record.group_type() == Some(GroupType::Streams);
    let Some(group_id) = records.first().filter(is_streams_record).map(Record::group) else { return };
    let empty_group = StreamsGroup::default();
    let group = coordinator.streams_group(group_id).unwrap_or(&empty_group);
    let Some(entry) = history_entry(group, now, trigger, records) else { return };
    soft.streams.entry(group_id.clone()).or_default().history.push(entry);
}

/// Records why a join was rejected. Does nothing if the group does not exist.
pub(super) fn record_rejected_join(
    coordinator: &Coordinator,
    soft: &mut Soft,
    now: TimestampMs,
    request: &StreamsGroupHeartbeatRequest,
    error: &GroupError,
) {
    if coordinator.streams_group(&request.group_id).is_some() {
        // After a restart, a group has no soft state until it needs some.
        let group = soft.streams.entry(GroupId::from(&*request.group_id)).or_default();
        group.history.record_rejected_join(now, &request.member_id, error);
    }
}

fn history_entry(group: &StreamsGroup, now: TimestampMs, trigger: Trigger, records: &[Record]) -> Option<HistoryEntry> {
    let mut causes = Vec::new();
    let mut records = records;
    if let Some(join_records) = after_topology_update(group, records) {
        causes.push(Cause::TopologyChanged);
        records = join_records;
    }
    let Summary { metadata, epoch, mut is_assigned, causes: member_causes } = summarize(group, trigger, records);
    if matches!(trigger, Trigger::Topology) {
        causes.push(Cause::TopologyInitialized);
    } else {
        causes.extend(member_causes);
    }
    if let (Some(before), Some(after)) = (group.metadata.stored(), metadata) {
        causes.extend(metadata_causes(before, after));
    }
    // A group that is not ready gets an empty assignment.
    is_assigned &= is_ready(metadata.unwrap_or(&group.metadata));

    if metadata.is_none() && !is_assigned && !causes.iter().any(Cause::is_kept_alone) {
        return None;
    }
    if causes.is_empty() && is_assigned {
        let is_initial = matches!(trigger, Trigger::InitialDelay);
        let cause = if is_initial { Cause::InitialDelayOver } else { Cause::AssignmentDue };
        // Only a probe bumps the group epoch without another cause.
        causes.push(if metadata.is_some() { Cause::NextStep } else { cause });
    }
    Some(HistoryEntry { at: now, epoch, causes, is_assigned })
}

/// If a decision replaces the group's topology, returns the records after the replacement, which are those of the join.
fn after_topology_update<'a>(group: &StreamsGroup, records: &'a [Record]) -> Option<&'a [Record]> {
    let stored = group.topology.as_ref()?;
    let is_update = |record: &Record| matches!(record, Record::StreamsGroupTopology { value: Some(next), .. } if !topology::is_same(next, stored));
    let index = records.iter().position(is_update)?;
    records.get(index + 1..)
}

fn is_ready(metadata: &StreamsGroupMetadataValue) -> bool {
    metadata.validated_topology_epoch != NO_TOPOLOGY_EPOCH
}

/// Returns the topic and config changes between two versions of the group metadata.
fn metadata_causes(before: &StreamsGroupMetadataValue, after: &StreamsGroupMetadataValue) -> Vec<Cause> {
    let mut causes = Vec::new();
    if before.validated_topology_epoch != after.validated_topology_epoch {
        causes.push(if is_ready(after) { Cause::TopicsReady } else { Cause::TopicsNotReady });
    } else if before.metadata_hash != after.metadata_hash {
        causes.push(Cause::TopicsChanged);
    }

    let old_configs = &before.last_assignment_configs;
    let new_configs = &after.last_assignment_configs;
    let added_names = new_configs.keys().filter(|name| !old_configs.contains_key(*name));
    let names = old_configs.keys().chain(added_names);
    let changed = names.filter(|name| old_configs.get(*name) != new_configs.get(*name));
    causes.extend(changed.cloned().map(Cause::ConfigChanged));
    causes
}
