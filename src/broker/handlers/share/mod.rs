//! `ShareFetch` and `ShareAcknowledge` (KIP-932): translates requests into inputs for the share partition state
//! machine, and its replies into responses.

mod acknowledgements;
mod fetch;
mod locks;

use std::collections::BTreeMap;

use bytes::Bytes;
use streamkeeper_base::config::GroupConfig;
use streamkeeper_base::types::{ErrorCode, TopicId, TopicPartition, group_adjacent};
use streamkeeper_cluster::share_partitions::{
    AcknowledgeError, CLOSE_EPOCH, OPEN_EPOCH, SessionId, SessionUpdate, ShareRequest,
};
use streamkeeper_node::work::{Outcome, Work};
use streamkeeper_node::{Pending, Slot, Unavailable, calls};
use streamkeeper_protocol::messages::share_acknowledge_response::{self, ShareAcknowledgeTopicResponse};
use streamkeeper_protocol::messages::share_fetch_response::{
    AcquiredRecords, PartitionData, ShareFetchableTopicResponse,
};
use streamkeeper_protocol::messages::{
    ShareAcknowledgeRequest, ShareAcknowledgeResponse, ShareFetchRequest, ShareFetchResponse,
};
use streamkeeper_protocol::{ErrorMessages, Response, StrBytes, is_share_member_id, message, topic_id, wire_uuid};

pub(crate) use locks::ShareFetchLocks;

use crate::context::Context;
use crate::cost;
use crate::offload::{LONG_COST, off_worker};
use acknowledgements::Acknowledgements;
use fetch::{Fetched, FetchedRecords, ShareFetch};

/// The maximum length of a group id, which is that of any string in the Kafka protocol.
const GROUP_ID_BYTES_MAX: usize = i16::MAX as usize;

/// Collects the acknowledgements of either request type. This is a macro because the two types are separate structs
/// with the same fields.
macro_rules! acknowledgements_of {
    ($request:expr) => {{
        let mut all = Acknowledgements::new($request.is_renew_ack);
        for topic in &$request.topics {
            for data in &topic.partitions {
                let partition = TopicPartition { topic_id: topic_id(topic.topic_id), partition: data.partition_index };
                for batch in &data.acknowledgement_batches {
                    all.add(partition, batch.first_offset..=batch.last_offset, &batch.acknowledge_types);
                }
            }
        }
        all.by_partition
    }};
}

pub(crate) fn acknowledge(
    context: &Context,
    request: &ShareAcknowledgeRequest,
    slot: Slot,
) -> Work<ShareAcknowledgeResponse> {
    let error_outcome =
        |code: ErrorCode| Outcome::Response(message!(ShareAcknowledgeResponse { error_code: code.code() }));
    let Some(session) = session_id(request.group_id.as_ref(), request.member_id.as_ref()) else {
        return Work::Done(error_outcome(ErrorCode::InvalidRequest));
    };
    if request.share_session_epoch == OPEN_EPOCH {
        return Work::Done(error_outcome(ErrorCode::InvalidShareSessionEpoch));
    }

    let lock_ms = config_of(context, &session).share_record_lock_duration_ms;
    let submitted = submit(
        slot,
        ShareRequest {
            authorizer: context.authorizer(),
            session,
            epoch: request.share_session_epoch,
            connection: context.share_connection.watch(context.connection, context.handle(), &context.stop),
            is_fetch: false,
            added: Vec::new(),
            forgotten: Vec::new(),
            acknowledgements: acknowledgements_of!(request),
        },
    );

    run_fallible(async move {
        let acknowledged = match submitted.await? {
            Ok(update) => update.acknowledged,
            Err(code) => return Ok(error_outcome(code)),
        };
        let mut error_messages = ErrorMessages::new();
        let partitions = acknowledged.into_iter().map(|(partition, outcome)| {
            let mut data = message!(share_acknowledge_response::PartitionData { partition_index: partition.partition });
            (data.error_code, data.error_message) = error_fields(outcome, &mut error_messages);
            (partition, data)
        });
        let topics = by_topic(partitions).map(|(topic, partitions)| {
            message!(ShareAcknowledgeTopicResponse { topic_id: wire_uuid(topic), partitions: partitions })
        });
        let response =
            message!(ShareAcknowledgeResponse { acquisition_lock_timeout_ms: lock_ms, responses: topics.collect() });
        Ok(Outcome::Response(response))
    })
}

/// Starts a `ShareFetch`. It is the only request in flight on its connection.
pub(crate) fn fetch(context: &Context, request: &ShareFetchRequest, slot: Slot) -> Work<ShareFetchResponse> {
    let error_outcome = |code: ErrorCode| Outcome::Response(message!(ShareFetchResponse { error_code: code.code() }));
    let session = session_id(request.group_id.as_ref(), request.member_id.as_ref());
    let Some(fetch) = session.and_then(|session| ShareFetch::of(context, session, request)) else {
        return Work::Done(error_outcome(ErrorCode::InvalidRequest));
    };
    let submitted = submit(
        slot,
        ShareRequest {
            authorizer: context.authorizer(),
            session: fetch.session.clone(),
            epoch: request.share_session_epoch,
            connection: context.share_connection.watch(context.connection, context.handle(), &context.stop),
            is_fetch: !request.is_renew_ack && request.share_session_epoch != CLOSE_EPOCH,
            added: added_partitions(request),
            forgotten: forgotten_partitions(request),
            acknowledgements: acknowledgements_of!(request),
        },
    );

    run_fallible(async move {
        match submitted.await? {
            Ok(update) => {
                // Leave the worker here if the session is large. The connection cannot decide that, because it sees
                // only the request, which does not list the session's partitions.
                let fetched = if cost::of_items(update.partitions.len()) > LONG_COST {
                    Box::pin(off_worker(fetch.records(&update))).await
                } else {
                    fetch.records(&update).await
                };
                Ok(fetch_response(update, fetched, fetch.config.share_record_lock_duration_ms))
            }
            Err(code) => {
                if code == ErrorCode::ShareSessionLimitReached {
                    // Delay the error, because clients retry immediately.
                    fetch.wait_for_deadline().await;
                }
                Ok(error_outcome(code))
            }
        }
    })
}

