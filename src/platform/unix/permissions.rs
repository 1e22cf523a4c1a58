//! File owners and permissions.

use std::fs::{self, DirBuilder, File, Metadata, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

use rustix::fs::Access;
use rustix::process::geteuid;

const DIR_MODE: u32 = 0o700;
const FILE_MODE: u32 = 0o600;
const GROUP_AND_OTHERS: u32 = 0o077;

/// Creates directories that only their owner can access.
pub(crate) fn private_dir() -> DirBuilder {
    let mut builder = DirBuilder::new();
    builder.mode(DIR_MODE);
    builder
}

/// Creates temporary directories that only their owner can access.
pub(crate) fn private_temp_dir<'a>() -> tempfile::Builder<'a, 'a> {
    let mut builder = tempfile::Builder::new();
    builder.permissions(Permissions::from_mode(DIR_MODE));
    builder
}

/// Creates files that only their owner can access.
pub(crate) fn private_file() -> OpenOptions {
    let mut options = File::options();
    options.mode(FILE_MODE);
    options
}

/// Removes group and other permissions from a path that other code has created. Best effort: the path may belong to
/// another user, as the root of a mounted volume does, or be on a file system without permission bits.
pub(crate) fn restrict(path: &Path) {
    if let Ok(metadata) = fs::metadata(path)
        && is_own(&metadata)
    {
        let _ = fs::set_permissions(path, Permissions::from_mode(metadata.mode() & !GROUP_AND_OTHERS));
    }
}

pub(super) fn is_own(metadata: &Metadata) -> bool {
    metadata.uid() == geteuid().as_raw()
}

/// Checks that entries can be created and removed in `dir`.
pub(crate) fn check_writable(dir: &Path) -> io::Result<()> {
    Ok(rustix::fs::access(dir, Access::WRITE_OK | Access::EXEC_OK)?)
}

/// If this process runs as root and `path` belongs to another user, the id of that user. That user could not read the
/// private files that this process creates.
pub(crate) fn owner_other_than_root(path: &Path) -> Option<u32> {
    path.metadata().ok().map(|metadata| metadata.uid()).filter(|uid| *uid != 0 && geteuid().is_root())
}
