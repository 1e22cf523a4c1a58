//! Journal recovery: replays the journal after a shutdown or crash, and distinguishes a torn tail from corruption.
//!
//! The pages of an unsynced group commit can reach the disk in any order, so a bad or missing frame followed by valid
//! ones is normal after a crash. It is corruption only if the missing entry is known to have been synced, either from
//! the `synced_through` of a readable header or from the sync marker. If the entry is not known to have been synced,
//! the journal is truncated at that point. Valid frames after that point are discarded too. With the default
//! durability, that is safe because nothing that depends on them was acknowledged.
//!
//! A frame with an unsynced reference to a missing batch also counts as torn, unless the frame is known to be synced.

use std::path::PathBuf;
use std::sync::Arc;

use streamkeeper_base::types::Lsn;

use super::file::FIRST_SEQUENCE;
use super::frame::{self, BLOCK_BYTES, Entries, Header, HeaderProbe};
use super::reference::unsynced_references;
use super::{Entry, JournalError, JournalFile, ReferencedBatches};
use crate::disk::Finding;

const ADVICE: &str =
    "restore the data directory from a backup, or start the server for instructions on discarding these changes";

pub const MISSING_BATCH: &str = "a record batch that the journal refers to is missing or corrupt";

/// The size of each read while scanning a file for headers.
const WINDOW_BYTES: usize = 256 * 1024;

/// A summary of what recovery replayed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recovered {
    /// The LSN of the first entry after the checkpoint, if any.
    pub(crate) first: Option<Lsn>,
    /// The LSN of the last entry, or the checkpoint if no entry follows it.
    pub last: Lsn,
    /// The number of entries after the checkpoint.
    pub entries: u64,
    /// The total size of the frames that contain those entries.
    pub(crate) bytes: u64,
    /// The torn tail that recovery discarded, if any.
    pub torn_tail: Option<TornTail>,
}

/// The incomplete end of the journal, left by group commits that were never synced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TornTail {
    /// The file in which the torn tail starts.
    pub file: PathBuf,
    /// The byte position at which it starts.
    pub offset: u64,
    /// The LSN of the first discarded entry.
    pub lsn: Lsn,
    /// The number of discarded frames.
    pub frames: usize,
    /// What was found at the start of the torn tail.
    pub problem: &'static str,
}

/// A frame's header and location.
struct Frame {
    file_index: usize,
    position: u64,
    header: Header,
}

impl Frame {
    /// The position after the frame.
    fn end(&self) -> u64 {
        self.position.saturating_add(self.header.frame_bytes() as u64)
    }
}

/// Where the readable entries end, by the index of a frame.
#[derive(Clone, Copy)]
enum Gap {
    /// The frame with this index is invalid.
    In(usize),
    /// A frame is missing before the frame with this index. An index past the last frame means the end of the journal.
    Before(usize),
}

/// The journal's files and the frame headers found in them, in order.
pub(super) struct Recovery {
    pub(super) files: Vec<JournalFile>,
    frames: Vec<Frame>,
    /// The highest LSN known to have been synced, according to any header or the sync marker.
    synced: Lsn,
    /// The number of frames to keep. The rest belong to the torn tail.
    kept_frames: usize,
    batches: Arc<dyn ReferencedBatches>,
    /// Whether a replayed entry has an unsynced reference.
    pub(super) has_unsynced_references: bool,
}

type Visit<'a> = &'a mut dyn FnMut(Entry) -> Result<(), JournalError>;

impl Recovery {
    /// Finds all frame headers without changing anything. `synced` is an LSN known to have been durable.
    pub(super) fn scan(
        files: Vec<JournalFile>,
        synced: Lsn,
        batches: Arc<dyn ReferencedBatches>,
    ) -> Result<Self, JournalError> {
        let mut frames = Vec::new();
        for (index, file) in files.iter().enumerate() {
            scan_file(file, |position, header| frames.push(Frame { file_index: index, position, header }))?;
        }
        let synced = frames.iter().map(|frame| frame.header.synced_through).fold(synced, Lsn::max);
        let kept_frames = frames.len();
        Ok(Self { files, frames, synced, kept_frames, batches, has_unsynced_references: false })
    }

