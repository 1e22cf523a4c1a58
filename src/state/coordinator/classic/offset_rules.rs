//! The rules for committing, deleting and expiring a classic group's offsets (Kafka's
//! `ClassicGroup.validateOffsetCommit`, `validateOffsetDelete` and `offsetExpirationCondition`).

use streamkeeper_base::types::{ErrorCode, TimestampMs};

use super::ClassicGroupState::{CompletingRebalance, Stable};
use super::live::LiveGroup;
use super::{ClassicGroup, ClassicGroupState};
use crate::coordinator::members::classic_requests::CONSUMER;
use crate::coordinator::members::offset_rules::Committer;

/// Checks whether an offset commit is allowed. `live` is `None` for an empty group.
pub(in crate::coordinator) fn validate_commit(
    live: Option<&LiveGroup>,
    committer: &Committer<'_>,
) -> Result<(), ErrorCode> {
    let Committer { member_id, instance_id, epoch: generation, is_transactional, .. } = *committer;
    let live = live.filter(|live| live.state != ClassicGroupState::Empty);
    let Some(live) = live else {
        // An empty group accepts only commits without a generation, which come from admin clients and standalone
        // consumers.
        return if generation < 0 { Ok(()) } else { Err(ErrorCode::UnknownMemberId) };
    };

    let claims_membership = generation >= 0 || !member_id.is_empty() || instance_id.is_some();
    if claims_membership {
        live.check_member(member_id, instance_id)?;
        if !live.accepts_generation(member_id, generation) {
            return Err(ErrorCode::IllegalGeneration);
        }
    } else if !is_transactional {
        return Err(ErrorCode::UnknownMemberId);
    }
    if live.state == CompletingRebalance && !is_transactional {
        return Err(ErrorCode::RebalanceInProgress);
    }
    Ok(())
}

/// Checks whether the group allows deleting offsets. A non-empty group must use the consumer protocol, because
/// otherwise its subscribed topics are unknown.
pub(in crate::coordinator) fn validate_delete(live: Option<&LiveGroup>) -> Result<(), ErrorCode> {
    let blocks_deletion = |live: &LiveGroup| live.state != ClassicGroupState::Empty && live.protocol_type != CONSUMER;
    if live.is_some_and(blocks_deletion) { Err(ErrorCode::NonEmptyGroup) } else { Ok(()) }
}

/// Whether any member may be subscribed to `topic`.
pub(in crate::coordinator) fn is_subscribed_to(live: Option<&LiveGroup>, topic: &str) -> bool {
    live.is_some_and(|live| live.subscription.may_contain(topic))
}

/// Returns the time from which retention is measured for offsets of unsubscribed topics, or `None` if no offset may
/// expire now. For an offset committed after that time, retention is measured from the commit instead.
pub(in crate::coordinator) fn retention_start(stored: &ClassicGroup, live: Option<&LiveGroup>) -> Option<TimestampMs> {
    match live.filter(|live| live.state != ClassicGroupState::Empty) {
        // In a stable group of consumers, offsets of unsubscribed topics expire based on their commit time alone.
        Some(live) if live.state == Stable && live.protocol_type == CONSUMER => Some(TimestampMs(0)),
        Some(_) => None,
        // The group is empty. If it has never had a member, its offsets also expire based on their commit time.
        // Otherwise retention starts when the group became empty.
        None if stored.protocol_type().is_empty() => Some(TimestampMs(0)),
        None => Some(stored.metadata.as_ref().map_or(TimestampMs(0), |metadata| metadata.current_state_timestamp)),
    }
}
