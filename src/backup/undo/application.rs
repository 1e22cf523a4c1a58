//! Finds the state of a Kafka Streams application, which is valid only together with its group's offsets.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::config::RESTORE_UNFINISHED;
use streamkeeper_base::types::printable::shell_quoted;
use streamkeeper_client::admin::{Admin, ConfigResourceType, DescribeGroupsOptions, TopicDescription};
use streamkeeper_tools::internal_topics::{self, Ownership, are_similar, is_named_internal};

use super::{Backup, logs_of};
use crate::BackupError;
use crate::contents::StoredTopic;

/// How the offset metadata of Kafka Streams begins: in Base64, a version of 1 or 2, and a timestamp or -1.
const STREAMS_METADATA_PREFIXES: [&str; 4] = ["AQAA", "Af//", "AgAA", "Av//"];

/// The topics of the running broker, by name.
pub(super) type LiveTopics = BTreeMap<String, TopicDescription>;

pub(super) struct Application<'a> {
    pub(super) id: &'a str,
    /// The internal topics in the backup.
    pub(super) stored: Vec<&'a StoredTopic>,
    /// The internal topics on the broker.
    pub(super) live: BTreeSet<String>,
    /// The topics that the application is known to write to.
    pub(super) outputs: BTreeSet<String>,
    /// Whether the broker still has the internal topics exactly as the backup has them.
    pub(super) is_unchanged: bool,
    /// Whether more than the names of topics shows that the group is that of a Kafka Streams application.
    pub(super) is_certain: bool,
}

impl<'a> Application<'a> {
    /// Returns `None` if the group has no internal topics, neither in the backup nor on the broker.
    pub(super) async fn find(
        admin: &mut Admin,
        backup: &'a Backup,
        topics: &LiveTopics,
        id: &'a str,
    ) -> Result<Option<Self>, BackupError> {
        let contents = &backup.contents;
        let group = contents.groups.get(id);
        let mut names = contents.topics.keys().map(|name| &**name).chain(topics.keys().map(String::as_str));
        if group.is_some_and(|group| group.is_share_group) || !names.any(|name| is_named_internal(name, id)) {
            return Ok(None);
        }

        let described = admin.describe_existing_groups(&[id], &DescribeGroupsOptions::default()).await?.remove(id);
        let details = described.transpose()?;
        let mut known = internal_topics::Application::look_up(admin, id, details.as_ref()).await?;
        add_backup(&mut known, backup, id);
        let is_internal = |name: &String| is_named_internal(name, id) && known.ownership(name) == Ownership::Internal;
        let stored: Vec<_> = contents.topics.values().filter(|topic| is_internal(&topic.name.to_string())).collect();
        let live: BTreeSet<_> = topics.keys().filter(|name| is_internal(name)).cloned().collect();
        if stored.is_empty() && live.is_empty() {
            return Ok(None);
        }

        let mut is_unchanged = stored.len() == live.len();
        for topic in &stored {
            is_unchanged = is_unchanged && is_original(admin, topic, topics.get(&*topic.name)).await?;
        }
        let is_of_streams = |metadata: &str| STREAMS_METADATA_PREFIXES.iter().any(|it| metadata.starts_with(it));
        let is_certain = !known.declared.is_empty()
            || group.is_some_and(|group| group.offsets.values().any(|(_, metadata)| is_of_streams(metadata)));
        Ok(Some(Self { id, stored, live, outputs: known.outputs, is_unchanged, is_certain }))
    }

    /// The problem of a restore that rewinds only `part` of the application.
    pub(super) fn partial_restore(&self, part: &str) -> String {
        format!(
            "{part} belongs to the Kafka Streams application {}, whose results become wrong if only a part of it is \
             restored. To roll the whole application back, with its deleted topics, pass --group {} and no --topic",
            self.id,
            shell_quoted(self.id)
        )
    }
}

/// Adds what the backup knows about the topics of the application `id`. The broker may no longer have its group.
fn add_backup(known: &mut internal_topics::Application, backup: &Backup, id: &str) {
    let contents = &backup.contents;
    let declared_by = |id: &str| -> Vec<String> {
        contents.topologies.get(id).into_iter().flat_map(|it| it.internal.difference(&it.inputs)).cloned().collect()
    };
    known.declared.extend(declared_by(id));
    if let Some(topology) = contents.topologies.get(id) {
        known.inputs.extend(topology.inputs.iter().cloned());
        known.outputs.extend(topology.outputs.iter().cloned());
    }
    // Kafka Streams commits no offsets in its own changelogs.
    let committed = contents.groups.get(id).into_iter().flat_map(|group| group.partition_counts.keys());
    known.inputs.extend(committed.filter(|name| name.ends_with("-changelog")).map(ToString::to_string));
    let similar = contents.groups.keys().chain(contents.topologies.keys()).filter(|other| are_similar(id, other));
    known.similar.extend(similar.map(|other| (other.to_string(), declared_by(other))));
}

/// Whether the broker has the backup's topic itself, with the same range of offsets.
pub(super) async fn is_original(
    admin: &mut Admin,
    topic: &StoredTopic,
    live: Option<&TopicDescription>,
) -> Result<bool, BackupError> {
    if live.is_none_or(|live| live.topic_id != topic.id) {
        return Ok(false);
    }
    Ok(logs_of(admin, live).await?.iter().all(|(index, log)| {
        *log == topic.partitions.get(index).map_or(0..0, |stored| stored.offsets.start.0..stored.offsets.end.0)
    }))
}

/// Whether an earlier restore keeps members out of the group. A client that may not read that cannot undo it either.
pub(super) async fn is_blocked(admin: &mut Admin, id: &str) -> Result<bool, BackupError> {
    let described = admin.describe_configs(ConfigResourceType::Group, &[id.to_owned()]).await?;
    Ok(described.into_values().flatten().flatten().any(|entry| &*entry.name == RESTORE_UNFINISHED.name))
}

/// Keeps members out of the group during the restore of the backup with this number. `None` admits them again.
pub(super) async fn block(admin: &mut Admin, id: &str, number: Option<u64>) -> Result<(), BackupError> {
    let change = (RESTORE_UNFINISHED.name.to_owned(), number.map(|number| number.to_string()));
    Ok(admin.alter_configs(ConfigResourceType::Group, id, &[change]).await?)
}
