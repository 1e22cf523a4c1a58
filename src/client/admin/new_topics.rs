//! Creates topics and partitions.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use streamkeeper_base::config::NewTopic;
use streamkeeper_base::types::{CollectMap, TopicId};
use streamkeeper_protocol::config_ids::resource::TOPIC;
use streamkeeper_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use streamkeeper_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use streamkeeper_protocol::messages::describe_configs_request::DescribeConfigsResource;
use streamkeeper_protocol::messages::metadata_request::MetadataRequestTopic;
use streamkeeper_protocol::messages::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest, CreateTopicsResponse,
    DescribeConfigsRequest, DescribeConfigsResponse, MetadataRequest, MetadataResponse,
};
use streamkeeper_protocol::{Exchange, message, topic_id};

use super::error::{Subject, check};
use super::topics::TopicResult;
use super::{Admin, AdminError, ByTopic};

/// The first `CreateTopics` version that accepts -1 for the default partition count and replication factor.
const DEFAULTS_FROM: i16 = 4;

impl Admin {
    /// Creates topics.
    ///
    /// # Errors
    /// Returns an [`AdminError`] if the whole request fails. Per-topic errors, such as `TOPIC_ALREADY_EXISTS`, are
    /// returned in the map.
    pub async fn create_topics(&mut self, topics: &[NewTopic]) -> Result<ByTopic<()>, AdminError> {
        self.send_create_topics(topics, |_| ()).await
    }

    /// Creates a topic and returns its id, which is zero before Kafka 2.8.
    #[doc(hidden)]
    pub async fn create_topic_with_id(&mut self, topic: &NewTopic) -> Result<TopicId, AdminError> {
        let id = OnceLock::new();
        let on_created = |created| {
            id.get_or_init(|| created);
        };
        let result = self.send_create_topics(std::slice::from_ref(topic), on_created).await?.remove(&topic.name);
        result.ok_or_else(|| AdminError::NotAnswered(Subject::Topic(topic.name.clone())))??;
        Ok(id.into_inner().unwrap_or_default())
    }

    /// Waits until every broker lists a new topic. They learn of it after the controller has created it. An id of zero
    /// matches any.
    #[doc(hidden)]
    pub async fn await_topic(&mut self, name: &str, id: TopicId) -> Result<(), AdminError> {
        let topics = Some(vec![message!(MetadataRequestTopic { name: Some(name.into()) })]);
        let request = message!(MetadataRequest { topics: topics, allow_auto_topic_creation: false });
        let has_topic = |response: MetadataResponse| {
            let mut listed = response.topics.iter().filter(|topic| topic.error_code == 0);
            listed.any(|topic| id == TopicId::ZERO || topic_id(topic.topic_id) == id)
        };
        let mut retries = self.cluster.begin_call();
        for node_id in self.cluster.nodes().keys().copied().collect::<Vec<_>>() {
            // A broker that cannot be reached serves no stale metadata either.
            while self.cluster.send(Some(node_id), i16::MAX, |_| request.clone()).await.is_ok_and(|it| !has_topic(it)) {
                retries.wait(Some(AdminError::NotAnswered(Subject::Topic(name.to_owned())))).await?;
            }
        }
        Ok(())
    }

    /// Waits until every broker reports these configs of a topic, and at least this partition count.
    #[doc(hidden)]
    pub async fn await_topic_change(&mut self, topic: &NewTopic) -> Result<(), AdminError> {
        let name = topic.name.as_str();
        let topics = Some(vec![message!(MetadataRequestTopic { name: Some(name.into()) })]);
        let metadata = message!(MetadataRequest { topics: topics, allow_auto_topic_creation: false });
        let count = topic.partition_count.and_then(|count| usize::try_from(count).ok()).unwrap_or(0);
        let lacks_partitions =
            |response: MetadataResponse| response.topics.iter().any(|it| it.partitions.len() < count);
        let resource = message!(DescribeConfigsResource {
            resource_type: TOPIC,
            resource_name: name.into(),
            configuration_keys: None
        });
        let configs = message!(DescribeConfigsRequest { resources: vec![resource] });
        let lacks_configs = |response: DescribeConfigsResponse| {
            let mut entries = response.results.iter().flat_map(|result| &result.configs);
            entries.any(|it| topic.configs.get(&*it.name).is_some_and(|value| it.value.as_deref() != Some(value)))
        };
        let mut retries = self.cluster.begin_call();
        for node_id in self.cluster.nodes().keys().copied().map(Some).collect::<Vec<_>>() {
            while self.cluster.send(node_id, i16::MAX, |_| metadata.clone()).await.is_ok_and(lacks_partitions)
                || self.cluster.send(node_id, i16::MAX, |_| configs.clone()).await.is_ok_and(lacks_configs)
            {
                retries.wait(Some(AdminError::NotAnswered(Subject::Topic(name.to_owned())))).await?;
            }
        }
        Ok(())
    }

