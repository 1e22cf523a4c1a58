//! The first phase of a compaction: reads the log and marks the obsolete records (the rules of Kafka's
//! `Cleaner.shouldRetainRecord`).
//!
//! Keys are collected in a hash map. If it fills up, they are spilled to disk, which keeps the work linear. If there is
//! no disk space for that, the log is read in several passes, each for one slice of the hash space.

use streamkeeper_batch::{BatchError, BatchHeader, FieldKind, RecordStream};
use streamkeeper_storage::disk::is_out_of_space;

use super::marks::{Marks, Ordinal, SourceSegment};
use super::offset_map::{Entry, HashSlice, KeyHasher, OffsetMap};
use super::spill::{ENTRY_BYTES, Spill};
use super::txns::{BatchStatus, TxnTracker};
use super::{BUFFER_BYTES, CompactionError, CompactionRun};
use crate::cursor::Batch;
use crate::error::LogError;
use crate::segment_info::SegmentInfo;

/// If the records are well compressed, a spill file can be much larger than the log itself. Up to this many passes
/// over the log are made to avoid such a file.
const PASSES_MAX: u64 = 16;
/// A batch's keys are inserted in chunks of this many entries.
const CHUNK_ENTRIES: usize = 4096;

/// The segments whose records are being marked, and the segments after them.
pub(super) struct Window<'a> {
    pub(super) sources: Vec<SourceSegment>,
    pub(super) later: &'a [SegmentInfo],
}

