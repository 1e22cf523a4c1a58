//! Extracts from requests and responses what the observer needs.

use std::ops::Range;
use std::sync::Arc;
use streamkeeper_base::types::{GroupId, Offset, TopicPartition};
use streamkeeper_protocol::{ApiKey, Request, Response};
use tokio::sync::Semaphore;

use super::partitions::Partitions;
use super::produce::HeldBatches;
use crate::faults::context::Context;
use crate::faults::observer::consumers::Commit;
use crate::faults::observer::transactions::Producer;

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

    /// `held_bytes` limits the memory of the batches that are kept.
    pub(super) fn of(context: &Context, request: &Request, held_bytes: &Arc<Semaphore>) -> Self {
        let partitions = Partitions(context.handle.image());
        match request {
            Request::Produce(request) => Self::Produce(HeldBatches::of(context, request, &partitions, held_bytes)),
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
    let mut headers = streamkeeper_batch::split(records).map_while(Result::ok).map(|(header, _)| header);
    let first = headers.next()?;
    let last = headers.last().unwrap_or(first);
    Some(first.base_offset..last.next_offset())
}
