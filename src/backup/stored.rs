//! Opens the backup at a path that the user has given.

use std::fs::{self, File};
use std::io::{self, IsTerminal, Read};
use std::path::Path;

use super::BackupError;
use super::archive::{BLOCK_BYTES, is_archive};
use super::directory::BackupDir;

/// A backup directory or an archive.
pub enum StoredBackup {
    Directory(BackupDir),
    Archive { input: Box<dyn Read>, name: String },
}

impl StoredBackup {
    /// Opens `path`, where `-` is stdin. Returns `None` for anything other than a backup, such as a dump or a data
    /// directory.
    pub fn open(path: &Path) -> Result<Option<Self>, BackupError> {
        if path == Path::new("-") {
            if io::stdin().is_terminal() {
                return Err(BackupError::Rejected(
                    "stdin is a terminal; pipe the archive in, or specify its path".to_owned(),
                ));
            }
            return Ok(Some(Self::Archive { input: Box::new(io::stdin()), name: "the archive on stdin".to_owned() }));
        }

        if BackupDir::exists(path) {
            return BackupDir::open(path).map(|dir| Some(Self::Directory(dir)));
        }
        let Ok(metadata) = fs::metadata(path) else { return Ok(None) };
        if metadata.is_dir() {
            return Ok(None);
        }

        let mut file = File::open(path).map_err(BackupError::io("open", path))?;
        let mut start = Vec::new();
        file.by_ref().take(BLOCK_BYTES as u64).read_to_end(&mut start).map_err(BackupError::io("read", path))?;
        // A dump is read twice, so it must be a regular file. Any other input, such as a pipe, counts as an archive.
        let may_be_dump = metadata.is_file();
        let is_zeroed_archive = start.iter().all(|byte| *byte == 0) && path.extension() == Some("tar".as_ref());
        if may_be_dump && !is_archive(&start) && !is_zeroed_archive {
            return Ok(None);
        }
        let input = Box::new(io::Cursor::new(start).chain(file));
        Ok(Some(Self::Archive { input, name: path.display().to_string() }))
    }
}
