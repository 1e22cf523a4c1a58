//! File owners and permissions.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fs::{self, DirBuilder, File, Metadata, OpenOptions, Permissions};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::Path;

use rustix::fs::{Access, Dir, Mode, OFlags, openat};
use rustix::io::Errno;
use rustix::process::geteuid;

const DIR_MODE: u32 = 0o700;
const FILE_MODE: u32 = 0o600;
const GROUP_AND_OTHERS: u32 = 0o077;
/// The deepest level of directories whose owner is changed.
const DEPTH_MAX: usize = 8;

/// Creates directories that only their owner can access.
pub fn private_dir() -> DirBuilder {
    let mut builder = DirBuilder::new();
    builder.mode(DIR_MODE);
    builder
}

/// Creates temporary directories that only their owner can access.
pub fn private_temp_dir<'a>() -> tempfile::Builder<'a, 'a> {
    let mut builder = tempfile::Builder::new();
    builder.permissions(Permissions::from_mode(DIR_MODE));
    builder
}

/// Creates files that only their owner can access.
pub fn private_file() -> OpenOptions {
    let mut options = File::options();
    options.mode(FILE_MODE);
    options
}

/// Removes group and other permissions from a path that other code has created. Best effort: the path may belong to
/// another user, as the root of a mounted volume does, or be on a file system without permission bits.
pub fn restrict(path: &Path) {
    if let Ok(metadata) = fs::metadata(path)
        && is_own(&metadata)
    {
        let _ = fs::set_permissions(path, Permissions::from_mode(metadata.mode() & !GROUP_AND_OTHERS));
    }
}

/// Removes group and other permissions from stdout if it is a regular file. Call this before writing records or
/// credentials to it. A failure is only a warning, because the file may belong to another user, as under `sudo -u`.
pub fn restrict_stdout() {
    let Ok(file) = super::fs::stdout_file() else { return };
    if let Ok(metadata) = file.metadata()
        && metadata.is_file()
        && metadata.mode() & GROUP_AND_OTHERS != 0
        && let Err(error) = file.set_permissions(Permissions::from_mode(metadata.mode() & !GROUP_AND_OTHERS))
    {
        tracing::warn!(%error, "cannot make the output file private; run `chmod go= FILE` as its owner");
    }
}

pub(super) fn is_own(metadata: &Metadata) -> bool {
    metadata.uid() == geteuid().as_raw()
}

/// Checks that entries can be created and removed in `dir`.
pub fn check_writable(dir: &Path) -> io::Result<()> {
    Ok(rustix::fs::access(dir, Access::WRITE_OK | Access::EXEC_OK)?)
}

/// Returns the id of the owner of `path`, if this process runs as root and the owner is another user. That user could
/// not read the private files that this process creates.
pub fn owner_other_than_root(path: &Path) -> Option<u32> {
    let owner = path.metadata().ok()?.uid();
    if owner != 0 && geteuid().is_root() { Some(owner) } else { None }
}

/// Changes the owner and group of root's files to those of `model`. Covers the entries `names` of `dir`, recursively.
/// Continues after an error, and returns the first error.
///
/// The new owner can modify the directory meanwhile, and could redirect this function to a file elsewhere. To prevent
/// that, each entry is opened relative to its parent, and links are rejected.
pub fn transfer_from_root(dir: &Path, names: &BTreeSet<OsString>, model: &Path) -> io::Result<()> {
    let model = model.metadata()?;
    let dir = File::open(dir)?;
    let mut result = Ok(());
    for name in names {
        result = result.and(transfer_entry(&dir, name, &model, 0));
    }
    result
}

fn transfer_entry(parent: &File, name: &OsStr, model: &Metadata, depth: usize) -> io::Result<()> {
    let rejected = |reason| Err(io::Error::other(format!("{} {reason}", name.display())));
    // Opening a named pipe would block without `NONBLOCK`.
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = match openat(parent, name, flags, Mode::empty()) {
        Err(Errno::NOENT) => return Ok(()),
        Err(Errno::LOOP) => return rejected("is a symbolic link"),
        opened => File::from(opened?),
    };

    let metadata = file.metadata()?;
    if metadata.uid() == 0 {
        if !metadata.is_dir() && metadata.nlink() > 1 {
            return rejected("has several hard links");
        }
        fchown(&file, Some(model.uid()), Some(model.gid()))?;
    }
    if !metadata.is_dir() {
        return Ok(());
    }
    if depth == DEPTH_MAX {
        return rejected("is nested too deeply");
    }

    let mut result = Ok(());
    for entry in Dir::read_from(&file)? {
        let entry = entry?;
        let name = OsStr::from_bytes(entry.file_name().to_bytes());
        if name != "." && name != ".." && name != "lost+found" {
            result = result.and(transfer_entry(&file, name, model, depth + 1));
        }
    }
    result
}
