//! The [`Call`] for each input of partitions, share delivery, schemas and the gateway.

use streamkeeper_base::types::{ErrorCode, Offset, TimestampMs, TopicPartition};
use streamkeeper_cluster::partitions::{self, Append, ProducerDescription, TxnMarker};
use streamkeeper_cluster::registry;
use streamkeeper_cluster::share_partitions::{self, DeadLetters, SessionUpdate, ShareRequest};
use streamkeeper_protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
use streamkeeper_protocol::tags::Protection;
use streamkeeper_runtime::call;
use streamkeeper_state::coordinator::remote::{GatewayQuery, GatewayReply};
use streamkeeper_state::coordinator::streams::TopicOffsets;
use streamkeeper_state::metadata::TopicSpec;
use streamkeeper_state::transactions::TxnWrite;
use streamkeeper_state::{ReplyTo, RequestContext};

use crate::engine::{offsets_topic, remote};
use crate::{Call, ClusterInput, ClusterReply, Input, Reply};

/// The reply to [`append`].
#[derive(Clone, Copy, Debug)]
pub enum AppendReply {
    /// The batch was appended, either now or (for a duplicate) earlier.
    Appended { base_offset: Offset, log_append_time: TimestampMs, log_start_offset: Offset },
    /// The batch was rejected. The log start offset is -1 in the cases where Kafka's response omits it.
    Rejected { error: ErrorCode, log_start_offset: Offset },
}

/// Appends a batch. A transactional batch has a `txn_write`.
pub fn append(append: Append, txn_write: Option<TxnWrite>) -> Call<AppendReply> {
    let input = match txn_write {
        Some(txn_write) => Input::Extension(ClusterInput::TransactionalAppend(txn_write, append)),
        None => Input::Extension(ClusterInput::Partitions(partitions::Input::Append(append))),
    };
    call!(
        input,
        Reply::Extension(ClusterReply::Partitions(partitions::Reply::Appended { base_offset, log_append_time, log_start_offset })) =>
            AppendReply::Appended { base_offset, log_append_time, log_start_offset },
        Reply::Extension(ClusterReply::Partitions(partitions::Reply::Rejected { error, log_start_offset })) =>
            AppendReply::Rejected { error, log_start_offset },
    )
}

/// Advances a partition's log start offset. The reply is the resulting log start offset.
pub fn advance_log_start(
    to: ReplyTo,
    partition: TopicPartition,
    offset: Offset,
    protection: Protection,
) -> Call<Result<Offset, ErrorCode>> {
    call!(
        Input::Extension(ClusterInput::Trim { to, partition, offset, request: Some(protection) }),
        Reply::Extension(ClusterReply::Partitions(partitions::Reply::LogStartOffset { low_watermark })) => Ok(low_watermark),
        Reply::Extension(ClusterReply::Partitions(partitions::Reply::Rejected { error, .. })) => Err(error),
    )
}

/// Lists the producers that have state in a partition.
pub fn describe_producers(to: ReplyTo, partition: TopicPartition) -> Call<Result<Vec<ProducerDescription>, ErrorCode>> {
    call!(
        Input::Extension(ClusterInput::Partitions(partitions::Input::DescribeProducers { to, partition })),
        Reply::Extension(ClusterReply::Partitions(partitions::Reply::Producers(producers))) => Ok(producers),
        Reply::Extension(ClusterReply::Partitions(partitions::Reply::Rejected { error, .. })) => Err(error),
    )
}

/// Ends a producer's transaction in one partition.
pub fn write_marker(to: ReplyTo, partition: TopicPartition, marker: TxnMarker) -> Call<Result<(), ErrorCode>> {
    call!(
        Input::Extension(ClusterInput::Partitions(partitions::Input::WriteMarker { to, partition, marker })),
        Reply::Extension(ClusterReply::Partitions(partitions::Reply::Rejected { error, .. })) => Err(error),
        Reply::Extension(ClusterReply::Partitions(_)) => Ok(()),
    )
}

/// See [`ClusterInput::CompleteDeadLetters`].
pub(crate) fn complete_dead_letters(
    to: ReplyTo,
    letters: DeadLetters,
    append: Option<Append>,
) -> Call<Result<(), ErrorCode>> {
    call!(
        Input::Extension(ClusterInput::CompleteDeadLetters { to, letters, append }),
        Reply::Extension(ClusterReply::Partitions(partitions::Reply::Rejected { error, .. })) => Err(error),
        Reply::Extension(ClusterReply::SharePartitions(_)) => Ok(()),
    )
}

/// Updates the session and applies the acknowledgements of a `ShareFetch` or `ShareAcknowledge`.
pub fn begin_share_request(to: ReplyTo, request: ShareRequest) -> Call<Result<SessionUpdate, ErrorCode>> {
    call!(
        Input::Extension(ClusterInput::SharePartitions(share_partitions::Input::Begin { to, request })),
        Reply::Extension(ClusterReply::SharePartitions(share_partitions::Reply::Begun(update))) => update,
    )
}

/// One step of a `ShareFetch`.
pub fn share_partitions(input: share_partitions::Input) -> Call<share_partitions::Reply> {
    call!(Input::Extension(ClusterInput::SharePartitions(input)), Reply::Extension(ClusterReply::SharePartitions(reply)) => reply)
}

/// Takes pending dead letters. If there are none, waits for some and then replies `None`. The next call takes them.
pub(crate) fn next_dead_letters(to: ReplyTo) -> Call<Option<DeadLetters>> {
    call!(
        Input::Extension(ClusterInput::SharePartitions(share_partitions::Input::NextDeadLetters { to })),
        Reply::Extension(ClusterReply::SharePartitions(share_partitions::Reply::DeadLetters(letters))) => Some(letters),
        Reply::Extension(ClusterReply::SharePartitions(share_partitions::Reply::Changed)) => None,
    )
}

/// Changes the schema registry.
pub fn change_registry(to: ReplyTo, change: registry::Change) -> Call<registry::Reply> {
    call!(Input::Extension(ClusterInput::Registry(registry::Input::Change { to, change })), Reply::Extension(ClusterReply::Registry(reply)) => reply)
}

/// One step of bringing `__consumer_offsets` up to date.
pub(crate) fn offsets_topic(to: ReplyTo, input: offsets_topic::Input) -> Call<offsets_topic::Output> {
    call!(Input::Extension(ClusterInput::OffsetsTopic { to, input }), Reply::Extension(ClusterReply::OffsetsTopic(output)) => output)
}

/// See [`remote::Input::Heartbeat`].
pub fn gateway_heartbeat(
    context: RequestContext<StreamsGroupHeartbeatRequest>,
    offsets: TopicOffsets,
) -> Call<(StreamsGroupHeartbeatResponse, Vec<TopicSpec>)> {
    call!(
        Input::Extension(ClusterInput::Remote(remote::Input::Heartbeat(context, offsets))),
        Reply::Extension(ClusterReply::GatewayHeartbeat(response, to_create)) => (*response, to_create),
    )
}

/// See [`remote::Input::Query`].
pub fn gateway_query(to: ReplyTo, query: GatewayQuery) -> Call<GatewayReply> {
    call!(Input::Extension(ClusterInput::Remote(remote::Input::Query(to, query))), Reply::Extension(ClusterReply::GatewayQuery(reply)) => *reply)
}
