//! Reads the requests of the classic protocol, whose sender may be in a classic group or in a consumer group.

use streamkeeper_protocol::messages::{JoinGroupRequest, SyncGroupRequest};

use crate::RequestContext;

/// The protocol type that consumers use.
pub(in crate::coordinator) const CONSUMER: &str = "consumer";

/// The first `JoinGroup` version in which a new dynamic member gets `MEMBER_ID_REQUIRED` and must join again with the
/// returned member id (KIP-394). A client that loses the first response therefore leaves no orphaned member in the
/// group.
pub(in crate::coordinator) const MEMBER_ID_REQUIRED_SINCE: i16 = 4;
/// The first `JoinGroup` version with a rebalance timeout.
const REBALANCE_TIMEOUT_SINCE: i16 = 1;

/// The member's rebalance timeout. A version without one uses the session timeout instead.
pub(in crate::coordinator) fn rebalance_timeout_ms(context: &RequestContext<JoinGroupRequest>) -> i32 {
    let has_rebalance_timeout = context.version >= REBALANCE_TIMEOUT_SINCE;
    if has_rebalance_timeout { context.request.rebalance_timeout_ms } else { context.request.session_timeout_ms }
}

/// The member's protocols in order of preference, each as a name and opaque metadata.
pub(in crate::coordinator) fn protocols(request: &JoinGroupRequest) -> Vec<(String, Vec<u8>)> {
    request.protocols.iter().map(|protocol| (protocol.name.to_string(), protocol.metadata.to_vec())).collect()
}

/// Whether the request has the expected protocol type and name. A field that the request omits always matches.
pub(in crate::coordinator) fn has_protocol(
    request: &SyncGroupRequest,
    protocol_type: &str,
    protocol_name: Option<&str>,
) -> bool {
    let has_type = request.protocol_type.as_deref().is_none_or(|sent| sent == protocol_type);
    let has_name = request.protocol_name.as_deref().is_none_or(|sent| Some(sent) == protocol_name);
    has_type && has_name
}
