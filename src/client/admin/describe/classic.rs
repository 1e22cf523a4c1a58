//! Parses `DescribeGroups` responses, which cover classic groups: consumers, Kafka Connect workers and groups that only
//! hold offsets.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::consumer::assigned_partitions;
use streamkeeper_protocol::messages::DescribeGroupsResponse;
use streamkeeper_protocol::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};

use super::super::{ByGroup, GroupDetails, GroupState, GroupType, MemberDetails, Node, TopologyDescriptionStatus};
use super::merge_results;
use crate::admin::AdminError;
use crate::admin::error::Subject;

/// The protocol type of classic consumer groups.
const CONSUMER: &str = "consumer";

pub(super) fn read(response: &DescribeGroupsResponse, node: &Node, _: &[String]) -> ByGroup<GroupDetails> {
    merge_results(response.groups.iter().map(|described| (described.group_id.to_string(), group(described, node))))
}

fn group(described: &DescribedGroup, node: &Node) -> Result<GroupDetails, AdminError> {
    // Before version 6, a group that does not exist is reported as `Dead` without an error.
    if described.error_code == 0 && GroupState::parse(&described.group_state) == Some(GroupState::Dead) {
        return Err(AdminError::Refused {
            subject: Subject::Group(described.group_id.to_string()),
            code: ErrorCode::GroupIdNotFound,
            message: described.error_message.as_ref().map(ToString::to_string),
        });
    }
    let is_consumer = &*described.protocol_type == CONSUMER;
    Ok(GroupDetails {
        group: description!(described, GroupType::Classic, node)?,
        protocol: described.protocol_type.to_string(),
        assignor: described.protocol_data.to_string(),
        group_epoch: None,
        assignment_epoch: None,
        members: described.members.iter().map(|described| member(described, is_consumer)).collect(),
        topology: None,
        topology_description: TopologyDescriptionStatus::NotRequested,
    })
}

/// The assignment is decoded only for consumers. Other protocol types have their own formats.
fn member(described: &DescribedGroupMember, is_consumer: bool) -> MemberDetails {
    let assignment = if is_consumer { assigned_partitions(&described.member_assignment) } else { None };
    MemberDetails {
        member_id: described.member_id.to_string(),
        instance_id: described.group_instance_id.as_ref().map(ToString::to_string),
        client_id: described.client_id.to_string(),
        host: described.client_host.to_string(),
        assignment: assignment.unwrap_or_default(),
        ..MemberDetails::default()
    }
}
