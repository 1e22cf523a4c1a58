//! File permissions on Windows, where new files inherit the access control list of their directory. A user's profile,
//! which includes the temporary directory, is private by default.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{DirBuilder, File, OpenOptions};
use std::io;
use std::path::Path;

pub fn private_dir() -> DirBuilder {
    DirBuilder::new()
}

pub fn private_temp_dir<'a>() -> tempfile::Builder<'a, 'a> {
    tempfile::Builder::new()
}

pub fn private_file() -> OpenOptions {
    File::options()
}

pub fn restrict(_path: &Path) {}

pub fn restrict_stdout() {}

pub fn check_writable(dir: &Path) -> io::Result<()> {
    super::fs::check_can_add_entries(dir)
}

/// The files that an administrator creates are as accessible as any others in their directory.
pub fn owner_other_than_root(_path: &Path) -> Option<u32> {
    None
}

#[allow(clippy::unnecessary_wraps, reason = "it can fail on Unix")]
pub fn transfer_from_root(_dir: &Path, _names: &BTreeSet<OsString>, _model: &Path) -> io::Result<()> {
    Ok(())
}
