//! `restore --group`: the offsets of groups and, for a Kafka Streams application, its internal topics and deleted inputs.
//!
//! The broker admits no member to an application from the first write to the last, so the application never runs on a
//! part of the restore. A second run replaces the internal topics again.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_client::admin::{AclOperation, Admin, TopicPartition, all};

use super::application::{Application, LiveTopics, block, is_blocked, is_original};
use super::capacity::BrokerSettings;
use super::offsets::{GroupPlan, plan_group};
use super::schemas::SchemaPlan;
use super::topic::{self, Existing, TopicPlan};
use super::{Backup, Options, check_permissions, logs_of, print_line, unchanged, writing};
use crate::contents::StoredTopic;
use crate::{BackupError, rejected};

struct Plan<'a> {
    backup: &'a Backup,
    /// The groups that admit no members until the restore has finished.
    applications: Vec<&'a str>,
    /// The internal topics on the broker that are replaced, or that the backup does not have.
    deletions: BTreeSet<String>,
    topics: BTreeMap<&'a str, TopicPlan<'a>>,
    groups: Vec<GroupPlan>,
}

pub(super) async fn restore<'a>(
    admin: &mut Admin,
    backup: &'a Backup,
    options: &Options<'a>,
) -> Result<(), BackupError> {
    let plan = Plan::new(admin, backup, options).await.map_err(unchanged)?;
    let mut schemas = plan.check(admin, options).await.map_err(unchanged)?;
    if !options.dry_run {
        let state = match &plan.applications[..] {
            [] => "Some offsets may have changed".to_owned(),
            ids => format!("The broker keeps {} from starting while a part of it is restored", ids.join(", ")),
        };
        let number = backup.manifest.number;
        let state = format!("{state}. To finish, remove the cause and run the command again with --number {number}");
        writing(&state, Box::pin(plan.write(admin, &mut schemas))).await?;
    }
    schemas.print(options.dry_run)?;
    plan.print(options.dry_run)
}

impl<'a> Plan<'a> {
    async fn new(admin: &mut Admin, backup: &'a Backup, options: &Options<'a>) -> Result<Self, BackupError> {
        let live = admin.list_topics().await?;
        let mut plan = Self {
            backup,
            applications: Vec::new(),
            deletions: BTreeSet::new(),
            topics: BTreeMap::new(),
            groups: Vec::new(),
        };
        for id in options.groups.iter().map(String::as_str).collect::<BTreeSet<_>>() {
            if backup.contents.unfinished_groups.contains(id) {
                return Err(rejected(&format!(
                    "backup {} was taken during an unfinished restore of group {id}; select the backup of that restore \
                     with --number",
                    backup.manifest.number
                )));
            }
            let application = Application::find(admin, backup, &live, id).await?;
            if options.topic.is_some() {
                if let Some(application) = application.filter(|application| !application.is_unchanged) {
                    backup.tolerate(&application.partial_restore(&format!("group {id}")))?;
                }
                plan.groups.push(plan_group(admin, backup, id, options.topic).await?);
                continue;
            }

            let is_blocked = is_blocked(admin, id).await?;
            if application.is_none() && !is_blocked {
                plan.groups.push(plan_group(admin, backup, id, None).await?);
                continue;
            }
            if let Some(application) = application.as_ref().filter(|application| !application.is_unchanged) {
                plan.add_state(admin, application, is_blocked, options).await?;
            }
            plan.add_offsets(admin, &live, (id, application.as_ref()), options).await?;
            plan.applications.push(id);
        }
        Ok(plan)
    }

    /// Plans to replace the application's internal topics.
    async fn add_state(
        &mut self,
        admin: &mut Admin,
        application: &Application<'a>,
        is_blocked: bool,
        options: &Options<'_>,
    ) -> Result<(), BackupError> {
        let Application { id, stored, live, is_certain, .. } = application;
        if !live.is_empty() && !is_certain && !is_blocked {
            return Err(rejected(&format!(
                "only their names suggest that these topics have the state of group {id}: {}. If they do, delete them, \
                 and run the command again to restore them with the offsets. Otherwise, restore the offsets in one \
                 topic at a time, with --topic and --give-up",
                live.iter().map(String::as_str).collect::<Vec<_>>().join(", ")
            )));
        }
        self.deletions.extend(live.iter().cloned());
        for topic in stored {
            let plan = TopicPlan::new(admin, self.backup, topic, Existing::Deleted, options).await?;
            self.topics.insert(&topic.name, plan);
        }
        Ok(())
    }

