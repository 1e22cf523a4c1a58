//! The process of a group member: it starts, heartbeats, revokes, commits, exits and restarts. The group protocol is
//! implemented by its [`MemberProtocol`].

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use streamkeeper_base::types::{MetadataImage, TopicPartition};
use streamkeeper_protocol::Response;

use super::actor::{Actor, NEVER, RETRY_MS, SimContext, SimRequest, response};
use super::commits::{CommitContext, Commits};
use super::member_txn::MemberTxn;
use super::traffic::Process;
use super::world::DELAY_MS_MAX;
use crate::Reply;

/// Maximum downtime of a member after the faults have stopped.
const RESTART_MS_MAX: i64 = 3_000;

/// A unit of exclusive ownership: a task (subtopology id, partition) or a partition (topic id, partition).
pub(super) type WorkUnit = (Arc<str>, i32);

/// Converts partitions to work units.
pub(super) fn work_units(partitions: &BTreeSet<TopicPartition>) -> BTreeSet<WorkUnit> {
    partitions.iter().map(|partition| (partition.topic_id.to_string().into(), partition.partition)).collect()
}

/// What a member does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NextAction {
    /// Send the next request after this many milliseconds.
    SendAfter(i64),
    /// Start a revocation, and report to the coordinator when it completes.
    Revoke,
    /// Exit, with or without leaving the group, and restart later.
    Exit { leaves: bool },
}

/// How a member leaves its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Leave {
    Permanent,
    Temporary,
}

/// The client side of one group protocol.
pub(super) trait MemberProtocol {
    fn group(&self) -> &str;

    /// Starts a new process, with a new member id and the previous process's local state.
    fn start(&mut self, member_id: Rc<str>, ctx: &mut SimContext);

    /// Describes the process with this number.
    fn process(&self, number: u64) -> Process;

    /// Whether a deployment is replacing this process.
    fn is_outdated(&self, _ctx: &SimContext) -> bool {
        false
    }

    /// The time until which a deployment keeps new processes from starting.
    fn stopped_until(&self, _ctx: &SimContext) -> i64 {
        0
    }

    /// Stops the process without notifying the coordinator.
    fn stop(&mut self);

    /// The leave request of a graceful shutdown, if this kind of leave has one.
    fn leave(&self, leave: Leave) -> Option<SimRequest>;

    /// Builds the next request.
    fn next_request(&mut self, ctx: &mut SimContext) -> SimRequest;

    /// Handles the response to the last request.
    fn on_response(&mut self, response: Response, ctx: &mut SimContext) -> NextAction;

    /// Handles a lost response.
    fn on_timeout(&mut self);

    /// Takes a step towards the target assignment.
    fn reconcile(&mut self, ctx: &mut SimContext) -> NextAction;

    /// Starts a revocation. An assignment that arrives in the meantime is reconciled after it.
    fn begin_revocation(&mut self);

    /// Completes the revocation. Returns `false` if the member has lost its whole assignment in the meantime.
    fn end_revocation(&mut self, ctx: &mut SimContext) -> bool;

    /// The member id, or `None` if the client does not consider itself a member.
    fn member_id(&self) -> Option<&Rc<str>>;

    /// The units that the member owns, including those it is still revoking.
    fn owned(&self) -> &BTreeSet<WorkUnit>;

    /// A counter of changes to `owned`.
    fn change_count(&self) -> u64;

    /// The identity and partitions for offset commits.
    fn commit_context(&self, image: &MetadataImage) -> CommitContext;

    /// The subscribed partitions. Empty for a streams member, whose tasks come from the topology.
    fn subscribed_units(&self, _image: &MetadataImage) -> Vec<WorkUnit> {
        Vec::new()
    }

    /// The generation of a static classic member, which stays in the group even if it misses a rebalance.
    fn generation_if_static(&self) -> Option<i32> {
        None
    }

    /// Whether the member has joined and reached its target assignment.
    fn is_reconciled(&self) -> bool;
}

/// The kind of request in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum InFlight {
    Protocol,
    Offsets,
    Transaction,
}

