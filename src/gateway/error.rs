//! Errors that prevent a gateway from starting or staying active.

use std::fmt::Display;
use std::io;

use streamkeeper_base::config::Address;
use streamkeeper_base::types::ErrorCode;
use streamkeeper_client::AdminError;

#[derive(Debug, thiserror::Error)]
pub enum GatewayError {
    #[error("cannot {action}: {error}{}", hint(.error))]
    Cluster { action: String, error: AdminError },
    #[error("the upstream cluster does not support {0}; the gateway requires Apache Kafka 3.0 or later")]
    Unsupported(String),
    #[error("topic {topic} cannot be used as the gateway's journal: {reason}")]
    Journal { topic: String, reason: String },
    #[error("cannot listen on {address} for {purpose}: {error}; see --listen and --broker-port")]
    Listen { address: Address, purpose: String, error: io::Error },
    #[error("port {port} for broker {id} is out of range; set one with --broker-port {id}=PORT")]
    PortOutOfRange { id: i32, port: i64 },
    #[error("internal error: {0}")]
    Internal(String),
}

impl GatewayError {
    /// Returns a function that wraps an error from the upstream cluster with the action that failed.
    pub(super) fn cannot(action: impl Into<String>) -> impl FnOnce(AdminError) -> Self {
        |error| Self::Cluster { action: action.into(), error }
    }

    pub(super) fn internal(error: impl Display) -> Self {
        Self::Internal(error.to_string())
    }

    /// Whether a retry may succeed without operator action: the call timed out, or another gateway fenced this one.
    pub(super) fn is_retriable(&self) -> bool {
        let Self::Cluster { error, .. } = self else { return false };
        matches!(error, AdminError::TimedOut { .. }) || error.code().is_some_and(is_fenced)
    }
}

/// Whether `code` means that this gateway has been fenced, as a static member or as the journal's producer.
pub(super) fn is_fenced(code: ErrorCode) -> bool {
    is_membership_fenced(code)
        || matches!(
            code,
            ErrorCode::ProducerFenced
                | ErrorCode::InvalidProducerEpoch
                | ErrorCode::InvalidTxnState
                | ErrorCode::TransactionAbortable
                | ErrorCode::InvalidProducerIdMapping
        )
}

/// Whether `code` means that a static membership has been fenced or has expired.
pub(super) fn is_membership_fenced(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::FencedInstanceId
            | ErrorCode::UnknownMemberId
            | ErrorCode::IllegalGeneration
            | ErrorCode::RebalanceInProgress
            | ErrorCode::GroupIdNotFound
    )
}

fn hint(error: &AdminError) -> &'static str {
    match error.code() {
        Some(
            ErrorCode::TopicAuthorizationFailed
            | ErrorCode::GroupAuthorizationFailed
            | ErrorCode::TransactionalIdAuthorizationFailed,
        ) => "; docs/gateway.md lists the ACLs that the user of --upstream-config needs",
        Some(ErrorCode::InconsistentGroupProtocol) => "; other clients use that group, so choose another --name",
        Some(ErrorCode::InvalidSessionTimeout) => {
            "; the upstream cluster must allow session timeouts of 7 and 30 seconds"
        }
        Some(code) if is_fenced(code) => "; another gateway may have taken over",
        _ => "",
    }
}
