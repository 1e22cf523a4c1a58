//! The journal is the broker's write-ahead log (WAL). Every change is appended to it and, by default, fsynced before it
//! is acknowledged. Recovery replays it from the last checkpoint. A group commit writes all waiting entries, normally
//! as one frame, and makes them durable with one fsync.
//!
//! [`frame`] encodes frames, [`file`] manages the directory, and [`recovery`] reads the journal back.
//! `migrations/README.md` specifies the on-disk format. This module has no threads: the committer owns the [`Journal`]
//! and calls it.

mod error;
mod file;
mod frame;
mod multi_put;
mod recovery;
mod reference;
mod sync_marker;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;

pub use error::JournalError;
pub use file::{ExcessSpares, remove_spares};
pub use multi_put::MultiPut;
pub(crate) use recovery::Recovered;
pub use recovery::{MISSING_BATCH, TornTail};
pub use reference::{Reference, ReferenceError, ReferencedBatches};

use file::{JournalDir, JournalFile};
use frame::{Builder, Header};
use recovery::Recovery;
use reference::UnconfirmedEntries;
use streamkeeper_base::types::{Lsn, TopicPartition};
use sync_marker::SyncMarker;

use crate::disk::{Disk, Finding, OpenMode, WRITEBACK_BYTES};

/// Maximum payload size of a frame. A larger group commit is split into several frames, because each frame is built in
/// memory. Only a frame with a single entry can exceed this size.
const FRAME_BYTES_MAX: usize = 1 << 20;

/// One operation in a journal entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Item {
    /// Sets a key in the KV store.
    Put { key: Bytes, value: Bytes },
    /// Sets many keys with a common prefix.
    MultiPut(Box<MultiPut>),
    /// Deletes a key from the KV store.
    Delete { key: Bytes },
    /// Deletes all keys with this prefix.
    DeletePrefix { prefix: Bytes },
    /// Appends a record batch to a partition at `base_offset`.
    Append { partition: TopicPartition, base_offset: i64, batch: Bytes },
    /// Appends a record batch that is already in its segment. The item holds only the location and header of the batch.
    Reference(Box<Reference>),
}

/// The changes made by one decision, which are applied atomically.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The log sequence number. Consecutive entries have consecutive LSNs.
    pub lsn: Lsn,
    /// The operations, in order.
    pub items: Vec<Item>,
}

impl Entry {
    /// The entry's encoded size in a frame.
    pub fn payload_bytes(&self) -> usize {
        frame::entry_bytes(self)
    }

    /// If the entry exceeds the journal's limit, moves the items that do not fit to an entry with the next LSN.
    pub fn split_off_excess(&mut self) -> Option<Self> {
        let count = frame::fitting_count(&self.items);
        if count == self.items.len() {
            return None;
        }
        Some(Self { lsn: self.lsn.next(), items: self.items.split_off(count) })
    }
}

/// The size on disk of a frame whose entries take `payload_bytes`.
pub fn frame_bytes(payload_bytes: usize) -> u64 {
    frame::frame_bytes(payload_bytes) as u64
}

/// The journal's location and file size.
#[derive(Clone)]
pub struct Options {
    pub disk: Arc<dyn Disk>,
    /// The journal directory.
    pub dir: PathBuf,
    /// The size at which the journal rolls to a new file.
    pub file_bytes: u64,
    pub batches: Arc<dyn ReferencedBatches>,
}

/// A journal whose frame headers have been read. Nothing on disk has been changed.
struct Scanned {
    dir: JournalDir,
    sync_marker: SyncMarker,
    recovery: Recovery,
}

/// An open journal.
pub struct Journal {
    dir: JournalDir,
    /// The files in use, oldest first. Writes go to the last one.
    files: VecDeque<JournalFile>,
    sync_marker: SyncMarker,
    frame_bytes_max: usize,
    /// Maximum total size of all journal files. Spare files are removed to stay within it.
    disk_bytes_max: u64,
    /// See [`Journal::consumed_bytes`].
    consumed_bytes: u64,
    /// The number of the last group commit.
    commit_number: u64,
    last_lsn: Lsn,
    /// The journal's own files are durable up to this LSN.
    synced_lsn: Lsn,
    unconfirmed: UnconfirmedEntries,
    /// Whether a call has failed, after which every write, sync and recycle fails.
    poisoned: bool,
}

