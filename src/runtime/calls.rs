//! The type of the reply to each input that a caller can wait for.
//!
//! The engine sends all replies as one enum. A [`Call`] pairs an input with the variant of its reply, so that callers
//! never see the other variants.

use std::sync::Arc;

use streamkeeper_base::types::{ErrorCode, GroupId, Offset, TimestampMs, TopicPartition};
use streamkeeper_protocol::Response;
use streamkeeper_protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
use streamkeeper_state::coordinator::GroupDescription;
use streamkeeper_state::coordinator::remote::{GatewayQuery, GatewayReply};
use streamkeeper_state::coordinator::stats::StatsPage;
use streamkeeper_state::coordinator::streams::TopicOffsets;
use streamkeeper_state::metadata::TopicSpec;
use streamkeeper_state::partitions::{self, Append, ProducerDescription, TxnMarker};
use streamkeeper_state::share_partitions::{self, DeadLetters, SessionUpdate, ShareRequest};
use streamkeeper_state::transactions::TxnWrite;
use streamkeeper_state::{ReplyTo, RequestContext, registry};

use super::engine::inputs::{Expiry, Input, Reply};
use super::engine::{offsets_topic, remote};
use crate::events::Requester;

/// An input whose reply is a `T`.
pub struct Call<T> {
    pub(super) input: Input,
    /// Returns `None` for a reply that this input never gets.
    pub(super) extract: fn(Reply) -> Option<T>,
}

/// The reply to [`Call::append`].
#[derive(Clone, Copy, Debug)]
pub enum AppendReply {
    /// The batch was appended, either now or (for a duplicate) earlier.
    Appended { base_offset: Offset, log_append_time: TimestampMs, log_start_offset: Offset },
    /// The batch was rejected. The log start offset is -1 in the cases where Kafka's response omits it.
    Rejected { error: ErrorCode, log_start_offset: Offset },
}

/// Builds a [`Call`] from its input and the replies that the input can get, written as match arms.
macro_rules! call {
    ($input:expr, $($reply:pat => $value:expr),+ $(,)?) => {
        Call {
            input: $input,
            extract: |reply| match reply {
                $($reply => Some($value),)+
                _ => None,
            },
        }
    };
}

impl<T> Call<T> {
    /// Names the administrator in the events that the input causes.
    #[must_use]
    pub fn by(self, requester: Arc<Requester>) -> Self {
        Self { input: Input::Requested(requester, Box::new(self.input)), ..self }
    }
}

impl Call<Response> {
    /// An input that carries a Kafka request.
    pub(super) fn request(input: Input) -> Self {
        call!(input, Reply::Response(response) | Reply::ChargedResponse { response, .. } => response)
    }
}

impl Call<()> {
    /// Waits until an input has been processed, and discards the contents of its reply.
    pub fn completion(input: Input) -> Self {
        Self { input, extract: |_| Some(()) }
    }
}

impl Call<bool> {
    /// Expires a timer early. The reply is whether the timer existed.
    pub(super) fn expire_now(to: ReplyTo, timer: Expiry) -> Self {
        call!(Input::ExpireNow { to, timer }, Reply::Done(existed) => existed)
    }
}

impl Call<AppendReply> {
    /// Appends a batch. A transactional batch has a `txn_write`.
    pub fn append(append: Append, txn_write: Option<TxnWrite>) -> Self {
        let input = match txn_write {
            Some(txn_write) => Input::TransactionalAppend(txn_write, append),
            None => Input::Partitions(partitions::Input::Append(append)),
        };
        call!(
            input,
            Reply::Partitions(partitions::Reply::Appended { base_offset, log_append_time, log_start_offset }) =>
                AppendReply::Appended { base_offset, log_append_time, log_start_offset },
            Reply::Partitions(partitions::Reply::Rejected { error, log_start_offset }) =>
                AppendReply::Rejected { error, log_start_offset },
        )
    }
}

impl Call<Result<Offset, ErrorCode>> {
    /// Advances a partition's log start offset. The reply is the resulting log start offset.
    pub fn advance_log_start(to: ReplyTo, partition: TopicPartition, offset: Offset) -> Self {
        call!(
            Input::Partitions(partitions::Input::AdvanceLogStartOffset { to, partition, offset }),
            Reply::Partitions(partitions::Reply::LogStartOffset { low_watermark }) => Ok(low_watermark),
            Reply::Partitions(partitions::Reply::Rejected { error, .. }) => Err(error),
        )
    }
}

