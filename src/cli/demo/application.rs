//! The demo's application: its instances, the producer of its input, and everything that it creates on the broker.

use std::collections::BTreeMap;
use std::time::Duration;

use streamkeeper_base::config::NewTopic;
use streamkeeper_batch::Compression;
use streamkeeper_client::admin::{Admin, ConfigResourceType, DescribeGroupsOptions, GroupDetails, all};
use streamkeeper_client::records::{Producer, Record};
use streamkeeper_platform::clock::Clock;

use super::instance::Instance;
use super::{DemoError, Names};

/// The number of partitions of the source topic, and so the number of tasks.
pub(super) const TASK_COUNT: usize = 4;
/// Each step writes each word once. A word always goes to the same partition.
const WORDS: [&str; 4 * TASK_COUNT] = [
    "alder", "ash", "aspen", "beech", "birch", "cedar", "elm", "fir", "hazel", "larch", "maple", "oak", "pine",
    "rowan", "spruce", "willow",
];
/// A replica counts as caught up at this lag. Kafka's default exceeds all that the demo writes.
const RECOVERY_LAG: usize = 20;
/// The steps after which a new replica needs a warm-up.
const STEPS_UNTIL_STATEFUL: usize = 2 * RECOVERY_LAG * TASK_COUNT / WORDS.len();

pub(super) struct Application {
    names: Names,
    admin: Admin,
    instances: BTreeMap<&'static str, Instance>,
    /// The producer of the input, once the source topic exists.
    producer: Option<Producer>,
    steps_with_input: usize,
}

impl Application {
    pub(super) fn new(names: Names, admin: Admin) -> Self {
        Self { names, admin, instances: BTreeMap::new(), producer: None, steps_with_input: 0 }
    }

    fn group_configs() -> [(String, Option<String>); 3] {
        [
            ("streams.acceptable.recovery.lag", RECOVERY_LAG.to_string()),
            ("streams.num.standby.replicas", 0.to_string()),
            ("streams.num.warmup.replicas", (TASK_COUNT / 2).to_string()),
        ]
        .map(|(name, value)| (name.to_owned(), Some(value)))
    }

    pub(super) async fn configure_group(&mut self) -> Result<(), DemoError> {
        Ok(self.admin.alter_configs(ConfigResourceType::Group, &self.names.group, &Self::group_configs()).await?)
    }

    /// Creates the source topic. From now on, each step writes to it.
    pub(super) async fn start_input(&mut self) -> Result<(), DemoError> {
        let partitions = TASK_COUNT.try_into().expect("there are few tasks");
        all(self.admin.create_topics(&[NewTopic::new(&self.names.source).partitions(partitions)]).await?)?;
        self.producer = Some(Producer::new(Compression::None, 0, false));
        Ok(())
    }

    /// Whether the stores are so large that a task moves only after a warm-up.
    pub(super) fn needs_warmups(&self) -> bool {
        self.steps_with_input > STEPS_UNTIL_STATEFUL
    }

    pub(super) fn start_instance(&mut self, id: &'static str, revocation_delay: Duration) {
        self.instances.insert(id, Instance::new(id, self.admin.fork(), revocation_delay));
    }

    /// Closes the instance's connections. Its member does not leave the group.
    pub(super) fn kill_instance(&mut self, id: &str) {
        self.instances.remove(id);
    }

    /// Stops the input and all instances, and lets their members leave the group.
    pub(super) async fn stop(&mut self) -> Result<(), DemoError> {
        self.producer = None;
        self.instances.clear();
        if let Some(group) = self.describe().await? {
            self.admin.remove_members(&group).await?;
        }
        Ok(())
    }

    /// Writes some input, lets each instance work, and describes the group.
    pub(super) async fn step(&mut self) -> Result<Option<GroupDetails>, DemoError> {
        if let Some(producer) = &mut self.producer {
            let timestamp = Clock::system().wall();
            for ((word, partition), number) in WORDS.into_iter().zip((0..).take(TASK_COUNT).cycle()).zip(0..) {
                let record = Record { timestamp, value: Some(word.into()), ..Record::default() };
                producer.add(&mut self.admin, &self.names.source, Some(partition), number, record).await?;
            }
            producer.flush(&mut self.admin).await?;
            self.steps_with_input += 1;
        }
        for instance in self.instances.values_mut() {
            instance.step(&self.names).await?;
        }
        self.describe().await
    }

    async fn describe(&mut self) -> Result<Option<GroupDetails>, DemoError> {
        let options = DescribeGroupsOptions::default();
        let described = self.admin.describe_existing_groups(&[&self.names.group], &options).await?;
        Ok(all(described)?.into_values().next())
    }

    /// Deletes whatever exists of the group, its configs and its topics.
    pub(super) async fn remove(&mut self) -> Result<(), DemoError> {
        // An interrupted step may have left a response on the connection.
        self.admin = self.admin.fork();
        self.stop().await?;
        let Names { group, source, changelog } = &self.names;
        let groups = self.admin.delete_groups(&[group]).await?;
        let topics = self.admin.delete_topics(&[source, changelog]).await?;
        let mut errors = groups.into_values().chain(topics.into_values()).filter_map(Result::err);
        if let Some(error) = errors.find(|error| !error.is_group_not_found() && !error.is_unknown_topic()) {
            return Err(error.into());
        }
        let unset = Self::group_configs().map(|(name, _)| (name, None));
        Ok(self.admin.alter_configs(ConfigResourceType::Group, group, &unset).await?)
    }
}
