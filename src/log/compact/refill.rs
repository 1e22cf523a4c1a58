//! Repair of a corrupt log from backups: keeps its readable batches, and takes the others from a backup that provably
//! has the same ones.
//!
//! A batch is taken only if all of these hold:
//!
//! - It was written before the histories of the backup and the log diverged.
//! - The backup's file has the same batch wherever the segment is still readable.
//! - In a compacted topic, the file has the segment's name, so it has been compacted equally often.
//! - It cannot undo a later compaction, which may have dropped the tombstone or the abort that hides its records.
//!
//! Offsets that no backup has are covered by a *placeholder*: an empty batch with a wrong checksum. Reading them still
//! fails, until another repair fills them or gives them up.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use streamkeeper_base::types::{Offset, TopicPartition};
use streamkeeper_batch::{BatchBuilder, BatchHeader};
use streamkeeper_storage::disk::DiskFile;

use super::damage::{DamagedLog, ExpectedSegment, add_missing};
use super::output::OutputSegment;
use super::salvage::push_range;
use crate::backup::SegmentFile;
use crate::error::LogError;
use crate::intact::IntactBatches;
use crate::manifest::{Manifest, Slot};
use crate::names::{FileKind, SegmentName};
use crate::segment_info::SegmentInfo;

/// Opens a backup's file. Returns `None` if it is missing or unreadable.
pub type OpenBackupFile<'a> = &'a dyn Fn(&Path) -> io::Result<Option<Arc<dyn DiskFile>>>;

/// A segment in a backup: the first `bytes` of the file at `path`.
#[derive(Clone, Debug)]
pub struct BackupSegment {
    pub file: SegmentFile,
    pub path: PathBuf,
    pub bytes: u64,
}

/// A partition's log in one backup, and how it relates to the damaged log.
pub struct BackupLog {
    pub number: u64,
    /// In the order of their offsets.
    pub segments: Vec<BackupSegment>,
    /// The log end offset.
    pub end: Offset,
    /// Below this offset, both logs were written by the same appends.
    pub shared_end: Offset,
    /// Whether this is the data directory's last backup, or the one that it was restored from. Records that another
    /// backup has given up may still have existed here.
    pub is_last: bool,
    /// The transactions that are aborted or open in the backup, and that the damaged log knows as neither.
    pub untracked: Vec<Range<Offset>>,
}

/// The plan for one damaged log.
pub struct Refill {
    log: DamagedLog,
    /// The segments to write.
    targets: Vec<Target>,
    /// The offsets that no backup has.
    pub lost: Vec<Range<Offset>>,
}

/// Batches that one segment gets from one backup.
pub struct RefillStep {
    pub path: PathBuf,
    pub is_missing: bool,
    /// The number of the backup, or `None` if the records are below the log start offset and are not needed.
    pub number: Option<u64>,
    pub offsets: Vec<Range<Offset>>,
}

struct Target {
    segment: ExpectedSegment,
    /// The offsets that the segment's own file has.
    readable: Vec<Range<Offset>>,
    sources: Vec<Source>,
    /// The offsets that neither the file nor a source has.
    holes: Vec<Range<Offset>>,
}

/// A backup's file, and the batches that are taken from it.
struct Source {
    number: u64,
    segment: BackupSegment,
    /// The offsets that the file covers.
    span: Range<Offset>,
    taken: Vec<Range<Offset>>,
    taken_bytes: u64,
}

struct Planner<'a> {
    log: &'a DamagedLog,
    /// Those that share the most offsets with the log come first.
    backups: Vec<&'a BackupLog>,
    open: OpenBackupFile<'a>,
    /// The compacted segments that the log has or had.
    compacted: Vec<SegmentName>,
    /// The active segment at the last checkpoint.
    active: Option<SegmentName>,
    is_compacted_topic: bool,
}

impl DamagedLog {
    pub fn partition(&self) -> TopicPartition {
        self.offsets.partition
    }