    /// The highest group commit number in any header.
    pub(super) fn last_commit_number(&self) -> u64 {
        self.frames.iter().map(|frame| frame.header.commit_number).max().unwrap_or(0)
    }

    /// Calls `visit` for each entry after the checkpoint, up to the end of the journal or the torn tail. Changes
    /// nothing on disk.
    pub(super) fn replay(&mut self, checkpoint: Lsn, visit: Visit<'_>) -> Result<Recovered, JournalError> {
        self.check_file_sequence(checkpoint)?;
        let mut recovered = Recovered { first: None, last: checkpoint, entries: 0, bytes: 0, torn_tail: None };
        for (index, frame) in self.frames.iter().enumerate() {
            let header = frame.header;
            if header.last <= checkpoint {
                continue;
            }

            let expected = recovered.last.next();
            if header.first > expected {
                recovered.torn_tail = Some(self.torn_tail(Gap::Before(index), expected, "a frame is missing")?);
                break;
            }
            if header.first < expected && recovered.entries > 0 {
                return Err(self.corruption(frame, expected, "a frame repeats earlier entries"));
            }

            let Some(payload) = self.payload(frame)? else {
                let problem = "a frame is incomplete or fails its checksum";
                recovered.torn_tail = Some(self.torn_tail(Gap::In(index), expected, problem)?);
                break;
            };

            if !self.are_batches_intact(&header, &payload, checkpoint)? {
                recovered.torn_tail = Some(self.torn_tail(Gap::In(index), expected, MISSING_BATCH)?);
                break;
            }

            for entry in Entries::new(&header, &payload) {
                let entry = entry.map_err(|_| self.corruption(frame, header.first, "a frame cannot be decoded"))?;
                if entry.lsn > checkpoint {
                    self.has_unsynced_references |= unsynced_references(&entry).next().is_some();
                    recovered.entries += 1;
                    visit(entry)?;
                }
            }

            recovered.first = recovered.first.or(Some(expected));
            recovered.last = header.last;
            recovered.bytes += header.frame_bytes() as u64;
        }

        if recovered.torn_tail.is_none() && recovered.last < self.synced {
            let gap = Gap::Before(self.frames.len());
            recovered.torn_tail = Some(self.torn_tail(gap, recovered.last.next(), "the journal ends too early")?);
        }

        assert!(recovered.last >= self.synced, "a synced entry is never discarded with the torn tail");
        if let Some(torn_tail) = &recovered.torn_tail {
            self.kept_frames = self.frames.len() - torn_tail.frames;
        }
        self.update_file_ends();
        Ok(recovered)
    }

