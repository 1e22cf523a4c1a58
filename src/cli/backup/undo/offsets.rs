//! Commits the offsets that groups had in a backup.

use std::collections::{BTreeMap, BTreeSet};

use super::survey::Survey;
use super::{Backup, describe_topic};
use crate::backup::{BackupError, Progress};
use crate::cli::backup::progress::ProgressBar;
use crate::cli::backup::{print_text, rejected};
use crate::client::admin::{Admin, AdminError, CommittedOffset, Isolation, TopicPartition, all};
use crate::client::records::earliest_and_latest_offsets;
use crate::runtime::StoredGroup;
use crate::types::ErrorCode;
use crate::types::printable::printable;

type Offsets = BTreeMap<TopicPartition, CommittedOffset>;

/// Sets a group's offsets to those in the backup.
pub(super) async fn restore_group(admin: &mut Admin, backup: &Backup, group_id: &str) -> Result<(), BackupError> {
    let group = backup.contents.groups.get(group_id).expect("`Backup::open` has checked that the group exists");
    let names: BTreeSet<_> = group.offsets.keys().map(|(topic, _)| topic).collect();
    let mut offsets = Offsets::new();
    for topic in names.into_iter().filter_map(|name| backup.contents.topics.get(name)) {
        let name = &*topic.name;
        let skip =
            |reason: &str| ProgressBar::unlimited().warn(&format!("skipped the offsets in topic {name}, {reason}"));
        match describe_topic(admin, name).await? {
            None => skip("which does not exist; restore it with --topic"),
            Some(target) if target.topic_id == topic.id => {
                offsets.extend(translate(group, |topic_name, _, offset| (topic_name == name).then_some(offset)));
            }
            Some(target) => {
                let survey = Survey::take(admin, backup, topic, Some(&target)).await?;
                if survey.differs || !survey.is_complete() {
                    skip("which has been created again and does not have the backup's records");
                } else {
                    let new_offset = |topic_name: &str, index, offset| {
                        if topic_name == name { survey.new_offset(index, offset) } else { None }
                    };
                    offsets.extend(translate(group, new_offset));
                }
            }
        }
    }
    if offsets.is_empty() {
        return Err(rejected(&format!("no offsets of group {group_id} apply to the broker's topics")));
    }
    clamp_to_logs(admin, &mut offsets).await?;
    commit(admin, group_id, group, &offsets).await
}

/// Commits the backup's offsets of all groups in a topic that has just been restored.
///
/// A group keeps its current offset in a partition where it has already consumed restored records. Any other current
/// offset dates from when the topic was empty, and is overwritten.
pub(super) async fn restore_in_topic(admin: &mut Admin, backup: &Backup, survey: &Survey) -> Result<(), BackupError> {
    let mut failure_count = 0;
    for (group_id, group) in backup.contents.groups.iter().filter(|(_, group)| !group.offsets.is_empty()) {
        if let Err(error) = restore_group_in_topic(admin, group_id, group, survey).await {
            ProgressBar::unlimited().warn(&error.to_string());
            failure_count += 1;
        }
    }
    match failure_count {
        0 => Ok(()),
        _ => Err(rejected(
            &"the topic is restored, but not the offsets of all groups; fix the cause and run the command again",
        )),
    }
}

async fn restore_group_in_topic(
    admin: &mut Admin,
    group_id: &str,
    group: &StoredGroup,
    survey: &Survey,
) -> Result<(), BackupError> {
    let mut offsets = translate(group, |_, index, offset| survey.new_offset(index, offset));
    let current = current_offsets(admin, group_id, group).await?;
    let has_consumed = |partition: &TopicPartition| {
        let written = survey.partitions.get(&partition.partition).map_or(0, |surveyed| surveyed.written);
        current.get(partition).is_some_and(|offset| (1..=written).contains(offset))
    };
    let count_before = offsets.len();
    offsets.retain(|partition, _| !has_consumed(partition));
    let kept = count_before - offsets.len();
    if kept > 0 {
        let id = printable(group_id);
        print_text(format_args!("group {id} keeps its current offsets in {kept} of the topic's partitions\n"))?;
    }
    if offsets.is_empty() { Ok(()) } else { commit(admin, group_id, group, &offsets).await }
}

