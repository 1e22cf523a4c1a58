//! Formats errors as Kafka's Java client does, because scripts match on its exception names and messages.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_client::admin::AdminError;

pub(super) const GROUP_ID_NOT_FOUND: &str = "org.apache.kafka.common.errors.GroupIdNotFoundException";
pub(super) const GROUP_NOT_EMPTY: &str = "org.apache.kafka.common.errors.GroupNotEmptyException";
pub(super) const TOPIC_AUTHORIZATION: &str = "org.apache.kafka.common.errors.TopicAuthorizationException";
pub(super) const ILLEGAL_ARGUMENT: &str = "java.lang.IllegalArgumentException";
pub(super) const ILLEGAL_STATE: &str = "java.lang.IllegalStateException";
pub(super) const PARSE: &str = "java.text.ParseException";

/// Returns the broker's error message, or the Java client's default message for the error code.
pub(super) fn message(error: &AdminError) -> String {
    match error {
        AdminError::Refused { message: Some(message), .. } if !message.is_empty() => message.clone(),
        AdminError::Refused { code, .. } => default_message(*code).map_or_else(|| error.to_string(), str::to_owned),
        _ => error.to_string(),
    }
}

pub(super) fn class(code: ErrorCode) -> String {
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
    use streamkeeper_client::admin::Subject;

    use super::*;
    use crate::error::Failure;
    use crate::style::Style;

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
            assert_eq!(Failure::from(&rejected(code, message)).text(Style::Kafka), expected);
        }
    }
}
