//! What can go wrong, in words that name what it went wrong with.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::TopicPartition;
use crate::client::ClientError;
use crate::types::ErrorCode;

/// Why something could not be done.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AdminError {
    /// A broker said no.
    #[error("{subject}: {}{}", .code.name(), said(.message.as_deref()))]
    Refused {
        /// What it was about.
        subject: Subject,
        /// The broker's error.
        code: ErrorCode,
        /// The broker's words, if it had any.
        message: Option<String>,
    },
    /// The broker does not know the API, or not in a version that can say this (Kafka's `UnsupportedVersionException`).
    #[error("{api}: the broker does not support it")]
    UnsupportedVersion {
        /// Kafka's name of the API.
        api: &'static str,
    },
    /// A broker cannot be reached, or the connection to it failed.
    #[error("broker {address}: {error}")]
    Connection {
        /// Its host and port.
        address: String,
        /// What happened.
        error: Arc<ClientError>,
    },
    /// It was tried again until the time was over.
    #[error("gave up after {after:?}: {last}")]
    TimedOut {
        /// [`super::AdminOptions::timeout`].
        after: Duration,
        /// What went wrong the last time.
        last: Box<AdminError>,
    },
    /// No address of a broker was given.
    #[error("no broker to ask: no address was given")]
    NoAddress,
    /// The answer says nothing about what was asked.
    #[error("{0}: the broker's answer does not mention it")]
    NotAnswered(Subject),
}

/// What an error is about.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Subject {
    /// The whole request.
    Request(&'static str),
    /// A group.
    Group(String),
    /// A topic.
    Topic(String),
    /// A partition.
    Partition(TopicPartition),
    /// What a group has committed for a partition.
    GroupPartition(String, TopicPartition),
    /// What a group has committed for a topic.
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

fn said(message: Option<&str>) -> String {
    message.filter(|message| !message.is_empty()).map(|message| format!(": {message}")).unwrap_or_default()
}

impl AdminError {
    /// The broker's error, if one said no; also of the last of several tries.
    #[must_use]
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Refused { code, .. } => Some(*code),
            Self::TimedOut { last, .. } => last.code(),
            _ => None,
        }
    }

    /// Whether there is no such group.
    #[must_use]
    pub fn is_group_not_found(&self) -> bool {
        self.code() == Some(ErrorCode::GroupIdNotFound)
    }

    /// Whether a broker has not answered in time.
    pub(super) fn is_silence(&self) -> bool {
        matches!(self, Self::Connection { error, .. } if matches!(**error, ClientError::TimedOut(_)))
    }

    /// Whether the same may work a moment later.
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

/// Codes that say "not now" or "not here".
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

/// `Ok` for code 0.
pub(super) fn check(code: i16, message: Option<&str>, subject: impl FnOnce() -> Subject) -> Result<(), AdminError> {
    if code == ErrorCode::None.code() {
        return Ok(());
    }
    let known = ErrorCode::from_code(code);
    let message = match (known, message) {
        (None, None) => Some(format!("error code {code}")),
        (_, message) => message.map(str::to_owned),
    };
    Err(AdminError::Refused { subject: subject(), code: known.unwrap_or(ErrorCode::UnknownServerError), message })
}
