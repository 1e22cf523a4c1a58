//! Tests how soon consumer, share and streams groups react with default settings, and the guards against removing a
//! member that is alive.

mod holds;

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::config::GroupConfig;
use streamkeeper_base::types::{ErrorCode, MemberId, ProducerId, TimestampMs};
use streamkeeper_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use streamkeeper_protocol::messages::streams_group_heartbeat_request::TaskIds;
use streamkeeper_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use streamkeeper_protocol::messages::{
    ConsumerGroupHeartbeatRequest, ShareGroupHeartbeatRequest, StreamsGroupHeartbeatRequest, TxnOffsetCommitRequest,
};
use streamkeeper_protocol::{Response, message, wire_uuid};

use super::GroupType::{Consumer, Share, Streams};
use super::harness::{Harness, config};
use super::members::history::Cause;
use super::members::pace;
use super::streams::test_support::parse_topology;
use super::{ClosedConnection, ConnectionEvent, Effect, GroupType, Input};
use crate::{Connection, ConnectionId};

const TYPES: [GroupType; 3] = [Consumer, Share, Streams];
const STEP_MS: i64 = 100;

/// A member that revokes in no time.
#[derive(Default)]
struct Client {
    epoch: i32,
    owned: BTreeSet<i32>,
    instance_id: Option<&'static str>,
    /// Its process id and its client id.
    process: &'static str,
    connection: u64,
    setup_ms: i32,
    interval_ms: i32,
    /// `None` while it is silent.
    next_heartbeat: Option<TimestampMs>,
}

/// The group `g`, whose members read the topic `in`.
struct Group {
    harness: Harness,
    kind: GroupType,
    clients: BTreeMap<&'static str, Client>,
    last_connection: u64,
}

impl Group {
    fn new(group_type: GroupType, settings: &[(&str, &str)], partition_count: i32) -> Self {
        let mut harness = Harness::new(config(settings));
        harness.create_topic("in", partition_count);
        Self { harness, kind: group_type, clients: BTreeMap::new(), last_connection: 0 }
    }

    /// A group whose members `a` and `b` have two partitions each.
    fn of_two(group_type: GroupType, settings: &[(&str, &str)]) -> Self {
        let mut group = Self::new(group_type, settings, 4);
        group.join("a");
        group.join("b");
        group.run(12_000);
        assert_eq!(group.counts(["a", "b"]), [2, 2]);
        group
    }

    fn join(&mut self, id: &'static str) {
        assert_eq!(self.join_as(id, id, None), ErrorCode::None);
    }

    fn join_as(&mut self, id: &'static str, process: &'static str, instance_id: Option<&'static str>) -> ErrorCode {
        self.clients.insert(id, Client { instance_id, process, ..Client::default() });
        self.reconnect(id)
    }

    fn reconnect(&mut self, id: &'static str) -> ErrorCode {
        self.last_connection += 1;
        self.client(id).connection = self.last_connection;
        self.heartbeat(id)
    }

    /// Gives the member a new connection, whose setup takes that long.
    fn move_away(&mut self, id: &'static str, setup_ms: i32) {
        self.client(id).setup_ms = setup_ms;
        assert_eq!(self.reconnect(id), ErrorCode::None);
    }

    fn client(&mut self, id: &str) -> &mut Client {
        self.clients.get_mut(id).unwrap()
    }

    fn close(&mut self, connection: u64, process: &str, has_fetched: bool) {
        let client_hash = process.bytes().map(u64::from).sum();
        let closed =
            ClosedConnection { id: ConnectionId(connection), client_hash, has_fetched, has_pending_heartbeat: false };
        self.harness.input(Input::Connection(ConnectionEvent::Closed(closed)));
    }

    fn close_heartbeats(&mut self, id: &str) {
        self.client(id).next_heartbeat = None;
        let Client { connection, process, .. } = *self.client(id);
        self.close(connection, process, false);
    }

    fn close_fetches(&mut self, process: &str) {
        self.last_connection += 1;
        self.close(self.last_connection, process, true);
    }

