//! Turns a group's description into the text of its explanation.

mod moves;
mod state;
mod waits;

use std::collections::BTreeMap;

use streamkeeper_base::types::{ShareProgress, TimestampMs};
use streamkeeper_state::coordinator::members::explain::NamedPartitions;
use streamkeeper_state::coordinator::members::history::{Cause, History, HistoryEntry};
use streamkeeper_state::coordinator::stats::GroupStats;
use streamkeeper_state::coordinator::streams::explain::StreamsMember;
use streamkeeper_state::coordinator::{Details, GroupDescription, GroupType};

use super::{AssignedPartitions, AssignedTasks, Decision, Explanation, Member, SharePartitionProgress};
pub(crate) use state::state_reason;
pub(crate) use waits::wait_texts;

/// Builds the explanation, without warnings, diagnoses and the causes of lag.
pub(super) fn explanation(group: &GroupDescription, now: TimestampMs, wall: TimestampMs) -> Explanation {
    let members = group.members.iter().map(|member| Member {
        id: member.id.to_string(),
        client_id: member.client_id.clone(),
        host: member.host().to_owned(),
        epoch: member.epoch,
    });
    let unit = match &group.details {
        Details::Classic(classic) if !classic.uses_consumer_protocol => "resource",
        _ => assignment_unit(&group.stats),
    };
    let mut explanation = Explanation {
        group: group.id().to_string(),
        group_type: group.stats.label.group_type().name().to_owned(),
        state: group.stats.label.state_name().to_owned(),
        why: state_reason(group),
        waits: wait_texts(group, now),
        members: members.collect(),
        refused_join: rejected_join(&group.history, now),
        decisions: group.history.decisions.iter().rev().map(|entry| decision(entry, unit, now, wall)).collect(),
        ..Explanation::default()
    };
    match group.streams() {
        Some(streams) => explanation.tasks = streams.members.iter().flat_map(assigned_tasks).collect(),
        None => explanation.partitions = assigned_partitions(group),
    }
    if let Details::Share(share) = &group.details {
        explanation.deliveries = share.progress.iter().filter_map(partition_progress).collect();
        explanation.deliveries.sort_by(|first, second| first.topic.cmp(&second.topic));
    }
    explanation
}

/// The unit of assignment: "task" or "partition".
pub(super) fn assignment_unit(stats: &GroupStats) -> &'static str {
    if stats.label.group_type() == GroupType::Streams { "task" } else { "partition" }
}

/// Describes the most recent rejected join.
fn rejected_join(history: &History, now: TimestampMs) -> Option<String> {
    let rejected = history.rejected_join.as_ref()?;
    let ago = format_span(rejected.at, now);
    Some(format!("{} was rejected {ago} ago: {}", rejected.member_id, rejected.reason))
}

/// Describes a decision. `unit` names what the group assigns, such as "task".
fn decision(entry: &HistoryEntry, unit: &str, now: TimestampMs, wall: TimestampMs) -> Decision {
    let mut parts = Vec::new();
    if !entry.causes.is_empty() {
        let causes: Vec<String> = entry.causes.iter().map(cause).collect();
        parts.push(causes.join(", "));
    }
    if entry.is_assigned {
        parts.push(format!("{unit}s were assigned"));
    }

    let age_ms = now.0.saturating_sub(entry.at.0);
    Decision {
        at_ms: wall.0.saturating_sub(age_ms),
        ago: format_span(entry.at, now),
        epoch: entry.epoch,
        text: parts.join("; "),
    }
}

