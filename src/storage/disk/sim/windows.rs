//! The rules that Windows adds, as they appear through `platform::fs` on a file system without POSIX deletion.

use std::io::{self, ErrorKind};
use std::path::Path;

use streamkeeper_platform::Os;

use super::State;
use super::namespace::NodeId;

const DEVICE_NAMES: [&str; 6] = ["AUX", "COM1", "CON", "LPT1", "NUL", "PRN"];

impl State {
    /// Whether an open file matches `is_wanted`, which gets the file and its directory. Always `false` on other
    /// systems, where open files block nothing.
    fn is_open(&self, is_wanted: impl Fn(NodeId, NodeId) -> bool) -> bool {
        self.os == Os::Windows
            && self.open_files.iter().any(|open| open.file.strong_count() > 0 && is_wanted(open.node, open.dir))
    }

    /// Whether a file in `dir` or below it is open, even a deleted one.
    pub(super) fn is_dir_in_use(&self, dir: &Path) -> bool {
        if self.os != Os::Windows {
            return false;
        }
        let Ok(entries) = self.namespace.entries(dir) else { return false };
        let dir_node = self.namespace.find(dir);
        if self.is_open(|_, parent| Some(parent) == dir_node) {
            return true;
        }
        let mut subdirs = entries.iter().filter(|(_, node)| !self.files.contains_key(node));
        subdirs.any(|(name, _)| self.is_dir_in_use(&dir.join(name)))
    }

    pub(super) fn check_rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let replaced = self.namespace.find(to);
        if self.is_open(|node, _| Some(node) == replaced) {
            return Err(ErrorKind::PermissionDenied.into());
        }
        if self.is_dir_in_use(from) { Err(ErrorKind::ResourceBusy.into()) } else { self.check_name(to) }
    }

    /// Rejects reserved characters and names.
    pub(super) fn check_name(&self, path: &Path) -> io::Result<()> {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let stem = name.split('.').next().unwrap_or_default();
        let is_reserved = name.contains(['<', '>', ':', '"', '\\', '|', '?', '*'])
            || name.ends_with(['.', ' '])
            || DEVICE_NAMES.iter().any(|device| device.eq_ignore_ascii_case(stem));
        if self.os == Os::Windows && is_reserved { Err(ErrorKind::InvalidFilename.into()) } else { Ok(()) }
    }
}