    fn kill(&mut self, id: &str) {
        self.close_heartbeats(id);
        self.close_fetches(self.clients[id].process);
    }

    /// Runs until the broker has noticed that the hosts of these members are silent.
    fn silence<const N: usize>(&mut self, ids: [&str; N]) {
        for id in ids {
            self.client(id).next_heartbeat = None;
        }
        self.run(4_000);
        for id in ids {
            let connection = ConnectionId(self.client(id).connection);
            self.harness.input(Input::Connection(ConnectionEvent::Silent(connection, 4_000)));
        }
    }

    fn run(&mut self, ms: i64) {
        for _ in 0..ms / STEP_MS {
            self.harness.advance_ms(STEP_MS);
            let now = self.harness.env.now;
            let due = self.clients.iter().filter(|(_, client)| client.next_heartbeat.is_some_and(|at| at <= now));
            for id in due.map(|(id, _)| *id).collect::<Vec<_>>() {
                assert_eq!(self.heartbeat(id), ErrorCode::None, "{id}");
            }
        }
    }

    /// Runs until the member has that many partitions, and returns how long that took.
    fn ms_until(&mut self, id: &str, count: usize) -> i64 {
        let start = self.harness.env.now;
        while self.clients[id].owned.len() != count {
            assert!(self.harness.env.now.0 - start.0 < 60_000, "{id} has {:?}", self.clients[id].owned);
            self.run(STEP_MS);
        }
        self.harness.env.now.0 - start.0
    }

    fn counts<const N: usize>(&self, ids: [&str; N]) -> [usize; N] {
        ids.map(|id| self.clients[id].owned.len())
    }

    fn members(&self) -> Vec<&str> {
        self.harness.coordinator.groups["g"].kind.member_ids().map(MemberId::as_str).collect()
    }

    fn causes(&mut self) -> Vec<Cause> {
        self.harness.soft.take_new_decisions("g").flat_map(|entry| entry.causes.clone()).collect()
    }

    fn heartbeat(&mut self, id: &'static str) -> ErrorCode {
        let (code, epoch, interval_ms, assigned) = self.send_heartbeat(id);
        let now = self.harness.env.now;
        let client = self.client(id);
        client.next_heartbeat = (code == 0).then(|| now.plus_ms(i64::from(interval_ms)));
        if code == 0 {
            (client.epoch, client.interval_ms) = (epoch, interval_ms);
            if let Some(assigned) = assigned.filter(|assigned| *assigned != client.owned) {
                client.owned = assigned;
                return self.heartbeat(id);
            }
        }
        ErrorCode::from_code(code).unwrap()
    }