impl CompactionRun<'_> {
    /// Assigns ordinals to the leading segments, until the marks reach their size limit. Also sets the marks that can
    /// be decided from batch headers alone.
    pub(super) fn scan_headers<'s>(
        &self,
        segments: &'s [SegmentInfo],
        txns: &mut TxnTracker,
    ) -> Result<(Window<'s>, Marks), CompactionError> {
        let mut window = Window { sources: Vec::new(), later: segments };
        let mut marks = Marks::default();
        let bits_max = (self.log.memory().operation_bytes_max() as u64).saturating_mul(8);
        let mut end = Ordinal::default();
        while let Some((info, later)) = window.later.split_first() {
            let start = end;
            let mut batches = self.open(info)?;
            while let Some(Batch { header, .. }) = batches.next_batch(&|bytes| self.before_read(bytes))? {
                let ordinal = end;
                end = ordinal.after(&header);
                if end.record > bits_max {
                    return Err(self.out_of_memory().into());
                }
                marks.obsolete.grow_to(end.record).map_err(|_| self.out_of_memory())?;
                marks.needs_horizon.grow_to(end.batch).map_err(|_| self.out_of_memory())?;

                let status = txns.classify(&header);
                let is_unused_marker = status == BatchStatus::UnusedMarker;
                let is_expired_marker = is_unused_marker && self.is_past_horizon(&header);
                if status == BatchStatus::Aborted || is_expired_marker {
                    for record in ordinal.record..end.record {
                        marks.obsolete.insert(record);
                    }
                } else if is_unused_marker && header.delete_horizon().is_none() {
                    marks.needs_horizon.insert(ordinal.batch);
                }
            }

            window.sources.push(SourceSegment { info: *info, start, end });
            window.later = later;
            if marks.bytes() >= self.settings.marks_bytes_max {
                break;
            }
        }
        Ok((window, marks))
    }

    /// Marks records superseded by a later record with the same key, and expired tombstones.
    pub(super) fn mark_by_key(&self, window: &Window<'_>, marks: &mut Marks) -> Result<(), CompactionError> {
        let total_memory = self.settings.memory_bytes;
        let memory = total_memory.saturating_sub(BUFFER_BYTES + marks.bytes()).max(total_memory / 2);
        let map_bytes = memory / 4 * 3;
        let spill_bytes = memory / 4;
        let window_records: u64 = window.sources.iter().map(SourceSegment::records).sum();

        // A segment has at least as many offsets as records.
        let later_records_max: u64 =
            window.later.iter().map(|info| info.next_offset.0.abs_diff(info.base_offset.0)).sum();
        let records = window_records.saturating_add(later_records_max);
        let log_bytes: u64 = window.segments().map(|(info, _)| info.bytes).sum();
        let file_bytes = |entries: u64| entries.saturating_mul(ENTRY_BYTES as u64);
        // The file exceeds 1.75 times the log only if records compress to less than 12 bytes each.
        let is_spill_file_small = file_bytes(records) <= log_bytes / 4 * 7;
        let needs_too_many_passes = window_records > PASSES_MAX * OffsetMap::capacity_of(map_bytes);
        let mut may_spill = is_spill_file_small || needs_too_many_passes;

        HashSlice::for_all(|slice| {
            let entries = records.checked_shr(slice.bits).unwrap_or(0);
            let can_spill = may_spill && file_bytes(entries) <= self.space_guard().limit();
            let (map, _memory) = self.new_offset_map(window_records, map_bytes)?;
            let spill_plan = can_spill.then_some(SpillPlan { entries, memory_bytes: spill_bytes });
            let mut keys = KeySink { run: self, map: Some(map), spill: None, spill_plan };
            match self.read_keys(window, slice, &mut keys, marks) {
                Ok(true) => {
                    if let Some(spill) = keys.spill {
                        spill.deduplicate(map_bytes, &mut marks.obsolete)?;
                    }
                    Ok(true)
                }
                Err(error) if is_lack_of_space(&error) => {
                    // Retry with a smaller slice and no spill file.
                    may_spill = false;
                    Ok(false)
                }
                result => result,
            }
        })
    }

    /// Makes one pass over the log for one slice of the hash space. Returns `false` if the keys do not fit.
    fn read_keys(
        &self,
        window: &Window<'_>,
        slice: HashSlice,
        keys: &mut KeySink<'_>,
        marks: &mut Marks,
    ) -> Result<bool, CompactionError> {
        let segments: Vec<_> = window.segments().map(|(info, _)| info).collect();
        let mut txns = TxnTracker::new(self.log, &segments);
        let mut pass = KeyPass { run: self, slice, hasher: KeyHasher::new(&self.hash_seeds), entries: Vec::new() };
        for (info, mut ordinal) in window.segments() {
            let mut batches = self.open(&info)?;
            while let Some(batch) = batches.next_batch(&|bytes| self.before_read(bytes))? {
                let status = txns.classify(&batch.header);
                if status == BatchStatus::Live {
                    let keys_fit = pass.read(&info, &batch, ordinal, keys, marks)?;
                    if !keys_fit {
                        return Ok(false);
                    }
                }
                ordinal = ordinal.map(|ordinal| ordinal.after(&batch.header));
            }
        }
        Ok(true)
    }

    fn is_past_horizon(&self, header: &BatchHeader) -> bool {
        let retention_ms = self.settings.delete_retention_ms;
        header.delete_horizon().is_some_and(|horizon| horizon <= self.now.since(horizon.plus_ms(-retention_ms)))
    }
}

impl Window<'_> {
    /// Returns all segments, with the starting ordinal of each one that is being marked.
    fn segments(&self) -> impl Iterator<Item = (SegmentInfo, Option<Ordinal>)> {
        let marked = self.sources.iter().map(|source| (source.info, Some(source.start)));
        marked.chain(self.later.iter().map(|info| (*info, None)))
    }
}

fn is_lack_of_space(error: &CompactionError) -> bool {
    match error {
        CompactionError::DoesNotFit => true,
        CompactionError::Log(LogError::Io { source, .. }) => is_out_of_space(source),
        CompactionError::Log(_) | CompactionError::Aborted => false,
    }
}

/// Collects the keys of one pass, in the map until it is full and then in the spill file.
struct KeySink<'a> {
    run: &'a CompactionRun<'a>,
    map: Option<OffsetMap>,
    spill: Option<Spill<'a>>,
    /// `None` if spilling is not allowed.
    spill_plan: Option<SpillPlan>,
}

