//! Finds the broker that is running on a data directory, through the file that [`LocalAccess::publish`] writes.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use streamkeeper_node::backup::access::{FILE_NAME, LocalAccess};
use streamkeeper_storage::store::DataDir;

use super::BackupError;

const FILE_BYTES_MAX: u64 = 4096;

/// Reads the file of the broker that is running on `data_dir`.
pub fn read_local_access(data_dir: &Path) -> Result<LocalAccess, BackupError> {
    let path = data_dir.join(FILE_NAME);
    let dir = data_dir.display();
    if DataDir::is_abandoned(data_dir) {
        return Err(BackupError::Rejected(format!(
            "no broker is running on {dir}; start it, or back up the stopped broker by copying the directory"
        )));
    }

    match read_file(&path) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Err(BackupError::Rejected(format!(
            "cannot read {}: {error}; run the backup as the broker's user or as root",
            path.display()
        ))),
        Err(_) if !DataDir::exists(data_dir) => Err(BackupError::Rejected(format!(
            "there is no data directory in {dir}; pass the broker's directory as --data-dir, or its address as \
             --http"
        ))),
        Err(_) => Err(BackupError::Rejected(format!(
            "the broker on {dir} offers no backups: it is still loading, or has no HTTP listener (http.listen)"
        ))),
        Ok(access) => Ok(access),
    }
}

fn read_file(path: &Path) -> io::Result<LocalAccess> {
    let file = File::open(path)?;
    Ok(serde_json::from_reader(file.take(FILE_BYTES_MAX))?)
}
