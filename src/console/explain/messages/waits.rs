//! What a group is waiting for. Each text completes the phrase "Waiting for".

use std::sync::Arc;

use streamkeeper_base::types::TimestampMs;
use streamkeeper_base::types::printable::pluralize;
use streamkeeper_state::coordinator::members::explain::{MemberWait, Wait};
use streamkeeper_state::coordinator::members::partitions::PartitionSet;
use streamkeeper_state::coordinator::share::explain::ShareDetails;
use streamkeeper_state::coordinator::{Details, GroupDescription, GroupType};

use super::{assignment_unit, format_span, moves};
use crate::waits::reasons::format_list;

const ANY_HEARTBEAT: &str = "a heartbeat from any member, which triggers a new assignment";

pub(crate) fn wait_texts(group: &GroupDescription, now: TimestampMs) -> Vec<String> {
    let group_type = group.stats.label.group_type();
    let mut waits: Vec<String> = group.waits.iter().map(|wait| group_wait(wait, group_type, now)).collect();
    for member in &group.members {
        waits.extend(member.waits.iter().map(|wait| member_wait(group, &member.id, wait, now)));
    }
    match &group.details {
        Details::Streams(streams) => waits.extend(moves::waits(&streams.moves, now)),
        Details::Share(share) => waits.extend(delivery_waits(share, now)),
        Details::Simple { .. } | Details::Classic(_) | Details::Consumer => {}
    }
    waits
}

fn group_wait(wait: &Wait, group_type: GroupType, now: TimestampMs) -> String {
    let left = |until: &TimestampMs| format_span(now, *until);
    match wait {
        Wait::InitialDelay { until } if group_type == GroupType::Classic => {
            format!("more members: the first generation starts in {} (group.initial.rebalance.delay.ms)", left(until))
        }
        Wait::InitialDelay { until } => {
            format!("more members: the first assignment is due in {} (streams.initial.rebalance.delay.ms)", left(until))
        }
        Wait::AssignmentInterval { until } => {
            let prefix = group_type.name();
            format!("the assignment interval, which ends in {} ({prefix}.assignment.interval.ms)", left(until))
        }
        Wait::Assignor { reason } if group_type == GroupType::Streams => format!("a new assignment: {reason}"),
        Wait::Assignor { reason } => format!("the assignor: {reason}"),
        Wait::Heartbeat if group_type == GroupType::Share => format!("{ANY_HEARTBEAT} (share.assignment.interval.ms)"),
        Wait::Heartbeat => ANY_HEARTBEAT.to_owned(),
        Wait::MissingTopic(topic) => format!("topic {topic} to be created"),
        Wait::Topics(detail) => format!("topics: {detail}"),
        Wait::Shutdown { requested_by, .. } => {
            format!("all members to shut down, as requested by {requested_by} after a fatal error")
        }
        Wait::Join { member, until } => format!(
            "{member} to rejoin: the rebalance continues without it in at most {} (rebalance timeout)",
            left(until)
        ),
        Wait::PendingMember { member, until } => {
            format!("a new client to join with its assigned member id {member}, which expires in {}", left(until))
        }
        Wait::Assignment { leader, until } => {
            format!("leader {leader} to send the assignment (or be removed in {})", left(until))
        }
        Wait::Sync { member, until } => {
            format!("{member} to fetch its assignment with SyncGroup (or be removed in {})", left(until))
        }
    }
}

fn member_wait(group: &GroupDescription, member: &str, wait: &MemberWait, now: TimestampMs) -> String {
    let unit = assignment_unit(&group.stats);
    let separator = if group.streams().is_some() { '_' } else { '-' };
    let list = |partitions: &PartitionSet<Arc<str>>| {
        let names: Vec<String> = partitions.iter().map(|(key, index)| format!("{key}{separator}{index}")).collect();
        format_list(unit, &names)
    };
    match wait {
        MemberWait::Revocation { partitions, fenced_at } => {
            let fenced = fenced_at.map(|at| format!(" (or be fenced in {})", format_span(now, at)));
            format!("{member} to revoke {}{}", list(partitions), fenced.unwrap_or_default())
        }
        MemberWait::Heartbeat => format!("{member} to send a heartbeat and receive its new {unit}s"),
        MemberWait::Release { partitions, holders } if holders.is_empty() => {
            format!("{member} to send a heartbeat and receive {}", list(partitions))
        }
        MemberWait::Release { partitions, holders } => {
            let holders: Vec<&str> = holders.iter().map(|holder| &**holder).collect();
            format!("{} to revoke {} for reassignment to {member}", holders.join(", "), list(partitions))
        }
        MemberWait::Regex => format!("{member} to receive the topics of its regex, which is slow to match"),
        MemberWait::StaleTopology { own: -1, .. } => {
            format!("{member} to be stopped or redeployed: its topology differs from the group's")
        }
        MemberWait::StaleTopology { own, group } => {
            format!("{member} to be restarted: its topology epoch is {own}, but the group's is {group}")
        }
        MemberWait::LeftTemporarily { fenced_at } => format!(
            "static member {member} to rejoin: it left temporarily and keeps its {unit}s for another {}",
            format_span(now, *fenced_at)
        ),
        MemberWait::MissedHeartbeats { last_heartbeat_at, fenced_at } => {
            let bound = if group.loaded_at.is_some_and(|at| *last_heartbeat_at <= at) { "at least " } else { "" };
            format!(
                "a heartbeat from {member}: the last one was {bound}{} ago, and its session times out in {}",
                format_span(*last_heartbeat_at, now),
                format_span(now, *fenced_at)
            )
        }
    }
}

/// What keeps the partitions of a share group from delivering records.
fn delivery_waits(share: &ShareDetails, now: TimestampMs) -> Vec<String> {
    let mut waits = Vec::new();
    let uninitialized_count = share.progress.iter().filter(|progress| progress.start_offset.is_none()).count();
    if uninitialized_count > 0 {
        let partitions = pluralize(uninitialized_count, "partition");
        let reset = &share.offset_reset;
        waits.push(format!(
            "the first fetch from {partitions}, which sets the start offset (share.auto.offset.reset={reset})"
        ));
    }
    for progress in &share.progress {
        let partition = format!("{}-{}", progress.topic, progress.partition.partition);
        if let (Some((member, until)), Some(offset)) = (&progress.held_back_by, progress.start_offset) {
            waits.push(format!(
                "{member} to acknowledge offset {offset} of {partition}, locked for another {}: until then the \
                 partition delivers no new records (share.partition.max.record.locks)",
                format_span(now, *until)
            ));
        }
        if progress.dead_letters > 0 {
            let records = pluralize(progress.dead_letters, "record");
            waits.push(format!("{records} of {partition} to be written to the dead-letter topic"));
        }
    }
    waits
}
