//! Admin requests that describe, list and delete groups.
//!
//! The upstream cluster decides which groups a client may see. The gateway's groups are reported as streams groups, not
//! as the classic groups that hold the gateway's static memberships.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::access::Operation;
use streamkeeper_base::types::{CollectMap, ErrorCode, TopicName};
use streamkeeper_protocol::messages::delete_groups_response::DeletableGroupResult;
use streamkeeper_protocol::messages::describe_groups_response::DescribedGroup;
use streamkeeper_protocol::messages::{
    DeleteGroupsRequest, DescribeGroupsRequest, DescribedStreamsGroup, ListGroupsRequest, StreamsGroupDescribeRequest,
    StreamsGroupDescribeResponse,
};
use streamkeeper_protocol::{ApiKey, Response, ResponseMeter, StrBytes, TooLarge, message};
use streamkeeper_state::coordinator::remote::GroupStatus;

use super::{Groups, HandlerResult, RequestError, Session, UNEXPECTED_REPLY, check_code};

impl Session<'_> {
    pub(super) async fn describe_streams_groups(&mut self, request: &StreamsGroupDescribeRequest) -> HandlerResult {
        let mut upstream = self.describe_upstream_groups(request.group_ids.clone()).await?;
        let mut groups = Vec::new();
        let mut meter = ResponseMeter::new(self.gateway.coordinator.0.config().response_bytes_max());
        for id in &request.group_ids {
            let Some(upstream_group) = upstream.remove(id.as_str()) else { continue };
            let described = match meter.check() {
                Ok(()) => self.describe_streams_group(request, &upstream_group).await,
                Err(TooLarge) => Err(RequestError::too_large(&mut meter)),
            };
            let described =
                described.and_then(|group| meter.add(|| group).map_err(|TooLarge| RequestError::too_large(&mut meter)));
            groups.push(described.unwrap_or_else(|error| failed_description(id, error)));
        }
        Ok(Some(message!(StreamsGroupDescribeResponse { groups: groups }).into()))
    }

    async fn describe_streams_group(
        &mut self,
        request: &StreamsGroupDescribeRequest,
        upstream: &DescribedGroup,
    ) -> Result<DescribedStreamsGroup, RequestError> {
        check_code(upstream.error_code)?;
        let id = &upstream.group_id;
        let status = self.gateway.coordinator.group_status(id).await?;
        let version = self.gateway.versions.at_most(ApiKey::StreamsGroupDescribe, self.version);
        if &*upstream.group_state != "Dead" {
            if !self.is_local(id, status, &upstream.group_state) {
                return Err(RequestError::not_a_streams_group(id));
            }
        } else if status != GroupStatus::Live && version >= 0 {
            // `DescribeGroups` does not show the upstream cluster's own streams groups.
            let native_request = message!(StreamsGroupDescribeRequest {
                group_ids: vec![id.clone()],
                include_authorized_operations: request.include_authorized_operations,
                include_topology_description: request.include_topology_description && version == self.version,
            });
            let native = self.call_broker(&native_request, version).await?.groups.pop().ok_or(UNEXPECTED_REPLY)?;
            if !matches!(check_code(native.error_code), Err(ErrorCode::GroupIdNotFound | ErrorCode::UnsupportedVersion))
            {
                return Ok(native);
            }
        }

        let single_group_request = message!(StreamsGroupDescribeRequest {
            group_ids: vec![id.clone()],
            include_topology_description: request.include_topology_description,
        });
        let Response::StreamsGroupDescribe(mut response) =
            self.call_coordinator(Groups::describe, single_group_request).await?
        else {
            return Err(UNEXPECTED_REPLY.into());
        };
        let mut described = response.groups.pop().ok_or(UNEXPECTED_REPLY)?;
        self.authorize_topics_describe(&topics_of(&described)).await?;
        if request.include_authorized_operations && described.error_code == 0 {
            described.authorized_operations = upstream.authorized_operations;
        }
        Ok(described)
    }

    pub(super) async fn describe_classic_groups(&mut self, request: &DescribeGroupsRequest) -> HandlerResult {
        let local_groups = self.local_groups(request.groups.clone()).await?;
        if local_groups.is_empty() {
            return Ok(None);
        }
        let mut response = self.call_broker(request, self.version).await?;
        for upstream in &mut response.groups {
            let status = local_groups.get(&upstream.group_id).copied().unwrap_or(GroupStatus::Unknown);
            if upstream.error_code == 0 && self.is_local(&upstream.group_id, status, &upstream.group_state) {
                let single_group_request = message!(DescribeGroupsRequest { groups: vec![upstream.group_id.clone()] });
                let Response::DescribeGroups(mut local) =
                    self.call_coordinator(Groups::describe, single_group_request).await?
                else {
                    return Err(UNEXPECTED_REPLY.into());
                };
                *upstream = local.groups.pop().ok_or(UNEXPECTED_REPLY)?;
            }
        }
        Ok(Some(response.into()))
    }

    /// Lists the groups that this connection's broker coordinates. The gateway applies the state and type filters
    /// itself, because the broker knows neither the type nor the state of a streams group.
    pub(super) async fn list_groups(&mut self, request: &ListGroupsRequest) -> HandlerResult {
        let version = self.gateway.versions.at_most(ApiKey::ListGroups, ApiKey::ListGroups.served().1);
        let mut response = self.call_broker(&ListGroupsRequest::default(), version).await?;
        let ids = response.groups.iter().map(|group| group.group_id.clone()).collect();
        let statuses = self.gateway.coordinator.group_statuses(ids).await?;
        let Response::ListGroups(local) = self.call_coordinator(Groups::ListGroups, request.clone()).await? else {
            return Err(UNEXPECTED_REPLY.into());
        };
        check_code(local.error_code)?;

        let mut local_by_id = local.groups.into_iter().map(|group| (group.group_id.clone(), group)).collect_map();
        let states = ListFilter::new(&request.states_filter);
        let types = ListFilter::new(&request.types_filter);
        let upstream_groups = std::mem::take(&mut response.groups);
        for (mut group, status) in upstream_groups.into_iter().zip(statuses) {
            if self.is_local(&group.group_id, status, &group.group_state) {
                // The local coordinator has applied the filters to its own groups.
                response.groups.extend(local_by_id.remove(&group.group_id));
                continue;
            }
            if group.group_type.is_empty() {
                group.group_type = "classic".into();
            }
            if states.allows(&group.group_state) && types.allows(&group.group_type) {
                response.groups.push(group);
            }
        }
        Ok(Some(response.into()))
    }

    /// Deletes the groups in the upstream cluster first, because that cluster checks the permissions and stores the
    /// offsets. If the gateway crashes before it deletes a group locally, that group expires later.
    pub(super) async fn delete_groups(&mut self, request: &DeleteGroupsRequest) -> HandlerResult {
        let local_groups = self.local_groups(request.groups_names.clone()).await?;
        if local_groups.is_empty() {
            return Ok(None);
        }

        let mut rejected = BTreeMap::new();
        for id in local_groups.keys() {
            let is_empty = self.gateway.memberships.leave_if_empty(id).await;
            if !is_empty {
                let code = match self.authorize_group(Operation::Delete, id).await {
                    Ok(()) => ErrorCode::NonEmptyGroup,
                    Err(code) => code,
                };
                rejected.insert(id, message!(DeletableGroupResult { group_id: id.clone(), error_code: code.code() }));
            }
        }

        let mut upstream_request = request.clone();
        upstream_request.groups_names.retain(|id| !rejected.contains_key(id));
        let mut response = self.call_broker(&upstream_request, self.version).await?;
        for result in &mut response.results {
            let is_gone_upstream = matches!(check_code(result.error_code), Ok(()) | Err(ErrorCode::GroupIdNotFound));
            if is_gone_upstream && local_groups.contains_key(&result.group_id) {
                // If a member has joined in the meantime, the local deletion fails. The client still sees success, as
                // if the group had been deleted and then recreated.
                let single_group_request =
                    message!(DeleteGroupsRequest { groups_names: vec![result.group_id.clone()] });
                self.call_coordinator(Groups::DeleteGroups, single_group_request).await?;
                result.error_code = ErrorCode::None.code();
                result.error_message = None;
            }
        }
        response.results.extend(rejected.into_values());
        Ok(Some(response.into()))
    }

    /// Returns the status of each id that is a local streams group.
    async fn local_groups(&self, ids: Vec<StrBytes>) -> Result<BTreeMap<StrBytes, GroupStatus>, ErrorCode> {
        let statuses = self.gateway.coordinator.group_statuses(ids.clone()).await?;
        Ok(ids.into_iter().zip(statuses).filter(|(_, status)| *status != GroupStatus::Unknown).collect_map())
    }

    /// Whether the gateway serves this group. If the streams group is empty and other clients use the same group id in
    /// the upstream cluster, their group takes precedence.
    fn is_local(&self, id: &str, status: GroupStatus, upstream_state: &str) -> bool {
        match status {
            GroupStatus::Live => true,
            GroupStatus::Empty => matches!(upstream_state, "Empty" | "Dead") || self.gateway.memberships.holds(id),
            GroupStatus::Unknown => false,
        }
    }
}

