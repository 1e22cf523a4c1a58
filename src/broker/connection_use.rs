//! What a connection was used for. When its client closes it, the coordinator takes that as evidence about a group member
//! (`state/coordinator/members/presence.rs`).

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::sync::atomic::{AtomicU64, Ordering};

use streamkeeper_protocol::ApiKey;
use streamkeeper_state::ConnectionId;
use streamkeeper_state::coordinator::ClosedConnection;

/// The kinds of requests that a connection has carried.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ConnectionUse {
    has_member: bool,
    pub(crate) has_fetched: bool,
}

impl ConnectionUse {
    pub(crate) fn add(&mut self, api: ApiKey) {
        self.has_fetched |= matches!(api, ApiKey::Fetch | ApiKey::ShareFetch);
        self.has_member |= is_heartbeat(api) || api == ApiKey::TxnOffsetCommit;
    }

    /// What the coordinator must learn after the client has closed the connection, if anything. `pending` has
    /// the APIs of the requests that got no response.
    pub(crate) fn closed(
        self,
        id: ConnectionId,
        client_hash: u64,
        pending: impl IntoIterator<Item = ApiKey>,
    ) -> Option<ClosedConnection> {
        let Self { has_member, has_fetched, .. } = self;
        let has_pending_heartbeat = pending.into_iter().any(is_heartbeat);
        (has_member || has_fetched).then_some(ClosedConnection { id, client_hash, has_fetched, has_pending_heartbeat })
    }
}

const fn is_heartbeat(api: ApiKey) -> bool {
    use ApiKey::{ConsumerGroupHeartbeat, DraftStreamsGroupHeartbeat, ShareGroupHeartbeat, StreamsGroupHeartbeat};
    matches!(api, ConsumerGroupHeartbeat | ShareGroupHeartbeat | StreamsGroupHeartbeat | DraftStreamsGroupHeartbeat)
}

pub(crate) fn next_connection_id() -> ConnectionId {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    ConnectionId(NEXT.fetch_add(1, Ordering::Relaxed))
}

/// Hashes what identifies a client across its connections.
pub(crate) fn client_hash(identity: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(identity)
}
