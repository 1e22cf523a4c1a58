//! The second phase of a compaction: rewrites the segments that have marked records, within the free disk space.
//!
//! Segments are processed oldest first, and small adjacent segments are merged. If space is tight, the segments with
//! the highest fraction of obsolete records go first. A segment whose live data does not fit is rewritten in *pieces*,
//! starting from its end: each piece becomes a segment of its own, and the original is truncated.

use super::filter::{Filter, Horizons};
use super::marks::{Marks, Ordinal, SourceSegment};
use super::output::OutputSegment;
use super::{CompactionError, CompactionRun, CompactionSummary, SpaceGuard};
use crate::batch::BatchPosition;
use crate::batch::{BatchSpan, HEADER_BYTES};
use crate::index::{self, IndexEntry};
use crate::segment_info::SegmentInfo;

/// A segment without marks is rewritten only if it is smaller than this, to merge it with its neighbours.
const SMALL_SEGMENT_BYTES: u64 = 1024 * 1024;
/// The size of the empty batch that replaces a run of removed batches.
const GAP_BYTES: u64 = HEADER_BYTES as u64;
/// An allowance for the partly used last file system blocks of a segment and its index.
const FILE_OVERHEAD_BYTES: u64 = 8 * 1024;
const SEGMENT_BYTES_MAX: u64 = i32::MAX as u64;
/// The maximum number of candidate split points in a segment.
const SPLIT_POINTS_MAX: u64 = 4096;

/// A batch boundary at which a segment can be split.
#[derive(Clone, Copy)]
struct SplitPoint {
    /// The part of the segment before this point.
    prefix: SegmentInfo,
    ordinal: Ordinal,
    /// The size of `prefix` after compaction.
    output_bytes: u64,
}

/// Rewrites the segments according to the marks.
pub(super) struct SegmentRewriter<'a> {
    pub(super) run: &'a CompactionRun<'a>,
    pub(super) marks: &'a Marks,
    pub(super) summary: &'a mut CompactionSummary,
}

