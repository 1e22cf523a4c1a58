//! Describes groups: a summary through `DescribeGroupsGeneric` (KIP-1359), and the details through each group type's
//! own API.

/// Checks a described group's error code and reads the fields that all describe responses share. This is a macro because
/// each API has its own group struct.
macro_rules! description {
    ($described:ident, $group_type:expr, $node:ident) => {{
        use $crate::admin::error::{Subject, check};
        use $crate::admin::{AclOperation, GroupDescription, GroupState};

        let group_id = $described.group_id.to_string();
        let checked =
            check($described.error_code, $described.error_message.as_deref(), || Subject::Group(group_id.clone()));
        checked.map(|()| GroupDescription {
            group_id,
            group_type: $group_type,
            state: GroupState::parse(&$described.group_state).unwrap_or(GroupState::Unknown),
            coordinator: Some($node.clone()),
            authorized_operations: AclOperation::read($described.authorized_operations),
        })
    }};
}

mod classic;
mod consumer;
mod share;
mod streams;

use std::collections::BTreeSet;

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsGenericRequest, DescribeGroupsGenericResponse, DescribeGroupsRequest,
    ShareGroupDescribeRequest, StreamsGroupDescribeRequest, describe_groups_generic,
};

use super::cluster::Versions;
use super::{
    Admin, AdminError, ByGroup, DescribeGroupsOptions, GroupDescription, GroupDetails, GroupState, GroupType, Node,
    Partitions,
};

/// The order in which the describe APIs are tried for a group of unknown type. The classic API is last because every
/// broker supports it, so "group not found" from that API is final.
const DESCRIBE_ORDER: [GroupType; 4] = [GroupType::Consumer, GroupType::Streams, GroupType::Share, GroupType::Classic];

impl Admin {
    /// Returns the type and state of groups of any type (KIP-1359).
    ///
    /// # Errors
    /// Returns [`AdminError::UnsupportedVersion`] if a broker does not support `DescribeGroupsGeneric`. Use
    /// [`Admin::describe_groups_in_detail`] in that case.
    pub async fn describe_groups(
        &mut self,
        group_ids: &[&str],
        options: &DescribeGroupsOptions,
    ) -> Result<ByGroup<GroupDescription>, AdminError> {
        let build = |ids: &[_], _| {
            message!(DescribeGroupsGenericRequest {
                group_ids: ids.to_vec(),
                include_authorized_operations: options.include_authorized_operations,
            })
        };
        let read = |response: &DescribeGroupsGenericResponse, node: &Node, _: &[String]| {
            let groups = response.groups.iter();
            merge_results(groups.map(|group| (group.group_id.to_string(), generic_description(group, node))))
        };
        self.cluster.send_to_coordinators(group_ids, Versions::BATCHED, build, read).await
    }

    /// Returns the full description of groups of any type, including their members and assignments.
    ///
    /// If the broker supports `DescribeGroupsGeneric`, that API determines each group's type first. Otherwise, the
    /// describe API of each type is tried in turn until one finds the group.
    ///
    /// # Errors
    /// Returns an [`AdminError`] if the whole request fails. A group that does not exist has the error
    /// `GROUP_ID_NOT_FOUND` in the map (see [`AdminError::is_group_not_found`]).
    pub async fn describe_groups_in_detail(
        &mut self,
        group_ids: &[&str],
        options: &DescribeGroupsOptions,
    ) -> Result<ByGroup<GroupDetails>, AdminError> {
        match self.describe_groups(group_ids, &DescribeGroupsOptions::default()).await {
            Ok(described) => self.describe_known_types(described, options).await,
            Err(AdminError::UnsupportedVersion { .. }) => self.describe_unknown_types(group_ids, options).await,
            Err(error) => Err(error),
        }
    }

    /// Like [`Admin::describe_groups_in_detail`], but omits the groups that do not exist.
    #[doc(hidden)]
    pub async fn describe_existing_groups(
        &mut self,
        group_ids: &[&str],
        options: &DescribeGroupsOptions,
    ) -> Result<ByGroup<GroupDetails>, AdminError> {
        let mut groups = self.describe_groups_in_detail(group_ids, options).await?;
        groups.retain(|_, described| match described {
            Ok(details) => details.group.state != GroupState::Dead,
            Err(error) => !error.is_group_not_found(),
        });
        Ok(groups)
    }

    async fn describe_known_types(
        &mut self,
        described: ByGroup<GroupDescription>,
        options: &DescribeGroupsOptions,
    ) -> Result<ByGroup<GroupDetails>, AdminError> {
        let mut details = ByGroup::new();
        let mut found: Vec<(GroupType, String)> = Vec::new();
        let mut forbidden = Vec::new();
        for (group_id, described) in described {
            match described {
                Ok(group) => found.push((group.group_type, group_id)),
                Err(error) if error.code() == Some(ErrorCode::GroupAuthorizationFailed) => forbidden.push(group_id),
                Err(error) => {
                    details.insert(group_id, Err(error));
                }
            }
        }
        for &group_type in GroupType::ALL {
            let group_ids: Vec<&str> =
                found.iter().filter(|(kind, _)| *kind == group_type).map(|(_, id)| id.as_str()).collect();
            details.extend(self.describe_type(group_type, &group_ids, options).await?);
        }
        // Try the rejected groups again with the API of each group type. Those APIs require only the DESCRIBE
        // permission on a group, whereas `DescribeGroupsGeneric` requires READ.
        let forbidden: Vec<&str> = forbidden.iter().map(String::as_str).collect();
        details.extend(self.describe_unknown_types(&forbidden, options).await?);
        Ok(details)
    }

