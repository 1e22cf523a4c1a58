//! Handles `ListGroups`, which lists groups with their type and state and can filter by either.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_protocol::messages::list_groups_response::ListedGroup;
use streamkeeper_protocol::messages::{ListGroupsRequest, ListGroupsResponse};
use streamkeeper_protocol::{ResponseMeter, TooLarge, message};

use super::group::GroupLabel;
use super::{Coordinator, Soft};
use crate::{Decision, Env, RequestContext};

/// Lists the groups that match the request's filters. An unknown state or type in a filter matches no group and is not
/// an error.
pub(super) fn decide(
    coordinator: &Coordinator,
    soft: &Soft,
    env: &Env,
    context: &RequestContext<ListGroupsRequest>,
) -> Decision<Coordinator> {
    let filter = Filter::of(&context.request);
    // The filter may be long, so it is evaluated once per label and not once per group.
    let mut matches_by_label = BTreeMap::new();
    let mut is_listed = |label| *matches_by_label.entry(label).or_insert_with(|| filter.matches(label));

    let all_groups = coordinator.groups.iter().chain(soft.drained_groups.iter(coordinator));
    let groups = all_groups.filter_map(|(group_id, group)| {
        let label = soft.label(group_id, group);
        if !is_listed(label) {
            return None;
        }
        Some(message!(ListedGroup {
            group_id: group_id.as_str().into(),
            protocol_type: soft.protocol_type(group_id, group).into(),
            group_state: label.state_name().into(),
            group_type: label.group_type().name().into(),
        }))
    });
    let response = if let Ok(groups) = ResponseMeter::new(env.config.listing_bytes_max()).collect(groups) {
        message!(ListGroupsResponse { groups: groups })
    } else {
        message!(ListGroupsResponse { error_code: TooLarge::CODE.code() })
    };
    Decision::respond(context, response, coordinator.last_lsn)
}

/// A group matches if it has one of the `states` and one of the `types`. An empty set matches every group.
struct Filter {
    states: BTreeSet<String>,
    types: BTreeSet<String>,
}

impl Filter {
    fn of(request: &ListGroupsRequest) -> Self {
        // Kafka trims whitespace around a state, but not around a type.
        let states = request.states_filter.iter().map(|state| state.trim().to_lowercase());
        let types = request.types_filter.iter().map(|kind| kind.to_lowercase());
        Self { states: states.collect(), types: types.collect() }
    }

    fn matches(&self, label: GroupLabel) -> bool {
        let has_state = self.states.is_empty() || self.states.iter().any(|state| label.matches_state_filter(state));
        let has_type = self.types.is_empty() || self.types.contains(label.group_type().name());
        has_state && has_type
    }
}