impl Call<Result<Vec<ProducerDescription>, ErrorCode>> {
    /// Lists the producers that have state in a partition.
    pub fn describe_producers(to: ReplyTo, partition: TopicPartition) -> Self {
        call!(
            Input::Partitions(partitions::Input::DescribeProducers { to, partition }),
            Reply::Partitions(partitions::Reply::Producers(producers)) => Ok(producers),
            Reply::Partitions(partitions::Reply::Rejected { error, .. }) => Err(error),
        )
    }
}

impl Call<Result<(), ErrorCode>> {
    /// Ends a producer's transaction in one partition.
    pub fn write_marker(to: ReplyTo, partition: TopicPartition, marker: TxnMarker) -> Self {
        call!(
            Input::Partitions(partitions::Input::WriteMarker { to, partition, marker }),
            Reply::Partitions(partitions::Reply::Rejected { error, .. }) => Err(error),
            Reply::Partitions(_) => Ok(()),
        )
    }

    /// See [`Input::CompleteDeadLetters`].
    pub(super) fn complete_dead_letters(to: ReplyTo, letters: DeadLetters, append: Option<Append>) -> Self {
        call!(
            Input::CompleteDeadLetters { to, letters, append },
            Reply::Partitions(partitions::Reply::Rejected { error, .. }) => Err(error),
            Reply::SharePartitions(_) => Ok(()),
        )
    }
}

impl Call<Result<SessionUpdate, ErrorCode>> {
    /// Updates the session and applies the acknowledgements of a `ShareFetch` or `ShareAcknowledge`.
    pub fn begin_share_request(to: ReplyTo, request: ShareRequest) -> Self {
        call!(
            Input::SharePartitions(share_partitions::Input::Begin { to, request }),
            Reply::SharePartitions(share_partitions::Reply::Begun(update)) => update,
        )
    }
}

impl Call<share_partitions::Reply> {
    /// One step of a `ShareFetch`.
    pub fn share_partitions(input: share_partitions::Input) -> Self {
        call!(Input::SharePartitions(input), Reply::SharePartitions(reply) => reply)
    }
}

impl Call<Option<DeadLetters>> {
    /// Takes pending dead letters. If there are none, waits for some and then replies `None`. The next call takes them.
    pub(super) fn next_dead_letters(to: ReplyTo) -> Self {
        call!(
            Input::SharePartitions(share_partitions::Input::NextDeadLetters { to }),
            Reply::SharePartitions(share_partitions::Reply::DeadLetters(letters)) => Some(letters),
            Reply::SharePartitions(share_partitions::Reply::Changed) => None,
        )
    }
}

impl Call<registry::Reply> {
    /// Changes the schema registry.
    pub fn change_registry(to: ReplyTo, change: registry::Change) -> Self {
        call!(Input::Registry(registry::Input::Change { to, change }), Reply::Registry(reply) => reply)
    }
}

impl Call<Option<GroupDescription>> {
    /// Explains a group's current state.
    pub fn explain(to: ReplyTo, group: GroupId) -> Self {
        call!(Input::Explain { to, group }, Reply::Explanation(explanation) => *explanation)
    }
}

impl Call<StatsPage> {
    /// Collects statistics about groups.
    pub fn group_stats(to: ReplyTo, after: Option<GroupId>) -> Self {
        call!(Input::GroupStats { to, after }, Reply::GroupStats(page) => *page)
    }
}

impl Call<offsets_topic::Output> {
    /// One step of bringing `__consumer_offsets` up to date.
    pub(super) fn offsets_topic(to: ReplyTo, input: offsets_topic::Input) -> Self {
        call!(Input::OffsetsTopic { to, input }, Reply::OffsetsTopic(output) => output)
    }
}

impl Call<(StreamsGroupHeartbeatResponse, Vec<TopicSpec>)> {
    /// See [`remote::Input::Heartbeat`].
    pub fn gateway_heartbeat(context: RequestContext<StreamsGroupHeartbeatRequest>, offsets: TopicOffsets) -> Self {
        call!(
            Input::Remote(remote::Input::Heartbeat(context, offsets)),
            Reply::GatewayHeartbeat(response, to_create) => (*response, to_create),
        )
    }
}

impl Call<GatewayReply> {
    /// See [`remote::Input::Query`].
    pub fn gateway_query(to: ReplyTo, query: GatewayQuery) -> Self {
        call!(Input::Remote(remote::Input::Query(to, query)), Reply::GatewayQuery(reply) => *reply)
    }
}

#[cfg(test)]
impl Call<Reply> {
    /// Any input, with its reply as the engine sent it.
    pub(super) fn any(input: Input) -> Self {
        Self { input, extract: Some }
    }
}
