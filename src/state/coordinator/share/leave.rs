//! Removes members that leave or time out. A removed member keeps its acquired records until its share session ends or
//! its acquisition locks expire.

use streamkeeper_base::types::{GroupId, MemberId, TimestampMs};

use super::ShareGroup;
use super::group::subscribed_topics;
use super::records::{ShareGroupMetadataValue, ShareGroupTargetAssignmentMetadataValue};
use crate::coordinator::members::config::group_config;
use crate::coordinator::members::history::{Cause, HistoryEntry};
use crate::coordinator::members::timers;
use crate::coordinator::{Coordinator, Record, Soft};
use crate::{Decision, Env};

/// Starts the session timers of a group that was just loaded.
pub(in crate::coordinator) fn arm_all(soft: &mut Soft, env: &Env, group_id: &GroupId, group: &ShareGroup) {
    let config = group_config(env, group_id);
    for member_id in group.members.keys() {
        let session = timers::session(group_id, member_id);
        soft.timers.set_session(session, env.now, config.share_session_timeout_ms, config.share_heartbeat_interval_ms);
    }
}

/// Fences a member whose session has expired.
pub(in crate::coordinator) fn session_expired(
    group: &ShareGroup,
    soft: &mut Soft,
    env: &Env,
    (group_id, member_id): (&GroupId, &MemberId),
) -> Decision<Coordinator> {
    if !group.has_member(member_id) {
        return Decision::empty();
    }
    let cause = if soft.presence.is_dead(group_id, member_id) { Cause::Disconnected } else { Cause::SessionTimedOut };
    let records = fence_member(group, soft, env, group_id, member_id, cause);
    Decision { records, ..Decision::empty() }
}

/// Removes a member that left or timed out (Kafka's `shareGroupFenceMember`). Its partitions are reassigned when a
/// later heartbeat computes the next target assignment.
pub(super) fn fence_member(
    group: &ShareGroup,
    soft: &mut Soft,
    env: &Env,
    group_id: &GroupId,
    member_id: &MemberId,
    cause: fn(MemberId) -> Cause,
) -> Vec<Record> {
    timers::end_session(soft, group_id, member_id);
    let mut others = group.subscriptions();
    others.remove(member_id);
    let epoch = group.metadata.epoch.saturating_add(1);
    let metadata_hash = group.hash_of(&subscribed_topics(&others, &env.image));
    let entry = HistoryEntry { at: env.now, epoch, causes: vec![cause(member_id.clone())], is_assigned: false };
    soft.shares.entry(group_id.clone()).or_default().history.push(entry);

    let group = group_id.clone();
    let member = member_id.clone();
    let mut records = vec![
        Record::ShareGroupCurrentMemberAssignment { group: group.clone(), member: member.clone(), value: None },
        Record::ShareGroupTargetAssignmentMember { group: group.clone(), member: member.clone(), value: None },
        Record::ShareGroupMemberMetadata { group: group.clone(), member, value: None },
        Record::ShareGroupMetadata {
            group: group.clone(),
            value: Some(ShareGroupMetadataValue { epoch, metadata_hash }),
        },
    ];
    if others.is_empty() {
        // With a zero timestamp, the next member to join does not have to wait for the assignment interval.
        let value =
            ShareGroupTargetAssignmentMetadataValue { assignment_epoch: epoch, assignment_timestamp: TimestampMs(0) };
        records.push(Record::ShareGroupTargetAssignmentMetadata { group, value: Some(value) });
    }
    records
}
