//! The wording of errors in native commands: plain words and the next step.

use std::io;

use streamkeeper_base::types::ErrorCode;
use streamkeeper_client::ClientError;
use streamkeeper_client::admin::{AdminError, Subject};
use streamkeeper_platform::net::is_closed_by_peer;

use super::exceptions::message;

/// A topic, group or transactional id that the cluster does not show to this client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Missing {
    Topic(String),
    Group(String),
    TransactionalId(String),
}

impl Missing {
    pub(super) fn of(error: &AdminError) -> Option<Self> {
        let AdminError::Refused { subject, code, .. } = error else { return None };
        match (code, subject) {
            (ErrorCode::UnknownTopicOrPartition, Subject::Topic(name)) => Some(Self::Topic(name.clone())),
            (ErrorCode::GroupIdNotFound, Subject::Group(id)) => Some(Self::Group(id.clone())),
            _ => None,
        }
    }

    pub(super) fn text(&self) -> String {
        match self {
            Self::Topic(name) => format!("topic '{name}' was not found"),
            Self::Group(id) => format!("group '{id}' was not found"),
            Self::TransactionalId(id) => format!("transactional id '{id}' was not found"),
        }
    }
}

/// Describes an error of the admin client.
pub fn admin_error(error: &AdminError) -> String {
    match error {
        AdminError::Refused { subject, code, message: reason } => match code {
            ErrorCode::SecurityDisabled => {
                "the broker has no authorizer; to use ACLs, set authorizer.class.name and super.users. By default, \
                 other users then have no access until an ACL allows it"
                    .to_owned()
            }
            ErrorCode::UnknownTopicOrPartition if reason.is_none() => format!("{subject} does not exist"),
            ErrorCode::InvalidTopicException if reason.is_none() => {
                format!("{subject}: invalid topic name, or an internal topic")
            }
            ErrorCode::InvalidReplicationFactor => {
                format!("{subject}: the replication factor must be from 1 to the number of available brokers")
            }
            ErrorCode::NonEmptyGroup => format!("{subject} has members; stop them first"),
            ErrorCode::GroupSubscribedToTopic => format!("{subject}: a member reads the topic; stop it first"),
            ErrorCode::ClusterAuthorizationFailed if *subject == Subject::Request("InitProducerId") => {
                "not authorized to produce; check the user in --command-config and its ACLs".to_owned()
            }
            ErrorCode::InvalidConfig if message(error).contains("Not a number") => {
                format!(
                    "{}; check the range and the unit: *.ms configs take ms, s, m, h or d, and *.bytes configs KiB, MiB or GiB",
                    message(error)
                )
            }
            ErrorCode::TopicAuthorizationFailed
            | ErrorCode::GroupAuthorizationFailed
            | ErrorCode::TransactionalIdAuthorizationFailed
            | ErrorCode::ClusterAuthorizationFailed => {
                format!("{subject}: not authorized; check the user in --command-config and its ACLs")
            }
            _ if reason.is_some() && matches!(subject, Subject::Partition(_)) => {
                format!("{subject}: {}", message(error))
            }
            _ if reason.is_none() && matches!(subject, Subject::Group(_)) => format!("{subject}: {}", message(error)),
            _ => message(error),
        },
        AdminError::TimedOut { after, last } if is_closed_by_broker(last) => {
            format!("gave up after {after:?}: {last}; the broker closed the connection, and its log says why")
        }
        AdminError::TimedOut { after, last } if matches!(**last, AdminError::Connection { .. }) => {
            format!("gave up after {after:?}: {}", admin_error(last))
        }
        AdminError::TimedOut { .. } if error.code() == Some(ErrorCode::CoordinatorLoadInProgress) => {
            format!("{error}; the broker may be starting, or short of disk space or memory")
        }
        AdminError::Connection { error: cause, .. } if suggests_wrong_address(cause) => {
            format!("{error}; check that the broker is running and that this is its Kafka address")
        }
        _ if error.needs_security_protocol() => {
            format!("{error} in the file of --command-config")
        }
        _ => error.to_string(),
    }
}

fn is_closed_by_broker(error: &AdminError) -> bool {
    let AdminError::Connection { error: cause, .. } = error else { return false };
    matches!(&**cause, ClientError::Io(cause) if is_closed_by_peer(cause)) && !error.needs_security_protocol()
}

fn suggests_wrong_address(error: &ClientError) -> bool {
    match error {
        // A broker that requires TLS or SASL closes the connection, and that error has its own advice.
        ClientError::Io(error) => error.kind() != io::ErrorKind::UnexpectedEof,
        ClientError::TimedOut(_) | ClientError::Length(_) => true,
        _ => false,
    }
}

/// The error for a group whose offsets cannot be changed.
pub(super) fn active_group(group_id: &str) -> String {
    format!(
        "group '{group_id}' has members, so its offsets cannot be changed; stop them first (a killed member stays \
         until its session times out)"
    )
}
