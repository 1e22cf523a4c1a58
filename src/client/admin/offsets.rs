//! Fetches, alters and deletes the committed offsets of consumer, streams and classic groups. For share groups, see
//! `share_offsets.rs`.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_protocol::messages::{
    OffsetCommitRequest, OffsetCommitResponse, OffsetDeleteRequest, OffsetDeleteResponse, OffsetFetchRequest,
    OffsetFetchResponse, offset_commit_request, offset_delete_request, offset_fetch_request,
};
use streamkeeper_protocol::{StrBytes, message};

use super::cluster::Versions;
use super::error::{Subject, check};
use super::results::topic_entries;
use super::{Admin, AdminError, ByGroup, ByPartition, Node, TopicPartition};

/// The last `OffsetFetch` and `OffsetCommit` version that identifies topics by name. Later versions use topic ids, and
/// `OffsetFetch` then omits deleted topics.
const BY_NAME_VERSION: i16 = 9;
/// The first `OffsetFetch` version that supports several groups per request.
const BATCHED_FETCH_FROM: i16 = 8;
/// The wire value for an unknown leader epoch.
const NO_EPOCH: i32 = -1;

/// A committed offset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The offset of the next record to read.
    pub offset: i64,
    /// The leader epoch of the last consumed record, if known.
    pub leader_epoch: Option<i32>,
    /// The metadata string that was committed with the offset.
    pub metadata: String,
}

impl CommittedOffset {
    /// Creates an offset without a leader epoch or metadata.
    #[must_use]
    pub fn new(offset: i64) -> Self {
        Self { offset, leader_epoch: None, metadata: String::new() }
    }
}

/// A group's committed offsets, by partition.
type CommittedOffsets = BTreeMap<TopicPartition, CommittedOffset>;

/// Yields each partition of an `OffsetCommit` or `OffsetDelete` response with its error code. This is a macro because
/// the two responses have the same fields but different types.
macro_rules! error_codes {
    ($response:expr) => {
        $response.topics.iter().flat_map(|topic| {
            let partitions = topic.partitions.iter();
            partitions.map(|entry| (TopicPartition::new(&*topic.name, entry.partition_index), entry.error_code))
        })
    };
}

impl Admin {
    /// Returns the committed offsets of groups, for the given partitions or, with `None`, for all partitions.
    ///
    /// Partitions without a committed offset are omitted. A group that does not exist yields an empty map, not an
    /// error.
    ///
    /// # Errors
    /// Returns an [`AdminError`] if the whole request fails. Per-group errors are returned in the map.
    pub async fn committed_offsets(
        &mut self,
        group_ids: &[&str],
        partitions: Option<&[TopicPartition]>,
    ) -> Result<ByGroup<CommittedOffsets>, AdminError> {
        let filter = partitions.map(by_topic);
        let build = |ids: &[StrBytes], version| fetch_request(ids, version, filter.as_ref());
        let versions = Versions { max: BY_NAME_VERSION, batched_from: BATCHED_FETCH_FROM };
        self.cluster.send_to_coordinators(group_ids, versions, build, read_fetch_response).await
    }

    /// Sets offsets of an empty group, and creates the group if it does not exist. Offsets of other partitions are
    /// unchanged.
    ///
    /// # Errors
    /// Returns an [`AdminError`] if the whole request fails. Per-partition errors are returned in the map, such as
    /// `UNKNOWN_MEMBER_ID` if the group has members.
    pub async fn alter_offsets(
        &mut self,
        group_id: &str,
        offsets: &BTreeMap<TopicPartition, CommittedOffset>,
    ) -> Result<ByPartition<()>, AdminError> {
        // A commit without a member id and epoch is accepted only while the group is empty.
        self.commit(group_id, ("", -1), offsets).await
    }

