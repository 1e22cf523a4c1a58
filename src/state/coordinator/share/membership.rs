//! The rules that a share group supplies to [`members`](crate::coordinator::members), and the removal of a member.

use streamkeeper_base::config::{GroupConfig, Timing};
use streamkeeper_base::types::{GroupId, MemberId, TimestampMs};

use super::group::subscribed_topics;
use super::records::ShareGroupMetadataValue;
use super::{Partitions, ShareGroup};
use crate::coordinator::members::history::{Cause, HistoryEntry};
use crate::coordinator::members::validation::NO_REBALANCE_TIMEOUT;
use crate::coordinator::members::{EpochGroup, MemberInfo, Removal, impl_group_records, leave};
use crate::coordinator::{Coordinator, GroupType, Record, Soft};
use crate::{Decision, Env};

impl_group_records!(ShareGroup {
    metadata: ShareGroupMetadata,
    member: ShareGroupMemberMetadata,
    target_metadata: ShareGroupTargetAssignmentMetadata,
    target: ShareGroupTargetAssignmentMember { topic_partitions: Partitions },
    current: ShareGroupCurrentMemberAssignment,
});

impl EpochGroup for ShareGroup {
    const TYPE: GroupType = GroupType::Share;

    fn timing(config: &GroupConfig) -> Timing {
        config.share_timing()
    }

    fn info(metadata: &Self::Member) -> MemberInfo<'_> {
        MemberInfo {
            instance_id: None,
            client_id: &metadata.client_id,
            client_host: &metadata.client_host,
            rebalance_timeout_ms: NO_REBALANCE_TIMEOUT,
            classic_session_timeout_ms: None,
        }
    }

    fn is_stable(_: &Self::Current) -> bool {
        true
    }

    fn must_revoke(_: &Self::Current) -> bool {
        false
    }

    fn on_removal(&self, _: &mut Soft, env: &Env, removal: &Removal<'_, Self>) -> Vec<Record> {
        let mut others = self.subscriptions();
        others.remove(removal.member_id);
        let metadata_hash = self.hash_of(&subscribed_topics(&others, &env.image));
        let value = Some(ShareGroupMetadataValue { epoch: removal.next_epoch, metadata_hash });
        vec![Record::ShareGroupMetadata { group: removal.group_id.clone(), value }]
    }

    /// A share group has no committed offsets, whose retention would count from this time.
    fn emptied_timestamp(_: TimestampMs) -> TimestampMs {
        TimestampMs(0)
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
    let cause = soft.presence.cause_of_timeout(group_id, member_id);
    let records = fence_member(group, soft, env, group_id, member_id, cause);
    Decision { records, ..Decision::empty() }
}

/// Removes a member, and adds that to the history. The member keeps its acquired records until its share session ends
/// or its acquisition locks expire.
pub(super) fn fence_member(
    group: &ShareGroup,
    soft: &mut Soft,
    env: &Env,
    group_id: &GroupId,
    member_id: &MemberId,
    cause: fn(MemberId) -> Cause,
) -> Vec<Record> {
    let epoch = group.epoch().saturating_add(1);
    let entry = HistoryEntry { at: env.now, epoch, causes: vec![cause(member_id.clone())], is_assigned: false };
    soft.shares.entry(group_id.clone()).or_default().history.push(entry);
    leave::fence_member(group, soft, env, group_id, member_id)
}
