//! The simulation's event loop, virtual clock and network, which delays, drops and duplicates messages. Other faults
//! are injected in [`super::faults`] and [`super::sockets`].

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use streamkeeper_base::config::Config;
use streamkeeper_base::types::Rng;
use streamkeeper_state::Limits;

use super::actor::{Actor, Duplication, SimContext, SimRequest};
use super::departures::DepartureChecker;
use super::fault_profile::{FaultProfile, with_short_sessions};
use super::invariants::InvariantChecker;
use super::member::Member;
use super::node::{Node, SessionEvent, Storage};
use super::recovery::assert_same;
use super::sockets::Sockets;
use super::streams_invariants::StreamsChecker;
use super::traffic::{self, Close, Process, Sender};
use super::workload::Workload;
use crate::{Durability, Reply, Unavailable};

/// The clients' request timeout.
pub(super) const REQUEST_TIMEOUT_MS: i64 = 4_000;
/// Maximum network delay of a request or reply.
pub(super) const DELAY_MS_MAX: i64 = 2 * REQUEST_TIMEOUT_MS;

/// Identifies a request: the client's index and the request's number.
pub(super) type RequestId = (usize, u64);

pub(super) enum Event {
    Request(RequestId, SimRequest, Option<Sender>),
    /// The broker learns that a connection has closed, fallen silent or resumed.
    Close(Close),
    Reply(RequestId, Option<Reply>),
    /// The client's request times out.
    TimedOut(RequestId),
    Fault,
    ConnectionFault,
    BrokerStart,
    /// Disk space is freed.
    DiskFreed,
}

/// A client's connection to the broker.
#[derive(Clone, Copy, Default)]
pub(super) struct Connection {
    /// The number of the request in flight.
    pub(super) in_flight: Option<u64>,
    /// The arrival time of the last request sent. Requests on a connection are not reordered.
    arrives_at: i64,
    /// The client process is paused until this time, as in a long garbage collection.
    pub(super) frozen_until: i64,
}

/// The whole state of a simulation run.
pub(super) struct World {
    pub(super) ctx: SimContext,
    pub(super) rng: Rng,
    pub(super) profile: FaultProfile,
    pub(super) config: Arc<Config>,
    pub(super) node: Option<Node>,
    pub(super) storage: Storage,
    /// Whether an injected storage fault may make the broker fail.
    pub(super) may_fail: bool,
    /// Whether the next crash is a power loss.
    pub(super) is_power_loss_pending: bool,
    members: Vec<Member>,
    others: Vec<Box<dyn Actor>>,
    pub(super) connections: Vec<Connection>,
    pub(super) sockets: Vec<Sockets>,
    pub(super) checker: InvariantChecker,
    pub(super) departures: DepartureChecker,
    pub(super) streams_checkers: Vec<StreamsChecker>,
    pub(super) length_ms_min: i64,
    pub(super) limits: Limits,
    queue: BTreeMap<(i64, u64), Event>,
    last_id: u64,
    steps: u64,
    /// The number of steps between recovery checks.
    recovery_check_interval: u64,
    trace: DefaultHasher,
    verbose: bool,
}

impl World {
    pub(super) fn new(
        seed: u64,
        ctx: SimContext,
        profile: FaultProfile,
        config: Config,
        workload: Workload,
        verbose: bool,
    ) -> Self {
        let Workload { groups, members, others, length_ms_min, limits } = workload;
        let mut rng = Rng::from_seed(!seed);
        let recovery_check_interval = 32 << rng.below(5);
        let mut world = Self {
            rng,
            profile,
            config: Arc::new(config),
            node: None,
            storage: Storage::empty(seed),
            may_fail: false,
            is_power_loss_pending: false,
            connections: vec![Connection::default(); members.len() + others.len()],
            sockets: vec![Sockets::default(); members.len() + others.len()],
            members,
            others,
            departures: DepartureChecker::default(),
            checker: InvariantChecker::new(groups, ctx.session_timeout_ms),
            streams_checkers: ctx.applications.keys().map(|group| StreamsChecker::new(group)).collect(),
            length_ms_min,
            limits,
            ctx,
            queue: BTreeMap::new(),
            last_id: 0,
            steps: 0,
            recovery_check_interval,
            trace: DefaultHasher::new(),
            verbose,
        };
        world.schedule(0, Event::BrokerStart);
        world.schedule(1_000, Event::Fault);
        world.schedule(3_000, Event::ConnectionFault);
        world
    }

