//! Carries the changes of logs to the readers that watch them.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use tokio::sync::watch;

/// Collects the tokens of the logs that have changed. Clones share the tokens.
#[derive(Clone, Debug, Default)]
pub struct Watcher(watch::Sender<BTreeSet<usize>>);

impl Watcher {
    /// Removes and returns the collected tokens.
    pub fn take(&self) -> BTreeSet<usize> {
        let mut taken = BTreeSet::new();
        self.0.send_if_modified(|tokens| {
            taken = std::mem::take(tokens);
            // Nobody waits for the set to become empty.
            false
        });
        taken
    }

    /// The number of collected tokens.
    pub fn len(&self) -> usize {
        self.0.borrow().len()
    }

    /// Returns a receiver that is notified when a token is added.
    pub fn subscribe(&self) -> watch::Receiver<BTreeSet<usize>> {
        self.0.subscribe()
    }

    pub(super) fn report(&self, token: usize) {
        self.0.send_if_modified(|tokens| tokens.insert(token));
    }
}

/// The watches on one log, by id.
#[derive(Default)]
pub(super) struct Watches(Mutex<BTreeMap<u64, (Watcher, usize)>>);

impl Watches {
    pub(super) fn insert(&self, id: u64, watcher: Watcher, token: usize) {
        self.0.lock().insert(id, (watcher, token));
    }

    pub(super) fn remove(&self, id: u64) {
        self.0.lock().remove(&id);
    }

    /// Reports a change and ends all watches. The change must already be visible to readers.
    pub(super) fn report_change(&self) {
        let watches = std::mem::take(&mut *self.0.lock());
        for (watcher, token) in watches.into_values() {
            watcher.report(token);
        }
    }
}