impl Journal {
    /// Opens the journal and calls `visit` for each entry after the KV store's `checkpoint`, in order. Only one frame
    /// is in memory at a time. When this returns, all visited entries are durable.
    ///
    /// A torn tail is truncated. If the journal is corrupt or `visit` rejects an entry, this returns an error and
    /// changes nothing on disk.
    pub fn open(
        options: &Options,
        checkpoint: Lsn,
        visit: &mut dyn FnMut(Entry) -> Result<(), JournalError>,
    ) -> Result<(Self, Recovered), JournalError> {
        let Scanned { dir, mut sync_marker, mut recovery } = Self::scan(options, checkpoint, OpenMode::ReadWrite)?;
        let recovered = recovery.replay(checkpoint, visit)?;
        dir.create_and_sync()?;
        options.batches.make_durable().map_err(JournalError::Rejected)?;
        recovery.make_durable()?;
        let commit_number = recovery.last_commit_number();
        let last_lsn = recovered.last;
        // Without later entries, `last_lsn` comes from the KV store, which the caller may still reject. A new
        // journal needs it anyway, to notice the loss of that store.
        if recovered.entries > 0 || sync_marker.synced() == Lsn(0) {
            sync_marker.advance(last_lsn)?;
        }
        if recovery.has_unsynced_references {
            // Log recovery may delete the segments behind these references. A durable marker keeps the next recovery
            // from checking the references again.
            sync_marker.sync()?;
        }

        let journal = Self {
            dir,
            disk_bytes_max: u64::MAX,
            consumed_bytes: recovery.files.iter().map(|file| file.allocated).sum(),
            files: recovery.files.into(),
            sync_marker,
            frame_bytes_max: FRAME_BYTES_MAX,
            commit_number,
            last_lsn,
            synced_lsn: last_lsn,
            unconfirmed: UnconfirmedEntries::default(),
            poisoned: false,
        };
        Ok((journal, recovered))
    }

    /// Whether the journal has a file. It always has one after its first write.
    pub fn exists(options: &Options) -> Result<bool, JournalError> {
        let (_, files) = JournalDir::open(options, OpenMode::Read)?;
        Ok(!files.is_empty())
    }

    /// Creates a journal with one empty file, for a new KV store that already contains all state.
    pub fn create(options: &Options) -> Result<(), JournalError> {
        let (mut dir, _) = JournalDir::open(options, OpenMode::Read)?;
        dir.create_and_sync()?;
        dir.roll()?;
        Ok(())
    }

    /// Calls `visit` for each entry after `checkpoint`. Changes nothing on disk, so a torn tail is not truncated.
    pub fn replay_read_only(
        options: &Options,
        checkpoint: Lsn,
        visit: &mut dyn FnMut(Entry) -> Result<(), JournalError>,
    ) -> Result<Recovered, JournalError> {
        let Scanned { mut recovery, .. } = Self::scan(options, checkpoint, OpenMode::Read)?;
        recovery.replay(checkpoint, visit)
    }

    /// Reads every frame that has a valid header, including those that the checkpoint covers, and passes each
    /// unreadable one to `report`. Then replays the journal read-only and returns the result. Changes nothing on disk.
    pub fn check(
        options: &Options,
        checkpoint: Lsn,
        report: &mut dyn FnMut(Finding),
    ) -> Result<Recovered, JournalError> {
        let Scanned { mut recovery, .. } = Self::scan(options, checkpoint, OpenMode::Read)?;
        recovery.check(checkpoint, report)?;
        recovery.replay(checkpoint, &mut |_| Ok(()))
    }

    fn scan(options: &Options, checkpoint: Lsn, mode: OpenMode) -> Result<Scanned, JournalError> {
        let (dir, files) = JournalDir::open(options, mode)?;
        let sync_marker = SyncMarker::open(&options.disk, &options.dir)?;
        let durable = checkpoint.max(sync_marker.synced());
        if files.is_empty() && durable > Lsn(0) {
            let empty_file = dir.next_name();
            return Err(JournalError::Missing { dir: options.dir.clone(), durable, empty_file });
        }
        let recovery = Recovery::scan(files, sync_marker.synced(), Arc::clone(&options.batches))?;
        if let Some(first) = recovery.first_lsn_after_gap(checkpoint) {
            return Err(JournalError::StaleStore { dir: options.dir.clone(), first, checkpoint });
        }
        Ok(Scanned { dir, sync_marker, recovery })
    }

    /// Limits disk usage: spare files are kept only while all files together take at most `bytes_max`, and frames are
    /// limited to half the file size. The caller must bound the files in use (see [`Journal::consumed_bytes`]).
    pub fn limit_disk_bytes(&mut self, bytes_max: u64) {
        self.disk_bytes_max = bytes_max;
        self.frame_bytes_max = usize::try_from(self.dir.file_bytes() / 2).unwrap_or(usize::MAX).min(FRAME_BYTES_MAX);
        self.free_space_for(0);
    }

    /// Writes the entries of one group commit. They are durable only after [`Journal::sync`]. After an error, every
    /// later call fails.
    pub fn write(&mut self, entries: &[Entry]) -> Result<(), JournalError> {
        self.run_or_poison(|journal| journal.write_frames(entries))
    }

