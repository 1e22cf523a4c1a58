//! Handles `DeleteGroups`. A single record deletes an empty group of any type together with its offsets.

use std::collections::BTreeSet;

use streamkeeper_base::types::{ErrorCode, GroupId};
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::delete_groups_response::DeletableGroupResult;
use streamkeeper_protocol::messages::{DeleteGroupsRequest, DeleteGroupsResponse};

use super::{Coordinator, Group, Record, Soft};
use crate::{Decision, RequestContext};

/// Deletes each group independently of the others. A group that is listed twice gets one result.
pub(super) fn decide(
    coordinator: &Coordinator,
    soft: &Soft,
    context: &RequestContext<DeleteGroupsRequest>,
) -> Decision<Coordinator> {
    let mut seen = BTreeSet::new();
    let mut results = Vec::new();
    let mut deleted = Vec::new();
    for name in &context.request.groups_names {
        let is_first_mention = seen.insert(&**name);
        if !is_first_mention {
            continue;
        }
        let code = validate_deletion(soft, name, coordinator.find(soft, name));
        if code.is_none() {
            deleted.push(GroupId::from(&**name));
        }
        results.push(message!(DeletableGroupResult { group_id: name.clone(), error_code: code.code() }));
    }
    let response = message!(DeleteGroupsResponse { results: results });
    Decision {
        records: deleted.into_iter().map(|group| Record::GroupDeleted { group }).collect(),
        ..Decision::respond(context, response, coordinator.last_lsn)
    }
}

fn validate_deletion(soft: &Soft, group_id: &str, group: Option<&Group>) -> ErrorCode {
    match group {
        None => ErrorCode::GroupIdNotFound,
        Some(group) if !soft.is_group_empty(group_id, group) => ErrorCode::NonEmptyGroup,
        Some(_) => ErrorCode::None,
    }
}
