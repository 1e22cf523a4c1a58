//! Writes the groups' translated offsets and their configs.

use streamkeeper_base::types::printable::printable;
use streamkeeper_base::types::{CollectMap, ErrorCode};
use streamkeeper_client::admin::{
    Admin, AdminError, CommittedOffset, ConfigResourceType, DescribeGroupsOptions, GroupType, OffsetChange,
    TopicPartition, all,
};
use streamkeeper_tools::internal_topics::{Application, Ownership, is_named_internal};

use super::partition::Partitions;
use super::{Exported, start_over};
use crate::catalog::{Catalog, Group, Unsupported};
use crate::{BackupError, rejected};

/// Removes the Kafka Streams applications whose internal topics are not selected, because offsets are wrong without their
/// state. Returns a note on each. Fails if only a part of the state is selected.
pub(super) async fn leave_out_unselected(admin: &mut Admin, catalog: &mut Catalog) -> Result<Vec<String>, BackupError> {
    let all_topics = admin.list_topics().await?;
    let mut notes = Vec::new();
    for id in catalog.groups.keys().cloned().collect::<Vec<_>>() {
        let mut internal: Vec<_> = all_topics.keys().filter(|topic| is_named_internal(topic, &id)).collect();
        if !internal.is_empty() {
            let details =
                all(admin.describe_existing_groups(&[&id], &DescribeGroupsOptions::default()).await?)?.remove(&id);
            let application = Application::look_up(admin, &id, details.as_ref()).await?;
            internal.retain(|topic| application.ownership(topic) == Ownership::Internal);
        }
        let Some(missing) = internal.iter().find(|topic| !catalog.topics.contains_key(**topic)) else { continue };
        if internal.iter().any(|topic| catalog.topics.contains_key(*topic)) {
            return Err(rejected(&format!("application {id} also needs its topic {missing}; name it with --topic")));
        }
        notes.push(printable(&format!(
            "group {id}, whose offsets need its state; to copy it, name {missing} with --topic"
        )));
        catalog.groups.remove(&id);
        catalog.group_configs.remove(&id);
    }
    Ok(notes)
}

/// An offset keeps its metadata, where Kafka Streams stores its stream time. It loses its leader epoch.
fn translate(id: &str, group: &Group, partitions: &Partitions) -> OffsetChange {
    let translated = |(key, committed): (&TopicPartition, &CommittedOffset)| {
        let offset = partitions.get(key)?.translate(committed.offset);
        Some((key.clone(), CommittedOffset { offset, leader_epoch: None, metadata: committed.metadata.clone() }))
    };
    let set = group.offsets.iter().filter_map(translated).collect_map();
    let is_share_group = group.kind == Some(GroupType::Share);
    OffsetChange { group_id: id.to_owned(), is_share_group, set, ..OffsetChange::default() }
}

/// Fails if a group is in use on the target. Returns the changes that the target can take.
pub(super) async fn check(
    admin: &mut Admin,
    catalog: &Catalog,
    partitions: &Partitions,
) -> Result<Vec<OffsetChange>, BackupError> {
    let mut changes = Vec::new();
    for (id, group) in catalog.groups.iter().filter(|(_, group)| !group.offsets.is_empty()) {
        let change = translate(id, group, partitions);
        // Without the topics, which may not exist yet.
        OffsetChange { group_id: id.clone(), is_share_group: change.is_share_group, ..OffsetChange::default() }
            .check(admin)
            .await?;
        let current = match admin.group_offsets(id, change.is_share_group).await {
            Err(error) if change.is_share_group && is_unsupported(&error) => continue,
            current => current?,
        };
        for (key, CommittedOffset { offset, .. }) in &change.set {
            if current.get(key).is_some_and(|current| current.offset > *offset) {
                return Err(rejected(&format!(
                    "group {id} has read further in {key} than on the source; to move it back, delete the group on the target"
                )));
            }
            let Some(partition) = partitions.get(key) else { continue };
            let is_in_log = group.offsets.get(key).is_some_and(|it| it.offset >= partition.log.start);
            if is_in_log && *offset < partition.target_start {
                let reason =
                    format!("records of {key} that group {id} has not read were deleted, so check its retention");
                return Err(start_over(&key.topic, reason));
            }
        }
        changes.push(change);
    }
    Ok(changes)
}

pub(super) async fn copy(
    admin: &mut Admin,
    catalog: &Catalog,
    partitions: &Partitions,
    report: &mut Exported,
) -> Result<(), BackupError> {
    let changes = check(admin, catalog, partitions).await?;
    for change in &changes {
        change.apply(admin).await?;
    }
    report.groups = changes.len();
    for (id, group) in catalog.groups.iter().filter(|(_, group)| !group.offsets.is_empty()) {
        if !changes.iter().any(|change| change.group_id == *id) {
            report.omissions.push(printable(&format!("share group {id}, which the target does not support")));
        }
        let has_state = catalog.topics.keys().any(|topic| is_named_internal(topic, id));
        if has_state || group.kind == Some(GroupType::Streams) {
            report.actions.push(printable(&format!(
                "delete the local state of the Kafka Streams application {id} on every instance, because it has the \
                 source's offsets"
            )));
        }
    }

    let mut unsupported = Unsupported::default();
    for (id, configs) in &catalog.group_configs {
        for (key, value) in configs {
            match admin.alter_configs(ConfigResourceType::Group, id, &[(key.clone(), Some(value.clone()))]).await {
                Err(error) if is_unsupported(&error) => unsupported.add(key, value, format!("group {id}")),
                altered => altered?,
            }
        }
    }
    report.omissions.extend(unsupported.notes("which the target does not support"));
    Ok(())
}

fn is_unsupported(error: &AdminError) -> bool {
    use ErrorCode::{InvalidConfig, InvalidRequest, PolicyViolation, UnsupportedVersion};
    matches!(error, AdminError::UnsupportedVersion { .. })
        || matches!(error.code(), Some(InvalidConfig | InvalidRequest | PolicyViolation | UnsupportedVersion))
}
