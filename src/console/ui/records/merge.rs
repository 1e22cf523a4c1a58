//! Finds the next matching records of several partitions, merged by timestamp, with a bounded amount of work.
//!
//! Each partition stays in offset order, so a page is a contiguous range of each partition. Paging therefore neither
//! skips nor repeats records, even if timestamps are out of order. Only offsets and timestamps are kept in memory.

use std::collections::{BinaryHeap, VecDeque};
use std::ops::ControlFlow;
use std::sync::Arc;

use streamkeeper_batch::BatchHeader;
use streamkeeper_http::responses::HttpError;
use streamkeeper_log::{LogChunk, PartitionLog};

use super::cursor::Position;
use super::reader::{READ_BYTES, Reader, Visited, unreadable};
use super::search::Matcher;

/// A request starts no further read after this much work. See [`Reader::work`] for the unit.
const WORK_MAX: usize = 16 * 1024 * 1024;
/// The number of offsets that the first backward read of a partition tries to cover.
const SPAN_INITIAL: i64 = 64;
const SPAN_MAX: i64 = 1 << 40;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Direction {
    Older,
    Newer,
}

#[derive(Clone, Copy)]
struct Match {
    offset: i64,
    timestamp_ms: i64,
}

impl Match {
    fn of(record: &Visited<'_>) -> Self {
        Self { offset: record.info.offset.0, timestamp_ms: record.info.timestamp.0 }
    }
}

/// The progress of a scan in one partition.
pub(super) struct PartitionScan {
    /// `None` if the partition has never been written to.
    pub(super) log: Option<Arc<PartitionLog>>,
    direction: Direction,
    /// How far the partition has been read.
    scanned: Position,
    /// The offset at which the scan ends.
    end: i64,
    /// The matches that are not on the page yet, in scan order.
    matches: VecDeque<Match>,
    /// The number of offsets that the next backward read tries to cover.
    span: i64,
}

/// A partition's place in the merge. The one with the highest priority goes next.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Priority {
    by_timestamp: i64,
    /// Breaks ties between equal timestamps.
    by_partition: usize,
    /// The index of the partition's scan.
    index: usize,
}

/// The state that the scans of all partitions share.
pub(super) struct Merge<'a> {
    pub(super) reader: Reader,
    pub(super) matcher: Matcher<'a>,
}

impl Merge<'_> {
    /// Returns up to `limit` matches, each as an index into `scans` and an offset.
    pub(super) fn run(&mut self, scans: &mut [PartitionScan], limit: usize) -> Result<Vec<(usize, i64)>, HttpError> {
        let mut queue: BinaryHeap<_> =
            scans.iter().enumerate().filter_map(|(index, scan)| scan.priority(index)).collect();
        let mut page = Vec::new();
        while page.len() < limit {
            let Some(Priority { index, .. }) = queue.pop() else { break };
            let scan = scans.get_mut(index).expect("the queue holds indexes of scans");
            if let Some(found) = scan.matches.pop_front() {
                page.push((index, found.offset));
            } else if self.reader.work + self.matcher.work() >= WORK_MAX {
                break;
            } else if let Some(log) = scan.log.clone() {
                match scan.direction {
                    Direction::Older => scan.read_older(&log, self, limit - page.len())?,
                    Direction::Newer => scan.read_newer(&log, self, limit - page.len())?,
                }
            }
            queue.extend(scan.priority(index));
        }
        Ok(page)
    }
}

impl PartitionScan {
    /// Starts a scan from `start` to `end`, which must both be within the log.
    pub(super) fn new(log: Option<Arc<PartitionLog>>, direction: Direction, start: Position, end: i64) -> Self {
        Self { log, direction, scanned: start, end, matches: VecDeque::new(), span: SPAN_INITIAL }
    }

    /// Where the next page starts.
    pub(super) fn position(&self) -> Position {
        let Some(next) = self.matches.front() else { return self.scanned };
        let offset = match self.direction {
            Direction::Older => next.offset + 1,
            Direction::Newer => next.offset,
        };
        Position { offset, timestamp_ms: Some(next.timestamp_ms) }
    }

    /// The number of offsets between [`Self::position`] and the end of the scan.
    pub(super) fn remaining(&self) -> i64 {
        let offset = self.position().offset;
        match self.direction {
            Direction::Older => (offset - self.end).max(0),
            Direction::Newer => (self.end - offset).max(0),
        }
    }

