//! The loss marker: a file that lets a startup find out whether acknowledged writes may have been lost.
//!
//! The file exists while a broker runs with relaxed durability. It holds the LSN of the last acknowledged change and
//! the [id of the cache](Disk::cache_id) that holds the unsynced writes. Updates of the LSN are not synced, but they
//! survive as long as the cache does. If the cache id is unchanged, the LSN is therefore exact and shows whether the
//! journal is complete.
//!
//! The marker also records a rollback until the startup has taken its precautions.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use streamkeeper_base::types::Lsn;

use super::{SideFile, StoreError};
use crate::disk::{Disk, DiskFile, OpenMode};

const LSN_BYTES: usize = 8;

/// What the marker shows about the end of the previous run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LastRun {
    /// There is no marker, because every acknowledged change was synced.
    Synced,
    /// The process died, and the operating system kept its writes.
    Killed,
    /// Acknowledged changes may be missing.
    MayHaveLostWrites,
    /// The data is older than what clients have seen, or a startup that may have found this was interrupted.
    RolledBack,
}

/// An open marker file.
pub struct LossMarker {
    disk: Arc<dyn Disk>,
    data_dir: PathBuf,
    file: Arc<dyn DiskFile>,
}

impl LossMarker {
    /// An LSN that no journal reaches. A marker with it means [`LastRun::RolledBack`], like an empty one.
    pub const ROLLBACK_LSN: Lsn = Lsn(u64::MAX);

    /// Reads the marker of a data directory whose journal was recovered up to `recovered`.
    pub fn last_run(disk: &dyn Disk, data_dir: &Path, recovered: Lsn) -> Result<LastRun, StoreError> {
        let path = SideFile::LOSS_MARKER.path(data_dir);
        let file = match disk.open(&path, OpenMode::Read) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(LastRun::Synced),
            opened => opened.map_err(StoreError::io("open", &path))?,
        };
        let cache_id = disk.cache_id(data_dir);
        // The extra byte distinguishes this cache id from a longer one.
        let bytes_max = LSN_BYTES + cache_id.as_ref().map_or(0, String::len) + 1;
        let contents = read_start(&*file, bytes_max).map_err(StoreError::io("read", &path))?;
        let Some((lsn, stored_cache_id)) = contents.split_first_chunk() else { return Ok(LastRun::RolledBack) };
        let acknowledged = Lsn(u64::from_be_bytes(*lsn));
        let is_same_cache = cache_id.is_some_and(|id| id.as_bytes() == stored_cache_id);
        if acknowledged == Self::ROLLBACK_LSN {
            Ok(LastRun::RolledBack)
        } else if is_same_cache && acknowledged <= recovered {
            Ok(LastRun::Killed)
        } else {
            Ok(LastRun::MayHaveLostWrites)
        }
    }

    /// Creates or overwrites the marker, durably.
    pub fn create(disk: &Arc<dyn Disk>, data_dir: &Path, acknowledged: Lsn) -> Result<Self, StoreError> {
        let path = SideFile::LOSS_MARKER.path(data_dir);
        let cache_id = disk.cache_id(data_dir).unwrap_or_default();
        let contents = [&acknowledged.0.to_be_bytes(), cache_id.as_bytes()].concat();
        let file = write_durably(&**disk, data_dir, &contents).map_err(StoreError::io("write", &path))?;
        Ok(Self { disk: Arc::clone(disk), data_dir: data_dir.to_owned(), file })
    }

    /// Call before the changes up to `lsn` are acknowledged.
    pub fn advance(&self, lsn: Lsn) -> Result<(), StoreError> {
        let written = self.file.write_all_at(&lsn.0.to_be_bytes(), 0);
        written.map_err(|error| StoreError::io("write", &SideFile::LOSS_MARKER.path(&self.data_dir))(error))
    }

    /// Removes the marker, durably. Every acknowledged change must be synced.
    pub fn remove(self) -> Result<(), StoreError> {
        let Self { disk, data_dir, file } = self;
        drop(file);
        let path = SideFile::LOSS_MARKER.path(&data_dir);
        disk.remove_file(&path).map_err(StoreError::io("remove", &path))?;
        disk.sync_dir(&data_dir).map_err(StoreError::io("sync", &data_dir))
    }
}

