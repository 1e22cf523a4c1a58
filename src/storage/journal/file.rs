//! The journal directory: files named by sequence number, and spare files kept for reuse.
//!
//! A file's sequence number is also its generation. Each frame stores the generation and seeds its checksums with it. A
//! spare file therefore does not need to be zeroed: once it is renamed to a higher number, none of its old frames is
//! valid.
//!
//! A new file is filled with zeros ahead of its writes, until two files exist and can be reused. Otherwise every fsync
//! would grow the file, which costs five more blocks on ext4 with a file system journal.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use streamkeeper_base::types::Lsn;

use super::frame::BLOCK_BYTES;
use super::{JournalError, Options};
use crate::disk::{Disk, DiskFile, OpenMode};

const LIVE_SUFFIX: &str = ".journal";
const SPARE_SUFFIX: &str = ".spare";
/// The sequence number of a new journal's first file.
pub(super) const FIRST_SEQUENCE: u64 = 1;
/// Maximum number of spare files that are kept indefinitely.
pub(super) const SPARES_KEPT: usize = 2;
/// The maximum number of bytes preallocated after a file's last frame.
const PREALLOCATE_BYTES_MAX: u64 = 256 * 1024;
/// Preallocation only pays off if the preallocated space holds at least this many frames.
const PREALLOCATE_FRAMES_MIN: u64 = 12;

/// A journal file that is in use.
pub(super) struct JournalFile {
    /// The file's position in the journal, and the generation of its frames.
    pub(super) sequence: u64,
    pub(super) path: PathBuf,
    pub(super) file: Arc<dyn DiskFile>,
    /// The LSN of the file's last entry, or 0 if it has none.
    pub(super) last_lsn: Lsn,
    /// The position at which the last frame ends.
    pub(super) used: u64,
    /// The allocated length. Writing below this position does not grow the file.
    pub(super) allocated: u64,
}

impl JournalFile {
    /// Makes the file's contents durable.
    pub(super) fn sync(&self) -> Result<(), JournalError> {
        self.file.sync_data().map_err(JournalError::io("sync", &self.path))
    }

    pub(super) fn write(&self, bytes: &[u8], position: u64) -> Result<(), JournalError> {
        self.file.write_all_at(bytes, position).map_err(JournalError::io("write", &self.path))
    }

    pub(super) fn read(&self, position: u64, len: usize) -> Result<Vec<u8>, JournalError> {
        let mut bytes = vec![0; len];
        self.file.read_exact_at(&mut bytes, position).map_err(JournalError::io("read", &self.path))?;
        Ok(bytes)
    }

    pub(super) fn len(&self) -> Result<u64, JournalError> {
        self.file.len().map_err(JournalError::io("get the length of", &self.path))
    }
}

/// The journal directory and its spare files.
pub(super) struct JournalDir {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    file_bytes: u64,
    spares: Vec<Spare>,
    /// Retired files whose size is unsuitable for reuse. They are named like spare files.
    unusable: Vec<Spare>,
    /// The files handed out in the last `ExcessSpares`, which the caller may not have removed yet.
    excess: Vec<Spare>,
    next_sequence: u64,
}

/// A retired file whose frames are no longer needed.
#[derive(Clone, Copy)]
struct Spare {
    sequence: u64,
    bytes: u64,
}

/// Spare files to delete. Deleting large files is slow, so the caller should do it off the commit path.
#[must_use = "the files stay on disk as spare files unless `remove` is called"]
pub struct ExcessSpares {
    disk: Arc<dyn Disk>,
    paths: Vec<PathBuf>,
}

impl ExcessSpares {
    /// Deletes the files.
    pub fn remove(self) -> Result<(), JournalError> {
        self.paths.iter().try_for_each(|path| remove_spare(&*self.disk, path))
    }
}

/// Removes the spare files of the journal in `dir`. Safe to call from any thread, even while the journal is open.
pub fn remove_spares(disk: &dyn Disk, dir: &Path) -> Result<(), JournalError> {
    let entries = disk.list(dir).map_err(JournalError::io("list", dir))?;
    let mut spares = entries.iter().filter(|entry| sequence_of(&entry.name, SPARE_SUFFIX).is_some());
    spares.try_for_each(|entry| remove_spare(disk, &dir.join(&entry.name)))
}

