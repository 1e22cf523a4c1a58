//! `restore --topic`: plans, checks, writes and verifies a topic with its configs and its groups' offsets.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::config::RETENTION_HOLD;
use streamkeeper_base::types::topic_names::is_internal;
use streamkeeper_client::admin::{AclOperation, Admin, OffsetChangeError, TopicDescription, all};
use streamkeeper_runtime::StoredTopic;
use streamkeeper_storage::store::retention_hold::HOURS;
use streamkeeper_tools::internal_topics::has_internal_suffix;

use super::capacity::BrokerSettings;
use super::compare::{Comparison, compare};
use super::configs::{self, ConfigPlan, Configs};
use super::offsets::{self, GroupPlan};
use super::survey::Survey;
use super::{
    Backup, Options, RESTORE_WHOLE_APPLICATION, describe_topic, logs_of, print_line, records, schemas, unchanged, warn,
    writing,
};
use crate::console::{describe, print_loss};
use crate::{BackupError, rejected};

const USE_OTHER_NAME: &str = "To restore the backup's records beside it, pass --as with an unused name";

struct Plan<'a> {
    backup: &'a Backup,
    topic: &'a StoredTopic,
    /// The name on the broker.
    name: &'a str,
    target: Option<TopicDescription>,
    survey: Survey,
    configs: ConfigPlan,
    groups: Vec<GroupPlan>,
    /// The records of the broker's topic before the restore.
    found: Comparison,
}

pub(super) async fn restore(
    admin: &mut Admin,
    backup: &Backup,
    topic: &StoredTopic,
    options: &Options<'_>,
) -> Result<(), BackupError> {
    let name = options.new_name.unwrap_or(&topic.name);
    let plan = Plan::new(admin, backup, topic, name).await.map_err(unchanged)?;
    if let Err(error) = plan.check(admin, options).await {
        if plan.configs.is_unfinished() {
            warn(&format!("an earlier restore of topic {name} is unfinished, so the topic has no retention"));
        }
        return Err(unchanged(error));
    }
    plan.survey.losses.iter().try_for_each(print_loss)?;
    if plan.is_finished() {
        plan.configs.differences().for_each(|config| warn(&format!("topic {name} keeps its config {config}")));
        plan.note_newer(&plan.found);
        return print_line(&format!("topic {name} already has the {} of {}", plan.records(), plan.origin()));
    }

    if plan.target.is_some() && !plan.configs.is_unfinished() {
        plan.configs
            .differences()
            .for_each(|config| warn(&format!("the restore replaces topic {name}'s config {config}")));
    }
    if options.dry_run {
        return plan.print(&plan.configs.lasting(&plan.survey), true);
    }
    let start_over = plan.start_over();
    let state = format!(
        "Topic {name} may be partly restored, with temporary configs that turn off its retention and limits. To finish, \
         remove the cause and run the command again with --number {}. To undo it, delete the topic, which also \
         deletes any records that clients have written to it",
        backup.manifest.number
    );
    match writing(&state, Box::pin(plan.write(admin))).await? {
        Some(lasting) => plan.print(&lasting, false),
        None => Err(rejected(&format!(
            "another client has changed topic {name} during the restore, so its records differ from the backup. It may keep \
             temporary configs that turn off its retention and limits. {start_over}"
        ))),
    }
}

impl<'a> Plan<'a> {
    async fn new(
        admin: &mut Admin,
        backup: &'a Backup,
        topic: &'a StoredTopic,
        name: &'a str,
    ) -> Result<Self, BackupError> {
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
        let target = describe_topic(admin, name).await?;
        if target.as_ref().is_some_and(|target| target.topic_id == topic.id) {
            return Err(rejected(&format!(
                "topic {name} has not been deleted since this backup; for an earlier topic of that name, select an \
                 older backup with --number. {USE_OTHER_NAME}"
            )));
        }
        let configs = ConfigPlan::read(admin, topic, name, target.is_some()).await?;
        let logs = logs_of(admin, target.as_ref()).await?;
        let survey = Survey::take(backup, topic, &logs)?;
        let source = (backup, topic, &survey);
        let found = compare(admin, source, name, &logs).await?;
        // Under a new name, the groups stay unchanged.
        let groups = if name == &*topic.name { offsets::plan_in_topic(admin, source).await? } else { Vec::new() };
        Ok(Self { backup, topic, name, target, survey, configs, groups, found })
    }

