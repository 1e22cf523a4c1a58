//! Sets the start offsets of a share group's partitions, on initialization and through `AlterShareGroupOffsets` and
//! `DeleteShareGroupOffsets`.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::{ErrorCode, GroupId, MetadataImage, TopicId, TopicImage, TopicPartition};
use streamkeeper_protocol::messages::alter_share_group_offsets_response::{
    AlterShareGroupOffsetsResponsePartition, AlterShareGroupOffsetsResponseTopic,
};
use streamkeeper_protocol::messages::delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic;
use streamkeeper_protocol::messages::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, DeleteShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsResponse,
};
use streamkeeper_protocol::{ErrorMessages, message, wire_uuid};

use super::{Partitions, ShareGroup, find, find_existing};
use crate::coordinator::{Coordinator, Effect, GroupError, Record, Soft};
use crate::{Decision, Env, RequestContext, StoredSize};

/// The special start offset that makes a share partition apply `share.auto.offset.reset`.
const AUTO_OFFSET_RESET: i64 = -1;
/// The message that Kafka's tools print for a nonexistent topic or partition.
const UNKNOWN_PARTITION_MESSAGE: &str = "This server does not host this topic-partition.";

type StartOffsets = Vec<(TopicPartition, i64)>;

/// The number of start offsets after which a heartbeat initializes no further topic. Each is stored with the group id,
/// like the record measured here. The last topic can double the number, and the heartbeat has other records too.
fn start_offsets_max(env: &Env, group_id: &GroupId) -> usize {
    let record = Record::ShareGroupMetadata { group: group_id.clone(), value: Some(*ShareGroup::default().metadata) };
    (env.limits.decision_bytes / 4 / record.stored_bytes()).max(1)
}

/// The start offsets of the partitions that the group has not initialized yet. Once [`start_offsets_max`] is reached,
/// further topics are left to later heartbeats. Partitions added to an already initialized topic start at 0, so that
/// no record is missed.
pub(super) fn initial_start_offsets(
    env: &Env,
    group: &ShareGroup,
    group_id: &GroupId,
    topics: &[&TopicImage],
) -> StartOffsets {
    let limit = start_offsets_max(env, group_id);
    let mut starts = StartOffsets::new();
    for topic in topics {
        let initialized = group.initialized.of_key(&topic.id);
        let start = if initialized.is_empty() { AUTO_OFFSET_RESET } else { 0 };
        let new_partitions =
            (0..topic.partition_count).filter(|partition| !initialized.contains(partition)).take(limit);
        starts.extend(new_partitions.map(|partition| (TopicPartition { topic_id: topic.id, partition }, start)));
        if starts.len() >= limit {
            break;
        }
    }
    starts
}

/// Initializes partitions at the given start offsets, replacing any existing share state.
pub(super) fn initialize(
    group: &ShareGroup,
    id: &GroupId,
    image: &MetadataImage,
    starts: StartOffsets,
    decision: &mut Decision<Coordinator>,
) {
    if starts.is_empty() {
        return;
    }
    let partitions: Partitions =
        starts.iter().map(|(partition, _)| (partition.topic_id, partition.partition)).collect();
    decision.records.push(group.initialized_record(id, image, |initialized| initialized.extend(&partitions)));
    decision.effects.push(Effect::InitializeShareState { group: id.clone(), starts });
}

/// Handles `AlterShareGroupOffsets`, which creates the group if it does not exist.
pub(in crate::coordinator) fn alter(
    coordinator: &Coordinator,
    soft: &Soft,
    env: &Env,
    context: &RequestContext<AlterShareGroupOffsetsRequest>,
) -> Decision<Coordinator> {
    let request = &context.request;
    let required_lsn = coordinator.lsn_of(&request.group_id).max(env.image.lsn);

    let (responses, starts) = requested_start_offsets(request, &env.image);
    let (mut decision, response) = match store_start_offsets(coordinator, soft, env, request, starts) {
        Ok(decision) => (decision, message!(AlterShareGroupOffsetsResponse { responses: responses })),
        Err(GroupError { code, message }) => (
            Decision::empty(),
            message!(AlterShareGroupOffsetsResponse {
                error_code: code.code(),
                error_message: message.map(Into::into)
            }),
        ),
    };
    decision.required_lsn = required_lsn;
    decision.replies.push(context.reply(response));
    decision
}

/// Returns the result for each topic of the request, and the start offsets of the partitions that exist. If a partition
/// is listed twice, the later start offset wins.
fn requested_start_offsets(
    request: &AlterShareGroupOffsetsRequest,
    image: &MetadataImage,
) -> (Vec<AlterShareGroupOffsetsResponseTopic>, StartOffsets) {
    let mut error_messages = ErrorMessages::new();
    let mut starts = BTreeMap::new();
    let mut responses = Vec::with_capacity(request.topics.len());
    for topic in &request.topics {
        let topic_id = image.topic(&topic.topic_name).map_or(TopicId::ZERO, |topic| topic.id);
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for requested in &topic.partitions {
            let partition = TopicPartition { topic_id, partition: requested.partition_index };
            let mut response =
                message!(AlterShareGroupOffsetsResponsePartition { partition_index: partition.partition });
            if image.has_partition(partition) {
                let start = if requested.start_offset < AUTO_OFFSET_RESET { 0 } else { requested.start_offset };
                starts.insert(partition, start);
            } else {
                response.error_code = ErrorCode::UnknownTopicOrPartition.code();
                response.error_message = error_messages.add(|| UNKNOWN_PARTITION_MESSAGE.to_owned());
            }
            partitions.push(response);
        }
        responses.push(message!(AlterShareGroupOffsetsResponseTopic {
            topic_name: topic.topic_name.clone(),
            topic_id: wire_uuid(topic_id),
            partitions: partitions,
        }));
    }
    (responses, starts.into_iter().collect())
}

