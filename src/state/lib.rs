//! The coordinator's deterministic state machines, and the contract that they implement.
//!
//! # Contract
//!
//! - A state machine is synchronous and has no access to clocks, randomness, files or tasks. Time and random numbers
//!   come in through [`Env`], and slow or external work goes out as an effect. The same state, environment and input
//!   always give the same result.
//! - **Hard state** is durable. Only [`StateMachine::replay`] changes it, and it does so identically for a newly
//!   decided record and for one loaded after a restart.
//! - **Soft state** (timers, parked requests, caches) lives only in memory and is rebuilt after a restart.
//! - `decide` reads the hard state and returns a `Decision` with records, replies and effects. The runtime lets the
//!   state machine `accept` the records and replays them. It writes them to the journal (the write-ahead log) as one
//!   atomic entry, and sends the replies once everything they depend on is durable.
//! - State machines do not call each other. The engine in `runtime` turns the effects of one into inputs of another.
//!
//! # The state machines
//!
//! - `coordinator`: classic, consumer, share and streams groups, and their committed offsets.
//! - `metadata`: topics and dynamic configs.
//! - `transactions`: producer ids and transactions.
//!
//! `streamkeeper_cluster` has those that only a broker needs.

#![allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]

pub mod coordinator;
mod evictable;
mod limits;
pub mod metadata;
mod replies;
pub mod stored;
mod timers;
pub mod transactions;

use std::fmt;
use std::sync::Arc;

pub(crate) use evictable::Activity;
pub use evictable::Evictable;
pub use limits::{Allowance, Limits};
pub(crate) use replies::Caller;
pub use replies::CheckedResponse;
pub use stored::StoredSize;
pub use timers::Timers;

use streamkeeper_base::config::Config;
use streamkeeper_base::memory::{StateKind, StateShare};
use streamkeeper_base::types::{
    Authorizer, ExpiryTime, Lsn, MetadataImage, Principal, Rng, SKIPS_MAX, Skip, TimestampMs,
};

/// A deterministic state machine. The implementing type is its hard state.
pub trait StateMachine: Default {
    /// A request, an expired timer, or the result of an effect.
    type Input;
    /// What `decide` may read of the state that others own.
    type View<'a>;
    /// A change to one key of the hard state.
    type Record;
    /// The result sent to a caller.
    type Reply;
    /// Work to be done outside this state machine. Any result comes back as an input.
    type Effect;
    /// In-memory state that a crash may lose: timers, parked requests and caches. Hard state is never derived from it.
    type Soft;
    /// The part of the soft state that one input can touch, such as a group.
    type Scope: Default;

    /// Computes the records, replies and effects for an input. The hard state is read-only here, so it stays intact
    /// after an error or a panic.
    fn decide(&self, soft: &mut Self::Soft, env: &mut Env, view: Self::View<'_>, input: Self::Input) -> Decision<Self>;

    /// Applies one record. Must accept any record, with keys in any order. A tombstone for an unknown key is a no-op.
    fn replay(&mut self, lsn: Lsn, record: &Self::Record);

    /// Builds the soft state after a load. Timers restart with their full duration.
    fn on_loaded(&self, env: &mut Env) -> Self::Soft;

    /// The earliest timer deadline, at which [`StateMachine::pop_due`] will return an input. The default has no timers.
    fn next_deadline(_soft: &Self::Soft) -> Option<TimestampMs> {
        None
    }

    /// Removes one expired timer and returns it as an input.
    fn pop_due(_soft: &mut Self::Soft, _now: TimestampMs) -> Option<Self::Input> {
        None
    }

    /// The part of the soft state that `input` can affect. The runtime keeps this scope, so that it can reset that part
    /// if [`StateMachine::decide`] panics.
    fn scope(input: &Self::Input) -> Self::Scope;

    /// Rebuilds the soft state of `scope` after a panic. Returns the callers whose requests were parked in it.
    fn reset(&self, soft: &mut Self::Soft, env: &mut Env, scope: Self::Scope) -> Vec<ReplyTo>;
}

/// The environment that a state machine sees in addition to its own state.
#[derive(Debug)]
pub struct Env {
    /// The monotonic time of the current commit batch, for timers. Use [`Env::wall`] for timestamps that are stored, or
    /// that are compared with stored or external timestamps.
    pub now: TimestampMs,
    /// The offset of the system clock from `now`. It is 0 until the system clock is adjusted.
    pub wall_ahead_ms: i64,
    /// The time that the broker has not seen pass, and that does not count towards expiry yet.
    pub skips: [Skip; SKIPS_MAX],
    /// A seeded random number generator.
    pub rng: Rng,
    /// The latest metadata image, which may not be durable yet.
    pub image: Arc<MetadataImage>,
    /// The broker's configuration. The engine applies the dynamic broker configs to it.
    pub config: Arc<Config>,
    pub limits: Limits,
    /// False in a gateway, whose committed offsets are on another cluster.
    pub has_offsets: bool,
}

impl Env {
    /// An environment without topics, whose monotonic time equals the wall-clock time.
    pub fn new(config: Arc<Config>, rng: Rng, now: TimestampMs) -> Self {
        let (image, limits) = Default::default();
        Self { now, wall_ahead_ms: 0, skips: Default::default(), rng, image, config, limits, has_offsets: true }
    }

