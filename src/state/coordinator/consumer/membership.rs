//! The rules that a consumer group supplies to [`members`](crate::coordinator::members).

use streamkeeper_base::config::{GroupConfig, Timing};
use streamkeeper_protocol::member_epoch::JOIN_EPOCH;

use super::holds::drains_hash;
use super::reconcile::MemberState;
use super::records::ConsumerGroupMetadataValue;
use super::subscription::SubscribedTopics;
use super::{AssignedPartitions, ConsumerGroup, Partitions};
use crate::Env;
use crate::coordinator::members::epochs::MemberEpochs;
use crate::coordinator::members::{EpochGroup, MemberInfo, Removal, StaticMembership, impl_group_records};
use crate::coordinator::{GroupType, Record, Soft};

impl_group_records!(ConsumerGroup {
    metadata: ConsumerGroupMetadata,
    member: ConsumerGroupMemberMetadata,
    target_metadata: ConsumerGroupTargetAssignmentMetadata,
    target: ConsumerGroupTargetAssignmentMember { topic_partitions: Partitions },
    current: ConsumerGroupCurrentMemberAssignment,
});

impl EpochGroup for ConsumerGroup {
    const TYPE: GroupType = GroupType::Consumer;
    const STORES_LATE_TARGETS: bool = true;

    fn timing(config: &GroupConfig) -> Timing {
        config.consumer_timing()
    }

    fn info(metadata: &Self::Member) -> MemberInfo<'_> {
        let classic = metadata.classic_member_metadata.as_ref();
        MemberInfo {
            instance_id: metadata.instance_id.as_ref(),
            client_id: &metadata.client_id,
            client_host: &metadata.client_host,
            rebalance_timeout_ms: metadata.rebalance_timeout_ms,
            classic_session_timeout_ms: classic.map(|classic| classic.session_timeout_ms),
        }
    }

    fn is_stable(current: &Self::Current) -> bool {
        MemberState::from_byte(current.state) == MemberState::Stable
    }

    fn must_revoke(current: &Self::Current) -> bool {
        MemberState::from_byte(current.state) == MemberState::UnrevokedPartitions
    }

    fn on_removal(&self, soft: &mut Soft, env: &Env, removal: &Removal<'_, Self>) -> Vec<Record> {
        let group = removal.group_id.clone();
        let mut records = Vec::new();
        if let Some(pattern) = removal.metadata.subscribed_topic_regex.as_deref()
            && self.regex_subscribers.get(pattern) == Some(&1)
        {
            if let Some(soft_group) = soft.consumers.get_mut(&group) {
                soft_group.regex_versions.remove(pattern);
            }
            let pattern = pattern.into();
            records.push(Record::ConsumerGroupRegularExpression { group: group.clone(), pattern, value: None });
        }

        let topics = SubscribedTopics { group: self, resolved_regex: None };
        let metadata_hash = topics.metadata_hash(&env.image, &[removal.metadata], None) ^ drains_hash(env, &group);
        let value = Some(ConsumerGroupMetadataValue { epoch: removal.next_epoch, metadata_hash });
        records.push(Record::ConsumerGroupMetadata { group, value });
        records
    }
}

impl StaticMembership for ConsumerGroup {
    fn kept_assignment(current: &Self::Current, epochs: MemberEpochs) -> Self::Current {
        Self::Current {
            member_epoch: epochs.current,
            previous_member_epoch: epochs.previous,
            assigned_partitions: AssignedPartitions::at_epoch(&current.assigned_partitions.to_set(), JOIN_EPOCH),
            ..Self::Current::default()
        }
    }
}
