//! Admin client errors, and which of them are retriable.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use streamkeeper_base::types::ErrorCode;

use super::types::TopicPartition;
use crate::ClientError;

/// The reason in [`ClientError::Tls`] when only the broker uses TLS.
pub(super) const NEEDS_TLS: &str = "the broker requires TLS; set security.protocol to SSL or SASL_SSL";

#[derive(Debug, thiserror::Error)]
#[error("closed on the first request; if the broker requires authentication, set security.protocol")]
pub(super) struct MayNeedSasl;

/// An error returned by the admin client.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AdminError {
    /// A broker returned an error code.
    #[error("{subject}: {}{}", .code.name(), message_suffix(.message.as_deref()))]
    Refused {
        /// The request or resource that the error applies to.
        subject: Subject,
        /// The error code.
        code: ErrorCode,
        /// The broker's error message, if any.
        message: Option<String>,
    },
    /// The broker does not support the API, or the version that the request needs. Kafka's counterpart is
    /// `UnsupportedVersionException`.
    #[error("{api}: the broker does not support it")]
    UnsupportedVersion {
        /// The name of the API.
        api: &'static str,
    },
    /// A broker is unreachable, or the connection to it failed.
    #[error("broker {address}: {error}")]
    Connection {
        /// The broker's host and port.
        address: String,
        /// The underlying error.
        error: Arc<ClientError>,
    },
    /// The call was retried until it timed out.
    #[error("gave up after {after:?}: {last}")]
    TimedOut {
        /// The timeout that elapsed, which is [`super::AdminOptions::timeout`].
        after: Duration,
        /// The error of the last attempt.
        last: Box<AdminError>,
    },
    /// No bootstrap address was given.
    #[error("no bootstrap address was given")]
    NoAddress,
    /// The response has no entry for a requested item.
    #[error("{0}: missing from the broker's response")]
    NotAnswered(Subject),
}

/// The request or resource that an error applies to.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Subject {
    /// A whole request, identified by its API name.
    Request(&'static str),
    /// A group.
    Group(String),
    /// A topic.
    Topic(String),
    /// A partition.
    Partition(TopicPartition),
    /// A group's offset for a partition.
    GroupPartition(String, TopicPartition),
    /// A group's offsets for a topic.
    GroupTopic(String, String),
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Request(api) => write!(f, "{api}"),
            Self::Group(group) => write!(f, "group '{group}'"),
            Self::Topic(topic) => write!(f, "topic '{topic}'"),
            Self::Partition(partition) => write!(f, "partition {partition}"),
            Self::GroupPartition(group, partition) => write!(f, "group '{group}', partition {partition}"),
            Self::GroupTopic(group, topic) => write!(f, "group '{group}', topic '{topic}'"),
        }
    }
}

fn message_suffix(message: Option<&str>) -> String {
    match message {
        None | Some("") => String::new(),
        Some(message) => format!(": {message}"),
    }
}

impl AdminError {
    /// Returns the broker's error code, if any. After a timeout, returns the code of the last attempt.
    #[must_use]
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Refused { code, .. } => Some(*code),
            Self::TimedOut { last, .. } => last.code(),
            _ => None,
        }
    }

    /// Whether the group no longer accepts this member with its epoch.
    #[doc(hidden)]
    #[must_use]
    pub fn is_fenced(&self) -> bool {
        use ErrorCode::{FencedMemberEpoch, StaleMemberEpoch, UnknownMemberId};
        matches!(self.code(), Some(UnknownMemberId | FencedMemberEpoch | StaleMemberEpoch))
    }

    /// Returns `true` if the error code is `GROUP_ID_NOT_FOUND`.
    #[must_use]
    pub fn is_group_not_found(&self) -> bool {
        self.code() == Some(ErrorCode::GroupIdNotFound)
    }

    #[doc(hidden)]
    pub fn is_unknown_topic(&self) -> bool {
        self.code() == Some(ErrorCode::UnknownTopicOrPartition)
    }

    /// Whether the broker seems to require TLS or SASL, which the client does not use.
    #[doc(hidden)]
    pub fn needs_security_protocol(&self) -> bool {
        let Self::Connection { error, .. } = self else { return false };
        match &**error {
            ClientError::Io(error) => matches!(error.get_ref(), Some(cause) if cause.is::<MayNeedSasl>()),
            ClientError::Tls(reason) => reason == NEEDS_TLS,
            _ => false,
        }
    }

    /// Whether a single request timed out.
    pub(super) fn is_request_timeout(&self) -> bool {
        matches!(self, Self::Connection { error, .. } if matches!(**error, ClientError::TimedOut(_)))
    }

    pub(super) fn is_retriable(&self) -> bool {
        match self {
            Self::Refused { code, .. } => is_retriable(*code),
            Self::Connection { error, .. } => !matches!(
                **error,
                ClientError::Wire(_) | ClientError::Length(_) | ClientError::Tls(_) | ClientError::Login(_)
            ),
            _ => false,
        }
    }
}

/// Whether the code indicates a transient condition or stale metadata.
const fn is_retriable(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::LeaderNotAvailable
            | ErrorCode::NotLeaderOrFollower
            | ErrorCode::RequestTimedOut
            | ErrorCode::BrokerNotAvailable
            | ErrorCode::ReplicaNotAvailable
            | ErrorCode::NetworkException
            | ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::NotCoordinator
            | ErrorCode::NotController
            | ErrorCode::NotEnoughReplicas
            | ErrorCode::NotEnoughReplicasAfterAppend
            | ErrorCode::ConcurrentTransactions
            | ErrorCode::KafkaStorageError
            | ErrorCode::ListenerNotFound
            | ErrorCode::FencedLeaderEpoch
            | ErrorCode::UnknownLeaderEpoch
            | ErrorCode::OffsetNotAvailable
            | ErrorCode::RebootstrapRequired
    )
}

/// Converts an error code and message from a response into a `Result`.
pub(super) fn check(code: i16, message: Option<&str>, subject: impl FnOnce() -> Subject) -> Result<(), AdminError> {
    if code == ErrorCode::None.code() { Ok(()) } else { Err(rejection(code, message, subject())) }
}

fn rejection(code: i16, message: Option<&str>, subject: Subject) -> AdminError {
    let known_code = ErrorCode::from_code(code);
    let message = match (known_code, message) {
        (None, None) => Some(format!("error code {code}")),
        (_, message) => message.map(str::to_owned),
    };
    AdminError::Refused { subject, code: known_code.unwrap_or(ErrorCode::UnknownServerError), message }
}
