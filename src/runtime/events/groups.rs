//! Log lines for changes to groups, their members and their offsets.

use std::collections::BTreeMap;

use streamkeeper_base::types::{MemberId, TopicName};
use streamkeeper_protocol::shortened;
use streamkeeper_state::coordinator::changes::MemberClient;
use streamkeeper_state::coordinator::members::findings::NameSample;
use streamkeeper_state::coordinator::members::history::{Cause, HistoryEntry};
use streamkeeper_state::coordinator::streams::explain::TopologyChange;
use streamkeeper_state::coordinator::streams::tasks::TaskSet;
use streamkeeper_state::coordinator::{Coordinator, GroupType, Input, Record, Soft, TimerKey};
use tracing::warn;

use super::{Events, truncated};
use crate::event;

/// The properties of an input that are needed to log its decision after the input has been consumed.
#[derive(Clone, Copy)]
pub struct Origin {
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
    pub(crate) fn log_deletions(self, events: &mut Events, records: &[Record]) {
        for group_records in records.chunk_by(|previous, next| previous.group() == next.group()) {
            let Some(last) = group_records.last() else { continue };
            let group_id = truncated(last.group());
            let reason = self.reason;
            if matches!(last, Record::GroupDeleted { .. }) {
                event!(events, group_id, reason, "group deleted");
                continue;
            }
            let mut by_topic: BTreeMap<&str, usize> = BTreeMap::new();
            for record in group_records {
                if let Record::OffsetCommit { topic, value: None, .. } = record {
                    *by_topic.entry(topic).or_default() += 1;
                }
            }
            for (topic, partitions) in by_topic {
                event!(events, group_id, topic, partitions, reason, "committed offsets deleted");
            }
        }
    }
}

/// Logs the creation of a group, or its migration to another protocol.
fn log_type_change(events: &mut Events, group_id: &str, before: Option<GroupType>, after: Option<GroupType>) {
    let group_id = truncated(group_id);
    match (before, after) {
        (None, Some(after)) => event!(events, group_id, group_type = after.name(), "group created"),
        (Some(before), Some(after)) if before != after => {
            event!(events, group_id, from = before.name(), to = after.name(), "group type changed");
        }
        _ => {}
    }
}

/// Logs the differences of an accepted topology change, and the hazards that its override accepted.
pub(crate) fn log_topology_change(events: &mut Events, group_id: &str, change: &TopologyChange) {
    let group_id = truncated(group_id);
    let diff = &change.diff;
    for difference in &diff.differences.first {
        event!(events, group_id, difference = difference.to_string(), "topology change accepted");
    }
    for hazard in &diff.hazards.first {
        warn!(group_id, effect = hazard.to_string(), "unsafe topology change accepted by override");
    }
    let omitted = diff.differences.omitted_count + diff.hazards.omitted_count;
    if omitted > 0 {
        warn!(group_id, omitted, "topology change has more differences and effects than are logged");
    }
}

pub(crate) fn log_loss(record: &Record) {
    if let Record::StreamsGroupLineage { group, value: Some(lineage) } = record {
        let topics = lineage.emptied_topics.iter().map(TopicName::as_str).collect::<NameSample>().listed();
        warn!(group_id = truncated(group), topics, "state deleted; the application needs a reset or a restore");
    }
}

/// What a decision changes in one group. It is collected before the decision is applied, because a removed member's client
/// is unknown afterwards.
pub(crate) struct GroupChanges {
    type_before: Option<GroupType>,
    pub(crate) decisions: Vec<HistoryEntry>,
    gained_tasks: Vec<(MemberId, TaskSet)>,
    clients: BTreeMap<MemberId, MemberClient>,
}

impl GroupChanges {
    pub(crate) fn before(coordinator: &Coordinator, soft: &mut Soft, group_id: &str, records: &[Record]) -> Self {
        let decisions: Vec<HistoryEntry> = soft.take_new_decisions(group_id).cloned().collect();
        let members = decisions.iter().flat_map(|entry| &entry.causes).filter_map(|cause| describe(cause)?.0);
        let clients = members.filter_map(|id| Some((id.clone(), coordinator.client_of(soft, group_id, id)?))).collect();
        let gained_tasks: Vec<_> = records.iter().filter_map(|record| coordinator.gained_tasks(record)).collect();
        for (_, tasks) in &gained_tasks {
            soft.count_task_moves(group_id, tasks);
        }
        Self { type_before: coordinator.type_of(group_id), decisions, gained_tasks, clients }
    }

    /// Logs the changes, once the decision has been applied.
    pub(crate) fn log(&self, events: &mut Events, coordinator: &Coordinator, soft: &Soft, group: &str) {
        log_type_change(events, group, self.type_before, coordinator.type_of(group));
        let group_id = truncated(group);
        let mut log = |message: &str, epoch: Option<i32>, member: Option<&MemberId>, tasks: Option<String>| {
            let client =
                member.and_then(|id| coordinator.client_of(soft, group, id).or_else(|| self.clients.get(id).cloned()));
            let member_id = member.map(|id| truncated(id));
            let client_id = client.as_ref().map(|client| truncated(&client.client_id));
            let host = client.as_ref().map(|client| client.host.as_str());
            let instance_id = client.as_ref().and_then(|client| client.instance_id.as_deref()).map(truncated);
            event!(events, group_id, epoch, member_id, client_id, instance_id, host, tasks, "{message}");
        };
        for entry in &self.decisions {
            for (member, message) in entry.causes.iter().filter_map(describe) {
                log(message, Some(entry.epoch), member, None);
            }
            if entry.is_assigned {
                log("group has a new assignment", Some(entry.epoch), None, None);
            }
        }
        for (member, tasks) in &self.gained_tasks {
            let names: Vec<String> =
                tasks.iter().map(|(subtopology, partition)| format!("{subtopology}_{partition}")).collect();
            log("member got active tasks", None, Some(member), Some(shortened(names.join(" "))));
        }
    }
}

/// The member that a cause concerns, and the message for it.
fn describe(cause: &Cause) -> Option<(Option<&MemberId>, &'static str)> {
    Some(match cause {
        Cause::Joined(member) => (Some(member), "member joined"),
        Cause::StaticRejoined(member) => (Some(member), "static member rejoined"),
        Cause::Changed(member) => (Some(member), "member changed its subscription or metadata"),
        Cause::Left(member) => (Some(member), "member left"),
        Cause::LeftTemporarily(member) => (Some(member), "static member left temporarily"),
        Cause::SessionTimedOut(member) => (Some(member), "member removed: its session timeout expired"),
        Cause::Disconnected(member) => (Some(member), "member removed: its client closed its connections"),
        Cause::Unreachable(member) => (Some(member), "member removed: its host stopped answering"),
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
        // These causes are covered by the line about the new assignment.
        Cause::InitialDelayOver | Cause::AssignmentDue | Cause::HoldsChanged | Cause::NextStep => return None,
    })
}
