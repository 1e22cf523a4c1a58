//! Ties share sessions to their connection. When the connection closes, the sessions' acquired records are immediately
//! released to other members.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio_util::sync::CancellationToken;

use crate::runtime::{Handle, Input};
use crate::state::share_partitions::{self, ConnectionId};

/// A connection's share session state, dropped when the connection closes. Empty until the connection first uses a
/// share session.
#[derive(Default)]
pub(super) struct ShareConnection(OnceLock<InUse>);

/// The state needed to notify the runtime when the connection closes.
struct InUse {
    id: ConnectionId,
    handle: Handle,
    /// Cancelled when the server stops.
    stop: CancellationToken,
}

impl ShareConnection {
    /// The connection's id. After the first call, the runtime is notified when the connection closes.
    pub(super) fn id(&self, handle: &Handle, stop: &CancellationToken) -> ConnectionId {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let in_use = self.0.get_or_init(|| InUse {
            id: ConnectionId(NEXT.fetch_add(1, Ordering::Relaxed)),
            handle: handle.clone(),
            stop: stop.clone(),
        });
        in_use.id
    }
}

impl Drop for ShareConnection {
    fn drop(&mut self) {
        let Some(InUse { id, handle, stop }) = self.0.take() else { return };
        // On server shutdown the runtime is not notified, because a shutdown must not count as a failed delivery of the
        // acquired records.
        if stop.is_cancelled() {
            return;
        }

        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        runtime.spawn(stop.run_until_cancelled_owned(async move {
            if let Ok(slot) = handle.reserve().await {
                slot.submit_detached(Input::SharePartitions(share_partitions::Input::Disconnected(id)));
            }
        }));
    }
}
