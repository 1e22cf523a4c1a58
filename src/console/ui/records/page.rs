//! Reads one page of records: resolves where it starts, merges the partitions, and reads the records that were found.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Serialize;
use streamkeeper_base::types::{Offset, TimestampMs};
use streamkeeper_http::responses::HttpError;
use streamkeeper_log::PartitionLog;

use super::cursor::{Cursor, Position};
use super::decode::{Decoder, Formats};
use super::limits::Limits;
use super::merge::{Direction, Merge, PartitionScan};
use super::reader::{Reader, unreadable};
use super::rows::{self, Detail, RecordRow};
use super::search::{Matcher, Search};

/// Where a page starts. In either direction, the page includes the record at the given offset or time.
pub(super) enum Start {
    /// The newest or the oldest record, depending on the direction.
    Edge,
    Offset(i64),
    Time(i64),
    Cursor(Cursor),
}

pub(super) struct PageRequest {
    /// A partition that has never been written to may have no log.
    pub(super) logs: Vec<Option<Arc<PartitionLog>>>,
    pub(super) direction: Direction,
    pub(super) start: Start,
    /// Records before this cursor are left out.
    pub(super) since: Cursor,
    pub(super) limit: usize,
    pub(super) search: Search,
    pub(super) formats: Formats,
}

#[derive(Default, Serialize)]
pub(super) struct Page {
    /// Ordered in the direction of the request. A short page is not the last one if `remaining` is above 0.
    records: Vec<RecordRow>,
    /// Where the page starts, for reading in the opposite direction.
    start: Cursor,
    /// Where the next page starts.
    next: Cursor,
    /// The last stable offsets. Passed as `since`, they select the records that are new or may have changed state.
    stable: Cursor,
    /// The sum of the partitions' end offsets. A higher sum in `/api/topic` means that the page is out of date.
    end_offset_sum: i64,
    /// The number of offsets before the page, in the direction of the request.
    preceding: i64,
    /// The number of offsets that the page covers.
    scanned: i64,
    /// The number of offsets after the page.
    remaining: i64,
    /// Whether a record was too large to be searched in full.
    has_skipped_bytes: bool,
}

impl PageRequest {
    /// Blocks on disk I/O.
    pub(super) fn read(&self, limits: Limits) -> Result<Page, HttpError> {
        let mut page = Page::default();
        let mut scans = Vec::new();
        for (index, log) in self.logs.iter().enumerate() {
            scans.push(self.start_scan(index, log.as_ref(), &mut page)?);
        }
        let total = remaining(&scans);

        let matcher = Matcher::new(&self.search, Decoder::new(&self.formats, limits));
        let mut merge = Merge { reader: Reader::new(limits), matcher };
        let found = merge.run(&mut scans, self.limit)?;
        page.next = Cursor(scans.iter().map(PartitionScan::position).collect());
        page.remaining = remaining(&scans);
        page.scanned = total - page.remaining;
        page.has_skipped_bytes = merge.matcher.has_skipped_bytes;

        let mut offsets_by_log = BTreeMap::<usize, Vec<i64>>::new();
        for &(index, offset) in &found {
            offsets_by_log.entry(index).or_default().push(offset);
        }
        let detail = Detail::list(limits, found.len());
        let mut rows = BTreeMap::new();
        for (index, mut offsets) in offsets_by_log {
            let Some(Some(log)) = self.logs.get(index) else { continue };
            offsets.sort_unstable();
            let log_rows = rows::read(log, &offsets, &mut merge.reader, &mut merge.matcher.decoder, detail)?;
            rows.insert(index, log_rows);
        }
        for (index, offset) in &found {
            // A record may have been deleted since the scan.
            if let Some(row) = rows.get_mut(index).and_then(|rows| rows.remove(offset)) {
                page.records.push(row);
            }
        }
        Ok(page)
    }

    /// Starts the scan of one partition, and adds its starting point to `page`.
    fn start_scan(
        &self,
        index: usize,
        log: Option<&Arc<PartitionLog>>,
        page: &mut Page,
    ) -> Result<PartitionScan, HttpError> {
        let bounds = log.map(|log| log.bounds()).unwrap_or_default();
        let end = bounds.high_watermark.0;
        let mut since = self.since.get(index).offset;
        if since > end {
            // The cursor belongs to an earlier topic with the same name.
            since = 0;
        }
        let first = since.max(bounds.log_start.0).min(end);

        // A position lies just before its record. To include that record, a backward scan starts one step later.
        let is_older = self.direction == Direction::Older;
        let step = i64::from(is_older);
        let mut start = match (&self.start, log) {
            (Start::Cursor(cursor), _) => cursor.get(index),
            (Start::Offset(offset), _) => Position::at(offset.saturating_add(step)),
            (Start::Time(time), Some(log)) => {
                let lookup = log.offset_for_timestamp(TimestampMs(time.saturating_add(step)), Offset(end));
                let found = lookup.map_err(|error| unreadable(log, error))?;
                Position::at(found.map_or(end, |record| record.offset.0))
            }
            (Start::Edge | Start::Time(_), _) => Position::at(if is_older { end } else { first }),
        };
        start.offset = start.offset.clamp(first, end);

        let preceding = if is_older { end - start.offset } else { start.offset - first };
        page.preceding = page.preceding.saturating_add(preceding);
        page.end_offset_sum = page.end_offset_sum.saturating_add(end);
        page.start.0.push(Position::at(start.offset));
        page.stable.0.push(Position::at(bounds.last_stable_offset.0));

        let scan_end = if is_older { first } else { end };
        Ok(PartitionScan::new(log.cloned(), self.direction, start, scan_end))
    }
}

fn remaining(scans: &[PartitionScan]) -> i64 {
    scans.iter().map(PartitionScan::remaining).fold(0, i64::saturating_add)
}
