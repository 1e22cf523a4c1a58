//! Static membership (KIP-345). Each instance id is owned by one member at a time, and other members that use it are
//! fenced.

use std::collections::BTreeMap;

use streamkeeper_base::types::{ErrorCode, InstanceId, MemberId};

use crate::coordinator::GroupError;

/// The member that owns each instance id.
pub(in crate::coordinator) type StaticMembers = BTreeMap<InstanceId, MemberId>;

/// Returns the owner of the instance id if a joining member replaces it, because it has left temporarily or is
/// disconnected. Fails with `UNRELEASED_INSTANCE_ID` if another member still uses the instance id.
///
/// The owner itself joins again after it was fenced, or if the response to its join was lost.
pub(super) fn member_to_replace<'a>(
    instances: &'a StaticMembers,
    instance_id: &str,
    member_id: &str,
    is_gone: impl FnOnce(&MemberId) -> bool,
) -> Result<Option<&'a MemberId>, GroupError> {
    let Some(owner) = instances.get(instance_id) else { return Ok(None) };
    if is_gone(owner) {
        return Ok(Some(owner));
    }
    if **owner == *member_id {
        return Ok(None);
    }
    let text = format!(
        "Static member {member_id} with instance id {instance_id} cannot join the group because the instance id is owned by {owner} member."
    );
    Err(GroupError::new(ErrorCode::UnreleasedInstanceId, text))
}

/// Checks that the member owns the instance id it sent, and fences it with `FENCED_INSTANCE_ID` if another member does.
pub(in crate::coordinator) fn check_not_fenced<'a>(
    instances: &'a StaticMembers,
    instance_id: &str,
    member_id: &str,
) -> Result<&'a MemberId, GroupError> {
    let Some(owner) = instances.get(instance_id) else {
        return Err(GroupError::new(ErrorCode::UnknownMemberId, format!("Instance id {instance_id} is unknown.")));
    };
    if **owner == *member_id {
        return Ok(owner);
    }
    let text = format!("Static member {member_id} with instance id {instance_id} was fenced by member {owner}.");
    Err(GroupError::new(ErrorCode::FencedInstanceId, text))
}
