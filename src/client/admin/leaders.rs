//! Routes partition requests to the partition leaders.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::ErrorCode;

use super::cluster::NodeResponse;
use super::connect::Retries;
use super::erased::{AdminRequest, AnyRequest, Api};
use super::error::Subject;
use super::{Admin, AdminError, ByPartition, ByTopic, TopicDescription, TopicPartition};

/// When to stop retrying.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Until {
    /// When every partition has a result.
    All,
    /// When at least one partition has a result. The other partitions are omitted.
    Any,
}

impl Admin {
    /// Sends requests to the partition leaders, and retries until `until` is satisfied or the call times out.
    ///
    /// `build` creates the request for one leader's partitions in a version of at most `max_version`. `read` splits the
    /// response into results by partition.
    pub(super) async fn send_to_leaders<R: AdminRequest, V: Clone, T>(
        &mut self,
        mut pending: BTreeMap<TopicPartition, V>,
        max_version: i16,
        until: Until,
        build: impl Fn(&BTreeMap<TopicPartition, V>, i16) -> Result<R, AdminError> + Sync,
        read: impl Fn(R::Response) -> Vec<(TopicPartition, Result<T, AdminError>)>,
    ) -> Result<ByPartition<T>, AdminError> {
        let mut done = ByPartition::new();
        let mut retries = self.cluster.begin_call();
        while !pending.is_empty() {
            let mut last_error = self.find_leaders(&mut retries, &mut pending, &mut done).await?;
            let mut by_leader: BTreeMap<i32, BTreeMap<TopicPartition, V>> = BTreeMap::new();
            for (partition, value) in &pending {
                if let Some(leader) = self.leaders.get(partition) {
                    by_leader.entry(*leader).or_default().insert(partition.clone(), value.clone());
                }
            }
            let request = |partitions, version| -> Result<_, AdminError> {
                let request = build(&partitions, version)?;
                Ok(vec![(partitions, AnyRequest::new(request))])
            };

            let responses = self.cluster.send_to_all(by_leader, Api::of::<R>(max_version), &request).await?;
            for NodeResponse { node_id: leader, items: partitions, result } in responses {
                match result {
                    Ok(response) => {
                        let results = read(response.downcast::<R>());
                        last_error = self.collect_results(results, &mut pending, &mut done).or(last_error);
                        // A retriable error clears the cached leader. So a pending partition that still has a cached
                        // leader was missing from the response.
                        for partition in partitions.into_keys().filter(|key| self.leaders.contains_key(key)) {
                            if pending.remove(&partition).is_some() {
                                let error = AdminError::NotAnswered(Subject::Partition(partition.clone()));
                                done.insert(partition, Err(error));
                            }
                        }
                    }
                    Err(error) if error.is_retriable() => {
                        self.leaders.retain(|_, id| *id != leader);
                        last_error = Some(error);
                    }
                    Err(error) => return Err(error),
                }
            }

            let is_satisfied = pending.is_empty() || (until == Until::Any && !done.is_empty());
            if is_satisfied {
                break;
            }
            if let Err(timed_out) = retries.wait(last_error).await {
                done.extend(pending.into_keys().map(|partition| (partition, Err(timed_out.clone()))));
                break;
            }
        }
        Ok(done)
    }

    /// Moves partitions with a final result from `pending` to `done`. Returns the last retriable error.
    fn collect_results<V, T>(
        &mut self,
        results: Vec<(TopicPartition, Result<T, AdminError>)>,
        pending: &mut BTreeMap<TopicPartition, V>,
        done: &mut ByPartition<T>,
    ) -> Option<AdminError> {
        let mut last_error = None;
        for (partition, result) in results {
            match result {
                Err(error) if error.is_retriable() => {
                    self.leaders.remove(&partition);
                    self.cluster.rotate_broker();
                    last_error = Some(error);
                }
                result => {
                    if pending.remove(&partition).is_some() {
                        done.insert(partition, result);
                    }
                }
            }
        }
        last_error
    }

    /// Looks up the leaders that are not cached. Stores an error in `done` for partitions that do not exist, and
    /// returns the last retriable error.
    async fn find_leaders<V, T>(
        &mut self,
        retries: &mut Retries,
        pending: &mut BTreeMap<TopicPartition, V>,
        done: &mut ByPartition<T>,
    ) -> Result<Option<AdminError>, AdminError> {
        let unknown = pending.keys().filter(|partition| !self.leaders.contains_key(*partition));
        let topics: BTreeSet<String> = unknown.map(|partition| partition.topic.clone()).collect();
        if topics.is_empty() {
            return Ok(None);
        }
        let names: Vec<&str> = topics.iter().map(String::as_str).collect();
        let described = self.describe_topics_within(retries, &names).await?;
        let mut last_error = None;
        let to_resolve: Vec<TopicPartition> =
            pending.keys().filter(|partition| topics.contains(&partition.topic)).cloned().collect();
        for partition in to_resolve {
            match leader_of(&described, &partition) {
                Ok(Some(leader)) => {
                    self.leaders.insert(partition, leader);
                }
                Ok(None) => last_error = Some(partition_error(&partition, ErrorCode::LeaderNotAvailable)),
                Err(error) => {
                    pending.remove(&partition);
                    done.insert(partition, Err(error));
                }
            }
        }
        Ok(last_error)
    }
}

/// The node id of a partition's leader, if it has one.
fn leader_of(topics: &ByTopic<TopicDescription>, partition: &TopicPartition) -> Result<Option<i32>, AdminError> {
    let not_found = || partition_error(partition, ErrorCode::UnknownTopicOrPartition);
    let topic = topics.get(&partition.topic).ok_or_else(not_found)?;
    let topic = topic.as_ref().map_err(AdminError::clone)?;
    let described = topic.partitions.get(&partition.partition).ok_or_else(not_found)?;
    Ok(described.leader.as_ref().map(|leader| leader.id))
}

fn partition_error(partition: &TopicPartition, code: ErrorCode) -> AdminError {
    AdminError::Refused { subject: Subject::Partition(partition.clone()), code, message: None }
}
