//! Fetches and decodes records from a set of partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, Range};
use std::time::Duration;

use streamkeeper_base::types::{CollectMap, ErrorCode, TopicId};
use streamkeeper_batch::{BatchError, Record, RecordIter, TimestampType, records, split};
use streamkeeper_protocol::messages::fetch_response::PartitionData;

use super::batch_filter::BatchFilter;
use crate::admin::{Admin, AdminError, FetchPosition, Isolation, OffsetSpec, TopicPartition, all};

/// The maximum decompressed size of a batch.
pub const BATCH_BYTES_MAX: usize = 1024 * 1024 * 1024;

/// A fetched record with its partition and offset.
#[derive(Debug)]
pub struct FetchedRecord<'a> {
    pub partition: &'a TopicPartition,
    pub offset: i64,
    pub leader_epoch: Option<i32>,
    pub timestamp_type: TimestampType,
    pub record: Record<'a>,
}

/// How [`RecordReader::poll`] continues after a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Visit {
    Continue,
    Stop,
    /// Stop without consuming the record, so that a later poll delivers it again.
    Defer,
}

impl From<ControlFlow<()>> for Visit {
    fn from(flow: ControlFlow<()>) -> Self {
        if flow.is_break() { Self::Stop } else { Self::Continue }
    }
}

/// A position that was out of range and was reset to the nearest valid offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetReset {
    pub partition: TopicPartition,
    pub from: i64,
}

/// An error while fetching or decoding records.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error(transparent)]
    Admin(#[from] AdminError),
    #[error("partition {partition}, offset {offset}: {error}")]
    Batch { partition: TopicPartition, offset: i64, error: BatchError },
    #[error(
        "partition {partition} is corrupt at offset {offset} (CORRUPT_MESSAGE); the broker's log names the file, and \
         `streamkeeper repair` mends it"
    )]
    Corrupt { partition: TopicPartition, offset: i64 },
    #[error("topic {0} was deleted or created again while it was read")]
    Replaced(String),
    #[error("partition {partition} has lost its records from offset {offset}, some of which had been read")]
    Truncated { partition: TopicPartition, offset: i64 },
}

/// Fetches records from a set of partitions and tracks the position in each, like a consumer with manual assignment.
#[derive(Debug)]
pub struct RecordReader {
    /// The next offset to read, by partition.
    pub positions: BTreeMap<TopicPartition, i64>,
    /// The exclusive end offsets. A partition without one is read indefinitely.
    pub ends: BTreeMap<TopicPartition, i64>,
    /// The ids of the topics that the positions belong to. For these topics, a poll fails if the topic has been
    /// replaced or its log has been truncated.
    pub topic_ids: BTreeMap<String, TopicId>,
    /// The offsets from the first open transaction to the log end. Polls update it unless the partition has an end.
    pub unstable: BTreeMap<TopicPartition, Range<i64>>,
    /// The position at which each partition's last poll ended. An entry does not apply if the position has been moved.
    polled: BTreeMap<TopicPartition, FetchPosition>,
    isolation: Isolation,
    /// Partitions whose next batch was truncated because other partitions filled the response. Each of the following
    /// polls fetches one of these partitions alone.
    truncated: BTreeSet<TopicPartition>,
}

impl RecordReader {
    /// Creates a reader without any partitions.
    pub fn new(isolation: Isolation) -> Self {
        Self {
            positions: BTreeMap::new(),
            ends: BTreeMap::new(),
            topic_ids: BTreeMap::new(),
            unstable: BTreeMap::new(),
            polled: BTreeMap::new(),
            isolation,
            truncated: BTreeSet::new(),
        }
    }

    /// The positions of the partitions that have not reached their end offset.
    fn unread_positions(&self) -> BTreeMap<TopicPartition, FetchPosition> {
        let mut unread = BTreeMap::new();
        for (partition, &position) in &self.positions {
            if self.ends.get(partition).is_none_or(|&end| position < end) {
                let polled = self.polled.get(partition).filter(|polled| polled.offset == position);
                let last_epoch = polled.and_then(|polled| polled.last_epoch);
                unread.insert(partition.clone(), FetchPosition { offset: position, last_epoch });
            }
        }
        unread
    }