    /// Returns the response's error code, epoch, interval and assignment.
    fn send_heartbeat(&mut self, id: &'static str) -> (i16, i32, i32, Option<BTreeSet<i32>>) {
        let client = &self.clients[id];
        let is_join = client.epoch == 0;
        let owned: Vec<i32> = client.owned.iter().copied().collect();
        let harness = &mut self.harness;
        harness.connection =
            Some(Connection { setup_ms: client.setup_ms, ..Connection::new(ConnectionId(client.connection), 0) });
        client.process.clone_into(&mut harness.client_id);
        macro_rules! call {
            ($api:ident, $request:ident { $($field:ident: $value:expr),* $(,)? }, |$response:ident| $assigned:expr) => {{
                let request = message!($request {
                    group_id: "g".into(),
                    member_id: id.into(),
                    member_epoch: client.epoch,
                    $($field: $value,)*
                });
                let (Response::$api($response), _) = harness.call(1, request, Input::$api) else { panic!() };
                let assigned = $assigned.map(|parts| parts.into_iter().flat_map(|part| part.partitions).collect());
                ($response.error_code, $response.member_epoch, $response.heartbeat_interval_ms, assigned)
            }};
        }
        match self.kind {
            Consumer => {
                let topic_id = wire_uuid(harness.env.image.topic("in").unwrap().id);
                let owned = message!(TopicPartitions { topic_id: topic_id, partitions: owned });
                call!(
                    ConsumerGroupHeartbeat,
                    ConsumerGroupHeartbeatRequest {
                        instance_id: client.instance_id.map(Into::into),
                        rebalance_timeout_ms: 60_000,
                        subscribed_topic_names: Some(vec!["in".into()]),
                        topic_partitions: Some(if is_join { Vec::new() } else { vec![owned] }),
                    },
                    |response| response.assignment.map(|assignment| assignment.topic_partitions)
                )
            }
            Share => call!(
                ShareGroupHeartbeat,
                ShareGroupHeartbeatRequest { subscribed_topic_names: Some(vec!["in".into()]) },
                |response| response.assignment.map(|assignment| assignment.topic_partitions)
            ),
            _ => {
                let owned = message!(TaskIds { subtopology_id: "0".into(), partitions: owned });
                call!(
                    StreamsGroupHeartbeat,
                    StreamsGroupHeartbeatRequest {
                        instance_id: client.instance_id.map(Into::into),
                        process_id: Some(client.process.into()),
                        rebalance_timeout_ms: 60_000,
                        topology: is_join.then(|| parse_topology(&["0:", "source=in"])),
                        active_tasks: Some(if is_join { Vec::new() } else { vec![owned] }),
                        standby_tasks: Some(Vec::new()),
                        warmup_tasks: Some(Vec::new()),
                        task_offsets: Some(Vec::new()),
                        task_end_offsets: Some(Vec::new()),
                    },
                    |response| response.active_tasks
                )
            }
        }
    }

    /// Commits one of the member's partitions in the transaction `txn`, on a new connection that it returns.
    fn commit(&mut self, id: &str) -> (ErrorCode, u64) {
        let client = &self.clients[id];
        let partition = message!(TxnOffsetCommitRequestPartition { partition_index: *client.owned.first().unwrap() });
        let request = message!(TxnOffsetCommitRequest {
            transactional_id: "txn".into(),
            group_id: "g".into(),
            member_id: id.into(),
            generation_id_or_member_epoch: client.epoch,
            topics: vec![message!(TxnOffsetCommitRequestTopic { name: "in".into(), partitions: vec![partition] })],
        });
        self.last_connection += 1;
        self.harness.connection = Some(Connection::new(ConnectionId(self.last_connection), 0));
        let (response, _) = self.harness.call(4, request, |context| Input::TxnOffsetCommit(context, None));
        let Response::TxnOffsetCommit(response) = response else { panic!("{response:?}") };
        (ErrorCode::from_code(response.topics[0].partitions[0].error_code).unwrap(), self.last_connection)
    }
}

fn setting(group_type: GroupType, name: &str) -> String {
    format!("group.{}.{name}", group_type.name())
}

#[test]
fn waiting_member_has_a_shorter_interval_for_ten_seconds() {
    for group_type in [Consumer, Streams] {
        let mut group = Group::of_two(group_type, &[]);
        assert_eq!(group.client("a").interval_ms, 500);
        // Neither member releases anything.
        group.client("a").next_heartbeat = None;
        group.client("b").next_heartbeat = None;
        group.join("c");
        group.run(9_900);
        assert_eq!(group.client("c").interval_ms, 100);
        group.run(100);
        assert_eq!(group.client("c").interval_ms, 500);
    }
}

#[test]
fn first_start_and_scale_out_take_less_than_a_second() {
    for group_type in TYPES {
        let mut group = Group::new(group_type, &[], 4);
        group.join("a");
        assert!(group.ms_until("a", 4) <= 200, "{group_type:?}");
        group.join("b");
        assert!(group.ms_until("b", 2) <= 600, "{group_type:?}");
    }
}

#[test]
fn streams_group_with_offsets_keeps_the_whole_initial_delay() {
    let mut group = Group::of_two(Streams, &[]);
    assert_eq!(group.commit("a").0, ErrorCode::None);
    let Harness { coordinator, env, .. } = &group.harness;
    let records = coordinator.end_transaction(&env.image, ProducerId(0), true);
    group.harness.write_all(&records);
    group.clients.clear();
    group.run(46_000);
    group.join("c");
    assert_eq!(group.client("c").interval_ms, 500, "each response has a status, which the client logs");
    assert_eq!(group.ms_until("c", 4), 3_000);
}

