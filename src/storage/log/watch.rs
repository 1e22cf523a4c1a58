//! Lets one reader wait for many logs, at a cost that depends only on the number of logs that change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use tokio::sync::watch;

use super::lock;
use super::partition::{Bounds, PartitionLog};

/// Collects the tokens of the logs that have changed. Clones share the tokens.
#[derive(Clone, Debug, Default)]
pub(crate) struct Watcher(watch::Sender<BTreeSet<usize>>);

impl Watcher {
    /// Removes and returns the collected tokens.
    pub(crate) fn take(&self) -> BTreeSet<usize> {
        let mut taken = BTreeSet::new();
        self.0.send_if_modified(|tokens| {
            taken = std::mem::take(tokens);
            // Nobody waits for the set to become empty.
            false
        });
        taken
    }

    /// The number of collected tokens.
    pub(crate) fn len(&self) -> usize {
        self.0.borrow().len()
    }

    /// Returns a receiver that is notified when a token is added.
    pub(crate) fn subscribe(&self) -> watch::Receiver<BTreeSet<usize>> {
        self.0.subscribe()
    }

    fn report(&self, token: usize) {
        self.0.send_if_modified(|tokens| tokens.insert(token));
    }
}

/// The watches on one log, by id.
#[derive(Default)]
pub(super) struct Watches(Mutex<BTreeMap<u64, (Watcher, usize)>>);

impl Watches {
    /// Reports a change and ends all watches. The change must already be visible to readers.
    pub(super) fn report_change(&self) {
        let watches = std::mem::take(&mut *lock(&self.0));
        for (watcher, token) in watches.into_values() {
            watcher.report(token);
        }
    }
}

/// A watch for the next change of a log. Dropping it ends the watch, but its token may already have been reported.
pub(crate) struct Watch {
    log: Arc<PartitionLog>,
    id: u64,
}

impl Watch {
    pub(crate) fn log(&self) -> &Arc<PartitionLog> {
        &self.log
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        lock(&self.log.watches.0).remove(&self.id);
    }
}

impl PartitionLog {
    /// Reports `token` to `watcher` once, when the bounds differ from `seen` or the topic is deleted. That may be now.
    pub(crate) fn watch(self: &Arc<Self>, seen: Bounds, watcher: &Watcher, token: usize) -> Watch {
        let id = self.location().shared.new_id();
        lock(&self.watches.0).insert(id, (watcher.clone(), token));
        // Compare only after registering. A change is then either seen here or reported by the writer.
        if self.bounds() != seen || self.is_deleted() {
            watcher.report(token);
        }
        Watch { log: Arc::clone(self), id }
    }
}
