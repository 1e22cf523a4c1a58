//! `TxnOffsetCommit`, versions 0 to 6: offsets that take effect when their transaction commits (KIP-98, KIP-447,
//! KIP-890).
//!
//! It differs from `OffsetCommit` mainly in the records it writes, so the request is converted and shares that code.

use streamkeeper_base::types::{ErrorCode, GroupId, MemberId, ProducerId};
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper_protocol::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use streamkeeper_protocol::messages::{
    OffsetCommitRequest, OffsetCommitResponse, TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};
use streamkeeper_protocol::versions::TXN_OFFSET_IDS_SINCE;

use super::commit::{CommitHandler, positions};
use super::topic_lookup::TopicLookup;
use crate::coordinator::classic::LiveGroup;
use crate::coordinator::{Coordinator, Record, Soft};
use crate::{Decision, Env, RequestContext};

/// Whether the transaction must be verified first: the request has a group id and at least one existing partition.
pub fn needs_txn_verification(env: &Env, context: &RequestContext<TxnOffsetCommitRequest>) -> bool {
    !context.request.group_id.is_empty()
        && commit_handler(env, context.version, &to_offset_commit(&context.request)).has_known_partition()
}

/// Handles a `TxnOffsetCommit` request. `txn_error` is the transaction coordinator's verification error, if any.
pub(crate) fn decide(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    context: &RequestContext<TxnOffsetCommitRequest>,
    txn_error: Option<ErrorCode>,
) -> Decision<Coordinator> {
    let request = to_offset_commit(&context.request);
    let commit = commit_handler(env, context.version, &request);
    let required_lsn = env.image.lsn.max(coordinator.lsn_of(&request.group_id));
    let group_error = if request.group_id.is_empty() {
        Some(ErrorCode::InvalidGroupId)
    } else {
        txn_error.or_else(|| commit.validate(coordinator, soft).err())
    };
    let (response, accepted_offsets) = commit.evaluate(group_error);
    // The output would be committed without an offset that is ignored, so the transaction must abort.
    if !soft.fences.is_empty()
        && let Some(members) = coordinator.members_of(&request.group_id, env)
        && !members.group.kind.is_empty()
        && !members.fenced(soft, &request.member_id, positions(&accepted_offsets)).is_empty()
    {
        let response = commit.evaluate(Some(ErrorCode::IllegalGeneration)).0;
        return Decision::respond(context, to_txn_response(response), required_lsn);
    }

    let group = GroupId::from(&*request.group_id);
    let producer_id = ProducerId(context.request.producer_id);
    let records = accepted_offsets.into_iter().map(|((topic, partition), value)| Record::PendingOffset {
        group: group.clone(),
        topic,
        partition,
        producer_id,
        value: Some(value),
    });
    let records: Vec<_> = records.collect();
    let fits = if coordinator.open_transactions.has_capacity(env.limits, producer_id, &records) {
        coordinator.check_memory(env, &records).map_err(|error| error.code)
    } else {
        Err(ErrorCode::InvalidCommitOffsetSize)
    };
    if let Err(code) = fits {
        return Decision::respond(context, to_txn_response(commit.evaluate(Some(code)).0), required_lsn);
    }
    if let Some(connection) = context.connection
        && !records.is_empty()
        && (coordinator.streams_group(&group).is_some()
            || soft.classic.get(&group).is_some_and(LiveGroup::is_streams_application))
    {
        let member = (group, MemberId::from(&*request.member_id));
        soft.presence.on_transactional_commit(member, &context.request.transactional_id, connection.id);
    }
    Decision { records, ..Decision::respond(context, to_txn_response(response), required_lsn) }
}

fn commit_handler<'a>(env: &'a Env, version: i16, request: &'a OffsetCommitRequest) -> CommitHandler<'a> {
    let lookup = if version >= TXN_OFFSET_IDS_SINCE { TopicLookup::ById } else { TopicLookup::ByName };
    CommitHandler { request, version, is_transactional: true, lookup, env }
}

/// Converts the request to an `OffsetCommit`, dropping the transactional fields.
fn to_offset_commit(request: &TxnOffsetCommitRequest) -> OffsetCommitRequest {
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            message!(OffsetCommitRequestPartition {
                partition_index: partition.partition_index,
                committed_offset: partition.committed_offset,
                committed_leader_epoch: partition.committed_leader_epoch,
                committed_metadata: partition.committed_metadata.clone(),
            })
        });
        message!(OffsetCommitRequestTopic {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partitions: partitions.collect(),
        })
    });
    message!(OffsetCommitRequest {
        group_id: request.group_id.clone(),
        generation_id_or_member_epoch: request.generation_id_or_member_epoch,
        member_id: request.member_id.clone(),
        group_instance_id: request.group_instance_id.clone(),
        topics: topics.collect(),
    })
}

fn to_txn_response(response: OffsetCommitResponse) -> TxnOffsetCommitResponse {
    let topics = response.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(|partition| {
            message!(TxnOffsetCommitResponsePartition {
                partition_index: partition.partition_index,
                error_code: partition.error_code,
            })
        });
        message!(TxnOffsetCommitResponseTopic {
            name: topic.name,
            topic_id: topic.topic_id,
            partitions: partitions.collect(),
        })
    });
    message!(TxnOffsetCommitResponse { topics: topics.collect() })
}