#[test]
fn configured_interval_is_obeyed_even_if_it_equals_the_default() {
    for group_type in TYPES {
        for (name, value, expected) in [
            ("heartbeat.interval.ms", "5000", 5_000),
            ("min.heartbeat.interval.ms", "100", 5_000),
            ("max.size", "9", 100),
        ] {
            let mut group = Group::new(group_type, &[(&setting(group_type, name), value)], 4);
            group.join("a");
            if group_type == Consumer {
                group.join("b");
            }
            let waiting = group.clients.values().last().unwrap();
            assert_eq!(waiting.interval_ms, expected, "{group_type:?} {name}");
        }
    }
}

#[test]
fn member_that_gives_up_on_a_heartbeat_gets_the_nominal_interval_for_five_minutes() {
    let mut group = Group::of_two(Consumer, &[]);
    let id = ConnectionId(group.client("b").connection);
    let closed = ClosedConnection { id, client_hash: 0, has_fetched: false, has_pending_heartbeat: true };
    group.harness.input(Input::Connection(ConnectionEvent::Closed(closed)));
    // The broker is still slow.
    group.move_away("b", 2_000);
    group.run(299_000);
    assert_eq!([group.client("a").interval_ms, group.client("b").interval_ms], [500, 5_000]);
    group.run(1_000);
    assert_eq!(group.client("b").interval_ms, 500);
}

#[test]
fn distant_member_gets_time_for_a_new_connection_unless_the_interval_is_configured() {
    for group_type in TYPES {
        let mut group = Group::of_two(group_type, &[]);
        for (setup_ms, expected) in [(30, 500), (2_500, 3_750), (20_000, 15_000), (0, 500)] {
            group.move_away("b", setup_ms);
            assert_eq!([group.client("a").interval_ms, group.client("b").interval_ms], [500, expected]);
        }

        let mut group = Group::of_two(group_type, &[(&setting(group_type, "heartbeat.interval.ms"), "5000")]);
        group.move_away("b", 20_000);
        assert_eq!(group.client("b").interval_ms, 5_000);
    }
}

#[test]
fn distant_member_gets_that_time_while_it_waits_too() {
    let mut group = Group::of_two(Consumer, &[]);
    group.join("c");
    assert_eq!(group.client("c").interval_ms, 100);
    group.move_away("c", 300);
    assert_eq!(group.client("c").interval_ms, 450);
}

#[test]
fn distant_member_has_longer_to_reconnect() {
    for group_type in TYPES {
        let mut group = Group::of_two(group_type, &[]);
        group.move_away("b", 2_000);
        group.kill("b");
        assert_eq!(group.ms_until("a", 4), 14_600, "{group_type:?}");
    }
}

#[test]
fn only_a_join_waits_for_the_commits_of_its_group() {
    let mut group = Group::of_two(Consumer, &[]);
    let last_lsn = |group: &Group| group.harness.log.last().unwrap().0;
    let assigned_at = last_lsn(&group);
    assert_eq!(group.commit("b").0, ErrorCode::None);
    let Harness { coordinator, env, .. } = &group.harness;
    let required = [0, group.clients["a"].epoch].map(|epoch| coordinator.heartbeat_lsn(env, "g", epoch));
    assert_eq!(required, [last_lsn(&group), assigned_at]);
}

#[test]
fn intervals_grow_with_the_members() {
    let timing = GroupConfig::default().consumer_timing();
    let assignment_intervals = [99, 100].map(|count| pace::assignment_interval_ms(timing, count));
    assert_eq!(assignment_intervals, [0, 1_000]);
    let intervals = [1, 1_000, 1_001, 4_000, 8_000, 8_001, usize::MAX / 2]
        .map(|count| [false, true].map(|is_waiting| pace::heartbeat_interval_ms(timing, count, is_waiting)));
    let expected = [[500, 100], [500, 100], [1_000, 200], [2_000, 400], [4_000, 800], [5_000, 1_000], [5_000, 1_000]];
    assert_eq!(intervals, expected);
}