fn write_durably(disk: &dyn Disk, data_dir: &Path, contents: &[u8]) -> io::Result<Arc<dyn DiskFile>> {
    let path = SideFile::LOSS_MARKER.path(data_dir);
    let mode = if disk.exists(&path)? { OpenMode::ReadWrite } else { OpenMode::CreateNew };
    let file = disk.open(&path, mode)?;
    file.write_all_at(contents, 0)?;
    file.set_len(contents.len() as u64)?;
    file.sync_data()?;
    disk.sync_dir(data_dir)?;
    Ok(file)
}

fn read_start(file: &dyn DiskFile, bytes_max: usize) -> io::Result<Vec<u8>> {
    let file_bytes = usize::try_from(file.len()?).unwrap_or(usize::MAX);
    let mut contents = vec![0; file_bytes.min(bytes_max)];
    file.read_exact_at(&mut contents, 0)?;
    Ok(contents)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::RealDisk;
    use crate::disk::sim::SimDisk;

    #[test]
    fn only_a_complete_journal_in_the_same_cache_proves_that_nothing_was_lost() {
        let disk = SimDisk::new();
        let dir = Path::new("/");
        let last_run = |disk: &SimDisk, recovered| LossMarker::last_run(disk, dir, Lsn(recovered)).unwrap();
        assert_eq!(last_run(&disk, 0), LastRun::Synced);

        let marker = LossMarker::create(&(Arc::new(disk.clone()) as Arc<dyn Disk>), dir, Lsn(3)).unwrap();
        marker.advance(Lsn(7)).unwrap();
        assert_eq!(last_run(&disk.process_kill(), 7), LastRun::Killed);
        assert_eq!(last_run(&disk.process_kill(), 8), LastRun::Killed, "the last entry was not acknowledged");
        assert_eq!(last_run(&disk.process_kill(), 6), LastRun::MayHaveLostWrites);
        for percent in [0, 100] {
            assert_eq!(last_run(&disk.power_loss(1, percent), 7), LastRun::MayHaveLostWrites);
        }

        marker.remove().unwrap();
        assert_eq!(last_run(&disk.power_loss(1, 0), 7), LastRun::Synced);
    }

    #[test]
    fn an_empty_marker_means_a_rollback_even_after_an_interrupted_startup() {
        let disk = SimDisk::new();
        let dir = Path::new("/");
        write_durably(&disk, dir, &[]).unwrap();
        assert_eq!(LossMarker::last_run(&disk, dir, Lsn(3)).unwrap(), LastRun::RolledBack);

        LossMarker::create(&(Arc::new(disk.clone()) as Arc<dyn Disk>), dir, LossMarker::ROLLBACK_LSN).unwrap();
        assert_eq!(LossMarker::last_run(&disk.power_loss(1, 0), dir, Lsn(3)).unwrap(), LastRun::RolledBack);
    }

    #[test]
    fn a_failed_read_is_an_error() {
        let disk = SimDisk::new();
        let dir = Path::new("/");
        LossMarker::create(&(Arc::new(disk.clone()) as Arc<dyn Disk>), dir, Lsn(3)).unwrap();
        disk.set_readable(&SideFile::LOSS_MARKER.path(dir), false).unwrap();
        let last_run = LossMarker::last_run(&disk, dir, Lsn(3));
        assert!(matches!(last_run, Err(StoreError::Io { action: "read", .. })), "{last_run:?}");
    }

    #[test]
    fn the_host_identifies_its_cache() {
        let dir = tempfile::tempdir().unwrap();
        let disk: Arc<dyn Disk> = Arc::new(RealDisk::without_sync());
        LossMarker::create(&disk, dir.path(), Lsn(3)).unwrap();
        assert_eq!(LossMarker::last_run(&*disk, dir.path(), Lsn(3)).unwrap(), LastRun::Killed);
    }
}