fn remove_spare(disk: &dyn Disk, path: &Path) -> Result<(), JournalError> {
    match disk.remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(JournalError::io("remove", path)),
    }
}

fn name_of(sequence: u64, suffix: &str) -> String {
    format!("{sequence:020}{suffix}")
}

/// Parses the sequence number from a file name. Returns `None` unless the name has exactly the journal's format.
fn sequence_of(name: &str, suffix: &str) -> Option<u64> {
    let sequence = name.strip_suffix(suffix)?.parse().ok()?;
    (name_of(sequence, suffix) == name).then_some(sequence)
}

impl JournalDir {
    /// Lists the directory and opens the files that may contain frames, in sequence order. Changes nothing on disk.
    pub(super) fn open(options: &Options, mode: OpenMode) -> Result<(Self, Vec<JournalFile>), JournalError> {
        let Options { disk, dir: path, file_bytes, .. } = options.clone();
        let mut this = Self {
            disk,
            path,
            file_bytes,
            spares: Vec::new(),
            unusable: Vec::new(),
            excess: Vec::new(),
            next_sequence: FIRST_SEQUENCE,
        };

        let mut sequences = Vec::new();
        if this.disk.exists(&this.path).map_err(JournalError::io("access", &this.path))? {
            for entry in this.disk.list(&this.path).map_err(JournalError::io("list", &this.path))? {
                sequences.extend(sequence_of(&entry.name, LIVE_SUFFIX));
                if let Some(sequence) = sequence_of(&entry.name, SPARE_SUFFIX) {
                    this.add_spare(Spare { sequence, bytes: entry.len });
                }
            }
        }

        sequences.sort_unstable();
        // The next sequence number must exceed all existing ones, including those of spare files, because a file can
        // contain frames of any generation up to its own sequence number.
        let highest = sequences.iter().copied().chain(this.unused().map(|spare| spare.sequence)).max();
        this.next_sequence = highest.map_or(FIRST_SEQUENCE, |sequence| sequence.saturating_add(1));
        let files = sequences.into_iter().map(|sequence| this.open_file(sequence, mode));
        let files = files.collect::<Result<_, _>>()?;
        Ok((this, files))
    }

    fn open_file(&self, sequence: u64, mode: OpenMode) -> Result<JournalFile, JournalError> {
        let path = self.path.join(name_of(sequence, LIVE_SUFFIX));
        let file = self.disk.open(&path, mode).map_err(JournalError::io("open", &path))?;
        let allocated = file.len().map_err(JournalError::io("get the length of", &path))?;
        Ok(JournalFile { sequence, path, file, last_lsn: Lsn(0), used: 0, allocated })
    }

    /// The name of the next file to be created.
    pub(super) fn next_name(&self) -> String {
        name_of(self.next_sequence, LIVE_SUFFIX)
    }

    /// Creates the directory if it is missing, and syncs it and its parent.
    pub(super) fn create_and_sync(&self) -> Result<(), JournalError> {
        self.disk.create_dir_all(&self.path).map_err(JournalError::io("create", &self.path))?;
        self.sync_dir(&self.path)?;
        let parent = self.path.parent().filter(|parent| !parent.as_os_str().is_empty());
        self.sync_dir(parent.unwrap_or(Path::new(".")))
    }

    fn sync_dir(&self, dir: &Path) -> Result<(), JournalError> {
        self.disk.sync_dir(dir).map_err(JournalError::io("sync", dir))
    }

    /// Starts the next file, reusing a spare if there is one. The file's directory entry is synced before this returns.
    pub(super) fn roll(&mut self) -> Result<JournalFile, JournalError> {
        let sequence = self.next_sequence;
        self.next_sequence = sequence.saturating_add(1);
        let is_reused = self.reuse_spare(sequence)?;
        let mode = if is_reused { OpenMode::ReadWrite } else { OpenMode::CreateNew };
        let file = self.open_file(sequence, mode)?;
        self.sync_dir(&self.path)?;
        Ok(file)
    }

