//! Parses `ShareGroupDescribe` responses (KIP-932).

use streamkeeper_protocol::messages::ShareGroupDescribeResponse;
use streamkeeper_protocol::messages::share_group_describe_response::{DescribedGroup, Member};

use super::super::{AdminError, ByGroup, GroupDetails, GroupType, MemberDetails, Node, TopologyDescriptionStatus};
use super::{merge_results, partitions, strings};

pub(super) fn read(response: &ShareGroupDescribeResponse, node: &Node, _: &[String]) -> ByGroup<GroupDetails> {
    merge_results(response.groups.iter().map(|described| (described.group_id.to_string(), group(described, node))))
}

fn group(described: &DescribedGroup, node: &Node) -> Result<GroupDetails, AdminError> {
    Ok(GroupDetails {
        group: description!(described, GroupType::Share, node)?,
        protocol: "share".to_owned(),
        assignor: described.assignor_name.to_string(),
        group_epoch: Some(described.group_epoch),
        assignment_epoch: Some(described.assignment_epoch),
        members: described.members.iter().map(member).collect(),
        topology: None,
        topology_description: TopologyDescriptionStatus::NotRequested,
    })
}

fn member(described: &Member) -> MemberDetails {
    let topics = described.assignment.topic_partitions.iter();
    MemberDetails {
        member_id: described.member_id.to_string(),
        rack_id: described.rack_id.as_ref().map(ToString::to_string),
        client_id: described.client_id.to_string(),
        host: described.client_host.to_string(),
        member_epoch: Some(described.member_epoch),
        subscribed_topics: strings(&described.subscribed_topic_names),
        assignment: partitions(topics.map(|topic| (&*topic.topic_name, &topic.partitions[..]))),
        ..MemberDetails::default()
    }
}
