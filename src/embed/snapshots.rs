//! Named copies of a server's data directory that tests can restore. They are deleted when the server is dropped.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use streamkeeper_coordinator::StartError;
use streamkeeper_http::ControlError;
use streamkeeper_node::OpenError;
use streamkeeper_platform::clock::ClockShift;
use streamkeeper_storage::store::{DataDir, KvStore};

use super::ephemeral::EphemeralDir;

/// The maximum number of snapshots per server.
const SNAPSHOTS_MAX: usize = 100;
const NAME_CHARS_MAX: usize = 100;

/// A point-in-time copy of a server's data.
pub(super) struct Snapshot {
    dir: EphemeralDir,
    /// How far the clock had been advanced.
    pub(super) shift: ClockShift,
}

impl Snapshot {
    /// Copies a data directory, whose runtime must be paused. Blocks.
    pub(super) fn take(data_dir: &Path, store: &mut dyn KvStore, shift: ClockShift) -> Result<Self, StartError> {
        let dir = EphemeralDir::create()?;
        DataDir::copy_open(data_dir, store, dir.path()).map_err(OpenError::from)?;
        Ok(Self { dir, shift })
    }

    pub(super) fn path(&self) -> &Path {
        self.dir.path()
    }
}

/// All snapshots of a server, by name.
#[derive(Default)]
pub(super) struct Snapshots(Mutex<BTreeMap<String, Arc<Snapshot>>>);

impl Snapshots {
    /// Checks that the name is valid and that the snapshot limit has not been reached.
    pub(super) fn check(&self, name: &str) -> Result<(), ControlError> {
        let is_valid = |char: char| char.is_ascii_alphanumeric() || ".-_".contains(char);
        if name.is_empty() || name.len() > NAME_CHARS_MAX || !name.chars().all(is_valid) {
            let message = format!(
                "a snapshot name must consist of 1 to {NAME_CHARS_MAX} letters, digits, dots, dashes and \
                 underscores"
            );
            return Err(ControlError::Invalid(message));
        }
        let snapshots = self.0.lock();
        if snapshots.len() >= SNAPSHOTS_MAX && !snapshots.contains_key(name) {
            return Err(ControlError::Invalid(format!(
                "the limit of {SNAPSHOTS_MAX} snapshots has been reached; delete some"
            )));
        }
        Ok(())
    }

    /// Stores a snapshot, replacing any snapshot with the same name.
    pub(super) fn insert(&self, name: &str, snapshot: Snapshot) {
        let older = self.0.lock().insert(name.to_owned(), Arc::new(snapshot));
        // Dropping a snapshot deletes its directory, so do that after the lock is released.
        drop(older);
    }

    pub(super) fn find(&self, name: &str) -> Result<Arc<Snapshot>, ControlError> {
        let snapshots = self.0.lock();
        snapshots.get(name).cloned().ok_or_else(|| not_found(name, &snapshots))
    }

    pub(super) fn remove(&self, name: &str) -> Result<(), ControlError> {
        let mut snapshots = self.0.lock();
        let removed = snapshots.remove(name).ok_or_else(|| not_found(name, &snapshots))?;
        // Dropping a snapshot deletes its directory, so release the lock first.
        drop(snapshots);
        drop(removed);
        Ok(())
    }
}

fn not_found(name: &str, snapshots: &BTreeMap<String, Arc<Snapshot>>) -> ControlError {
    let names: Vec<&str> = snapshots.keys().map(String::as_str).collect();
    let existing =
        if names.is_empty() { "there are none".to_owned() } else { format!("there are {}", names.join(", ")) };
    ControlError::NotFound(format!("there is no snapshot {name:?}; {existing}"))
}
