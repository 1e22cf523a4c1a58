//! `CreateTopics` and automatic topic creation.
//!
//! Kafka's counterpart is `ReplicationControlManager.createTopics`. Each topic succeeds or fails individually. The
//! checks run in Kafka's order, so a topic with several problems gets the same error as in Kafka.

use std::collections::BTreeSet;

use streamkeeper_base::config::{Config, TopicConfig};
use streamkeeper_base::memory::StateShare;
use streamkeeper_base::types::topic_names::is_internal;
use streamkeeper_base::types::{CollectMap, ErrorCode, GroupId, MetadataImage, Rng, TopicId, TopicName};
use streamkeeper_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use streamkeeper_protocol::messages::create_topics_response::{CreatableTopicConfigs, CreatableTopicResult};
use streamkeeper_protocol::messages::{CreateTopicsRequest, CreateTopicsResponse};
use streamkeeper_protocol::{ResponseMeter, TooLarge, message, wire_uuid};

use super::configs::{Configs, check_lengths};
use super::describe::{self, ConfigEntry};
use super::replay::CollisionIndex;
use super::{
    ClusterMetadata, Effect, ITEMS_PER_REQUEST_MAX, MetadataError, PARTITIONS_PER_REQUEST_MAX, Record, TopicSpec,
    TopicValue, names,
};
use crate::{Caller, Decision, Env, ReplyTo, RequestContext};

/// The partition count of a request that leaves the choice to the broker.
const DEFAULT_PARTITION_COUNT: i32 = -1;
/// The replication factor of a request that leaves the choice to the broker.
const DEFAULT_REPLICATION_FACTOR: i16 = -1;
/// The first `CreateTopics` version whose response has the topic's configs.
const FIRST_VERSION_WITH_CONFIGS: i16 = 5;

impl ClusterMetadata {
    pub(super) fn create_topics(&self, env: &mut Env, context: &RequestContext<CreateTopicsRequest>) -> Decision<Self> {
        let request = &context.request;
        if request.topics.len() > ITEMS_PER_REQUEST_MAX {
            let reject = |(index, topic)| error_result(topic, &MetadataError::too_many_items(index));
            let topics = request.topics.iter().enumerate().map(reject).collect();
            return self.respond(context.reply(message!(CreateTopicsResponse { topics: topics })), Vec::new());
        }

        let duplicates = names::duplicates(request.topics.iter().map(|topic| &*topic.name));
        let mut reported_duplicates = BTreeSet::new();
        let limit_error = check_partition_limit(request, &env.config).err();
        let mut batch = CreationBatch::new(self, env);
        let mut outcomes: Vec<(&CreatableTopic, Result<CreatedTopic, MetadataError>)> = Vec::new();
        for topic in &request.topics {
            let outcome = if duplicates.contains(&*topic.name) {
                // A repeated name gets only one result.
                let is_first_occurrence = reported_duplicates.insert(&*topic.name);
                if !is_first_occurrence {
                    continue;
                }
                Err(MetadataError::invalid_request("Duplicate topic name."))
            } else if let Some(error) = &limit_error {
                Err(error.clone())
            } else {
                batch.create(env, topic)
            };
            outcomes.push((topic, outcome));
        }

        let mut meter = ResponseMeter::new(env.config.response_bytes_max());
        let results = outcomes.into_iter().map(|(topic, outcome)| match outcome {
            Ok(created) => created_result(&self.image, &env.config, topic, &created, context.version, &mut meter),
            Err(error) => error_result(topic, &error),
        });
        let response = message!(CreateTopicsResponse { topics: results.collect() });
        let records = if request.validate_only { Vec::new() } else { batch.records };
        self.respond(context.reply(response), records)
    }

    /// Creates a streams group's internal topics. A topic that already exists with the right partition count is a
    /// success.
    pub(super) fn create_internal_topics(&self, env: &mut Env, group: GroupId, topics: &[TopicSpec]) -> Decision<Self> {
        let mut batch = CreationBatch::new(self, env);
        let mut results = Vec::with_capacity(topics.len());
        for topic in topics {
            let message = match batch.create_from_spec(env, topic) {
                Ok(()) => None,
                Err(error) => Some(error.message.unwrap_or_default()),
            };
            results.push((topic.name.clone(), message));
        }
        Decision {
            records: batch.records,
            effects: vec![Effect::InternalTopicResults { group, results }],
            required_lsn: self.image.lsn,
            ..Decision::empty()
        }
    }

