//! Formats errors as Kafka's Java client does, because scripts match on its exception names and messages.

use regex::Regex;

use crate::client::admin::AdminError;
use crate::types::ErrorCode;

/// Formats an error as Kafka's tools print it: the exception class, then the message.
pub(super) fn exception(error: &AdminError) -> String {
    match error {
        AdminError::Refused { code, .. } => {
            format!("org.apache.kafka.common.errors.{}: {}", class(*code), message(error))
        }
        AdminError::TimedOut { .. } => format!("org.apache.kafka.common.errors.TimeoutException: {error}"),
        AdminError::UnsupportedVersion { .. } => {
            format!("org.apache.kafka.common.errors.UnsupportedVersionException: {error}")
        }
        _ => error.to_string(),
    }
}

/// Returns the broker's error message, or the Java client's default message for the error code.
pub(super) fn message(error: &AdminError) -> String {
    match error {
        AdminError::Refused { message: Some(message), .. } if !message.is_empty() => message.clone(),
        AdminError::Refused { code, .. } => default_message(*code).map_or_else(|| error.to_string(), str::to_owned),
        _ => error.to_string(),
    }
}

/// Removes the names of Java exceptions, which mean nothing to users of `streamkeeper` commands.
pub(super) fn without_java_classes(text: &str) -> String {
    if !text.contains("Exception: ") {
        return text.to_owned();
    }
    let class = Regex::new(r"(?:org\.apache\.kafka\.common\.errors|java\.[a-z]+)\.[A-Za-z]+Exception: ");
    class.expect("the pattern is valid").replace_all(text, "").into_owned()
}

fn class(code: ErrorCode) -> String {
    match code {
        ErrorCode::NonEmptyGroup => "GroupNotEmptyException".to_owned(),
        ErrorCode::GroupAuthorizationFailed => "GroupAuthorizationException".to_owned(),
        ErrorCode::TopicAuthorizationFailed => "TopicAuthorizationException".to_owned(),
        ErrorCode::ClusterAuthorizationFailed => "ClusterAuthorizationException".to_owned(),
        ErrorCode::RequestTimedOut => "TimeoutException".to_owned(),
        ErrorCode::InvalidTopicException => "InvalidTopicException".to_owned(),
        ErrorCode::InvalidConfig => "InvalidConfigurationException".to_owned(),
        other => format!("{other:?}Exception"),
    }
}

const fn default_message(code: ErrorCode) -> Option<&'static str> {
    match code {
        ErrorCode::UnknownTopicOrPartition => Some("This server does not host this topic-partition."),
        ErrorCode::OffsetOutOfRange => {
            Some("The requested offset is not within the range of offsets maintained by the server.")
        }
        ErrorCode::PolicyViolation => Some("Request parameters do not satisfy the configured policy."),
        ErrorCode::InvalidTopicException => Some("The request attempted to perform an operation on an invalid topic."),
        ErrorCode::GroupIdNotFound => Some("The group id does not exist."),
        ErrorCode::NonEmptyGroup => Some("The group is not empty."),
        ErrorCode::GroupSubscribedToTopic => {
            Some("Deleting offsets of a topic is forbidden while the consumer group is actively subscribed to it.")
        }
        ErrorCode::UnknownMemberId => Some("The coordinator is not aware of this member."),
        ErrorCode::TopicAuthorizationFailed => Some("Topic authorization failed."),
        ErrorCode::ClusterAuthorizationFailed => Some("Cluster authorization failed."),
        ErrorCode::GroupAuthorizationFailed => Some("Not authorized to access group: Group authorization failed."),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::admin::Subject;

    #[test]
    fn error_is_formatted_as_a_java_exception() {
        let rejected = |code, message: Option<&str>| AdminError::Refused {
            subject: Subject::Group("g".to_owned()),
            code,
            message: message.map(str::to_owned),
        };
        for (code, message, suffix) in [
            (ErrorCode::GroupIdNotFound, Some("Group g not found."), "GroupIdNotFoundException: Group g not found."),
            (ErrorCode::NonEmptyGroup, None, "GroupNotEmptyException: The group is not empty."),
            (
                ErrorCode::UnknownTopicOrPartition,
                None,
                "UnknownTopicOrPartitionException: This server does not host this topic-partition.",
            ),
        ] {
            let expected = format!("org.apache.kafka.common.errors.{suffix}");
            assert_eq!(exception(&rejected(code, message)), expected);
        }
    }
}