/// One group member, across process restarts.
pub(super) struct Member {
    pub(super) protocol: Box<dyn MemberProtocol>,
    name: String,
    incarnation: u64,
    is_up: bool,
    in_flight: Option<InFlight>,
    /// The time of the next protocol request, or of the restart.
    next_at: i64,
    /// The time of the next offset commit or fetch.
    offsets_at: Option<i64>,
    /// The start and end time of the current revocation.
    revocation: Option<(i64, i64)>,
    leave_request: Option<SimRequest>,
    commits: Commits,
    /// `None` unless the application is exactly-once.
    txn: Option<MemberTxn>,
}

impl Member {
    pub(super) fn new(name: String, protocol: Box<dyn MemberProtocol>, ctx: &mut SimContext) -> Self {
        Self {
            protocol,
            name,
            incarnation: 0,
            is_up: false,
            in_flight: None,
            next_at: ctx.now + ctx.random_between(0, 5_000),
            offsets_at: None,
            revocation: None,
            leave_request: None,
            commits: Commits::default(),
            txn: None,
        }
    }

    fn schedule(&mut self, next: NextAction, ctx: &mut SimContext) {
        match next {
            NextAction::SendAfter(ms) => self.next_at = ctx.now + ms,
            NextAction::Revoke => {
                self.protocol.begin_revocation();
                let is_slow = ctx.chance_percent(ctx.slow_revocation_percent);
                let slowest_ms = 2 * i64::from(ctx.rebalance_timeout_ms);
                let ms = ctx.random_between(0, if is_slow { slowest_ms } else { 300 });
                self.revocation = Some((ctx.now, ctx.now + ms));
                // Heartbeats continue during the revocation.
                self.next_at = ctx.now + 1_000;
            }
            NextAction::Exit { leaves } => {
                let leave = if leaves { Some(Leave::Permanent) } else { None };
                self.exit(leave, ctx);
            }
        }
    }

    fn exit(&mut self, leave: Option<Leave>, ctx: &mut SimContext) {
        self.leave_request = leave.and_then(|leave| self.protocol.leave(leave));
        if self.leave_request.is_some() && leave == Some(Leave::Temporary) {
            ctx.coverage.hit("a member leaves temporarily");
        }
        self.stop();
        self.next_at = ctx.now + if self.leave_request.is_some() { 0 } else { Self::downtime_ms(ctx) };
    }

    fn stop(&mut self) {
        self.protocol.stop();
        self.is_up = false;
        self.revocation = None;
        self.offsets_at = None;
        self.in_flight = None;
    }

    fn next_offsets_request(&mut self, ctx: &mut SimContext) -> Option<SimRequest> {
        let member = self.protocol.commit_context(&ctx.image);
        let (in_flight, request) = match self.txn.and_then(|txn| txn.next_request(&member, ctx)) {
            Some(request) => (InFlight::Transaction, request),
            None => (InFlight::Offsets, self.commits.next_request(&member, ctx)?),
        };
        self.in_flight = Some(in_flight);
        Some(request)
    }

    /// Stops gracefully, as a real client does: a static member leaves temporarily. Now and then it is killed instead.
    fn stop_for_deployment(&mut self, ctx: &mut SimContext) {
        let is_static = self.protocol.leave(Leave::Temporary).is_some();
        let graceful_leave = if is_static { Leave::Temporary } else { Leave::Permanent };
        let leave = if ctx.is_one_in(10) { None } else { Some(graceful_leave) };
        self.exit(leave, ctx);
    }

    /// Picks a downtime, sometimes longer than the session timeout.
    fn downtime_ms(ctx: &mut SimContext) -> i64 {
        let is_long = !ctx.faults_stopped && ctx.is_one_in(4);
        ctx.random_between(100, if is_long { 2 * ctx.session_timeout_ms } else { RESTART_MS_MAX })
    }

    fn finish_revocation(&mut self, started_at: i64, ctx: &mut SimContext) {
        if ctx.now - started_at > i64::from(ctx.rebalance_timeout_ms) {
            ctx.coverage.hit("a revocation exceeds the rebalance timeout");
        }
        if self.protocol.end_revocation(ctx) {
            self.next_at = ctx.now;
        }
    }
}

