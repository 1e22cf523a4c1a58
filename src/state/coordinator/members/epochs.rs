//! The special member epochs, and the check that fences a member with an invalid epoch.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::member_epoch::JOIN_EPOCH;

use crate::coordinator::GroupError;

/// The initial epoch of a new group and of its empty target assignment (KAFKA-20268).
pub(in crate::coordinator) const FIRST_EPOCH: i32 = 1;

/// The epochs that are stored with a member's current assignment.
#[derive(Clone, Copy)]
pub struct MemberEpochs {
    pub(in crate::coordinator) current: i32,
    pub(in crate::coordinator) previous: i32,
}

/// Why the member epoch of a request was accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AcceptedEpoch {
    /// It is the join epoch or the member's current epoch.
    Expected,
    /// It is the member's previous epoch, which means that the last response was lost.
    LostResponse,
}

/// Validates the member epoch of a request, and fences the member with `FENCED_MEMBER_EPOCH` if it is invalid.
///
/// The previous epoch is accepted only if `owns_only_assigned` confirms that the member owns nothing outside its
/// current assignment. `group_type` is only used in the error message.
pub(super) fn accept_or_fence(
    group_type: &str,
    epoch: i32,
    member: MemberEpochs,
    owns_only_assigned: impl FnOnce() -> bool,
) -> Result<AcceptedEpoch, GroupError> {
    let stored = member.current;
    if epoch == JOIN_EPOCH || epoch == stored {
        return Ok(AcceptedEpoch::Expected);
    }
    if epoch < stored && epoch == member.previous && owns_only_assigned() {
        return Ok(AcceptedEpoch::LostResponse);
    }

    let comparison = if epoch > stored { "greater" } else { "smaller" };
    Err(GroupError::new(
        ErrorCode::FencedMemberEpoch,
        format!(
            "The {group_type} group member has a {comparison} member epoch ({epoch}) than the one known by the group coordinator ({stored}). The member must abandon all its partitions and rejoin."
        ),
    ))
}

/// The `UNKNOWN_MEMBER_ID` error.
pub(in crate::coordinator) fn unknown_member(member_id: &str, group_id: &str) -> GroupError {
    GroupError::new(ErrorCode::UnknownMemberId, format!("Member {member_id} is not a member of group {group_id}."))
}