/// Checks that the group can be altered, and returns the decision that stores the start offsets. If none of the request's topics
/// exists, the request succeeds regardless of the group's state.
fn store_start_offsets(
    coordinator: &Coordinator,
    soft: &Soft,
    env: &Env,
    request: &AlterShareGroupOffsetsRequest,
    starts: StartOffsets,
) -> Result<Decision<Coordinator>, GroupError> {
    let mut decision = Decision::empty();
    let group_id = GroupId::from(&*request.group_id);
    check_id(&group_id)?;
    let has_existing_topic = request.topics.iter().any(|topic| env.image.topic(&topic.topic_name).is_some());
    if !has_existing_topic {
        return Ok(decision);
    }

    let existing_group = find(coordinator, soft, &group_id)?;
    let new_group = ShareGroup::default();
    let group = existing_group.unwrap_or(&new_group);
    check_empty(group)?;

    if existing_group.is_none() {
        decision.records.push(Record::ShareGroupMetadata { group: group_id.clone(), value: Some(*group.metadata) });
    }
    initialize(group, &group_id, &env.image, starts, &mut decision);
    let for_tool = |error| GroupError { code: crate::coordinator::capacity::NO_ROOM_FOR_TOOL, ..error };
    coordinator.check_memory(env, &decision.records).map_err(for_tool)?;
    Ok(decision)
}

/// Handles `DeleteShareGroupOffsets`.
pub(in crate::coordinator) fn delete(
    coordinator: &Coordinator,
    soft: &Soft,
    env: &Env,
    context: &RequestContext<DeleteShareGroupOffsetsRequest>,
) -> Decision<Coordinator> {
    let request = &context.request;
    let group_id = GroupId::from(&*request.group_id);
    let required_lsn = coordinator.lsn_of(&group_id).max(env.image.lsn);
    let group = match find_deletable(coordinator, soft, &group_id) {
        Ok(group) => group,
        Err(error) => {
            let response = message!(DeleteShareGroupOffsetsResponse {
                error_code: error.code.code(),
                error_message: error.message.map(Into::into),
            });
            return Decision::respond(context, response, required_lsn);
        }
    };

    let mut error_messages = ErrorMessages::new();
    let mut deleted = BTreeSet::new();
    let mut responses = Vec::with_capacity(request.topics.len());
    for topic in &request.topics {
        let mut response = message!(DeleteShareGroupOffsetsResponseTopic { topic_name: topic.topic_name.clone() });
        match initialized_topic_id(group, &env.image, &topic.topic_name) {
            Ok(topic_id) => {
                deleted.insert(topic_id);
                response.topic_id = wire_uuid(topic_id);
            }
            Err(text) => {
                response.error_code = ErrorCode::UnknownTopicOrPartition.code();
                response.error_message = error_messages.add(|| text.to_owned());
            }
        }
        responses.push(response);
    }

    let response = message!(DeleteShareGroupOffsetsResponse { responses: responses });
    let mut decision = Decision::respond(context, response, required_lsn);
    if !deleted.is_empty() {
        let remove_deleted =
            |initialized: &mut Partitions| *initialized = initialized.filter(|id, _| !deleted.contains(id));
        decision.records = vec![group.initialized_record(&group_id, &env.image, remove_deleted)];
        decision.effects =
            deleted.into_iter().map(|topic| Effect::DeleteShareState { group: group_id.clone(), topic }).collect();
    }
    decision
}

/// Looks up a group whose offsets may be deleted.
fn find_deletable<'a>(coordinator: &'a Coordinator, soft: &Soft, group_id: &str) -> Result<&'a ShareGroup, GroupError> {
    check_id(group_id)?;
    let group = find_existing(coordinator, soft, group_id)?;
    check_empty(group)?;
    Ok(group)
}

/// Returns the topic's id if the group has share state for the topic. The error is the message for the client.
fn initialized_topic_id(group: &ShareGroup, image: &MetadataImage, name: &str) -> Result<TopicId, &'static str> {
    let topic = image.topic(name).ok_or(UNKNOWN_PARTITION_MESSAGE)?;
    if group.initialized.of_key(&topic.id).is_empty() {
        return Err("There is no offset information to delete.");
    }
    Ok(topic.id)
}

fn check_id(group_id: &str) -> Result<(), GroupError> {
    if group_id.is_empty() {
        Err(GroupError::new(ErrorCode::InvalidGroupId, "The group id is invalid."))
    } else {
        Ok(())
    }
}

fn check_empty(group: &ShareGroup) -> Result<(), GroupError> {
    if group.is_empty() { Ok(()) } else { Err(GroupError::new(ErrorCode::NonEmptyGroup, "The group is not empty.")) }
}
