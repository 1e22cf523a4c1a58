//! The sentence that explains a group's state.

use streamkeeper_base::types::printable::pluralize;
use streamkeeper_state::coordinator::members::explain::{Member, MemberWait};
use streamkeeper_state::coordinator::share::explain::ShareDetails;
use streamkeeper_state::coordinator::{
    ClassicDetails, ClassicGroupState, ConsumerGroupState, Details, GroupDescription, GroupLabel, StreamsGroupState,
};

const NO_MEMBERS: &str = "It has no members.";

pub(crate) fn state_reason(group: &GroupDescription) -> String {
    match &group.details {
        Details::Simple { offset_count } => {
            format!("It has no members, only {}.", pluralize(*offset_count, "committed offset"))
        }
        Details::Classic(classic) => classic_reason(group, classic),
        Details::Share(share) => share_reason(group.members.len(), share),
        Details::Consumer | Details::Streams(_) => reconciliation_reason(group),
    }
}

/// The reason for a consumer or streams group.
fn reconciliation_reason(group: &GroupDescription) -> String {
    let member_count = group.members.len();
    let busy_count = group.members.iter().filter(|member| !member.partitions.is_empty()).count();
    let move_count = group.streams().map_or(0, |streams| streams.moves.count());
    let outdated = |changes: &str| {
        let GroupDescription { epoch, assignment_epoch, .. } = group;
        format!("{changes} changed in epoch {epoch}, but the target assignment is still from epoch {assignment_epoch}.")
    };
    match group.stats.label {
        _ if member_count == 0 => NO_MEMBERS.to_owned(),
        GroupLabel::Streams(StreamsGroupState::Initializing) => "No member has sent its topology yet.".to_owned(),
        GroupLabel::Streams(StreamsGroupState::NotReady) => {
            "Required topics are missing or have the wrong partition counts, so no tasks are assigned.".to_owned()
        }
        GroupLabel::Streams(StreamsGroupState::Assigning) => outdated("Members, topics or settings"),
        GroupLabel::Consumer(ConsumerGroupState::Assigning) => outdated("Members or topics"),
        label if label.is_unstable() && member_count == 1 => {
            "Its only member has not reached its target assignment yet.".to_owned()
        }
        label if label.is_unstable() => {
            let reconciled_count = group.members.iter().filter(|member| is_reconciled(member)).count();
            format!("{reconciled_count} of {member_count} members have reached their target assignment.")
        }
        GroupLabel::Consumer(_) if busy_count < member_count => describe_partly_idle(busy_count, member_count),
        _ if move_count > 0 => {
            let moves = pluralize(move_count, "pending task move");
            format!("All members have reached their target assignment, but the group still has {moves}.")
        }
        _ if member_count == 1 => format!("Its only member has all {}s.", super::assignment_unit(&group.stats)),
        _ => format!("All {member_count} members have reached their target assignment."),
    }
}

fn is_reconciled(member: &Member) -> bool {
    member.waits.iter().all(|wait| {
        matches!(wait, MemberWait::MissedHeartbeats { .. } | MemberWait::Regex | MemberWait::StaleTopology { .. })
    })
}

/// Describes a stable group in which only `busy_count` members have partitions.
fn describe_partly_idle(busy_count: usize, member_count: usize) -> String {
    match (busy_count, member_count) {
        (_, 1) => "Its only member has no partitions.".to_owned(),
        (0, _) => format!("None of its {member_count} members has partitions."),
        (1, _) => format!("Only 1 of its {member_count} members has partitions."),
        _ => format!("Only {busy_count} of its {member_count} members have partitions."),
    }
}

fn classic_reason(group: &GroupDescription, ClassicDetails { leader, joined_count, .. }: &ClassicDetails) -> String {
    let generation = group.epoch;
    let member_count = group.members.len();
    match group.stats.label {
        GroupLabel::Classic(ClassicGroupState::PreparingRebalance) if member_count == 1 => {
            let join_status = if *joined_count == 1 { "has joined" } else { "has not rejoined yet" };
            format!("A rebalance is in progress, and its only member {join_status}.")
        }
        GroupLabel::Classic(ClassicGroupState::PreparingRebalance) => {
            format!("A rebalance is in progress, and {joined_count} of {member_count} members have joined.")
        }
        GroupLabel::Classic(ClassicGroupState::CompletingRebalance) => format!(
            "{} joined generation {generation}, and the leader has not sent the assignment yet.",
            pluralize(member_count, "member")
        ),
        _ if member_count == 0 => NO_MEMBERS.to_owned(),
        _ if !group.is_settled() => format!(
            "The leader has sent the assignment for generation {generation}, but not all members have fetched it."
        ),
        _ if member_count == 1 => format!("Its only member has its assignment for generation {generation}."),
        _ => format!(
            "All {member_count} members have their assignment for generation {generation}, computed by {}.",
            leader.as_deref().unwrap_or("the leader")
        ),
    }
}

fn share_reason(member_count: usize, share: &ShareDetails) -> String {
    let backlog = pluralize(share.progress.iter().map(|progress| progress.lag).sum::<i64>(), "record");
    if member_count == 0 {
        return format!("It has no members and a backlog of {backlog}.");
    }
    let in_flight: i64 = share.progress.iter().map(|progress| progress.in_flight).sum();
    format!("It has {} and a backlog of {backlog} with {in_flight} in flight.", pluralize(member_count, "member"))
}
