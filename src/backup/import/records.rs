//! Copies the source's batches unchanged, except for those of aborted transactions.

use std::collections::{BTreeMap, BTreeSet};
use std::slice;
use std::time::Duration;

use indicatif::ProgressBar;
use serde::Serialize;
use streamkeeper_base::types::{self, CollectMap, ErrorCode, Offset, TopicId};
use streamkeeper_batch::{BatchError, split};
use streamkeeper_client::admin::{Admin, FetchPosition, Isolation, TopicPartition};
use streamkeeper_client::records::{BatchFilter, earliest_and_latest_offsets};
use streamkeeper_protocol::messages::fetch_response::PartitionData;

use super::catalog::{Catalog, Log, is_deleted};
use crate::offline::Import;
use crate::{BackupError, rejected};

/// The number of partitions in one fetch.
const PARTITIONS_MAX: usize = 64;
const FETCH_WAIT: Duration = Duration::from_millis(500);
/// The copy fails after this many fetches in a row that return nothing and are not throttled.
const EMPTY_FETCHES_MAX: u32 = 60;

/// A partition that is being copied.
struct Transfer {
    target: types::TopicPartition,
    log: Log,
    position: FetchPosition,
}

/// What a run has copied.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Copied {
    pub records: u64,
    pub bytes: u64,
}

/// Also returns the topics that the source has deleted before they were copied.
pub(super) async fn copy(
    admin: &mut Admin,
    catalog: &Catalog,
    import: &mut Import,
    bar: &ProgressBar,
) -> Result<(Copied, BTreeSet<String>), BackupError> {
    let ids: BTreeMap<String, TopicId> = catalog.topics.iter().map(|(name, it)| (name.clone(), it.id)).collect_map();
    let mut waiting = Vec::new();
    for (source, log) in catalog.logs.iter().rev() {
        let Some(&topic_id) = ids.get(&source.topic) else { continue };
        waiting.push((source.clone(), Transfer::new(import, source, topic_id, *log)?));
    }
    bar.set_length(waiting.iter().map(|(_, transfer)| transfer.remaining()).sum());

    let (mut active, mut copied, mut empty_fetches) = (BTreeMap::new(), Copied::default(), 0);
    let mut deleted = BTreeSet::new();
    loop {
        while active.len() < PARTITIONS_MAX
            && let Some((source, transfer)) = waiting.pop()
        {
            active.insert(source, transfer);
        }
        for (_, Transfer { target, log, .. }) in active.extract_if(.., |_, transfer| transfer.remaining() == 0) {
            // The last offsets may have no batch, and a partition that never had records needs no log.
            if log.end > 0 {
                import.extend(target, Offset(log.start), Offset(log.end))?;
            }
        }
        let Some(first) = active.keys().next().cloned() else {
            if waiting.is_empty() {
                return Ok((copied, deleted));
            }
            continue;
        };

        let before = bar.position();
        let positions = active.iter().map(|(source, transfer)| (source.clone(), transfer.position)).collect_map();
        for (source, data) in admin.fetch(&positions, &ids, Isolation::ReadCommitted, FETCH_WAIT).await? {
            let Some(transfer) = active.get_mut(&source) else { continue };
            let remaining = transfer.remaining();
            let outcome = match data {
                Err(error) if error.code() == Some(ErrorCode::OffsetOutOfRange) => {
                    let offsets =
                        earliest_and_latest_offsets(admin, slice::from_ref(&source), Isolation::ReadCommitted);
                    offsets.await.map(|[starts, _]| transfer.skip_deleted(&source, starts.get(&source)))
                }
                data => data.map(|data| transfer.store(import, &source, &data, &mut copied)),
            };
            bar.inc(remaining - transfer.remaining());
            if outcome.as_ref().is_err_and(is_deleted) {
                bar.inc(remaining);
                active.remove(&source);
                deleted.insert(source.topic);
            } else {
                outcome??;
            }
        }
        let is_stalled = bar.position() == before && admin.throttle_remaining().is_zero();
        empty_fetches = if is_stalled { empty_fetches + 1 } else { 0 };
        if empty_fetches == EMPTY_FETCHES_MAX {
            return Err(rejected(&format!("the source does not return the remaining records of {first}")));
        }
    }
}

impl Transfer {
    fn new(import: &Import, source: &TopicPartition, topic_id: TopicId, log: Log) -> Result<Self, BackupError> {
        let target = types::TopicPartition { topic_id, partition: source.partition };
        let position = match import.log(target) {
            Some(copy) if copy.end.0 > log.high_watermark => return Err(truncated(source)),
            Some(copy) if copy.end.0 > log.start => FetchPosition { offset: copy.end.0, last_epoch: copy.last_epoch },
            _ => FetchPosition { offset: log.start, last_epoch: None },
        };
        Ok(Self { target, log, position })
    }

    /// The number of offsets that are left.
    fn remaining(&self) -> u64 {
        (self.log.end - self.position.offset).try_into().unwrap_or(0)
    }

    /// Continues after the records that the source has deleted meanwhile.
    fn skip_deleted(&mut self, source: &TopicPartition, log_start: Option<&i64>) -> Result<(), BackupError> {
        let start = log_start.filter(|start| **start > self.position.offset);
        self.position = FetchPosition { offset: *start.ok_or_else(|| truncated(source))?, last_epoch: None };
        Ok(())
    }

    fn store(
        &mut self,
        import: &mut Import,
        source: &TopicPartition,
        data: &PartitionData,
        copied: &mut Copied,
    ) -> Result<(), BackupError> {
        match data.diverging_epoch.end_offset {
            ..0 => {}
            end if end < self.position.offset => return Err(truncated(source)),
            // Retention has deleted the epoch, so the source cannot compare it.
            _ => self.position.last_epoch = None,
        }
        let mut filter = BatchFilter::new(data);
        for item in split(data.records.as_deref().unwrap_or_default()) {
            let offset = self.position.offset;
            let unreadable = |error| rejected(&format!("cannot copy {source} at offset {offset}: {error}"));
            let (header, batch) = match item {
                Err(BatchError::Truncated) => break,
                item => item.map_err(unreadable)?,
            };
            header.check_crc(batch).map_err(unreadable)?;
            let is_visible = filter.accepts(&header);
            if header.base_offset.0 >= self.log.end {
                self.position.offset = self.log.end;
                break;
            }
            // Markers are kept, because a log that ends in one lets every client reach its end offset.
            if header.next_offset().0 > offset
                && header.record_count > 0
                && (is_visible || header.attributes.is_control())
            {
                import.append(self.target, Offset(self.log.start), (&header, batch))?;
                copied.records += u64::from(is_visible) * u64::from(header.record_count.unsigned_abs());
                copied.bytes += batch.len() as u64;
            }
            let last_epoch = Some(header.leader_epoch).filter(|epoch| *epoch >= 0);
            self.position = FetchPosition { offset: offset.max(header.next_offset().0), last_epoch };
        }
        Ok(())
    }
}

fn truncated(source: &TopicPartition) -> BackupError {
    rejected(&format!("the source has lost records of {source} that were copied; import into a new directory"))
}
