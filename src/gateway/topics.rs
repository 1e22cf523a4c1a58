//! What the machine knows of the cluster's topics: those that topologies name.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ring::digest::{SHA256, digest};
use tokio::time::Instant;

use crate::client::admin::{Admin, AdminError, TopicDescription};
use crate::runtime::remote::TopicChanges;
use crate::types::{ErrorCode, TopicId, TopicName};

/// A topic that nobody has asked about for so long is forgotten.
const KEPT_FOR: Duration = Duration::from_mins(2);

pub(super) struct Topics {
    pub(super) admin: Admin,
    known: BTreeMap<TopicName, Known>,
}

struct Known {
    found: Result<(TopicId, i32), ErrorCode>,
    asked: Instant,
}

impl Topics {
    pub(super) fn new(admin: Admin) -> Self {
        Self { admin, known: BTreeMap::new() }
    }

    /// Asks the cluster, and tells what is news. After an error nothing has changed.
    pub(super) async fn look(&mut self, names: &BTreeSet<TopicName>) -> Result<TopicChanges, AdminError> {
        let names: Vec<&str> = names.iter().map(TopicName::as_str).collect();
        let mut described = self.admin.describe_topics(&names).await?;
        // A group loses its tasks over a missing topic, so a second broker has to say the same.
        let is_news = |name: &str| self.known.get(name).is_none_or(|known| known.found.is_ok());
        let is_missing = |name: &str| matches!(described.get(name), Some(Err(AdminError::Refused { .. })));
        let missing: Vec<&str> = names.into_iter().filter(|name| is_missing(name) && is_news(name)).collect();
        if !missing.is_empty() {
            self.admin.doubt();
            described.extend(self.admin.describe_topics(&missing).await?);
        }
        let found = described.into_iter().map(|(name, described)| match described {
            Ok(topic) => Ok((name, Ok((id_of(&topic), topic.partitions.len().try_into().unwrap_or(i32::MAX))))),
            Err(AdminError::Refused { code, .. }) => Ok((name, Err(code))),
            Err(error) => Err(error),
        });
        let mut changes = TopicChanges::new();
        for (name, mut found) in found.collect::<Result<Vec<_>, _>>()? {
            let name = TopicName::from(name);
            let before = self.known.get(&name).map(|known| known.found);
            // Partitions never go; a broker that tells fewer is behind.
            if let (Some(Ok(before)), Ok(now)) = (before, &mut found)
                && before.0 == now.0
                && now.0 != id_by_name(&name)
            {
                now.1 = now.1.max(before.1);
            }
            if before != Some(found) {
                if found == Err(ErrorCode::TopicAuthorizationFailed) {
                    tracing::warn!(topic = %name, "counts as missing: the gateway's own user needs DESCRIBE on it");
                }
                changes.push((name.clone(), found.ok()));
            }
            self.known.insert(name, Known { found, asked: Instant::now() });
        }
        Ok(changes)
    }

    /// Forgets the topics that are not `needed` and were not asked about lately.
    pub(super) fn forget(&mut self, needed: &BTreeSet<TopicName>) -> TopicChanges {
        let old = self.known.extract_if(.., |name, known| known.asked.elapsed() > KEPT_FOR && !needed.contains(name));
        old.map(|(name, _)| (name, None)).collect()
    }
}

fn id_of(topic: &TopicDescription) -> TopicId {
    if topic.topic_id.is_zero() { id_by_name(&topic.name) } else { topic.topic_id }
}

/// For clusters that tell no ids.
fn id_by_name(name: &str) -> TopicId {
    TopicId::from_bytes(digest(&SHA256, name.as_bytes()).as_ref().first_chunk().copied().unwrap_or_default())
}
