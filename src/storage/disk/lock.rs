//! A file lock that is released as soon as its owner drops it.

use std::fs::File;

/// Holds the lock on a file until dropped.
///
/// Closing the file is not enough to release the lock. If another thread spawns a process, the child shares the open
/// file between `fork` and `exec`. Without an explicit unlock, the lock would stay held until the `exec`.
#[derive(Debug)]
pub struct FileLock(File);

impl FileLock {
    /// Takes ownership of a file that the caller has locked.
    pub fn new(locked: File) -> Self {
        Self(locked)
    }

    /// Locks `file`, or returns `None` if it is locked already or cannot be locked.
    pub(crate) fn try_acquire(file: File) -> Option<Self> {
        file.try_lock().ok().map(|()| Self(file))
    }
}

impl Drop for FileLock {
    fn drop(&mut self) {
        // If this fails, closing the file still releases the lock.
        let _ = self.0.unlock();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drop_releases_the_lock_while_a_duplicate_descriptor_is_open() {
        let path = tempfile::NamedTempFile::new().unwrap();
        let file = File::open(&path).unwrap();
        let _inherited = file.try_clone().unwrap();
        let lock = FileLock::try_acquire(file).unwrap();
        assert!(FileLock::try_acquire(File::open(&path).unwrap()).is_none());

        drop(lock);
        assert!(FileLock::try_acquire(File::open(&path).unwrap()).is_some());
    }
}
