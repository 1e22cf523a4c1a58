//! `OffsetFetch`, versions 1 to 10 (KIP-709, KIP-848, KIP-1071; Kafka's `OffsetMetadataManager`).
//!
//! A partition without a committed offset returns -1 and no error, even if the group, topic or partition does not
//! exist. An invalid member id or epoch must always produce an error, because without one the client would take -1 to
//! mean "nothing committed" and reset its position.

use std::borrow::Cow;

use streamkeeper_base::types::{ErrorCode, MetadataImage, TopicImage};
use streamkeeper_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use streamkeeper_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions, OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
};
use streamkeeper_protocol::messages::{OffsetFetchRequest, OffsetFetchResponse};
use streamkeeper_protocol::versions::OFFSET_FETCH_BATCHED_SINCE;
use streamkeeper_protocol::{ResponseMeter, StrBytes, TooLarge, message, topic_id, wire_uuid};

use super::group_rules;
use super::topic_lookup::TopicLookup;
use super::topic_offsets::CommittedOffset;
use crate::coordinator::consumer::Partitions;
use crate::coordinator::{Coordinator, Group, Soft};
use crate::{Decision, Env, RequestContext};

/// The first version with a top-level error code.
const FIRST_VERSION_WITH_TOP_LEVEL_ERROR: i16 = 2;
/// The offset and the leader epoch of a partition without a committed offset.
const NO_OFFSET: i64 = -1;
const NO_LEADER_EPOCH: i32 = -1;

/// Handles an `OffsetFetch` request.
pub(crate) fn decide(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    context: &RequestContext<OffsetFetchRequest>,
) -> Decision<Coordinator> {
    let mut meter = ResponseMeter::new(env.config.response_bytes_max());
    let fetcher = OffsetFetcher {
        coordinator,
        image: &env.image,
        lookup: TopicLookup::for_version(context.version),
        require_stable: context.request.require_stable,
    };
    let requested = requested_groups(&context.request, context.version);
    let mut required_lsn = env.image.lsn;
    let mut groups = Vec::with_capacity(requested.len());
    for request in requested.iter() {
        required_lsn = required_lsn.max(coordinator.lsn_of(&request.group_id));
        let group = match fetcher.fetch_group(request, &mut meter) {
            Ok(topics) => message!(OffsetFetchResponseGroup { group_id: request.group_id.clone(), topics: topics }),
            Err(code) => group_error_response(request, context.version, code),
        };
        if !soft.fences.is_empty()
            && let Some(members) = coordinator.members_of(&request.group_id, env)
        {
            members.on_fetch(soft, (&context.client_id, &context.client_host), &fetcher.returned(&group));
        }
        groups.push(group);
    }
    Decision::respond(context, build_response(groups, context.version), required_lsn)
}

/// Returns the requested groups. Before version 8 a request names a single group in its top-level fields.
fn requested_groups(request: &OffsetFetchRequest, version: i16) -> Cow<'_, [OffsetFetchRequestGroup]> {
    if version >= OFFSET_FETCH_BATCHED_SINCE {
        return Cow::Borrowed(&request.groups);
    }
    let topics = request.topics.as_ref().map(|topics| {
        let topics = topics.iter().map(|topic| {
            message!(OffsetFetchRequestTopics {
                name: topic.name.clone(),
                partition_indexes: topic.partition_indexes.clone(),
            })
        });
        topics.collect()
    });
    Cow::Owned(vec![message!(OffsetFetchRequestGroup { group_id: request.group_id.clone(), topics: topics })])
}

struct OffsetFetcher<'a> {
    coordinator: &'a Coordinator,
    image: &'a MetadataImage,
    lookup: TopicLookup,
    /// Whether partitions with pending transactional offsets fail with `UNSTABLE_OFFSET_COMMIT`.
    require_stable: bool,
}