#[derive(Clone, Copy)]
struct SpillPlan {
    /// The expected number of entries.
    entries: u64,
    /// The memory for buffers.
    memory_bytes: usize,
}

impl KeySink<'_> {
    /// Drains `entries` into the map or the spill file. Returns `false` if they do not fit.
    fn insert_all(&mut self, entries: &mut Vec<Entry>, marks: &mut Marks) -> Result<bool, CompactionError> {
        for entry in entries.drain(..) {
            if let Some(spill) = &mut self.spill {
                spill.push(entry)?;
                continue;
            }
            let map = self.map.as_mut().expect("the map is used until there is a spill file");
            let fits = map.insert(entry, &mut marks.obsolete);
            if fits {
                continue;
            }

            let full_map = self.map.take().expect("the map has just been used");
            let Some(plan) = self.spill_plan else { return Ok(false) };
            let new_spill = Spill::create(self.run, plan.entries, plan.memory_bytes)?;
            let spill = self.spill.insert(new_spill);
            for earlier_entry in full_map.into_entries() {
                spill.push(earlier_entry)?;
            }
            spill.push(entry)?;
        }
        Ok(true)
    }
}

/// Reads and hashes the record keys during one pass over the log.
struct KeyPass<'a> {
    run: &'a CompactionRun<'a>,
    slice: HashSlice,
    hasher: KeyHasher,
    entries: Vec<Entry>,
}

impl KeyPass<'_> {
    /// Hashes the keys of one batch and adds them to `keys`. Returns `false` if they do not fit. `ordinal` is `None`
    /// for batches after the segments being marked.
    fn read(
        &mut self,
        info: &SegmentInfo,
        batch: &Batch<'_>,
        ordinal: Option<Ordinal>,
        keys: &mut KeySink<'_>,
        marks: &mut Marks,
    ) -> Result<bool, CompactionError> {
        let run = self.run;
        let header = &batch.header;
        let unreadable = |error| run.decode_error(info, batch, &error);
        let mut records = match RecordStream::new(header, batch.bytes, run.log.memory()) {
            Err(error @ BatchError::MemoryLimit { .. }) => {
                run.skip_batch(info, batch, &error);
                return Ok(true);
            }
            opened => opened.map_err(unreadable)?,
        };

        let may_expire = run.is_past_horizon(header) && run.is_before_skipped(header.base_offset);
        let mut index = 0;
        while let Some(record) = records.next(|chunk| self.hash_if_key(chunk.kind, chunk.bytes)).map_err(unreadable)? {
            let number = ordinal.map_or(Entry::LATER, |start| start.record + index);
            index += 1;
            if !record.has_key {
                // The record is from before the topic was compacted. Kafka removes it, although nothing has replaced it.
                continue;
            }
            let needs_horizon = record.is_tombstone && header.delete_horizon().is_none();
            if needs_horizon && let Some(start) = ordinal {
                marks.needs_horizon.insert(start.batch);
            }
            let hash = self.hasher.finish();
            if self.slice.contains(hash[1]) {
                self.entries.push(Entry { hash, record: number, is_expired: record.is_tombstone && may_expire });
            }
            if self.entries.len() == CHUNK_ENTRIES {
                let keys_fit = keys.insert_all(&mut self.entries, marks)?;
                if !keys_fit {
                    return Ok(false);
                }
            }
        }

        // Release the decoder's memory before a possible spill write, because other threads may be waiting for that
        // memory. Only a batch with more than `CHUNK_ENTRIES` records holds it across a write.
        drop(records);
        keys.insert_all(&mut self.entries, marks)
    }

    fn hash_if_key(&mut self, kind: FieldKind, bytes: &[u8]) {
        if kind == FieldKind::Key {
            self.hasher.write(bytes);
        }
    }
}
