//! Ties share sessions to their connection. When the connection closes, the sessions' acquired records are immediately
//! released to other members.

use std::sync::OnceLock;

use streamkeeper_cluster::share_partitions;
use streamkeeper_node::{CloseNotice, ClusterInput, Handle, Input};
use streamkeeper_state::ConnectionId;
use tokio_util::sync::CancellationToken;

/// A connection's share session state, dropped when the connection closes. Empty until the connection first uses a
/// share session.
#[derive(Default)]
pub(super) struct ShareConnection(OnceLock<CloseNotice>);

impl ShareConnection {
    /// Has the runtime notified when the connection closes, and returns `id`.
    pub(super) fn watch(&self, id: ConnectionId, handle: &Handle, stop: &CancellationToken) -> ConnectionId {
        let input = move || Input::Extension(ClusterInput::SharePartitions(share_partitions::Input::Disconnected(id)));
        self.0.get_or_init(|| CloseNotice::new(handle, stop, input));
        id
    }
}