impl Survey {
    fn new_offset(&self, partition: i32, offset: i64) -> Option<i64> {
        self.partitions.get(&partition)?.new_offsets.get(&offset).copied()
    }
}

/// Maps the group's offsets through `new_offset`, and omits those for which it returns `None`. Each offset keeps its
/// metadata, where Kafka Streams stores its stream time.
fn translate(group: &StoredGroup, new_offset: impl Fn(&str, i32, i64) -> Option<i64>) -> Offsets {
    let mut offsets = Offsets::new();
    for ((topic, index), (offset, metadata)) in &group.offsets {
        let Some(offset) = new_offset(topic, *index, *offset) else { continue };
        let committed = CommittedOffset { metadata: metadata.clone(), ..CommittedOffset::new(offset) };
        offsets.insert(TopicPartition::new(&**topic, *index), committed);
    }
    offsets
}

async fn current_offsets(
    admin: &mut Admin,
    id: &str,
    group: &StoredGroup,
) -> Result<BTreeMap<TopicPartition, i64>, AdminError> {
    if !group.is_share_group {
        let by_group = all(admin.committed_offsets(&[id], None).await?)?;
        let offsets = by_group.into_values().flatten();
        return Ok(offsets.map(|(partition, committed)| (partition, committed.offset)).collect());
    }

    let results = admin.share_group_offsets(&[id], None).await?;
    let by_group = match all(results) {
        Ok(by_group) => by_group,
        Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => BTreeMap::new(),
        Err(error) => return Err(error),
    };
    let mut start_offsets = BTreeMap::new();
    for (partition, offset) in by_group.into_values().flatten() {
        if let Some(start_offset) = offset.start_offset {
            start_offsets.insert(partition, start_offset);
        }
    }
    Ok(start_offsets)
}

/// Clamps each offset to its partition's range. Outside that range, a consumer would fall back to `auto.offset.reset`.
async fn clamp_to_logs(admin: &mut Admin, offsets: &mut Offsets) -> Result<(), AdminError> {
    let partitions: Vec<_> = offsets.keys().cloned().collect();
    let [starts, ends] = earliest_and_latest_offsets(admin, &partitions, Isolation::ReadUncommitted).await?;
    for (partition, CommittedOffset { offset, .. }) in offsets {
        let (Some(start), Some(end)) = (starts.get(partition), ends.get(partition)) else { continue };
        let clamped = (*offset).min(*end).max(*start);
        if clamped != *offset {
            ProgressBar::unlimited().warn(&format!("{partition} no longer has offset {offset}, so {clamped} is used"));
            *offset = clamped;
        }
    }
    Ok(())
}

async fn commit(admin: &mut Admin, id: &str, group: &StoredGroup, offsets: &Offsets) -> Result<(), BackupError> {
    let results = if group.is_share_group {
        let start_offsets = offsets.iter().map(|(partition, committed)| (partition.clone(), committed.offset));
        admin.alter_share_group_offsets(id, &start_offsets.collect()).await
    } else {
        admin.alter_offsets(id, offsets).await
    };
    results.and_then(all).map_err(|error| match error.code() {
        Some(ErrorCode::UnknownMemberId | ErrorCode::NonEmptyGroup) => {
            rejected(&format!("group {id} has members, so its offsets are unchanged; stop them first"))
        }
        _ => rejected(&format!("cannot restore the offsets of group {id}: {error}")),
    })?;
    for (partition, CommittedOffset { offset, .. }) in offsets {
        print_text(format_args!("set the offset of group {} in {partition} to {offset}\n", printable(id)))?;
    }
    Ok(())
}