    /// Returns `None` if the scan has ended. A partition whose timestamp is unknown gets the highest priority, so that
    /// it is read first.
    fn priority(&self, index: usize) -> Option<Priority> {
        if self.remaining() == 0 {
            return None;
        }
        let timestamp_ms = self.position().timestamp_ms;
        Some(match self.direction {
            Direction::Older => Priority { by_timestamp: timestamp_ms.unwrap_or(i64::MAX), by_partition: index, index },
            // The oldest record goes first, so reverse the order. Unlike negation, `!` cannot overflow.
            Direction::Newer => {
                let by_timestamp = timestamp_ms.map_or(i64::MAX, |timestamp_ms| !timestamp_ms);
                Priority { by_timestamp, by_partition: !index, index }
            }
        })
    }

    fn read_newer(&mut self, log: &PartitionLog, merge: &mut Merge<'_>, wanted: usize) -> Result<(), HttpError> {
        // Retention may have deleted records since the request started.
        self.scanned.offset = self.scanned.offset.max(log.bounds().log_start.0).min(self.end);
        if self.remaining() == 0 {
            return Ok(());
        }
        let Merge { reader, matcher } = merge;
        let batches = reader.read(log, self.scanned.offset, READ_BYTES)?;
        let end = batches.next_offset.0.min(self.end);
        let stopped_at = reader.visit(log, &batches.bytes, self.scanned.offset..end, |record| {
            self.scanned.timestamp_ms = Some(record.info.timestamp.0);
            if matcher.matches(record.content) {
                self.matches.push_back(Match::of(&record));
            }
            stop_if(self.matches.len() >= wanted || matcher.work() >= WORK_MAX)
        })?;
        self.scanned.offset = stopped_at.map_or(end, |offset| offset + 1);
        Ok(())
    }

    /// A batch can only be read forwards, so this scans the range just before the position and keeps its last matches.
    fn read_older(&mut self, log: &PartitionLog, merge: &mut Merge<'_>, wanted: usize) -> Result<(), HttpError> {
        self.end = self.end.max(log.bounds().log_start.0);
        if self.remaining() == 0 {
            return Ok(());
        }
        let Merge { reader, matcher } = merge;
        let batches = self.read_before(log, reader)?;
        let before = self.scanned.offset;
        let first_batch = BatchHeader::parse(&batches.bytes).map_err(|error| unreadable(log, error))?;
        let mut from = first_batch.base_offset.0.clamp(self.end, before - 1);
        loop {
            let work_max = matcher.work() + WORK_MAX;
            let mut oldest_timestamp_ms = None;
            self.matches.clear();
            let stopped_at = reader.visit(log, &batches.bytes, from..before, |record| {
                oldest_timestamp_ms.get_or_insert(record.info.timestamp.0);
                if matcher.matches(record.content) {
                    // Keep only the newest `wanted` matches, newest first.
                    self.matches.truncate(wanted - 1);
                    self.matches.push_front(Match::of(&record));
                }
                stop_if(matcher.work() >= work_max && record.info.offset.0 < before - 1)
            })?;
            if let Some(offset) = stopped_at {
                // The range is too expensive for one request. Retry with a range that ends at the same offset and is
                // half as long as the part that was just scanned.
                from = before - ((offset - from) / 2).max(1);
                continue;
            }

            let is_page_full = self.matches.len() == wanted;
            self.scanned = match self.matches.back() {
                Some(oldest) if is_page_full => {
                    Position { offset: oldest.offset, timestamp_ms: Some(oldest.timestamp_ms) }
                }
                _ => Position { offset: from, timestamp_ms: oldest_timestamp_ms.or(self.scanned.timestamp_ms) },
            };
            return Ok(());
        }
    }

    /// Reads batches that reach up to the position. The span adapts to the number of offsets that fit into one read.
    fn read_before(&mut self, log: &PartitionLog, reader: &mut Reader) -> Result<LogChunk, HttpError> {
        let before = self.scanned.offset;
        // The span doubles for the next call, unless this call has to shrink it.
        let mut growth = 2;
        loop {
            self.span = self.span.min(before - self.end);
            let batches = reader.read(log, before - self.span, READ_BYTES)?;
            if batches.next_offset.0 >= before {
                self.span = (self.span * growth).min(SPAN_MAX);
                return Ok(batches);
            }
            self.span = (self.span / 2).max(1);
            growth = 1;
        }
    }
}

fn stop_if(condition: bool) -> ControlFlow<()> {
    if condition { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
}
