//! The errors of the tools.

use std::fmt;

use streamkeeper_client::admin::AdminError;

use super::advice::{self, Missing};
use super::exceptions;
use super::style::Style;

/// The reason a command failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum ToolError {
    /// The command line is invalid.
    #[error("{0}")]
    Usage(String),
    /// The command failed while running.
    #[error("{0}")]
    Failed(Failure),
}

impl ToolError {
    /// Creates a failure without a Java exception.
    pub(super) fn failed(message: impl Into<String>) -> Self {
        Self::Failed(Failure::new(message))
    }

    /// Puts `context` before the message.
    pub(super) fn in_context(self, context: &str) -> Self {
        match self {
            Self::Usage(message) => Self::Usage(format!("{context}: {message}")),
            Self::Failed(failure) => {
                Self::Failed(Failure { prefix: format!("{context}: {}", failure.prefix), ..failure })
            }
        }
    }
}

pub(super) fn usage_error(text: &str) -> ToolError {
    ToolError::Usage(text.to_owned())
}

impl From<Failure> for ToolError {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

/// The message of a failure, and the Java exception that Kafka's tool reports for it. `Display` omits the exception.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Failure {
    /// The text before the exception's class.
    prefix: String,
    class: Option<String>,
    message: String,
    native: Option<Native>,
}

/// What a native command says in place of Kafka's message.
#[derive(Debug, PartialEq, Eq)]
enum Native {
    Text(String),
    Missing(Missing),
}

impl Failure {
    pub(super) fn new(message: impl Into<String>) -> Self {
        Self { prefix: String::new(), class: None, message: message.into(), native: None }
    }

    /// Creates a failure with the fully qualified name of a Java exception.
    pub(super) fn exception(class: impl Into<String>, message: impl Into<String>) -> Self {
        Self { class: Some(class.into()), ..Self::new(message) }
    }

    /// Sets the message of native commands.
    pub(super) fn natively(self, message: impl Into<String>) -> Self {
        Self { native: Some(Native::Text(message.into())), ..self }
    }

    /// Makes native commands report a missing topic, group or transactional id.
    pub(super) fn lacking(self, missing: Missing) -> Self {
        Self { native: Some(Native::Missing(missing)), ..self }
    }

    /// Makes native commands report an error of the admin client.
    pub(super) fn caused_by(self, error: &AdminError) -> Self {
        match Missing::of(error) {
            Some(missing) => self.lacking(missing),
            None => self.natively(advice::admin_error(error)),
        }
    }

    /// What the command's own cluster lacks. A failure with a context may come from another cluster.
    pub(super) fn missing(&self) -> Option<&Missing> {
        match &self.native {
            Some(Native::Missing(missing)) if self.prefix.is_empty() => Some(missing),
            _ => None,
        }
    }

    /// Formats the failure. Only Kafka's tools name the exception, which means nothing to users of native commands.
    pub(super) fn text(&self, style: Style) -> String {
        let Self { prefix, class, message, native } = self;
        match (style, class, native) {
            (Style::Kafka, Some(class), _) => format!("{prefix}{class}: {message}"),
            (Style::Native, _, Some(Native::Text(text))) => format!("{prefix}{text}"),
            (Style::Native, _, Some(Native::Missing(missing))) => format!("{prefix}{}", missing.text()),
            _ => self.to_string(),
        }
    }
}

impl From<&AdminError> for Failure {
    fn from(error: &AdminError) -> Self {
        let class = match error {
            AdminError::Refused { code, .. } => exceptions::class(*code),
            AdminError::TimedOut { .. } => "TimeoutException".to_owned(),
            AdminError::UnsupportedVersion { .. } => "UnsupportedVersionException".to_owned(),
            _ => return without_class(error),
        };
        Self::exception(format!("org.apache.kafka.common.errors.{class}"), exceptions::message(error)).caused_by(error)
    }
}

/// The failure for a place where Kafka's tool prints only the exception's message.
pub(super) fn without_class(error: &AdminError) -> Failure {
    Failure::new(exceptions::message(error)).caused_by(error)
}

impl From<AdminError> for ToolError {
    fn from(error: AdminError) -> Self {
        Self::Failed(Failure::from(&error))
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.prefix, self.message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_kafka_tools_name_the_exception() {
        let error = ToolError::from(Failure::exception("java.io.IOException", "no route")).in_context("target");
        let ToolError::Failed(failure) = error else { panic!("{error:?}") };
        assert_eq!(failure.text(Style::Kafka), "target: java.io.IOException: no route");
        assert_eq!(failure.text(Style::Native), "target: no route");
    }
}