    /// Renames a spare file to the journal file with this sequence number. Returns `false` if there is no spare file.
    fn reuse_spare(&mut self, sequence: u64) -> Result<bool, JournalError> {
        while let Some(spare) = self.spares.pop() {
            let from = self.spare_path(spare);
            match self.disk.rename(&from, &self.path.join(name_of(sequence, LIVE_SUFFIX))) {
                // Deleted concurrently by `remove_spares`.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(JournalError::io("rename", &from)(error)),
                Ok(()) => return Ok(true),
            }
        }
        Ok(false)
    }

    fn spare_path(&self, spare: Spare) -> PathBuf {
        self.path.join(name_of(spare.sequence, SPARE_SUFFIX))
    }

    fn add_spare(&mut self, spare: Spare) {
        let is_reusable = (self.file_bytes / 2..=self.file_bytes).contains(&spare.bytes);
        if is_reusable {
            self.spares.push(spare);
        } else {
            self.unusable.push(spare);
        }
    }

    fn unused(&self) -> impl Iterator<Item = &Spare> {
        self.spares.iter().chain(&self.unusable).chain(&self.excess)
    }

    /// Removes unused files until they take at most `bytes_max`. Returns whether they took more before the call.
    pub(super) fn shrink_unused_to(&mut self, bytes_max: u64) -> bool {
        let mut bytes: u64 = self.unused().map(|spare| spare.bytes).sum();
        let is_over_limit = bytes > bytes_max;
        while bytes > bytes_max {
            let least_useful = self.excess.pop().or_else(|| self.unusable.pop()).or_else(|| self.spares.pop());
            let Some(spare) = least_useful else { break };
            bytes -= spare.bytes;
            if let Err(error) = remove_spare(&*self.disk, &self.spare_path(spare)) {
                tracing::warn!(%error, "a spare journal file could not be removed");
            }
        }
        is_over_limit
    }

    /// Turns a file whose entries are no longer needed into a spare. The rename is not synced, because it is harmless
    /// if a power loss undoes it.
    pub(super) fn retire(&mut self, file: &JournalFile) -> Result<(), JournalError> {
        let spare = Spare { sequence: file.sequence, bytes: file.len()? };
        self.disk.rename(&file.path, &self.spare_path(spare)).map_err(JournalError::io("rename", &file.path))?;
        self.add_spare(spare);
        Ok(())
    }

    /// Returns the files to delete: all unusable files, and all but `kept` of the spare files. Under load few spares
    /// are deleted, because most are reused before this call. The caller must have removed the files that the previous
    /// call returned.
    pub(super) fn take_excess(&mut self, kept: usize) -> ExcessSpares {
        self.excess = std::mem::take(&mut self.unusable);
        let kept_count = self.spares.len().min(kept);
        self.excess.extend(self.spares.drain(kept_count..));
        let paths = self.excess.iter().map(|spare| self.spare_path(*spare)).collect();
        ExcessSpares { disk: Arc::clone(&self.disk), paths }
    }

    /// The size at which a file is full.
    pub(super) fn file_bytes(&self) -> u64 {
        self.file_bytes
    }

    /// The number of zero bytes to preallocate after a file's next frame. Syncing a file that has grown also writes the
    /// new length, which takes as long as writing a small frame. To avoid that cost on most syncs, files grow in steps,
    /// each no larger than the data already in the file.
    pub(super) fn bytes_to_preallocate(&self, file: &JournalFile, frame_bytes: u64) -> usize {
        let end = file.used.saturating_add(frame_bytes);
        let step = file.used.min(PREALLOCATE_BYTES_MAX).min(self.file_bytes.saturating_sub(end));
        let is_worthwhile = end > file.allocated && frame_bytes <= step / PREALLOCATE_FRAMES_MIN;
        if !is_worthwhile {
            return 0;
        }
        let step = usize::try_from(step).expect("a step is at most `PREALLOCATE_BYTES_MAX`");
        step / BLOCK_BYTES * BLOCK_BYTES
    }

    /// Whether a frame fits into a file that has `used` bytes. An empty file accepts a frame of any size.
    pub(super) fn frame_fits(&self, used: u64, frame_bytes: u64) -> bool {
        used == 0 || used.saturating_add(frame_bytes) <= self.file_bytes
    }
}
