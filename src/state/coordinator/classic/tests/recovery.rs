//! Tests how soon classic groups react with default settings, and the guards against removing a member that is alive.

use std::collections::BTreeMap;

use streamkeeper_base::types::{ErrorCode, ProducerId, TimestampMs};
use streamkeeper_protocol::consumer::assignment_for;
use streamkeeper_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use streamkeeper_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use streamkeeper_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use streamkeeper_protocol::messages::{
    HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest, SyncGroupRequest, TxnOffsetCommitRequest,
};
use streamkeeper_protocol::{Response, message};

use crate::coordinator::harness::{Harness, InputResult, config};
use crate::coordinator::members::history::Cause;
use crate::coordinator::{ClosedConnection, ConnectionEvent, Effect, Input, TimerKey};
use crate::{Connection, ConnectionId, Library, ReplyTo};

const STEP_MS: i64 = 100;

/// What the clients of a test have in common.
#[derive(Clone, Copy)]
struct Settings {
    library: Option<Library>,
    protocol_type: &'static str,
    protocol: &'static str,
    session_ms: i32,
    interval_ms: i64,
    is_static: bool,
    setup_ms: i32,
}

const PLAIN: Settings = Settings {
    library: None,
    protocol_type: "consumer",
    protocol: "range",
    session_ms: 45_000,
    interval_ms: 3_000,
    is_static: false,
    setup_ms: 0,
};
const JAVA: Settings = Settings { library: Some(Library::Java), ..PLAIN };
const STREAMS: Settings = Settings { protocol: "stream", ..JAVA };

/// An eager member that revokes in no time.
#[derive(Clone)]
struct Client {
    settings: Settings,
    member_id: String,
    generation: i32,
    connection: u64,
    identity: u64,
    /// `None` during a rebalance, and while the client is away.
    next_heartbeat: Option<TimestampMs>,
    has_assignment: bool,
}

/// The group `g`.
struct Group {
    harness: Harness,
    clients: BTreeMap<&'static str, Client>,
    pending: BTreeMap<ReplyTo, &'static str>,
    last_connection: u64,
    /// The members that the leader gives nothing.
    idle: Vec<&'static str>,
}

impl Group {
    fn new(settings: &[(&str, &str)]) -> Self {
        let mut harness = Harness::new(config(settings));
        harness.create_topic("in", 1);
        Self { harness, clients: BTreeMap::new(), pending: BTreeMap::new(), last_connection: 0, idle: Vec::new() }
    }

    /// A stable group with the members `a` and `b`, 1 s after their last heartbeats.
    fn of_two(settings: Settings, broker_settings: &[(&str, &str)]) -> Self {
        let mut group = Self::new(broker_settings);
        group.start("a", 1, settings);
        group.start("b", 2, settings);
        group.ms_until_stable(&["a", "b"]);
        group.run(2 * settings.interval_ms + 1_000);
        group
    }

    fn start(&mut self, name: &'static str, identity: u64, settings: Settings) {
        self.last_connection += 1;
        let client = Client {
            settings,
            member_id: String::new(),
            generation: -1,
            connection: self.last_connection,
            identity,
            next_heartbeat: None,
            has_assignment: false,
        };
        self.clients.insert(name, client);
        self.join(name);
    }

    fn client(&mut self, name: &str) -> &mut Client {
        self.clients.get_mut(name).unwrap()
    }

    fn send<R>(&mut self, name: &'static str, version: i16, request: R, input: fn(crate::RequestContext<R>) -> Input) {
        let Client { connection, identity, settings, .. } = *self.client(name);
        let connection = Connection::new(ConnectionId(connection), identity);
        self.harness.connection =
            Some(Connection { pipelining_library: settings.library, setup_ms: settings.setup_ms, ..connection });
        self.harness.client_id = format!("{name}-StreamThread-1-consumer");
        let (to, result) = self.harness.send(version, request, input);
        self.pending.insert(to, name);
        self.deliver(result);
    }