    async fn send_create_topics(
        &mut self,
        topics: &[NewTopic],
        on_created: impl Fn(TopicId),
    ) -> Result<ByTopic<()>, AdminError> {
        let build = |version, timeout_ms| {
            let topics = topics.iter().map(|topic| creatable_topic(topic, version)).collect();
            message!(CreateTopicsRequest { topics: topics, timeout_ms: timeout_ms })
        };
        let read = |response: &CreateTopicsResponse| {
            for created in response.topics.iter().filter(|topic| topic.error_code == 0) {
                on_created(topic_id(created.topic_id));
            }
            let topics = response.topics.iter();
            topics
                .map(|topic| TopicResult::new(&topic.name, topic.error_code, topic.error_message.as_deref()))
                .collect()
        };
        self.change_topics(build, read).await
    }

    /// Has the broker validate the creation of a topic, and returns the configs that the topic would have.
    #[doc(hidden)]
    pub async fn validate_topic(&mut self, topic: &NewTopic) -> Result<BTreeMap<String, String>, AdminError> {
        let request = message!(CreateTopicsRequest {
            topics: vec![creatable_topic(topic, DEFAULTS_FROM)],
            timeout_ms: self.cluster.request_timeout_ms(),
            validate_only: true,
        });
        let subject = || Subject::Topic(topic.name.clone());
        let result =
            self.send_to_any(&request).await?.topics.pop().ok_or_else(|| AdminError::NotAnswered(subject()))?;
        check(result.error_code, result.error_message.as_deref(), subject)?;
        check(result.topic_config_error_code, Some("cannot read its configs"), subject)?;
        let configs = result.configs.into_iter().flatten();
        Ok(configs.filter_map(|config| Some((config.name.to_string(), config.value?.to_string()))).collect_map())
    }

    /// Increases the partition count of each topic to the given total.
    ///
    /// Keyed records may map to different partitions afterwards.
    ///
    /// # Errors
    /// Returns an [`AdminError`] if the whole request fails. Per-topic errors, such as `INVALID_PARTITIONS`, are
    /// returned in the map.
    pub async fn create_partitions(&mut self, counts: &BTreeMap<&str, i32>) -> Result<ByTopic<()>, AdminError> {
        self.send_create_partitions(counts, false).await
    }

    /// Has the broker validate new partition counts without applying them.
    #[doc(hidden)]
    pub async fn validate_partitions(&mut self, counts: &BTreeMap<&str, i32>) -> Result<ByTopic<()>, AdminError> {
        self.send_create_partitions(counts, true).await
    }

    async fn send_create_partitions(
        &mut self,
        counts: &BTreeMap<&str, i32>,
        validate_only: bool,
    ) -> Result<ByTopic<()>, AdminError> {
        let protection = self.protection;
        let build = |version, timeout_ms| {
            let topic = |(name, count): (&&str, &i32)| {
                message!(CreatePartitionsTopic { name: (*name).into(), count: *count, assignments: None })
            };
            let topics = counts.iter().map(topic).collect();
            message!(CreatePartitionsRequest {
                topics: topics,
                timeout_ms: timeout_ms,
                validate_only: validate_only,
                unknown_tagged_fields: protection.fields(CreatePartitionsRequest::has_tags(version))
            })
        };
        let read = |response: &CreatePartitionsResponse| {
            let topics = response.results.iter();
            topics
                .map(|topic| TopicResult::new(&topic.name, topic.error_code, topic.error_message.as_deref()))
                .collect()
        };
        self.change_topics(build, read).await
    }
}

/// Converts a topic to its form in the given `CreateTopics` version.
#[doc(hidden)]
pub fn creatable_topic(topic: &NewTopic, version: i16) -> CreatableTopic {
    // Older brokers require explicit values, so send their usual default of 1.
    let default: i16 = if version < DEFAULTS_FROM { 1 } else { -1 };
    let config = |(name, value): (&String, &String)| {
        message!(CreatableTopicConfig { name: name.as_str().into(), value: Some(value.as_str().into()) })
    };
    message!(CreatableTopic {
        name: topic.name.as_str().into(),
        num_partitions: topic.partition_count.unwrap_or(default.into()),
        replication_factor: topic.replication_factor.unwrap_or(default),
        configs: topic.configs.iter().map(config).collect(),
    })
}
