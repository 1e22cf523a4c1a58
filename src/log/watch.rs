//! Lets one reader wait for many logs, at a cost that depends only on the number of logs that change.

use std::sync::Arc;

use super::bounds::Bounds;
use super::partition::PartitionLog;
use super::watcher::Watcher;

/// A watch for the next change of a log. Dropping it ends the watch, but its token may already have been reported.
pub struct Watch {
    log: Arc<PartitionLog>,
    id: u64,
}

impl Watch {
    pub fn log(&self) -> &Arc<PartitionLog> {
        &self.log
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.log.watches.remove(self.id);
    }
}

impl PartitionLog {
    /// Reports `token` to `watcher` once, when the bounds differ from `seen` or the topic is deleted. That may be now.
    pub fn watch(self: &Arc<Self>, seen: Bounds, watcher: &Watcher, token: usize) -> Watch {
        let id = self.location().shared.new_id();
        self.watches.insert(id, watcher.clone(), token);
        // Compare only after registering. A change is then either seen here or reported by the writer.
        if self.bounds() != seen || self.is_deleted() {
            watcher.report(token);
        }
        Watch { log: Arc::clone(self), id }
    }
}