    fn join(&mut self, name: &'static str) {
        let client = self.client(name);
        (client.next_heartbeat, client.has_assignment) = (None, false);
        let settings = client.settings;
        // No topics, and user data with two versions and a process id.
        let metadata = [&[0; 6][..], &24_i32.to_be_bytes(), &[0; 8], &[0xab; 16]].concat();
        let request = message!(JoinGroupRequest {
            group_id: "g".into(),
            member_id: client.member_id.as_str().into(),
            group_instance_id: settings.is_static.then(|| name.into()),
            session_timeout_ms: settings.session_ms,
            rebalance_timeout_ms: 300_000,
            protocol_type: settings.protocol_type.into(),
            protocols: vec![message!(JoinGroupRequestProtocol {
                name: settings.protocol.into(),
                metadata: metadata.into()
            })],
        });
        self.send(name, 5, request, Input::JoinGroup);
    }

    fn heartbeat(&mut self, name: &'static str) {
        let now = self.harness.env.now;
        let client = self.client(name);
        client.next_heartbeat = Some(now.plus_ms(client.settings.interval_ms));
        let request = message!(HeartbeatRequest {
            group_id: "g".into(),
            member_id: client.member_id.as_str().into(),
            generation_id: client.generation,
        });
        self.send(name, 3, request, Input::Heartbeat);
    }

    fn leave(&mut self, name: &'static str) {
        let request = message!(LeaveGroupRequest {
            group_id: "g".into(),
            member_id: self.client(name).member_id.as_str().into()
        });
        self.disconnect(name, false);
        self.send(name, 0, request, Input::LeaveGroup);
    }

    fn deliver(&mut self, result: InputResult) {
        let replies =
            result.replies.into_iter().filter_map(|(to, response)| Some((self.pending.remove(&to)?, response)));
        for (name, response) in replies.collect::<Vec<_>>() {
            let now = self.harness.env.now;
            let client = self.clients.get_mut(name).unwrap();
            match response {
                Response::JoinGroup(response) => {
                    client.member_id = response.member_id.to_string();
                    client.generation = response.generation_id;
                    if response.error_code != 0 {
                        self.join(name);
                        continue;
                    }
                    let assignments = response.members.iter().map(|member| {
                        let is_idle = self.idle.iter().any(|idle| member.member_id.starts_with(idle));
                        let partitions = if is_idle { BTreeMap::new() } else { [("in", vec![0])].into() };
                        let assignment = assignment_for(&[], &partitions).into();
                        message!(SyncGroupRequestAssignment {
                            member_id: member.member_id.clone(),
                            assignment: assignment
                        })
                    });
                    let request = message!(SyncGroupRequest {
                        group_id: "g".into(),
                        member_id: response.member_id.clone(),
                        generation_id: response.generation_id,
                        assignments: assignments.collect(),
                    });
                    self.send(name, 3, request, Input::SyncGroup);
                }
                Response::SyncGroup(response) if response.error_code == 0 => {
                    (client.next_heartbeat, client.has_assignment) =
                        (Some(now.plus_ms(client.settings.interval_ms)), true);
                }
                Response::Heartbeat(response) if response.error_code == 0 => {}
                Response::SyncGroup(_) | Response::Heartbeat(_) => self.join(name),
                _ => {}
            }
        }
    }

    fn close(&mut self, id: u64, identity: u64, has_fetched: bool, has_pending_heartbeat: bool) {
        let closed =
            ClosedConnection { id: ConnectionId(id), client_hash: identity, has_fetched, has_pending_heartbeat };
        self.harness.input(Input::Connection(ConnectionEvent::Closed(closed)));
    }

    /// Stops the client without closing anything.
    fn pause(&mut self, name: &str) {
        self.client(name).next_heartbeat = None;
        self.pending.retain(|_, sender| *sender != name);
    }

    fn disconnect(&mut self, name: &str, closes_fetches: bool) {
        let has_pending_heartbeat = self.is_waiting(name) && self.client(name).has_assignment;
        self.pause(name);
        let Client { connection, identity, .. } = *self.client(name);
        self.close(connection, identity, false, has_pending_heartbeat);
        if closes_fetches {
            self.close(u64::MAX - 1, identity, true, false);
        }
        self.last_connection += 1;
        self.client(name).connection = self.last_connection;
    }

