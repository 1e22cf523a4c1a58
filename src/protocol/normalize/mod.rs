//! Removes duplicate items from a request, and limits overlong topic names, before it is authorized and handled.
//!
//! Without this step, a small request could get a huge response by naming one large item, such as a group, many times.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use super::messages::{DescribeShareGroupOffsetsRequest, OffsetFetchRequest};
use super::{Request, StrBytes, any_of};
use crate::types::{ErrorCode, topic_names};

/// Limits the work caused by topic names that are too long to be valid. The work is name length times partition count,
/// summed over all such topics in a request. Handlers compare a topic's name once per partition, so without this limit
/// their time would be quadratic in the request size.
const LONG_NAME_WORK_MAX: usize = 4 << 20;

/// Applies [`check_names`] to `$topics`. `$name` and `$partitions` are the field names to use.
macro_rules! check_topics {
    ($topics:expr, $name:ident, $partitions:ident) => {
        check_names($topics.map(|topic| (&topic.$name, topic.$partitions.len())))
    };
}

/// Merges the entries that name the same topic, then removes each topic's partitions whose `$key` is a duplicate.
macro_rules! merge_topics {
    ($topics:expr, $name:ident $(+ $id:ident)?, $partitions:ident, $key:expr) => {{
        let topics: &mut Vec<_> = $topics;
        merge(
            topics,
            |topic| (topic.$name.clone(), $(topic.$id)?),
            |first, repeat| first.$partitions.extend(repeat.$partitions),
        );
        for topic in topics {
            dedup_by(&mut topic.$partitions, $key);
        }
    }};
}

impl Request {
    /// Keeps the first of each set of duplicates, preserving request order. The match is exhaustive, so a new API must
    /// be handled here.
    ///
    /// Fails with `INVALID_TOPIC_EXCEPTION` if the request exceeds `LONG_NAME_WORK_MAX`. The whole request must then be
    /// rejected.
    #[allow(clippy::too_many_lines, clippy::match_same_arms, reason = "a row for each API")]
    pub(crate) fn normalize(&mut self) -> Result<(), ErrorCode> {
        match self {
            // Clients match these results by name, so one result serves every occurrence.
            Self::DescribeGroups(request) => dedup(&mut request.groups),
            Self::DescribeGroupsGeneric(request) => dedup(&mut request.group_ids),
            Self::ConsumerGroupDescribe(request) => dedup(&mut request.group_ids),
            Self::ShareGroupDescribe(request) => dedup(&mut request.group_ids),
            Self::StreamsGroupDescribe(request) => dedup(&mut request.group_ids),
            Self::DraftStreamsGroupDescribe(request) => dedup(&mut request.group_ids),
            Self::DeleteGroups(request) => dedup(&mut request.groups_names),
            Self::FindCoordinator(request) => dedup(&mut request.coordinator_keys),
            Self::DescribeTransactions(request) => dedup(&mut request.transactional_ids),
            Self::DescribeTopicPartitions(request) => dedup_by(&mut request.topics, |topic| topic.name.clone()),
            Self::DeleteShareGroupOffsets(request) => dedup_by(&mut request.topics, |topic| topic.topic_name.clone()),
            Self::DescribeConfigs(request) => {
                dedup_by(&mut request.resources, |resource| {
                    (resource.resource_type, resource.resource_name.clone(), resource.configuration_keys.clone())
                });
            }
            Self::Metadata(request) => {
                if let Some(topics) = &mut request.topics {
                    dedup_by(topics, |topic| (topic.name.clone(), topic.topic_id));
                }
            }
            Self::OffsetFetch(request) => offset_fetch(request)?,
            Self::DescribeShareGroupOffsets(request) => describe_share_offsets(request)?,
            Self::DescribeProducers(request) => {
                merge_topics!(&mut request.topics, name, partition_indexes, |index| *index);
                check_topics!(request.topics.iter(), name, partition_indexes)?;
            }
            Self::OffsetDelete(request) => {
                merge_topics!(&mut request.topics, name, partitions, |partition| partition.partition_index);
                check_topics!(request.topics.iter(), name, partitions)?;
            }
            Self::OffsetForLeaderEpoch(request) => {
                merge_topics!(&mut request.topics, topic, partitions, |partition| {
                    (partition.partition, partition.current_leader_epoch, partition.leader_epoch)
                });
                check_topics!(request.topics.iter(), topic, partitions)?;
            }
            Self::ElectLeaders(request) => {
                if let Some(topics) = &mut request.topic_partitions {
                    merge_topics!(&mut *topics, topic, partitions, |index| *index);
                    check_topics!(topics.iter(), topic, partitions)?;
                }
            }
            Self::WriteTxnMarkers(request) => {
                for marker in &mut request.markers {
                    merge_topics!(&mut marker.topics, name, partition_indexes, |index| *index);
                }
                check_topics!(request.markers.iter().flat_map(|marker| &marker.topics), name, partition_indexes)?;
            }

            // The handler returns each partition once. As in Kafka, either the last occurrence wins or a duplicate is
            // an error.
            Self::Produce(request) => check_topics!(request.topic_data.iter(), name, partition_data)?,
            Self::Fetch(request) => {
                check_topics!(request.topics.iter(), topic, partitions)?;
                check_topics!(request.forgotten_topics_data.iter(), topic, partitions)?;
            }
            Self::ListOffsets(request) => check_topics!(request.topics.iter(), name, partitions)?,
            Self::DeleteRecords(request) => check_topics!(request.topics.iter(), name, partitions)?,
            any_of! { Self: ShareFetch ShareAcknowledge DescribeLogDirs } => {}

            // As in Kafka, each occurrence of a partition gets its own result, which is little more than an error code.
            Self::OffsetCommit(request) => check_topics!(request.topics.iter(), name, partitions)?,
            Self::TxnOffsetCommit(request) => check_topics!(request.topics.iter(), name, partitions)?,
            Self::AlterShareGroupOffsets(request) => check_topics!(request.topics.iter(), topic_name, partitions)?,
            Self::AlterPartitionReassignments(request) => check_topics!(request.topics.iter(), name, partitions)?,
            Self::AddPartitionsToTxn(request) => {
                let batched = request.transactions.iter().flat_map(|transaction| &transaction.topics);
                check_topics!(batched.chain(&request.v3_and_below_topics), name, partitions)?;
            }
            any_of! { Self:
                AlterReplicaLogDirs DescribeQuorum LeaveGroup UpdateFeatures InitializeShareGroupState
                ReadShareGroupState WriteShareGroupState DeleteShareGroupState ReadShareGroupStateSummary
            } => {}

            // A duplicate is an error that the handler reports.
            any_of! { Self:
                CreateTopics DeleteTopics CreatePartitions AlterConfigs IncrementalAlterConfigs AlterClientQuotas
                DescribeClientQuotas AlterUserScramCredentials DescribeUserScramCredentials
            } => {}
            // Clients match results by position.
            any_of! { Self: CreateAcls DeleteAcls } => {}
            // The response has no entry per item of the request.
            any_of! { Self:
                ApiVersions SaslHandshake SaslAuthenticate JoinGroup SyncGroup Heartbeat ConsumerGroupHeartbeat
                ShareGroupHeartbeat StreamsGroupHeartbeat DraftStreamsGroupHeartbeat StreamsGroupInitialize
                StreamsGroupTopologyDescriptionUpdate InitProducerId AddOffsetsToTxn EndTxn ListGroups ListTransactions
                ListConfigResources ListPartitionReassignments DescribeAcls DescribeCluster CreateDelegationToken
                RenewDelegationToken ExpireDelegationToken DescribeDelegationToken UnregisterBroker UnregisterController
                AddRaftVoter RemoveRaftVoter
            } => {}
        }
        Ok(())
    }
}

