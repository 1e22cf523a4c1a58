//! Tracks the writer's open files, which are limited in number, and the files that the next checkpoint must sync.
//!
//! A file may have to be closed before it is synced, in which case the checkpoint reopens it. That is safe because a
//! sync covers writes made through any descriptor, and Linux reports a failed write-back to the next opener of the file
//! (since 4.17, as long as the inode stays cached). `PostgreSQL` relies on the same behaviour. To keep this case rare,
//! the writer gets a generous limit.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use streamkeeper_storage::disk::{Disk, DiskFile, OpenMode};

use super::error::LogError;
use super::partition::PartitionLog;
use super::segment::Segment;
use super::write_buffer::Unwritten;

/// The writer's files by id: the open ones, and closed ones that still have to be synced.
pub(super) struct WriterFiles {
    disk: Arc<dyn Disk>,
    open_max: usize,
    files: BTreeMap<u64, WriterFile>,
    /// Maps the `clock` value of each open file's last use to its id.
    open_by_use: BTreeMap<u64, u64>,
    clock: u64,
}

struct WriterFile {
    file: DirtyFile,
    is_dirty: bool,
    /// Whether the file belongs to an active segment and will be written to again.
    is_active: bool,
    last_used: u64,
}

/// A file that a checkpoint has to sync.
#[derive(Clone)]
pub(super) struct DirtyFile {
    log: Arc<PartitionLog>,
    path: PathBuf,
    /// `None` if the file had to be closed.
    handle: Option<Arc<dyn DiskFile>>,
    /// The segment whose batches the file holds, or `None` for an index.
    segment: Option<Arc<Segment>>,
    /// The buffered batches to write before the sync.
    unwritten: Option<Unwritten>,
}

impl DirtyFile {
    fn of_segment(log: &Arc<PartitionLog>, segment: &Arc<Segment>, handle: Option<Arc<dyn DiskFile>>) -> Self {
        let path = segment.log_path(log.dir());
        Self { log: Arc::clone(log), path, handle, segment: Some(Arc::clone(segment)), unwritten: None }
    }

    /// Whether it is harmless if the file no longer exists under its name.
    ///
    /// A deleted topic's directories are removed first. Compaction or trimming may replace a segment once a checkpoint covers
    /// it. Such a segment is still dirty if it was marked again while that checkpoint was syncing it.
    fn may_be_removed(&self) -> bool {
        // An index can always be rebuilt.
        let Some(segment) = &self.segment else { return true };
        self.log.is_deleted() || segment.info().next_offset <= self.log.checkpointed_end()
    }

    pub(super) fn sync(&self, disk: &dyn Disk) -> Result<(), LogError> {
        let file = match &self.handle {
            Some(file) => Arc::clone(file),
            None => match disk.open(&self.path, OpenMode::ReadWrite) {
                Err(error) if error.kind() == io::ErrorKind::NotFound && self.may_be_removed() => return Ok(()),
                opened => opened.map_err(LogError::io("open", &self.path))?,
            },
        };

        let synced = match &self.unwritten {
            Some(batches) => {
                batches.write_before_sync(&*file).map_err(LogError::io("write", &self.path))?;
                self.log.sync_with(|| batches.sync(&*file))
            }
            None => self.log.sync_with(|| file.sync_data()),
        };
        synced.map_err(LogError::io("sync", &self.path))
    }
}

impl WriterFiles {
    pub(super) fn new(disk: Arc<dyn Disk>, open_max: usize) -> Self {
        Self { disk, open_max: open_max.max(1), files: BTreeMap::new(), open_by_use: BTreeMap::new(), clock: 0 }
    }

    /// The disk that the writer and its checkpoints write to.
    pub(super) fn disk(&self) -> &Arc<dyn Disk> {
        &self.disk
    }

    pub(super) fn open_max(&self) -> usize {
        self.open_max
    }

