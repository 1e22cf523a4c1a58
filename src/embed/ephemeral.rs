//! Temporary data directories. Each is deleted when its server stops. If the process is killed, the next server that
//! creates a temporary directory deletes the abandoned one.

use std::fs;
use std::path::Path;

use streamkeeper_coordinator::StartError;
use streamkeeper_node::OpenError;
use streamkeeper_platform::fs::DirClaim;
use streamkeeper_storage::disk::private;
use streamkeeper_storage::store::DataDir;
use tempfile::TempDir;

const PREFIX: &str = "streamkeeper-ephemeral-";

/// A temporary data directory, removed when dropped.
#[derive(Debug)]
pub(super) struct EphemeralDir {
    /// Marks the directory as in use even while the server restarts after a simulated crash. Declared before `dir` so
    /// that it is dropped first: Windows cannot remove a directory that is still claimed.
    _claim: DirClaim,
    dir: TempDir,
}

impl EphemeralDir {
    /// Creates a directory, after deleting any that killed servers left behind.
    pub(super) fn create() -> Result<Self, StartError> {
        let parent = std::env::temp_dir();
        sweep(&parent);
        Self::create_in(&parent)
    }

    /// Creates a sibling directory that holds a copy of `data`. If `data` is `None`, the sibling has this directory's
    /// cluster id but no data.
    pub(super) fn create_sibling(&self, data: Option<&Path>) -> Result<Self, StartError> {
        let sibling = Self::create_in(self.path().parent().unwrap_or(Path::new("/")))?;
        let source = data.unwrap_or(self.path());
        let with_data = data.is_some();
        DataDir::copy(source, sibling.path(), with_data).map_err(OpenError::from)?;
        Ok(sibling)
    }

    fn create_in(parent: &Path) -> Result<Self, StartError> {
        let to_error = |source| StartError::TemporaryDirectory { parent: parent.to_owned(), source };
        let dir = private::temp_dir(parent, PREFIX).map_err(to_error)?;
        let claim = DirClaim::new(dir.path()).map_err(to_error)?;
        Ok(Self { _claim: claim, dir })
    }

    pub(super) fn path(&self) -> &Path {
        self.dir.path()
    }
}

/// Deletes abandoned directories. Errors are ignored, because an inaccessible directory belongs to another user.
fn sweep(parent: &Path) {
    let Ok(entries) = fs::read_dir(parent) else { return };
    for entry in entries.flatten() {
        if !entry.file_name().to_string_lossy().starts_with(PREFIX) {
            continue;
        }
        let Some(_claim) = DirClaim::take_over(&entry.path()) else { continue };
        if DataDir::is_abandoned(&entry.path()) {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

#[cfg(test)]
mod tests {
    use streamkeeper_base::types::ClusterId;

    use super::*;

    #[test]
    fn sweep_keeps_a_locked_directory_and_deletes_an_abandoned_one() {
        // A private parent, because other tests sweep the system's temporary directory concurrently.
        let parent = tempfile::tempdir().unwrap();
        let ours = EphemeralDir::create_in(parent.path()).unwrap();
        drop(DataDir::open(ours.path(), || ClusterId::from("one")).unwrap());
        sweep(parent.path());
        assert!(ours.path().join("FORMAT").exists());

        // Simulate a killed server: the directory exists but is not locked.
        let left_behind = {
            let ours = ours;
            ours.dir.keep()
        };
        sweep(parent.path());
        assert!(!left_behind.exists(), "an abandoned directory is deleted");
    }

    #[cfg(unix)]
    #[test]
    fn sweep_does_not_open_named_pipes() {
        let parent = tempfile::tempdir().unwrap();
        let prefixed = |name: &str| format!("{PREFIX}{name}");
        for name in ["a", "b"] {
            fs::create_dir(parent.path().join(prefixed(name))).unwrap();
        }
        fs::write(parent.path().join(prefixed("b/LOCK")), "").unwrap();
        let pipes = ["clr-debug-pipe-1-2-in".to_owned(), prefixed("pipe"), prefixed("a/LOCK"), prefixed("b/FORMAT")];
        let status = std::process::Command::new("mkfifo").args(&pipes).current_dir(parent.path()).status();
        assert!(status.unwrap().success());
        std::os::unix::fs::symlink(&pipes[0], parent.path().join(prefixed("link"))).unwrap();

        sweep(parent.path());
        assert_eq!(fs::read_dir(parent.path()).unwrap().count(), 5);
    }
}
