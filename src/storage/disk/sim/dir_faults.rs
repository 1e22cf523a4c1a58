//! Persistent faults on directories, which simulate a disk that suddenly fails, fills up or becomes read-only.

use std::io;
use std::path::{Path, PathBuf};

use streamkeeper_platform::fs::TOO_MANY_FILES;

/// The faulty directories, each with the error code that it returns.
#[derive(Clone, Default)]
pub(super) struct DirFaults(Vec<(PathBuf, i32)>);

impl DirFaults {
    pub(super) fn add(&mut self, dir: &Path, error: i32) {
        self.0.push((dir.to_owned(), error));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Fails if `path` cannot be opened. Only `TOO_MANY_FILES` affects opening.
    pub(super) fn check_open(&self, path: &Path) -> io::Result<()> {
        self.check(path, |error| error == TOO_MANY_FILES)
    }

    /// Fails if `path` cannot be modified.
    pub(super) fn check_change(&self, path: &Path) -> io::Result<()> {
        self.check(path, |error| error != TOO_MANY_FILES)
    }

    fn check(&self, path: &Path, applies: impl Fn(i32) -> bool) -> io::Result<()> {
        match self.0.iter().find(|(dir, error)| path.starts_with(dir) && applies(*error)) {
            Some((_, error)) => Err(io::Error::from_raw_os_error(*error)),
            None => Ok(()),
        }
    }
}
