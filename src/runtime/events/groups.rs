//! Log lines for changes to groups, their members and their offsets.

use std::collections::BTreeSet;

use streamkeeper_state::coordinator::members::history::{Cause, HistoryEntry};
use streamkeeper_state::coordinator::streams::explain::TopologyChange;
use streamkeeper_state::coordinator::{Coordinator, Effect, GroupType, Input, Record, TimerKey};
use tracing::{info, warn};

use super::truncated;

/// The properties of an input that are needed to log its decision after the input has been consumed.
#[derive(Clone, Copy)]
pub(crate) struct Origin {
    /// The reason to log if the decision deletes offsets or groups.
    reason: &'static str,
    /// Whether the input can change a classic group's membership, which may happen without producing any record.
    may_change_classic_members: bool,
}

impl Origin {
    pub(crate) fn of(input: &Input) -> Self {
        let reason = match input {
            Input::Expired(TimerKey::OffsetRetention) => "expired",
            Input::TopicsDeleted { .. } => "topic deleted",
            _ => "request",
        };
        let may_change_classic_members =
            matches!(input, Input::JoinGroup(_) | Input::LeaveGroup(_) | Input::Expired(_));
        Self { reason, may_change_classic_members }
    }

    /// Whether the decision has nothing to log, as with offset commits and most heartbeats.
    pub(crate) fn is_routine(self, records: &[Record]) -> bool {
        !self.may_change_classic_members
            && matches!(records.first(), None | Some(Record::OffsetCommit { value: Some(_), .. }))
    }

    /// Logs deleted offsets and groups.
    pub(crate) fn log_deletions(self, records: &[Record]) {
        for group_records in records.chunk_by(|previous, next| previous.group() == next.group()) {
            let Some(last) = group_records.last() else { continue };
            let group_id = truncated(last.group());
            let reason = self.reason;
            let deleted_offsets =
                group_records.iter().filter(|record| matches!(record, Record::OffsetCommit { value: None, .. }));
            let partitions = deleted_offsets.count();
            if matches!(last, Record::GroupDeleted { .. }) {
                info!(group_id, reason, "group deleted");
            } else if partitions > 0 {
                info!(group_id, partitions, reason, "committed offsets deleted");
            }
        }
    }
}

/// Logs the creation of a group, or its migration to another protocol.
pub(crate) fn log_type_change(group_id: &str, before: Option<GroupType>, after: Option<GroupType>) {
    let group_id = truncated(group_id);
    match (before, after) {
        (None, Some(after)) => info!(group_id, group_type = after.name(), "group created"),
        (Some(before), Some(after)) if before != after => {
            info!(group_id, from = before.name(), to = after.name(), "group type changed");
        }
        _ => {}
    }
}

/// Logs the differences of an accepted topology change, and the hazards that its override accepted.
pub(crate) fn log_topology_change(group_id: &str, change: &TopologyChange) {
    let group_id = truncated(group_id);
    let diff = &change.diff;
    for difference in &diff.differences.first {
        info!(group_id, difference = difference.to_string(), "topology change accepted");
    }
    for hazard in &diff.hazards.first {
        warn!(group_id, effect = hazard.to_string(), "unsafe topology change accepted by override");
    }
    let omitted = diff.differences.omitted_count + diff.hazards.omitted_count;
    if omitted > 0 {
        warn!(group_id, omitted, "topology change has more differences and effects than are logged");
    }
}

/// Warns of changelogs that were deleted while in use. `coordinator` is the state before the decision with `effects`.
pub(crate) fn log_lost_changelogs(coordinator: &Coordinator, effects: &[Effect]) {
    for effect in effects {
        let Effect::CreateInternalTopics { group: id, topics } = effect else { continue };
        let Some(group) = coordinator.streams_group(id) else { continue };
        let group_id = truncated(id);
        let missing: BTreeSet<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
        for topic in group.changelogs_in_use().filter(|topic| missing.contains(topic)) {
            warn!(group_id, topic, "re-creating a deleted changelog empty; its store may lose its state");
        }
    }
}

/// Logs a change of membership or a rebalance.
pub(crate) fn log_rebalance(group_id: &str, entry: &HistoryEntry) {
    let group_id = truncated(group_id);
    let epoch = entry.epoch;
    for cause in &entry.causes {
        let (member_id, message) = match cause {
            Cause::Joined(member) => (Some(member), "member joined"),
            Cause::StaticRejoined(member) => (Some(member), "static member rejoined"),
            Cause::Changed(member) => (Some(member), "member changed its subscription or metadata"),
            Cause::Left(member) => (Some(member), "member left"),
            Cause::LeftTemporarily(member) => (Some(member), "static member left temporarily"),
            Cause::SessionTimedOut(member) => (Some(member), "member removed: its session timeout expired"),
            Cause::Disconnected(member) => (Some(member), "member removed: its client closed its connections"),
            Cause::Replaced(member) => (Some(member), "member removed: its instance has restarted"),
            Cause::FenceInjected(member) => (Some(member), "member removed by an injected fault"),
            Cause::RevocationTimedOut(member) | Cause::MissedRebalance(member) => {
                (Some(member), "member removed: its rebalance timeout expired")
            }
            Cause::LeaderRejoined(member) => (Some(member), "group leader requested a rebalance"),
            Cause::TopologyInitialized => (None, "group topology initialized"),
            Cause::TopologyChanged => (None, "group topology changed"),
            Cause::TopicsChanged => (None, "group's topics changed"),
            Cause::TopicsReady => (None, "group's topics are ready"),
            Cause::TopicsNotReady => (None, "group's topics are missing or have the wrong partition counts"),
            Cause::ConfigChanged(_) => (None, "group's assignment config changed"),
            // These causes are covered by the new-assignment line below.
            Cause::InitialDelayOver | Cause::AssignmentDue | Cause::NextStep => continue,
        };
        info!(group_id, epoch, member_id = member_id.map(|member| truncated(member)), "{message}");
    }
    if entry.is_assigned {
        info!(group_id, epoch, "group has a new assignment");
    }
}
