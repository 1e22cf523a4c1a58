//! Builds a share group's entry in the `ShareGroupDescribe` response.

use streamkeeper_base::types::MetadataImage;
use streamkeeper_protocol::messages::share_group_describe_response::{
    Assignment, DescribedGroup, Member, TopicPartitions,
};
use streamkeeper_protocol::{message, wire_uuid};

use super::{ShareGroup, assignor};

/// Describes a group. The caller fills in the group id and the authorized operations.
pub(in crate::coordinator) fn group(group: &ShareGroup, image: &MetadataImage) -> DescribedGroup {
    let members = group.members.iter().map(|(member_id, metadata)| {
        let current = group.current.get(member_id);
        let topics = current.into_iter().flat_map(|current| current.assigned_partitions.with_topics(image));
        let topics = topics.map(|(topic, partitions)| {
            message!(TopicPartitions {
                topic_id: wire_uuid(topic.id),
                topic_name: topic.name.as_str().into(),
                partitions: partitions,
            })
        });
        message!(Member {
            member_id: member_id.as_str().into(),
            rack_id: metadata.rack_id.as_deref().map(Into::into),
            member_epoch: current.map_or(0, |current| current.member_epoch),
            client_id: metadata.client_id.as_str().into(),
            client_host: metadata.client_host.as_str().into(),
            subscribed_topic_names: metadata.subscribed_topic_names.iter().map(|name| name.as_str().into()).collect(),
            assignment: message!(Assignment { topic_partitions: topics.collect() }),
        })
    });
    let (epoch, assignment_epoch) = group.epochs();
    message!(DescribedGroup {
        group_state: group.state().name().into(),
        group_epoch: epoch,
        assignment_epoch: assignment_epoch,
        assignor_name: assignor::NAME.into(),
        members: members.collect(),
    })
}
