//! A metadata cache for the upstream cluster's topics that appear in topologies.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ring::digest::{SHA256, digest};
use streamkeeper_base::types::{ErrorCode, TopicId, TopicName};
use streamkeeper_client::admin::{Admin, AdminError, TopicDescription};
use streamkeeper_node::remote::TopicChanges;
use tokio::time::Instant;

/// An unused topic is evicted this long after its last refresh.
const CACHE_TTL: Duration = Duration::from_mins(2);

pub(super) struct TopicCache {
    pub(super) admin: Admin,
    entries: BTreeMap<TopicName, CachedTopic>,
}

struct CachedTopic {
    /// The topic id and partition count, or the error that the upstream cluster returned.
    metadata: Result<(TopicId, i32), ErrorCode>,
    refreshed_at: Instant,
}

impl TopicCache {
    pub(super) fn new(admin: Admin) -> Self {
        Self { admin, entries: BTreeMap::new() }
    }

    /// Describes the topics in the upstream cluster and returns the changes. On error, the cache is unchanged.
    pub(super) async fn refresh(&mut self, names: &BTreeSet<TopicName>) -> Result<TopicChanges, AdminError> {
        let names: Vec<&str> = names.iter().map(TopicName::as_str).collect();
        let mut described = self.admin.describe_topics(&names).await?;
        // Reporting a topic as missing revokes the tasks of the groups that use it, so first confirm with a second
        // broker.
        let may_have_existed = |name: &str| self.entries.get(name).is_none_or(|cached| cached.metadata.is_ok());
        let is_missing = |name: &str| matches!(described.get(name), Some(Err(AdminError::Refused { .. })));
        let missing: Vec<&str> = names.into_iter().filter(|name| is_missing(name) && may_have_existed(name)).collect();
        if !missing.is_empty() {
            self.admin.rotate_broker();
            described.extend(self.admin.describe_topics(&missing).await?);
        }

        let mut results = Vec::new();
        for (name, description) in described {
            let metadata = match description {
                Ok(topic) => Ok((id_of(&topic), topic.partitions.len().try_into().unwrap_or(i32::MAX))),
                Err(AdminError::Refused { code, .. }) => Err(code),
                Err(error) => return Err(error),
            };
            results.push((TopicName::from(name), metadata));
        }

        let mut changes = TopicChanges::new();
        for (name, mut metadata) in results {
            let previous = self.entries.get(&name).map(|cached| cached.metadata);
            // A topic's partition count never shrinks, so a broker that reports a lower count has stale metadata. Keep
            // the cached count in that case, but only if the upstream topic id is unchanged: a re-created topic may
            // have fewer partitions. An id derived from the name does not qualify, because it stays the same when the
            // topic is re-created.
            if let Some(Ok((cached_id, cached_count))) = previous
                && let Ok((id, partition_count)) = &mut metadata
                && *id == cached_id
                && *id != id_by_name(&name)
            {
                *partition_count = cached_count.max(*partition_count);
            }
            if previous != Some(metadata) {
                if metadata == Err(ErrorCode::TopicAuthorizationFailed) {
                    tracing::warn!(topic = %name, "treating the topic as missing: the gateway's own principal needs DESCRIBE on it");
                }
                changes.push((name.clone(), metadata.ok()));
            }
            self.entries.insert(name, CachedTopic { metadata, refreshed_at: Instant::now() });
        }
        Ok(changes)
    }

    /// The cached partition count, which is 0 for a missing topic.
    pub(super) fn partition_count(&self, name: &TopicName) -> i32 {
        self.entries.get(name).and_then(|cached| cached.metadata.ok()).map_or(0, |(_, count)| count)
    }

    /// Evicts the topics that are not `needed` and have not been refreshed recently.
    pub(super) fn evict(&mut self, needed: &BTreeSet<TopicName>) -> TopicChanges {
        let is_unused = |name: &TopicName, cached: &mut CachedTopic| {
            cached.refreshed_at.elapsed() > CACHE_TTL && !needed.contains(name)
        };
        self.entries.extract_if(.., is_unused).map(|(name, _)| (name, None)).collect()
    }
}

fn id_of(topic: &TopicDescription) -> TopicId {
    if topic.topic_id.is_zero() { id_by_name(&topic.name) } else { topic.topic_id }
}

/// Derives a topic id from the name, for an upstream cluster that returns no ids.
fn id_by_name(name: &str) -> TopicId {
    let hash = digest(&SHA256, name.as_bytes());
    TopicId::from_bytes(*hash.as_ref().first_chunk().expect("a SHA-256 hash is longer than a topic id"))
}