    /// Decides what to take from which backup, and changes nothing. `has_compact_policy` tells whether the topic is
    /// known to be compacted.
    pub fn plan(
        self,
        backups: &[BackupLog],
        has_compact_policy: bool,
        open: OpenBackupFile<'_>,
    ) -> Result<Refill, LogError> {
        let mut backups: Vec<_> = backups.iter().collect();
        backups.sort_by_key(|backup| std::cmp::Reverse((backup.shared_end, backup.number)));
        // A missing segment leaves its name in its index and in the manifest.
        let listed = self.listed_names();
        let active = listed.last().copied().filter(|name| name.compacted.is_none());
        let compacted: Vec<_> = self.files.names().chain(listed).filter(|name| name.compacted.is_some()).collect();
        let is_compacted_topic = has_compact_policy
            || !compacted.is_empty()
            || backups.iter().flat_map(|backup| backup.spans()).any(|(_, name, _)| name.compacted.is_some());
        let planner = Planner { log: &self, backups, open, compacted, active, is_compacted_topic };

        let (mut targets, mut lost) = (Vec::new(), Vec::new());
        for corrupt in &self.corrupt {
            let readable = offsets_of(self.batches(corrupt)?)?;
            for segment in planner.split(corrupt, &readable) {
                let own = if segment.bytes.is_some() { readable.clone() } else { Vec::new() };
                let target = planner.fill(segment, own, corrupt.end)?;
                for hole in &target.holes {
                    push_range(&mut lost, hole.start.max(self.offsets.log_start)..hole.end);
                }
                if !target.sources.is_empty() || !target.unneeded(self.offsets.log_start).is_empty() {
                    targets.push(target);
                }
            }
        }
        Ok(Refill { log: self, targets, lost })
    }

    /// The names of the segments at the last checkpoint, if a manifest is left.
    fn listed_names(&self) -> Vec<SegmentName> {
        let manifests = Slot::BOTH.into_iter().filter_map(|slot| Manifest::load(&*self.disk, &slot.path(&self.root)));
        let newest = manifests.max_by_key(|manifest| manifest.generation).unwrap_or_default();
        newest.partitions.get(&self.offsets.partition).into_iter().flatten().map(SegmentInfo::name).collect()
    }
}

impl BackupLog {
    /// Each segment with its name and its offsets.
    fn spans(&self) -> impl Iterator<Item = (&BackupSegment, SegmentName, Range<Offset>)> {
        let ends = self.segments.iter().skip(1).map(|next| next.file.base_offset()).chain([self.end]);
        self.segments
            .iter()
            .zip(ends)
            .map(|(segment, end)| (segment, segment.file.name, segment.file.base_offset()..end))
    }

    /// Whether a segment's batches follow from the shared appends. A compaction also depends on all later records.
    fn is_shared(&self, name: SegmentName) -> bool {
        name.base_offset < self.shared_end && (name.compacted.is_none() || self.end <= self.shared_end)
    }
}

