//! Ties share sessions to their connection. When the connection closes, the sessions' acquired records are immediately
//! released to other members.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use streamkeeper_runtime::{Handle, Input};
use streamkeeper_state::share_partitions::{self, ConnectionId};
use tokio_util::sync::CancellationToken;

use super::close_notice::CloseNotice;

/// A connection's share session state, dropped when the connection closes. Empty until the connection first uses a
/// share session.
#[derive(Default)]
pub(super) struct ShareConnection(OnceLock<(ConnectionId, CloseNotice)>);

impl ShareConnection {
    /// The connection's id. After the first call, the runtime is notified when the connection closes.
    pub(super) fn id(&self, handle: &Handle, stop: &CancellationToken) -> ConnectionId {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let (id, _) = self.0.get_or_init(|| {
            let id = ConnectionId(NEXT.fetch_add(1, Ordering::Relaxed));
            let input = move || Input::SharePartitions(share_partitions::Input::Disconnected(id));
            (id, CloseNotice::new(handle, stop, input))
        });
        *id
    }
}