#[test]
fn killed_member_is_removed_after_three_seconds() {
    for group_type in TYPES {
        let mut group = Group::of_two(group_type, &[]);
        group.kill("b");
        assert_eq!(group.ms_until("a", 4), 3_100, "{group_type:?}");
        assert!(group.causes().contains(&Cause::Disconnected("b".into())));
        assert_eq!(group.reconnect("b"), ErrorCode::FencedMemberEpoch);
        if group_type != Share {
            assert_eq!(group.commit("b").0, ErrorCode::UnknownMemberId);
        }
        group.join("b");
        group.ms_until("b", 2);
    }
}

#[test]
fn member_gets_ten_seconds_unless_its_client_closes_a_fetching_connection_within_a_second() {
    for (process, gap_ms, is_confirmed) in
        [("b", -900, true), ("b", 900, true), ("b", -1_100, false), ("b", 1_100, false), ("other", 0, false)]
    {
        let mut group = Group::of_two(Consumer, &[]);
        if gap_ms < 0 {
            group.close_fetches(process);
            group.run(-gap_ms);
            group.close_heartbeats("b");
        } else {
            group.close_heartbeats("b");
            group.run(gap_ms);
            group.close_fetches(process);
        }
        let ms = gap_ms.max(0) + group.ms_until("a", 4);
        let expected_ms = if is_confirmed { 3_000 } else { 10_000 };
        assert!((expected_ms..=expected_ms + 200).contains(&ms), "{process} {gap_ms}: {ms}");
    }
}

#[test]
fn member_that_reconnects_in_time_stays() {
    for group_type in TYPES {
        let mut group = Group::of_two(group_type, &[]);
        let old_connection = group.client("b").connection;
        group.kill("b");
        group.run(2_900);
        assert_eq!(group.reconnect("b"), ErrorCode::None);
        // A close that is noticed late concerns nobody.
        group.close(old_connection, "b", true);
        group.client("b").next_heartbeat = None;
        group.run(40_000);
        assert_eq!(group.members(), ["a", "b"]);
    }
}

#[test]
fn outage_of_all_members_removes_none() {
    for group_type in TYPES {
        let mut group = Group::of_two(group_type, &[]);
        group.kill("b");
        group.run(1_000);
        group.kill("a");
        group.run(10_000);
        assert_eq!(group.reconnect("a"), ErrorCode::None);
        group.run(20_000);
        assert_eq!(group.reconnect("b"), ErrorCode::None);
    }
}

#[test]
fn new_member_is_a_witness_three_seconds_after_it_has_joined() {
    for group_type in TYPES {
        let mut group = Group::of_two(group_type, &[]);
        group.kill("a");
        group.kill("b");
        group.run(10_000);
        group.join("c");
        group.run(2_900);
        assert_eq!(group.members(), ["a", "b", "c"]);
        assert_eq!(group.ms_until("c", 4), 200, "{group_type:?}");
    }
}

#[test]
fn switch_or_a_configured_session_timeout_keeps_the_whole_session() {
    for group_type in TYPES {
        let timeout = setting(group_type, "session.timeout.ms");
        for setting in [("group.disconnect.detection.enable", "false"), (&timeout, "45000")] {
            let mut group = Group::of_two(group_type, &[setting]);
            group.kill("b");
            assert!(group.ms_until("a", 4) > 44_000, "{group_type:?} {setting:?}");
            assert!(group.causes().contains(&Cause::SessionTimedOut("b".into())));
            assert_eq!(group.reconnect("b"), ErrorCode::UnknownMemberId);
        }
    }
}