    /// Whether an earlier restore has completed. Applications may have used the topic since, so nothing is written.
    fn is_finished(&self) -> bool {
        self.found.equal > 0 && self.survey.is_complete() && !self.configs.is_unfinished()
    }

    async fn check(&self, admin: &mut Admin, options: &Options<'_>) -> Result<(), BackupError> {
        if let Some(conflict) = self.conflict() {
            let advice = if self.configs.is_unfinished() { &self.start_over() } else { USE_OTHER_NAME };
            return Err(rejected(&format!("topic {} exists and {conflict}. {advice}", self.name)));
        }
        let broker = BrokerSettings::read(admin).await?;
        schemas::check(admin, &broker, (self.backup, &self.survey), options).await?;
        if self.is_finished() {
            return self.check_groups_are_restored();
        }
        broker.check_records(admin, &self.survey).await?;
        if self.target.is_some() {
            self.check_permissions(admin).await?;
        } else {
            let lasting = self.configs.lasting(&self.survey);
            admin.validate_topic(&configs::new_topic(self.topic, self.name, lasting)).await?;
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

    /// The broker reports permissions only for a topic that exists.
    async fn check_permissions(&self, admin: &mut Admin) -> Result<(), BackupError> {
        let needed = [AclOperation::AlterConfigs, AclOperation::Write, AclOperation::Read];
        for operation in needed.into_iter().chain(self.lacks_partitions().then_some(AclOperation::Alter)) {
            if !admin.forbidden_topics(&BTreeSet::from([self.name]), operation).await.is_empty() {
                return Err(rejected(&format!("the client lacks the permission {operation:?} on topic {}", self.name)));
            }
        }
        Ok(())
    }

    fn lacks_partitions(&self) -> bool {
        self.target.as_ref().is_some_and(|target| !target.partitions.contains_key(&(self.topic.partition_count - 1)))
    }

    /// Returns the configs that the topic has in the end, or `None` if another client has changed its records.
    async fn write(&self, admin: &mut Admin) -> Result<Option<Configs>, BackupError> {
        let Self { backup, topic, name, survey, .. } = self;
        let temporary = self.configs.temporary(survey);
        if self.target.is_some() {
            configs::replace(admin, name, &temporary).await?;
        } else {
            all(admin.create_topics(&[configs::new_topic(topic, name, temporary)]).await?)?;
            self.check_permissions(admin).await?;
        }
        if self.lacks_partitions() {
            all(admin.create_partitions(&BTreeMap::from([(*name, topic.partition_count)])).await?)?;
        }

        // No replaced config hides a default of the broker any longer.
        let configs = ConfigPlan::read(admin, topic, name, true).await?;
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

    fn note_newer(&self, found: &Comparison) {
        if found.newer > 0 {
            warn(&format!("topic {} also has newer records, in {} further offsets", self.name, found.newer));
        }
    }

    fn warn_about_streams_state(&self) {
        let name = self.name;
        if has_internal_suffix(name) {
            warn(&format!("{name} is named like an internal topic of Kafka Streams. {RESTORE_WHOLE_APPLICATION}"));
        } else {
            for group in &self.groups {
                self.backup.warn_if_streams_application(&group.change.group_id);
            }
        }
        if self.survey.is_renumbered && name == &*self.topic.name {
            warn("the records get new offsets, so checkpoints of them in a Kafka Streams state.dir are invalid");
        }
    }

    fn print(&self, lasting: &Configs, is_dry_run: bool) -> Result<(), BackupError> {
        let name = self.name;
        let (restored, suspended) =
            if is_dry_run { ("would restore", "would suspend") } else { ("restored", "suspended") };
        if self.survey.has_append_times {
            warn(
                "the records keep their timestamps, but their timestamp type changes from LogAppendTime to CreateTime",
            );
        }
        self.warn_about_streams_state();
        if self.configs.is_compacted_by_default() {
            warn(&format!(
                "the broker's log.cleanup.policy makes topic {name} compacted, so it loses replaced and keyless records"
            ));
        }
        if lasting.contains_key(RETENTION_HOLD.name) {
            print_line(&format!(
                "{suspended} the retention of {name} for {HOURS} hours, except while the disk is nearly full, because it \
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