impl Planner<'_> {
    /// Whether the log has been compacted at or after `offset` since the backup was taken.
    fn is_compacted_since(&self, backup: &BackupLog, offset: Offset) -> bool {
        let offset = offset.max(self.log.offsets.log_start);
        let mut later = self.compacted.iter().filter_map(|name| name.compacted).filter(|it| it.next_offset > offset);
        later.any(|current| {
            let last_offset = Offset(current.next_offset.0 - 1);
            let stored = backup.spans().find(|(_, _, span)| span.contains(&last_offset));
            stored.and_then(|(_, name, _)| name.compacted).is_none_or(|old| old.compactions < current.compactions)
        })
    }

    /// Divides a corrupt segment into its file and the missing files after it, which get their names from a backup.
    fn split(&self, corrupt: &ExpectedSegment, readable: &[Range<Offset>]) -> Vec<ExpectedSegment> {
        let mut parts = vec![*corrupt];
        let base_offset = corrupt.name.base_offset;
        let backup = self.backups.iter().find(|backup| !self.is_compacted_since(backup, base_offset));
        let Some(backup) = backup.filter(|_| corrupt.name.compacted.is_none()) else { return parts };

        let first_base = match corrupt.bytes {
            Some(_) => readable.last().map_or(Offset(base_offset.0 + 1), |last| last.end),
            // The first segment of a log may begin below the log start offset.
            None if self.log.files.live().iter().all(|(name, _)| name.base_offset > base_offset) => Offset(0),
            None => base_offset,
        };
        for (_, name, span) in backup.spans().filter(|(_, _, span)| span.start >= first_base && span.end > base_offset)
        {
            let end = name.compacted.map_or(corrupt.end, |compacted| compacted.next_offset);
            let Some(last) = parts.last_mut().filter(|last| last.name.compacted.is_none()) else { break };
            if span.start >= corrupt.end || end > corrupt.end || !backup.is_shared(name) {
                break;
            }
            last.end = span.start;
            parts.pop_if(|last| last.end <= last.name.base_offset);
            parts.push(ExpectedSegment { name, end, bytes: None });
            add_missing(&mut parts, end, corrupt.end);
        }
        parts
    }

    /// Finds the sources of the offsets that a segment lacks. The damage reaches up to `damage_end`.
    fn fill(
        &self,
        segment: ExpectedSegment,
        readable: Vec<Range<Offset>>,
        damage_end: Offset,
    ) -> Result<Target, LogError> {
        let holes = without(&[segment.name.base_offset..segment.end], &readable);
        let mut target = Target { segment, readable, sources: Vec::new(), holes };
        // The name of an existing compacted file identifies its contents. Other offsets may have been compacted since.
        let is_identified = segment.bytes.is_some() && segment.name.compacted.is_some();
        // A compaction may have left no trace but the missing files. That is harmless if the backup has all the records
        // that it could see.
        let is_name_known =
            segment.bytes.is_some() || self.log.files.has_index(&segment.name) || self.active == Some(segment.name);
        let may_be_compacted = self.is_compacted_topic && !is_name_known;
        // Backups share their files, and the first one that has a file uses the longest part of it.
        let mut read_paths = BTreeSet::new();
        for backup in &self.backups {
            if !is_identified && self.is_compacted_since(backup, segment.name.base_offset) {
                continue;
            }
            if may_be_compacted && backup.shared_end < damage_end {
                continue;
            }
            for (stored, name, span) in backup.spans() {
                let is_candidate = (name == segment.name || !self.is_compacted_topic)
                    && backup.is_shared(name)
                    && target.holes.iter().any(|hole| hole.start < span.end && span.start < hole.end);
                if !is_candidate || !read_paths.insert((&stored.path, backup.is_last)) {
                    continue;
                }
                let (number, segment) = (backup.number, stored.clone());
                let source = Source { number, segment, span, taken: Vec::new(), taken_bytes: 0 };
                if let Some(source) = self.compare(&target, backup, source)? {
                    target.holes = without(&target.holes, &source.taken);
                    target.sources.push(source);
                }
            }
        }
        Ok(target)
    }

    /// Reads a backup's file beside the segment's own, and notes the batches to take. Returns `None` if there are none,
    /// or if the files contradict each other.
    fn compare(&self, target: &Target, backup: &BackupLog, mut source: Source) -> Result<Option<Source>, LogError> {
        let Some(mut stored) = source.batches(self.open)? else { return Ok(None) };
        let mut own = self.log.batches(&target.segment)?;
        let mut next_own = || own.as_mut().map_or(Ok(None), IntactBatches::next);
        let mut current = next_own()?;
        while let Some((offsets, batch)) = stored.next()?.filter(|(offsets, _)| offsets.end <= backup.shared_end) {
            while current.as_ref().is_some_and(|(own, _)| own.end <= offsets.start) {
                current = next_own()?;
            }
            if let Some((_, own)) = current.as_ref().filter(|(own, _)| own.start < offsets.end) {
                // Without compaction, only `--give-up` replaces batches, which says nothing about the others.
                let is_given_up = !self.is_compacted_topic && (is_substitute(own) || is_substitute(&batch));
                if *own != batch && !is_given_up {
                    return Ok(None);
                }
                continue;
            }

            let is_needed = target.holes.iter().any(|hole| hole.start <= offsets.start && offsets.end <= hole.end);
            let may_hide_loss = is_substitute(&batch) && target.segment.name.compacted.is_none() && !backup.is_last;
            // After the last readable batch, a compaction of a file that is now missing may have dropped an abort.
            let may_be_aborted = self.is_compacted_topic
                && current.is_none()
                && BatchHeader::parse(&batch).is_ok_and(|header| header.attributes.is_transactional())
                && backup.untracked.iter().any(|transaction| transaction.contains(&offsets.start));
            if is_needed && !may_hide_loss && !may_be_aborted {
                source.taken_bytes += batch.len() as u64;
                push_range(&mut source.taken, offsets);
            }
        }
        Ok((!source.taken.is_empty()).then_some(source))
    }
}

impl Refill {
    /// Whether [`Refill::apply`] changes nothing.
    pub fn is_empty(&self) -> bool {
        self.targets.is_empty() && (self.log.has_dir || !self.lost.is_empty())
    }

    pub fn steps(&self) -> Vec<RefillStep> {
        let mut steps = Vec::new();
        for target in &self.targets {
            let step = |number, offsets| RefillStep {
                path: target.segment.name.path(&self.log.dir, FileKind::Log),
                is_missing: target.segment.bytes.is_none(),
                number,
                offsets,
            };
            steps.extend(target.sources.iter().map(|source| step(Some(source.number), source.taken.clone())));
            steps.push(step(None, target.unneeded(self.log.offsets.log_start)));
        }
        steps.retain(|step| !step.offsets.is_empty());
        steps
    }

