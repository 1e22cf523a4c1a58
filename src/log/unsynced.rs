//! Checks batches that the journal refers to but that were never synced. With relaxed durability, a power loss can
//! leave any of them missing or torn.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use streamkeeper_base::types::TopicPartition;
use streamkeeper_storage::disk::{Disk, OpenMode};

use super::batch::{BatchSpan, HEADER_BYTES, crc_in_file_is_valid};
use super::checkpoint::parent_of;
use super::error::LogError;
use super::names::{FileKind, SegmentName, dir_name};
use super::writer::BatchLocation;

const REWRITE_CHUNK_BYTES: usize = 1024 * 1024;

/// The unsynced batches that recovery has found to be intact.
pub struct UnsyncedBatches {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    /// The range that the batches cover in each segment file.
    intact: Mutex<BTreeMap<PathBuf, Range<u64>>>,
}

impl UnsyncedBatches {
    /// `dir` is the root directory of the logs.
    pub fn new(disk: Arc<dyn Disk>, dir: PathBuf) -> Self {
        Self { disk, dir, intact: Mutex::default() }
    }

    /// Whether `location` holds a batch with this header and a valid checksum.
    pub(crate) fn check(
        &self,
        partition: TopicPartition,
        location: BatchLocation,
        header: &[u8; HEADER_BYTES],
    ) -> Result<bool, LogError> {
        let Ok(span) = BatchSpan::parse(header) else { return Ok(false) };
        let name = SegmentName { base_offset: location.segment, compacted: None };
        let path = name.path(&self.dir.join(dir_name(partition)), FileKind::Log);
        let position = u64::from(location.position);
        let is_intact = match self.has_batch(&path, position, header, span.bytes as usize) {
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::UnexpectedEof) => false,
            result => result.map_err(LogError::io("read", &path))?,
        };

        if is_intact {
            let mut intact = self.intact.lock();
            let range = intact.entry(path).or_insert(position..position);
            range.end = position + u64::from(span.bytes);
        }
        Ok(is_intact)
    }

    fn has_batch(&self, path: &Path, position: u64, header: &[u8; HEADER_BYTES], len: usize) -> io::Result<bool> {
        let file = self.disk.open(path, OpenMode::Read)?;
        let mut stored = [0; HEADER_BYTES];
        file.read_exact_at(&mut stored, position)?;
        if stored != *header {
            return Ok(false);
        }
        crc_in_file_is_valid(&*file, position, len)
    }

    /// Syncs the intact batches and their directories.
    ///
    /// The batches are rewritten first. If the previous process exited after a failed fsync, the operating system may
    /// consider their pages clean although they are not on disk.
    pub(crate) fn sync(&self) -> Result<(), LogError> {
        let intact = std::mem::take(&mut *self.intact.lock());
        let mut dirs = BTreeSet::new();
        let mut chunk = Vec::new();
        for (path, range) in &intact {
            self.rewrite_and_sync(path, range, &mut chunk).map_err(LogError::io("sync", path))?;
            dirs.extend([parent_of(path), &self.dir, parent_of(&self.dir)]);
        }
        dirs.into_iter().try_for_each(|dir| self.disk.sync_dir(dir).map_err(LogError::io("sync", dir)))
    }

    fn rewrite_and_sync(&self, path: &Path, range: &Range<u64>, chunk: &mut Vec<u8>) -> io::Result<()> {
        let file = self.disk.open(path, OpenMode::ReadWrite)?;
        for start in range.clone().step_by(REWRITE_CHUNK_BYTES) {
            let remaining = usize::try_from(range.end - start).unwrap_or(usize::MAX);
            chunk.resize(remaining.min(REWRITE_CHUNK_BYTES), 0);
            file.read_exact_at(chunk, start)?;
            file.write_all_at(chunk, start)?;
        }
        file.sync_data()
    }
}
