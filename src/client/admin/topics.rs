//! Lists, describes and deletes topics.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::{CollectMap, ErrorCode, TopicId};
use streamkeeper_protocol::messages::delete_topics_request::DeleteTopicState;
use streamkeeper_protocol::messages::metadata_request::MetadataRequestTopic;
use streamkeeper_protocol::messages::metadata_response::MetadataResponseTopic;
use streamkeeper_protocol::messages::{DeleteTopicsRequest, DeleteTopicsResponse, MetadataRequest};
use streamkeeper_protocol::{Exchange, message, topic_id, wire_uuid};

use super::connect::Retries;
use super::erased::AdminRequest;
use super::error::{Subject, check};
use super::{Admin, AdminError, ByTopic, Node, all};

/// The first `DeleteTopics` version that identifies topics by name or id.
const DELETE_BY_NAME_OR_ID_FROM: i16 = 6;

/// The description of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicDescription {
    /// The topic name.
    pub name: String,
    /// The topic id, or zero if the broker does not report it.
    pub topic_id: TopicId,
    /// Whether this is an internal topic, such as `__consumer_offsets`.
    pub is_internal: bool,
    /// The partitions, by index.
    pub partitions: BTreeMap<i32, PartitionDescription>,
}

/// The description of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionDescription {
    /// The leader, or `None` if the partition has no leader.
    pub leader: Option<Node>,
    /// The node ids of all replicas.
    pub replicas: Vec<i32>,
    /// The node ids of the in-sync replicas.
    pub in_sync_replicas: Vec<i32>,
}

/// The result for one topic in the response to a topic mutation.
pub(super) struct TopicResult {
    name: String,
    result: Result<(), AdminError>,
}

impl TopicResult {
    pub(super) fn new(name: &str, error_code: i16, error_message: Option<&str>) -> Self {
        let result = check(error_code, error_message, || Subject::Topic(name.to_owned()));
        Self { name: name.to_owned(), result }
    }
}

impl Admin {
    /// Returns the descriptions of all topics, by name.
    ///
    /// # Errors
    /// Returns an [`AdminError`] if no broker responds in time, or if it cannot describe a topic that exists.
    pub async fn list_topics(&mut self) -> Result<BTreeMap<String, TopicDescription>, AdminError> {
        let mut retries = self.cluster.begin_call();
        loop {
            match self.cluster.metadata(message!(MetadataRequest { topics: None })).await {
                Ok(response) => {
                    let mut topics = BTreeMap::new();
                    for topic in &response.topics {
                        match self.topic_description(topic) {
                            Ok(topic) => drop(topics.insert(topic.name.clone(), topic)),
                            // The topic is being created or deleted, or the client may not see it.
                            Err(error)
                                if error.is_retriable()
                                    || error.is_unknown_topic()
                                    || error.code() == Some(ErrorCode::TopicAuthorizationFailed) => {}
                            Err(error) => return Err(error),
                        }
                    }
                    return Ok(topics);
                }
                Err(error) if error.is_retriable() => retries.wait(Some(error)).await?,
                Err(error) => return Err(error),
            }
        }
    }

    /// Describes the given topics.
    ///
    /// Topics are never auto-created. A topic that does not exist has the error `UNKNOWN_TOPIC_OR_PARTITION` in the
    /// map.
    ///
    /// # Errors
    /// Returns an [`AdminError`] if no broker responds in time.
    pub async fn describe_topics(&mut self, names: &[&str]) -> Result<ByTopic<TopicDescription>, AdminError> {
        let mut retries = self.cluster.begin_call();
        self.describe_topics_within(&mut retries, names).await
    }

    /// Like [`Admin::describe_topics`], but shares the deadline and backoff of an enclosing call.
    pub(super) async fn describe_topics_within(
        &mut self,
        retries: &mut Retries,
        names: &[&str],
    ) -> Result<ByTopic<TopicDescription>, AdminError> {
        let mut pending: BTreeSet<String> = names.iter().map(|name| (*name).to_owned()).collect();
        let mut done = ByTopic::new();
        while !pending.is_empty() {
            let topic = |name: &String| message!(MetadataRequestTopic { name: Some(name.as_str().into()) });
            let topics = Some(pending.iter().map(topic).collect());
            let request = message!(MetadataRequest { topics: topics, allow_auto_topic_creation: false });
            let mut last_error = None;
            match self.cluster.metadata(request).await {
                Ok(response) => {
                    for topic in &response.topics {
                        let name = topic.name.as_ref().map(ToString::to_string).unwrap_or_default();
                        match self.topic_description(topic) {
                            Err(error) if error.is_retriable() => last_error = Some(error),
                            described => {
                                if pending.remove(&name) {
                                    done.insert(name, described);
                                }
                            }
                        }
                    }
                }
                Err(error) if error.is_retriable() => last_error = Some(error),
                Err(error) => return Err(error),
            }
            if pending.is_empty() {
                break;
            }
            if let Err(timed_out) = retries.wait(last_error).await {
                done.extend(pending.into_iter().map(|name| (name, Err(timed_out.clone()))));
                break;
            }
        }
        Ok(done)
    }