#[test]
fn member_is_removed_after_its_host_has_been_silent_for_ten_seconds() {
    for group_type in TYPES {
        let mut group = Group::of_two(group_type, &[]);
        group.silence(["b"]);
        assert_eq!(group.ms_until("a", 4), 6_100, "{group_type:?}");
        assert!(group.causes().contains(&Cause::Unreachable("b".into())));
        assert_eq!(group.heartbeat("b"), ErrorCode::FencedMemberEpoch);
    }
}

#[test]
fn paused_member_stays_if_its_host_answers_again() {
    let mut group = Group::of_two(Consumer, &[]);
    group.silence(["b"]);
    group.run(5_000);
    let id = ConnectionId(group.client("b").connection);
    group.harness.input(Input::Connection(ConnectionEvent::Resumed(id)));
    group.run(30_000);
    assert_eq!(group.members(), ["a", "b"]);
}

#[test]
fn outage_of_the_brokers_network_removes_none() {
    let mut group = Group::of_two(Consumer, &[]);
    group.silence(["a", "b"]);
    group.run(10_000);
    assert_eq!(group.heartbeat("a"), ErrorCode::None);
    group.run(20_000);
    assert_eq!(group.heartbeat("b"), ErrorCode::None);
}

#[test]
fn transaction_of_a_lost_host_is_aborted() {
    let mut group = Group::of_two(Streams, &[]);
    assert_eq!(group.commit("b").0, ErrorCode::None);
    group.silence(["b"]);
    group.ms_until("a", 4);
    assert!(matches!(&group.harness.effects[..], [Effect::AbortTransaction { id, .. }] if id.as_str() == "txn"));
}

#[test]
fn member_that_died_before_a_restart_of_the_broker_is_replaced_at_once() {
    for (group_type, instance_id) in [(Consumer, Some("one")), (Streams, Some("one")), (Streams, None)] {
        let mut group = Group::new(group_type, &[], 4);
        assert_eq!(group.join_as("a", "p", instance_id), ErrorCode::None);
        group.run(1_000);
        group.clients.clear();
        group.harness.restart();
        assert_eq!(group.join_as("b", "p", instance_id), ErrorCode::None);
        assert_eq!((group.members(), group.counts(["b"])), (vec!["b"], [4]), "{group_type:?}");

        if instance_id.is_some() {
            group.harness.restart();
            assert_eq!(group.reconnect("b"), ErrorCode::None);
            assert_eq!(group.join_as("twin", "p", instance_id), ErrorCode::UnreleasedInstanceId);
        }
    }
}

#[test]
fn restart_of_the_broker_forgets_closed_connections() {
    let mut group = Group::of_two(Consumer, &[]);
    group.kill("b");
    group.harness.restart();
    assert!(group.ms_until("a", 4) >= 45_000);
}

#[test]
fn static_member_is_replaced_once_it_is_disconnected_but_never_removed_early() {
    for group_type in [Consumer, Streams] {
        let mut group = Group::new(group_type, &[], 4);
        group.join("a");
        assert_eq!(group.join_as("b", "b", Some("one")), ErrorCode::None);
        group.run(2_000);
        let owned = group.client("b").owned.clone();
        assert_eq!(group.join_as("twin", "b", Some("one")), ErrorCode::UnreleasedInstanceId);

        group.kill("b");
        group.run(30_000);
        assert_eq!(group.join_as("c", "b", Some("one")), ErrorCode::None);
        assert_eq!((owned.len(), &group.client("c").owned), (2, &owned));
        assert!(group.causes().contains(&Cause::Replaced("b".into())));
        assert_eq!(group.reconnect("b"), ErrorCode::FencedInstanceId);
        assert_eq!(group.commit("b").0, ErrorCode::UnknownMemberId);
    }
}

#[test]
fn replacement_completes_the_revocation_of_its_predecessor() {
    for group_type in [Consumer, Streams] {
        let mut group = Group::new(group_type, &[], 4);
        assert_eq!(group.join_as("a", "a", Some("one")), ErrorCode::None);
        group.run(1_000);
        group.join("b");
        let (.., assigned) = group.send_heartbeat("a");
        assert_eq!(assigned.unwrap().len(), 2);
        group.kill("a");
        assert_eq!(group.join_as("c", "a", Some("one")), ErrorCode::None);
        group.run(100);
        assert_eq!(group.counts(["b", "c"]), [2, 2]);
    }
}