fn added_partitions(request: &ShareFetchRequest) -> Vec<TopicPartition> {
    let mut added = Vec::new();
    for topic in &request.topics {
        let topic_id = topic_id(topic.topic_id);
        added.extend(topic.partitions.iter().map(|data| TopicPartition { topic_id, partition: data.partition_index }));
    }
    added
}

fn forgotten_partitions(request: &ShareFetchRequest) -> Vec<TopicPartition> {
    let mut forgotten = Vec::new();
    for topic in &request.forgotten_topics_data {
        let topic_id = topic_id(topic.topic_id);
        forgotten.extend(topic.partitions.iter().map(|&partition| TopicPartition { topic_id, partition }));
    }
    forgotten
}

/// Builds the response. It includes the session's partitions that are new or that have records, errors or
/// acknowledgement results.
fn fetch_response(update: SessionUpdate, fetched: Fetched, lock_ms: i32) -> Outcome<ShareFetchResponse> {
    let mut partitions = BTreeMap::new();
    let mut error_messages = ErrorMessages::new();
    for (partition, lookup) in update.partitions {
        if let Err(code) = lookup {
            entry(&mut partitions, partition).error_code = code.code();
        } else if update.added.contains(&partition) {
            entry(&mut partitions, partition).error_code = ErrorCode::None.code();
        }
    }
    for (partition, outcome) in update.acknowledged {
        let data = entry(&mut partitions, partition);
        (data.acknowledge_error_code, data.acknowledge_error_message) = error_fields(outcome, &mut error_messages);
    }
    for (partition, code) in fetched.failed {
        entry(&mut partitions, partition).error_code = code.code();
    }
    for FetchedRecords { partition, records, acquired } in fetched.records {
        let data = entry(&mut partitions, partition);
        data.records = records;
        data.acquired_records.extend(acquired.into_iter().map(|acquired| {
            message!(AcquiredRecords {
                first_offset: acquired.offsets.start,
                last_offset: acquired.offsets.end - 1,
                delivery_count: acquired.delivery_count,
            })
        }));
    }

    let topics = by_topic(partitions).map(|(topic, partitions)| {
        message!(ShareFetchableTopicResponse { topic_id: wire_uuid(topic), partitions: partitions })
    });
    let response = message!(ShareFetchResponse { acquisition_lock_timeout_ms: lock_ms, responses: topics.collect() });
    match fetched.memory {
        Some(memory) => Outcome::LargeResponse(response, memory),
        None => Outcome::Response(response),
    }
}

/// A partition's part of the response, which is added if it is not there yet.
fn entry(partitions: &mut BTreeMap<TopicPartition, PartitionData>, partition: TopicPartition) -> &mut PartitionData {
    let empty = || message!(PartitionData { partition_index: partition.partition, records: Bytes::new() });
    partitions.entry(partition).or_insert_with(empty)
}

fn session_id(group: Option<&StrBytes>, member: Option<&StrBytes>) -> Option<SessionId> {
    let group = group?.as_str();
    let member = member?.as_str();
    let is_valid = group.len() <= GROUP_ID_BYTES_MAX && is_share_member_id(member);
    is_valid.then(|| SessionId { group: group.into(), member: member.into() })
}

fn config_of(context: &Context, session: &SessionId) -> GroupConfig {
    GroupConfig::from_metadata(context.handle().config(), &context.handle().image(), &session.group)
}

/// Submits the request immediately, which fixes its position in the processing order. Returns the pending reply.
fn submit(slot: Slot, request: ShareRequest) -> Pending<Result<SessionUpdate, ErrorCode>> {
    slot.call(|to| calls::begin_share_request(to, request))
}

fn run_fallible<T: Into<Response> + 'static>(
    work: impl Future<Output = Result<Outcome<T>, Unavailable>> + Send + 'static,
) -> Work<T> {
    Work::running(async move { work.await.unwrap_or_else(Outcome::Unavailable) })
}

fn error_fields(outcome: Result<(), AcknowledgeError>, error_messages: &mut ErrorMessages) -> (i16, Option<StrBytes>) {
    let Err(AcknowledgeError { code, reason }) = outcome else { return (ErrorCode::None.code(), None) };
    (code.code(), reason.and_then(|reason| error_messages.add(|| reason.to_owned())))
}

/// Groups partitions, which must be sorted, by topic.
fn by_topic<T>(partitions: impl IntoIterator<Item = (TopicPartition, T)>) -> impl Iterator<Item = (TopicId, Vec<T>)> {
    let entries = partitions.into_iter().map(|(partition, data)| (partition.topic_id, data));
    group_adjacent(entries).into_iter()
}
