//! Describes, alters and deletes the start offsets of share groups (KIP-932).

use std::collections::BTreeMap;

use streamkeeper_base::types::CollectMap;
use streamkeeper_protocol::messages::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, DeleteShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsResponse, DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse,
    alter_share_group_offsets_request, delete_share_group_offsets_request, describe_share_group_offsets_request,
    describe_share_group_offsets_response,
};
use streamkeeper_protocol::{StrBytes, message};

use super::cluster::Versions;
use super::error::{Subject, check};
use super::offsets::{by_topic, single_result};
use super::results::topic_entries;
use super::{Admin, AdminError, ByGroup, ByPartition, ByTopic, Node, TopicPartition};

/// A share group's position in a partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ShareOffset {
    /// The share-partition start offset, or `None` if the group has not started consuming the partition.
    pub start_offset: Option<i64>,
    /// The leader epoch that belongs to the start offset, if known.
    pub leader_epoch: Option<i32>,
    /// The number of records that remain to be delivered, or `None` if the broker does not report it.
    pub lag: Option<i64>,
}

/// A share group's offsets, by partition.
type ShareOffsets = BTreeMap<TopicPartition, ShareOffset>;

impl Admin {
    /// Returns the offsets of share groups, for the given partitions or, with `None`, for all partitions that they
    /// consume.
    ///
    /// # Errors
    /// Returns an [`AdminError`] if the whole request fails. Per-group errors are returned in the map.
    pub async fn share_group_offsets(
        &mut self,
        group_ids: &[&str],
        partitions: Option<&[TopicPartition]>,
    ) -> Result<ByGroup<ShareOffsets>, AdminError> {
        use describe_share_group_offsets_request::{
            DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsRequestTopic,
        };
        let topic = |(name, partitions): (&str, Vec<i32>)| {
            message!(DescribeShareGroupOffsetsRequestTopic { topic_name: name.into(), partitions: partitions })
        };
        let topics: Option<Vec<_>> = partitions.map(|filter| by_topic(filter).into_iter().map(topic).collect());
        let build = |ids: &[StrBytes], _| {
            let group = |id: &StrBytes| {
                message!(DescribeShareGroupOffsetsRequestGroup { group_id: id.clone(), topics: topics.clone() })
            };
            message!(DescribeShareGroupOffsetsRequest { groups: ids.iter().map(group).collect() })
        };
        let read = |response: &DescribeShareGroupOffsetsResponse, _: &Node, _: &[String]| {
            response.groups.iter().map(|group| (group.group_id.to_string(), share_offsets(group))).collect_map()
        };
        self.cluster.send_to_coordinators(group_ids, Versions::BATCHED, build, read).await
    }

    /// Sets the start offsets of an empty share group.
    ///
    /// # Errors
    /// Returns an [`AdminError`] if the whole request fails. Per-partition errors are returned in the map.
    pub async fn alter_share_group_offsets(
        &mut self,
        group_id: &str,
        start_offsets: &BTreeMap<TopicPartition, i64>,
    ) -> Result<ByPartition<()>, AdminError> {
        use alter_share_group_offsets_request::{
            AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
        };
        let build = |_: &[StrBytes], _| {
            let entries = topic_entries(start_offsets, |index, offset| {
                message!(AlterShareGroupOffsetsRequestPartition { partition_index: index, start_offset: *offset })
            });
            let topics = entries.map(|(name, partitions)| {
                message!(AlterShareGroupOffsetsRequestTopic { topic_name: name, partitions: partitions })
            });
            message!(AlterShareGroupOffsetsRequest { group_id: group_id.into(), topics: topics.collect() })
        };
        let read = |response: &AlterShareGroupOffsetsResponse, _: &Node, _: &[String]| {
            let mut results = ByPartition::new();
            for topic in &response.responses {
                for entry in &topic.partitions {
                    let partition = TopicPartition::new(&*topic.topic_name, entry.partition_index);
                    let subject = || Subject::GroupPartition(group_id.to_owned(), partition.clone());
                    let result = check(entry.error_code, entry.error_message.as_deref(), subject);
                    results.insert(partition, result);
                }
            }
            let subject = || Subject::Group(group_id.to_owned());
            let altered = check(response.error_code, response.error_message.as_deref(), subject).map(|()| results);
            ByGroup::from([(group_id.to_owned(), altered)])
        };
        let results = self.cluster.send_to_coordinators(&[group_id], Versions::SINGLE, build, read).await?;
        single_result(group_id, results)
    }

    /// Deletes the offsets of an empty share group for the given topics.
    ///
    /// # Errors
    /// Returns an [`AdminError`] if the whole request fails. Per-topic errors are returned in the map.
    pub async fn delete_share_group_offsets(
        &mut self,
        group_id: &str,
        topics: &[&str],
    ) -> Result<ByTopic<()>, AdminError> {
        use delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic;
        let build = |_: &[StrBytes], _| {
            let topic = |name: &&str| message!(DeleteShareGroupOffsetsRequestTopic { topic_name: (*name).into() });
            let topics = topics.iter().map(topic).collect();
            message!(DeleteShareGroupOffsetsRequest { group_id: group_id.into(), topics: topics })
        };
        let read = |response: &DeleteShareGroupOffsetsResponse, _: &Node, _: &[String]| {
            let mut results = ByTopic::new();
            for topic in &response.responses {
                let name = topic.topic_name.to_string();
                let subject = || Subject::GroupTopic(group_id.to_owned(), name.clone());
                let result = check(topic.error_code, topic.error_message.as_deref(), subject);
                results.insert(name, result);
            }
            let subject = || Subject::Group(group_id.to_owned());
            let deleted = check(response.error_code, response.error_message.as_deref(), subject).map(|()| results);
            ByGroup::from([(group_id.to_owned(), deleted)])
        };
        let results = self.cluster.send_to_coordinators(&[group_id], Versions::SINGLE, build, read).await?;
        single_result(group_id, results)
    }
}

fn share_offsets(
    group: &describe_share_group_offsets_response::DescribeShareGroupOffsetsResponseGroup,
) -> Result<ShareOffsets, AdminError> {
    let group_id = group.group_id.to_string();
    check(group.error_code, group.error_message.as_deref(), || Subject::Group(group_id.clone()))?;
    let mut offsets = ShareOffsets::new();
    for topic in &group.topics {
        for entry in &topic.partitions {
            let partition = TopicPartition::new(&*topic.topic_name, entry.partition_index);
            let subject = || Subject::GroupPartition(group_id.clone(), partition.clone());
            check(entry.error_code, entry.error_message.as_deref(), subject)?;
            let has_started = entry.start_offset >= 0;
            let offset = ShareOffset {
                start_offset: has_started.then_some(entry.start_offset),
                // Kafka reports leader epoch 0 for a partition without a start offset.
                leader_epoch: (has_started && entry.leader_epoch >= 0).then_some(entry.leader_epoch),
                lag: (entry.lag >= 0).then_some(entry.lag),
            };
            offsets.insert(partition, offset);
        }
    }
    Ok(offsets)
}