    /// Whether all partitions have reached their end offset.
    pub fn is_done(&self) -> bool {
        self.unread_positions().is_empty()
    }

    /// Fetches records and passes them to `on_record`, in offset order within each partition, until `on_record` ends
    /// the poll. Waits up to `wait` for data. Returns the positions that were out of range and have been reset.
    pub async fn poll<V: Into<Visit>>(
        &mut self,
        admin: &mut Admin,
        wait: Duration,
        mut on_record: impl FnMut(&FetchedRecord<'_>) -> V,
    ) -> Result<Vec<OffsetReset>, ReadError> {
        let mut requested = self.unread_positions();
        if let Some(partition) = self.truncated.pop_first()
            && let Some(&offset) = requested.get(&partition)
        {
            requested = BTreeMap::from([(partition, offset)]);
        }
        let fetched = admin.fetch(&requested, &self.topic_ids, self.isolation, wait).await?;

        let mut out_of_range = Vec::new();
        let mut has_unknown_id = false;
        for (partition, data) in fetched {
            let Some(mut polled) = requested.get(&partition).copied() else { continue };
            let data = match data {
                Ok(data) => data,
                Err(error) if error.code() == Some(ErrorCode::OffsetOutOfRange) => {
                    self.polled.remove(&partition);
                    out_of_range.push(partition);
                    continue;
                }
                Err(error) if error.code() == Some(ErrorCode::UnknownTopicId) => {
                    has_unknown_id = true;
                    continue;
                }
                Err(error) if error.code() == Some(ErrorCode::CorruptMessage) => {
                    return Err(ReadError::Corrupt { partition, offset: polled.offset });
                }
                Err(error) => return Err(error.into()),
            };
            let epoch_end = data.diverging_epoch.end_offset;
            if (0..polled.offset).contains(&epoch_end) {
                self.positions.remove(&partition);
                return Err(ReadError::Truncated { partition, offset: epoch_end });
            }
            if epoch_end >= 0 {
                // Retention has deleted the epoch, so the broker cannot compare it.
                self.polled.remove(&partition);
                continue;
            }
            let end = self.ends.get(&partition).copied();
            if end.is_none() && self.isolation == Isolation::ReadCommitted {
                self.unstable.insert(partition.clone(), data.last_stable_offset..data.high_watermark);
            }

            let old_offset = polled.offset;
            let visited = visit_records(&partition, &data, &mut polled, end.unwrap_or(i64::MAX), &mut on_record);
            self.positions.insert(partition.clone(), polled.offset);
            self.polled.insert(partition.clone(), polled);
            match visited {
                Ok(ControlFlow::Continue(())) => {}
                Ok(ControlFlow::Break(())) => break,
                Err(error) => return Err(ReadError::Batch { partition, offset: polled.offset, error }),
            }
            // Bytes without progress mean that the first batch was truncated.
            let has_bytes = data.records.is_some_and(|records| !records.is_empty());
            if has_bytes && polled.offset == old_offset {
                self.truncated.insert(partition);
            }
        }
        if has_unknown_id {
            self.check_topic_ids(admin).await?;
            // The leader does not know the new topic yet.
            tokio::time::sleep(wait).await;
        }
        self.reset_offsets(admin, out_of_range).await
    }

    async fn check_topic_ids(&self, admin: &mut Admin) -> Result<(), ReadError> {
        let read: BTreeSet<&String> = self.positions.keys().map(|partition| &partition.topic).collect();
        let replaced = replaced_topics(admin, &self.topic_ids).await?;
        replaced.into_iter().find(|topic| read.contains(topic)).map_or(Ok(()), |topic| Err(ReadError::Replaced(topic)))
    }

    /// Resets each partition's position to the nearest valid offset.
    async fn reset_offsets(
        &mut self,
        admin: &mut Admin,
        out_of_range: Vec<TopicPartition>,
    ) -> Result<Vec<OffsetReset>, ReadError> {
        let mut resets = Vec::new();
        if out_of_range.is_empty() {
            return Ok(resets);
        }
        let [earliest, latest] = earliest_and_latest_offsets(admin, &out_of_range, self.isolation).await?;
        for partition in out_of_range {
            let Some(position) = self.positions.get_mut(&partition) else { continue };
            let Some(&first) = earliest.get(&partition) else { continue };
            let Some(&end) = latest.get(&partition) else { continue };
            let from = *position;
            *position = from.clamp(first, end.max(first));
            resets.push(OffsetReset { partition, from });
        }
        Ok(resets)
    }
}

/// Returns the topics that no longer exist with these ids.
pub async fn replaced_topics(
    admin: &mut Admin,
    topic_ids: &BTreeMap<String, TopicId>,
) -> Result<BTreeSet<String>, AdminError> {
    let names: Vec<&str> = topic_ids.keys().map(String::as_str).collect();
    let mut replaced = BTreeSet::new();
    for (name, described) in admin.describe_topics(&names).await? {
        match described {
            Ok(topic) if topic_ids.get(&name) == Some(&topic.topic_id) => {}
            Err(error) if !error.is_unknown_topic() => return Err(error),
            _ => {
                replaced.insert(name);
            }
        }
    }
    Ok(replaced)
}

/// Looks up the earliest and the latest offset of each partition with `ListOffsets`. Returns them in that order.
pub async fn earliest_and_latest_offsets(
    admin: &mut Admin,
    partitions: &[TopicPartition],
    isolation: Isolation,
) -> Result<[BTreeMap<TopicPartition, i64>; 2], AdminError> {
    let mut offsets = [BTreeMap::new(), BTreeMap::new()];
    for (spec, by_partition) in [OffsetSpec::Earliest, OffsetSpec::Latest].into_iter().zip(&mut offsets) {
        let requested = partitions.iter().map(|partition| (partition.clone(), spec)).collect_map();
        let results = admin.list_offsets(&requested, isolation).await?;
        let all_listed = all(results)?;
        *by_partition = all_listed.into_iter().map(|(partition, listed)| (partition, listed.offset)).collect_map();
    }
    Ok(offsets)
}

/// Passes the records of a fetched partition to `on_record`, from `position` up to but excluding `end`. Advances
/// `position` past each delivered record, and past control batches and aborted transactions.
fn visit_records<V: Into<Visit>>(
    partition: &TopicPartition,
    data: &PartitionData,
    FetchPosition { offset: position, last_epoch }: &mut FetchPosition,
    end: i64,
    on_record: &mut impl FnMut(&FetchedRecord<'_>) -> V,
) -> Result<ControlFlow<()>, BatchError> {
    let mut filter = BatchFilter::new(data);
    let bytes = data.records.clone().unwrap_or_default();
    for item in split(&bytes) {
        let (header, batch) = match item {
            Ok(batch) => batch,
            // The last batch may be truncated.
            Err(BatchError::Truncated) => break,
            Err(error) => return Err(error),
        };
        header.check_crc(batch)?;
        let leader_epoch = Some(header.leader_epoch).filter(|epoch| *epoch >= 0);
        *last_epoch = leader_epoch;
        if filter.accepts(&header) {
            let decompressed = records(&header, batch, BATCH_BYTES_MAX)?;
            for record in RecordIter::new(&header, &decompressed) {
                let record = record?;
                let offset = header.base_offset.0 + i64::from(record.offset_delta);
                if offset < *position {
                    continue;
                }
                if offset >= end {
                    *position = end;
                    return Ok(ControlFlow::Continue(()));
                }
                let timestamp_type = header.attributes.timestamp_type();
                let fetched = FetchedRecord { partition, offset, leader_epoch, timestamp_type, record };
                let visit: Visit = on_record(&fetched).into();
                *position = if visit == Visit::Defer { offset } else { offset + 1 };
                if visit != Visit::Continue {
                    return Ok(ControlFlow::Break(()));
                }
            }
        }
        *position = (*position).max(header.last_offset().0 + 1);
    }
    Ok(ControlFlow::Continue(()))
}
