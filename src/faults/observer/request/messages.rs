//! Extracts from requests and responses what the observer needs.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use super::produce::HeldBatches;
use crate::faults::context::Context;
use crate::faults::observer::consumers::Commit;
use crate::faults::observer::transactions::Producer;
use crate::protocol::messages::{FetchRequest, OffsetCommitRequest, OffsetFetchResponse, TxnOffsetCommitRequest};
use crate::protocol::{ApiKey, Request, Response, Uuid, batch, topic_id};
use crate::types::{GroupId, MetadataImage, Offset, TopicPartition};

/// What the observer keeps of a request until its response.
pub(super) enum RequestSummary {
    Produce(HeldBatches),
    /// The offsets that the request names. An incremental fetch omits those that have not changed.
    Fetch(Vec<(TopicPartition, Offset)>),
    /// A request whose response may have an assignment of this group.
    Assignment(GroupId),
    OffsetFetch(GroupId),
    Commit {
        commits: Vec<Commit>,
        /// Set if the offsets are part of a transaction.
        producer: Option<Producer>,
    },
    AddOffsets(Producer),
    EndTxn {
        producer: Producer,
        is_commit: bool,
    },
    Other,
}

impl RequestSummary {
    /// Whether [`Self::of`] keeps anything of this API's requests.
    pub(super) const fn covers(api: ApiKey) -> bool {
        matches!(
            api,
            ApiKey::Produce
                | ApiKey::Fetch
                | ApiKey::SyncGroup
                | ApiKey::ConsumerGroupHeartbeat
                | ApiKey::StreamsGroupHeartbeat
                | ApiKey::OffsetFetch
                | ApiKey::OffsetCommit
                | ApiKey::TxnOffsetCommit
                | ApiKey::AddOffsetsToTxn
                | ApiKey::EndTxn
        )
    }

    pub(super) fn of(context: &Context, request: &Request) -> Self {
        let partitions = Partitions(context.handle.image());
        match request {
            Request::Produce(request) => Self::Produce(HeldBatches::of(context, request, &partitions)),
            Request::Fetch(request) => Self::Fetch(partitions.positions(request)),
            Request::SyncGroup(request) => Self::Assignment(request.group_id.as_str().into()),
            Request::ConsumerGroupHeartbeat(request) => Self::Assignment(request.group_id.as_str().into()),
            Request::StreamsGroupHeartbeat(request) => Self::Assignment(request.group_id.as_str().into()),
            Request::OffsetFetch(request) => match request.groups.as_slice() {
                [] => Self::OffsetFetch(request.group_id.as_str().into()),
                [group] => Self::OffsetFetch(group.group_id.as_str().into()),
                // A consumer asks only for its own group.
                _ => Self::Other,
            },
            Request::OffsetCommit(request) => Self::Commit { commits: partitions.commits(request), producer: None },
            Request::TxnOffsetCommit(request) => {
                let producer = Producer { id: request.producer_id, epoch: request.producer_epoch };
                Self::Commit { commits: partitions.transactional_commits(request), producer: Some(producer) }
            }
            Request::AddOffsetsToTxn(request) => {
                Self::AddOffsets(Producer { id: request.producer_id, epoch: request.producer_epoch })
            }
            Request::EndTxn(request) => {
                let producer = Producer { id: request.producer_id, epoch: request.producer_epoch };
                Self::EndTxn { producer, is_commit: request.committed }
            }
            _ => Self::Other,
        }
    }

    /// Whether the request counts even if the client gets no response.
    pub(super) const fn is_write(&self) -> bool {
        matches!(self, Self::Produce(_) | Self::Commit { .. } | Self::EndTxn { .. })
    }
}

/// Resolves the partitions of messages. Those that do not exist are left out.
pub(in crate::faults) struct Partitions(pub(in crate::faults) Arc<MetadataImage>);

impl Partitions {
    /// A message identifies a topic by its name or, in later versions, by its id.
    pub(in crate::faults) fn find(&self, name: &str, id: Uuid, partition: i32) -> Option<TopicPartition> {
        let topic = if name.is_empty() { self.0.topic_by_id(topic_id(id)) } else { self.0.topic(name) }?;
        let exists = (0..topic.partition_count).contains(&partition);
        exists.then_some(TopicPartition { topic_id: topic.id, partition })
    }