    async fn describe_unknown_types(
        &mut self,
        group_ids: &[&str],
        options: &DescribeGroupsOptions,
    ) -> Result<ByGroup<GroupDetails>, AdminError> {
        let mut details = ByGroup::new();
        let mut pending: BTreeSet<&str> = group_ids.iter().copied().collect();
        for group_type in DESCRIBE_ORDER {
            let ids: Vec<&str> = pending.iter().copied().collect();
            match self.describe_type(group_type, &ids, options).await {
                Ok(described) => details.extend(described),
                Err(AdminError::UnsupportedVersion { .. }) if group_type != GroupType::Classic => {}
                Err(error) => return Err(error),
            }
            pending.retain(|id| details.get(*id).is_none_or(may_be_of_another_type));
        }
        Ok(details)
    }

    async fn describe_type(
        &mut self,
        group_type: GroupType,
        group_ids: &[&str],
        options: &DescribeGroupsOptions,
    ) -> Result<ByGroup<GroupDetails>, AdminError> {
        let include_authorized_operations = options.include_authorized_operations;
        let cluster = &mut self.cluster;
        match group_type {
            GroupType::Consumer => {
                let build = |ids: &[_], _| {
                    message!(ConsumerGroupDescribeRequest {
                        group_ids: ids.to_vec(),
                        include_authorized_operations: include_authorized_operations,
                    })
                };
                cluster.send_to_coordinators(group_ids, Versions::BATCHED, build, consumer::read).await
            }
            GroupType::Share => {
                let build = |ids: &[_], _| {
                    message!(ShareGroupDescribeRequest {
                        group_ids: ids.to_vec(),
                        include_authorized_operations: include_authorized_operations,
                    })
                };
                cluster.send_to_coordinators(group_ids, Versions::BATCHED, build, share::read).await
            }
            GroupType::Streams => {
                let build = |ids: &[_], version| {
                    message!(StreamsGroupDescribeRequest {
                        group_ids: ids.to_vec(),
                        include_authorized_operations: include_authorized_operations,
                        include_topology_description: options.include_topology_description && version >= 1,
                    })
                };
                cluster.send_to_coordinators(group_ids, Versions::BATCHED, build, streams::read).await
            }
            GroupType::Classic | GroupType::Unknown => {
                let build = |ids: &[_], version| {
                    message!(DescribeGroupsRequest {
                        groups: ids.to_vec(),
                        include_authorized_operations: include_authorized_operations && version >= 3,
                    })
                };
                cluster.send_to_coordinators(group_ids, Versions::BATCHED, build, classic::read).await
            }
        }
    }
}

/// Whether the error means that the group may be of another type. This includes the error for a disabled group type.
fn may_be_of_another_type(described: &Result<GroupDetails, AdminError>) -> bool {
    let code = described.as_ref().err().and_then(AdminError::code);
    matches!(code, Some(ErrorCode::GroupIdNotFound | ErrorCode::InvalidGroupId | ErrorCode::UnsupportedVersion))
}

fn generic_description(
    group: &describe_groups_generic::DescribedGroup,
    node: &Node,
) -> Result<GroupDescription, AdminError> {
    let group_type = if group.group_type.is_empty() {
        GroupType::Classic
    } else {
        GroupType::parse(&group.group_type).unwrap_or(GroupType::Unknown)
    };
    description!(group, group_type, node)
}

/// Collects one result per group. Kafka 4.0.0 lists a group once for each coordinator partition that holds any
/// requested group, and only one of those entries is right. So a description takes precedence over a retriable error,
/// and a retriable error over "group not found".
fn merge_results<T>(described: impl Iterator<Item = (String, Result<T, AdminError>)>) -> ByGroup<T> {
    let mut results = ByGroup::new();
    for (group_id, result) in described {
        let is_description_or_retriable = result.as_ref().err().is_none_or(AdminError::is_retriable);
        let takes_precedence = match results.get(&group_id) {
            None => true,
            Some(Ok(_)) => false,
            Some(Err(_)) => is_description_or_retriable,
        };
        if takes_precedence {
            results.insert(group_id, result);
        }
    }
    results
}

/// Groups partitions by topic and sorts them.
fn partitions<'a>(topics: impl Iterator<Item = (&'a str, &'a [i32])>) -> Partitions {
    let mut sorted = Partitions::new();
    for (topic, partitions) in topics {
        let indexes = sorted.entry(topic.to_owned()).or_default();
        indexes.extend(partitions);
        indexes.sort_unstable();
    }
    sorted
}

fn strings(texts: &[streamkeeper_protocol::StrBytes]) -> Vec<String> {
    texts.iter().map(ToString::to_string).collect()
}
