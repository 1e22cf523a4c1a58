//! What a connection was used for, and how far away its client is. The coordinator takes both, and the connection's
//! close, as evidence about a group member (`state/coordinator/members/presence`).
//!
//! The distance comes from the requests, because TCP's own estimate ends at the nearest proxy. A client sends nothing
//! while a setup request is pending, and no heartbeat or group request while a heartbeat or a join is. The time from such a
//! request to the next is therefore at least a round trip, and the shortest of these times is the estimate.

use streamkeeper_base::types::TimestampMs;
use streamkeeper_protocol::ApiKey;
use streamkeeper_state::coordinator::{ClosedConnection, ConnectionEvent};
use streamkeeper_state::{Connection, ConnectionId, Library};

/// A client that takes longer for its next request was idle.
const ROUND_TRIP_MS_MAX: i64 = 5_000;

/// The kinds of requests that a connection has carried, and their timing.
#[derive(Clone, Copy, Debug, Default)]
pub struct ConnectionUse {
    pub has_member: bool,
    pub has_fetched: bool,
    /// The number of `ApiVersions` and SASL requests with which the connection began.
    setup_count: u8,
    is_set_up: bool,
    /// When the latest request arrived, if it was one of those.
    setup_request_at: Option<TimestampMs>,
    /// When the latest request arrived whose response the member awaits.
    awaited_at: Option<TimestampMs>,
    round_trip_ms: Option<i64>,
    library: Option<Library>,
}

impl ConnectionUse {
    pub fn add(&mut self, api: ApiKey, now: TimestampMs) {
        use ApiKey::{Heartbeat, JoinGroup, OffsetCommit, SyncGroup, TxnOffsetCommit};
        self.has_fetched |= matches!(api, ApiKey::Fetch | ApiKey::ShareFetch);
        self.has_member |= is_group_heartbeat(api)
            || matches!(api, Heartbeat | JoinGroup | SyncGroup | OffsetCommit | TxnOffsetCommit);

        if let Some(at) = self.setup_request_at.take() {
            let gap_ms = self.round_trip_ms.unwrap_or(i64::MAX).min(now.0 - at.0);
            self.round_trip_ms = (gap_ms <= ROUND_TRIP_MS_MAX).then_some(gap_ms);
        }
        // The gap between heartbeats usually includes their interval, so it can only lower an estimate.
        let is_awaited = is_group_heartbeat(api) || api == JoinGroup;
        if (is_awaited || api == SyncGroup)
            && let Some(at) = std::mem::replace(&mut self.awaited_at, is_awaited.then_some(now))
        {
            self.round_trip_ms = self.round_trip_ms.map(|ms| ms.min(now.0 - at.0));
        }
        self.is_set_up |= !matches!(api, ApiKey::ApiVersions | ApiKey::SaslHandshake | ApiKey::SaslAuthenticate);
        if !self.is_set_up {
            self.setup_count = self.setup_count.saturating_add(1);
            self.setup_request_at = Some(now);
        }
    }

    /// Notes the library that the client has named in `ApiVersions`. Most clients stall while a heartbeat is pending.
    pub(crate) fn set_software(&mut self, name: &str, version: &str) {
        let major_version = version.split('.').next().and_then(|major| major.parse::<u32>().ok());
        self.library = match name {
            "apache-kafka-java" => Some(Library::Java),
            "kafka-python" if major_version >= Some(3) => Some(Library::KafkaPython),
            _ if name == "librdkafka" || name.starts_with("confluent-kafka-") => Some(Library::Librdkafka),
            _ => None,
        };
    }

    /// The client's library, if a heartbeat on this connection may be held. A hold would delay a fetch.
    pub(crate) fn pipelining_library(&self) -> Option<Library> {
        self.library.filter(|_| !self.has_fetched)
    }

    /// The connection as the state machines see it, if no response is to be held.
    pub fn connection(&self, id: ConnectionId, client_hash: u64) -> Connection {
        let setup_ms = self.round_trip_ms.unwrap_or(0) * (i64::from(self.setup_count) + 1);
        Connection { setup_ms: setup_ms.try_into().unwrap_or(0), ..Connection::new(id, client_hash) }
    }

