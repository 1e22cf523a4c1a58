//! Keeps a command from separating the offsets of a Kafka Streams application from its state.

use std::collections::BTreeSet;

use streamkeeper_client::admin::{AdminError, GroupDetails, GroupState, TopicPartition};

use super::ToolError;
use super::command::Session;
use super::group_options::FORCE;
use super::internal_topics;
use super::scope::TopicArgument;
use super::style::Style;

impl Session {
    /// Checks that a group may get these offsets, where `None` deletes one. Its changelogs in `deleted` do not count.
    pub(super) async fn check_state_follows<'a>(
        &mut self,
        group: Option<&GroupDetails>,
        mut offsets: impl Iterator<Item = (&'a TopicPartition, Option<i64>)>,
        deleted: &[String],
    ) -> Result<(), ToolError> {
        let Some(group) = group else { return Ok(()) };
        let Some(changelog) = self.kept_changelog(group, deleted).await? else { return Ok(()) };
        let group_id = &group.group.group_id;
        let current = self.admin.group_offsets(group_id, false).await?;
        // The members of a running group move on, so its current offsets would rewind it too.
        let is_stopped = group.group.state == GroupState::Empty;
        if offsets.all(|(partition, offset)| is_stopped && current.get(partition).map(|it| it.offset) == offset) {
            return Ok(());
        }
        Err(ToolError::failed(format!(
            "group '{group_id}' keeps its state in {changelog}, which would count replayed records twice and miss skipped \
             ones; stop it and use `groups reset-application`, or pass --force"
        )))
    }

    /// Checks that a group's offsets may be copied to a group that lacks its state.
    pub(super) async fn check_has_no_state(&mut self, group: &GroupDetails) -> Result<(), ToolError> {
        let Some(changelog) = self.kept_changelog(group, &[]).await? else { return Ok(()) };
        Err(ToolError::failed(format!(
            "group '{}' keeps its state in {changelog}, which an application with the copied offsets would lack; let that \
             application read its input from the start, or pass --force",
            group.group.group_id
        )))
    }

    /// One of the group's changelogs that has records, unless the command is forced or is one of Kafka's scripts.
    async fn kept_changelog(&mut self, group: &GroupDetails, deleted: &[String]) -> Result<Option<String>, ToolError> {
        let is_checked = self.options.style == Style::Native && !self.options.has(FORCE);
        let subtopologies = group.topology.iter().filter(|_| is_checked).flat_map(|topology| &topology.subtopologies);
        let internal = internal_topics::of(Some(group));
        let names = subtopologies.flat_map(|it| &it.changelog_topics).map(|topic| &topic.name);
        let names: Vec<&str> =
            names.filter(|it| internal.contains(it) && !deleted.contains(it)).map(|it| &**it).collect();
        if names.is_empty() {
            return Ok(None);
        }
        let described = self.admin.describe_topics(&names).await?.into_iter();
        let existing = described.filter(|(_, topic)| !topic.as_ref().is_err_and(AdminError::is_unknown_topic));
        let topics: Vec<_> = existing.map(|(topic, _)| TopicArgument { topic, partitions: BTreeSet::new() }).collect();
        let partitions = self.partitions_of(&topics).await?;
        let logs = self.partition_offsets(&partitions, None).await?;
        Ok(logs.into_iter().find(|(_, log)| log.earliest < log.latest).map(|(partition, _)| partition.topic))
    }
}