    /// A hash of the trace and of the disk's contents.
    pub(super) fn fingerprint(&self) -> u64 {
        let mut trace = self.trace.clone();
        self.storage.disk.contents().hash(&mut trace);
        trace.finish()
    }

    pub(super) fn log(&mut self, fact: impl Hash + Debug) {
        (self.ctx.now, &fact).hash(&mut self.trace);
        if self.verbose {
            eprintln!("{:>9} {fact:?}", self.ctx.now - super::START_MS);
        }
    }

    pub(super) fn schedule(&mut self, ms: i64, event: Event) {
        let id = self.next_id();
        self.queue.insert((self.ctx.now + ms, id), event);
    }

    pub(super) fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    pub(super) fn random_between(&mut self, min: i64, max: i64) -> i64 {
        min + i64::try_from(self.rng.below(u64::try_from(max - min + 1).unwrap())).unwrap()
    }

    pub(super) fn chance_percent(&mut self, percent: u64) -> bool {
        self.rng.below(100) < percent
    }

    /// Returns the client at `index` and the context to call it with.
    pub(super) fn actor(&mut self, index: usize) -> (&mut dyn Actor, &mut SimContext) {
        let actor = match index.checked_sub(self.members.len()) {
            None => &mut self.members[index],
            Some(other) => &mut *self.others[other],
        };
        (actor, &mut self.ctx)
    }

    /// The index of the client that acts next, and the time at which it acts.
    fn next_actor(&self) -> (usize, i64) {
        let members = self.members.iter().map(Actor::next_at);
        let next = members.chain(self.others.iter().map(|actor| actor.next_at())).zip(&self.connections);
        let next = next.map(|(at, connection)| at.max(connection.frozen_until)).enumerate();
        next.min_by_key(|(_, at)| *at).expect("there are clients")
    }

    /// Runs the next event, broker step or client action, then checks the invariants.
    pub(super) fn step(&mut self) {
        self.steps += 1;
        let event_at = self.queue.first_key_value().map_or(i64::MAX, |((at, _), _)| *at);
        let node_at = self.node.as_ref().map_or(i64::MAX, Node::next_at);
        let (actor, actor_at) = self.next_actor();
        let now = event_at.min(node_at).min(actor_at).max(self.ctx.now);
        assert!(now < i64::MAX, "the simulation always has a next step");
        self.ctx.now = now;
        if let Some(node) = &mut self.node {
            node.advance_to(now);
        }
        if event_at <= now {
            let (_, event) = self.queue.pop_first().expect("the queue is not empty");
            self.handle_event(event);
        } else if node_at <= now {
            self.step_broker();
        } else {
            self.step_client(actor);
        }
        if let Some(node) = &self.node {
            self.checker.check_owners(node.engine(), &self.members, &mut self.ctx.coverage);
        }
        if self.steps.is_multiple_of(16) {
            self.verify_logs(false);
        }
        if self.steps.is_multiple_of(self.recovery_check_interval) {
            self.check_recovery();
        }
    }

    fn step_client(&mut self, actor: usize) {
        self.ctx.queued_count = self.node.as_ref().map_or(0, Node::queued_count);
        let (client, ctx) = self.actor(actor);
        // The action may start the process, or end it with a leave.
        let running = client.process();
        if let Some(request) = client.act(ctx) {
            let process = running.or_else(|| client.process());
            self.send(actor, &request, process);
        }
        self.notice_exit(actor);
    }

