//! The invariants of a member's departure from a consumer, share or streams group. They are checked against the
//! broker's inputs, replies and journal, without the coordinator's own record of connections.
//!
//! - A member is removed only if it leaves, exceeds a timeout, or is disconnected: its heartbeat connection has closed
//!   or fallen silent, and no heartbeat of it has been accepted since.
//! - A disconnected member is removed before its session timeout only if that timeout is the default, the member is
//!   dynamic, and a witness has outlasted it by 3 s. It gets 10 s unless it had no work or has closed a fetching
//!   connection too.
//! - A member is replaced only if it has left temporarily, is disconnected, or has sent nothing since a restart. A
//!   dynamic member is replaced only by the same stream thread.
//! - A member that was removed or replaced cannot commit. If its producer's connection has closed, its transaction is
//!   aborted in the same commit batch.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use streamkeeper_base::config::Config;
use streamkeeper_base::types::{GroupId, MemberId, TransactionalId};
use streamkeeper_protocol::member_epoch::{JOIN_EPOCH, LEAVE_EPOCH, LEAVE_STATIC_EPOCH};
use streamkeeper_state::ConnectionId;
use streamkeeper_state::coordinator::{ConnectionEvent, GroupType, Record};
use streamkeeper_storage::journal::{Entry, Item};

use super::classic_departures::ClassicModel;
use super::coverage::Coverage;
use super::fault_profile::has_default_sessions;
use super::node::Decided;
use super::traffic::{Close, MemberRequest, Process, RequestKind, Traffic};
use super::world::RequestId;
use crate::engine::Engine;
use crate::persist;

/// The shortest time for which a member must be disconnected before it is removed.
const GRACE_MS: i64 = 3_000;
/// The same without a closed fetching connection.
pub(super) const LONG_GRACE_MS: i64 = 10_000;
/// Two connections count as closed together within this.
const TOGETHER_MS: i64 = 1_000;

#[derive(Default)]
pub(super) struct DepartureChecker {
    /// The process of every member id that the broker has seen.
    processes: BTreeMap<MemberId, Process>,
    left_temporarily: BTreeSet<MemberId>,
    broker: BrokerModel,
}

/// What has happened since the broker started.
#[derive(Default)]
struct BrokerModel {
    started_at: i64,
    session_timeout_ms: i64,
    detects_disconnects: bool,
    removes_early: bool,
    /// A batch is checked once all of its requests have replies, which tell whether they were accepted.
    unchecked: VecDeque<Batch>,
    is_accepted: BTreeMap<RequestId, Option<bool>>,
    /// The members that have had a heartbeat accepted.
    members: BTreeMap<MemberId, MemberModel>,
    departed: BTreeSet<MemberId>,
    /// The client and the time of each close of a fetching connection.
    fetcher_closes: BTreeSet<(u64, i64)>,
    has_proxy_cost_a_member: bool,
    input_count: u64,
    classic: ClassicModel,
}

struct Batch {
    at: i64,
    decided: Decided,
    departures: Vec<Departure>,
    /// The transactions that are open after the batch. Empty if there are no departures.
    open_transactions: Vec<TransactionalId>,
}

#[derive(Debug)]
struct Departure {
    member: MemberId,
    /// The member that joins in the same journal entry.
    successor: Option<MemberId>,
}

/// A time, and the number of inputs until then.
#[derive(Clone, Copy, Debug)]
pub(super) struct Moment {
    pub(super) at: i64,
    pub(super) input_count: u64,
}

#[derive(Debug)]
struct MemberModel {
    group: GroupId,
    /// As of the last accepted heartbeat.
    process: Process,
    renewed_at: i64,
    connection: ConnectionId,
    connected: Moment,
    /// Whether the member has joined on this connection.
    has_joined: bool,
    disconnect: Option<Disconnect>,
    /// The connection of the last transactional commit, and whether it has closed.
    producer: Option<(ConnectionId, bool)>,
}

#[derive(Clone, Copy, Debug)]
struct Disconnect {
    since: Moment,
    is_by_proxy: bool,
    is_silent: bool,
    has_witness: bool,
}

impl DepartureChecker {
    /// A restart renews all sessions, and the broker forgets all connections.
    pub(super) fn on_restart(&mut self, config: &Config, now: i64) {
        self.broker = BrokerModel {
            started_at: now,
            session_timeout_ms: config.group_streams_session_timeout_ms.into(),
            detects_disconnects: config.group_disconnect_detection_enable,
            removes_early: config.group_disconnect_detection_enable && has_default_sessions(config),
            ..BrokerModel::default()
        };
    }

