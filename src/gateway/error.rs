//! Why a gateway cannot start or go on.

use std::fmt::Display;
use std::io;

use crate::client::AdminError;
use crate::config::Address;
use crate::types::ErrorCode;

#[derive(Debug, thiserror::Error)]
pub(crate) enum GatewayError {
    #[error("cannot {doing}: {error}{}", hint(.error))]
    Cluster { doing: String, error: AdminError },
    #[error("the cluster lacks {0}; a gateway needs what Apache Kafka has since 3.0")]
    Lacks(String),
    #[error("the cluster serves streams groups itself; connect the applications to it, without a gateway")]
    NotNeeded,
    #[error("topic {topic} is no journal that this gateway can use: {why}")]
    Journal { topic: String, why: String },
    #[error("cannot listen on {address} for {what}: {error}; see --listen and --broker-port")]
    Listen { address: Address, what: String, error: io::Error },
    #[error("there is no port {port} for broker {id}; give it one with --broker-port {id}=PORT")]
    NoPort { id: i32, port: i64 },
    #[error("an internal fault: {0}")]
    Internal(String),
}

impl GatewayError {
    /// Says what an error of the cluster has kept from being done.
    pub(super) fn cannot(doing: impl Into<String>) -> impl FnOnce(AdminError) -> Self {
        |error| Self::Cluster { doing: doing.into(), error }
    }

    pub(super) fn internal(error: impl Display) -> Self {
        Self::Internal(error.to_string())
    }

    /// Whether it needs no operator: the cluster was busy, or another gateway was quicker.
    pub(super) fn may_pass(&self) -> bool {
        let Self::Cluster { error, .. } = self else { return false };
        matches!(error, AdminError::TimedOut { .. }) || error.code().is_some_and(is_shut_out)
    }
}

/// Whether this says that a seat or the journal is not ours any more.
pub(super) fn is_shut_out(code: ErrorCode) -> bool {
    is_seat_lost(code)
        || matches!(
            code,
            ErrorCode::ProducerFenced
                | ErrorCode::InvalidProducerEpoch
                | ErrorCode::InvalidTxnState
                | ErrorCode::TransactionAbortable
                | ErrorCode::InvalidProducerIdMapping
        )
}

/// Whether this says that a seat is not ours any more.
pub(super) fn is_seat_lost(code: ErrorCode) -> bool {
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
        ) => "; docs/gateway.md lists the rights that the user of --upstream-config needs",
        Some(ErrorCode::InconsistentGroupProtocol) => "; others use that group, so choose another --name",
        Some(ErrorCode::InvalidSessionTimeout) => "; the cluster has to allow sessions of 7 and of 30 seconds",
        Some(code) if is_shut_out(code) => "; another gateway may have taken over",
        _ => "",
    }
}