fn cause(cause: &Cause) -> String {
    match cause {
        Cause::Joined(member) => format!("{member} joined"),
        Cause::StaticRejoined(member) => format!("{member} rejoined"),
        Cause::Changed(member) => format!("{member} updated its metadata"),
        Cause::Left(member) => format!("{member} left"),
        Cause::LeftTemporarily(member) => format!("{member} left temporarily"),
        Cause::SessionTimedOut(member) => format!("{member} was fenced because its session timed out"),
        Cause::Disconnected(member) => format!("{member} was fenced because its client closed its connections"),
        Cause::Unreachable(member) => format!("{member} was fenced because its host stopped answering"),
        Cause::Replaced(member) => format!("{member} was replaced because its instance has restarted"),
        Cause::FenceInjected(member) => format!("{member} was fenced by an injected fault, or with its application"),
        Cause::RevocationTimedOut(member) => {
            format!("{member} was fenced because it did not complete revocation in time")
        }
        Cause::MissedRebalance(member) => {
            format!("{member} was removed because it missed the rebalance timeout")
        }
        Cause::LeaderRejoined(member) => format!("leader {member} requested a new assignment"),
        Cause::TopologyInitialized => "the topology was received".to_owned(),
        Cause::TopologyChanged => "the topology changed".to_owned(),
        Cause::TopicsChanged => "topics changed".to_owned(),
        Cause::TopicsReady => "all required topics are ready".to_owned(),
        Cause::TopicsNotReady => "required topics are missing or have the wrong partition counts".to_owned(),
        Cause::ConfigChanged(name) => format!("setting {name} changed"),
        Cause::InitialDelayOver => "the initial rebalance delay ended".to_owned(),
        Cause::HoldsChanged => "a hold began or ended".to_owned(),
        Cause::NextStep => "the assignor took its next step".to_owned(),
        Cause::AssignmentDue => "a new assignment was due".to_owned(),
    }
}

/// Groups partitions or tasks by their key and by the epoch at which they were assigned.
fn by_epoch(partitions: &NamedPartitions) -> BTreeMap<(&str, i32), Vec<i32>> {
    let mut grouped = BTreeMap::<_, Vec<i32>>::new();
    for (key, partition, epoch) in partitions.iter() {
        grouped.entry((&**key, epoch)).or_default().push(partition);
    }
    grouped
}

fn assigned_partitions(group: &GroupDescription) -> Vec<AssignedPartitions> {
    let mut assigned = Vec::new();
    for member in &group.members {
        for ((topic, epoch), partitions) in by_epoch(&member.partitions) {
            let since_epoch = matches!(group.details, Details::Consumer).then_some(epoch);
            let member = member.id.to_string();
            assigned.push(AssignedPartitions { topic: topic.to_owned(), partitions, member, since_epoch });
        }
    }
    assigned
}

fn assigned_tasks(StreamsMember { id: member, assigned, .. }: &StreamsMember) -> Vec<AssignedTasks> {
    let entry = |subtopology: &str, partitions, role: &str, since_epoch| AssignedTasks {
        subtopology: subtopology.to_owned(),
        partitions,
        role: role.to_owned(),
        member: member.to_string(),
        since_epoch,
    };
    let mut entries = Vec::new();
    for ((id, epoch), partitions) in by_epoch(&assigned.active) {
        entries.push(entry(id, partitions, "active", Some(epoch)));
    }
    for (tasks, role) in [(&assigned.standby, "standby"), (&assigned.warmup, "warm-up")] {
        for (id, partitions) in tasks.by_subtopology() {
            entries.push(entry(id, partitions.iter().copied().collect(), role, None));
        }
    }
    entries
}

/// Returns `None` if the partition has no start offset yet.
fn partition_progress(progress: &ShareProgress) -> Option<SharePartitionProgress> {
    Some(SharePartitionProgress {
        topic: progress.topic.to_string(),
        partition: progress.partition.partition,
        start_offset: progress.start_offset?,
        end_offset: progress.end_offset,
        lag: progress.lag,
        in_flight: progress.in_flight,
        returned: progress.returned,
    })
}

/// Formats the time from `from` to `to`, such as `3 s` or `5 min`. A negative span is shown as `0 ms`.
pub fn format_span(from: TimestampMs, to: TimestampMs) -> String {
    let ms = to.0.saturating_sub(from.0).max(0);
    match ms {
        0..1_000 => format!("{ms} ms"),
        1_000..120_000 => format!("{} s", ms / 1_000),
        120_000..7_200_000 => format!("{} min", ms / 60_000),
        _ => format!("{} h", ms / 3_600_000),
    }
}
