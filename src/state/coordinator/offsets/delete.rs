//! `OffsetDelete`, version 0 (KIP-496).

use std::collections::BTreeSet;

use streamkeeper_base::types::{ErrorCode, GroupId, MetadataImage, TopicId, TopicName};
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::offset_delete_request::OffsetDeleteRequestTopic;
use streamkeeper_protocol::messages::offset_delete_response::{
    OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};
use streamkeeper_protocol::messages::{OffsetDeleteRequest, OffsetDeleteResponse};

use super::group_rules;
use super::topic_lookup::{TopicLookup, check_partition};
use crate::coordinator::classic::LiveGroup;
use crate::coordinator::{Coordinator, Group, Record, Soft};
use crate::{Decision, Env, RequestContext};

/// Handles an `OffsetDelete` request.
pub(crate) fn decide(
    coordinator: &Coordinator,
    soft: &Soft,
    env: &Env,
    context: &RequestContext<OffsetDeleteRequest>,
) -> Decision<Coordinator> {
    let request = &context.request;
    let required_lsn = env.image.lsn.max(coordinator.lsn_of(&request.group_id));
    // Offsets can be committed under the empty group id, but Kafka's `OffsetDelete` rejects that id.
    if request.group_id.is_empty() {
        return Decision::respond(context, error_response(ErrorCode::InvalidGroupId), required_lsn);
    }
    let Some(group) = coordinator.find(soft, &request.group_id) else {
        return Decision::respond(context, error_response(ErrorCode::GroupIdNotFound), required_lsn);
    };

    let live = soft.classic.get(&request.group_id);
    if let Err(code) = group_rules::validate_delete(group, live) {
        return Decision::respond(context, error_response(code), required_lsn);
    }

    let mut to_delete = BTreeSet::new();
    let mut topics = Vec::new();
    for topic in &request.topics {
        // As in Kafka, a topic without partitions appears in the response only if it is unknown.
        if topic.partitions.is_empty() && env.image.topic(&topic.name).is_some() {
            continue;
        }
        topics.push(delete_topic_offsets(group, live, &env.image, topic, &mut to_delete));
    }

    let group_id = GroupId::from(&*request.group_id);
    let mut records = Vec::new();
    for (topic, partition) in to_delete {
        // Also delete pending transactional offsets, so that committing their transaction cannot restore the offset.
        records.extend(group.pending.tombstones(&group_id, &topic, partition));
        records.push(Record::OffsetCommit { group: group_id.clone(), topic, partition, value: None });
    }
    Decision { records, ..Decision::respond(context, message!(OffsetDeleteResponse { topics: topics }), required_lsn) }
}

/// Builds a response with a top-level error and no topics.
pub(crate) fn error_response(code: ErrorCode) -> OffsetDeleteResponse {
    message!(OffsetDeleteResponse { error_code: code.code() })
}

/// Builds one topic's response and adds the partitions whose offsets must be removed to `to_delete`.
fn delete_topic_offsets(
    group: &Group,
    live: Option<&LiveGroup>,
    image: &MetadataImage,
    topic: &OffsetDeleteRequestTopic,
    to_delete: &mut BTreeSet<(TopicName, i32)>,
) -> OffsetDeleteResponseTopic {
    let lookup_result = TopicLookup::ByName.find(image, &topic.name, TopicId::ZERO);
    let is_subscribed = group_rules::is_subscribed_to(group, live, &topic.name);
    let deletable_topic = |partition: i32| {
        let topic_image = lookup_result?;
        check_partition(topic_image, partition)?;
        if is_subscribed {
            return Err(ErrorCode::GroupSubscribedToTopic);
        }
        Ok(&topic_image.name)
    };

    let mut partitions = Vec::with_capacity(topic.partitions.len());
    for requested in &topic.partitions {
        let partition = requested.partition_index;
        let code = match deletable_topic(partition) {
            Ok(name) => {
                if group.offsets.contains(name, partition) || group.pending.contains_by_name(name, partition) {
                    to_delete.insert((name.clone(), partition));
                }
                ErrorCode::None
            }
            Err(code) => code,
        };
        partitions
            .push(message!(OffsetDeleteResponsePartition { partition_index: partition, error_code: code.code() }));
    }
    message!(OffsetDeleteResponseTopic { name: topic.name.clone(), partitions: partitions })
}
