//! Looks up the groups that a command selects.

use streamkeeper_client::admin::{
    DescribeGroupsOptions, GroupDetails, GroupListing, GroupState, GroupType, ListGroupsOptions,
};

use super::advice::{Missing, active_group};
use super::command::Session;
use super::common_options::GROUP;
use super::error::Failure;
use super::exceptions::GROUP_ID_NOT_FOUND;
use super::group_options::{ALL_GROUPS, TOPOLOGY};
use super::{GroupTool, ToolError};

/// The description of a group, or `None` if it does not exist.
type Described = Result<Option<GroupDetails>, Failure>;

impl Session<GroupTool> {
    /// Returns the distinct IDs given with `--group`. With `--all-groups`, returns the IDs of all groups of this tool's
    /// type.
    pub(super) async fn group_ids(&mut self) -> Result<Vec<String>, ToolError> {
        if self.options.has(ALL_GROUPS) {
            let groups = self.list_groups().await?;
            return Ok(groups.into_iter().map(|group| group.group_id).collect());
        }

        let mut group_ids: Vec<String> = Vec::new();
        for group_id in self.options.values(GROUP) {
            if !group_ids.contains(group_id) {
                group_ids.push(group_id.clone());
            }
        }
        Ok(group_ids)
    }

    /// Lists the groups of this tool's type.
    pub(super) async fn list_groups(&mut self) -> Result<Vec<GroupListing>, ToolError> {
        let mut groups = self.admin.list_groups(&ListGroupsOptions::default()).await?;
        groups.retain(|group| self.tool.manages(type_of(group), &group.protocol));
        Ok(groups)
    }

    /// Describes one group. Returns `None` if it does not exist, and an error if this tool does not manage its type.
    pub(super) async fn describe_one(&mut self, group_id: &str) -> Result<Option<GroupDetails>, ToolError> {
        let mut described = self.describe(&[group_id.to_owned()]).await?;
        Ok(described.pop().and_then(|(_, details)| details))
    }

    /// Describes groups in the given order. A group that does not exist yields `None`, and a group of another type is
    /// an error.
    pub(super) async fn describe(
        &mut self,
        group_ids: &[String],
    ) -> Result<Vec<(String, Option<GroupDetails>)>, ToolError> {
        let mut groups = Vec::new();
        for (group_id, described) in self.describe_each(group_ids).await? {
            groups.push((group_id, described?));
        }
        Ok(groups)
    }

    /// Describes groups in the given order. Each group has its own result, so one error does not affect the others.
    pub(super) async fn describe_each(&mut self, group_ids: &[String]) -> Result<Vec<(String, Described)>, ToolError> {
        let ids: Vec<&str> = group_ids.iter().map(String::as_str).collect();
        let options =
            DescribeGroupsOptions { include_topology_description: self.options.has(TOPOLOGY), ..Default::default() };
        let mut responses = self.admin.describe_existing_groups(&ids, &options).await?;

        let mut groups = Vec::new();
        for group_id in group_ids {
            let described = match responses.remove(group_id) {
                Some(Err(error)) => Err(Failure::from(&error)),
                Some(Ok(details)) => self.check_type(&details).map(|()| Some(details)),
                None => Ok(None),
            };
            groups.push((group_id.clone(), described));
        }
        Ok(groups)
    }

    /// Rejects a group that this tool does not manage. The error names the group's actual type.
    pub(super) fn check_type(&self, details: &GroupDetails) -> Result<(), Failure> {
        let GroupDetails { group, protocol, .. } = details;
        if self.tool.manages(group.group_type, protocol) {
            return Ok(());
        }

        let actual = match group.group_type {
            GroupType::Classic if !protocol.is_empty() => format!("classic group with protocol type '{protocol}'"),
            other => format!("{} group", other.name().to_lowercase()),
        };
        let message = format!("Group {} is not a {} group. It is a {actual}.", group.group_id, self.tool.kind());
        Err(Failure::exception(GROUP_ID_NOT_FOUND, message))
    }
}

/// Returns the group's type. Brokers that do not report a type have only classic groups.
pub(super) fn type_of(group: &GroupListing) -> GroupType {
    group.group_type.unwrap_or(GroupType::Classic)
}

/// The error for a required group that does not exist.
pub(super) fn not_found(group_id: &str) -> ToolError {
    Failure::exception(GROUP_ID_NOT_FOUND, format!("Group {group_id} not found."))
        .lacking(Missing::Group(group_id.to_owned()))
        .into()
}

/// Rejects a group that has members.
pub(super) fn check_inactive(group_id: &str, details: Option<&GroupDetails>) -> Result<(), ToolError> {
    match details.map(|details| details.group.state) {
        None | Some(GroupState::Empty) => Ok(()),
        Some(state) => Err(Failure::new(format!(
            "Assignments can only be reset if the group '{group_id}' is inactive, but the current state is {state}."
        ))
        .natively(active_group(group_id))
        .into()),
    }
}