    /// Gets a member id that starts with `c`, and closes the connection before using it.
    fn abandon_pending_id(&mut self, identity: u64) -> String {
        self.harness.connection = Some(Connection::new(ConnectionId(50), identity));
        self.harness.client_id = "c".to_owned();
        let request = message!(JoinGroupRequest {
            group_id: "g".into(),
            session_timeout_ms: 45_000,
            protocol_type: "consumer".into(),
            protocols: vec![message!(JoinGroupRequestProtocol { name: "range".into() })],
        });
        let (Response::JoinGroup(response), _) = self.harness.call(5, request, Input::JoinGroup) else { panic!() };
        self.close(50, identity, false, false);
        response.member_id.to_string()
    }

    fn kill(&mut self, name: &str) {
        self.disconnect(name, true);
    }

    fn is_waiting(&self, name: &str) -> bool {
        self.pending.values().any(|sender| *sender == name)
    }

    fn run(&mut self, ms: i64) {
        for _ in 0..ms / STEP_MS {
            for (_, result) in self.harness.advance_ms(STEP_MS) {
                self.deliver(result);
            }
            let now = self.harness.env.now;
            for name in self.clients.keys().copied().collect::<Vec<_>>() {
                if self.client(name).next_heartbeat.is_some_and(|at| at <= now) {
                    self.heartbeat(name);
                }
            }
        }
    }

    fn members(&self) -> Vec<&str> {
        let ids = self.harness.soft.classic.get("g").unwrap().members().keys();
        ids.map(|id| id.split('-').next().unwrap()).collect()
    }

    /// Runs until exactly these are the members, and all have an assignment of the current generation.
    fn ms_until_stable(&mut self, names: &[&str]) -> i64 {
        for ms in (0..60_000).step_by(100) {
            let generation = self.harness.soft.classic.get("g").unwrap().generation;
            let is_current =
                |name: &&str| self.clients[name].has_assignment && self.clients[name].generation == generation;
            let is_stable = self.harness.soft.classic.state_of("g") == crate::coordinator::ClassicGroupState::Stable;
            if is_stable && self.members() == names && names.iter().all(is_current) {
                return ms;
            }
            self.run(STEP_MS);
        }
        panic!("the members are {:?}", self.members());
    }

    fn has_cause(&mut self, cause: fn(streamkeeper_base::types::MemberId) -> Cause, name: &str) -> bool {
        let cause = cause(self.clients[name].member_id.as_str().into());
        self.harness.soft.take_new_decisions("g").any(|entry| entry.causes.contains(&cause))
    }

    /// Commits in the transaction `txn`, on the connection 100.
    fn commit(&mut self, name: &str) -> ErrorCode {
        let partitions = vec![message!(TxnOffsetCommitRequestPartition { partition_index: 0 })];
        let request = message!(TxnOffsetCommitRequest {
            transactional_id: "txn".into(),
            group_id: "g".into(),
            member_id: self.clients[name].member_id.as_str().into(),
            generation_id_or_member_epoch: self.clients[name].generation,
            topics: vec![message!(TxnOffsetCommitRequestTopic { name: "in".into(), partitions: partitions })],
        });
        self.harness.connection = Some(Connection::new(ConnectionId(100), 100));
        let (response, _) = self.harness.call(4, request, |context| Input::TxnOffsetCommit(context, None));
        let Response::TxnOffsetCommit(response) = response else { panic!("{response:?}") };
        ErrorCode::from_code(response.topics[0].partitions[0].error_code).unwrap()
    }
}

#[test]
fn killed_member_is_removed_after_its_interval_and_a_margin() {
    // Without holds, the survivor is notified by its next heartbeat.
    for (settings, expected_ms) in [(JAVA, 4_500), (PLAIN, 5_000), (Settings { interval_ms: 10_000, ..PLAIN }, 19_000)]
    {
        let mut group = Group::of_two(settings, &[]);
        group.kill("b");
        assert_eq!(group.ms_until_stable(&["a"]), expected_ms);
        assert!(group.has_cause(Cause::Disconnected, "b"));
        assert_eq!(group.commit("b"), ErrorCode::UnknownMemberId);
    }
}