    fn send(&mut self, actor: usize, request: &SimRequest, process: Option<Process>) {
        let caller = (actor, self.next_id());
        self.connections[actor].in_flight = Some(caller.1);
        if let Some(ms) = self.reconnect_ms(actor) {
            return self.schedule(ms, Event::Reply(caller, None));
        }
        let sender = process.map(|process| self.connect(actor, process));
        self.schedule(REQUEST_TIMEOUT_MS + request.parked_ms_max, Event::TimedOut(caller));
        if self.chance_percent(self.profile.loss_percent) {
            return;
        }
        let is_duplicated = match request.duplication {
            Duplication::Never => false,
            Duplication::Maybe => self.chance_percent(self.profile.duplicate_percent),
            Duplication::Always => true,
        };
        for _ in 0..=u8::from(is_duplicated) {
            let arrival = (self.ctx.now + self.delay()).max(self.connections[actor].arrives_at);
            self.connections[actor].arrives_at = arrival;
            self.sockets[actor].drained_at = self.sockets[actor].drained_at.max(arrival);
            self.schedule(arrival - self.ctx.now, Event::Request(caller, request.clone(), sender));
        }
    }

    /// Picks a network delay: usually short, sometimes longer than the request timeout.
    pub(super) fn delay(&mut self) -> i64 {
        if self.chance_percent(self.profile.delay_percent) {
            self.random_between(100, DELAY_MS_MAX)
        } else {
            self.random_between(0, 20)
        }
    }

    fn handle_event(&mut self, event: Event) {
        if let Event::Reply((actor, _), _) | Event::TimedOut((actor, _)) = &event {
            let frozen_ms = self.connections[*actor].frozen_until - self.ctx.now;
            if frozen_ms > 0 {
                self.schedule(frozen_ms, event);
                return;
            }
        }
        match event {
            Event::Request(caller, request, sender) => {
                if let Some(node) = &mut self.node {
                    node.submit(caller, &request, sender);
                }
            }
            Event::Close(close) => {
                self.log(format!("{close:?}"));
                if let Some(node) = &mut self.node {
                    node.submit_close(close);
                }
            }
            Event::Reply((actor, number), reply) => self.deliver_reply(actor, number, reply),
            Event::TimedOut((actor, number)) => {
                if self.connections[actor].in_flight == Some(number) {
                    self.close_heartbeat_connection(actor);
                }
                self.deliver_reply(actor, number, None);
            }
            Event::Fault => self.inject_fault(),
            Event::ConnectionFault => self.inject_connection_fault(),
            Event::BrokerStart => self.start_broker(),
            Event::DiskFreed => self.storage.disk.set_capacity(u64::MAX),
        }
    }

    fn deliver_reply(&mut self, actor: usize, number: u64, reply: Option<Reply>) {
        if self.connections[actor].in_flight != Some(number) {
            return;
        }
        self.connections[actor].in_flight = None;
        self.log((actor, format!("{reply:?}")));
        let (client, ctx) = self.actor(actor);
        client.on_reply(reply, ctx);
        self.notice_exit(actor);
    }

    fn step_broker(&mut self) {
        let Some(node) = &mut self.node else { return };
        let step_name = match node.step(&mut self.rng, &self.profile) {
            Ok(name) => name,
            Err(failure) => return self.on_broker_failure(&failure),
        };
        if step_name == super::node::OVERTAKING_SYNC {
            self.ctx.coverage.hit(step_name);
        }
        let replies = node.take_replies();
        let entries = node.take_entries();
        for entry in &entries {
            let bytes: usize = entry.items.iter().map(streamkeeper_runtime::persist::stored_bytes).sum();
            assert!(bytes <= 2 * self.limits.decision_bytes, "entry {} has {bytes} bytes", entry.lsn);
        }
        let mut has_changed_topology = false;
        if !entries.is_empty() {
            for checker in &mut self.streams_checkers {
                has_changed_topology |= checker.on_batch(&entries, node.engine(), &mut self.ctx);
            }
        }
        if let Some(decided) = node.take_decided() {
            self.departures.on_batch(decided, &entries, node.engine(), self.ctx.now);
        }
        for (caller, outcome) in &replies {
            self.departures.on_reply(*caller, outcome.as_ref().is_ok_and(traffic::is_accepted));
        }
        self.departures.check(&mut self.ctx.coverage);
        for event in node.take_session_events() {
            match &event {
                SessionEvent::Renewed(member, at) => {
                    self.streams_checkers.iter_mut().for_each(|checker| checker.on_acknowledged(member, *at));
                }
                SessionEvent::Expired(member, _) if self.departures.may_remove_early(member) => continue,
                SessionEvent::Expired(..) => {}
            }
            self.checker.on_session_event(event, &mut self.ctx.coverage);
        }
        self.checker.on_batch(&entries, node.engine());
        let last_lsn = node.engine().last_lsn();
        self.ctx.image = node.image();
        self.log((step_name, last_lsn));
        for (caller, outcome) in replies {
            if matches!(outcome, Err(Unavailable::LowDiskSpace(_))) {
                self.ctx.coverage.hit("a request is rejected for low disk space");
            }
            if matches!(outcome, Err(Unavailable::TooLarge(_))) {
                self.ctx.coverage.hit("a decision is too large");
            }
            if !self.chance_percent(self.profile.loss_percent) {
                let delay = self.delay();
                self.schedule(delay, Event::Reply(caller, outcome.ok()));
            }
        }
        if has_changed_topology {
            self.maybe_crash_soon();
        }
    }

