//! A client that commits offsets. Each request covers several partitions and must be applied atomically.

use std::collections::BTreeMap;
use std::ops::Range;

use streamkeeper_client::Client;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use streamkeeper_protocol::messages::{OffsetCommitRequest, OffsetFetchRequest};

use super::acknowledged::Acknowledged;
use super::{Worker, WorkerError, check_error, single};
use crate::torture::{Violation, WorkloadRng};

/// The committed offset and metadata string of each partition.
pub(super) type Committed = BTreeMap<i32, (i64, String)>;

/// The offsets of one group on one topic.
pub(super) struct Offsets {
    group: String,
    topic: String,
    partitions: Range<i32>,
    rng: WorkloadRng,
    commit_count: i64,
    committed: Acknowledged<Committed>,
}

/// The identity under which offsets are committed.
#[derive(Clone, Copy)]
pub(super) enum Committer<'a> {
    /// An admin client, for paused partitions or a group without members.
    Admin,
    /// A member id and its epoch or generation.
    Member(&'a str, i32),
}

impl Offsets {
    /// Starts with no committed offsets. No other client may commit offsets for these partitions.
    pub(super) fn new(group: &str, topic: &str, partitions: Range<i32>, rng: WorkloadRng) -> Self {
        let group = group.to_owned();
        let topic = topic.to_owned();
        Self { group, topic, partitions, rng, commit_count: 0, committed: Acknowledged::default() }
    }

    /// Commits offsets for a random subset of the partitions.
    pub(super) async fn commit(&mut self, broker: &mut Client, committer: Committer<'_>) -> Result<(), WorkerError> {
        self.commit_count += 1;
        let metadata = "x".repeat(self.rng.len_below(40));
        let mut after = self.committed.acked().clone();
        let first = self.partitions.start;
        let changed = self.rng.some_of(self.partitions.end - first).into_iter();
        let changed: Committed = changed.map(|index| (first + index, (self.commit_count, metadata.clone()))).collect();
        after.extend(changed.clone());

        self.committed.begin_write(after);
        let response = broker.call(&self.request(&changed, committer), 9).await?;
        for result in response.topics.iter().flat_map(|topic| &topic.partitions) {
            check_error(&self.location(), result.error_code)?;
        }
        self.committed.acknowledge();
        Ok(())
    }

    /// A request that would undo the last commit, if that was applied.
    pub(super) fn late_commit(&self, committer: Committer<'_>) -> OffsetCommitRequest {
        let changed = self.committed.acked().iter().filter(|(_, (offset, _))| *offset == self.commit_count);
        self.request(&changed.map(|(partition, _)| (*partition, (0, String::new()))).collect(), committer)
    }

    fn request(&self, offsets: &Committed, committer: Committer<'_>) -> OffsetCommitRequest {
        let partitions = offsets.iter().map(|(partition, (offset, metadata))| {
            message!(OffsetCommitRequestPartition {
                partition_index: *partition,
                committed_offset: *offset,
                committed_metadata: Some(metadata.as_str().into()),
            })
        });
        let topic =
            message!(OffsetCommitRequestTopic { name: self.topic.as_str().into(), partitions: partitions.collect() });
        let (member_id, epoch) = match committer {
            Committer::Admin => ("", -1),
            Committer::Member(member_id, epoch) => (member_id, epoch),
        };
        message!(OffsetCommitRequest {
            group_id: self.group.as_str().into(),
            member_id: member_id.into(),
            generation_id_or_member_epoch: epoch,
            topics: vec![topic],
        })
    }

    fn location(&self) -> String {
        format!("offsets of group {} on {}", self.group, self.topic)
    }

    /// Checks a copy of the offsets, which was found in `source`, against the acknowledged commits.
    pub(super) fn check_copy(&self, source: &str, copy: &Committed) -> Result<(), Violation> {
        if copy == self.committed.acked() || copy == self.committed.if_applied() {
            return Ok(());
        }
        Err(self.violation(format!("{} in {source}", self.location()), copy))
    }

    fn violation(&self, location: String, found: &Committed) -> Violation {
        let [actual, acked, if_applied] =
            [found, self.committed.acked(), self.committed.if_applied()].map(format_offsets);
        let detail = format!("found {actual}; expected {acked}, or {if_applied} if the last commit was applied");
        self.committed.violation(location, found, detail)
    }

    async fn fetch(&self, broker: &mut Client) -> Result<Committed, WorkerError> {
        let request = fetch_request(&self.group, &self.topic, self.partitions.clone().collect());
        let response = broker.call(&request, 9).await?;
        let group = single(&self.location(), response.groups)?;
        check_error(&self.location(), group.error_code)?;

        let mut committed = Committed::new();
        for partition in group.topics.iter().flat_map(|topic| &topic.partitions) {
            if partition.committed_offset >= 0 {
                let metadata = partition.metadata.as_deref().unwrap_or_default().to_owned();
                committed.insert(partition.partition_index, (partition.committed_offset, metadata));
            }
        }
        Ok(committed)
    }
}

pub(super) fn fetch_request(group: &str, topic: &str, partitions: Vec<i32>) -> OffsetFetchRequest {
    let topics = vec![message!(OffsetFetchRequestTopics { name: topic.into(), partition_indexes: partitions })];
    let group = message!(OffsetFetchRequestGroup { group_id: group.into(), member_epoch: -1, topics: Some(topics) });
    message!(OffsetFetchRequest { groups: vec![group] })
}

/// Formats each entry as `partition:offset/metadata length`.
fn format_offsets(offsets: &Committed) -> String {
    let entries =
        offsets.iter().map(|(partition, (offset, metadata))| format!("{partition}:{offset}/{}", metadata.len()));
    format!("[{}]", entries.collect::<Vec<_>>().join(" "))
}

/// Commits offsets as an admin client.
impl Worker for Offsets {
    async fn step(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        self.commit(broker, Committer::Admin).await
    }

    /// Fetches the offsets and checks them against the acknowledged commits.
    async fn check(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        let fetched = self.fetch(broker).await?;
        self.committed
            .verify(fetched, PartialEq::eq)
            .map_err(|fetched| self.violation(self.location(), &fetched).into())
    }

    fn mark(&mut self) {
        self.committed.mark();
    }

    async fn check_backup(&self, broker: &mut Client) -> Result<(), WorkerError> {
        let fetched = self.fetch(broker).await?;
        Ok(self.committed.verify_since_mark(&self.location(), &fetched, PartialEq::eq)?)
    }

    async fn roll_back(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        let fetched = self.fetch(broker).await?;
        Ok(self.committed.roll_back(&self.location(), fetched, PartialEq::eq)?)
    }
}
