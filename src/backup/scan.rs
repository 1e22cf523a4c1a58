//! Reads the batches of many partitions from a running cluster, each up to a fixed end, in bounded memory.

use std::collections::{BTreeMap, BTreeSet};
use std::slice;
use std::time::Duration;

use bytes::Bytes;
use indicatif::ProgressBar;
use streamkeeper_base::types::{CollectMap, ErrorCode, TopicId};
use streamkeeper_batch::{BatchError, BatchHeader, split};
use streamkeeper_client::admin::{Admin, FetchPosition, Isolation, TopicPartition};
use streamkeeper_client::records::{BatchFilter, earliest_and_latest_offsets};
use streamkeeper_protocol::messages::fetch_response::PartitionData;

use crate::catalog::is_deleted;
use crate::{BackupError, rejected};

/// The number of partitions in one fetch. Each gets a share of the response that holds a batch of the default maximum size.
const PARTITIONS_MAX: usize = 16;
const FETCH_WAIT: Duration = Duration::from_millis(500);
/// The scan fails after this many fetches in a row that return nothing and are not throttled.
const EMPTY_FETCHES_MAX: u32 = 60;

pub(super) struct Scan {
    ids: BTreeMap<String, TopicId>,
    waiting: BTreeMap<TopicPartition, Cursor>,
    active: BTreeMap<TopicPartition, Cursor>,
    empty_fetches: u32,
    bar: ProgressBar,
    /// The error for a partition that has lost records before its position.
    truncated: fn(&TopicPartition) -> BackupError,
    /// The topics that the cluster has deleted before they were read.
    pub(super) deleted: BTreeSet<String>,
}

/// The part of a partition that is left.
#[derive(Clone, Copy)]
pub(super) struct Cursor {
    pub(super) position: FetchPosition,
    pub(super) end: i64,
}

/// The batches of one partition in one fetch.
pub(super) struct Fetched {
    pub(super) partition: TopicPartition,
    /// The first offset that was asked for. It may be inside the first batch.
    pub(super) from: i64,
    pub(super) batches: Vec<FetchedBatch>,
}

/// A batch with a valid checksum.
pub(super) struct FetchedBatch {
    pub(super) header: BatchHeader,
    pub(super) bytes: Bytes,
    /// Whether a `read_committed` consumer gets its records.
    pub(super) is_visible: bool,
}

impl Scan {
    pub(super) fn new(
        mut waiting: BTreeMap<TopicPartition, Cursor>,
        ids: BTreeMap<String, TopicId>,
        truncated: fn(&TopicPartition) -> BackupError,
        bar: ProgressBar,
    ) -> Self {
        waiting.retain(|_, cursor| cursor.remaining() > 0);
        bar.set_length(waiting.values().map(Cursor::remaining).sum());
        Self { ids, waiting, active: BTreeMap::new(), empty_fetches: 0, bar, truncated, deleted: BTreeSet::new() }
    }

    /// Fetches once. Returns `None` when every partition is at its end.
    pub(super) async fn next(&mut self, admin: &mut Admin) -> Result<Option<Vec<Fetched>>, BackupError> {
        self.active.retain(|_, cursor| cursor.remaining() > 0);
        while self.active.len() < PARTITIONS_MAX
            && let Some((partition, cursor)) = self.waiting.pop_first()
        {
            self.active.insert(partition, cursor);
        }
        let Some(first) = self.active.keys().next().cloned() else { return Ok(None) };

        let (mut fetched, mut advanced) = (Vec::new(), 0);
        let positions = self.active.iter().map(|(partition, it)| (partition.clone(), it.position)).collect_map();
        for (partition, data) in admin.fetch(&positions, &self.ids, Isolation::ReadCommitted, FETCH_WAIT).await? {
            let Some(cursor) = self.active.get_mut(&partition) else { continue };
            let (from, remaining) = (cursor.position.offset, cursor.remaining());
            let outcome = match data {
                Err(error) if error.code() == Some(ErrorCode::OffsetOutOfRange) => {
                    let only = slice::from_ref(&partition);
                    let offsets = earliest_and_latest_offsets(admin, only, Isolation::ReadCommitted).await;
                    offsets.map(|[starts, _]| Ok(cursor.skip_deleted(starts.get(&partition))))
                }
                data => data.map(|data| cursor.read(&data)),
            };
            if outcome.as_ref().is_err_and(is_deleted) {
                cursor.position.offset = cursor.end;
                self.deleted.insert(partition.topic);
            } else {
                let offset = cursor.position.offset;
                let unreadable = |error| rejected(&format!("cannot read {partition} at offset {offset}: {error}"));
                let batches = outcome?.map_err(unreadable)?.ok_or_else(|| (self.truncated)(&partition))?;
                fetched.push(Fetched { partition, from, batches });
            }
            advanced += remaining - cursor.remaining();
        }
        self.bar.inc(advanced);
        let is_stalled = advanced == 0 && admin.throttle_remaining().is_zero();
        self.empty_fetches = if is_stalled { self.empty_fetches + 1 } else { 0 };
        if self.empty_fetches == EMPTY_FETCHES_MAX {
            return Err(rejected(&format!("the broker does not return the remaining records of {first}")));
        }
        Ok(Some(fetched))
    }
}

impl Cursor {
    pub(super) fn new(offset: i64, end: i64) -> Self {
        Self { position: FetchPosition { offset, last_epoch: None }, end }
    }

    /// The number of offsets that are left.
    fn remaining(&self) -> u64 {
        self.end.saturating_sub(self.position.offset).try_into().unwrap_or(0)
    }

    /// Continues after the records that the cluster has deleted meanwhile. Returns `None` if the log was truncated.
    fn skip_deleted(&mut self, log_start: Option<&i64>) -> Option<Vec<FetchedBatch>> {
        *self = Self::new(*log_start.filter(|start| **start > self.position.offset)?, self.end);
        Some(Vec::new())
    }

    /// Returns `None` if the log was truncated.
    fn read(&mut self, data: &PartitionData) -> Result<Option<Vec<FetchedBatch>>, BatchError> {
        match data.diverging_epoch.end_offset {
            ..0 => {}
            end if end < self.position.offset => return Ok(None),
            // Retention has deleted the epoch, so the broker cannot compare it.
            _ => self.position.last_epoch = None,
        }
        let mut filter = BatchFilter::new(data);
        let records = data.records.clone().unwrap_or_default();
        let mut batches = Vec::new();
        for item in split(&records) {
            let (header, batch) = match item {
                Err(BatchError::Truncated) => break,
                item => item?,
            };
            header.check_crc(batch)?;
            let is_visible = filter.accepts(&header);
            if header.base_offset.0 >= self.end {
                self.position.offset = self.end;
                break;
            }
            if header.next_offset().0 > self.position.offset {
                batches.push(FetchedBatch { header, bytes: records.slice_ref(batch), is_visible });
                self.position.offset = header.next_offset().0;
            }
            self.position.last_epoch = Some(header.leader_epoch).filter(|epoch| *epoch >= 0);
        }
        Ok(Some(batches))
    }
}