    /// Whether the session of this member may end early, which only this checker can judge.
    pub(super) fn may_remove_early(&self, member: &str) -> bool {
        let Some(process) = self.processes.get(member).filter(|process| !process.is_static) else { return false };
        if process.is_classic() { self.broker.detects_disconnects } else { self.broker.removes_early }
    }

    pub(super) fn on_batch(&mut self, decided: Decided, entries: &[Entry], engine: &Engine, now: i64) {
        for traffic in &decided.traffic {
            let Traffic::Member(request) = traffic else { continue };
            self.broker.is_accepted.insert(request.id, None);
            self.processes.insert(request.member.clone(), request.sender.process);
            // A crash can lose the reply to a leave that is durable.
            if request.kind == (RequestKind::Heartbeat { epoch: LEAVE_STATIC_EPOCH }) {
                self.left_temporarily.insert(request.member.clone());
            }
        }
        let departures: Vec<_> = entries.iter().flat_map(|entry| self.departures_in(entry)).collect();
        let open_transactions =
            if departures.is_empty() { Vec::new() } else { engine.transactions.hard.open_transactions() };
        self.broker.unchecked.push_back(Batch { at: now, decided, departures, open_transactions });
    }

    pub(super) fn on_reply(&mut self, id: RequestId, is_accepted: bool) {
        if let Some(outcome) = self.broker.is_accepted.get_mut(&id) {
            outcome.get_or_insert(is_accepted);
        }
    }

    /// Checks the batches whose replies are known.
    pub(super) fn check(&mut self, coverage: &mut Coverage) {
        while let Some(batch) = self.broker.next_answered() {
            self.check_batch(batch, coverage);
        }
    }

    fn departures_in(&self, entry: &Entry) -> Vec<Departure> {
        let deleted = entry.items.iter().filter_map(|item| match item {
            Item::Delete { key } => {
                member_of(key).filter(|member| self.processes.get(member).is_some_and(|it| !it.is_classic()))
            }
            _ => None,
        });
        let departures = deleted.map(|member| {
            let successor = entry
                .items
                .iter()
                .find_map(|item| if let Item::Put { key, .. } = item { member_of(key) } else { None });
            Departure { member, successor }
        });
        departures.filter(|departure| departure.successor.as_ref() != Some(&departure.member)).collect()
    }

    fn check_batch(&mut self, batch: Batch, coverage: &mut Coverage) {
        let Batch { at, decided, mut departures, open_transactions } = batch;
        // The departed members whose transactions must be aborted.
        let mut abandoned = BTreeSet::new();
        for traffic in &decided.traffic {
            self.broker.input_count += 1;
            let now = Moment { at, input_count: self.broker.input_count };
            let request = match traffic {
                Traffic::Member(request) => request,
                Traffic::Close(close) => {
                    self.broker.on_close(*close, now);
                    continue;
                }
                Traffic::OtherRequest => continue,
            };
            let is_accepted = self.broker.is_accepted[&request.id] == Some(true);
            self.broker.classic.on_request(request, is_accepted, now, coverage);
            match request.kind {
                RequestKind::Heartbeat { epoch } if is_accepted => {
                    let is_caused = |departure: &mut Departure| match epoch {
                        LEAVE_EPOCH => departure.member == request.member && departure.successor.is_none(),
                        JOIN_EPOCH => self.may_replace(request, departure, coverage),
                        _ => false,
                    };
                    for departure in departures.extract_if(.., is_caused).collect::<Vec<_>>() {
                        abandoned.extend(self.broker.depart(departure.member));
                    }
                    if epoch >= JOIN_EPOCH {
                        self.broker.on_heartbeat(request, epoch == JOIN_EPOCH, now, coverage);
                    }
                }
                RequestKind::Heartbeat { .. } | RequestKind::ClassicJoin | RequestKind::Classic => {}
                RequestKind::OffsetCommit => self.broker.check_commit(request, is_accepted, coverage),
                RequestKind::TxnOffsetCommit => {
                    self.broker.check_commit(request, is_accepted, coverage);
                    self.broker.on_transactional_commit(request, is_accepted);
                    // Even a rejected commit can start another transaction.
                    abandoned.remove(&request.member);
                }
            }
        }

        // Timers fire after the requests.
        self.broker.classic.check(decided.causes, at, coverage);
        for Departure { member, successor } in departures {
            let model = self.broker.members.get(&member);
            assert_eq!(successor, None, "{member} was replaced at {at}: {model:?}");
            if !decided.overdue_revocations.contains(&member) {
                self.broker.check_removal(&member, at, coverage);
            }
            abandoned.extend(self.broker.depart(member));
        }
        for member in abandoned {
            let is_open = open_transactions.iter().any(|id| **id == *member);
            assert!(!is_open, "the transaction of {member} is still open after its departure at {at}");
            coverage.hit("a member departs after its producer has closed its connection");
        }
    }

