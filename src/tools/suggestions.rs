//! Suggests the nearest name for a mistyped topic, group or transactional id.

use streamkeeper_base::config::did_you_mean;
use streamkeeper_client::admin::ListGroupsOptions;

use super::advice::Missing;
use super::command::Session;
use super::common_options::TOPIC;
use super::error::{Failure, ToolError};
use super::output::eprint_now;
use super::style::Style;

impl<T> Session<T> {
    /// Formats a failure. A native command looks up the name that is nearest to a missing one.
    pub(super) async fn explain(&mut self, failure: Failure) -> String {
        let style = self.options.style;
        let Some(missing) = failure.missing().filter(|_| style == Style::Native) else { return failure.text(style) };
        let suggestion = self.suggestion(missing).await;
        let list = self.options.suggested_command(match missing {
            Missing::Topic(_) => "topics list",
            Missing::Group(_) => "groups list",
            Missing::TransactionalId(_) => "transactions list --all",
        });
        format!("{}{suggestion}; {list} shows those you may see", missing.text())
    }

    /// Returns those of the `--topic` values that do not exist. Other errors are left to the command.
    pub(super) async fn missing_topics(&mut self) -> Result<Vec<String>, ToolError> {
        let names: Vec<&str> = self.options.values(TOPIC).iter().map(String::as_str).collect();
        let mut described = self.admin.describe_topics(&names).await?;
        described.retain(|_, result| result.as_ref().err().and_then(Missing::of).is_some());
        Ok(described.into_keys().collect())
    }

    /// Warns before a command creates or waits for a topic whose name may be mistyped. It warns only on a terminal,
    /// because scripts use similar names on purpose.
    pub(super) async fn warn_if_mistyped(&mut self) -> Result<(), ToolError> {
        if !self.options.style.shows_tips() {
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
            Missing::TransactionalId(id) => {
                let transactions = self.admin.list_transactions(false).await.unwrap_or_default();
                did_you_mean(id, transactions.iter().map(|transaction| &*transaction.transactional_id))
            }
        }
    }
}
