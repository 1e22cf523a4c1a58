//! The cluster metadata state machine (see [`crate`]). It owns topics and dynamic configs and publishes them as
//! a [`MetadataImage`].
//!
//! Kafka's counterparts are `ReplicationControlManager` and `ConfigurationControlManager`. Each request produces one
//! decision and so one journal entry, but its topics and resources succeed or fail individually.
//!
//! Read-only requests bypass the state machine. They are functions of an image that is already durable:
//! [`describe_configs`] and [`list_config_resources`].

mod alter;
mod alter_broker;
mod configs;
mod create;
mod create_partitions;
mod delete;
mod describe;
mod error;
mod internal_topics;
mod invariants;
mod leader_epoch;
mod legacy_alter;
mod memory;
mod names;
mod records;
mod replay;

use std::collections::BTreeMap;
use std::sync::Arc;

pub use create::check_assigned_brokers;
pub use describe::{describe_configs, list_config_resources, source as config_source};
pub use error::MetadataError;
pub use names::CLUSTER_METADATA;
pub use records::{ClusterValue, ConfigValue, Record, TopicValue};
pub use streamkeeper_protocol::config_ids::{SUBTRACT, resource as config_resource};

use streamkeeper_base::types::{ClusterId, GroupId, Lsn, MetadataImage, TopicId, TopicName};
use streamkeeper_protocol::messages::{
    AlterConfigsRequest, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    IncrementalAlterConfigsRequest,
};

use crate::{CheckedResponse, Decision, Env, ReplyTo, RequestContext, StateMachine};

/// Maximum number of partitions that one request may create, as in Kafka.
const PARTITIONS_PER_REQUEST_MAX: i64 = 10_000;

/// Maximum number of topics or resources in one request that changes metadata, so that no request blocks the sequencer
/// for long. `DescribeConfigs` applies the same limit to resources other than topics.
const ITEMS_PER_REQUEST_MAX: usize = 10_000;

/// Maximum length of a config name, config value or group name: the longest string that every API version can encode.
const STRING_BYTES_MAX: usize = 32_767;

/// Hard state: the latest metadata image and indexes derived from it.
#[derive(Debug, Default)]
pub struct ClusterMetadata {
    image: Arc<MetadataImage>,
    collisions: replay::CollisionIndex,
    /// The partition count summed over all topics.
    total_partitions: i64,
    /// The estimated memory of the topics and the group configs.
    memory_bytes: usize,
    /// See [`ClusterMetadata::reuse_ids`]. Not persisted.
    reusable_ids: BTreeMap<TopicName, TopicId>,
}

/// A topic that the broker creates automatically: a streams group's internal topic, or a topic named in a `Metadata`
/// request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicSpec {
    pub name: TopicName,
    /// -1 for the default.
    pub partition_count: i32,
    /// -1 for the default.
    pub replication_factor: i16,
    pub configs: Vec<(String, String)>,
}

/// Inputs to the metadata state machine.
#[derive(Debug)]
pub enum Input {
    CreateTopics(RequestContext<CreateTopicsRequest>),
    DeleteTopics(RequestContext<DeleteTopicsRequest>),
    CreatePartitions(RequestContext<CreatePartitionsRequest>),
    IncrementalAlterConfigs(RequestContext<IncrementalAlterConfigsRequest>),
    AlterConfigs(RequestContext<AlterConfigsRequest>),
    /// Creates a streams group's internal topics. The result is reported in [`Effect::InternalTopicResults`].
    CreateInternalTopics {
        group: GroupId,
        topics: Vec<TopicSpec>,
    },
    /// Auto-creates topics, skipping those that exist. The reply has no content. It only signals that every topic that
    /// could be created is now in the image.
    AutoCreateTopics {
        to: ReplyTo,
        topics: Vec<TopicName>,
    },
    /// Bumps the leader epoch of all partitions at broker startup.
    BeginLeaderEpoch {
        /// The highest epoch that clients may have seen, even if it is not stored here. The new epoch must exceed it.
        last_seen: i32,
        is_rollback: bool,
    },
}

/// Effects on other state machines and on storage.
#[derive(Debug, PartialEq, Eq)]
pub enum Effect {
    /// The result of [`Input::CreateInternalTopics`]: each topic, with an error message if it could not be created.
    InternalTopicResults { group: GroupId, results: Vec<(TopicName, Option<String>)> },
    /// These topics were deleted. Their committed offsets, partition state and logs must be removed.
    TopicsDeleted { topics: Vec<(TopicId, TopicName)> },
}

impl StateMachine for ClusterMetadata {
    type Input = Input;
    type View<'a> = ();
    type Record = Record;
    type Reply = CheckedResponse;
    type Effect = Effect;
    type Soft = ();
    type Scope = ();

    fn decide(&self, (): &mut (), env: &mut Env, (): (), input: Input) -> Decision<Self> {
        let decision = match input {
            Input::CreateTopics(context) => self.create_topics(env, &context),
            Input::DeleteTopics(context) => self.delete_topics(env, &context),
            Input::CreatePartitions(context) => self.create_partitions(env, &context),
            Input::IncrementalAlterConfigs(context) => self.incremental_alter_configs(env, &context),
            Input::AlterConfigs(context) => self.alter_configs(env, &context),
            Input::CreateInternalTopics { group, topics } => self.create_internal_topics(env, group, &topics),
            Input::AutoCreateTopics { to, topics } => self.auto_create_topics(env, to, &topics),
            Input::BeginLeaderEpoch { last_seen, is_rollback } => self.begin_leader_epoch(env, last_seen, is_rollback),
        };
        self.assert_valid_changes(&decision.records);
        decision
    }

    fn replay(&mut self, lsn: Lsn, record: &Record) {
        self.apply(lsn, record);
    }

    fn on_loaded(&self, _env: &mut Env) {}

    fn scope(_input: &Input) {}

    fn reset(&self, _soft: &mut (), _env: &mut Env, _scope: ()) -> Vec<ReplyTo> {
        Vec::new()
    }
}

impl ClusterMetadata {
    /// The latest image, including every record replayed so far.
    pub fn image(&self) -> &Arc<MetadataImage> {
        &self.image
    }

    /// Sets the cluster id and node id. They need no record because they are stored in the data directory itself.
    pub fn set_identity(&mut self, cluster_id: ClusterId, node_id: i32) {
        let image = Arc::make_mut(&mut self.image);
        image.cluster_id = cluster_id;
        image.node_id = node_id;
    }

    /// When a topic named in `ids` is next created, it gets the mapped id. Each id is used once.
    pub fn reuse_ids(&mut self, ids: BTreeMap<TopicName, TopicId>) {
        self.reusable_ids = ids;
    }

    /// Builds a decision from a reply and its records. The reply is held until the latest metadata change is durable.
    fn respond(&self, (to, response): (ReplyTo, CheckedResponse), records: Vec<Record>) -> Decision<Self> {
        Decision { records, ..Decision::reply(to, response, self.image.lsn) }
    }
}

#[cfg(test)]
mod tests;