    /// Auto-creates topics named in a `Metadata` request, up to the per-request limits. Topics beyond those limits are
    /// created only if a later request names them again. The response has only the first refusal.
    pub(super) fn auto_create_topics(&self, env: &mut Env, to: ReplyTo, topics: &[TopicName]) -> Decision<Self> {
        let mut batch = CreationBatch::new(self, env);
        let mut first_refusal = None;
        for name in topics {
            if names::CLUSTER_METADATA == name.as_str() {
                continue;
            }
            let spec = if is_internal(name) {
                super::internal_topics::topic_spec(name)
            } else {
                TopicSpec {
                    name: name.clone(),
                    partition_count: DEFAULT_PARTITION_COUNT,
                    replication_factor: DEFAULT_REPLICATION_FACTOR,
                    configs: Vec::new(),
                }
            };
            let refusal = batch.create_from_spec(env, &spec).err();
            first_refusal = first_refusal.or(refusal.filter(|error| error.code != ErrorCode::TopicAlreadyExists));
        }

        let topics = first_refusal.iter().map(|error| error_result(&CreatableTopic::default(), error)).collect();
        let caller = Caller::<CreateTopicsRequest>::internal(to);
        self.respond(caller.reply(message!(CreateTopicsResponse { topics: topics })), batch.records)
    }
}

/// Enforces the per-request partition limit. This error takes precedence over per-topic validation.
fn check_partition_limit(request: &CreateTopicsRequest, config: &Config) -> Result<(), MetadataError> {
    let mut total = 0i64;
    for topic in &request.topics {
        let count = match (topic.assignments.len(), topic.num_partitions) {
            (0, DEFAULT_PARTITION_COUNT) => i64::from(config.num_partitions),
            (0, count) => i64::from(count.max(0)),
            (assigned, _) => i64::try_from(assigned).unwrap_or(i64::MAX),
        };
        total = total.saturating_add(count);
        if total > PARTITIONS_PER_REQUEST_MAX {
            return Err(MetadataError::too_many_partitions("partitions"));
        }
    }
    Ok(())
}

/// The details of a created topic that go into the response.
struct CreatedTopic {
    id: TopicId,
    partition_count: i32,
    configs: Configs,
}

/// The topics created so far in one decision. Later topics are validated against these as well as the image.
struct CreationBatch<'a> {
    metadata: &'a ClusterMetadata,
    records: Vec<Record>,
    names: BTreeSet<TopicName>,
    collisions: CollisionIndex,
    ids: BTreeSet<TopicId>,
    /// The number of partitions in the cluster, including those of this batch.
    total_partitions: i64,
    partitions_created: i64,
    /// The memory for topics, including those of this batch.
    memory: StateShare,
}

impl<'a> CreationBatch<'a> {
    fn new(metadata: &'a ClusterMetadata, env: &Env) -> Self {
        Self {
            metadata,
            records: Vec::new(),
            names: BTreeSet::new(),
            collisions: CollisionIndex::default(),
            ids: BTreeSet::new(),
            total_partitions: metadata.total_partitions,
            memory: metadata.memory(env),
            partitions_created: 0,
        }
    }

    fn create(&mut self, env: &mut Env, topic: &CreatableTopic) -> Result<CreatedTopic, MetadataError> {
        if &*topic.name == names::CLUSTER_METADATA {
            let message = format!("Creation of internal topic {} is prohibited.", &*topic.name);
            return Err(MetadataError::invalid_request(message));
        }
        self.check_name(&topic.name)?;

        let image = &self.metadata.image;
        let configs = requested_configs(topic)?;
        check_configs(image, &env.config, &configs)?;

        let partition_count = if topic.assignments.is_empty() {
            check_replication_factor(topic.replication_factor)?;
            resolve_partition_count(topic.num_partitions, &env.config)?
        } else {
            check_counts_unset(topic)?;
            assigned_partition_count(image.node_id, &topic.assignments)?
        };
        check_enough_brokers(topic.replication_factor, &env.config)?;
        self.add(env, &topic.name, partition_count, configs)
    }

    fn create_from_spec(&mut self, env: &mut Env, spec: &TopicSpec) -> Result<(), MetadataError> {
        if let Some(topic) = self.metadata.image.topic(&spec.name) {
            if spec.partition_count <= 0 || spec.partition_count == topic.partition_count {
                return Ok(());
            }
            let message = format!(
                "Topic '{}' already exists with {} partition(s) instead of {}.",
                spec.name, topic.partition_count, spec.partition_count
            );
            return Err(MetadataError::new(ErrorCode::TopicAlreadyExists, message));
        }

        self.check_name(&spec.name)?;
        let configs: Configs = spec.configs.iter().cloned().collect_map();
        check_configs(&self.metadata.image, &env.config, &configs)?;
        check_enough_brokers(spec.replication_factor, &env.config)?;
        let count = if spec.partition_count == 0 { DEFAULT_PARTITION_COUNT } else { spec.partition_count };
        let partition_count = resolve_partition_count(count, &env.config)?;
        self.add(env, &spec.name, partition_count, configs)?;
        Ok(())
    }

