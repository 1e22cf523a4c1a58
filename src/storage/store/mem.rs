//! An in-memory KV store for tests, with fault injection.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use streamkeeper_base::stored::Key;
use streamkeeper_base::types::Lsn;

use super::{Change, KvStore, StoreError, Visit};

/// An in-memory store. Clones share their contents, as successive processes share a data directory.
#[derive(Clone, Debug, Default)]
pub struct MemStore(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    entries: BTreeMap<Bytes, Bytes>,
    lsn: Lsn,
    is_poisoned: bool,
    /// The number of checkpoints until the injected failure (1 is the next), and its outcome.
    #[cfg(any(test, feature = "test-support"))]
    failure: Option<(u64, Failure)>,
}

/// The outcome of an injected checkpoint failure. The caller of `checkpoint` cannot tell the two apart.
#[cfg(any(test, feature = "test-support"))]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// None of the changes were applied.
    NotApplied,
    /// All of the changes were applied.
    Applied,
}

impl MemStore {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

#[cfg(any(test, feature = "test-support"))]
impl MemStore {
    /// Makes the `nth` checkpoint from now (1 is the next) fail, and every call after it until [`MemStore::restart`].
    pub fn fail(&self, nth: u64, failure: Failure) {
        self.state().failure = Some((nth, failure));
    }

    /// Simulates a process restart: keeps the contents and clears any failure.
    pub fn restart(&self) -> Self {
        let mut state = self.state();
        state.is_poisoned = false;
        state.failure = None;
        Self(Arc::clone(&self.0))
    }

    /// Returns an independent copy of the contents.
    pub fn copy(&self) -> Self {
        let state = self.state();
        let copy = State { entries: state.entries.clone(), lsn: state.lsn, ..State::default() };
        Self(Arc::new(Mutex::new(copy)))
    }

    /// Counts one checkpoint. If it is the one that must fail, poisons the store and returns the failure.
    fn take_due_failure(&self) -> Option<Failure> {
        let mut state = self.state();
        let (nth, failure) = state.failure?;
        if nth > 1 {
            state.failure = Some((nth - 1, failure));
            return None;
        }
        state.failure = None;
        state.is_poisoned = true;
        Some(failure)
    }
}

impl State {
    fn apply(&mut self, lsn: Lsn, changes: &[Change]) {
        for change in changes {
            match change {
                Change::Put { key, value } => {
                    self.entries.insert(key.clone(), value.clone());
                }
                Change::Delete { key } => {
                    self.entries.remove(key);
                }
                Change::DeletePrefix { prefix } => {
                    let from = (Bound::Included(&prefix[..]), Bound::Unbounded);
                    let keys = self.entries.range::<[u8], _>(from).map(|(key, _)| key);
                    let keys: Vec<Bytes> = keys.take_while(|key| key.starts_with(prefix)).cloned().collect();
                    for key in keys {
                        self.entries.remove(&key);
                    }
                }
            }
        }
        self.entries.remove(&Key::Checkpoint.encode());
        self.lsn = lsn;
    }
}

fn poisoned() -> StoreError {
    StoreError::Poisoned { cause: "an injected failure".to_owned() }
}

impl KvStore for MemStore {
    fn checkpoint_lsn(&mut self) -> Result<Lsn, StoreError> {
        let state = self.state();
        if state.is_poisoned { Err(poisoned()) } else { Ok(state.lsn) }
    }

    fn load(&mut self, visit: Visit<'_>) -> Result<Lsn, StoreError> {
        let state = self.state();
        if state.is_poisoned {
            return Err(poisoned());
        }
        state.entries.iter().try_for_each(|(key, value)| visit(key, value))?;
        Ok(state.lsn)
    }

    fn checkpoint(&mut self, lsn: Lsn, changes: &[Change]) -> Result<(), StoreError> {
        if self.state().is_poisoned {
            return Err(poisoned());
        }
        #[cfg(any(test, feature = "test-support"))]
        if let Some(failure) = self.take_due_failure() {
            if failure == Failure::Applied {
                self.state().apply(lsn, changes);
            }
            return Err(poisoned());
        }
        self.state().apply(lsn, changes);
        Ok(())
    }

    fn disk_bytes(&self) -> u64 {
        0
    }
}
