//! `OffsetCommit`, versions 2 to 10 (KIP-211, KIP-345, KIP-848, KIP-1071; Kafka's `OffsetMetadataManager`).
//!
//! A member or epoch error fails the whole request, while an unknown topic fails only its own partitions. Accepted
//! offsets are stored as sent. They are not checked against the log or the previously committed offset.

use std::collections::BTreeMap;

use streamkeeper_base::config::RESTORE_UNFINISHED;
use streamkeeper_base::types::{ErrorCode, GroupId, TopicId, TopicImage, TopicName};
use streamkeeper_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper_protocol::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use streamkeeper_protocol::messages::{OffsetCommitRequest, OffsetCommitResponse};
use streamkeeper_protocol::{message, topic_id};

use super::group_rules;
use super::topic_lookup::{TopicLookup, check_partition};
use crate::coordinator::members::offset_rules::Committer;
use crate::coordinator::{Coordinator, OffsetCommitValue, Record, Soft, capacity, classic};
use crate::{Decision, Env, RequestContext};

/// The `retention_time_ms` value that means "use the broker's retention".
const NO_RETENTION_TIME_MS: i64 = -1;

/// Maximum metadata length in bytes. Older `OffsetFetch` versions cannot encode a longer string, and the
/// requests of an embedded coordinator bypass the decoder, which would reject it.
const METADATA_BYTES_MAX: usize = i16::MAX as usize;

/// Handles an `OffsetCommit` request.
pub(crate) fn decide(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    context: &RequestContext<OffsetCommitRequest>,
) -> Decision<Coordinator> {
    let commit = CommitHandler {
        request: &context.request,
        version: context.version,
        is_transactional: false,
        lookup: TopicLookup::for_version(context.version),
        env,
    };
    let required_lsn = env.image.lsn.max(coordinator.lsn_of(&context.request.group_id));
    let mut group_error = commit.validate(coordinator, soft).err();
    let members = || coordinator.members_of(&context.request.group_id, env);
    let is_from_member = !context.request.member_id.is_empty();
    let mut is_reset = false;
    if group_error.is_none() {
        classic::heartbeat::on_offset_commit(soft, env, context);
    } else if !is_from_member
        && context.request.generation_id_or_member_epoch < 0
        && let Some(members) = members()
        && let Some(result) = members.check_reset(soft, env, &commit.known_partitions().collect::<Vec<_>>())
    {
        (group_error, is_reset) = (result.err(), result.is_ok());
    }
    let (response, mut accepted_offsets) = commit.evaluate(group_error);
    if is_reset && let Some(members) = members() {
        members.raise_fence(soft, positions(&accepted_offsets));
    } else if is_from_member
        && !soft.fences.is_empty()
        && let Some(members) = members()
    {
        let fenced = members.fenced(soft, &context.request.member_id, positions(&accepted_offsets));
        accepted_offsets.retain(|((_, partition), value)| !fenced.contains(&value.topic_id, *partition));
    }

    let group = GroupId::from(&*context.request.group_id);
    // A restore sets the offsets that belong to its state, so it is no reset.
    let is_into_streams =
        !is_from_member && !accepted_offsets.is_empty() && coordinator.streams_group(&group).is_some();
    let is_restore = is_into_streams && env.image.group_config(&group, RESTORE_UNFINISHED.name).is_some();
    let records = accepted_offsets.into_iter().map(|((topic, partition), mut value)| {
        if is_reset || is_into_streams && !is_restore {
            value.expire_timestamp = Some(OffsetCommitValue::RESET_MARK);
        }
        Record::OffsetCommit { group: group.clone(), topic, partition, value: Some(value) }
    });
    let mut records: Vec<_> = records.collect();
    records.extend(is_restore.then(|| coordinator.end_of_loss(&group)).flatten());
    if let Err(error) = coordinator.check_memory(env, &records) {
        let code = if context.request.member_id.is_empty() { capacity::NO_ROOM_FOR_TOOL } else { error.code };
        return Decision::respond(context, commit.evaluate(Some(code)).0, required_lsn);
    }
    Decision { records, ..Decision::respond(context, response, required_lsn) }
}

/// An offset commit and the metadata image to resolve its topics in. Also used for `TxnOffsetCommit`.
pub(super) struct CommitHandler<'a> {
    pub(super) request: &'a OffsetCommitRequest,
    /// The API version of the request that the client sent.
    pub(super) version: i16,
    /// Whether the client sent a `TxnOffsetCommit`.
    pub(super) is_transactional: bool,
    pub(super) lookup: TopicLookup,
    pub(super) env: &'a Env,
}

/// The offsets to store, sorted by topic and partition.
type AcceptedOffsets = Vec<((TopicName, i32), OffsetCommitValue)>;

/// The topic, the partition and the offset of each.
pub(super) fn positions(offsets: &AcceptedOffsets) -> impl Iterator<Item = (TopicId, i32, i64)> {
    offsets.iter().map(|((_, partition), value)| (value.topic_id, *partition, value.offset))
}