    /// Opens files on `disk` from now on.
    pub(super) fn set_disk(&mut self, disk: Arc<dyn Disk>) {
        self.disk = disk;
    }

    /// Returns the file for appending, if it is open, and marks it dirty.
    pub(super) fn get(&mut self, id: u64) -> Option<Arc<dyn DiskFile>> {
        let entry = self.files.get_mut(&id)?;
        let file = entry.file.handle.clone()?;
        self.clock += 1;
        self.open_by_use.remove(&entry.last_used);
        self.open_by_use.insert(self.clock, id);
        entry.last_used = self.clock;
        entry.is_dirty = true;
        Some(file)
    }

    /// Opens a segment's file for appending and marks it dirty.
    pub(super) fn open(
        &mut self,
        log: &Arc<PartitionLog>,
        segment: &Arc<Segment>,
        mode: OpenMode,
    ) -> Result<Arc<dyn DiskFile>, LogError> {
        let path = segment.log_path(log.dir());
        let file = self.disk.open(&path, mode).map_err(LogError::io("open", &path))?;
        let dirty = DirtyFile::of_segment(log, segment, Some(Arc::clone(&file)));
        self.insert(segment.id, dirty);
        Ok(file)
    }

    /// Returns a segment's file for a sync that includes the batches buffered now, whether or not the file is dirty.
    pub(super) fn for_sync(&self, log: &Arc<PartitionLog>, segment: &Arc<Segment>) -> DirtyFile {
        let handle = self.files.get(&segment.id).and_then(|entry| entry.file.handle.clone());
        DirtyFile { unwritten: segment.buffer.unwritten(), ..DirtyFile::of_segment(log, segment, handle) }
    }

    /// Tracks a completely written index file until the next checkpoint.
    pub(super) fn add_index(&mut self, id: u64, log: &Arc<PartitionLog>, path: PathBuf, file: Arc<dyn DiskFile>) {
        let index = DirtyFile { log: Arc::clone(log), path, handle: Some(file), segment: None, unwritten: None };
        self.insert(id, index);
    }

    /// Records that the file will not be written to again.
    pub(super) fn finish(&mut self, id: u64) {
        match self.files.get_mut(&id) {
            Some(entry) if entry.is_dirty => entry.is_active = false,
            _ => self.forget(id),
        }
    }

    /// Stops tracking a file that does not need to be synced, such as one that is about to be removed.
    pub(super) fn forget(&mut self, id: u64) {
        if let Some(entry) = self.files.remove(&id) {
            self.open_by_use.remove(&entry.last_used);
        }
    }

    /// Returns all dirty files by id and marks them clean. If syncing them fails, the process must exit.
    pub(super) fn take_dirty(&mut self) -> BTreeMap<u64, DirtyFile> {
        let dirty_entries = self.files.iter().filter(|(_, entry)| entry.is_dirty);
        let dirty = dirty_entries.map(|(id, entry)| (*id, entry.file.clone())).collect();
        self.files.retain(|_, entry| entry.is_active && entry.file.handle.is_some());
        for entry in self.files.values_mut() {
            entry.is_dirty = false;
        }
        self.open_by_use.retain(|_, id| self.files.contains_key(id));
        dirty
    }

    fn insert(&mut self, id: u64, file: DirtyFile) {
        // Only a segment's file is written to again. An index is complete when it is added.
        let is_active = file.segment.is_some();
        self.forget(id);
        if self.open_by_use.len() >= self.open_max {
            self.close_oldest();
        }
        self.clock += 1;
        self.open_by_use.insert(self.clock, id);
        self.files.insert(id, WriterFile { file, is_dirty: true, is_active, last_used: self.clock });
    }

    fn close_oldest(&mut self) {
        let Some((_, id)) = self.open_by_use.pop_first() else { return };
        match self.files.get_mut(&id) {
            Some(entry) if entry.is_dirty => entry.file.handle = None,
            _ => self.forget(id),
        }
    }
}