/// The states or the types that a `ListGroups` request selects, in lower case. An empty filter selects all.
struct ListFilter(BTreeSet<String>);

impl ListFilter {
    fn new(values: &[StrBytes]) -> Self {
        Self(values.iter().map(|value| value.trim().to_lowercase()).collect())
    }

    fn allows(&self, value: &str) -> bool {
        self.0.is_empty() || self.0.contains(&value.to_lowercase())
    }
}

fn failed_description(id: &StrBytes, error: RequestError) -> DescribedStreamsGroup {
    message!(DescribedStreamsGroup {
        group_id: id.clone(),
        error_code: error.code.code(),
        error_message: error.message.map(Into::into),
    })
}

fn topics_of(group: &DescribedStreamsGroup) -> BTreeSet<TopicName> {
    let mut names = BTreeSet::new();
    for subtopology in group.topology.iter().flat_map(|topology| &topology.subtopologies).flatten() {
        let internal = subtopology.repartition_source_topics.iter().chain(&subtopology.state_changelog_topics);
        let sources_and_sinks = subtopology.source_topics.iter().chain(&subtopology.repartition_sink_topics);
        for name in sources_and_sinks.chain(internal.map(|topic| &topic.name)) {
            names.insert(TopicName::from(name.as_str()));
        }
    }
    names
}