    fn check_name(&self, name: &str) -> Result<(), MetadataError> {
        names::check(name)?;
        if self.metadata.image.topic(name).is_some() || self.names.contains(name) {
            return Err(MetadataError::new(ErrorCode::TopicAlreadyExists, format!("Topic '{name}' already exists.")));
        }
        // Kafka misses collisions within one request. We reject the second name, as if it came in a later request.
        if let Some(other) = self.metadata.collisions.collision(name).or_else(|| self.collisions.collision(name)) {
            let message = format!("Topic '{name}' collides with existing topic: {other}");
            return Err(MetadataError::new(ErrorCode::InvalidTopicException, message));
        }
        Ok(())
    }

    fn add(
        &mut self,
        env: &mut Env,
        name: &str,
        partition_count: i32,
        configs: Configs,
    ) -> Result<CreatedTopic, MetadataError> {
        self.partitions_created = self.partitions_created.saturating_add(i64::from(partition_count));
        if self.partitions_created > PARTITIONS_PER_REQUEST_MAX {
            return Err(MetadataError::too_many_partitions("partitions"));
        }
        let total_partitions = check_max_partitions(self.total_partitions, i64::from(partition_count), &env.config)?;

        let name = TopicName::from(name);
        let id = match self.metadata.reusable_ids.get(&name) {
            Some(id) => *id,
            None => self.new_id(&mut env.rng),
        };
        let value = TopicValue { name: name.clone(), partition_count, configs: configs.clone() };
        let record = Record::Topic { topic_id: id, value: Some(value) };
        self.metadata.reserve(&mut self.memory, &record)?;

        self.total_partitions = total_partitions;
        self.collisions.insert(&name);
        self.names.insert(name);
        self.ids.insert(id);
        self.records.push(record);
        Ok(CreatedTopic { id, partition_count, configs })
    }

    /// Generates a random unused id. Ids that start with `-` are skipped because Kafka's tools would parse them as
    /// options.
    fn new_id(&self, rng: &mut Rng) -> TopicId {
        loop {
            let id = TopicId::from_bytes(rng.uuid_bytes());
            let is_taken = self.metadata.image.topics_by_id.contains_key(&id) || self.ids.contains(&id);
            if !is_taken && !id.to_string().starts_with('-') {
                return id;
            }
        }
    }
}

/// Enforces `max.partitions` and returns the new partition total.
pub(super) fn check_max_partitions(total: i64, additional: i64, config: &Config) -> Result<i64, MetadataError> {
    let total_after = total.saturating_add(additional);
    if total_after > i64::from(config.max_partitions) {
        let message = format!(
            "Adding {additional} partition(s) would bring the total to {total_after}, but max.partitions is {}.",
            config.max_partitions
        );
        return Err(MetadataError::new(ErrorCode::InvalidPartitions, message));
    }
    Ok(total_after)
}

/// Collects a topic's requested configs. If a key is repeated, the last value wins.
fn requested_configs(topic: &CreatableTopic) -> Result<Configs, MetadataError> {
    let mut configs = Configs::new();
    let mut null_valued = BTreeSet::new();
    for config in &topic.configs {
        if let Some(value) = &config.value {
            configs.insert(config.name.to_string(), value.to_string());
        } else {
            null_valued.insert(&*config.name);
        }
    }
    if null_valued.is_empty() {
        return Ok(configs);
    }
    let null_keys: Vec<&str> = null_valued.into_iter().collect();
    let message = format!("Null value not supported for topic configs: {}", null_keys.join(","));
    Err(MetadataError::invalid_config(message))
}

fn check_configs(image: &MetadataImage, config: &Config, configs: &Configs) -> Result<(), MetadataError> {
    check_lengths(configs)?;
    TopicConfig::validate(config, &image.broker_configs, configs)
        .map_err(|error| MetadataError::invalid_config(error.message))
}

fn check_replication_factor(replication_factor: i16) -> Result<(), MetadataError> {
    if replication_factor <= 0 && replication_factor != DEFAULT_REPLICATION_FACTOR {
        let message = "Replication factor must be larger than 0, or -1 to use the default value.";
        return Err(MetadataError::new(ErrorCode::InvalidReplicationFactor, message));
    }
    Ok(())
}

fn check_enough_brokers(replication_factor: i16, config: &Config) -> Result<(), MetadataError> {
    if !config.accepts_replication_factor(replication_factor) {
        let message = format!(
            "Unable to replicate the partition {replication_factor} time(s): The target replication factor of \
             {replication_factor} cannot be reached because only 1 broker(s) are registered or some brokers have all \
             their log directories cordoned."
        );
        return Err(MetadataError::new(ErrorCode::InvalidReplicationFactor, message));
    }
    Ok(())
}