    /// Whether the batches of a frame's unsynced references are in their segments.
    fn are_batches_intact(&self, header: &Header, payload: &[u8], checkpoint: Lsn) -> Result<bool, JournalError> {
        let durable = self.synced.max(checkpoint);
        if header.last <= durable {
            return Ok(true);
        }
        for entry in Entries::new(header, payload).flatten().filter(|entry| entry.lsn > durable) {
            for reference in unsynced_references(&entry) {
                if !self.batches.is_intact(reference).map_err(JournalError::Rejected)? {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Reports every frame that is incomplete or fails its checksum, and the first one that lacks a referenced batch.
    pub(super) fn check(&self, checkpoint: Lsn, report: &mut dyn FnMut(Finding)) -> Result<(), JournalError> {
        let mut is_truncated = false;
        for frame in &self.frames {
            let Some(payload) = self.payload(frame)? else {
                report(self.unreadable_frame_finding(frame, checkpoint));
                continue;
            };
            if !is_truncated && !self.are_batches_intact(&frame.header, &payload, checkpoint)? {
                let first = frame.header.first;
                let description = format!(
                    "{MISSING_BATCH}; it was never synced (durability=relaxed), and the next start discards \
                     entry {first} and all later ones"
                );
                report(Finding::harmless(&self.file_of(frame).path, Some(frame.position), description));
                is_truncated = true;
            }
        }
        Ok(())
    }

    fn unreadable_frame_finding(&self, frame: &Frame, checkpoint: Lsn) -> Finding {
        let path = &self.file_of(frame).path;
        let position = Some(frame.position);
        let Header { first, last, .. } = frame.header;
        if last <= checkpoint {
            let description = format!(
                "entries {first} to {last} cannot be read; the KV store has them, but `repair` cannot rebuild it from an earlier dump"
            );
            Finding::harmless(path, position, description)
        } else if first > self.synced {
            let description =
                format!("entries {first} to {last} are torn; they were never synced, and the next start discards them");
            Finding::harmless(path, position, description)
        } else {
            let description = format!(
                "entries {first} to {last} were durable and cannot be read, so no later entry can be recovered"
            );
            Finding::corruption(path, position, description, ADVICE)
        }
    }

    /// Returns the journal's first LSN if the entries between the checkpoint and that LSN were recycled. Entries are
    /// recycled only after a checkpoint covers them, so such a gap means that the KV store is missing or has reverted
    /// to an older checkpoint. After corruption, sled can revert silently.
    ///
    /// The journal of a restored directory starts after the restored LSN, so it has the same gap without its KV store.
    pub(super) fn first_lsn_after_gap(&self, checkpoint: Lsn) -> Option<Lsn> {
        let first_file = self.files.first()?;
        let is_store_empty = checkpoint == Lsn(0);
        let Some(Frame { file_index, position, header }) = self.frames.first() else {
            let is_unwritten = first_file.len().is_ok_and(|len| len == 0);
            let first = Lsn(self.synced.0.saturating_add(1));
            return (is_store_empty && is_unwritten && self.synced > checkpoint).then_some(first);
        };
        // The entries were recycled if the first frame is at the very start of the first file, or if the KV store is
        // empty. If no file has been recycled, both together indicate a restore.
        // In any other case the gap comes from a corrupt or torn frame before the first readable frame.
        let is_at_start = *file_index == 0 && *position == 0;
        let starts_here = if first_file.sequence == FIRST_SEQUENCE {
            is_store_empty && is_at_start
        } else {
            is_store_empty || is_at_start
        };
        let has_gap = header.first > checkpoint.next();
        (starts_here && has_gap).then_some(header.first)
    }

    /// Checks that the file sequence numbers have no gap, starting at the first file with an entry at or after the
    /// checkpoint. Files are recycled oldest first, so such a gap is corruption unless the LSNs continue across it. A
    /// spare file with a higher number than the files in use makes the journal skip numbers.
    ///
    /// A needed file may also be missing before the file where this check starts. Replay reports that case as
    /// corruption, because a file's first frame records that all earlier files were synced. The exception is an earlier
    /// file with unsynced references, which may not count as synced yet.
    fn check_file_sequence(&self, checkpoint: Lsn) -> Result<(), JournalError> {
        let Some(first_needed) = self.frames.iter().find(|frame| frame.header.last >= checkpoint) else {
            return Ok(());
        };
        let (_, needed_files) = self.files.split_at(first_needed.file_index);
        for pair in needed_files.windows(2) {
            let [previous, file] = pair else { continue };
            if previous.sequence.checked_add(1) == Some(file.sequence) {
                continue;
            }
            let gap = self.frames.partition_point(|frame| frame.header.generation < file.sequence);
            let (before, after) = self.frames.split_at(gap);
            let lsn = before.last().expect("the first needed frame precedes the gap").header.last.next();
            if after.first().is_none_or(|frame| frame.header.first != lsn) {
                let file = file.path.clone();
                let problem = "the journal file before it is missing";
                return Err(JournalError::Corrupt { file, offset: 0, lsn, problem });
            }
        }
        Ok(())
    }

    /// Handles a missing entry at `lsn`. Returns an error if the entry is known to have been synced. Otherwise the
    /// frames from the gap on are the torn tail.
    fn torn_tail(&self, gap: Gap, lsn: Lsn, problem: &'static str) -> Result<TornTail, JournalError> {
        let (file, offset) = self.location(gap);
        if self.synced >= lsn {
            return Err(JournalError::Corrupt { file, offset, lsn, problem });
        }
        let (Gap::In(first_discarded) | Gap::Before(first_discarded)) = gap;
        Ok(TornTail { file, offset, lsn, frames: self.frames.len() - first_discarded, problem })
    }

    fn corruption(&self, frame: &Frame, lsn: Lsn, problem: &'static str) -> JournalError {
        JournalError::Corrupt { file: self.file_of(frame).path.clone(), offset: frame.position, lsn, problem }
    }

    /// The file and position at which a gap starts.
    fn location(&self, gap: Gap) -> (PathBuf, u64) {
        match gap {
            Gap::In(index) => {
                let invalid = self.frames.get(index).expect("the gap is in a frame");
                (self.file_of(invalid).path.clone(), invalid.position)
            }
            Gap::Before(0) => {
                let first_path = self.files.first().map(|file| file.path.clone());
                (first_path.unwrap_or_default(), 0)
            }
            Gap::Before(index) => {
                let previous = self.frames.get(index - 1).expect("the gap follows a frame");
                (self.file_of(previous).path.clone(), previous.end())
            }
        }
    }

    fn file_of(&self, frame: &Frame) -> &JournalFile {
        self.files.get(frame.file_index).expect("the frame was found in one of the files")
    }

    /// The bytes of a frame, if the file is long enough to hold it.
    fn read_frame(&self, frame: &Frame) -> Result<Option<Vec<u8>>, JournalError> {
        let file = self.file_of(frame);
        let is_truncated = file.len().is_ok_and(|len| len < frame.end());
        if is_truncated {
            return Ok(None);
        }
        file.read(frame.position, frame.header.frame_bytes()).map(Some)
    }

    /// Reads a frame's payload. Returns `None` if the frame is incomplete or fails its checksum.
    fn payload(&self, frame: &Frame) -> Result<Option<Vec<u8>>, JournalError> {
        let Some(bytes) = self.read_frame(frame)? else { return Ok(None) };
        Ok(frame::payload(&frame.header, bytes))
    }

    /// Sets each file's used length and last LSN from the frames that are kept.
    fn update_file_ends(&mut self) {
        for frame in self.frames.iter().take(self.kept_frames) {
            let file = self.files.get_mut(frame.file_index).expect("the frame was found in one of the files");
            file.used = frame.end();
            file.last_lsn = file.last_lsn.max(frame.header.last);
        }
    }

    /// Makes the replayed frames durable and erases the headers of the torn tail.
    ///
    /// Frames after `synced` are rewritten unchanged. If the previous process exited after a failed fsync, the
    /// operating system may consider their pages clean although they are not on disk, and another fsync alone would not
    /// write them.
    pub(super) fn make_durable(&self) -> Result<(), JournalError> {
        for (index, frame) in self.frames.iter().enumerate() {
            let file = self.file_of(frame);
            if index >= self.kept_frames {
                // Do not write past the end of the file, because the frame may have been torn by a full disk.
                let file_len = file.len()?;
                let remaining = usize::try_from(file_len.saturating_sub(frame.position)).unwrap_or(BLOCK_BYTES);
                file.write(&vec![0; remaining.min(BLOCK_BYTES)], frame.position)?;
            } else if frame.header.last > self.synced
                && let Some(bytes) = self.read_frame(frame)?
            {
                file.write(&bytes, frame.position)?;
            }
        }
        self.files.iter().try_for_each(JournalFile::sync)
    }
}

/// Scans a file's block boundaries for headers of the file's generation.
fn scan_file(file: &JournalFile, mut on_header: impl FnMut(u64, Header)) -> Result<(), JournalError> {
    let len = file.len()?;
    let mut position = 0;
    let mut window = Vec::new();
    let mut window_start = 0;
    while position < len {
        let window_end = window_start + window.len() as u64;
        if position >= window_end {
            let remaining = usize::try_from(len - position).unwrap_or(usize::MAX);
            // After a frame that has reached beyond the window, the next one is likely to be large too.
            let wanted = if position > window_end { BLOCK_BYTES } else { WINDOW_BYTES };
            window = file.read(position, remaining.min(wanted))?;
            window_start = position;
        }
        let offset = usize::try_from(position - window_start).expect("the position is in the window");
        let (_, block) = window.split_at(offset);
        let step = match Header::probe(block, file.sequence) {
            HeaderProbe::Absent => BLOCK_BYTES,
            HeaderProbe::Header(header) => {
                on_header(position, header);
                header.frame_bytes()
            }
            HeaderProbe::NewerFormat(version) => {
                let file = file.path.clone();
                let supported = frame::VERSION;
                return Err(JournalError::NewerFormat { file, offset: position, version, supported });
            }
        };
        position = position.saturating_add(step as u64);
    }
    Ok(())
}