#[test]
fn member_with_work_gets_ten_seconds_if_no_fetching_connection_closes() {
    for (idle, expected_ms) in [(vec![], 10_000), (vec!["b"], 4_500)] {
        let mut group = Group { idle, ..Group::new(&[]) };
        group.start("a", 1, JAVA);
        group.start("b", 2, JAVA);
        group.run(7_500);
        group.disconnect("b", false);
        assert_eq!(group.ms_until_stable(&["a"]), expected_ms);
    }
}

#[test]
fn member_that_joins_from_afar_has_longer_to_reconnect() {
    let distant = Settings { setup_ms: 2_000, ..JAVA };
    for (at_join, expected_ms) in [(distant, 13_500), (JAVA, 4_500)] {
        let mut group = Group::of_two(at_join, &[]);
        group.client("b").settings = distant;
        group.run(3_000);
        group.kill("b");
        assert_eq!(group.ms_until_stable(&["a"]), expected_ms);
    }
}

#[test]
fn parked_join_is_a_witness_and_waits_for_no_dead_member() {
    let mut group = Group::of_two(PLAIN, &[]);
    group.pause("b");
    group.start("c", 3, PLAIN);
    group.run(20_000);
    assert!(group.is_waiting("a") && group.is_waiting("c"));
    group.kill("b");
    assert_eq!(group.ms_until_stable(&["a", "c"]), 4_500);
}

#[test]
fn member_that_dies_with_a_parked_join_or_a_pending_id_is_removed() {
    let mut group = Group::of_two(PLAIN, &[]);
    group.start("c", 3, PLAIN);
    group.disconnect("c", false);
    group.abandon_pending_id(4);
    assert_eq!(group.ms_until_stable(&["a", "b"]), 4_500);
}

#[test]
fn static_members_long_sessions_other_protocol_types_and_the_switch_keep_the_whole_session() {
    let switch = [("group.disconnect.detection.enable", "false")];
    for (settings, broker_settings) in [
        (Settings { is_static: true, ..JAVA }, &[][..]),
        (Settings { session_ms: 45_001, ..JAVA }, &[]),
        (Settings { protocol_type: "connect", ..JAVA }, &[]),
        (JAVA, &switch),
    ] {
        let mut group = Group::of_two(settings, broker_settings);
        group.kill("b");
        group.start("c", 2, settings);
        assert!(group.ms_until_stable(&["a", "c"]) >= 44_000);
        assert!(group.has_cause(Cause::SessionTimedOut, "b"));
    }
}

#[test]
fn paused_member_and_one_that_reconnects_in_time_stay() {
    let mut group = Group::of_two(JAVA, &[]);
    group.kill("b");
    group.run(4_400);
    group.heartbeat("b");
    group.pause("b");
    group.run(44_000);
    assert_eq!(group.members(), ["a", "b"]);
}

#[test]
fn outage_of_all_members_removes_none() {
    let mut group = Group::of_two(JAVA, &[]);
    group.kill("b");
    group.run(1_000);
    group.kill("a");
    group.run(6_000);
    // Some clients rejoin unasked.
    group.join("a");
    group.run(20_000);
    group.heartbeat("b");
    assert_eq!(group.ms_until_stable(&["a", "b"]), 0);
}

#[test]
fn paused_member_is_no_witness() {
    let mut group = Group::of_two(PLAIN, &[]);
    group.pause("a");
    group.kill("b");
    group.run(30_000);
    assert_eq!(group.members(), ["a", "b"]);
}

#[test]
fn member_that_changes_its_connection_remains_a_witness() {
    let mut group = Group::of_two(JAVA, &[]);
    group.kill("b");
    group.client("a").connection = 50;
    assert_eq!(group.ms_until_stable(&["a"]), 4_500);
}

#[test]
fn restarted_process_replaces_one_predecessor_at_once() {
    let mut group = Group::new(&[]);
    for name in ["a", "b"] {
        group.start(name, 1, JAVA);
    }
    group.run(5_000);
    group.kill("a");
    group.kill("b");
    group.start("stranger", 2, JAVA);
    group.start("c", 1, JAVA);
    assert_eq!(group.members(), ["b", "c", "stranger"]);
    assert!(group.has_cause(Cause::Replaced, "a"));
    group.start("d", 1, JAVA);
    assert_eq!(group.ms_until_stable(&["c", "d", "stranger"]), 0);
}