impl<'a> CommitHandler<'a> {
    fn look_up(&self, topic: &OffsetCommitRequestTopic) -> Result<&'a TopicImage, ErrorCode> {
        self.lookup.find(&self.env.image, &topic.name, topic_id(topic.topic_id)).map(|image| &**image)
    }

    /// Whether the request names at least one existing partition. As in Kafka, a transaction is verified only for such
    /// a request.
    pub(super) fn has_known_partition(&self) -> bool {
        self.known_partitions().next().is_some()
    }

    /// The requested partitions that exist, each with its topic.
    fn known_partitions(&self) -> impl Iterator<Item = (&'a TopicImage, i32)> {
        self.request.topics.iter().flat_map(|topic| {
            let found = self.look_up(topic);
            topic.partitions.iter().filter_map(move |partition| {
                let image = with_partition(found, partition).ok()?;
                Some((image, partition.partition_index))
            })
        })
    }

    /// Builds the response and collects the offsets to store. If `group_error` is set, every existing partition gets
    /// that error and nothing is stored.
    pub(super) fn evaluate(&self, group_error: Option<ErrorCode>) -> (OffsetCommitResponse, AcceptedOffsets) {
        let count = self.request.topics.iter().map(|topic| topic.partitions.len()).sum();
        let mut accepted_offsets = AcceptedOffsets::with_capacity(count);
        let response = self.response(|topic, partition| {
            if let Some(code) = group_error {
                return code;
            }
            let value = self.offset_value(topic, partition);
            if is_metadata_too_large(&value.metadata, self.env.config.offset_metadata_max_bytes) {
                return ErrorCode::OffsetMetadataTooLarge;
            }
            accepted_offsets.push(((topic.name.clone(), partition.partition_index), value));
            ErrorCode::None
        });
        if !accepted_offsets.is_sorted_by(|(key, _), (next, _)| key < next) {
            // If a partition appears twice, the later offset wins and only one record is written.
            let by_partition: BTreeMap<_, _> = accepted_offsets.into_iter().collect();
            accepted_offsets = by_partition.into_iter().collect();
        }
        (response, accepted_offsets)
    }

    /// Validates the committer's member id and epoch. `evaluate` reports the resulting error only on partitions that
    /// exist.
    pub(super) fn validate(&self, coordinator: &Coordinator, soft: &Soft) -> Result<(), ErrorCode> {
        let committer = Committer {
            member_id: &self.request.member_id,
            instance_id: self.request.group_instance_id.as_deref(),
            epoch: self.request.generation_id_or_member_epoch,
            version: self.version,
            is_transactional: self.is_transactional,
        };
        let group_id = &*self.request.group_id;
        let group = coordinator.find(soft, group_id);
        let live = soft.classic.get(group_id);
        group_rules::validate_commit(group, live, &committer, self.known_partitions()).map_err(|error| error.code)
    }

    /// Builds the response. Unknown partitions get a lookup error, and existing ones get the result of
    /// `commit_partition`.
    fn response(
        &self,
        mut commit_partition: impl FnMut(&TopicImage, &OffsetCommitRequestPartition) -> ErrorCode,
    ) -> OffsetCommitResponse {
        let mut topics = Vec::with_capacity(self.request.topics.len());
        for topic in &self.request.topics {
            let found = self.look_up(topic);
            // As in Kafka, a topic without partitions appears in the response only if it is unknown.
            if found.is_ok() && topic.partitions.is_empty() {
                continue;
            }
            topics.push(topic_response(topic, |partition| match with_partition(found, partition) {
                Ok(image) => commit_partition(image, partition),
                Err(code) => code,
            }));
        }
        message!(OffsetCommitResponse { topics: topics })
    }

    fn offset_value(&self, topic: &TopicImage, partition: &OffsetCommitRequestPartition) -> OffsetCommitValue {
        let retention_time_ms = self.request.retention_time_ms;
        let expire_timestamp = match retention_time_ms {
            NO_RETENTION_TIME_MS => None,
            _ => Some(self.env.wall().plus_ms(retention_time_ms)),
        };
        OffsetCommitValue {
            offset: partition.committed_offset,
            leader_epoch: partition.committed_leader_epoch,
            metadata: partition.committed_metadata.as_deref().unwrap_or_default().to_owned(),
            commit_timestamp: self.env.wall(),
            expire_timestamp,
            topic_id: topic.id,
            sent: None,
        }
    }
}

/// Returns the topic if it was found and has the partition, otherwise the partition's error code.
fn with_partition<'a>(
    found: Result<&'a TopicImage, ErrorCode>,
    partition: &OffsetCommitRequestPartition,
) -> Result<&'a TopicImage, ErrorCode> {
    let topic = found?;
    check_partition(topic, partition.partition_index)?;
    Ok(topic)
}

/// Builds a topic's part of the response, with one result per requested partition, in request order.
fn topic_response(
    topic: &OffsetCommitRequestTopic,
    mut code_of: impl FnMut(&OffsetCommitRequestPartition) -> ErrorCode,
) -> OffsetCommitResponseTopic {
    let partitions = topic.partitions.iter().map(|partition| {
        message!(OffsetCommitResponsePartition {
            partition_index: partition.partition_index,
            error_code: code_of(partition).code(),
        })
    });
    message!(OffsetCommitResponseTopic {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        partitions: partitions.collect(),
    })
}

/// Whether `metadata` exceeds `METADATA_BYTES_MAX` or `offset.metadata.max.bytes` (`units_max`). Despite that setting's
/// name, Kafka applies it to the Java string length, in UTF-16 code units.
pub(super) fn is_metadata_too_large(metadata: &str, units_max: i32) -> bool {
    let units_max = usize::try_from(units_max).unwrap_or(0);
    metadata.len() > METADATA_BYTES_MAX || metadata.encode_utf16().count() > units_max
}
