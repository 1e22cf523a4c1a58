//! `restore --topic`: plans, checks, writes and verifies a topic with its configs, its schemas and its groups' offsets.

use std::collections::BTreeMap;

use streamkeeper_base::config::RETENTION_HOLD;
use streamkeeper_base::types::printable::shell_quoted;
use streamkeeper_base::types::topic_names::is_internal;
use streamkeeper_client::admin::{AclOperation, Admin, OffsetChangeError, TopicDescription, all};
use streamkeeper_platform::clock::HOLD_HOURS;
use streamkeeper_tools::internal_topics::is_named_internal;

use super::application::Application;
use super::capacity::BrokerSettings;
use super::compare::{Comparison, compare};
use super::configs::{self, ConfigPlan, Configs};
use super::offsets::{self, GroupPlan};
use super::schemas::SchemaPlan;
use super::survey::Survey;
use super::{
    Backup, Options, check_permissions, describe_topic, logs_of, print_line, records, unchanged, warn, writing,
};
use crate::console::{describe, print_loss};
use crate::contents::StoredTopic;
use crate::{BackupError, rejected};

const USE_OTHER_NAME: &str = "To restore the backup's records beside it, pass --as with an unused name";

/// What becomes of a topic of the same name that the broker has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Existing {
    /// It gets the records that it lacks.
    Continued,
    /// The caller deletes it before the plan is written.
    Deleted,
}

pub(super) struct TopicPlan<'a> {
    backup: &'a Backup,
    topic: &'a StoredTopic,
    /// The name on the broker.
    name: String,
    target: Option<TopicDescription>,
    /// Whether the broker has a topic of this name that is deleted first. `target` is then `None`.
    replaces: bool,
    pub(super) survey: Survey,
    configs: ConfigPlan,
    groups: Vec<GroupPlan>,
    /// A problem for each application that the restore would rewind in part.
    partial_restores: Vec<String>,
    /// The records of the broker's topic before the restore.
    found: Comparison,
}

pub(super) async fn restore(
    admin: &mut Admin,
    backup: &Backup,
    topic: &StoredTopic,
    options: &Options<'_>,
) -> Result<(), BackupError> {
    let plan = TopicPlan::new(admin, backup, topic, Existing::Continued, options).await.map_err(unchanged)?;
    let name = &plan.name;
    let checked = async {
        let broker = BrokerSettings::read(admin).await?;
        plan.check(admin, &broker, options).await?;
        check_together(admin, &broker, backup, &[&plan], options).await
    };
    let mut schemas = Box::pin(checked).await.map_err(|error| {
        if plan.configs.is_unfinished() {
            warn(&format!("an earlier restore of topic {name} is unfinished, so the topic has no retention"));
        }
        unchanged(error)
    })?;
    let again =
        format!("To finish, remove the cause and run the command again with --number {}", backup.manifest.number);
    if !options.dry_run {
        let state = format!("Subjects of the records' schemas may be in import mode. {again}");
        writing(&state, Box::pin(schemas.write())).await?;
    }
    schemas.print(options.dry_run)?;
    if plan.is_finished() {
        plan.survey.losses.iter().try_for_each(print_loss)?;
        plan.configs.differences().for_each(|config| warn(&format!("topic {name} keeps its config {config}")));
        plan.note_newer(&plan.found);
        return print_line(&format!("topic {name} already has the {} of {}", plan.records(), plan.origin()));
    }

    if plan.survey.is_renumbered && *name == *topic.name {
        warn("the records get new offsets, so checkpoints of them in a Kafka Streams state.dir are invalid");
    }
    if options.dry_run {
        return plan.print(&plan.lasting_configs(), true);
    }
    let state = format!(
        "Topic {name} may be partly restored, with temporary configs that turn off its retention and limits. {again}. \
         To undo it, delete the topic, which also deletes any records that clients have written to it"
    );
    match writing(&state, Box::pin(plan.write(admin))).await? {
        Some(lasting) => plan.print(&lasting, false),
        None => Err(rejected(&format!(
            "another client has changed topic {name} during the restore, so its records differ from the backup. It may keep \
             temporary configs that turn off its retention and limits. {}",
            plan.start_over()
        ))),
    }
}