#[test]
fn pending_member_that_reconnects_does_not_replace_itself() {
    let mut group = Group::of_two(JAVA, &[]);
    let member_id = group.abandon_pending_id(3);
    group.clients.insert("c", Client { member_id, connection: 51, identity: 3, ..group.clients["b"].clone() });
    group.join("c");
    assert_eq!(group.ms_until_stable(&["a", "b", "c"]), 0);
    assert!(
        !group
            .harness
            .soft
            .take_new_decisions("g")
            .flat_map(|entry| &entry.causes)
            .any(|cause| matches!(cause, Cause::Replaced(_)))
    );
}

#[test]
fn member_that_reconnects_to_rejoin_is_not_replaced() {
    let mut group = Group::of_two(PLAIN, &[]);
    group.start("c", 3, PLAIN);
    // The response is `REBALANCE_IN_PROGRESS`, but this client first closes its connections.
    let Client { member_id, generation, .. } = &group.clients["b"];
    let request = message!(HeartbeatRequest {
        group_id: "g".into(),
        member_id: member_id.as_str().into(),
        generation_id: *generation
    });
    group.harness.connection = Some(Connection::new(ConnectionId(2), 2));
    group.harness.call(3, request, Input::Heartbeat);
    group.kill("b");
    group.start("d", 2, PLAIN);
    group.run(1_000);
    group.join("b");
    group.ms_until_stable(&["a", "b", "c", "d"]);
}

#[test]
fn first_start_is_delayed_briefly_unless_members_have_state_to_get_back() {
    let delay = [("group.initial.rebalance.delay.ms", "3000")];
    let connect = Settings { protocol_type: "connect", ..JAVA };
    for (settings, broker_settings, expected) in [
        (JAVA, &[][..], [200, 200]),
        (STREAMS, &[], [200, 3_000]),
        (connect, &[], [3_000; 2]),
        (JAVA, &delay, [3_000; 2]),
    ] {
        let mut group = Group::new(broker_settings);
        group.start("a", 1, settings);
        let first_ms = group.ms_until_stable(&["a"]);
        assert_eq!(group.commit("a"), ErrorCode::None);
        let records = group.harness.coordinator.end_transaction(&group.harness.env.image, ProducerId(0), true);
        group.harness.write_all(&records);
        group.leave("a");
        group.start("b", 2, settings);
        assert_eq!([first_ms, group.ms_until_stable(&["b"])], expected);
    }
}

#[test]
fn held_heartbeats_tell_of_a_rebalance_at_once() {
    let mut group = Group::of_two(JAVA, &[]);
    group.start("c", 3, JAVA);
    assert_eq!(group.ms_until_stable(&["a", "b", "c"]), 0);
    group.run(4_000);
    group.leave("a");
    assert_eq!(group.ms_until_stable(&["b", "c"]), 0);
}

#[test]
fn held_member_is_told_only_together_with_the_last_one() {
    let mut group = Group::of_two(JAVA, &[]);
    group.run(500);
    group.client("b").settings = PLAIN;
    group.heartbeat("b");
    group.client("b").next_heartbeat = Some(group.harness.env.now.plus_ms(1_000));
    group.start("c", 3, JAVA);
    group.run(900);
    assert!(group.client("a").has_assignment);
    assert_eq!(group.ms_until_stable(&["a", "b", "c"]), 100);
}

#[test]
fn hold_depends_on_the_client_and_its_session() {
    let librdkafka = Settings { library: Some(Library::Librdkafka), ..PLAIN };
    for (settings, expected_ms) in [
        (JAVA, 2_900),
        (librdkafka, 2_600),
        (Settings { session_ms: 6_000, ..JAVA }, 2_000),
        (Settings { is_static: true, ..JAVA }, 0),
        (Settings { protocol_type: "connect", ..JAVA }, 0),
        (PLAIN, 0),
    ] {
        let mut group = Group::of_two(settings, &[]);
        group.heartbeat("a");
        let mut ms = 0;
        while group.is_waiting("a") {
            group.run(STEP_MS);
            ms += STEP_MS;
        }
        assert_eq!(ms, expected_ms);
    }
}