/// Normalizes an `OffsetFetch` request. Two entries for a group are duplicates only if their member and partitions also
/// match, because entries that differ in those can have different results.
fn offset_fetch(request: &mut OffsetFetchRequest) -> Result<(), ErrorCode> {
    if let Some(topics) = &mut request.topics {
        merge_topics!(&mut *topics, name, partition_indexes, |index| *index);
        check_topics!(topics.iter(), name, partition_indexes)?;
    }
    for topics in request.groups.iter_mut().filter_map(|group| group.topics.as_mut()) {
        merge_topics!(topics, name + topic_id, partition_indexes, |index| *index);
    }
    dedup_by(&mut request.groups, |group| {
        let topics = keys_of(group.topics.as_deref(), |topic| {
            (topic.name.clone(), topic.topic_id, topic.partition_indexes.clone())
        });
        (group.group_id.clone(), group.member_id.clone(), group.member_epoch, topics)
    });
    check_topics!(request.groups.iter().flat_map(|group| &group.topics).flatten(), name, partition_indexes)
}

fn describe_share_offsets(request: &mut DescribeShareGroupOffsetsRequest) -> Result<(), ErrorCode> {
    for topics in request.groups.iter_mut().filter_map(|group| group.topics.as_mut()) {
        merge_topics!(topics, topic_name, partitions, |index| *index);
    }
    dedup_by(&mut request.groups, |group| {
        (
            group.group_id.clone(),
            keys_of(group.topics.as_deref(), |topic| (topic.topic_name.clone(), topic.partitions.clone())),
        )
    });
    check_topics!(request.groups.iter().flat_map(|group| &group.topics).flatten(), topic_name, partitions)
}

fn keys_of<T, K>(list: Option<&[T]>, key: impl Fn(&T) -> K) -> Option<Vec<K>> {
    list.map(|list| list.iter().map(key).collect())
}

/// Enforces [`LONG_NAME_WORK_MAX`], given each topic's name and partition count.
fn check_names<'a>(topics: impl Iterator<Item = (&'a StrBytes, usize)>) -> Result<(), ErrorCode> {
    let overlong_topics = topics.filter(|(name, _)| name.len() > topic_names::BYTES_MAX);
    let work = overlong_topics.map(|(name, count)| name.len().saturating_mul(count)).fold(0, usize::saturating_add);
    if work > LONG_NAME_WORK_MAX { Err(ErrorCode::InvalidTopicException) } else { Ok(()) }
}

fn dedup(names: &mut Vec<StrBytes>) {
    dedup_by(names, StrBytes::clone);
}

fn dedup_by<T, K: Ord>(items: &mut Vec<T>, key: impl Fn(&T) -> K) {
    merge(items, key, |_, _| ());
}

/// Merges each item into the first item with the same key. A list in ascending order, the usual case, is not copied.
fn merge<T, K: Ord>(items: &mut Vec<T>, key: impl Fn(&T) -> K, merge_into: impl Fn(&mut T, T)) {
    if items.is_sorted_by(|previous, next| key(previous) < key(next)) {
        return;
    }
    let mut positions = BTreeMap::new();
    for item in std::mem::take(items) {
        match positions.entry(key(&item)) {
            Entry::Vacant(position) => {
                position.insert(items.len());
                items.push(item);
            }
            Entry::Occupied(position) => {
                if let Some(first) = items.get_mut(*position.get()) {
                    merge_into(first, item);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