fn resolve_partition_count(requested: i32, config: &Config) -> Result<i32, MetadataError> {
    match requested {
        DEFAULT_PARTITION_COUNT => Ok(config.num_partitions),
        1.. => Ok(requested),
        _ => {
            let message = "Number of partitions was set to an invalid non-positive value.";
            Err(MetadataError::new(ErrorCode::InvalidPartitions, message))
        }
    }
}

fn check_counts_unset(topic: &CreatableTopic) -> Result<(), MetadataError> {
    let has_replication_factor = topic.replication_factor != DEFAULT_REPLICATION_FACTOR;
    let has_partition_count = topic.num_partitions != DEFAULT_PARTITION_COUNT;
    if !has_replication_factor && !has_partition_count {
        return Ok(());
    }

    let field = if has_replication_factor { "replication factor" } else { "numPartitions" };
    let message = format!("A manual partition assignment was specified, but {field} was not set to -1.");
    Err(MetadataError::invalid_request(message))
}

fn assigned_partition_count(node_id: i32, assignments: &[CreatableReplicaAssignment]) -> Result<i32, MetadataError> {
    let invalid = |message: String| Err(MetadataError::new(ErrorCode::InvalidReplicaAssignment, message));
    let mut indexes = BTreeSet::new();
    for assignment in assignments {
        if !indexes.insert(assignment.partition_index) {
            let index = assignment.partition_index;
            return invalid(format!("Found multiple manual partition assignments for partition {index}"));
        }
        check_assigned_brokers(node_id, &assignment.broker_ids)?;
    }

    match i32::try_from(indexes.len()) {
        Ok(count) if indexes.iter().copied().eq(0..count) => Ok(count),
        _ => invalid("partitions should be a consecutive 0-based integer sequence".to_owned()),
    }
}

/// Validates a manual replica assignment. With a single broker, it must list exactly that broker.
pub fn check_assigned_brokers(node_id: i32, broker_ids: &[i32]) -> Result<(), MetadataError> {
    let invalid = |message: String| Err(MetadataError::new(ErrorCode::InvalidReplicaAssignment, message));
    if broker_ids.is_empty() {
        return invalid("The manual partition assignment includes an empty replica list.".to_owned());
    }

    for (index, id) in broker_ids.iter().enumerate() {
        if *id != node_id {
            let message =
                format!("The manual partition assignment includes broker {id}, but no such broker is registered.");
            return invalid(message);
        }
        // Every earlier entry is this broker too.
        if index > 0 {
            return invalid(format!("The manual partition assignment includes the broker {id} more than once."));
        }
    }
    Ok(())
}

fn created_result(
    image: &MetadataImage,
    config: &Config,
    topic: &CreatableTopic,
    created: &CreatedTopic,
    version: i16,
    meter: &mut ResponseMeter,
) -> CreatableTopicResult {
    let configs = if version >= FIRST_VERSION_WITH_CONFIGS {
        meter.add(|| created_configs(image, config, created))
    } else {
        Ok(Vec::new())
    };
    message!(CreatableTopicResult {
        name: topic.name.clone(),
        topic_id: wire_uuid(created.id),
        error_message: None,
        // The topic is created even if its configs do not fit the response.
        topic_config_error_code: if configs.is_ok() { 0 } else { TooLarge::CODE.code() },
        num_partitions: created.partition_count,
        replication_factor: 1,
        configs: Some(configs.unwrap_or_default()),
    })
}

fn created_configs(image: &MetadataImage, config: &Config, created: &CreatedTopic) -> Vec<CreatableTopicConfigs> {
    let mut configs = describe::topic_configs(image, config, &created.configs);
    // `CreateTopics` echoes requested values verbatim, whereas `DescribeConfigs` returns them normalized.
    for entry in &mut configs {
        if let Some(requested) = created.configs.get(&entry.name) {
            entry.value = Some(requested.clone());
        }
    }
    let mut configs: Vec<_> = configs.into_iter().map(to_wire_config).collect();
    configs.shrink_to_fit();
    configs
}

fn to_wire_config(entry: ConfigEntry) -> CreatableTopicConfigs {
    message!(CreatableTopicConfigs {
        name: entry.name.into(),
        value: entry.value.map(Into::into),
        read_only: entry.is_read_only,
        config_source: entry.source,
        is_sensitive: entry.is_sensitive,
    })
}

fn error_result(topic: &CreatableTopic, error: &MetadataError) -> CreatableTopicResult {
    message!(CreatableTopicResult {
        name: topic.name.clone(),
        error_code: error.code.code(),
        error_message: error.wire_message(),
        configs: Some(Vec::new()),
    })
}