    /// Whether `join` is the cause of `departure`, and entitled to it.
    fn may_replace(&self, join: &MemberRequest, departure: &Departure, coverage: &mut Coverage) -> bool {
        if departure.successor.as_ref() != Some(&join.member) {
            return false;
        }
        if self.left_temporarily.contains(&departure.member) {
            return true;
        }
        let is_connected = self.broker.members.get(&departure.member).is_some_and(|member| member.disconnect.is_none());
        if is_connected || !self.broker.detects_disconnects {
            return false;
        }
        let process = self.processes[&departure.member];
        let successor = join.sender.process;
        coverage.hit(if process.is_static {
            "a disconnected static member is replaced"
        } else {
            "a disconnected dynamic member is replaced"
        });
        let is_same_thread = process.group_type == GroupType::Streams && process.client_hash == successor.client_hash;
        process.is_static == successor.is_static && (process.is_static || is_same_thread)
    }
}

impl BrokerModel {
    fn next_answered(&mut self) -> Option<Batch> {
        let is_answered = |traffic: &Traffic| match traffic {
            Traffic::Member(request) => self.is_accepted[&request.id].is_some(),
            Traffic::OtherRequest | Traffic::Close(_) => true,
        };
        let is_ready = self.unchecked.front()?.decided.traffic.iter().all(is_answered);
        if is_ready { self.unchecked.pop_front() } else { None }
    }

    fn on_close(&mut self, Close { event, is_by_proxy }: Close, now: Moment) {
        if !self.detects_disconnects {
            return;
        }
        self.classic.on_event(event, now);
        let (id, since, is_silent) = match event {
            ConnectionEvent::Closed(connection) => {
                if connection.has_fetched {
                    self.fetcher_closes.insert((connection.client_hash, now.at));
                }
                (connection.id, Some(now), false)
            }
            ConnectionEvent::Silent(id, silence_ms) => (id, Some(Moment { at: now.at - silence_ms, ..now }), true),
            ConnectionEvent::Resumed(id) => (id, None, true),
        };
        for member in self.members.values_mut() {
            if member.connection == id {
                match (since, member.disconnect) {
                    (Some(since), None) => {
                        member.disconnect = Some(Disconnect { since, is_by_proxy, is_silent, has_witness: false });
                    }
                    (None, Some(Disconnect { is_silent: true, .. })) => {
                        (member.disconnect, member.connected, member.has_joined) = (None, now, false);
                    }
                    _ => {}
                }
            }
            if let Some((producer_id, is_closed)) = &mut member.producer {
                *is_closed |= *producer_id == id;
            }
        }
    }

    fn on_heartbeat(&mut self, request: &MemberRequest, is_join: bool, now: Moment, coverage: &mut Coverage) {
        self.departed.remove(&request.member);
        let previous = self.members.remove(&request.member);
        let connection = request.sender.heartbeat;
        let (connected, has_joined) = match &previous {
            Some(previous) if previous.connection == connection && previous.disconnect.is_none() => {
                (previous.connected, previous.has_joined)
            }
            _ => (now, is_join && previous.is_none()),
        };
        let others = self.members.values_mut().filter(|other| other.group == request.group);
        for disconnect in others.filter_map(|other| other.disconnect.as_mut()) {
            let is_independent = has_joined || connected.input_count < disconnect.since.input_count;
            disconnect.has_witness |= is_independent && now.at >= connected.at.max(disconnect.since.at) + GRACE_MS;
        }
        if let Some(previous) = &previous {
            self.record_return(previous, now.at, coverage);
        }
        let member = MemberModel {
            group: request.group.clone(),
            process: request.sender.process,
            renewed_at: now.at,
            connection,
            connected,
            has_joined,
            disconnect: None,
            producer: previous.and_then(|previous| previous.producer).filter(|_| !is_join),
        };
        self.members.insert(request.member.clone(), member);
    }

