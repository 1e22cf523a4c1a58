//! `DeleteTopics`, by name or (from version 6) by id.
//!
//! Kafka's counterpart is `ControllerApis.deleteTopics`.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::{ErrorCode, TopicId, TopicName};
use streamkeeper_protocol::messages::delete_topics_response::DeletableTopicResult;
use streamkeeper_protocol::messages::{DeleteTopicsRequest, DeleteTopicsResponse};
use streamkeeper_protocol::{StrBytes, message, topic_id, wire_uuid};

use super::{ClusterMetadata, Effect, ITEMS_PER_REQUEST_MAX, MetadataError, Record};
use crate::{Decision, Env, RequestContext};

/// The first `DeleteTopics` version that supports `TOPIC_DELETION_DISABLED`.
const FIRST_VERSION_WITH_DELETION_DISABLED: i16 = 3;

/// A topic as the request identifies it. A valid entry has either a name or a nonzero id.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct RequestedTopic {
    name: Option<String>,
    id: TopicId,
}

/// Why a requested topic is not deleted.
struct Rejection {
    /// The id to report. For a topic that the request lists both by name and by id, the name's result carries the id.
    id: TopicId,
    error: MetadataError,
}

impl ClusterMetadata {
    pub(super) fn delete_topics(&self, env: &mut Env, context: &RequestContext<DeleteTopicsRequest>) -> Decision<Self> {
        let topics = requested_topics(&context.request);
        if !env.config.delete_topic_enable {
            let code = if context.version < FIRST_VERSION_WITH_DELETION_DISABLED {
                ErrorCode::InvalidRequest
            } else {
                ErrorCode::TopicDeletionDisabled
            };
            let error = MetadataError::from_code(code);
            let responses = topics.iter().map(|topic| error_result(topic, topic.id, &error)).collect();
            return self.respond(context.reply(message!(DeleteTopicsResponse { responses: responses })), Vec::new());
        }
        if topics.len() > ITEMS_PER_REQUEST_MAX {
            let reject = |(index, topic): (usize, &RequestedTopic)| {
                error_result(topic, topic.id, &MetadataError::too_many_items(index))
            };
            let responses = topics.iter().enumerate().map(reject).collect();
            return self.respond(context.reply(message!(DeleteTopicsResponse { responses: responses })), Vec::new());
        }

        let mut occurrences = BTreeMap::<&RequestedTopic, u32>::new();
        for topic in &topics {
            *occurrences.entry(topic).or_default() += 1;
        }
        let requested_ids: BTreeSet<TopicId> =
            topics.iter().filter(|topic| topic.name.is_none()).map(|topic| topic.id).collect();
        let requested_names: BTreeSet<&str> = topics.iter().filter_map(|topic| topic.name.as_deref()).collect();

        let mut responses = Vec::new();
        let mut deleted: Vec<(TopicId, TopicName)> = Vec::new();
        for topic in &topics {
            // A repeated topic gets only one result: its first occurrence removes the count, so later ones are skipped.
            let Some(count) = occurrences.remove(topic) else { continue };
            match self.resolve(topic, count, &requested_ids) {
                // The request lists the topic both by id and by name. Skip the id, because `resolve` rejects the name.
                Ok((_, name)) if topic.name.is_none() && requested_names.contains(name.as_str()) => {}
                Ok((id, name)) => {
                    responses.push(deleted_result(id, &name));
                    deleted.push((id, name));
                }
                Err(Rejection { id, error }) => responses.push(error_result(topic, id, &error)),
            }
        }

        let records = deleted.iter().map(|(id, _)| Record::Topic { topic_id: *id, value: None }).collect();
        let mut decision =
            self.respond(context.reply(message!(DeleteTopicsResponse { responses: responses })), records);
        if !deleted.is_empty() {
            decision.effects.push(Effect::TopicsDeleted { topics: deleted });
        }
        decision
    }

    /// Resolves a requested topic to its id and name.
    fn resolve(
        &self,
        topic: &RequestedTopic,
        occurrences: u32,
        requested_ids: &BTreeSet<TopicId>,
    ) -> Result<(TopicId, TopicName), Rejection> {
        let RequestedTopic { name, id } = topic;
        let reject = |code, message: &str| Err(Rejection { id: *id, error: MetadataError::new(code, message) });
        match name {
            None if id.is_zero() => reject(ErrorCode::InvalidRequest, "Neither topic name nor id were specified."),
            Some(_) if !id.is_zero() => {
                reject(ErrorCode::InvalidRequest, "You may not specify both topic name and topic id.")
            }
            None if occurrences > 1 => reject(ErrorCode::InvalidRequest, "Duplicate topic id."),
            Some(_) if occurrences > 1 => reject(ErrorCode::InvalidRequest, "Duplicate topic name."),
            None => match self.image.topic_by_id(*id) {
                Some(topic) => Ok((topic.id, topic.name.clone())),
                None => reject(ErrorCode::UnknownTopicId, "This server does not host this topic ID."),
            },
            Some(name) => match self.image.topic(name) {
                Some(topic) if requested_ids.contains(&topic.id) => {
                    let message = "The provided topic name maps to an ID that was already supplied.";
                    Err(Rejection { id: topic.id, error: MetadataError::invalid_request(message) })
                }
                Some(topic) => Ok((topic.id, topic.name.clone())),
                None => reject(ErrorCode::UnknownTopicOrPartition, "This server does not host this topic-partition."),
            },
        }
    }
}

fn requested_topics(request: &DeleteTopicsRequest) -> Vec<RequestedTopic> {
    let by_name =
        request.topic_names.iter().map(|name| RequestedTopic { name: Some(name.to_string()), id: TopicId::ZERO });
    let by_name_or_id = request.topics.iter().map(|topic| RequestedTopic {
        name: topic.name.as_ref().map(ToString::to_string),
        id: topic_id(topic.topic_id),
    });
    by_name.chain(by_name_or_id).collect()
}

fn deleted_result(id: TopicId, name: &TopicName) -> DeletableTopicResult {
    message!(DeletableTopicResult { name: Some(StrBytes::from(name.as_str())), topic_id: wire_uuid(id) })
}

fn error_result(topic: &RequestedTopic, id: TopicId, error: &MetadataError) -> DeletableTopicResult {
    message!(DeletableTopicResult {
        name: topic.name.as_deref().map(StrBytes::from),
        topic_id: wire_uuid(id),
        error_code: error.code.code(),
        error_message: error.wire_message(),
    })
}
