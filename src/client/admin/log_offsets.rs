//! Looks up partition offsets with `ListOffsets`.

use std::collections::BTreeMap;

use streamkeeper_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use streamkeeper_protocol::messages::{ListOffsetsRequest, ListOffsetsResponse};
use streamkeeper_protocol::{Exchange, message};

use super::error::{Subject, check};
use super::leaders::Until;
use super::results::topic_entries;
use super::{Admin, AdminError, ByPartition, TopicPartition};

/// Specifies which offset of a partition to look up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OffsetSpec {
    /// The log start offset.
    Earliest,
    /// The offset after the last record.
    Latest,
    /// The offset of the record with the highest timestamp.
    MaxTimestamp,
    /// The offset of the first record at or after this timestamp, in milliseconds since the Unix epoch.
    ForTimestamp(i64),
    /// The first offset on the broker's local disk (tiered storage).
    EarliestLocal,
    /// The last offset in tiered storage.
    LatestTiered,
    /// The first offset that has not been uploaded to tiered storage yet.
    EarliestPendingUpload,
}

impl OffsetSpec {
    /// The value of the request's timestamp field, and the first version that supports that value.
    const fn timestamp_and_min_version(self) -> (i64, i16) {
        match self {
            Self::Latest => (-1, 1),
            Self::Earliest => (-2, 1),
            Self::MaxTimestamp => (-3, 7),
            Self::EarliestLocal => (-4, 8),
            Self::LatestTiered => (-5, 9),
            Self::EarliestPendingUpload => (-6, 11),
            Self::ForTimestamp(timestamp_ms) => (timestamp_ms, 1),
        }
    }
}

/// The isolation level, which controls whether records of open transactions are visible.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Isolation {
    /// All records are visible.
    #[default]
    ReadUncommitted,
    /// Only records before the last stable offset are visible.
    ReadCommitted,
}

/// The result of an offset lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListedOffset {
    /// The offset, or -1 if there is none, such as for a timestamp after the last record. See [`ListedOffset::found`].
    pub offset: i64,
    /// The record's timestamp in milliseconds, or -1 if the lookup was not by timestamp or found no record.
    pub timestamp: i64,
    /// The record's leader epoch, if known.
    pub leader_epoch: Option<i32>,
}

impl ListedOffset {
    /// Returns the offset, or `None` if the lookup found none.
    #[must_use]
    pub fn found(&self) -> Option<i64> {
        (self.offset >= 0).then_some(self.offset)
    }
}

impl Admin {
    /// Looks up an offset for each of the given partitions.
    ///
    /// # Errors
    /// Returns [`AdminError::UnsupportedVersion`] if a broker does not support one of the offset specs. Per-partition
    /// errors are returned in the map.
    pub async fn list_offsets(
        &mut self,
        specs: &BTreeMap<TopicPartition, OffsetSpec>,
        isolation: Isolation,
    ) -> Result<ByPartition<ListedOffset>, AdminError> {
        let build = |partitions: &_, version| list_request(partitions, version, isolation);
        self.send_to_leaders(specs.clone(), i16::MAX, Until::All, build, read).await
    }
}

fn read(response: ListOffsetsResponse) -> Vec<(TopicPartition, Result<ListedOffset, AdminError>)> {
    let mut listed = Vec::new();
    for topic in response.topics {
        for entry in topic.partitions {
            let partition = TopicPartition::new(&*topic.name, entry.partition_index);
            let offset = ListedOffset {
                offset: entry.offset,
                timestamp: entry.timestamp,
                leader_epoch: (entry.leader_epoch >= 0).then_some(entry.leader_epoch),
            };
            let result = check(entry.error_code, None, || Subject::Partition(partition.clone()));
            listed.push((partition, result.map(|()| offset)));
        }
    }
    listed
}

fn list_request(
    partitions: &BTreeMap<TopicPartition, OffsetSpec>,
    version: i16,
    isolation: Isolation,
) -> Result<ListOffsetsRequest, AdminError> {
    if partitions.values().any(|spec| version < spec.timestamp_and_min_version().1) {
        return Err(AdminError::UnsupportedVersion { api: ListOffsetsRequest::NAME });
    }
    let entries = topic_entries(partitions, |index, spec| {
        let (timestamp, _) = spec.timestamp_and_min_version();
        message!(ListOffsetsPartition { partition_index: index, timestamp: timestamp })
    });
    let topics = entries.map(|(name, partitions)| message!(ListOffsetsTopic { name: name, partitions: partitions }));
    Ok(message!(ListOffsetsRequest {
        replica_id: -1,
        isolation_level: i8::from(isolation == Isolation::ReadCommitted),
        topics: topics.collect(),
    }))
}