    /// Records which guard has kept a member that was disconnected for long enough to be removed.
    fn record_return(&self, member: &MemberModel, now: i64, coverage: &mut Coverage) {
        let Some(disconnect) = member.disconnect else { return };
        if !self.removes_early || member.process.is_static || now < disconnect.since.at + GRACE_MS {
            return;
        }
        let has_closed_fetcher = self.has_closed_fetcher(member, disconnect);
        if disconnect.has_witness && !has_closed_fetcher {
            coverage.hit("a stalled member stays in its group");
        }
        let mut others = self.members.values().filter(|other| other.group == member.group).peekable();
        let is_last_to_return = others.peek().is_some() && others.all(|other| other.disconnect.is_none());
        if disconnect.is_by_proxy && has_closed_fetcher && is_last_to_return && !self.has_proxy_cost_a_member {
            coverage.hit("a proxy restart removes nobody");
        }
    }

    fn has_closed_fetcher(&self, member: &MemberModel, disconnect: Disconnect) -> bool {
        let close = |offset_ms: i64| (member.process.client_hash, disconnect.since.at + offset_ms);
        self.fetcher_closes.range(close(-TOGETHER_MS)..=close(TOGETHER_MS)).next().is_some()
    }

    fn check_commit(&self, request: &MemberRequest, is_accepted: bool, coverage: &mut Coverage) {
        if self.departed.contains(&request.member) {
            assert!(!is_accepted, "a member has committed after its departure: {request:?}");
            coverage.hit("a commit of a removed member is rejected");
        }
    }

    fn on_transactional_commit(&mut self, request: &MemberRequest, is_accepted: bool) {
        if let Some(member) = self.members.get_mut(&request.member) {
            member.producer = is_accepted.then_some((request.sender.producer, false));
        }
    }

    /// Checks a removal by the session timer.
    fn check_removal(&mut self, member_id: &MemberId, at: i64, coverage: &mut Coverage) {
        let member = self.members.get(member_id);
        if at >= member.map_or(self.started_at, |member| member.renewed_at) + self.session_timeout_ms {
            return;
        }
        let Some((member, disconnect)) = member.and_then(|member| Some((member, member.disconnect?))) else {
            panic!("{member_id} was removed at {at} without being disconnected: {member:?}");
        };
        let is_confirmed =
            !disconnect.is_silent && (!member.process.has_work || self.has_closed_fetcher(member, disconnect));
        let has_classic_witness = self.classic.has_witness(&member.group, disconnect.since, GRACE_MS, at, true);
        let guards = [
            (self.removes_early, "its session timeout is set"),
            (!member.process.is_static, "it is static"),
            (at >= disconnect.since.at + GRACE_MS, "it had no time to reconnect"),
            (is_confirmed || at >= disconnect.since.at + LONG_GRACE_MS, "it may still fetch"),
            (disconnect.has_witness || has_classic_witness, "there is no witness"),
        ];
        for (holds, objection) in guards {
            assert!(holds, "{member_id} was removed at {at} although {objection}: {member:?}");
        }
        coverage.hit(match member.process.group_type {
            _ if disconnect.is_silent => "a member is removed for its silent host",
            GroupType::Streams => "a streams member is removed for its closed connections",
            GroupType::Share => "a share member is removed for its closed connections",
            _ => "a consumer is removed for its closed connections",
        });
        self.has_proxy_cost_a_member |= disconnect.is_by_proxy;
    }

    /// Forgets a member. Returns its id if its producer's connection has closed.
    fn depart(&mut self, member_id: MemberId) -> Option<MemberId> {
        self.departed.insert(member_id.clone());
        let (_, is_closed) = self.members.remove(&member_id)?.producer?;
        is_closed.then_some(member_id)
    }
}

/// Returns the member if the key is that of a member's metadata.
fn member_of(key: &[u8]) -> Option<MemberId> {
    match persist::read(key, None).ok()?.1 {
        persist::Record::Coordinator(
            Record::ConsumerGroupMemberMetadata { member, .. }
            | Record::ShareGroupMemberMetadata { member, .. }
            | Record::StreamsGroupMemberMetadata { member, .. },
        ) => Some(member),
        _ => None,
    }
}
