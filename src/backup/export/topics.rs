//! Creates the target's topics, and sets their configs for the copy and after it.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::config::NewTopic;
use streamkeeper_base::types::{CollectMap, ErrorCode, TopicId};
use streamkeeper_client::admin::{Admin, AdminError, all};

use super::partition::Partitions;
use super::start_over;
use crate::catalog::{Catalog, Configs, Described, EXPORT_JOURNAL_PREFIX, Topic, Unsupported};
use crate::{BackupError, rejected};

const UNLIMITED: &str = "9223372036854775807";
/// With these configs, a topic accepts every batch, stores it unchanged and keeps it.
const WHILE_COPYING: [(&str, &str); 7] = [
    ("cleanup.policy", "delete"),
    ("compression.type", "producer"),
    ("message.timestamp.after.max.ms", UNLIMITED),
    ("message.timestamp.before.max.ms", UNLIMITED),
    ("message.timestamp.type", "CreateTime"),
    ("retention.bytes", "-1"),
    ("retention.ms", "-1"),
];
const BATCH_LIMIT: &str = "max.message.bytes";
/// These and the configs above decide which records a topic has. They keep the source's values, even those that are defaults.
const ESSENTIAL: [&str; 3] = [BATCH_LIMIT, "delete.retention.ms", "min.compaction.lag.ms"];
/// The values of a single node would weaken a cluster.
const OF_REPLICATION: [&str; 4] = [
    "follower.replication.throttled.replicas",
    "leader.replication.throttled.replicas",
    "min.insync.replicas",
    "unclean.leader.election.enable",
];
/// New topics get at least this many replicas, if the cluster has the brokers.
const REPLICATION_FACTOR: usize = 3;

pub(super) struct Topics {
    /// The copied topics that the target has already, and the journal.
    pub(super) existing: Described,
    /// The ids of all topics of the target.
    pub(super) ids: BTreeMap<String, TopicId>,
    /// The target's topics that are not part of this export.
    pub(super) others: BTreeSet<String>,
    pub(super) omissions: Vec<String>,
    journal: String,
    replication_factor: i16,
    defaults: Configs,
    /// Each topic's configs after the copy.
    configs: BTreeMap<String, Configs>,
}

impl Topics {
    /// Checks that the target can take the topics. Changes nothing.
    pub(super) async fn plan(
        admin: &mut Admin,
        catalog: &Catalog,
        journal: &str,
        requested_factor: Option<i16>,
    ) -> Result<Self, BackupError> {
        let mut existing = admin.list_topics().await?;
        let ids = existing.iter().map(|(name, topic)| (name.clone(), topic.topic_id)).collect_map();
        let others = existing.extract_if(.., |name, _| name != journal && !catalog.topics.contains_key(name));
        let others = others.filter(|(name, it)| !it.is_internal && !name.starts_with(EXPORT_JOURNAL_PREFIX));
        let others = others.map(|(name, _)| name).collect();
        check_existing(catalog, &existing, requested_factor)?;

        let replication_factor = if let Some(factor) = requested_factor {
            factor
        } else {
            let default =
                admin.broker_settings().await?.get("default.replication.factor").and_then(|it| it.parse().ok());
            admin.nodes().len().min(REPLICATION_FACTOR).try_into().unwrap_or(1).max(default.unwrap_or(1))
        };
        let (journal, omissions, defaults, configs) = (journal.to_owned(), Vec::new(), Configs::new(), BTreeMap::new());
        let mut topics = Self { existing, ids, others, omissions, journal, replication_factor, defaults, configs };
        topics.defaults = topics.validate(admin, Configs::new()).await?;

        let (mut unsupported, mut of_replication) = (Unsupported::default(), Unsupported::default());
        let mut accepted = BTreeSet::new();
        for (name, topic) in &catalog.topics {
            let mut configs = topics.wanted(topic);
            for (key, value) in configs.extract_if(.., |key, _| OF_REPLICATION.contains(&key.as_str())) {
                // A single node reports this value for every topic.
                if (key.as_str(), value.as_str()) != ("min.insync.replicas", "1") {
                    of_replication.add(&key, &value, format!("topic {name}"));
                }
            }
            if !accepted.contains(&configs) && topics.rejection(admin, configs.clone()).await?.is_some() {
                for (key, value) in configs.clone() {
                    let Some(error) = topics.rejection(admin, Configs::from([(key.clone(), value.clone())])).await?
                    else {
                        continue;
                    };
                    if essential_keys().any(|essential| essential == key) && topics.defaults.contains_key(&key) {
                        let advice = "change that config on the source";
                        return Err(rejected(&format!("topic {name} needs {key}={value}; {advice} ({error})")));
                    }
                    unsupported.add(&key, &value, format!("topic {name}"));
                    configs.remove(&key);
                }
            }
            accepted.insert(configs.clone());
            topics.configs.insert(name.clone(), configs);
        }
        topics.omissions.extend(unsupported.notes("which the target does not support"));
        topics.omissions.extend(of_replication.notes("because the target's own value suits its replication"));
        Ok(topics)
    }

    fn wanted(&self, topic: &Topic) -> Configs {
        let differs = |(key, value): &(&String, &String)| self.defaults.get(*key).is_some_and(|it| it != *value);
        let essential = essential_keys().filter_map(|key| topic.effective.get_key_value(key)).filter(differs);
        essential.chain(&topic.configs).map(|(key, value)| (key.clone(), value.clone())).collect_map()
    }

