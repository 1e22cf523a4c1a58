//! The wording of errors in native commands: plain words, the nearest name and the next step.

use std::io::{self, IsTerminal};

use super::ToolError;
use super::command::Session;
use super::error::Failure;
use super::exceptions::message;
use super::output::eprint_now;
use super::spec::CommandSpec;
use super::style::Style;
use crate::client::ClientError;
use crate::client::admin::{AdminError, ListGroupsOptions, Subject};
use crate::config::did_you_mean;
use crate::types::ErrorCode;

/// A topic or group that the cluster does not show to this client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Missing {
    Topic(String),
    Group(String),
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

    pub(super) fn text(&self, suggestion: &str) -> String {
        let (kind, name) = match self {
            Self::Topic(name) => ("topic", name),
            Self::Group(id) => ("group", id),
        };
        format!("{kind} '{name}' was not found{suggestion}; `streamkeeper {kind}s list` shows those you may see")
    }
}

impl<T> Session<T> {
    /// Formats a failure. A native command looks up the name that is nearest to a missing one.
    pub(super) async fn explain(&mut self, failure: Failure) -> String {
        let style = self.options.style;
        let Some(missing) = failure.missing().filter(|_| style == Style::Native) else { return failure.text(style) };
        let text = missing.text(&self.suggestion(missing).await);
        failure.natively(text).text(style)
    }

    /// Returns those of the `--topic` values that do not exist. Other errors are left to the command.
    pub(super) async fn missing_topics(&mut self) -> Result<Vec<String>, ToolError> {
        let names: Vec<&str> = self.options.values("topic").iter().map(String::as_str).collect();
        let mut described = self.admin.describe_topics(&names).await?;
        described.retain(|_, result| result.as_ref().err().and_then(Missing::of).is_some());
        Ok(described.into_keys().collect())
    }

    /// Warns before a command creates or waits for a topic whose name may be mistyped. It warns only on a terminal,
    /// because scripts use similar names on purpose.
    pub(super) async fn warn_if_mistyped(&mut self) -> Result<(), ToolError> {
        if self.options.style == Style::Kafka || !io::stderr().is_terminal() {
            return Ok(());
        }
        for name in self.missing_topics().await? {
            let suggestion = self.suggestion(&Missing::Topic(name.clone())).await;
            if !suggestion.is_empty() {
                eprint_now(format_args!("WARN Topic '{name}' does not exist yet{suggestion}"));
            }
        }
        Ok(())
    }

    /// A failed lookup gives no suggestion, so that it cannot hide the original error.
    async fn suggestion(&mut self, missing: &Missing) -> String {
        match missing {
            Missing::Topic(name) => {
                let topics = self.admin.list_topics().await.unwrap_or_default();
                did_you_mean(name, topics.values().filter(|topic| !topic.is_internal).map(|topic| &*topic.name))
            }
            Missing::Group(id) => {
                let groups = self.admin.list_groups(&ListGroupsOptions::default()).await.unwrap_or_default();
                did_you_mean(id, groups.iter().map(|group| &*group.group_id))
            }
        }
    }
}

/// Describes an error of the admin client.
pub(super) fn admin_error(error: &AdminError) -> String {
    match error {
        AdminError::Refused { subject, code, message: reason } => match code {
            ErrorCode::SecurityDisabled => {
                "the broker has no authorizer; to use ACLs, set authorizer.class.name and super.users".to_owned()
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
                format!("{}; a duration takes ms, s, m, h or d, and a size KiB, MiB or GiB", message(error))
            }
            ErrorCode::TopicAuthorizationFailed
            | ErrorCode::GroupAuthorizationFailed
            | ErrorCode::ClusterAuthorizationFailed => {
                format!("{subject}: not authorized; check the user in --command-config and its ACLs")
            }
            _ if reason.is_some() && matches!(subject, Subject::Partition(_)) => {
                format!("{subject}: {}", message(error))
            }
            _ if reason.is_none() && matches!(subject, Subject::Group(_)) => format!("{subject}: {}", message(error)),
            _ => message(error),
        },
        AdminError::TimedOut { after, last } if matches!(**last, AdminError::Connection { .. }) => {
            format!("gave up after {after:?}: {}", admin_error(last))
        }
        AdminError::Connection { error: cause, .. } if suggests_wrong_address(cause) => {
            format!("{error}; check that the broker is running and that this is its Kafka address")
        }
        AdminError::Connection { .. } if error.to_string().contains("set security.protocol") => {
            format!("{error} in the file of --command-config")
        }
        _ => error.to_string(),
    }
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

pub(super) fn unknown_action(word: &str, actions: &[&str]) -> ToolError {
    let suggestion = did_you_mean(word, actions.iter().copied());
    ToolError::Usage(format!("'{word}' is not a valid action{suggestion}; use one of {}", actions.join(", ")))
}

/// Writes the options in a usage error as users type them. Kafka's messages have `"[topic]"` for `--topic`.
pub(super) fn with_dashes(spec: &CommandSpec, mut message: String) -> String {
    for name in spec.known_names() {
        for quote in ["\"", "'", ""] {
            message = message.replace(&format!("{quote}[{name}]{quote}"), &format!("--{name}"));
        }
    }
    message
}