    /// Plans the offsets of an application in all its topics, and the restore of the inputs that were deleted.
    async fn add_offsets(
        &mut self,
        admin: &mut Admin,
        live: &LiveTopics,
        (id, application): (&str, Option<&Application<'a>>),
        options: &Options<'_>,
    ) -> Result<(), BackupError> {
        let backup = self.backup;
        let group = backup.contents.groups.get(id).expect("`Backup::open` has checked that the group exists");
        let mut plan = GroupPlan::new(admin, id, group).await?;
        self.deletions.iter().for_each(|name| plan.forget_topic(name));
        let mut names: BTreeSet<_> = plan.current.keys().map(|partition| partition.topic.clone()).collect();
        names.extend(group.partition_counts.keys().map(ToString::to_string));
        for name in &names {
            // The first offset that the application reads in a partition where it has committed none.
            let mut starts = BTreeMap::new();
            let is_live = |topic: &StoredTopic| live.get(name).is_some_and(|it| it.topic_id == topic.id);
            let was_read = group.partition_counts.contains_key(name.as_str());
            match backup.contents.topics.get(name.as_str()).filter(|topic| was_read || is_live(topic)) {
                None => plan.change.delete.extend(plan.current.keys().filter(|it| it.topic == *name).cloned()),
                Some(topic) if self.deletions.contains(name) || !is_live(topic) => {
                    let survey = &self.restored_topic(admin, topic, options).await?.survey;
                    plan.add_topic(group, topic, |index, offset| survey.new_offset(index, offset));
                }
                Some(topic) => {
                    plan.add_topic(group, topic, |_, offset| Some(offset));
                    starts.extend(topic.partitions.iter().map(|(index, stored)| (*index, stored.offsets.start.0)));
                    if application.is_some_and(|it| !it.is_unchanged && it.outputs.contains(name))
                        && !is_original(admin, topic, live.get(name)).await?
                    {
                        backup.tolerate(&format!(
                            "application {id} reads its own output in topic {name}, so it would process what it has \
                             written since the backup twice. Delete that topic, which then comes back from the backup"
                        ))?;
                    }
                }
            }
            if self.topics.get(name.as_str()).is_none_or(TopicPlan::is_finished) {
                self.check_input(admin, live, (name, &starts), &mut plan).await?;
            }
        }
        self.groups.push(plan);
        Ok(())
    }

    /// The plan of a topic whose original is gone, or will be.
    async fn restored_topic(
        &mut self,
        admin: &mut Admin,
        topic: &'a StoredTopic,
        options: &Options<'_>,
    ) -> Result<&TopicPlan<'a>, BackupError> {
        let plan = match self.topics.remove(&*topic.name) {
            Some(plan) => plan,
            None => TopicPlan::new(admin, self.backup, topic, Existing::Continued, options).await?,
        };
        Ok(self.topics.entry(&topic.name).or_insert(plan))
    }

    /// Checks that the broker still has the records of an input that the backup's state does not include.
    async fn check_input(
        &self,
        admin: &mut Admin,
        live: &LiveTopics,
        (name, starts): (&str, &BTreeMap<i32, i64>),
        plan: &mut GroupPlan,
    ) -> Result<(), BackupError> {
        let id = &plan.change.group_id;
        for (index, log) in logs_of(admin, live.get(name)).await? {
            let partition = TopicPartition::new(name, index);
            let mut start = starts.get(&index).copied().unwrap_or(0);
            let offset = plan.change.set.get_mut(&partition).map_or(&mut start, |committed| &mut committed.offset);
            let clamped = (*offset).min(log.end).max(log.start);
            if clamped != *offset {
                self.backup.tolerate(&format!(
                    "application {id} must continue at offset {offset} of {partition}, but the nearest is now \
                     {clamped}, so its state would not match its input"
                ))?;
                *offset = clamped;
            }
        }
        Ok(())
    }

    fn unfinished_topics(&self) -> impl Iterator<Item = &TopicPlan<'a>> {
        self.topics.values().filter(|plan| !plan.is_finished())
    }

    async fn check(&self, admin: &mut Admin, options: &Options<'_>) -> Result<SchemaPlan<'a>, BackupError> {
        let broker = BrokerSettings::read(admin).await?;
        for group in &self.groups {
            group.check(admin, &broker).await?;
        }
        for name in &self.deletions {
            check_permissions(admin, name, &[AclOperation::Delete]).await?;
        }
        for topic in self.unfinished_topics() {
            topic.check(admin, &broker, options).await?;
        }
        topic::check_together(admin, &broker, self.backup, &self.topics.values().collect::<Vec<_>>(), options).await
    }

    async fn write(&self, admin: &mut Admin, schemas: &mut SchemaPlan<'_>) -> Result<(), BackupError> {
        for id in &self.applications {
            block(admin, id, Some(self.backup.manifest.number)).await?;
        }
        // A member may have joined since the first check.
        for group in &self.groups {
            group.change.check(admin).await?;
        }
        schemas.write().await?;
        if !self.deletions.is_empty() {
            all(admin.delete_topics(&self.deletions.iter().map(String::as_str).collect::<Vec<_>>()).await?)?;
        }
        for (name, topic) in self.topics.iter().filter(|(_, plan)| !plan.is_finished()) {
            if topic.write(admin).await?.is_none() {
                return Err(rejected(&format!("another client has changed topic {name} during the restore")));
            }
        }
        for group in &self.groups {
            group.change.apply(admin).await?;
        }
        for id in &self.applications {
            block(admin, id, None).await?;
        }
        Ok(())
    }

    fn print(&self, is_dry_run: bool) -> Result<(), BackupError> {
        let deleted = if is_dry_run { "would delete" } else { "deleted" };
        for name in &self.deletions {
            print_line(&format!("{deleted} the current internal topic {name}"))?;
        }
        self.unfinished_topics().try_for_each(|topic| topic.print(&topic.lasting_configs(), is_dry_run))?;
        self.groups.iter().try_for_each(|group| group.print(is_dry_run))?;
        for id in self.applications.iter().filter(|_| !is_dry_run) {
            print_line(&format!(
                "before you start application {id}, delete the directory {id} in the state.dir of each instance, \
                 because it has newer state"
            ))?;
        }
        Ok(())
    }
}
