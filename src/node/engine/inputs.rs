//! The inputs and replies that the broker's engine has in addition to the coordinator's.

use streamkeeper_base::types::{GroupId, Offset, TopicId, TopicPartition};
use streamkeeper_cluster::{access, partitions, registry, share_partitions};
use streamkeeper_protocol::messages::{DescribeShareGroupOffsetsRequest, StreamsGroupHeartbeatResponse};
use streamkeeper_protocol::tags::Protection;
use streamkeeper_state::{ReplyTo, RequestContext, coordinator, metadata, transactions};

use super::{offsets_topic, remote};
use crate::Input;

#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "inputs are moved one at a time and not stored")]
pub enum ClusterInput {
    /// ACLs, credentials and quotas.
    Access(access::Input),
    /// Schemas and subjects.
    Registry(registry::Input),
    /// Partition state: appends and producer state. Only tests move a log start offset here, past the guard of `Trim`.
    Partitions(partitions::Input),
    /// Advances a log start offset. `request` is `None` for retention.
    Trim { to: ReplyTo, partition: TopicPartition, offset: Offset, request: Option<Protection> },
    /// Share partitions: the delivery state of records in share groups.
    SharePartitions(share_partitions::Input),
    /// Removes the share state of deleted topics and groups, a step at a time.
    RemoveOrphanedShares { after: Option<(TopicId, GroupId)> },
    /// Describes the start offsets and lag of share groups.
    DescribeShareGroupOffsets(RequestContext<DescribeShareGroupOffsetsRequest>),
    /// Archives records of a share group and, if `append` is set, writes them to its dead-letter topic.
    CompleteDeadLetters { to: ReplyTo, letters: share_partitions::DeadLetters, append: Option<partitions::Append> },
    /// A transactional append.
    TransactionalAppend(transactions::TxnWrite, partitions::Append),
    /// Brings `__consumer_offsets` up to date.
    OffsetsTopic { to: ReplyTo, input: offsets_topic::Input },
    /// An input that only the gateway uses.
    Remote(remote::Input),
}

impl From<ClusterInput> for Input {
    fn from(input: ClusterInput) -> Self {
        Self::Extension(input)
    }
}

#[derive(Debug)]
pub enum ClusterReply {
    /// The result for one partition of a request.
    Partitions(partitions::Reply),
    /// The result of a change to the schema registry.
    Registry(registry::Reply),
    /// The result of one step of a share group request.
    SharePartitions(share_partitions::Reply),
    /// The result of a step of bringing `__consumer_offsets` up to date.
    OffsetsTopic(offsets_topic::Output),
    /// The response to a heartbeat in the gateway, and the internal topics that the caller must create.
    GatewayHeartbeat(Box<StreamsGroupHeartbeatResponse>, Vec<metadata::TopicSpec>),
    /// The result of a query of the gateway.
    GatewayQuery(Box<coordinator::remote::GatewayReply>),
}