    /// The partitions without an error in the response to a write. For Produce, each has its base offset.
    pub(super) fn accepted(&self, response: Option<&Response>) -> BTreeMap<TopicPartition, Offset> {
        let mut accepted = BTreeMap::new();
        let mut add = |name: &str, id: Uuid, index: i32, error_code: i16, offset: i64| {
            if error_code == 0
                && let Some(partition) = self.find(name, id, index)
            {
                accepted.insert(partition, Offset(offset));
            }
        };
        match response {
            Some(Response::Produce(response)) => {
                for topic in &response.responses {
                    for result in &topic.partition_responses {
                        add(&topic.name, topic.topic_id, result.index, result.error_code, result.base_offset);
                    }
                }
            }
            Some(Response::OffsetCommit(response)) => {
                for topic in &response.topics {
                    for result in &topic.partitions {
                        add(&topic.name, topic.topic_id, result.partition_index, result.error_code, 0);
                    }
                }
            }
            Some(Response::TxnOffsetCommit(response)) => {
                for topic in &response.topics {
                    for result in &topic.partitions {
                        add(&topic.name, topic.topic_id, result.partition_index, result.error_code, 0);
                    }
                }
            }
            _ => {}
        }
        accepted
    }

    /// The partitions without an error, each with its committed offset if it has one.
    pub(super) fn committed_offsets(&self, response: &OffsetFetchResponse) -> Vec<(TopicPartition, Option<Offset>)> {
        let mut offsets = Vec::new();
        let mut add = |name: &str, id: Uuid, index: i32, error_code: i16, offset: i64| {
            if error_code == 0
                && let Some(partition) = self.find(name, id, index)
            {
                offsets.push((partition, (offset >= 0).then_some(Offset(offset))));
            }
        };
        for topic in &response.topics {
            for result in &topic.partitions {
                add(&topic.name, Uuid::default(), result.partition_index, result.error_code, result.committed_offset);
            }
        }
        for topic in response.groups.iter().flat_map(|group| &group.topics) {
            for result in &topic.partitions {
                add(&topic.name, topic.topic_id, result.partition_index, result.error_code, result.committed_offset);
            }
        }
        offsets
    }

    fn positions(&self, request: &FetchRequest) -> Vec<(TopicPartition, Offset)> {
        let mut positions = Vec::new();
        for topic in &request.topics {
            for fetched in topic.partitions.iter().filter(|fetched| fetched.fetch_offset >= 0) {
                let Some(partition) = self.find(&topic.topic, topic.topic_id, fetched.partition) else { continue };
                positions.push((partition, Offset(fetched.fetch_offset)));
            }
        }
        positions
    }

    fn commits(&self, request: &OffsetCommitRequest) -> Vec<Commit> {
        let group = GroupId::from(request.group_id.as_str());
        let is_by_application = !request.member_id.is_empty();
        let mut commits = Vec::new();
        for topic in &request.topics {
            for entry in topic.partitions.iter().filter(|entry| entry.committed_offset >= 0) {
                let Some(partition) = self.find(&topic.name, topic.topic_id, entry.partition_index) else { continue };
                let offset = Offset(entry.committed_offset);
                commits.push(Commit { group: group.clone(), partition, offset, is_by_application });
            }
        }
        commits
    }

    fn transactional_commits(&self, request: &TxnOffsetCommitRequest) -> Vec<Commit> {
        let group = GroupId::from(request.group_id.as_str());
        let mut commits = Vec::new();
        for topic in &request.topics {
            for entry in topic.partitions.iter().filter(|entry| entry.committed_offset >= 0) {
                let Some(partition) = self.find(&topic.name, topic.topic_id, entry.partition_index) else { continue };
                let offset = Offset(entry.committed_offset);
                commits.push(Commit { group: group.clone(), partition, offset, is_by_application: true });
            }
        }
        commits
    }
}

/// Whether a response gives a member its assignment.
pub(super) fn has_assignment(response: &Response) -> bool {
    match response {
        Response::SyncGroup(response) => response.error_code == 0,
        Response::ConsumerGroupHeartbeat(response) => response.assignment.is_some(),
        Response::StreamsGroupHeartbeat(response) => response.active_tasks.is_some(),
        _ => false,
    }
}

/// The offsets of the complete batches in a Fetch response. Returns `None` if there are none.
pub(super) fn offsets_of(records: &[u8]) -> Option<Range<Offset>> {
    let mut headers = batch::split(records).map_while(Result::ok).map(|(header, _)| header);
    let first = headers.next()?;
    let last = headers.last().unwrap_or(first);
    Some(first.base_offset..last.next_offset())
}
