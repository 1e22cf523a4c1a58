//! The engine's input and reply types.

use std::sync::Arc;

use streamkeeper_base::memory::Reservation;
use streamkeeper_base::types::{GroupId, Lsn, MemberId, Offset, TopicId, TopicPartition, TransactionalId};
use streamkeeper_protocol::Response;
use streamkeeper_protocol::messages::{
    DescribeShareGroupOffsetsRequest, StreamsGroupHeartbeatResponse, TxnOffsetCommitRequest,
};
use streamkeeper_state::{
    CheckedResponse, ReplyTo, RequestContext, access, coordinator, metadata, partitions, registry, share_partitions,
    transactions,
};
use tokio::sync::oneshot;

use super::{offsets_topic, remote};
use crate::Unavailable;
use crate::checkpoint::view::ViewRequest;
use crate::events::Requester;

/// An input to the engine: a request, an expired timer or an effect of an earlier input.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "inputs are moved one at a time and not stored")]
pub enum Input {
    /// Groups and offsets.
    Coordinator(coordinator::Input),
    /// ACLs, credentials and quotas.
    Access(access::Input),
    /// Schemas and subjects.
    Registry(registry::Input),
    /// Topics and configs.
    Metadata(metadata::Input),
    /// Partition state: appends, log start offsets and producer state.
    Partitions(partitions::Input),
    /// Raises a log start offset on behalf of the retention task.
    Retention { to: ReplyTo, partition: TopicPartition, offset: Offset },
    /// Producer ids and transactions.
    Transactions(transactions::Input),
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
    /// A transactional offset commit.
    TxnOffsetCommit(RequestContext<TxnOffsetCommitRequest>),
    /// Brings `__consumer_offsets` up to date.
    OffsetsTopic { to: ReplyTo, input: offsets_topic::Input },
    /// Explains a group's current state.
    Explain { to: ReplyTo, group: GroupId },
    /// Collects statistics about groups.
    GroupStats { to: ReplyTo, after: Option<GroupId> },
    /// Replies once all expired timers have been processed.
    CatchUp { to: ReplyTo },
    /// Expires a timer early, for tests.
    ExpireNow { to: ReplyTo, timer: Expiry },
    /// Starts a checkpoint as soon as possible, and reports the LSN that it will cover. The sequencer handles this input.
    Checkpoint(oneshot::Sender<Lsn>),
    /// Requests a view of the data for a backup. The sequencer handles this input.
    Backup(ViewRequest),
    /// Pauses writes to the data directory.
    Pause(Pause),
    /// An administrator's input that does not name its sender itself.
    Requested(Arc<Requester>, Box<Input>),
    /// An input that only the gateway uses.
    Remote(remote::Input),
}

impl From<coordinator::Input> for Input {
    fn from(input: coordinator::Input) -> Self {
        Self::Coordinator(input)
    }
}

impl From<metadata::Input> for Input {
    fn from(input: metadata::Input) -> Self {
        Self::Metadata(input)
    }
}

impl From<transactions::Input> for Input {
    fn from(input: transactions::Input) -> Self {
        Self::Transactions(input)
    }
}

/// The engine's reply to a caller.
#[derive(Debug)]
pub enum Reply {
    /// A complete Kafka response, ready to send.
    Response(Response),
    /// A large heartbeat response, which counts against the budget until its caller takes it.
    ChargedResponse { response: Response, _memory: Box<[Reservation; 2]> },
    /// The result for one partition of a request.
    Partitions(partitions::Reply),
    /// The result of a change to the schema registry.
    Registry(registry::Reply),
    /// The result of one step of a share group request.
    SharePartitions(share_partitions::Reply),
    /// The data from which the explanation of a group's state is built.
    Explanation(Box<Option<coordinator::GroupDescription>>),
    /// Statistics about groups.
    GroupStats(Box<coordinator::stats::StatsPage>),
    /// The result of a step of bringing `__consumer_offsets` up to date.
    OffsetsTopic(offsets_topic::Output),
    /// The operation has completed. `false` means that there was nothing to do.
    Done(bool),
    /// The response to a heartbeat in the gateway, and the internal topics that the caller must create.
    GatewayHeartbeat(Box<StreamsGroupHeartbeatResponse>, Vec<metadata::TopicSpec>),
    /// The result of a query of the gateway.
    GatewayQuery(Box<coordinator::remote::GatewayReply>),
}

impl Reply {
    pub(crate) fn response(response: CheckedResponse) -> Self {
        Self::Response(response.into_inner())
    }
}

/// The result that the runtime sends to a caller.
pub(crate) type Outcome = Result<Reply, Unavailable>;

/// A request to pause writes, which the committer carries out (`commit/pause.rs`).
#[derive(Debug)]
pub struct Pause {
    /// Reports that the pause has begun, with the LSN of the last checkpoint that the committer has started.
    pub(crate) begun: oneshot::Sender<Lsn>,
    /// Closed when the caller drops its guard.
    pub(crate) ended: oneshot::Receiver<()>,
}

/// A timer that a test expires early.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Expiry {
    /// A group member's session timeout.
    Session(GroupId, MemberId),
    /// An open transaction's timeout.
    Transaction(TransactionalId),
    /// The periodic checks for expired offsets, producers and transactional ids.
    PeriodicChecks,
}