    /// Deletes topics and all their records.
    ///
    /// # Errors
    /// Returns an [`AdminError`] if the whole request fails. Per-topic errors are returned in the map.
    pub async fn delete_topics(&mut self, names: &[&str]) -> Result<ByTopic<()>, AdminError> {
        let protection = self.protection;
        let build = |version, timeout_ms| {
            let mut request = message!(DeleteTopicsRequest { timeout_ms: timeout_ms });
            request.unknown_tagged_fields = protection.fields(DeleteTopicsRequest::has_tags(version));
            if version < DELETE_BY_NAME_OR_ID_FROM {
                request.topic_names = names.iter().map(|name| (*name).into()).collect();
            } else {
                let topic = |name: &&str| message!(DeleteTopicState { name: Some((*name).into()) });
                request.topics = names.iter().map(topic).collect();
            }
            request
        };
        self.change_topics(build, deletion_results).await
    }

    /// Deletes the topic with this id, and no later one of the same name. If the id is zero, deletes it by name.
    #[doc(hidden)]
    pub async fn delete_topic_with_id(&mut self, name: &str, id: TopicId) -> Result<(), AdminError> {
        if id == TopicId::ZERO {
            return all(self.delete_topics(&[name]).await?).map(drop);
        }
        let build = |_, timeout_ms| {
            let topic = message!(DeleteTopicState { name: None, topic_id: wire_uuid(id) });
            message!(DeleteTopicsRequest { topics: vec![topic], timeout_ms: timeout_ms })
        };
        all(self.change_topics(build, deletion_results).await?).map(drop)
    }

    /// Sends a topic mutation to the controller, with retries. `build` creates the request from a version and a timeout
    /// in milliseconds. `read` extracts each topic's result from the response.
    pub(super) async fn change_topics<R: AdminRequest>(
        &mut self,
        build: impl Fn(i16, i32) -> R + Sync,
        read: impl Fn(&R::Response) -> Vec<TopicResult>,
    ) -> Result<ByTopic<()>, AdminError> {
        let is_throttled = |error: &AdminError| error.code() == Some(ErrorCode::ThrottlingQuotaExceeded);
        let mut results: ByTopic<()> = ByTopic::new();
        let mut retries = self.cluster.begin_call();
        loop {
            let changed = match self.change_topics_once(&build, &read).await {
                Err(error) if error.is_retriable() => {
                    retries.wait(Some(error)).await?;
                    // The controller may have changed. If the refresh fails, the next attempt reports the error.
                    drop(self.cluster.refresh().await);
                    continue;
                }
                changed => changed?,
            };

            // A topic keeps its result from an earlier attempt. If that result was a rejection by the controller
            // mutation quota (KIP-599), the new result replaces it.
            results.retain(|_, result| !result.as_ref().is_err_and(is_throttled));
            for (name, result) in changed {
                results.entry(name).or_insert(result);
            }
            let throttled = results.values().filter_map(|result| result.clone().err()).find(is_throttled);
            if throttled.is_none() {
                return Ok(results);
            }
            let has_timed_out = retries.wait(throttled).await.is_err();
            if has_timed_out {
                return Ok(results);
            }
        }
    }

    /// Makes one attempt. If any topic has the error `NOT_CONTROLLER`, the whole attempt fails.
    async fn change_topics_once<R: AdminRequest>(
        &mut self,
        build: impl Fn(i16, i32) -> R + Sync,
        read: impl Fn(&R::Response) -> Vec<TopicResult>,
    ) -> Result<ByTopic<()>, AdminError> {
        let timeout_ms = self.cluster.request_timeout_ms();
        let build = |version| build(version, timeout_ms);
        let response = self.cluster.send(self.cluster.controller(), i16::MAX, build).await?;
        let mut changed = ByTopic::new();
        for TopicResult { name, result } in read(&response) {
            match result {
                Err(error) if error.code() == Some(ErrorCode::NotController) => return Err(error),
                result => {
                    changed.insert(name, result);
                }
            }
        }
        Ok(changed)
    }

    pub(super) fn topic_description(&self, topic: &MetadataResponseTopic) -> Result<TopicDescription, AdminError> {
        let name = topic.name.as_ref().map(ToString::to_string).unwrap_or_default();
        check(topic.error_code, None, || Subject::Topic(name.clone()))?;
        let partitions = topic.partitions.iter().map(|partition| {
            let description = PartitionDescription {
                leader: self.cluster.nodes().get(&partition.leader_id).cloned(),
                replicas: partition.replica_nodes.clone(),
                in_sync_replicas: partition.isr_nodes.clone(),
            };
            (partition.partition_index, description)
        });
        let partitions = partitions.collect_map();
        Ok(TopicDescription { name, topic_id: topic_id(topic.topic_id), is_internal: topic.is_internal, partitions })
    }
}

fn deletion_results(response: &DeleteTopicsResponse) -> Vec<TopicResult> {
    let topics = response.responses.iter().map(|topic| {
        let name = topic.name.as_deref().unwrap_or_default();
        TopicResult::new(name, topic.error_code, topic.error_message.as_deref())
    });
    topics.collect()
}
