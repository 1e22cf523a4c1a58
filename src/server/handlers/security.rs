//! Delegation tokens: none are given out.

use crate::protocol::message;
use crate::protocol::messages::DescribeDelegationTokenResponse;
use crate::types::{ErrorCode, Principal};

pub(in crate::server) fn describe_delegation_tokens(principal: &Principal) -> DescribeDelegationTokenResponse {
    let error = if *principal == Principal::default() {
        ErrorCode::DelegationTokenRequestNotAllowed
    } else {
        ErrorCode::DelegationTokenAuthDisabled
    };
    message!(DescribeDelegationTokenResponse { error_code: error.code() })
}
