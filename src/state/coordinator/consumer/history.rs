//! Derives a consumer group's history entries from the records of each decision (see [`super::explain`]).

use streamkeeper_base::types::TimestampMs;

use super::ConsumerGroup;
use crate::coordinator::members::history::{Cause, HistoryEntry, Summary, Trigger, summarize};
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
    let Summary { metadata, epoch, is_assigned, mut causes } = summarize(group, trigger, records);
    if metadata.is_none() && !is_assigned && !causes.iter().any(Cause::is_kept_alone) {
        return;
    }
    let soft_group = soft.consumers.entry(group_id.clone()).or_default();
    if causes.is_empty() {
        let change = if soft_group.has_new_drains { Cause::HoldsChanged } else { Cause::TopicsChanged };
        causes.push(if metadata.is_some() { change } else { Cause::AssignmentDue });
    }
    soft_group.history.push(HistoryEntry { at: now, epoch, causes, is_assigned });
}
