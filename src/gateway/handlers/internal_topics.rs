//! Creates repartition and changelog topics with the member's permissions, as Kafka does.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::config::NewTopic;
use streamkeeper_base::types::access::Operation;
use streamkeeper_base::types::{CollectMap, ErrorCode, TopicName};
use streamkeeper_client::admin::{all, creatable_topic};
use streamkeeper_node::Input;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::CreateTopicsRequest;
use streamkeeper_state::metadata::TopicSpec;

use super::authorization::{AuthorizedOperations, allows};
use super::{Groups, Session, check_code};

/// The first version of `CreateTopics` that supports the broker's default replication factor.
const CREATE_TOPICS_VERSION: i16 = 4;
/// The timeout in the `CreateTopics` request. The response to the member's heartbeat waits for that request.
const TIMEOUT_MS: i32 = 5_000;

/// The error message for each topic that could not be created.
type Failures = BTreeMap<String, String>;

impl Session<'_> {
    /// Creates the topics and reports each outcome to the coordinator, even on failure. The coordinator does not
    /// request a topic again until it has the outcome.
    pub(super) async fn create_internal_topics(&mut self, group: &str, requested: &[TopicSpec]) {
        let names: BTreeSet<TopicName> = requested.iter().map(|topic| topic.name.clone()).collect();
        let topics: Vec<NewTopic> = requested.iter().map(new_topic).collect();
        let failures = self.create(&names, &topics).await;
        // If this fails, the next periodic refresh finds the topics.
        let _ = self.gateway.refresh_topics(&names).await;

        let mut outcome = Vec::new();
        for name in names {
            let failure = match &failures {
                Ok(by_topic) => by_topic.get(name.as_str()).cloned(),
                Err(error) => Some(error.clone()),
            };
            outcome.push((name, failure));
        }
        let created = Groups::InternalTopicsCreated { group: group.into(), outcome };
        self.gateway.coordinator.notify(Input::Coordinator(created)).await;
    }

    async fn create(&mut self, names: &BTreeSet<TopicName>, topics: &[NewTopic]) -> Result<Failures, String> {
        let creatable_topics = topics.iter().map(|topic| creatable_topic(topic, CREATE_TOPICS_VERSION)).collect();
        let request = message!(CreateTopicsRequest { topics: creatable_topics, timeout_ms: TIMEOUT_MS });
        let response = self.call_broker(&request, CREATE_TOPICS_VERSION).await.map_err(ErrorCode::name)?;

        let mut failures = Failures::new();
        for topic in response.topics {
            match check_code(topic.error_code) {
                Ok(()) | Err(ErrorCode::TopicAlreadyExists) => {}
                Err(ErrorCode::NotController) => {
                    self.create_at_controller(names, topics).await?;
                    return Ok(Failures::new());
                }
                Err(code) => {
                    let message = topic.error_message.as_deref().unwrap_or(code.name());
                    failures.insert(topic.name.to_string(), message.to_owned());
                }
            }
        }
        Ok(failures)
    }

    /// Creates the topics through the controller, as a `ZooKeeper` cluster requires. The gateway can reach the
    /// controller only as its own principal, so it first checks that the client has CREATE permission.
    async fn create_at_controller(&mut self, names: &BTreeSet<TopicName>, topics: &[NewTopic]) -> Result<(), String> {
        let metadata = self.fetch_metadata(names, AuthorizedOperations::Include).await.map_err(ErrorCode::name)?;
        let allowed =
            metadata.topics.iter().filter(|topic| allows(topic.topic_authorized_operations, Operation::Create));
        let may_create_each = allowed.count() >= names.len();
        let may_create_any = allows(metadata.cluster_authorized_operations, Operation::Create);
        if !may_create_each && !may_create_any {
            return Err("the application needs CREATE on its internal topics".to_owned());
        }
        match self.gateway.pool.get().await.admin.create_topics(topics).await.and_then(all) {
            Err(error) if error.code() != Some(ErrorCode::TopicAlreadyExists) => {
                Err(format!("using the gateway's own principal: {error}"))
            }
            _ => Ok(()),
        }
    }
}

fn new_topic(topic: &TopicSpec) -> NewTopic {
    let mut new_topic = NewTopic::new(topic.name.to_string())
        .partitions(topic.partition_count)
        .replication_factor(topic.replication_factor);
    new_topic.configs = topic.configs.iter().cloned().collect_map();
    new_topic
}
