//! One process of an application as the broker sees it: its connections, members and transactions.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use streamkeeper_base::types::TransactionalId;
use streamkeeper_node::{Expiry, Handle};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::faults::membership::Membership;

/// How long the connections of a process may outlive it. Its last requests are processed meanwhile.
const DISCONNECT_WAIT: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Process {
    /// No further request is processed.
    pub(super) is_frozen: AtomicBool,
    /// No further Produce request is processed.
    pub(super) are_sends_withheld: AtomicBool,
    /// Cancelled once a commit has been processed while sends are withheld.
    pub(super) committed: CancellationToken,
    /// No further response is sent.
    pub(super) cut_off: CancellationToken,
    pub(super) released: CancellationToken,
    pub(super) connections: TaskTracker,
    pub(super) members: Mutex<BTreeSet<Membership>>,
    pub(super) transactional_ids: Mutex<BTreeSet<TransactionalId>>,
}

impl Process {
    pub(super) fn cut_off(&self) {
        self.is_frozen.store(true, Ordering::SeqCst);
        self.cut_off.cancel();
    }

    /// Waits until all connections have closed. Returns false if some stay open.
    pub(super) async fn disconnected(&self) -> bool {
        self.connections.close();
        tokio::time::timeout(DISCONNECT_WAIT, self.connections.wait()).await.is_ok()
    }

    /// Expires the members and the open transactions, so that no successor waits for their timeouts.
    pub(super) async fn release(&self, handle: &Handle) {
        self.cut_off();
        self.released.cancel();
        let transactional_ids = std::mem::take(&mut *self.transactional_ids.lock());
        let members = std::mem::take(&mut *self.members.lock());
        // An expiry fails only if the broker has failed or is stopping.
        for id in transactional_ids {
            let _ = handle.expire_now(Expiry::Transaction(id)).await;
        }
        for Membership { group, member } in members {
            let _ = handle.expire_now(Expiry::Session(group, member)).await;
        }
    }
}