impl OffsetFetcher<'_> {
    fn fetch_group(
        &self,
        request: &OffsetFetchRequestGroup,
        meter: &mut ResponseMeter,
    ) -> Result<Vec<OffsetFetchResponseTopics>, ErrorCode> {
        let group = self.coordinator.groups.get(&*request.group_id);
        if let Some(group) = group {
            group_rules::validate_fetch(group, request.member_id.as_deref(), request.member_epoch)
                .map_err(|error| error.code)?;
        }
        let topics = match &request.topics {
            Some(topics) => self.fetch_topics(group, topics, meter),
            None => self.fetch_all_topics(group, meter),
        };
        topics.map_err(|TooLarge| TooLarge::CODE)
    }

    fn fetch_topics(
        &self,
        group: Option<&Group>,
        topics: &[OffsetFetchRequestTopics],
        meter: &mut ResponseMeter,
    ) -> Result<Vec<OffsetFetchResponseTopics>, TooLarge> {
        let is_unknown = |topic: &&OffsetFetchRequestTopics| {
            self.lookup == TopicLookup::ById
                && self.lookup.find(self.image, &topic.name, topic_id(topic.topic_id)).is_err()
        };
        // As in Kafka, unknown topic ids come last.
        let (unknown_topics, known_topics): (Vec<_>, Vec<_>) = topics.iter().partition(is_unknown);
        let ordered = known_topics.into_iter().chain(unknown_topics);
        ordered.map(|topic| self.fetch_topic(group, topic, meter)).collect()
    }

    fn fetch_topic(
        &self,
        group: Option<&Group>,
        topic: &OffsetFetchRequestTopics,
        meter: &mut ResponseMeter,
    ) -> Result<OffsetFetchResponseTopics, TooLarge> {
        let lookup_result = self.lookup.find(self.image, &topic.name, topic_id(topic.topic_id));
        let partitions = topic.partition_indexes.iter().map(|&partition| match lookup_result {
            Ok(topic_image) => self.fetch_partition(group, topic_image, partition),
            Err(code) if self.lookup == TopicLookup::ById => no_offset_response(partition, code),
            Err(_) => no_offset_response(partition, ErrorCode::None),
        });
        Ok(message!(OffsetFetchResponseTopics {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partitions: meter.collect(partitions)?,
        }))
    }

    fn fetch_partition(
        &self,
        group: Option<&Group>,
        topic: &TopicImage,
        partition: i32,
    ) -> OffsetFetchResponsePartitions {
        let Some(group) = group else { return no_offset_response(partition, ErrorCode::None) };
        if self.is_unstable(group, topic, partition) {
            return no_offset_response(partition, ErrorCode::UnstableOffsetCommit);
        }
        match group.offsets.get(topic, partition) {
            Some(offset) => committed_offset_response(offset),
            None => no_offset_response(partition, ErrorCode::None),
        }
    }

    fn fetch_all_topics(
        &self,
        group: Option<&Group>,
        meter: &mut ResponseMeter,
    ) -> Result<Vec<OffsetFetchResponseTopics>, TooLarge> {
        let Some(group) = group else { return Ok(Vec::new()) };
        let mut topics: Vec<OffsetFetchResponseTopics> = Vec::new();
        for (key, partitions) in group.offsets.iter() {
            // A deleted topic's offsets stay stored until they are swept, and must not be returned meanwhile.
            let Some(topic) = self.image.topic(&key.name) else { continue };
            if !key.refers_to(topic.id) {
                continue;
            }
            let partitions = partitions.map(|offset| {
                if self.is_unstable(group, topic, offset.partition) {
                    no_offset_response(offset.partition, ErrorCode::UnstableOffsetCommit)
                } else {
                    committed_offset_response(offset)
                }
            });
            let partitions = meter.collect(partitions)?;
            match topics.last_mut() {
                // A topic has two adjacent entries if some of its offsets were stored without a topic id. Merge them
                // into one.
                Some(last) if *last.name == *key.name => last.partitions.extend(partitions),
                _ => {
                    let mut entry = meter.add(|| {
                        message!(OffsetFetchResponseTopics {
                            name: StrBytes::from(&*key.name),
                            topic_id: wire_uuid(topic.id),
                        })
                    })?;
                    entry.partitions = partitions;
                    topics.push(entry);
                }
            }
        }
        Ok(topics)
    }

    /// The partitions whose offsets a response has.
    fn returned(&self, group: &OffsetFetchResponseGroup) -> Partitions {
        let mut returned = Partitions::default();
        for topic in &group.topics {
            if let Ok(image) = self.lookup.find(self.image, &topic.name, topic_id(topic.topic_id)) {
                let partitions = topic.partitions.iter().filter(|partition| partition.error_code == 0);
                returned.insert_all(&image.id, partitions.map(|partition| partition.partition_index));
            }
        }
        returned
    }

    fn is_unstable(&self, group: &Group, topic: &TopicImage, partition: i32) -> bool {
        self.require_stable && group.pending.contains(topic, partition)
    }
}

fn committed_offset_response(offset: &CommittedOffset) -> OffsetFetchResponsePartitions {
    message!(OffsetFetchResponsePartitions {
        partition_index: offset.partition,
        committed_offset: offset.offset,
        committed_leader_epoch: offset.leader_epoch,
        metadata: Some(StrBytes::from(offset.metadata())),
    })
}

fn no_offset_response(partition: i32, code: ErrorCode) -> OffsetFetchResponsePartitions {
    message!(OffsetFetchResponsePartitions {
        partition_index: partition,
        committed_offset: NO_OFFSET,
        committed_leader_epoch: NO_LEADER_EPOCH,
        metadata: Some(StrBytes::default()),
        error_code: code.code(),
    })
}

/// Builds a group-level error. Version 1 has no top-level error code, so the error goes on each partition. Without
/// those partitions, a version 1 client would read the empty response as "nothing committed" (KAFKA-19439).
fn group_error_response(request: &OffsetFetchRequestGroup, version: i16, code: ErrorCode) -> OffsetFetchResponseGroup {
    let group_id = request.group_id.clone();
    if version >= FIRST_VERSION_WITH_TOP_LEVEL_ERROR {
        return message!(OffsetFetchResponseGroup { group_id: group_id, error_code: code.code() });
    }
    let topics = request.topics.iter().flatten().map(|topic| {
        let partitions = topic.partition_indexes.iter().map(|&partition| no_offset_response(partition, code));
        message!(OffsetFetchResponseTopics { name: topic.name.clone(), partitions: partitions.collect() })
    });
    message!(OffsetFetchResponseGroup { group_id: group_id, topics: topics.collect() })
}

/// Builds the response for `version`: a list of groups, or the single group's result in the top-level fields.
fn build_response(groups: Vec<OffsetFetchResponseGroup>, version: i16) -> OffsetFetchResponse {
    if version >= OFFSET_FETCH_BATCHED_SINCE {
        return message!(OffsetFetchResponse { groups: groups });
    }
    let mut response = OffsetFetchResponse::default();
    for group in groups {
        response.error_code = group.error_code;
        response.topics = group.topics.into_iter().map(to_unbatched_topic).collect();
    }
    response
}

fn to_unbatched_topic(topic: OffsetFetchResponseTopics) -> OffsetFetchResponseTopic {
    let partitions = topic.partitions.into_iter().map(|partition| {
        message!(OffsetFetchResponsePartition {
            partition_index: partition.partition_index,
            committed_offset: partition.committed_offset,
            committed_leader_epoch: partition.committed_leader_epoch,
            metadata: partition.metadata,
            error_code: partition.error_code,
        })
    });
    message!(OffsetFetchResponseTopic { name: topic.name, partitions: partitions.collect() })
}
