//! Consumer group membership (KIP-848): heartbeats, assignments and offset commits.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use streamkeeper_base::types::{CollectMap, TopicId};
use streamkeeper_protocol::member_epoch::{JOIN_EPOCH, LEAVE_EPOCH};
use streamkeeper_protocol::messages::ConsumerGroupHeartbeatRequest;
use streamkeeper_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use streamkeeper_protocol::{StrBytes, message, topic_id, wire_uuid};

use crate::admin::{Admin, AdminError, CommittedOffset, TopicPartition, all};
use crate::simulated_member::REBALANCE_TIMEOUT_MS;

/// The topics that a member subscribes to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subscription {
    Topics(Vec<String>),
    /// All topics that match a regex, including topics created later.
    Pattern(String),
}

impl Subscription {
    /// Builds the heartbeat with which a member joins, stays or leaves, depending on its epoch.
    pub fn heartbeat(
        &self,
        group_id: &str,
        member_id: &str,
        epoch: i32,
        owned: impl Iterator<Item = (TopicId, Vec<i32>)>,
    ) -> ConsumerGroupHeartbeatRequest {
        let mut heartbeat = message!(ConsumerGroupHeartbeatRequest {
            group_id: group_id.into(),
            member_id: member_id.into(),
            member_epoch: epoch,
            rebalance_timeout_ms: -1,
        });
        if epoch >= JOIN_EPOCH {
            let topic =
                |(id, partitions)| message!(TopicPartitions { topic_id: wire_uuid(id), partitions: partitions });
            heartbeat.topic_partitions = Some(owned.map(topic).collect());
        }
        if epoch == JOIN_EPOCH {
            heartbeat.rebalance_timeout_ms = REBALANCE_TIMEOUT_MS;
            match self {
                Self::Topics(topics) => {
                    let names = topics.iter().map(|topic| StrBytes::from(topic.as_str()));
                    heartbeat.subscribed_topic_names = Some(names.collect());
                }
                Self::Pattern(pattern) => {
                    heartbeat.subscribed_topic_names = Some(Vec::new());
                    heartbeat.subscribed_topic_regex = Some(pattern.as_str().into());
                }
            }
        }
        heartbeat
    }
}

/// The outcome of a heartbeat.
#[derive(Debug, PartialEq, Eq)]
pub enum HeartbeatOutcome {
    Unchanged,
    /// The member's complete new assignment. Commit the offsets of revoked partitions before acknowledging the
    /// assignment.
    Assigned(BTreeSet<TopicPartition>),
    /// The member was fenced and has lost its partitions. It rejoins with the next heartbeat.
    Fenced,
}

/// A member of a consumer group.
#[derive(Debug)]
pub struct Member {
    group_id: String,
    id: String,
    epoch: i32,
    subscription: Subscription,
    /// The partitions that the member reports as owned.
    owned: BTreeSet<TopicPartition>,
    topic_ids: BTreeMap<String, TopicId>,
    heartbeat_interval: Duration,
}

impl Member {
    /// Creates a member that joins with its first heartbeat. `member_id` must not have been used before.
    pub fn new(group_id: &str, member_id: String, subscription: Subscription) -> Self {
        Self {
            group_id: group_id.to_owned(),
            id: member_id,
            epoch: JOIN_EPOCH,
            subscription,
            owned: BTreeSet::new(),
            topic_ids: BTreeMap::new(),
            heartbeat_interval: Duration::ZERO,
        }
    }

    /// How long to wait until the next heartbeat.
    pub fn heartbeat_interval(&self) -> Duration {
        self.heartbeat_interval
    }

    /// Sets the owned partitions. The next heartbeat reports them, which acknowledges the assignment.
    pub fn set_owned(&mut self, partitions: BTreeSet<TopicPartition>) {
        self.owned = partitions;
    }

    /// Sends a heartbeat and applies the response.
    pub async fn send_heartbeat(&mut self, admin: &mut Admin) -> Result<HeartbeatOutcome, AdminError> {
        let response = match admin.consumer_heartbeat(&self.heartbeat_request()).await {
            Err(error) if error.is_fenced() => {
                self.epoch = JOIN_EPOCH;
                self.owned.clear();
                return Ok(HeartbeatOutcome::Fenced);
            }
            result => result?,
        };
        self.epoch = response.member_epoch;
        self.heartbeat_interval = Duration::from_millis(u64::try_from(response.heartbeat_interval_ms).unwrap_or(0));
        let Some(assignment) = response.assignment else { return Ok(HeartbeatOutcome::Unchanged) };
        let mut assigned = BTreeSet::new();
        for topic in assignment.topic_partitions {
            let name = self.topic_name(admin, topic_id(topic.topic_id)).await?;
            assigned.extend(topic.partitions.into_iter().map(|index| TopicPartition::new(&name, index)));
        }
        Ok(if assigned == self.owned { HeartbeatOutcome::Unchanged } else { HeartbeatOutcome::Assigned(assigned) })
    }

    fn heartbeat_request(&self) -> ConsumerGroupHeartbeatRequest {
        let mut by_topic: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
        for TopicPartition { topic, partition } in &self.owned {
            by_topic.entry(topic).or_default().push(*partition);
        }
        let owned =
            by_topic.into_iter().filter_map(|(topic, partitions)| Some((*self.topic_ids.get(topic)?, partitions)));
        self.subscription.heartbeat(&self.group_id, &self.id, self.epoch, owned)
    }

    async fn topic_name(&mut self, admin: &mut Admin, id: TopicId) -> Result<String, AdminError> {
        let find_name = |ids: &BTreeMap<String, TopicId>| {
            ids.iter().find(|(_, cached_id)| **cached_id == id).map(|(name, _)| name.clone())
        };
        if let Some(name) = find_name(&self.topic_ids) {
            return Ok(name);
        }
        let topics = admin.list_topics().await?;
        self.topic_ids = topics.into_iter().map(|(name, topic)| (name, topic.topic_id)).collect_map();
        // If the topic has been deleted, use its id as the name. There is nothing to read from it.
        Ok(find_name(&self.topic_ids).unwrap_or_else(|| id.to_string()))
    }

    /// Commits the given offsets. Returns `false` if the member has been fenced or its epoch is stale.
    pub async fn commit(
        &self,
        admin: &mut Admin,
        positions: &BTreeMap<TopicPartition, i64>,
    ) -> Result<bool, AdminError> {
        let offsets = positions
            .iter()
            .map(|(partition, position)| (partition.clone(), CommittedOffset::new(*position)))
            .collect_map();
        let committed = admin.commit(&self.group_id, (&self.id, self.epoch), &offsets).await;
        let Err(error) = committed.and_then(all) else { return Ok(true) };
        if error.is_fenced() { Ok(false) } else { Err(error) }
    }

    pub async fn leave(mut self, admin: &mut Admin) -> Result<(), AdminError> {
        self.epoch = LEAVE_EPOCH;
        admin.consumer_heartbeat(&self.heartbeat_request()).await?;
        Ok(())
    }
}