    /// What the coordinator must learn after the client has closed the connection, if anything. `pending` has
    /// the APIs of the requests that got no response.
    pub fn closed(
        self,
        id: ConnectionId,
        client_hash: u64,
        pending: impl IntoIterator<Item = ApiKey>,
    ) -> Option<ConnectionEvent> {
        let Self { has_member, has_fetched, .. } = self;
        let has_pending_heartbeat = pending.into_iter().any(|api| is_group_heartbeat(api) || api == ApiKey::Heartbeat);
        let closed = ClosedConnection { id, client_hash, has_fetched, has_pending_heartbeat };
        (has_member || has_fetched).then_some(ConnectionEvent::Closed(closed))
    }
}

/// Whether this is the heartbeat of a protocol in which the broker assigns the work.
const fn is_group_heartbeat(api: ApiKey) -> bool {
    use ApiKey::{ConsumerGroupHeartbeat, DraftStreamsGroupHeartbeat, ShareGroupHeartbeat, StreamsGroupHeartbeat};
    matches!(api, ConsumerGroupHeartbeat | ShareGroupHeartbeat | StreamsGroupHeartbeat | DraftStreamsGroupHeartbeat)
}

#[cfg(test)]
mod tests {
    use super::*;
    use ApiKey::{ApiVersions, Metadata, OffsetCommit, SaslAuthenticate, SaslHandshake, ShareGroupHeartbeat};

    fn setup_ms(requests: &[(ApiKey, i64)]) -> i32 {
        let mut used_for = ConnectionUse::default();
        for &(api, at) in requests {
            used_for.add(api, TimestampMs(at));
        }
        used_for.connection(ConnectionId(0), 0).setup_ms
    }

    #[test]
    fn setup_takes_a_round_trip_per_step_and_one_for_the_request() {
        assert_eq!(setup_ms(&[(ApiVersions, 0), (Metadata, 300)]), 600);
        let login = [(ApiVersions, 0), (SaslHandshake, 300), (SaslAuthenticate, 600), (SaslAuthenticate, 950)];
        assert_eq!(setup_ms(&[&login[..], &[(Metadata, 1_300)]].concat()), 1_500);
    }

    #[test]
    fn pipelined_requests_and_reauthentication_change_nothing() {
        let pipelined = [(Metadata, 300), (ShareGroupHeartbeat, 300), (OffsetCommit, 301)];
        let later = [(SaslHandshake, 302), (SaslAuthenticate, 602), (ShareGroupHeartbeat, 1_200)];
        assert_eq!(setup_ms(&[&[(ApiVersions, 0)][..], &pipelined, &later].concat()), 600);
    }

    #[test]
    fn classic_member_is_timed_by_its_joins_and_not_by_its_pipelined_heartbeats() {
        use ApiKey::{Heartbeat, JoinGroup, SyncGroup};
        let requests = [(ApiVersions, 0), (JoinGroup, 1_000), (JoinGroup, 1_300), (SyncGroup, 4_000)];
        assert_eq!(setup_ms(&[&requests[..], &[(Heartbeat, 4_001), (JoinGroup, 4_002)]].concat()), 600);
    }

    #[test]
    fn only_named_libraries_on_connections_without_fetches_are_held() {
        let library_of = |name, version, api| {
            let mut used_for = ConnectionUse::default();
            used_for.set_software(name, version);
            used_for.add(api, TimestampMs(0));
            used_for.pipelining_library()
        };
        assert_eq!(library_of("apache-kafka-java", "4.4.0", Metadata), Some(Library::Java));
        assert_eq!(library_of("confluent-kafka-go", "2.3.0", Metadata), Some(Library::Librdkafka));
        assert_eq!(library_of("kafka-python", "3.0.1", Metadata), Some(Library::KafkaPython));
        assert_eq!(library_of("librdkafka", "2.16.0", ApiKey::Fetch), None);
        for (name, version) in [("kafka-python", "2.2.15"), ("sarama", "1.46"), ("kgo", "1.20"), ("", "")] {
            assert_eq!(library_of(name, version, Metadata), None, "{name}");
        }
    }

    #[test]
    fn stalled_or_idle_client_is_not_distant() {
        let beat = |at| (ShareGroupHeartbeat, at);
        assert_eq!(setup_ms(&[(ApiVersions, 0), (SaslHandshake, 3_000), (SaslAuthenticate, 3_001), beat(4_000)]), 4);
        assert_eq!(setup_ms(&[(ApiVersions, 0), beat(3_000), beat(3_002)]), 4);
        assert_eq!(setup_ms(&[(ApiVersions, 0), beat(60_000), beat(60_500)]), 0);
        assert_eq!(setup_ms(&[beat(0), beat(500)]), 0);
    }
}
