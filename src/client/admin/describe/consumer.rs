//! Parses `ConsumerGroupDescribe` responses (KIP-848).

use streamkeeper_protocol::messages::ConsumerGroupDescribeResponse;
use streamkeeper_protocol::messages::consumer_group_describe_response::{Assignment, DescribedGroup, Member};

use super::super::{
    AdminError, ByGroup, GroupDetails, GroupType, MemberDetails, Node, Partitions, TopologyDescriptionStatus,
};
use super::{merge_results, partitions, strings};

/// The `member_type` of a classic member. The other values are 1 for the consumer protocol and -1 for unknown. Version
/// 0 of the response always yields -1.
const CLASSIC_MEMBER: i8 = 0;

pub(super) fn read(response: &ConsumerGroupDescribeResponse, node: &Node, _: &[String]) -> ByGroup<GroupDetails> {
    merge_results(response.groups.iter().map(|described| (described.group_id.to_string(), group(described, node))))
}

fn group(described: &DescribedGroup, node: &Node) -> Result<GroupDetails, AdminError> {
    Ok(GroupDetails {
        group: description!(described, GroupType::Consumer, node)?,
        protocol: "consumer".to_owned(),
        assignor: described.assignor_name.to_string(),
        group_epoch: Some(described.group_epoch),
        assignment_epoch: Some(described.assignment_epoch),
        members: described.members.iter().map(member).collect(),
        topology: None,
        topology_description: TopologyDescriptionStatus::NotRequested,
    })
}

fn member(described: &Member) -> MemberDetails {
    let pattern = described.subscribed_topic_regex.as_ref().filter(|pattern| !pattern.is_empty());
    MemberDetails {
        member_id: described.member_id.to_string(),
        instance_id: described.instance_id.as_ref().map(ToString::to_string),
        rack_id: described.rack_id.as_ref().map(ToString::to_string),
        client_id: described.client_id.to_string(),
        host: described.client_host.to_string(),
        member_epoch: Some(described.member_epoch),
        is_classic: if described.member_type < 0 { None } else { Some(described.member_type == CLASSIC_MEMBER) },
        subscribed_topics: strings(&described.subscribed_topic_names),
        // Kafka returns "" if the member has no regex.
        subscribed_regex: pattern.map(ToString::to_string),
        assignment: assigned(&described.assignment),
        target_assignment: Some(assigned(&described.target_assignment)),
        streams: None,
    }
}

fn assigned(assignment: &Assignment) -> Partitions {
    partitions(assignment.topic_partitions.iter().map(|topic| (&*topic.topic_name, &topic.partitions[..])))
}