    /// Makes all written entries durable. After an error, every later call fails.
    pub fn sync(&mut self) -> Result<(), JournalError> {
        self.run_or_poison(Self::sync_file)
    }

    /// Records that the batches of all unsynced references up to `through` are durable in their segments.
    pub fn confirm_references(&mut self, through: Lsn) -> Result<(), JournalError> {
        self.unconfirmed.confirm(through);
        self.run_or_poison(Self::advance_marker)
    }

    /// The path of the sync marker, which may not exist yet.
    pub fn sync_marker_path(&self) -> &Path {
        self.sync_marker.path()
    }

    /// Syncs the journal and its sync marker, so that recovery never checks the references written so far and their
    /// segments can be deleted. The caller must have synced those segments.
    pub fn seal(&mut self) -> Result<(), JournalError> {
        self.sync()?;
        self.confirm_references(self.last_lsn)?;
        assert_eq!(self.durable_lsn(), self.last_lsn, "a seal covers every entry");
        self.run_or_poison(|journal| journal.sync_marker.sync())
    }

    #[cfg(test)]
    pub(crate) fn write_and_sync(&mut self, entries: &[Entry]) -> Result<(), JournalError> {
        self.write(entries)?;
        self.sync()
    }

    /// Retires the files whose entries are all at or below `through`, the LSN of a durable checkpoint. The newest file
    /// that has entries is always kept.
    ///
    /// Syncs first, so that at least one durable entry always remains. After corruption, sled can silently revert to an
    /// earlier checkpoint. Recovery can detect such a revert only by the gap between that checkpoint and the journal's
    /// first entry.
    pub fn recycle(&mut self, through: Lsn) -> Result<(), JournalError> {
        self.run_or_poison(|journal| {
            journal.sync_file()?;
            while let [first, later @ ..] = journal.files.make_contiguous()
                && first.last_lsn <= through
                && later.iter().any(|file| file.last_lsn > Lsn(0))
            {
                let file = journal.files.pop_front().expect("the loop condition has matched a first file");
                journal.dir.retire(&file)?;
            }
            Ok(())
        })
    }

    /// Returns the retired files that are unlikely to be reused. This call is cheap, but removing the files is slow.
    pub fn take_excess_spares(&mut self) -> ExcessSpares {
        self.dir.take_excess(file::SPARES_KEPT)
    }

    /// Returns all unused files for removal. For use when no writes are expected soon.
    pub fn take_all_spares(&mut self) -> ExcessSpares {
        self.dir.take_excess(0)
    }

    /// Removes all unused files on the calling thread. Returns whether there were any.
    pub fn release_spares(&mut self) -> bool {
        self.dir.shrink_unused_to(0)
    }

    /// The cumulative file space consumed: the size of the files found at open, plus all frames written since (with
    /// padding), plus the unused ends of full files. Never decreases.
    pub fn consumed_bytes(&self) -> u64 {
        self.consumed_bytes
    }

    /// The total size of the frames in the files in use, which is the most that recovery has to read.
    pub fn live_bytes(&self) -> u64 {
        self.files.iter().map(|file| file.used).sum()
    }

    /// Whether the journal has no entries, not even ones that a checkpoint covers.
    pub fn is_blank(&self) -> bool {
        self.live_bytes() == 0
    }

    /// The LSN of the last entry written, durable or not.
    #[cfg(test)]
    pub(crate) fn last_lsn(&self) -> Lsn {
        self.last_lsn
    }

    /// The LSN of the last entry known to be durable.
    #[cfg(test)]
    pub(crate) fn synced_lsn(&self) -> Lsn {
        self.synced_lsn
    }

    /// Runs `call` unless the journal is poisoned, and poisons the journal if the call fails.
    fn run_or_poison<T>(&mut self, call: impl FnOnce(&mut Self) -> Result<T, JournalError>) -> Result<T, JournalError> {
        if self.poisoned {
            return Err(JournalError::Poisoned);
        }
        let outcome = call(self);
        self.poisoned = outcome.is_err();
        outcome
    }

    /// Removes spare files as needed for the files in use to grow by `bytes`.
    fn free_space_for(&mut self, bytes: u64) {
        let in_use = self.files.iter().map(|file| file.allocated).fold(bytes, u64::saturating_add);
        self.dir.shrink_unused_to(self.disk_bytes_max.saturating_sub(in_use));
    }

    fn sync_file(&mut self) -> Result<(), JournalError> {
        if self.synced_lsn < self.last_lsn
            && let Some(file) = self.files.back()
        {
            file.sync()?;
            self.synced_lsn = self.last_lsn;
            self.advance_marker()?;
        }
        Ok(())
    }