    fn new_topic(&self, name: &str, partition_count: usize, configs: Configs) -> NewTopic {
        let mut topic = NewTopic::new(name);
        topic.partition_count = Some(partition_count.try_into().unwrap_or(i32::MAX));
        topic.replication_factor = Some(self.replication_factor);
        topic.configs = configs;
        topic
    }

    /// Returns all configs of a new topic that sets these.
    async fn validate(&self, admin: &mut Admin, configs: Configs) -> Result<Configs, AdminError> {
        // A run that continues an export must work while a broker is down.
        let mut topic = self.new_topic(&format!("{}-check", self.journal), 1, configs);
        if self.existing.contains_key(&self.journal) {
            topic.replication_factor = Some(self.replication_factor.min(admin.nodes().len().try_into().unwrap_or(1)));
        }
        admin.validate_topic(&topic).await
    }

    async fn rejection(&self, admin: &mut Admin, configs: Configs) -> Result<Option<AdminError>, AdminError> {
        match self.validate(admin, configs).await {
            Err(error) if matches!(error.code(), Some(ErrorCode::InvalidConfig | ErrorCode::PolicyViolation)) => {
                Ok(Some(error))
            }
            validated => validated.map(|_| None),
        }
    }

    fn while_copying(&self, batch_limit: Option<&str>) -> Configs {
        let configs = WHILE_COPYING.into_iter().chain(batch_limit.map(|limit| (BATCH_LIMIT, limit)));
        let known = configs.filter(|(key, _)| self.defaults.contains_key(*key));
        known.map(|(key, value)| (key.to_owned(), value.to_owned())).collect_map()
    }

    /// Creates the missing topics and partitions, and sets the configs for the copy on the topics that will change.
    pub(super) async fn prepare(
        &mut self,
        admin: &mut Admin,
        catalog: &Catalog,
        partitions: &mut Partitions,
    ) -> Result<(), BackupError> {
        if !self.existing.contains_key(&self.journal) {
            create(admin, &self.new_topic(&self.journal, 1, self.while_copying(Some("1048588")))).await?;
        }
        let changing = partitions.iter().filter(|(_, it)| it.is_behind() || it.deleted_end().is_some());
        let changing: BTreeSet<_> = changing.map(|(key, _)| &key.topic).collect();
        for (name, topic) in &catalog.topics {
            let configs = self.while_copying(topic.effective.get(BATCH_LIMIT).map(String::as_str));
            let wanted = self.new_topic(name, topic.partition_count, configs);
            match self.existing.get(name).map(|existing| existing.partitions.len()) {
                None => drop(self.ids.insert(name.clone(), create(admin, &wanted).await?)),
                Some(count) if count < topic.partition_count || changing.contains(name) => {
                    alter(admin, &wanted, count < topic.partition_count).await?;
                }
                Some(_) => {}
            }
        }
        for (key, partition) in partitions {
            partition.last.target_id = self.ids.get(&key.topic).copied().unwrap_or_default();
        }
        Ok(())
    }

    /// Gives the topics the source's configs.
    pub(super) async fn complete(&self, admin: &mut Admin) -> Result<(), BackupError> {
        for (name, configs) in &self.configs {
            let reverted = essential_keys().filter(|key| self.defaults.contains_key(*key)).map(|key| (key, None));
            let mut changes: BTreeMap<_, _> = reverted.collect_map();
            changes.extend(configs.iter().map(|(key, value)| (key.as_str(), Some(value.as_str()))));
            admin.alter_topic_configs(name, &changes).await?;
        }
        Ok(())
    }
}

fn essential_keys<'a>() -> impl Iterator<Item = &'a str> {
    WHILE_COPYING.into_iter().map(|(key, _)| key).chain(ESSENTIAL)
}

fn check_existing(catalog: &Catalog, existing: &Described, factor: Option<i16>) -> Result<(), BackupError> {
    for (name, found) in existing {
        let Some(topic) = catalog.topics.get(name) else { continue };
        let count = found.partitions.len();
        let replicas = found.partitions.values().next().map_or(0, |partition| partition.replicas.len());
        if found.topic_id == topic.id {
            return Err(rejected(&format!(
                "topic {name} has the same id as on the source, so this is the source itself, or the cluster that it \
                 was imported from; check --target-bootstrap-server"
            )));
        } else if count > topic.partition_count {
            let reason = format!("topic {name} has {count} partitions, and {} on the source", topic.partition_count);
            return Err(start_over(name, reason));
        } else if factor.is_some_and(|factor| usize::try_from(factor) != Ok(replicas)) {
            let reason =
                format!("topic {name} has the replication factor {replicas}, which --replication-factor cannot change");
            return Err(start_over(name, reason));
        }
    }
    Ok(())
}

async fn create(admin: &mut Admin, topic: &NewTopic) -> Result<TopicId, AdminError> {
    let id = admin.create_topic_with_id(topic).await?;
    admin.await_topic(&topic.name, id).await.map(|()| id)
}

async fn alter(admin: &mut Admin, topic: &NewTopic, adds_partitions: bool) -> Result<(), AdminError> {
    let (name, count) = (topic.name.as_str(), topic.partition_count.unwrap_or(1));
    let configs = topic.configs.iter().map(|(key, value)| (key.as_str(), Some(value.as_str()))).collect_map();
    admin.alter_topic_configs(name, &configs).await?;
    if adds_partitions {
        all(admin.create_partitions(&BTreeMap::from([(name, count)])).await?)?;
    }
    admin.await_topic_change(topic).await
}
