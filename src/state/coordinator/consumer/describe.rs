//! Builds a consumer group's entry in the `ConsumerGroupDescribe` response.

use streamkeeper_base::types::{MemberId, MetadataImage};
use streamkeeper_protocol::messages::consumer_group_describe_response::{
    Assignment, DescribedGroup, Member, TopicPartitions,
};
use streamkeeper_protocol::{message, wire_uuid};

use super::records::ConsumerGroupMemberMetadataValue;
use super::{ConsumerGroup, Partitions};
use crate::Env;

/// The member type of a member that uses the classic protocol.
const CLASSIC_MEMBER: i8 = 0;
/// The member type of a member that uses the KIP-848 protocol.
const CONSUMER_MEMBER: i8 = 1;

/// Describes a group. The caller fills in the group id and the authorized operations.
pub(in crate::coordinator) fn group(group: &ConsumerGroup, env: &Env) -> DescribedGroup {
    let members = group.members.iter().map(|(member_id, metadata)| member(group, member_id, metadata, &env.image));
    message!(DescribedGroup {
        group_state: group.state().name().into(),
        group_epoch: group.epoch(),
        assignment_epoch: group.assignment_epoch(),
        assignor_name: group.assignor(&env.config.group_consumer_assignors).name().into(),
        members: members.collect(),
    })
}

fn member(
    group: &ConsumerGroup,
    member_id: &MemberId,
    metadata: &ConsumerGroupMemberMetadataValue,
    image: &MetadataImage,
) -> Member {
    // Include partitions pending revocation because the member may still be reading them.
    let assigned = group.current.get(member_id).map(|current| {
        let mut partitions = current.assigned_partitions.to_set();
        partitions.extend(&current.partitions_pending_revocation.to_set());
        partitions
    });
    let is_classic = metadata.classic_member_metadata.is_some();
    message!(Member {
        member_id: member_id.as_str().into(),
        instance_id: metadata.instance_id.as_ref().map(|instance_id| instance_id.as_str().into()),
        rack_id: metadata.rack_id.as_deref().map(Into::into),
        member_epoch: group.epoch_of(member_id),
        client_id: metadata.client_id.as_str().into(),
        client_host: metadata.client_host.as_str().into(),
        subscribed_topic_names: metadata.subscribed_topic_names.iter().map(|name| name.as_str().into()).collect(),
        subscribed_topic_regex: Some(metadata.subscribed_topic_regex.as_deref().unwrap_or_default().into()),
        assignment: assignment(assigned.as_ref(), image),
        target_assignment: assignment(group.target_of(member_id), image),
        member_type: if is_classic { CLASSIC_MEMBER } else { CONSUMER_MEMBER },
    })
}

fn assignment(partitions: Option<&Partitions>, image: &MetadataImage) -> Assignment {
    let Some(partitions) = partitions else { return Assignment::default() };
    let topics = partitions.with_topics(image).map(|(topic, partitions)| {
        message!(TopicPartitions {
            topic_id: wire_uuid(topic.id),
            topic_name: topic.name.as_str().into(),
            partitions: partitions,
        })
    });
    message!(Assignment { topic_partitions: topics.collect() })
}