/// Checks that the broker has room for all these topics, and plans the restore of their schemas.
pub(super) async fn check_together<'a>(
    admin: &mut Admin,
    broker: &BrokerSettings,
    backup: &'a Backup,
    plans: &[&TopicPlan<'_>],
    options: &Options<'_>,
) -> Result<SchemaPlan<'a>, BackupError> {
    let surveys: Vec<_> = plans.iter().map(|plan| &plan.survey).collect();
    broker.check_records(admin, &surveys).await?;
    let names: Vec<_> = plans.iter().map(|plan| &*plan.topic.name).collect();
    let used = surveys.iter().flat_map(|survey| &survey.schemas).copied().collect();
    SchemaPlan::new(admin, broker, backup, (&names, &used), options).await
}

impl<'a> TopicPlan<'a> {
    pub(super) async fn new(
        admin: &mut Admin,
        backup: &'a Backup,
        topic: &'a StoredTopic,
        existing: Existing,
        options: &Options<'_>,
    ) -> Result<Self, BackupError> {
        let name = options.new_name.unwrap_or(&topic.name);
        if is_internal(name) {
            return Err(rejected(&format!("{name} is written by the broker; restore offsets with --group")));
        }
        if configs::are_temporary(&topic.configs) && !backup.gives_up {
            return Err(rejected(&format!(
                "backup {} was taken during an unfinished restore of topic {}; select the backup of that restore with \
                 --number, or pass --give-up for the partial topic with its temporary configs",
                backup.manifest.number, topic.name
            )));
        }
        let mut target = describe_topic(admin, name).await?;
        let exists = target.is_some();
        let replaces = target.take_if(|_| existing == Existing::Deleted).is_some();
        if target.as_ref().is_some_and(|target| target.topic_id == topic.id) {
            return Err(rejected(&format!(
                "topic {name} has not been deleted since this backup; for an earlier topic of that name, select an \
                 older backup with --number. {USE_OTHER_NAME}"
            )));
        }
        let configs = ConfigPlan::read(admin, (backup, topic), name, exists).await?;
        let logs = logs_of(admin, target.as_ref()).await?;
        let survey = Survey::take(backup, topic, &logs)?;
        let found = compare(admin, (backup, topic, &survey), name, &logs).await?;
        let (name, groups, partial_restores) = (name.to_owned(), Vec::new(), Vec::new());
        let mut plan = Self { backup, topic, name, target, replaces, survey, configs, groups, partial_restores, found };
        // Under a new name, the groups stay unchanged.
        if *plan.name == *topic.name {
            plan.add_groups(admin, options).await?;
        }
        Ok(plan)
    }

    /// Plans the offsets in the topic, and finds the applications that depend on it and are not restored as a whole.
    async fn add_groups(&mut self, admin: &mut Admin, options: &Options<'_>) -> Result<(), BackupError> {
        let (backup, topic) = (self.backup, self.topic);
        let name = &*topic.name;
        let mut groups = offsets::plan_in_topic(admin, (backup, topic, &self.survey), options).await?;
        if self.replaces {
            for group in &mut *groups {
                group.forget_topic(name);
            }
        }
        let live = admin.list_topics().await?;
        for (id, group) in &backup.contents.groups {
            let reads = group.partition_counts.contains_key(&topic.name);
            if (!reads && !is_named_internal(name, id)) || options.groups.iter().any(|selected| selected == &**id) {
                continue;
            }
            let Some(application) = Application::find(admin, backup, &live, id).await? else { continue };
            let is_internal = application.stored.iter().any(|stored| stored.id == topic.id);
            if !is_internal && reads && application.live.is_empty() {
                groups.retain(|group| group.change.group_id != **id);
                warn(&format!("skipped the offsets of application {id}, whose state is gone; --group restores both"));
            } else if is_internal || (reads && !application.is_unchanged) {
                self.partial_restores.push(application.partial_restore(&format!("topic {name}")));
            }
        }
        self.groups = groups;
        Ok(())
    }

    /// Whether an earlier restore has completed. Applications may have used the topic since, so nothing is written.
    pub(super) fn is_finished(&self) -> bool {
        let Comparison { equal, difference, .. } = &self.found;
        *equal > 0 && difference.is_none() && self.survey.is_complete() && !self.configs.is_unfinished()
    }

