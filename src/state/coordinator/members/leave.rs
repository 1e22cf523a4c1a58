//! Removes members that leave or time out, and handles the temporary leave of a static member.

use streamkeeper_base::types::{GroupId, MemberId};
use streamkeeper_protocol::member_epoch::LEAVE_STATIC_EPOCH;

use super::epochs::{MemberEpochs, unknown_member};
use super::lookup::Sender;
use super::{EpochGroup, Removal, StaticMembership, TargetMetadata, static_members, timers};
use crate::Env;
use crate::coordinator::{GroupError, Record, Soft};

/// Handles a heartbeat with member epoch -1 (leave) or -2 (temporary leave of a static member).
pub(in crate::coordinator) fn handle<G: StaticMembership>(
    group: &G,
    soft: &mut Soft,
    env: &Env,
    sender: Sender<'_>,
) -> Result<Vec<Record>, GroupError> {
    if let Some(instance_id) = sender.instance_id {
        static_members::check_not_fenced(&group.instances, instance_id, sender.member_id)?;
    }
    let Some((member_id, _)) = group.members.get_key_value(sender.member_id) else {
        return Err(unknown_member(sender.member_id, sender.group_id));
    };
    if sender.epoch == LEAVE_STATIC_EPOCH {
        return Ok(leave_temporarily(group, soft, sender.group_id, member_id));
    }
    Ok(fence_member(group, soft, env, sender.group_id, member_id))
}

/// Removes a member: deletes its records, ends its session and bumps the group epoch. A later heartbeat computes the
/// target assignment that redistributes its work.
///
/// Kafka's counterparts are `consumerGroupFenceMember`, `shareGroupFenceMember` and `streamsGroupFenceMember`.
pub(in crate::coordinator) fn fence_member<G: EpochGroup>(
    group: &G,
    soft: &mut Soft,
    env: &Env,
    group_id: &GroupId,
    member_id: &MemberId,
) -> Vec<Record> {
    let metadata = group.members.get(member_id).expect("only a member is removed");
    let next_epoch = group.epoch().saturating_add(1);
    let is_last = group.members.len() == 1;

    let mut records = Vec::from(G::member_tombstones(group_id, member_id));
    records.extend(group.on_removal(soft, env, &Removal { group_id, member_id, metadata, next_epoch, is_last }));
    if is_last {
        // Keep an empty group's assignment epoch equal to its group epoch. The next member to join does not wait for
        // the assignment interval (KAFKA-20442).
        let assignment_timestamp = G::emptied_timestamp(env.wall());
        let target = TargetMetadata { assignment_epoch: next_epoch, assignment_timestamp };
        records.push(G::target_metadata_record(group_id, target));
    }
    timers::end_session(soft, group_id, member_id);
    records
}

/// The member keeps its assignment until it rejoins or its session expires.
fn leave_temporarily<G: StaticMembership>(
    group: &G,
    soft: &mut Soft,
    group_id: &GroupId,
    member_id: &MemberId,
) -> Vec<Record> {
    soft.timers.cancel(&timers::rebalance(group_id, member_id));
    let current = group.current_of(member_id);
    let epochs = MemberEpochs { current: LEAVE_STATIC_EPOCH, ..G::member_epochs(&current) };
    let next = G::kept_assignment(&current, epochs);
    if next == *current { Vec::new() } else { vec![G::current_record(group_id, member_id, next)] }
}