#[test]
fn restarted_stream_thread_replaces_only_its_own_disconnected_member() {
    let mut group = Group::of_two(Streams, &[("group.streams.max.size", "2")]);
    assert_eq!(group.join_as("twin", "b", None), ErrorCode::GroupMaxSizeReached);
    group.close_heartbeats("b");
    assert_eq!(group.join_as("stranger", "other", None), ErrorCode::GroupMaxSizeReached);

    let epoch = group.client("a").epoch;
    assert_eq!(group.join_as("c", "b", None), ErrorCode::None);
    assert_eq!(group.clients["c"].owned, group.clients["b"].owned);
    group.run(1_000);
    assert_eq!(group.client("a").epoch, epoch, "the others see no rebalance");
    assert_eq!(group.members(), ["a", "c"]);
}

#[test]
fn dead_member_that_never_fetched_does_not_hold_up_work() {
    for (group_type, assignor) in [(Consumer, "sticky"), (Streams, "sticky"), (Streams, "highly_available")] {
        let mut group = Group::new(group_type, &[("group.streams.assignors", assignor)], 1);
        for id in ["a", "b", "c"] {
            group.join(id);
            group.run(1_000);
        }
        assert_eq!(group.counts(["a", "b", "c"]), [1, 0, 0]);
        group.close_heartbeats("b");
        group.run(10_000);
        assert_eq!(group.members(), ["a", "c"]);
        group.kill("a");
        assert!(group.ms_until("c", 1) < 5_000, "{group_type:?} {assignor}");
    }
}

#[test]
fn member_that_dies_while_it_waits_for_its_first_work_is_removed() {
    for group_type in [Consumer, Streams] {
        let mut group = Group::new(group_type, &[("group.streams.assignors", "sticky")], 4);
        group.join("a");
        group.run(1_000);
        group.kill("a");
        group.join("b");
        group.run(1_500);
        group.close_heartbeats("b");
        group.join("c");
        assert_eq!(group.ms_until("c", 4), 3_100, "{group_type:?}");
    }
}

#[test]
fn lasting_status_is_not_repeated_more_often_than_in_kafka() {
    let mut group = Group::new(Streams, &[("group.streams.rack.aware.assignment.tags", "zone")], 4);
    group.join("a");
    assert_eq!(group.client("a").interval_ms, 5_000);
}

#[test]
fn first_transaction_of_a_dead_stream_thread_is_found_by_its_name() {
    let mut group = Group::new(Streams, &[], 4);
    group.join("a");
    assert_eq!(group.join_as("b", "app-StreamThread-2-consumer", None), ErrorCode::None);
    group.run(2_000);
    group.kill("b");
    group.ms_until("a", 4);
    let [Effect::AbortTransaction { id, .. }] = &group.harness.effects[..] else { panic!() };
    // The test's process id is its client id.
    assert_eq!(id.as_str(), "g-app-StreamThread-2-consumer-2");
}

#[test]
fn transaction_is_aborted_with_its_streams_member_if_the_producer_is_gone_too() {
    for (group_type, is_producer_gone) in [(Streams, true), (Streams, false), (Consumer, true)] {
        let mut group = Group::of_two(group_type, &[]);
        let (code, producer_connection) = group.commit("b");
        assert_eq!(code, ErrorCode::None);
        group.kill("b");
        if is_producer_gone {
            group.close(producer_connection, "producer", false);
        }
        let abort = Effect::AbortTransaction { id: "txn".into(), started_by: group.harness.env.wall() };
        group.run(2_900);
        assert_eq!(group.harness.effects, []);
        group.ms_until("a", 4);
        let expected = (group_type == Streams && is_producer_gone).then_some(abort);
        assert_eq!(group.harness.effects, expected.as_slice());
    }
}