#[test]
fn connection_ends_a_hold_and_a_client_that_gives_up_is_held_no_more() {
    let mut group = Group::of_two(JAVA, &[]);
    let hold = TimerKey::ClassicHold("g".into(), group.client("a").member_id.as_str().into());
    let result = group.harness.input(Input::Expired(hold));
    group.deliver(result);
    assert!(!group.is_waiting("a") && group.is_waiting("b"));

    for closes_fetches in [true, false] {
        group.disconnect("b", closes_fetches);
        group.heartbeat("b");
        assert_eq!(group.is_waiting("b"), closes_fetches);
        group.run(2_000);
    }
}

#[test]
fn held_heartbeat_of_a_leaving_member_succeeds() {
    let mut group = Group::of_two(JAVA, &[]);
    let request =
        message!(LeaveGroupRequest { group_id: "g".into(), member_id: group.client("a").member_id.as_str().into() });
    let (_, result) = group.harness.send(0, request, Input::LeaveGroup);
    let codes = result.replies.iter().filter_map(|(to, response)| match response {
        Response::Heartbeat(response) => Some((group.pending[to], response.error_code)),
        _ => None,
    });
    assert_eq!(codes.collect::<Vec<_>>(), [("a", 0), ("b", ErrorCode::RebalanceInProgress.code())]);
}

#[test]
fn first_empty_assignment_of_a_cooperative_member_waits_for_the_second_round() {
    let cooperative = Settings { protocol: "cooperative-sticky", ..JAVA };
    for (settings, expected_ms) in [(cooperative, 1_000), (JAVA, 0), (Settings { library: None, ..cooperative }, 0)] {
        let mut group = Group::of_two(Settings { library: Some(Library::Java), ..settings }, &[]);
        group.idle.push("c");
        group.start("c", 3, settings);
        assert_eq!(group.ms_until_stable(&["a", "b", "c"]), expected_ms);
    }

    let mut group = Group::of_two(cooperative, &[]);
    group.idle.push("c");
    group.start("c", 3, cooperative);
    group.join("a");
    group.join("b");
    assert_eq!(group.ms_until_stable(&["a", "b", "c"]), 0);
    assert_eq!(group.client("c").generation, 3);
}

#[test]
fn dead_consumer_stays_until_its_transaction_or_its_session_ends_or_the_group_rebalances() {
    let after_ten_seconds = || {
        let mut group = Group::of_two(JAVA, &[]);
        assert_eq!(group.commit("b"), ErrorCode::None);
        group.kill("b");
        group.run(10_100);
        assert_eq!(group.members(), ["a", "b"]);
        group
    };
    let mut group = after_ten_seconds();
    // `explain` derives the member's times from this timer.
    let session = TimerKey::Session("g".into(), group.client("b").member_id.as_str().into());
    assert_eq!(group.harness.soft.timers.deadline(&session), Some(group.harness.env.now.plus_ms(33_900)));
    assert_eq!(group.ms_until_stable(&["a"]), 33_900);

    let mut group = after_ten_seconds();
    let records = group.harness.coordinator.end_transaction(&group.harness.env.image, ProducerId(0), false);
    group.harness.write_all(&records);
    assert_eq!(group.ms_until_stable(&["a"]), 200);

    let mut group = after_ten_seconds();
    group.start("c", 3, JAVA);
    assert_eq!(group.ms_until_stable(&["a", "c"]), 200);
}

#[test]
fn transaction_of_a_dead_stream_thread_is_aborted() {
    let by_name = "g-abababab-abab-abab-abab-abababababab-1";
    for (settings, has_committed, expected) in
        [(STREAMS, true, vec!["txn"]), (STREAMS, false, vec![by_name]), (JAVA, true, vec![])]
    {
        let mut group = Group::of_two(settings, &[]);
        if has_committed {
            assert_eq!(group.commit("b"), ErrorCode::None);
        }
        group.kill("b");
        group.close(100, 100, false, false);
        group.ms_until_stable(&["a"]);
        let aborted = group.harness.effects.iter().map(|effect| match effect {
            Effect::AbortTransaction { id, .. } => id.as_str(),
            effect => panic!("{effect:?}"),
        });
        assert_eq!(aborted.collect::<Vec<_>>(), expected);
    }
}