    /// All entries up to this LSN are durable, including the batches that they refer to.
    fn durable_lsn(&self) -> Lsn {
        self.unconfirmed.limit(self.synced_lsn)
    }

    fn advance_marker(&mut self) -> Result<(), JournalError> {
        self.sync_marker.advance(self.durable_lsn())
    }

    fn write_frames(&mut self, entries: &[Entry]) -> Result<(), JournalError> {
        let mut last = self.last_lsn;
        for entry in entries {
            let bytes = frame::entry_bytes(entry);
            if bytes > frame::MAX_ENTRY_BYTES {
                return Err(JournalError::TooLarge { lsn: entry.lsn, bytes, max: frame::MAX_ENTRY_BYTES });
            }
            if entry.lsn != last.next() {
                return Err(JournalError::OutOfOrder { last, got: entry.lsn });
            }
            last = entry.lsn;
            self.unconfirmed.track(entry, self.last_lsn.next());
        }

        self.commit_number += 1;
        let mut rest = entries;
        while !rest.is_empty() {
            let (count, payload_bytes) = self.measure_next_frame(rest);
            let (head, tail) = rest.split_at(count);
            self.write_frame(head, payload_bytes)?;
            rest = tail;
        }
        Ok(())
    }

    /// Returns how many of the entries fit into the next frame (at least one), and their total size.
    fn measure_next_frame(&self, entries: &[Entry]) -> (usize, usize) {
        let mut count = 0;
        let mut payload_bytes = 0;
        for entry in entries {
            let entry_bytes = frame::entry_bytes(entry);
            if count != 0 && payload_bytes + entry_bytes > self.frame_bytes_max {
                break;
            }
            count += 1;
            payload_bytes += entry_bytes;
        }
        (count, payload_bytes)
    }

    fn write_frame(&mut self, entries: &[Entry], payload_bytes: usize) -> Result<(), JournalError> {
        let first = entries.first().expect("a frame has entries");
        assert_eq!(first.lsn, self.last_lsn.next(), "a frame continues the previous one");
        let frame_bytes = frame_bytes(payload_bytes);
        let fits = |file: &JournalFile| self.dir.frame_fits(file.used, frame_bytes);
        if !self.files.back().is_some_and(fits) {
            // Sync before rolling, so that only the last file has unsynced data and one fsync completes any group
            // commit.
            self.sync_file()?;
            assert_eq!(self.synced_lsn, self.last_lsn, "only the last file has unsynced frames");
            self.consumed_bytes += self.files.back().map_or(0, |file| file.allocated.saturating_sub(file.used));
            self.files.push_back(self.dir.roll()?);
        }

        let file = self.files.back().expect("there is a file, because a journal without one has just rolled");
        let preallocated_bytes = self.dir.bytes_to_preallocate(file, frame_bytes);
        let end = file.used.saturating_add(frame_bytes).saturating_add(preallocated_bytes as u64);
        if end > file.allocated {
            self.free_space_for(end - file.allocated);
        }

        let synced_through = self.durable_lsn();
        assert!(synced_through < first.lsn, "a frame claims only earlier entries to be synced");
        let file = self.files.back_mut().expect("the journal has a file");
        let header = Header {
            generation: file.sequence,
            commit_number: self.commit_number,
            first: first.lsn,
            last: first.lsn,
            synced_through,
            payload_bytes: 0,
        };

        let mut builder = Builder::new(header, payload_bytes);
        for entry in entries {
            builder.add(entry);
        }

        let mut bytes = builder.finish();
        assert_eq!(bytes.len() as u64, frame_bytes, "the next frame begins where this one ends");
        if preallocated_bytes > 0 {
            // Copy into a zeroed buffer, because `resize` would write one byte at a time in a debug build.
            let mut padded = vec![0; bytes.len() + preallocated_bytes];
            let (frame, _) = padded.split_at_mut(bytes.len());
            frame.copy_from_slice(&bytes);
            bytes = padded;
        }

        file.write(&bytes, file.used)?;
        file.allocated = file.allocated.max(end);
        self.consumed_bytes += frame_bytes;
        let chunk_start = file.used / WRITEBACK_BYTES * WRITEBACK_BYTES;
        file.used = file.used.saturating_add(frame_bytes);
        let is_chunk_complete = file.used - chunk_start >= WRITEBACK_BYTES;
        // Early writeback only helps when frames are not synced one by one, so start it only if an earlier frame is
        // still unsynced.
        if self.synced_lsn < self.last_lsn && is_chunk_complete {
            file.file.begin_writeback(chunk_start, file.used - chunk_start);
        }

        file.last_lsn = entries.last().expect("a frame has entries").lsn;
        self.last_lsn = file.last_lsn;
        Ok(())
    }
}