    /// Writes the planned segments, and reads each back before it replaces the damaged one. Returns the directory with
    /// the copies of the damaged files, if there were any.
    pub fn apply(&self, open: OpenBackupFile<'_>) -> Result<Option<PathBuf>, LogError> {
        let segments: Vec<_> = self.targets.iter().map(|target| target.segment).collect();
        let added_bytes = self.targets.iter().flat_map(|target| &target.sources).map(|source| source.taken_bytes).sum();
        let quarantine_dir = self.log.prepare(&segments, added_bytes)?;
        for target in &self.targets {
            let segment = &target.segment;
            let lost = without(&target.holes, &target.unneeded(self.log.offsets.log_start));
            let temp_file = self.log.write(segment, |output| self.copy(target, &lost, open, output))?;

            let span = segment.name.base_offset..segment.end;
            let written = IntactBatches::open(&*self.log.disk, temp_file.path().to_owned(), u64::MAX, span.clone())?;
            if without(&[span], &offsets_of(Some(written))?) != lost {
                return Err(changed(temp_file.path()));
            }
            self.log.install(segment, temp_file)?;
        }
        Ok(quarantine_dir)
    }

    /// Passes a segment's batches to `output`, each from the file that the plan names.
    fn copy(
        &self,
        target: &Target,
        lost: &[Range<Offset>],
        open: OpenBackupFile<'_>,
        output: &mut OutputSegment,
    ) -> Result<(), LogError> {
        let own_path = target.segment.name.path(&self.log.dir, FileKind::Log);
        let mut files = vec![(&own_path, self.log.batches(&target.segment)?)];
        // Each range with the index of its file.
        let mut ranges: Vec<_> = lost.iter().map(|offsets| (offsets, None)).collect();
        ranges.extend(target.readable.iter().map(|offsets| (offsets, Some(0))));
        for source in &target.sources {
            ranges.extend(source.taken.iter().map(|offsets| (offsets, Some(files.len()))));
            files.push((&source.segment.path, source.batches(open)?));
        }
        ranges.sort_by_key(|(offsets, _)| offsets.start);

        for (range, index) in ranges {
            let Some((path, batches)) = index.and_then(|index| files.get_mut(index)) else {
                output.push(&placeholder(range))?;
                continue;
            };
            let mut next_offset = range.start;
            while next_offset < range.end {
                match batches.as_mut().map_or(Ok(None), IntactBatches::next)? {
                    Some((offsets, _)) if offsets.end <= next_offset => {}
                    Some((offsets, batch)) if offsets.start == next_offset => {
                        output.push(&batch)?;
                        next_offset = offsets.end;
                    }
                    _ => return Err(changed(path)),
                }
            }
        }
        Ok(())
    }
}

impl Target {
    /// The holes below the log start offset.
    fn unneeded(&self, log_start: Offset) -> Vec<Range<Offset>> {
        without(&self.holes, &[log_start..Offset(i64::MAX)])
    }
}

impl Source {
    fn batches(&self, open: OpenBackupFile<'_>) -> Result<Option<IntactBatches>, LogError> {
        let BackupSegment { path, bytes, .. } = &self.segment;
        let file = open(path).map_err(LogError::io("open", path))?;
        file.map(|file| IntactBatches::of(file, path.clone(), *bytes, self.span.clone())).transpose()
    }
}

/// The offsets of the readable batches.
fn offsets_of(batches: Option<IntactBatches>) -> Result<Vec<Range<Offset>>, LogError> {
    let mut ranges = Vec::new();
    let Some(mut batches) = batches else { return Ok(ranges) };
    while let Some((offsets, _)) = batches.next()? {
        push_range(&mut ranges, offsets);
    }
    Ok(ranges)
}

/// The parts of `ranges` that are not in `removed`. Both are in order.
fn without(ranges: &[Range<Offset>], removed: &[Range<Offset>]) -> Vec<Range<Offset>> {
    let mut rest = Vec::new();
    for range in ranges {
        let mut start = range.start;
        for cut in removed.iter().filter(|cut| cut.start < range.end && cut.end > range.start) {
            push_range(&mut rest, start..cut.start);
            start = cut.end;
        }
        push_range(&mut rest, start..range.end);
    }
    rest
}

/// Whether a batch stands for removed ones: an empty batch, or a re-created abort marker, which has no timestamp.
fn is_substitute(batch: &[u8]) -> bool {
    BatchHeader::parse(batch)
        .is_ok_and(|header| header.record_count == 0 || (header.attributes.is_control() && header.max_timestamp.0 < 0))
}

fn placeholder(offsets: &Range<Offset>) -> Vec<u8> {
    let last_delta = i32::try_from(offsets.end.0 - offsets.start.0 - 1).unwrap_or(i32::MAX);
    let empty = BatchBuilder::new().at(offsets.start, 0).last_offset_delta(last_delta).build();
    let mut batch = empty.expect("an empty batch needs no codec");
    *batch.get_mut(BatchHeader::CRC_FROM - 1).expect("the checksum is in the header") ^= 0xff;
    batch.to_vec()
}

fn changed(path: &Path) -> LogError {
    LogError::io("read", path)(io::Error::other("its contents differ from one read to the next; check its disk"))
}
