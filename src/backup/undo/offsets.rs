//! Sets the offsets of groups to those in a backup.

use std::collections::BTreeSet;

use streamkeeper_client::admin::{Admin, CommittedOffset, OffsetChange, OffsetChangeError, Offsets, TopicPartition};

use super::capacity::BrokerSettings;
use super::compare::compare;
use super::survey::Survey;
use super::{Backup, Options, describe_topic, logs_of, print_line, warn};
use crate::contents::{StoredGroup, StoredTopic};
use crate::{BackupError, rejected};

pub(super) struct GroupPlan {
    pub(super) change: OffsetChange,
    /// The group's offsets on the broker, in all topics.
    pub(super) current: Offsets,
}

/// Plans the offsets of a group in the topics that the broker has, or `only` in one.
pub(super) async fn plan_group(
    admin: &mut Admin,
    backup: &Backup,
    id: &str,
    only: Option<&str>,
) -> Result<GroupPlan, BackupError> {
    let group = backup.contents.groups.get(id).expect("`Backup::open` has checked that the group exists");
    let mut plan = GroupPlan::new(admin, id, group).await?;
    let mut names: BTreeSet<String> = plan.current.keys().map(|partition| partition.topic.clone()).collect();
    names.extend(group.offsets.keys().map(|(topic, _)| topic.to_string()));
    for name in names.iter().filter(|name| only.is_none_or(|only| only == *name)) {
        let obstacle = match backup.contents.topics.get(name.as_str()) {
            Some(topic) => plan.add_live_topic(admin, backup, group, topic).await?,
            None => Some("which is not in the backup"),
        };
        if let Some(reason) = obstacle {
            warn(&format!("skipped the offsets in topic {name}, {reason}"));
        }
    }
    if plan.change.set.is_empty() {
        return Err(rejected(&format!("no offsets of group {id} apply to the broker's topics")));
    }
    Ok(plan)
}

/// Plans the offsets of all groups in a topic that is to be restored, except for those that are restored as a whole.
pub(super) async fn plan_in_topic(
    admin: &mut Admin,
    (backup, topic, survey): (&Backup, &StoredTopic, &Survey),
    options: &Options<'_>,
) -> Result<Vec<GroupPlan>, BackupError> {
    let mut plans = Vec::new();
    let groups = backup.contents.groups.iter().filter(|(_, group)| group.partition_counts.contains_key(&topic.name));
    for (id, group) in groups.filter(|(id, _)| !options.groups.iter().any(|selected| selected == &***id)) {
        let mut plan = GroupPlan::new(admin, id, group).await?;
        plan.add_topic(group, topic, |index, offset| survey.new_offset(index, offset));
        plans.push(plan);
    }
    Ok(plans)
}

impl GroupPlan {
    pub(super) async fn new(admin: &mut Admin, id: &str, group: &StoredGroup) -> Result<Self, BackupError> {
        let is_share_group = group.is_share_group;
        let change = OffsetChange { group_id: id.to_owned(), is_share_group, ..OffsetChange::default() };
        Ok(Self { change, current: admin.group_offsets(id, is_share_group).await? })
    }

    /// Adds the group's offsets in a topic that the broker has. Returns the reason if they do not apply to it.
    async fn add_live_topic(
        &mut self,
        admin: &mut Admin,
        backup: &Backup,
        group: &StoredGroup,
        topic: &StoredTopic,
    ) -> Result<Option<&'static str>, BackupError> {
        let Some(target) = describe_topic(admin, &topic.name).await? else {
            return Ok(Some("which does not exist; restore it with --topic and without --group"));
        };
        let logs = logs_of(admin, Some(&target)).await?;
        let survey = if target.topic_id == topic.id { None } else { Some(Survey::take(backup, topic, &logs)?) };
        if let Some(survey) = &survey {
            let found = compare(admin, (backup, topic, survey), &topic.name, &logs).await?;
            if found.difference.is_some() || !survey.is_complete() {
                return Ok(Some("which has been created again and does not have all the backup's records"));
            }
            if found.equal == 0 && logs.values().any(|log| log.end > 0) {
                return Ok(Some(
                    "which has been created again and has no record in common with the backup; if it came from a \
                     restore of this backup, the equivalent is --reset-offsets --to-earliest of `streamkeeper groups`",
                ));
            }
        }

        self.add_topic(group, topic, |index, offset| {
            let offset = survey.as_ref().map_or(Some(offset), |survey| survey.new_offset(index, offset))?;
            let Some(log) = logs.get(&index) else {
                warn(&format!("skipped the offset in {}-{index}, which does not exist", topic.name));
                return None;
            };
            // Outside the log, a consumer would fall back to `auto.offset.reset`.
            let clamped = offset.min(log.end).max(log.start);
            if clamped != offset {
                warn(&format!("{}-{index} no longer has offset {offset}, so {clamped} is used", topic.name));
            }
            Some(clamped)
        });
        Ok(None)
    }

    /// Each offset keeps its metadata, where Kafka Streams stores its stream time.
    pub(super) fn add_topic(
        &mut self,
        group: &StoredGroup,
        topic: &StoredTopic,
        new_offset: impl Fn(i32, i64) -> Option<i64>,
    ) {
        let OffsetChange { set, delete, .. } = &mut self.change;
        let of_topic = (topic.name.clone(), 0)..=(topic.name.clone(), i32::MAX);
        for ((name, index), (offset, metadata)) in group.offsets.range(of_topic) {
            let Some(offset) = new_offset(*index, *offset) else { continue };
            let committed = CommittedOffset { metadata: metadata.clone(), ..CommittedOffset::new(offset) };
            set.insert(TopicPartition::new(&**name, *index), committed);
        }
        delete.extend(self.current.keys().filter(|it| *it.topic == *topic.name && !set.contains_key(it)).cloned());
    }

    /// Leaves out the broker's offsets in a topic that is to be deleted, because they go with it.
    pub(super) fn forget_topic(&mut self, name: &str) {
        self.current.retain(|partition, _| partition.topic != name);
        self.change.delete.retain(|partition| partition.topic != name);
    }

    pub(super) async fn check(&self, admin: &mut Admin, broker: &BrokerSettings) -> Result<(), BackupError> {
        broker.check_offsets(&self.change)?;
        Ok(self.change.check(admin).await?)
    }

    pub(super) fn print(&self, is_dry_run: bool) -> Result<(), BackupError> {
        let id = &self.change.group_id;
        let (set, deleted) = if is_dry_run { ("would set", "would delete") } else { ("set", "deleted") };
        for (partition, CommittedOffset { offset, .. }) in &self.change.set {
            print_line(&format!("{set} the offset of group {id} in {partition} to {offset}"))?;
        }
        for (partition, old) in self.change.delete.iter().filter_map(|it| self.current.get_key_value(it)) {
            print_line(&format!(
                "{deleted} the offset {} of group {id} in {partition}, where the backup has none; its reset \
                 policy decides where the group starts",
                old.offset
            ))?;
        }
        Ok(())
    }
}

impl From<OffsetChangeError> for BackupError {
    fn from(error: OffsetChangeError) -> Self {
        match error {
            OffsetChangeError::Admin(error) => error.into(),
            obstacle => rejected(&obstacle),
        }
    }
}