impl SegmentRewriter<'_> {
    pub(super) fn rewrite_all(&mut self, sources: Vec<SourceSegment>) -> Result<(), CompactionError> {
        let sources = self.free_space_first(sources)?;
        let mut rest = sources.as_slice();
        while let Some((first, after_first)) = rest.split_first() {
            let guard = self.run.space_guard();
            let (group, after_group) = rest.split_at(self.group_len(rest, guard.limit()));
            let needs_rewrite = group.len() > 1 || self.has_changes(first);
            let is_rewritten = if needs_rewrite { self.rewrite(group, guard)? } else { false };
            if is_rewritten {
                rest = after_group;
            } else {
                self.process_alone(*first)?;
                rest = after_first;
            }
        }
        Ok(())
    }

    /// Handles the oldest waiting segment, which has no changes or could not be rewritten at once.
    fn process_alone(&mut self, source: SourceSegment) -> Result<(), CompactionError> {
        if !self.has_changes(&source) {
            return self.keep_unchanged(&source);
        }
        let mut unfinished = source;
        let space_needed = self.rewrite_in_pieces(&mut unfinished, Horizons::Set)?;
        if let Some(needed) = space_needed {
            self.run.note_skipped(source.info.base_offset);
            let needed_earlier = self.summary.space_needed.unwrap_or(needed);
            self.summary.space_needed = Some(needed.min(needed_earlier));
        }
        Ok(())
    }

    /// While the largest output might not fit on the disk, frees space by rewriting the segments with the highest
    /// fraction of obsolete records. Returns the segments that remain to be processed, oldest first.
    fn free_space_first(&mut self, sources: Vec<SourceSegment>) -> Result<Vec<SourceSegment>, CompactionError> {
        let changing = sources.iter().filter(|source| self.has_changes(source));
        let Some(largest_output) = changing.map(|source| self.estimate_output_bytes(source)).max() else {
            return Ok(sources);
        };

        let mut by_obsolete_ratio = sources;
        by_obsolete_ratio.sort_by_cached_key(|source| {
            std::cmp::Reverse(self.marks.obsolete_in(source) * 1024 / source.records().max(1))
        });
        let mut remaining = Vec::new();
        let mut is_space_tight = true;
        for mut source in by_obsolete_ratio {
            is_space_tight = is_space_tight && self.space_for(largest_output) > self.run.space_guard().limit();
            if is_space_tight && self.marks.obsolete_in(&source) > 0 {
                let space_needed = self.rewrite_in_pieces(&mut source, Horizons::Defer)?;
                let is_rewritten = space_needed.is_none();
                if is_rewritten {
                    continue;
                }
            }
            remaining.push(source);
        }
        remaining.sort_by_key(|source| source.info.base_offset);
        Ok(remaining)
    }

    fn has_changes(&self, source: &SourceSegment) -> bool {
        if self.marks.obsolete_in(source) > 0 {
            return true;
        }
        let may_set_horizons = self.run.is_before_skipped(source.info.base_offset);
        may_set_horizons && self.marks.needs_horizon.count(source.start.batch..source.end.batch) > 0
    }

    /// The segment's current size, or the size of one empty batch if all of its records are obsolete.
    fn kept_bytes(&self, source: &SourceSegment) -> u64 {
        if self.marks.obsolete_in(source) == source.records() { GAP_BYTES } else { source.info.bytes }
    }

    /// A conservative estimate of the output size. A batch can grow, because timestamp deltas relative to a delete
    /// horizon take more bytes, and because the producer may have compressed it better than the broker does.
    fn estimate_output_bytes(&self, source: &SourceSegment) -> u64 {
        self.kept_bytes(source) / 2 * 3
    }

    /// The disk space that a segment of this size needs, including its index.
    fn space_for(&self, bytes: u64) -> u64 {
        let entries = bytes / u64::from(self.run.index_interval(bytes)).max(GAP_BYTES);
        bytes + entries * size_of::<IndexEntry>() as u64 + FILE_OVERHEAD_BYTES
    }

    /// The number of leading segments to merge into one, which is at least 1.
    fn group_len(&self, sources: &[SourceSegment], limit: u64) -> usize {
        let first = sources.first().expect("a segment is waiting");
        let mut count = 0;
        let mut kept_bytes = 0;
        let mut estimated_bytes = 0;
        let mut end = first.info.base_offset;
        for source in sources {
            let is_adjacent = end == source.info.base_offset;
            let is_worth_rewriting = source.info.bytes < SMALL_SEGMENT_BYTES || self.has_changes(source);
            if !is_adjacent || !is_worth_rewriting {
                break;
            }

            end = source.info.next_offset;
            kept_bytes += self.kept_bytes(source);
            estimated_bytes += self.estimate_output_bytes(source);
            let offsets_fit = i32::try_from(end.0 - first.info.base_offset.0).is_ok();
            let fits_in_segment = offsets_fit && kept_bytes <= self.run.settings.segment_bytes;
            if !fits_in_segment || self.space_for(estimated_bytes) > limit {
                break;
            }
            count += 1;
        }
        count.max(1)
    }

    /// Leaves the segment's contents unchanged, and marks it as compacted if it is dirty.
    fn keep_unchanged(&mut self, source: &SourceSegment) -> Result<(), CompactionError> {
        if !source.info.is_compacted() {
            self.run.mark_compacted(&source.info)?;
            self.add_to_summary(1, source.info.bytes, source.info.bytes);
        }
        Ok(())
    }

    /// Replaces adjacent segments with a single one, without measuring the output first. Returns `false` if the
    /// estimate or the actual output does not fit.
    fn rewrite(&mut self, group: &[SourceSegment], guard: SpaceGuard) -> Result<bool, CompactionError> {
        let space = self.space_for(group.iter().map(|source| self.estimate_output_bytes(source)).sum());
        if space > guard.limit() {
            return Ok(false);
        }

        let are_adjacent = group.is_sorted_by(|source, next| source.info.next_offset == next.info.base_offset);
        assert!(are_adjacent, "the output replaces only segments that are copied into it");
        let first = group.first().expect("a group has a segment");
        let bytes = group.iter().map(|source| self.kept_bytes(source)).sum();
        let mut output = self.run.begin_output(first.info.base_offset, bytes)?;
        for source in group {
            match self.copy(source, &SplitPoint::start_of(source), Horizons::Set, &mut output, guard) {
                Err(CompactionError::DoesNotFit) => return Ok(false),
                copied => copied?,
            }
        }

        let bytes_before = group.iter().map(|source| source.info.bytes).sum();
        let bytes_after = self.run.install(output, None)?;
        self.add_to_summary(group.len() as u64, bytes_before, bytes_after);
        Ok(true)
    }

    /// Rewrites one segment in as few pieces as the free space allows, last piece first.
    ///
    /// Returns `None` once the whole segment is rewritten. If even the smallest piece does not fit, returns the free
    /// space required. `source` then describes the part that has not been rewritten.
    ///
    /// `horizons` must be `Defer` if an earlier segment is still waiting to be rewritten.
    fn rewrite_in_pieces(
        &mut self,
        source: &mut SourceSegment,
        horizons: Horizons,
    ) -> Result<Option<u64>, CompactionError> {
        let mut points = self.measure(source, horizons)?;
        let has_obsolete = self.marks.obsolete_in(source) > 0;
        let mut needed_bytes = self.space_needed(&points);
        while let Some((end, starts)) = points.split_last() {
            // Choose the longest piece that fits.
            let guard = self.run.space_guard();
            let space_max = guard.limit().min(SEGMENT_BYTES_MAX);
            let index = starts.partition_point(|start| self.space_between(start, end) > space_max);
            let longest_piece = if needed_bytes <= guard.free_bytes { starts.get(index) } else { None };
            let Some(&start) = longest_piece else {
                let more_than_free = guard.free_bytes.saturating_add(1);
                return Ok(Some(self.space_needed(&points).max(more_than_free)));
            };
            let has_prefix = index > 0;

            // Defer the horizons if the prefix may still hold records that this piece's tombstones delete.
            let piece_horizons = if has_prefix && has_obsolete { Horizons::Defer } else { horizons };
            let mut output = self.run.begin_output(start.prefix.next_offset, end.output_bytes - start.output_bytes)?;
            match self.copy(source, &start, piece_horizons, &mut output, guard) {
                Err(CompactionError::DoesNotFit) => continue,
                copied => copied?,
            }

            points.truncate(index + 1);
            let entries = index_of(&points);
            let prefix = if has_prefix { Some((&start.prefix, entries.as_slice())) } else { None };
            let bytes_after = self.run.install(output, prefix)?;
            let finished_segments = u64::from(!has_prefix);
            self.add_to_summary(finished_segments, source.info.bytes - start.prefix.bytes, bytes_after);
            if !has_prefix {
                break;
            }

            source.info = start.prefix;
            source.end = start.ordinal;
            // The space for the whole segment is only checked before the first piece.
            needed_bytes = 0;
        }
        Ok(None)
    }

    /// Computes the split points and their output sizes without writing anything. The first point is the start of the
    /// segment and the last is its end.
    fn measure(&self, source: &SourceSegment, horizons: Horizons) -> Result<Vec<SplitPoint>, CompactionError> {
        let mut end = SplitPoint::start_of(source);
        let mut points = vec![end];
        let mut is_in_gap = false;
        let spacing_bytes = source.info.bytes / SPLIT_POINTS_MAX;

        let mut batches = self.run.open(&source.info)?;
        let filter = Filter { run: self.run, marks: self.marks, horizons };
        filter.apply(&source.info, &mut batches, source.start, |batch, ordinal, kept| {
            let previous = points.last().expect("the start is a point");
            if end.prefix.bytes - previous.prefix.bytes > spacing_bytes {
                points.push(end);
            }

            let span = BatchSpan::parse(batch.bytes).expect("the reader has parsed this header");
            end.prefix.add(&span);
            end.ordinal = ordinal.after(&batch.header);
            end.output_bytes += match kept {
                Some(kept) => kept.len() as u64,
                None if is_in_gap => 0,
                None => GAP_BYTES,
            };
            is_in_gap = kept.is_none();
            Ok(())
        })?;
        assert_eq!(end.prefix.bytes, source.info.bytes, "the pieces cover the whole segment");
        points.push(end);
        Ok(points)
    }

    fn space_between(&self, start: &SplitPoint, end: &SplitPoint) -> u64 {
        // A piece that starts within a run of removed batches needs an empty batch of its own.
        self.space_for(end.output_bytes - start.output_bytes + GAP_BYTES)
    }

    /// The minimum free space with which every piece fits. Pieces are rewritten last first, so each piece may use the
    /// space that the later pieces have freed. The size of the later pieces' indexes is ignored.
    fn space_needed(&self, points: &[SplitPoint]) -> u64 {
        let last = points.last().expect("the end is a point");
        let space_per_piece = points.iter().zip(points.iter().skip(1)).map(|(start, end)| {
            let later_bytes_before = last.prefix.bytes - end.prefix.bytes;
            let later_bytes_after = last.output_bytes - end.output_bytes;
            let freed = later_bytes_before.saturating_sub(later_bytes_after);
            SpaceGuard::free_bytes_for(self.space_between(start, end)).saturating_sub(freed)
        });
        space_per_piece.max().expect("a segment has at least one piece")
    }

    /// Appends the retained batches of `source`, from `start` on, to `output`.
    fn copy(
        &self,
        source: &SourceSegment,
        start: &SplitPoint,
        horizons: Horizons,
        output: &mut OutputSegment,
        guard: SpaceGuard,
    ) -> Result<(), CompactionError> {
        let mut batches = self.run.open(&source.info)?;
        batches.seek(BatchPosition { position: start.prefix.bytes, offset: start.prefix.next_offset });
        let filter = Filter { run: self.run, marks: self.marks, horizons };
        filter.apply(&source.info, &mut batches, start.ordinal, |_, _, kept| {
            if let Some(kept) = kept {
                output.push(kept)?;
            }
            if output.bytes() > SEGMENT_BYTES_MAX {
                return Err(CompactionError::DoesNotFit);
            }
            self.run.after_write(output.take_written_bytes(), guard)
        })?;
        output.note_end(&source.info, batches.modified());
        Ok(())
    }

    fn add_to_summary(&mut self, segments: u64, bytes_before: u64, bytes_after: u64) {
        self.summary.segments += segments;
        self.summary.bytes_before += bytes_before;
        self.summary.bytes_after += bytes_after;
    }
}

impl SplitPoint {
    fn start_of(source: &SourceSegment) -> Self {
        let prefix =
            SegmentInfo { compactions: source.info.compactions, ..SegmentInfo::empty(source.info.base_offset) };
        Self { prefix, ordinal: source.start, output_bytes: 0 }
    }
}

/// Builds an index for the part of the segment before the last split point.
fn index_of(points: &[SplitPoint]) -> Vec<IndexEntry> {
    let (_, earlier) = points.split_last().expect("the start is a point");
    earlier.iter().filter_map(|point| index::entry_after(&point.prefix)).collect()
}
