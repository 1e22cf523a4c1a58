//! Questions about partitions: each goes to the broker that leads the partition.

use std::collections::{BTreeMap, BTreeSet};

use super::connect::Tries;
use super::error::{Subject, check};
use super::{Admin, AdminError, ByPartition, TopicPartition};
use crate::protocol::Exchange;
use crate::types::ErrorCode;

/// How long leaders are asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Until {
    /// Each partition has a result.
    All,
    /// Some have; the others are left out.
    Any,
}

impl Admin {
    /// Asks the leaders, again and again until there are results or the time is over.
    ///
    /// `build` makes the request about some partitions in a version, of which there are none newer than `at_most`; `read` takes
    /// the answer apart.
    pub(super) async fn ask_leaders<R: Exchange, V: Clone, T>(
        &mut self,
        mut waiting: BTreeMap<TopicPartition, V>,
        (at_most, until): (i16, Until),
        build: impl Fn(&BTreeMap<TopicPartition, V>, i16) -> Result<R, AdminError>,
        read: impl Fn(R::Answer) -> Vec<(TopicPartition, Result<T, AdminError>)>,
    ) -> Result<ByPartition<T>, AdminError> {
        let mut done = ByPartition::new();
        let mut tries = self.cluster.begin();
        while !waiting.is_empty() {
            let mut last = self.find_leaders(&mut tries, &mut waiting, &mut done).await?;
            let mut by_leader: BTreeMap<i32, BTreeMap<TopicPartition, V>> = BTreeMap::new();
            for (partition, value) in &waiting {
                if let Some(leader) = self.leaders.get(partition) {
                    by_leader.entry(*leader).or_default().insert(partition.clone(), value.clone());
                }
            }
            let request = |partitions, version| {
                let request = build(&partitions, version)?;
                Ok(vec![(partitions, request)])
            };
            for (leader, partitions, answer) in self.cluster.ask_all(by_leader, at_most, request).await? {
                match answer {
                    Ok(answer) => {
                        last = self.take(read(answer), &mut waiting, &mut done).or(last);
                        // Where to try again is forgotten; what is neither forgotten nor done was left out.
                        for partition in partitions.into_keys().filter(|one| self.leaders.contains_key(one)) {
                            if waiting.remove(&partition).is_some() {
                                let error = AdminError::NotAnswered(Subject::Partition(partition.clone()));
                                done.insert(partition, Err(error));
                            }
                        }
                    }
                    Err(error) if error.is_retriable() => {
                        self.leaders.retain(|_, id| *id != leader);
                        last = Some(error);
                    }
                    Err(error) => return Err(error),
                }
            }
            if waiting.is_empty() || until == Until::Any && !done.is_empty() {
                break;
            }
            if let Err(over) = tries.wait(last).await {
                done.extend(waiting.into_keys().map(|partition| (partition, Err(over.clone()))));
                break;
            }
        }
        Ok(done)
    }

    /// Moves what is answered from `waiting` to `done`. Returns what may be tried again.
    fn take<V, T>(
        &mut self,
        answered: Vec<(TopicPartition, Result<T, AdminError>)>,
        waiting: &mut BTreeMap<TopicPartition, V>,
        done: &mut ByPartition<T>,
    ) -> Option<AdminError> {
        let mut last = None;
        for (partition, result) in answered {
            match result {
                Err(error) if error.is_retriable() => {
                    self.leaders.remove(&partition);
                    self.cluster.doubt();
                    last = Some(error);
                }
                result if waiting.remove(&partition).is_some() => drop(done.insert(partition, result)),
                _ => {}
            }
        }
        last
    }

    /// Finds the leaders that are not known. Partitions that do not exist get their error in `done`; what may be tried again
    /// is returned.
    async fn find_leaders<V, T>(
        &mut self,
        tries: &mut Tries,
        waiting: &mut BTreeMap<TopicPartition, V>,
        done: &mut ByPartition<T>,
    ) -> Result<Option<AdminError>, AdminError> {
        let unknown = waiting.keys().filter(|partition| !self.leaders.contains_key(*partition));
        let topics: BTreeSet<String> = unknown.map(|partition| partition.topic.clone()).collect();
        if topics.is_empty() {
            return Ok(None);
        }
        let names: Vec<&str> = topics.iter().map(String::as_str).collect();
        let described = self.describe_topics_within(tries, &names).await?;
        let mut last = None;
        let missing: Vec<TopicPartition> =
            waiting.keys().filter(|partition| topics.contains(&partition.topic)).cloned().collect();
        for partition in missing {
            let subject = || Subject::Partition(partition.clone());
            let no_such = || check(ErrorCode::UnknownTopicOrPartition.code(), None, subject).err();
            let topic = described.get(&partition.topic);
            let found = match topic {
                Some(Ok(topic)) => topic.partitions.get(&partition.partition).ok_or_else(no_such),
                Some(Err(error)) => Err(Some(error.clone())),
                None => Err(no_such()),
            };
            match found {
                Ok(described) => match &described.leader {
                    Some(leader) => drop(self.leaders.insert(partition, leader.id)),
                    None => last = check(ErrorCode::LeaderNotAvailable.code(), None, subject).err(),
                },
                Err(error) => {
                    waiting.remove(&partition);
                    done.extend(error.map(|error| (partition, Err(error))));
                }
            }
        }
        Ok(last)
    }
}
