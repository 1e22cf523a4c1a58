//! Topics that come and go.

use std::collections::BTreeMap;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use super::acknowledged::Acknowledged;
use super::{Halt, Worker, accept, one};
use crate::client::Client;
use crate::protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use crate::protocol::messages::delete_topics_request::DeleteTopicState;
use crate::protocol::messages::{CreateTopicsRequest, DeleteTopicsRequest, FindCoordinatorRequest, MetadataRequest};
use crate::protocol::{message, topic_id};
use crate::torture::{Dice, Fault, FaultKind};
use crate::types::TopicId;

/// All topics of the worker have names that begin so.
const PREFIX: &str = "passing-";
const TOPICS_MAX: usize = 6;

/// What is known of a topic. Its id is not while its creation is in doubt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Topic {
    id: Option<TopicId>,
    partition_count: usize,
}

type Known = BTreeMap<String, Topic>;

/// One who creates and deletes topics.
pub(super) struct Topics {
    there: Acknowledged<Known>,
    created: u64,
    dice: Dice,
}

/// Creates a topic.
pub(super) async fn create(
    broker: &mut Client,
    name: &str,
    partition_count: i32,
    configs: &[(&str, &str)],
) -> Result<TopicId, Halt> {
    let config = |(key, value): &(&str, &str)| {
        message!(CreatableTopicConfig { name: (*key).into(), value: Some((*value).into()) })
    };
    let topic = message!(CreatableTopic {
        name: name.into(),
        num_partitions: partition_count,
        replication_factor: 1,
        configs: configs.iter().map(config).collect(),
    });
    let request = message!(CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000 });
    let topic = one(name, broker.ask(&request, 7).await?.topics)?;
    accept(&format!("creating topic {name}"), topic.error_code)?;
    Ok(topic_id(topic.topic_id))
}

/// All topics there are.
pub(super) async fn list(broker: &mut Client) -> Result<Known, Halt> {
    let answer = broker.ask(&message!(MetadataRequest { topics: None }), 12).await?;
    let known = answer.topics.iter().map(|topic| {
        let id = Some(topic_id(topic.topic_id));
        let name = topic.name.as_deref().unwrap_or_default().to_owned();
        (name, Topic { id, partition_count: topic.partitions.len() })
    });
    Ok(known.collect())
}

/// Asks for the coordinators of a group and of a transaction. Some brokers have none until the first does so.
pub(super) async fn find_coordinators(broker: &mut Client) -> Result<(), Halt> {
    for key_type in [0, 1] {
        let request = message!(FindCoordinatorRequest { key_type: key_type, coordinator_keys: vec!["any".into()] });
        let found = one("coordinators", broker.ask(&request, 4).await?.coordinators)?;
        accept("coordinators", found.error_code)?;
    }
    Ok(())
}

impl Topics {
    /// None yet.
    pub(super) fn new(dice: Dice) -> Self {
        Self { there: Acknowledged::default(), created: 0, dice }
    }

    async fn change(&mut self, broker: &mut Client) -> Result<(), Halt> {
        let mut after = self.there.known().clone();
        if after.len() < TOPICS_MAX && !self.dice.one_in(3) {
            self.created += 1;
            let name = format!("{PREFIX}{}", self.created);
            let partition_count = 1 + self.dice.len_below(4);
            after.insert(name.clone(), Topic { id: None, partition_count });
            self.there.asks_for(after.clone());
            let id = create(broker, &name, i32::try_from(partition_count).unwrap_or(1), &[]).await?;
            after.insert(name, Topic { id: Some(id), partition_count });
            self.there.asks_for(after);
        } else if let Some((name, _)) = after.pop_first() {
            self.there.asks_for(after);
            let topic = message!(DeleteTopicState { name: Some(name.as_str().into()) });
            let request = message!(DeleteTopicsRequest { topics: vec![topic], timeout_ms: 30_000 });
            let deleted = one(&name, broker.ask(&request, 6).await?.responses)?;
            accept(&format!("deleting topic {name}"), deleted.error_code)?;
        } else {
            // Nothing was asked, so nothing is told of what is still in doubt.
            return Ok(());
        }
        self.there.is_told();
        Ok(())
    }

    async fn compare(&mut self, broker: &mut Client) -> Result<(), Halt> {
        let mut found = list(broker).await?;
        found.retain(|name, _| name.starts_with(PREFIX));
        self.there.finds(found, is_same).map_err(|found| {
            let (known, if_done) = (self.there.known(), self.there.if_done());
            let lost = known.keys().filter(|name| !found.contains_key(*name)).count();
            let kind = if lost > 0 { FaultKind::Lost } else { FaultKind::Strange };
            let detail =
                format!("there are {found:?}; acknowledged was {known:?}, and {if_done:?} if the last was done");
            Fault::new(kind, "topics", detail).of(lost.max(1)).into()
        })
    }
}

/// Whether these are the topics expected; an id that is not known may be any.
fn is_same(expected: &Known, found: &Known) -> bool {
    expected.len() == found.len()
        && expected.iter().zip(found).all(|((name, topic), (found_name, found))| {
            name == found_name
                && topic.partition_count == found.partition_count
                && (topic.id.is_none() || topic.id == found.id)
        })
}

impl Worker for Topics {
    fn step<'a>(&'a mut self, broker: &'a mut Client) -> BoxFuture<'a, Result<(), Halt>> {
        self.change(broker).boxed()
    }

    fn check<'a>(&'a mut self, broker: &'a mut Client) -> BoxFuture<'a, Result<(), Halt>> {
        self.compare(broker).boxed()
    }
}

/// Creates a topic, unless it is there since a try that was refused half-way.
pub(super) async fn ensure(
    broker: &mut Client,
    name: &str,
    partition_count: i32,
    configs: super::Configs,
) -> Result<(), Halt> {
    match create(broker, name, partition_count, configs).await {
        Ok(_) | Err(Halt::Refused(crate::types::ErrorCode::TopicAlreadyExists)) => Ok(()),
        Err(halt) => Err(halt),
    }
}