    /// The share of `memory.state.bytes` for a kind of state that takes `used_bytes` now.
    pub fn state_share(&self, kind: StateKind, used_bytes: usize) -> StateShare {
        let configured = self.config.memory_state_bytes.map(|bytes| usize::try_from(bytes).unwrap_or(usize::MAX));
        let Limits { state_bytes, state_bytes_max, .. } = self.limits;
        StateShare::new(kind, used_bytes, configured.map_or(state_bytes, |bytes| bytes.min(state_bytes_max)))
    }

    /// The wall-clock time of the current commit batch. It can go backwards between batches.
    #[must_use]
    pub fn wall(&self) -> TimestampMs {
        self.now.plus_ms(self.wall_ahead_ms)
    }

    /// The time that decides whether data is old enough to be deleted.
    pub fn expiry_time(&self) -> ExpiryTime {
        ExpiryTime { wall: self.wall(), skips: self.skips }
    }

    /// Converts a wall-clock time to the monotonic time used by timers.
    #[must_use]
    pub fn timer_at(&self, wall: TimestampMs) -> TimestampMs {
        wall.plus_ms(self.wall_ahead_ms.saturating_neg())
    }
}

/// Identifies the caller that waits for a reply. The runtime assigns these ids and never reuses one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplyTo(pub u64);

/// Identifies a client connection. The server assigns these ids and never reuses one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConnectionId(pub u64);

/// The connection that a request came on.
#[derive(Clone, Copy, Debug)]
pub struct Connection {
    pub id: ConnectionId,
    /// The client's time from its first request on such a connection to its first response after authentication. 0 if
    /// it is unknown.
    pub setup_ms: i32,
    /// Identifies the client across its connections.
    pub client_hash: u64,
    /// Set if a response may be held: the client does not wait for it, and its next request ends the hold.
    pub pipelining_library: Option<Library>,
}

impl Connection {
    /// The connection of a nearby client whose responses are never held.
    pub const fn new(id: ConnectionId, client_hash: u64) -> Self {
        Self { id, setup_ms: 0, client_hash, pipelining_library: None }
    }
}

/// A client library that goes on working while a heartbeat is pending.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Library {
    Java,
    Librdkafka,
    KafkaPython,
}

/// A request together with information about its sender.
#[derive(Clone, Debug)]
pub struct RequestContext<R> {
    /// Where to send the reply.
    pub to: ReplyTo,
    /// The request's API version.
    pub version: i16,
    /// The client id from the request header, or an empty string.
    pub client_id: Arc<str>,
    /// The client's address in Kafka's format: `/127.0.0.1`.
    pub client_host: Arc<str>,
    /// Checks the permissions of the client's principal.
    pub authorizer: Authorizer,
    /// The connection that the request came on, if the state machines will learn that its client has closed it.
    pub connection: Option<Connection>,
    /// The principal of a client's connection.
    pub principal: Option<Principal>,
    /// Whether a commit may be an administrator's. The request alone looks like a commit of a consumer that assigns its
    /// own partitions.
    pub may_reset_offsets: bool,
    /// The request itself.
    pub request: R,
}

impl<R> RequestContext<R> {
    /// The sender's user name and address, such as `alice@10.0.0.7`.
    fn author(&self) -> String {
        let user = self.principal.as_ref().map_or(&*self.client_id, Principal::name);
        format!("{user}@{}", self.client_host.trim_start_matches('/'))
    }

    /// A request of the broker itself, which needs no authorization.
    pub fn internal(to: ReplyTo, version: i16, request: R) -> Self {
        Self {
            to,
            version,
            client_id: "streamkeeper".into(),
            client_host: "".into(),
            authorizer: Authorizer::default(),
            connection: None,
            principal: None,
            may_reset_offsets: true,
            request,
        }
    }
}

/// The outcome of an input. Its records become durable atomically.
pub struct Decision<C: StateMachine> {
    /// The state changes, in replay order.
    pub records: Vec<C::Record>,
    /// Replies, which are sent once the records and everything up to `required_lsn` are durable.
    pub replies: Vec<(ReplyTo, C::Reply)>,
    /// Work to be done outside this state machine.
    pub effects: Vec<C::Effect>,
    /// The LSN of the last change that the replies depend on, or 0 if they depend on no stored state.
    pub required_lsn: Lsn,
}

impl<C: StateMachine> Decision<C> {
    /// A decision without records, replies or effects.
    #[must_use]
    pub fn empty() -> Self {
        Self { records: Vec::new(), replies: Vec::new(), effects: Vec::new(), required_lsn: Lsn(0) }
    }

    /// A decision with only a reply, which depends on the state up to `required_lsn`.
    #[must_use]
    pub fn reply(to: ReplyTo, reply: C::Reply, required_lsn: Lsn) -> Self {
        Self { replies: vec![(to, reply)], required_lsn, ..Self::empty() }
    }
}

impl<C: StateMachine> fmt::Debug for Decision<C>
where
    C::Record: fmt::Debug,
    C::Reply: fmt::Debug,
    C::Effect: fmt::Debug,
{
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Decision")
            .field("records", &self.records)
            .field("replies", &self.replies)
            .field("effects", &self.effects)
            .field("required_lsn", &self.required_lsn)
            .finish()
    }
}