impl Actor for Member {
    fn next_at(&self) -> i64 {
        let due_at = self.offsets_at.map_or(self.next_at, |at| at.min(self.next_at));
        let sends_at = if self.in_flight.is_some() { NEVER } else { due_at };
        self.revocation.map_or(sends_at, |(_, at)| at.min(sends_at))
    }

    fn act(&mut self, ctx: &mut SimContext) -> Option<SimRequest> {
        if let Some((started_at, _)) = self.revocation.take_if(|(_, at)| *at <= ctx.now) {
            self.finish_revocation(started_at, ctx);
            return None;
        }
        if let Some(leave_request) = self.leave_request.take() {
            // The process exits without waiting for the response.
            self.next_at = ctx.now + Self::downtime_ms(ctx).max(DELAY_MS_MAX / 4);
            return Some(leave_request);
        }
        if self.is_up && self.protocol.is_outdated(ctx) {
            self.stop_for_deployment(ctx);
            return None;
        }
        if !self.is_up {
            let stopped_until = self.protocol.stopped_until(ctx);
            if ctx.now < stopped_until {
                self.next_at = stopped_until;
                return None;
            }
            self.incarnation += 1;
            self.is_up = true;
            self.protocol.start(format!("{}-{}", self.name, self.incarnation).into(), ctx);
            let application = ctx.applications.get(self.protocol.group());
            self.txn = application.is_some_and(|application| application.is_exactly_once).then(MemberTxn::default);
        }
        if self.offsets_at.take_if(|at| *at <= ctx.now).is_some() {
            return self.next_offsets_request(ctx);
        }
        let request = self.protocol.next_request(ctx);
        self.in_flight = Some(InFlight::Protocol);
        // The target may have changed during the previous revocation, which requires another one.
        if self.protocol.reconcile(ctx) == NextAction::Revoke {
            self.schedule(NextAction::Revoke, ctx);
        }
        Some(request)
    }

    fn on_reply(&mut self, reply: Option<Reply>, ctx: &mut SimContext) {
        match (self.in_flight.take(), reply.map(response)) {
            (Some(InFlight::Protocol), Some(response)) => {
                let next = self.protocol.on_response(response, ctx);
                self.schedule(next, ctx);
                let is_due = ctx.is_one_in(4) || (ctx.faults_stopped && !self.commits.is_finished());
                self.offsets_at = if self.is_up && is_due { Some(ctx.now + ctx.random_between(0, 200)) } else { None };
            }
            (Some(InFlight::Protocol), None) => {
                self.protocol.on_timeout();
                self.next_at = ctx.now + RETRY_MS;
                // The member may have been removed meanwhile, and commits without knowing it.
                if ctx.is_one_in(2) {
                    self.offsets_at = Some(ctx.now);
                }
            }
            (Some(InFlight::Offsets), Some(response)) => self.commits.on_response(response, ctx),
            (Some(InFlight::Transaction), response) => {
                self.txn = self.txn.map(|txn| txn.after(response));
                self.offsets_at = matches!(self.txn, Some(MemberTxn::TxnOffsetCommit(..))).then_some(ctx.now);
            }
            // The process has exited, or an offset request timed out, which needs no handling.
            (Some(InFlight::Offsets), None) | (None, _) => {}
        }
    }

    fn restart(&mut self, ctx: &mut SimContext) -> bool {
        let was_up = self.is_up;
        if was_up {
            let leave = [None, Some(Leave::Permanent), Some(Leave::Temporary)];
            self.exit(leave[usize::try_from(ctx.rng.below(3)).unwrap()], ctx);
        }
        was_up
    }

    fn process(&self) -> Option<Process> {
        (self.is_up || self.leave_request.is_some()).then(|| self.protocol.process(self.incarnation))
    }

    fn kill(&mut self, restart_at: Option<i64>) {
        self.stop();
        self.leave_request = None;
        self.next_at = restart_at.unwrap_or(NEVER);
    }

    fn on_faults_stopped(&mut self, ctx: &mut SimContext) {
        if !self.is_up {
            self.next_at = self.next_at.min(ctx.now + ctx.random_between(0, RESTART_MS_MAX));
        }
    }

    fn is_finished(&self) -> bool {
        self.protocol.is_reconciled() && self.commits.is_finished()
    }
}
