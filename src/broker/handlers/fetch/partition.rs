//! One partition of a fetch: its key, its fetch parameters and its log.

use std::sync::Arc;

use streamkeeper_base::types::{ErrorCode, Offset, TopicId, TopicName};
use streamkeeper_log::PartitionLog;
use streamkeeper_protocol::messages::fetch_request::FetchPartition;

/// A topic as the request identifies it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TopicKey {
    Id(TopicId),
    Name(TopicName),
}

/// A partition as the request identifies it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PartitionKey {
    pub(super) topic: TopicKey,
    pub(super) partition: i32,
}

/// The fetch parameters of one partition. A fetch session keeps them between requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PartitionParams {
    pub(super) fetch_offset: Offset,
    pub(super) max_bytes: usize,
    /// The current leader epoch as the client knows it. Negative if not set.
    pub(super) current_leader_epoch: i32,
    /// The epoch of the last record that the client fetched. Negative if not set.
    pub(super) last_fetched_epoch: i32,
}

impl From<&FetchPartition> for PartitionParams {
    fn from(requested: &FetchPartition) -> Self {
        Self {
            fetch_offset: Offset(requested.fetch_offset),
            max_bytes: usize::try_from(requested.partition_max_bytes).unwrap_or(0),
            current_leader_epoch: requested.current_leader_epoch,
            last_fetched_epoch: requested.last_fetched_epoch,
        }
    }
}

/// A partition with the result of looking up its log.
#[derive(Clone)]
pub(super) struct Partition {
    pub(super) key: PartitionKey,
    pub(super) params: PartitionParams,
    pub(super) log: Result<Arc<PartitionLog>, NoLog>,
}

/// Why there is no log to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NoLog {
    /// The partition does not exist, or the client is not authorized to read it.
    Unknown(ErrorCode),
    /// The fetch came from a replica (this broker has no followers), or `__consumer_offsets` could not be updated.
    Rejected(ErrorCode),
}

impl Partition {
    /// The error for a topic that was deleted after the lookup.
    pub(super) fn deleted_error(&self) -> ErrorCode {
        match self.key.topic {
            TopicKey::Id(_) => ErrorCode::UnknownTopicId,
            TopicKey::Name(_) => ErrorCode::UnknownTopicOrPartition,
        }
    }
}
