//! The connections of the members of groups, and the faults that close them.
//!
//! A member's process has a heartbeat connection, a fetching connection and a producer's connection. It closes the
//! first when a request times out, and all three when it ends. A close reaches the broker after the earlier requests.

use streamkeeper_state::ConnectionId;
use streamkeeper_state::coordinator::{ClosedConnection, ConnectionEvent, GroupType};

use super::fault_profile::ConnectionFault;
use super::traffic::{Close, Process, Sender};
use super::world::{Connection, Event, World};

/// Maximum length of a stall, a cut or the outage of a proxy.
const OUTAGE_MS_MAX: i64 = 10_000;
/// Maximum time from the end of an outage to a client's next attempt.
const BACKOFF_MS_MAX: i64 = 3_500;
/// The percentage of processes that end with their host, which closes nothing.
const LOST_HOST_PERCENT: u64 = 30;
/// The time after which the broker notices that a host is silent.
const SILENCE_MS: i64 = 4_000;

/// One actor's side of the network.
#[derive(Clone, Copy, Default)]
pub(super) struct Sockets {
    /// `None` until a member's process sends its first request.
    open: Option<Sender>,
    /// When the last request on any of the connections arrives.
    pub(super) drained_at: i64,
    /// The actor cannot reach the broker until this time.
    cut_until: i64,
}

impl World {
    /// Returns the connections of the actor's process, and opens them if necessary.
    pub(super) fn connect(&mut self, actor: usize, process: Process) -> Sender {
        let sender = match self.sockets[actor].open {
            Some(open) => Sender { process, ..open },
            None => Sender { process, heartbeat: self.next_connection_id(), producer: self.next_connection_id() },
        };
        *self.sockets[actor].open.insert(sender)
    }

    /// If the actor is cut off, returns how long it takes to try again.
    pub(super) fn reconnect_ms(&mut self, actor: usize) -> Option<i64> {
        let outage_ms = self.sockets[actor].cut_until - self.ctx.now;
        (outage_ms > 0).then(|| outage_ms + self.random_between(0, BACKOFF_MS_MAX))
    }

    /// Closes the connections of the actor's process if it has ended.
    pub(super) fn notice_exit(&mut self, actor: usize) {
        let Some(open) = self.sockets[actor].open else { return };
        if self.actor(actor).0.process().is_some_and(|process| process.number == open.process.number) {
            return;
        }
        self.end_process(actor);
    }

    fn end_process(&mut self, actor: usize) {
        if self.chance_percent(LOST_HOST_PERCENT)
            && let Some(open) = self.sockets[actor].open.take()
        {
            self.report_after(actor, SILENCE_MS, ConnectionEvent::Silent(open.heartbeat, SILENCE_MS));
        }
        self.close_all(actor, false);
    }

    pub(super) fn close_heartbeat_connection(&mut self, actor: usize) {
        let Some(open) = self.sockets[actor].open else { return };
        self.sockets[actor].open = Some(Sender { heartbeat: self.next_connection_id(), ..open });
        let connection = ClosedConnection {
            id: open.heartbeat,
            client_hash: open.process.client_hash,
            has_fetched: false,
            has_pending_heartbeat: self.connections[actor].in_flight.is_some(),
        };
        self.send_close(actor, Close { event: ConnectionEvent::Closed(connection), is_by_proxy: false });
    }

    pub(super) fn inject_connection_fault(&mut self) {
        let Some((fault, interval_ms_max)) = self.profile.next_connection_fault(&mut self.rng) else { return };
        let ms = self.random_between(0, interval_ms_max);
        self.schedule(ms, Event::ConnectionFault);

        let members: Vec<usize> = (0..self.sockets.len()).filter(|actor| self.sockets[*actor].open.is_some()).collect();
        if members.is_empty() {
            return;
        }
        let member = members[usize::try_from(self.rng.below(members.len() as u64)).unwrap()];
        let outage_ms = self.random_between(0, OUTAGE_MS_MAX);
        self.log((format!("{fault:?}"), member, outage_ms));
        match fault {
            ConnectionFault::Kill => {
                // A process restarts at once, after its member may have been removed, or not while there are faults.
                let downtime_ms = [Some(outage_ms / 10), Some(outage_ms), None];
                let downtime_ms = downtime_ms[usize::try_from(self.rng.below(3)).unwrap()];
                let (client, ctx) = self.actor(member);
                client.kill(downtime_ms.map(|ms| ctx.now + ms));
                self.connections[member] = Connection::default();
                self.end_process(member);
            }
            ConnectionFault::Stall if outage_ms > SILENCE_MS && self.chance_percent(50) => {
                // The member's packets are lost for a while, and its connections survive.
                let id = self.sockets[member].open.unwrap().heartbeat;
                self.report_after(member, SILENCE_MS, ConnectionEvent::Silent(id, SILENCE_MS));
                self.report_after(member, outage_ms, ConnectionEvent::Resumed(id));
                self.connections[member].frozen_until = self.ctx.now + outage_ms;
            }
            ConnectionFault::Stall => {
                self.close_heartbeat_connection(member);
                self.fail_request(member);
                self.connections[member].frozen_until = self.ctx.now + outage_ms;
            }
            ConnectionFault::Cut => self.cut(member, outage_ms, false),
            ConnectionFault::ProxyRestart => {
                for actor in 0..self.sockets.len() {
                    self.cut(actor, outage_ms, true);
                }
            }
        }
    }

    fn cut(&mut self, actor: usize, outage_ms: i64, is_by_proxy: bool) {
        self.close_all(actor, is_by_proxy);
        self.sockets[actor].cut_until = self.ctx.now + outage_ms;
        self.fail_request(actor);
    }

    /// Keeps the reply to the request in flight from reaching the actor.
    fn fail_request(&mut self, actor: usize) {
        if let Some(number) = self.connections[actor].in_flight {
            self.schedule(0, Event::Reply((actor, number), None));
        }
    }

    fn close_all(&mut self, actor: usize, is_by_proxy: bool) {
        let Some(Sender { process, heartbeat, producer }) = self.sockets[actor].open.take() else { return };
        // A share member opens its session even without partitions.
        let has_fetcher = process.has_work || process.group_type == GroupType::Share;
        let fetcher = has_fetcher.then(|| (self.next_connection_id(), true));
        for (id, has_fetched) in [(heartbeat, false), (producer, false)].into_iter().chain(fetcher) {
            let has_pending_heartbeat = id == heartbeat && self.connections[actor].in_flight.is_some();
            let connection =
                ClosedConnection { id, client_hash: process.client_hash, has_fetched, has_pending_heartbeat };
            self.send_close(actor, Close { event: ConnectionEvent::Closed(connection), is_by_proxy });
        }
    }

    fn send_close(&mut self, actor: usize, close: Close) {
        let ms = self.delay().max(self.sockets[actor].drained_at - self.ctx.now);
        self.schedule(ms, Event::Close(close));
    }

    /// Lets the broker notice something about a connection, that long after the actor's last request has arrived.
    fn report_after(&mut self, actor: usize, ms: i64, event: ConnectionEvent) {
        let drain_ms = (self.sockets[actor].drained_at - self.ctx.now).max(0);
        self.schedule(drain_ms + ms, Event::Close(Close { event, is_by_proxy: false }));
    }

    fn next_connection_id(&mut self) -> ConnectionId {
        ConnectionId(self.next_id())
    }
}
