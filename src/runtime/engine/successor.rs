//! The engine of a successor, whose clients may remember producer ids and groups from before a test reset.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::apis::Membership;
use streamkeeper_state::CheckedResponse;

use super::Extension;
use crate::Reply;

/// Converts a successor's coordinator response to a reply. Clients treat `GROUP_ID_NOT_FOUND` as fatal but rejoin on
/// `UNKNOWN_MEMBER_ID`, so a heartbeat response gets the latter instead.
pub(super) fn successor_reply<X: Extension>(response: CheckedResponse) -> Reply<X> {
    let mut response = response.into_inner();
    let is_heartbeat = match response.api().membership() {
        Membership::EpochHeartbeat => true,
        Membership::Join | Membership::Other => false,
    };
    if is_heartbeat
        && let Some(error) = response.top_level_error_mut()
        && *error == ErrorCode::GroupIdNotFound.code()
    {
        *error = ErrorCode::UnknownMemberId.code();
    }
    Reply::Response(response)
}