    /// Commits offsets with the given member id and member epoch.
    #[doc(hidden)]
    pub async fn commit(
        &mut self,
        group_id: &str,
        member: (&str, i32),
        offsets: &BTreeMap<TopicPartition, CommittedOffset>,
    ) -> Result<ByPartition<()>, AdminError> {
        let build = |_: &[StrBytes], version| commit_request(group_id, member, offsets, version);
        let read = |response: &OffsetCommitResponse, _: &Node, _: &[String]| {
            ByGroup::from([(group_id.to_owned(), per_partition(group_id, error_codes!(response)))])
        };
        let versions = Versions { max: BY_NAME_VERSION, ..Versions::SINGLE };
        let results = self.cluster.send_to_coordinators(&[group_id], versions, build, read).await?;
        single_result(group_id, results)
    }

    /// Deletes a group's committed offsets for the given partitions.
    ///
    /// # Errors
    /// Returns an [`AdminError`] if the whole request fails. Per-partition errors, such as `GROUP_SUBSCRIBED_TO_TOPIC`,
    /// are returned in the map.
    pub async fn delete_offsets(
        &mut self,
        group_id: &str,
        partitions: &[TopicPartition],
    ) -> Result<ByPartition<()>, AdminError> {
        use offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
        let build = |_: &[StrBytes], _| {
            let topics = by_topic(partitions).into_iter().map(|(name, partitions)| {
                let partitions =
                    partitions.iter().map(|index| message!(OffsetDeleteRequestPartition { partition_index: *index }));
                message!(OffsetDeleteRequestTopic { name: name.into(), partitions: partitions.collect() })
            });
            message!(OffsetDeleteRequest { group_id: group_id.into(), topics: topics.collect() })
        };
        let read = |response: &OffsetDeleteResponse, _: &Node, _: &[String]| {
            let partitions = error_codes!(response);
            let result = check(response.error_code, None, || Subject::Group(group_id.to_owned()));
            ByGroup::from([(group_id.to_owned(), result.and_then(|()| per_partition(group_id, partitions)))])
        };
        let results = self.cluster.send_to_coordinators(&[group_id], Versions::SINGLE, build, read).await?;
        single_result(group_id, results)
    }
}

/// Extracts the result of a single-group call.
pub(super) fn single_result<T>(group_id: &str, mut results: ByGroup<T>) -> Result<T, AdminError> {
    results.remove(group_id).unwrap_or_else(|| Err(AdminError::NotAnswered(Subject::Group(group_id.to_owned()))))
}

/// Groups partitions by topic and removes duplicates.
pub(super) fn by_topic(partitions: &[TopicPartition]) -> BTreeMap<&str, Vec<i32>> {
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for TopicPartition { topic, partition } in partitions.iter().collect::<BTreeSet<_>>() {
        topics.entry(topic).or_default().push(*partition);
    }
    topics
}

/// Collects results by partition. If any partition has a retriable error, returns that error so that the whole request
/// is retried.
fn per_partition(
    group_id: &str,
    partitions: impl Iterator<Item = (TopicPartition, i16)>,
) -> Result<ByPartition<()>, AdminError> {
    let mut results = ByPartition::new();
    for (partition, code) in partitions {
        let result = check(code, None, || Subject::GroupPartition(group_id.to_owned(), partition.clone()));
        match result {
            Err(error) if error.is_retriable() => return Err(error),
            result => {
                results.insert(partition, result);
            }
        }
    }
    Ok(results)
}

