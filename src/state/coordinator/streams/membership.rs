//! The rules that a streams group supplies to [`members`](crate::coordinator::members).

use streamkeeper_base::config::{GroupConfig, Timing};
use streamkeeper_base::types::{GroupId, MemberId};
use streamkeeper_protocol::member_epoch::JOIN_EPOCH;

use super::StreamsGroup;
use super::reconcile::MemberState;
use super::records::StreamsGroupMetadataValue;
use super::soft::steps::Steps;
use super::tasks::{ActiveTasks, AssignedTasks, Tasks};
use crate::Env;
use crate::coordinator::members::epochs::MemberEpochs;
use crate::coordinator::members::{EpochGroup, MemberInfo, Removal, StaticMembership, impl_group_records};
use crate::coordinator::{GroupType, Record, Soft};

impl_group_records!(StreamsGroup {
    metadata: StreamsGroupMetadata,
    member: StreamsGroupMemberMetadata,
    target_metadata: StreamsGroupTargetAssignmentMetadata,
    target: StreamsGroupTargetAssignmentMember { tasks: Tasks },
    current: StreamsGroupCurrentMemberAssignment,
});

impl EpochGroup for StreamsGroup {
    const TYPE: GroupType = GroupType::Streams;

    fn timing(config: &GroupConfig) -> Timing {
        config.streams_timing()
    }

    fn info(metadata: &Self::Member) -> MemberInfo<'_> {
        MemberInfo {
            instance_id: metadata.instance_id.as_ref(),
            client_id: &metadata.client_id,
            client_host: &metadata.client_host,
            rebalance_timeout_ms: metadata.rebalance_timeout_ms,
            classic_session_timeout_ms: None,
        }
    }

    fn is_stable(current: &Self::Current) -> bool {
        MemberState::from_byte(current.state) == MemberState::Stable
    }

    fn must_revoke(current: &Self::Current) -> bool {
        MemberState::from_byte(current.state) == MemberState::UnrevokedTasks
    }

    /// The timeout is ignored if the member's epoch has changed since the timer was armed.
    fn rebalance_timeout_applies(&self, soft: &Soft, group_id: &GroupId, member_id: &MemberId) -> bool {
        let soft_member = soft.streams.get(group_id).and_then(|group| group.members.get(member_id));
        soft_member.and_then(|member| member.rebalance_epoch) == Some(self.epoch_of(member_id))
    }

    fn on_removal(&self, soft: &mut Soft, env: &Env, removal: &Removal<'_, Self>) -> Vec<Record> {
        let Removal { group_id, member_id, metadata, next_epoch, is_last } = *removal;
        soft.presence.assume_producer(env, (group_id, member_id), &metadata.client_id, &metadata.process_id);

        let soft_group = soft.streams.entry(group_id.clone()).or_default();
        soft_group.members.remove(member_id);
        if is_last {
            soft_group.shutdown_requested_by = None;
            soft_group.joins_since_shutdown = 0;
            soft_group.endpoint_has_left = false;
            soft_group.steps = Steps::default();
        } else if metadata.user_endpoint.is_some() {
            // Make the next heartbeat bump the endpoint information epoch, so that the other members drop this
            // endpoint. Kafka 4.4.0 bumps it only if the tasks move to a member with an endpoint.
            soft_group.endpoint_has_left = true;
        }

        let value = Some(StreamsGroupMetadataValue { epoch: next_epoch, ..(*self.metadata).clone() });
        vec![Record::StreamsGroupMetadata { group: group_id.clone(), value }]
    }
}

impl StaticMembership for StreamsGroup {
    fn kept_assignment(current: &Self::Current, epochs: MemberEpochs) -> Self::Current {
        let active = ActiveTasks::at_epoch(&current.assigned.active.to_set(), JOIN_EPOCH);
        Self::Current {
            member_epoch: epochs.current,
            previous_member_epoch: epochs.previous,
            assigned: AssignedTasks { active, ..current.assigned.clone() },
            ..Self::Current::default()
        }
    }
}
