//! Lists and deletes groups of any type.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::CollectMap;
use streamkeeper_protocol::messages::{
    DeleteGroupsRequest, DeleteGroupsResponse, ListGroupsRequest, ListGroupsResponse,
};
use streamkeeper_protocol::{Exchange, message};

use super::cluster::{NodeResponse, Versions};
use super::erased::{AnyRequest, Api};
use super::error::{Subject, check};
use super::{AclOperation, Admin, AdminError, ByGroup, GroupState, GroupType, Node};

/// The first `ListGroups` version that reports the group state and filters by it.
const STATES_FROM: i16 = 4;
/// The first `ListGroups` version that reports the group type and filters by it.
const TYPES_FROM: i16 = 5;

/// Filters for listing groups. A group must match all three filters, and an empty filter matches every group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListGroupsOptions {
    /// The group states to include.
    pub states: BTreeSet<GroupState>,
    /// The group types to include.
    pub types: BTreeSet<GroupType>,
    /// The protocol types to include, such as "consumer". The empty string matches groups that only hold offsets.
    pub protocols: BTreeSet<String>,
}

/// An entry in a list of groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupListing {
    /// The group id.
    pub group_id: String,
    /// The group type, or `None` if the broker does not report it.
    pub group_type: Option<GroupType>,
    /// The protocol type, such as "consumer", "connect", "share" or "streams". Empty for a group that only holds
    /// offsets.
    pub protocol: String,
    /// The group state, or `None` if the broker does not report it.
    pub state: Option<GroupState>,
}

/// Options for describing groups.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DescribeGroupsOptions {
    /// Whether to include the operations that the caller is authorized to perform on each group.
    pub include_authorized_operations: bool,
    /// Whether to include the topology description of streams groups (KIP-1331).
    pub include_topology_description: bool,
}

/// The summary of a group of any type (KIP-1359).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupDescription {
    /// The group id.
    pub group_id: String,
    /// The group type, or `Classic` if the broker does not report it.
    pub group_type: GroupType,
    /// The group state, or `Unknown` if this client does not recognize it.
    pub state: GroupState,
    /// The group's coordinator.
    pub coordinator: Option<Node>,
    /// The operations that the caller is authorized to perform on the group, or `None` if they were not requested.
    pub authorized_operations: Option<BTreeSet<AclOperation>>,
}

impl Admin {
    /// Lists the groups on all brokers, sorted by group id.
    ///
    /// # Errors
    /// Returns [`AdminError::UnsupportedVersion`] if a broker does not support one of the filters. If the call times
    /// out, the error includes the cause of the last failed attempt.
    pub async fn list_groups(&mut self, options: &ListGroupsOptions) -> Result<Vec<GroupListing>, AdminError> {
        let mut retries = self.cluster.begin_call();
        loop {
            match self.list_groups_once(options).await {
                Err(error) if error.is_retriable() => retries.wait(Some(error)).await?,
                listed => return listed,
            }
        }
    }

    async fn list_groups_once(&mut self, options: &ListGroupsOptions) -> Result<Vec<GroupListing>, AdminError> {
        self.cluster.refresh().await?;
        // `send_to_all` returns each request's items with its response. `ListGroups` has no items, so `request` passes
        // the negotiated version as the items instead. The initial 0 is only a placeholder.
        let brokers = self.cluster.nodes().keys().map(|id| (*id, 0)).collect_map();
        let request = |_: i16, version: i16| {
            let lacks_state_filter = version < STATES_FROM && !options.states.is_empty();
            let lacks_type_filter = version < TYPES_FROM && !options.types.is_empty();
            if lacks_state_filter || lacks_type_filter {
                return Err(AdminError::UnsupportedVersion { api: ListGroupsRequest::NAME });
            }
            Ok(vec![(version, AnyRequest::new(list_request(options)))])
        };
        let api = Api::of::<ListGroupsRequest>(i16::MAX);
        let mut listed = BTreeMap::new();
        for NodeResponse { items: version, result, .. } in self.cluster.send_to_all(brokers, api, &request).await? {
            let response = result?.downcast::<ListGroupsRequest>();
            check(response.error_code, None, || Subject::Request(ListGroupsRequest::NAME))?;
            listed.extend(listings(&response, version).map(|group| (group.group_id.clone(), group)));
        }
        let mut groups: Vec<GroupListing> = listed.into_values().collect();
        groups.retain(|group| options.protocols.is_empty() || options.protocols.contains(&group.protocol));
        Ok(groups)
    }

    /// Deletes groups and their offsets. Only empty groups can be deleted.
    ///
    /// # Errors
    /// Returns an [`AdminError`] if the whole request fails. Per-group errors are returned in the map.
    pub async fn delete_groups(&mut self, group_ids: &[&str]) -> Result<ByGroup<()>, AdminError> {
        let read = |response: &DeleteGroupsResponse, _: &Node, _: &[String]| {
            let mut results = ByGroup::new();
            for result in &response.results {
                let group_id = result.group_id.to_string();
                let subject = || Subject::Group(group_id.clone());
                let deleted = check(result.error_code, result.error_message.as_deref(), subject);
                results.insert(group_id, deleted);
            }
            results
        };
        let build = |ids: &[_], _| message!(DeleteGroupsRequest { groups_names: ids.to_vec() });
        self.cluster.send_to_coordinators(group_ids, Versions::BATCHED, build, read).await
    }
}

fn list_request(options: &ListGroupsOptions) -> ListGroupsRequest {
    let mut states: Vec<_> = options.states.iter().map(|state| state.name().into()).collect();
    if options.states.contains(&GroupState::NotReady) {
        // The state filter of Kafka 4.4 matches `NotReady` groups only with this spelling.
        states.push("not_ready".into());
    }
    message!(ListGroupsRequest {
        states_filter: states,
        types_filter: options.types.iter().map(|kind| kind.name().to_lowercase().into()).collect(),
    })
}

fn listings(response: &ListGroupsResponse, version: i16) -> impl Iterator<Item = GroupListing> {
    response.groups.iter().map(move |group| {
        let group_type = GroupType::parse(&group.group_type).unwrap_or(GroupType::Unknown);
        let state = GroupState::parse(&group.group_state).unwrap_or(GroupState::Unknown);
        GroupListing {
            group_id: group.group_id.to_string(),
            group_type: (version >= TYPES_FROM).then_some(group_type),
            protocol: group.protocol_type.to_string(),
            state: (version >= STATES_FROM).then_some(state),
        }
    })
}