    /// Ends fault injection. Restarts the broker once, which clears any pending storage fault.
    ///
    /// Default session timeouts are shortened with that restart. The broker forgets the closed connections, and waiting
    /// 45 s for the dead members would take most of the run.
    pub(super) fn stop_faults(&mut self) {
        self.log("faults stop");
        self.profile = FaultProfile::no_faults();
        self.config = Arc::new(with_short_sessions(&self.config));
        self.ctx.faults_stopped = true;
        self.ctx.slow_revocation_percent = 0;
        if self.node.is_some() {
            self.crash_broker();
        }
        self.storage.disk.set_capacity(u64::MAX);
        for index in 0..self.connections.len() {
            let (actor, ctx) = self.actor(index);
            actor.on_faults_stopped(ctx);
        }
    }

    /// Whether all clients have finished and their groups are stable.
    pub(super) fn have_clients_finished(&self) -> bool {
        let Some(node) = &self.node else { return false };
        self.others.iter().all(|actor| actor.is_finished()) && self.checker.has_converged(node.engine(), &self.members)
    }

    /// Whether all clients have finished and the broker has no work left.
    pub(super) fn has_converged(&self) -> bool {
        let Some(node) = &self.node else { return false };
        node.is_idle()
            && node.has_replied_to_all()
            && node.is_checkpointed()
            && self.have_clients_finished()
            && self.streams_checkers.iter().all(|checker| checker.has_converged(node.engine(), &self.ctx))
            && self.ctx.oracle.is_all_stable(&node.logs, &self.ctx.image)
    }

    /// Checks the logs against the oracle.
    pub(super) fn verify_logs(&mut self, is_restarted: bool) {
        if let Some(node) = &self.node {
            self.ctx.oracle.verify_logs(&node.logs, &node.image(), is_restarted);
        }
    }

    /// Checks that recovery from a copy of the storage yields the live state, wherever the last checkpoint was.
    pub(super) fn check_recovery(&mut self) {
        let Some(node) = self.node.as_ref().filter(|node| node.is_idle()) else { return };
        let is_synced = Durability::configured(&self.config) == Durability::Synced;
        let loses_power = is_synced && self.rng.below(2) == 0;
        let power_loss = if loses_power { Some(self.rng.next_u64()) } else { None };
        if power_loss.is_some() {
            self.ctx.coverage.hit("a copy is loaded after a power loss");
        }
        if !node.is_checkpointed() {
            self.ctx.coverage.hit("a copy is loaded with journal entries after its checkpoint");
        }
        let copy = self.storage.copy(power_loss);
        let is_backwards = node.is_checkpointed() && self.rng.below(2) == 0;
        let load = if is_backwards { Storage::load_backwards } else { Storage::load };
        let loaded =
            load(&copy, &self.config, self.ctx.now, 0).unwrap_or_else(|error| panic!("cannot load the copy: {error}"));
        assert_same(node.engine(), loaded.engine());
    }
}