    pub(super) async fn check(
        &self,
        admin: &mut Admin,
        broker: &BrokerSettings,
        options: &Options<'_>,
    ) -> Result<(), BackupError> {
        let name = &self.name;
        if !self.is_finished() {
            self.partial_restores.iter().try_for_each(|problem| self.backup.tolerate(problem))?;
        }
        if let Some(conflict) = self.conflict() {
            let advice = if self.configs.is_unfinished() {
                self.start_over()
            } else if self.found.equal == 0 && **name == *self.topic.name {
                self.keep_both(options)
            } else {
                USE_OTHER_NAME.to_owned()
            };
            return Err(rejected(&format!("topic {name} exists and {conflict}. {advice}")));
        }
        if self.is_finished() {
            return self.check_groups_are_restored();
        }
        if self.target.is_some() || self.replaces {
            self.check_permissions(admin).await?;
        } else {
            admin.validate_topic(&configs::new_topic(self.topic, name, self.lasting_configs())).await?;
        }
        for group in &self.groups {
            let advice = "To restore only the records, under another name, pass --as";
            broker.check_offsets(&group.change).map_err(|error| rejected(&format!("{error}. {advice}")))?;
            group.change.check(admin).await.map_err(|error| match error {
                OffsetChangeError::Admin(error) => error.into(),
                obstacle => rejected(&format!("{obstacle}. {advice}")),
            })?;
        }
        Ok(())
    }

    /// The steps that put the records of a topic that was created again after those of the backup.
    fn keep_both(&self, options: &Options<'_>) -> String {
        let name = &self.name;
        let flags = [("--bootstrap-server", options.bootstrap_server), ("--command-config", options.command_config)];
        let flags =
            flags.map(|(flag, value)| value.map(|it| format!(" {flag} {}", shell_quoted(it))).unwrap_or_default());
        let connection = flags.concat();
        let partition_count = self.target.as_ref().map(|target| target.partitions.len());
        let by_key = if partition_count == Some(self.survey.partitions.len()) { "" } else { " --by-key" };
        format!(
            "A producer may have created it again. To keep the old and the new records, stop the topic's clients, and then \
             (1) save the new records with `streamkeeper consume {name} --json{connection} >{name}.new.jsonl`, \
             (2) run `streamkeeper topics delete {name}{connection}`, \
             (3) run this command again, and \
             (4) append them with `streamkeeper produce {name} --json{by_key}{connection} <{name}.new.jsonl`"
        )
    }

    /// Why appending to the broker's topic cannot give the backup's records.
    fn conflict(&self) -> Option<String> {
        let Comparison { equal, newer, difference } = &self.found;
        let written: i64 = self.survey.partitions.values().map(|it| it.written.min(it.count)).sum();
        let may_have_newer = self.survey.is_complete() && (*equal > 0 || self.configs.is_unfinished());
        if let Some(place) = difference {
            Some(format!("has, or had, other records than the backup, first at {place}"))
        } else if *equal < written {
            Some(format!(
                "has {equal} of the backup's {}, and cannot take the others at offsets that it has already used",
                self.records()
            ))
        } else if *newer > 0 && !may_have_newer {
            Some("has, or had, other records than the backup".to_owned())
        } else if self.target.as_ref()?.partitions.contains_key(&self.topic.partition_count) && !self.is_finished() {
            Some("has more partitions than in the backup".to_owned())
        } else {
            None
        }
    }

    /// Fails if a group has moved. Only the user knows whether it has processed the records in between.
    fn check_groups_are_restored(&self) -> Result<(), BackupError> {
        let moved = self.groups.iter().filter(|group| group.change.first_difference(&group.current).is_some());
        let ids: Vec<_> = moved.map(|group| &*group.change.group_id).collect();
        if ids.is_empty() {
            return Ok(());
        }
        Err(rejected(&format!(
            "topic {} already has the {} of the backup, but these groups have other offsets in it: {}. That is normal \
             if they have run since the restore. To make a group process everything after the backup's offsets again, \
             add --group with its id",
            self.name,
            self.records(),
            ids.join(", ")
        )))
    }

    async fn check_permissions(&self, admin: &mut Admin) -> Result<(), BackupError> {
        let mut needed = vec![AclOperation::AlterConfigs, AclOperation::Write, AclOperation::Read];
        needed.extend(self.lacks_partitions().then_some(AclOperation::Alter));
        if self.replaces && admin.is_forbidden_on_cluster(AclOperation::Create).await {
            needed.push(AclOperation::Create);
        }
        check_permissions(admin, &self.name, &needed).await
    }

    /// The configs that the topic has after the restore.
    pub(super) fn lasting_configs(&self) -> Configs {
        self.configs.lasting(&self.survey)
    }

