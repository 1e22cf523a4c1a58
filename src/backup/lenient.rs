//! Reads what is left of a segment on a failing disk. Any other error, such as a missing permission, is not a loss.

use std::io;
use std::path::Path;
use std::sync::Arc;

use streamkeeper_base::types::TimestampMs;
use streamkeeper_platform::fs::is_unreadable;
use streamkeeper_storage::disk::{DiskFile, OpenMode};

use super::directory::BackupDir;

/// The unit in which a disk fails to read.
const SECTOR_BYTES: u64 = 4096;

impl BackupDir {
    /// Opens a file that may have unreadable sectors. Returns `None` if the whole file is missing or unreadable.
    pub(super) fn open_leniently(&self, name: &str) -> io::Result<Option<Arc<dyn DiskFile>>> {
        self.open_path_leniently(&self.path().join(name))
    }

    pub(super) fn open_path_leniently(&self, path: &Path) -> io::Result<Option<Arc<dyn DiskFile>>> {
        match self.disk.open(path, OpenMode::Read) {
            Ok(file) => Ok(Some(Arc::new(LenientFile(file)))),
            Err(error) if error.kind() == io::ErrorKind::NotFound || is_unreadable(&error) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// A file with zeros in place of the sectors that cannot be read.
pub(super) struct LenientFile(pub(super) Arc<dyn DiskFile>);

impl DiskFile for LenientFile {
    fn read_exact_at(&self, mut buffer: &mut [u8], mut position: u64) -> io::Result<()> {
        match self.0.read_exact_at(buffer, position) {
            Err(error) if is_unreadable(&error) => {}
            read => return read,
        }
        while !buffer.is_empty() {
            let rest_of_sector = usize::try_from(SECTOR_BYTES - position % SECTOR_BYTES).expect("a sector is small");
            let (sector, rest) = buffer.split_at_mut(rest_of_sector.min(buffer.len()));
            match self.0.read_exact_at(sector, position) {
                Err(error) if is_unreadable(&error) => sector.fill(0),
                read => read?,
            }
            position += sector.len() as u64;
            buffer = rest;
        }
        Ok(())
    }

    fn write_all_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        self.0.write_all_at(bytes, position)
    }

    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    fn modified(&self) -> io::Result<TimestampMs> {
        self.0.modified()
    }

    fn set_modified(&self, time: TimestampMs) -> io::Result<()> {
        self.0.set_modified(time)
    }
}