fn fetch_request(ids: &[StrBytes], version: i16, filter: Option<&BTreeMap<&str, Vec<i32>>>) -> OffsetFetchRequest {
    use offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics};
    if version < BATCHED_FETCH_FROM {
        let topic = |(name, indexes): (&&str, &Vec<i32>)| {
            message!(OffsetFetchRequestTopic { name: (*name).into(), partition_indexes: indexes.clone() })
        };
        let topics = filter.map(|by_name| by_name.iter().map(topic).collect());
        return message!(OffsetFetchRequest { group_id: ids.first().cloned().unwrap_or_default(), topics: topics });
    }
    let topic = |(name, indexes): (&&str, &Vec<i32>)| {
        message!(OffsetFetchRequestTopics { name: (*name).into(), partition_indexes: indexes.clone() })
    };
    let topics: Option<Vec<_>> = filter.map(|filter| filter.iter().map(topic).collect());
    let group = |id: &StrBytes| message!(OffsetFetchRequestGroup { group_id: id.clone(), topics: topics.clone() });
    message!(OffsetFetchRequest { groups: ids.iter().map(group).collect() })
}

/// A partition in an `OffsetFetch` response.
struct FetchedPartition {
    partition: TopicPartition,
    error_code: i16,
    /// The offset is negative if the group has committed none.
    committed: CommittedOffset,
}

/// Yields the partitions in the topics of an `OffsetFetch` response. This is a macro because the batched and unbatched
/// versions have the same fields but different types.
macro_rules! fetched_partitions {
    ($topics:expr) => {
        $topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|entry| FetchedPartition {
                partition: TopicPartition::new(&*topic.name, entry.partition_index),
                error_code: entry.error_code,
                committed: CommittedOffset {
                    offset: entry.committed_offset,
                    leader_epoch: (entry.committed_leader_epoch != NO_EPOCH).then_some(entry.committed_leader_epoch),
                    metadata: entry.metadata.as_ref().map(ToString::to_string).unwrap_or_default(),
                },
            })
        })
    };
}

fn read_fetch_response(response: &OffsetFetchResponse, _: &Node, ids: &[String]) -> ByGroup<CommittedOffsets> {
    // An unbatched response has the offsets of its only group in the top-level fields.
    if response.groups.is_empty()
        && let [id] = ids
    {
        let offsets = collect_offsets(id, response.error_code, fetched_partitions!(response.topics));
        return ByGroup::from([(id.clone(), offsets)]);
    }

    let mut results = ByGroup::new();
    for group in &response.groups {
        let offsets = collect_offsets(&group.group_id, group.error_code, fetched_partitions!(group.topics));
        results.insert(group.group_id.to_string(), offsets);
    }
    results
}

fn collect_offsets(
    group_id: &str,
    error_code: i16,
    partitions: impl Iterator<Item = FetchedPartition>,
) -> Result<CommittedOffsets, AdminError> {
    check(error_code, None, || Subject::Group(group_id.to_owned()))?;
    let mut offsets = CommittedOffsets::new();
    for FetchedPartition { partition, error_code, committed } in partitions {
        check(error_code, None, || Subject::GroupPartition(group_id.to_owned(), partition.clone()))?;
        if committed.offset >= 0 {
            offsets.insert(partition, committed);
        }
    }
    Ok(offsets)
}

fn commit_request(
    group_id: &str,
    (member_id, member_epoch): (&str, i32),
    offsets: &BTreeMap<TopicPartition, CommittedOffset>,
    version: i16,
) -> OffsetCommitRequest {
    use offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
    /// The first version with leader epochs.
    const EPOCHS_FROM: i16 = 6;
    let entries = topic_entries(offsets, |index, committed| {
        let epoch = if version >= EPOCHS_FROM { committed.leader_epoch.unwrap_or(NO_EPOCH) } else { NO_EPOCH };
        message!(OffsetCommitRequestPartition {
            partition_index: index,
            committed_offset: committed.offset,
            committed_leader_epoch: epoch,
            committed_metadata: Some(committed.metadata.as_str().into())
        })
    });
    let topics =
        entries.map(|(name, partitions)| message!(OffsetCommitRequestTopic { name: name, partitions: partitions }));
    message!(OffsetCommitRequest {
        group_id: group_id.into(),
        member_id: member_id.into(),
        generation_id_or_member_epoch: member_epoch,
        topics: topics.collect(),
    })
}