    fn lacks_partitions(&self) -> bool {
        self.target.as_ref().is_some_and(|target| !target.partitions.contains_key(&(self.topic.partition_count - 1)))
    }

    /// Returns the configs that the topic has in the end, or `None` if another client has changed its records.
    pub(super) async fn write(&self, admin: &mut Admin) -> Result<Option<Configs>, BackupError> {
        let Self { backup, topic, name, survey, .. } = self;
        self.note_replaced_configs();
        let temporary = self.configs.temporary(survey);
        if self.target.is_some() {
            configs::replace(admin, name, &temporary).await?;
        } else {
            all(admin.create_topics(&[configs::new_topic(topic, name, temporary)]).await?)?;
            self.check_permissions(admin).await?;
        }
        if self.lacks_partitions() {
            all(admin.create_partitions(&BTreeMap::from([(name.as_str(), topic.partition_count)])).await?)?;
        }

        // No replaced config hides a default of the broker any longer.
        let configs = ConfigPlan::read(admin, (backup, topic), name, true).await?;
        let source = (*backup, *topic, survey);
        if !records::produce(admin, source, name, configs.limit("retention.bytes").is_none()).await? {
            return Ok(None);
        }
        let target = describe_topic(admin, name).await?;
        let logs = logs_of(admin, target.as_ref()).await?;
        let found = compare(admin, source, name, &logs).await?;
        if found.equal != survey.count() {
            return Ok(None);
        }
        self.note_newer(&found);

        for group in &self.groups {
            group.change.apply(admin).await?;
        }
        let lasting = configs.lasting(survey);
        configs::replace(admin, name, &lasting).await?;
        Ok(Some(lasting))
    }

    fn start_over(&self) -> String {
        format!(
            "To start over, stop the topic's producers, save any new records with `streamkeeper consume`, delete the \
             topic, and run the command again with --number {}",
            self.backup.manifest.number
        )
    }

    fn note_replaced_configs(&self) {
        if self.target.is_some() && !self.configs.is_unfinished() {
            let name = &self.name;
            self.configs.differences().for_each(|it| warn(&format!("the restore replaces topic {name}'s config {it}")));
        }
    }

    fn note_newer(&self, found: &Comparison) {
        if found.newer > 0 {
            warn(&format!("topic {} also has newer records, in {} further offsets", self.name, found.newer));
        }
    }

    pub(super) fn print(&self, lasting: &Configs, is_dry_run: bool) -> Result<(), BackupError> {
        let name = &self.name;
        self.survey.losses.iter().try_for_each(print_loss)?;
        if is_dry_run {
            self.note_replaced_configs();
        }
        let (restored, suspended) =
            if is_dry_run { ("would restore", "would suspend") } else { ("restored", "suspended") };
        if self.survey.has_append_times {
            warn(
                "the records keep their timestamps, but their timestamp type changes from LogAppendTime to CreateTime",
            );
        }
        if self.configs.is_compacted_by_default(self.backup) {
            warn(&format!(
                "the broker's log.cleanup.policy makes topic {name} compacted, so it loses replaced records"
            ));
        }
        let set = if is_dry_run { "would set" } else { "set" };
        for (key, value) in lasting.iter().filter(|(key, _)| self.configs.kept.contains_key(*key)) {
            print_line(&format!("{set} {key}={value} for topic {name}, which was the default of the backup's broker"))?;
        }
        if lasting.contains_key(RETENTION_HOLD.name) {
            print_line(&format!(
                "{suspended} the retention of {name} for {HOLD_HOURS} hours, except while the disk is nearly full, because it \
                 could delete restored records; to keep them longer, raise retention.ms and retention.bytes. To end \
                 the hold, delete the topic's config {}",
                RETENTION_HOLD.name
            ))?;
        }
        let numbering = if self.survey.is_renumbered { "numbered from offset 0" } else { "at their original offsets" };
        print_line(&format!("{restored} topic {name} from {} with {}, {numbering}", self.origin(), self.records()))?;
        self.groups.iter().try_for_each(|group| group.print(is_dry_run))
    }

    fn records(&self) -> String {
        match self.survey.count() {
            1 => "1 record".to_owned(),
            count => format!("{count} records"),
        }
    }

    fn origin(&self) -> String {
        format!("backup {} ({})", self.backup.manifest.number, describe(&self.backup.manifest))
    }
}
