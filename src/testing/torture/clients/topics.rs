//! A client that creates and deletes topics, and topic helpers for the other clients.

use std::collections::BTreeMap;

use streamkeeper_base::types::{CollectMap, TopicId};
use streamkeeper_client::Client;
use streamkeeper_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use streamkeeper_protocol::messages::delete_topics_request::DeleteTopicState;
use streamkeeper_protocol::messages::{
    CreateTopicsRequest, DeleteTopicsRequest, FindCoordinatorRequest, MetadataRequest,
};
use streamkeeper_protocol::{message, topic_id};

use super::acknowledged::Acknowledged;
use super::{Worker, WorkerError, check_error, single};
use crate::torture::{Violation, ViolationKind, WorkloadRng};

/// The name prefix of this client's topics.
const PREFIX: &str = "passing-";
const TOPICS_MAX: usize = 6;

/// A topic's expected metadata. The id is unknown while its creation is in doubt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Topic {
    id: Option<TopicId>,
    partition_count: usize,
}

type TopicMap = BTreeMap<String, Topic>;

/// An admin client that creates and deletes topics.
pub(super) struct Topics {
    expected: Acknowledged<TopicMap>,
    created_count: u64,
    rng: WorkloadRng,
}

/// Creates a topic.
pub(super) async fn create(
    broker: &mut Client,
    name: &str,
    partition_count: i32,
    configs: &[(&str, &str)],
) -> Result<TopicId, WorkerError> {
    let to_config = |(key, value): &(&str, &str)| {
        message!(CreatableTopicConfig { name: (*key).into(), value: Some((*value).into()) })
    };
    let topic = message!(CreatableTopic {
        name: name.into(),
        num_partitions: partition_count,
        replication_factor: 1,
        configs: configs.iter().map(to_config).collect(),
    });
    let request = message!(CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000 });
    let response = broker.call(&request, 7).await?;
    let created = single(name, response.topics)?;
    check_error(&format!("creating topic {name}"), created.error_code)?;
    Ok(topic_id(created.topic_id))
}

/// Lists all topics in the cluster.
pub(super) async fn list(broker: &mut Client) -> Result<TopicMap, WorkerError> {
    let response = broker.call(&message!(MetadataRequest { topics: None }), 12).await?;
    let topics = response.topics.iter().map(|topic| {
        let id = Some(topic_id(topic.topic_id));
        let name = topic.name.as_deref().unwrap_or_default().to_owned();
        (name, Topic { id, partition_count: topic.partitions.len() })
    });
    Ok(topics.collect_map())
}

/// Lists the topics of the [`Topics`] client.
async fn list_own(broker: &mut Client) -> Result<TopicMap, WorkerError> {
    let mut topics = list(broker).await?;
    topics.retain(|name, _| name.starts_with(PREFIX));
    Ok(topics)
}

/// Looks up a group coordinator and a transaction coordinator. Some brokers create them only on the first lookup.
pub(super) async fn find_coordinators(broker: &mut Client) -> Result<(), WorkerError> {
    const GROUP: i8 = 0;
    const TRANSACTION: i8 = 1;
    for key_type in [GROUP, TRANSACTION] {
        let request = message!(FindCoordinatorRequest { key_type: key_type, coordinator_keys: vec!["any".into()] });
        let response = broker.call(&request, 4).await?;
        let coordinator = single("coordinators", response.coordinators)?;
        check_error("coordinators", coordinator.error_code)?;
    }
    Ok(())
}

impl Topics {
    pub(super) fn new(rng: WorkloadRng) -> Self {
        Self { expected: Acknowledged::default(), created_count: 0, rng }
    }
}

/// Whether `actual` matches `expected`. An unknown expected id matches any id.
fn is_same(expected: &TopicMap, actual: &TopicMap) -> bool {
    if !expected.keys().eq(actual.keys()) {
        return false;
    }
    expected.values().zip(actual.values()).all(|(expected, actual)| {
        let has_same_id = expected.id.is_none() || expected.id == actual.id;
        has_same_id && expected.partition_count == actual.partition_count
    })
}

impl Worker for Topics {
    async fn step(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        let mut after = self.expected.acked().clone();
        if after.len() < TOPICS_MAX && !self.rng.one_in(3) {
            self.created_count += 1;
            let name = format!("{PREFIX}{}", self.created_count);
            let partition_count = 1 + self.rng.len_below(4);
            after.insert(name.clone(), Topic { id: None, partition_count });
            self.expected.begin_write(after.clone());
            let id = create(broker, &name, i32::try_from(partition_count).unwrap_or(1), &[]).await?;
            // Add the id from the response to the write before acknowledging it.
            after.insert(name, Topic { id: Some(id), partition_count });
            self.expected.begin_write(after);
        } else if let Some((name, _)) = after.pop_first() {
            self.expected.begin_write(after);
            let topic = message!(DeleteTopicState { name: Some(name.as_str().into()) });
            let request = message!(DeleteTopicsRequest { topics: vec![topic], timeout_ms: 30_000 });
            let response = broker.call(&request, 6).await?;
            let deleted = single(&name, response.responses)?;
            check_error(&format!("deleting topic {name}"), deleted.error_code)?;
        } else {
            // No request was sent, so an earlier in-doubt request stays in doubt.
            return Ok(());
        }
        self.expected.acknowledge();
        Ok(())
    }

    async fn check(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        let listed = list_own(broker).await?;
        let Err(actual) = self.expected.verify(listed, is_same) else { return Ok(()) };

        let acked = self.expected.acked();
        let if_applied = self.expected.if_applied();
        let lost = acked.keys().filter(|name| !actual.contains_key(*name)).count();
        let kind = if lost > 0 { ViolationKind::Lost } else { ViolationKind::UnexpectedData };
        let detail = format!("found {actual:?}; expected {acked:?}, or {if_applied:?} if the last request was applied");
        Err(Violation::new(kind, "topics", detail).of(lost.max(1)).into())
    }

    fn mark(&mut self) {
        self.expected.mark();
    }

    async fn check_backup(&self, broker: &mut Client) -> Result<(), WorkerError> {
        let actual = list_own(broker).await?;
        Ok(self.expected.verify_since_mark("topics", &actual, is_same)?)
    }

    async fn roll_back(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        let actual = list_own(broker).await?;
        Ok(self.expected.roll_back("topics", actual, is_same)?)
    }
}

/// Creates a topic. The topic may already exist, if an earlier attempt took effect but returned an error.
pub(super) async fn ensure(
    broker: &mut Client,
    name: &str,
    partition_count: i32,
    configs: super::Configs,
) -> Result<(), WorkerError> {
    match create(broker, name, partition_count, configs).await {
        Ok(_) | Err(WorkerError::Retriable(streamkeeper_base::types::ErrorCode::TopicAlreadyExists)) => Ok(()),
        Err(error) => Err(error),
    }
}
