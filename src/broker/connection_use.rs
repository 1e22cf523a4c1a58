//! What a connection was used for. When its client closes it, the coordinator takes that as evidence about a group member
//! (`state/coordinator/members/presence.rs`).

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use streamkeeper_protocol::ApiKey;
use streamkeeper_runtime::Input;
use streamkeeper_state::ConnectionId;
use streamkeeper_state::coordinator::{self, ClosedConnection};

/// The kinds of requests that a connection has carried.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ConnectionUse {
    has_member: bool,
    pub(crate) has_fetched: bool,
}

impl ConnectionUse {
    pub(crate) fn add(&mut self, api: ApiKey) {
        match api {
            ApiKey::Fetch | ApiKey::ShareFetch => self.has_fetched = true,
            ApiKey::ConsumerGroupHeartbeat
            | ApiKey::ShareGroupHeartbeat
            | ApiKey::StreamsGroupHeartbeat
            | ApiKey::DraftStreamsGroupHeartbeat
            | ApiKey::TxnOffsetCommit => self.has_member = true,
            _ => {}
        }
    }

    /// The input to submit after the client has closed the connection, if the coordinator has a use for it.
    pub(crate) fn closed(self, id: ConnectionId, client_hash: u64) -> Option<impl FnOnce() -> Input + Sync> {
        let Self { has_member, has_fetched } = self;
        let closed = ClosedConnection { id, client_hash, has_fetched };
        (has_member || has_fetched).then_some(move || Input::Coordinator(coordinator::Input::ConnectionClosed(closed)))
    }
}

pub(crate) fn next_connection_id() -> ConnectionId {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    ConnectionId(NEXT.fetch_add(1, Ordering::Relaxed))
}

/// Hashes what identifies a client across its connections.
pub(crate) fn client_hash(identity: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(identity)
}

/// Whether an error means that the peer has closed or reset the connection, unlike a timeout or an unreachable host.
pub(crate) fn is_closed_by_peer(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof)
}
