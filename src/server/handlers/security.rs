//! Delegation tokens: none are given out.

use crate::protocol::message;
use crate::protocol::messages::DescribeDelegationTokenResponse;
use crate::types::ErrorCode;

pub(in crate::server) fn describe_delegation_tokens() -> DescribeDelegationTokenResponse {
    message!(DescribeDelegationTokenResponse { error_code: ErrorCode::DelegationTokenRequestNotAllowed.code() })
}
