//! Clients with a memory: each works until the server goes, and then compares what the next one says with what it was
//! told.

mod acknowledged;
mod classic;
mod consumer;
mod members;
mod offsets;
mod producer;
mod queue;
mod reader;
mod streams;
mod table;
mod topics;
mod transactions;

use futures_util::future::BoxFuture;

use super::dice::Dice;
use super::fault::{Fault, FaultKind};
use crate::client::{Client, ClientError};
use crate::types::{ErrorCode, TimestampMs};

/// Why a client does not go on.
#[derive(Debug)]
pub(super) enum Halt {
    /// The server has gone: what was asked last may have been done or not.
    Gone,
    /// The server cannot do it now. Whether it was done is in doubt, too.
    Refused(ErrorCode),
    /// The server has broken a promise.
    Broken(Fault),
}

impl From<Fault> for Halt {
    fn from(fault: Fault) -> Self {
        Self::Broken(fault)
    }
}

impl From<ClientError> for Halt {
    fn from(error: ClientError) -> Self {
        match error {
            ClientError::Io(_) => Self::Gone,
            error => Self::Broken(Fault::new(FaultKind::Answer, "the connection", error.to_string())),
        }
    }
}

/// One kind of client. What has no answer is in doubt: either all of it was done or nothing.
pub(super) trait Worker: Send {
    /// Does one more thing and notes what was acknowledged.
    fn step<'a>(&'a mut self, broker: &'a mut Client) -> BoxFuture<'a, Result<(), Halt>>;

    /// Compares everything acknowledged with what the server says, and learns what became of what was in doubt. What is
    /// not there stays in doubt until the next step: a server that is about to fail may not know yet.
    fn check<'a>(&'a mut self, broker: &'a mut Client) -> BoxFuture<'a, Result<(), Halt>>;
}

/// The kinds of clients that a program can choose from. [`Crew::of_all`](super::Crew::of_all) has further ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClientKind {
    /// A tool that commits offsets.
    Offsets,
    /// Two idempotent producers.
    Producer,
    /// A producer to a compacted topic.
    Table,
    /// A transactional producer.
    Transactions,
    /// One who creates and deletes topics.
    Topics,
    /// The members of a streams group.
    Streams,
}

impl ClientKind {
    /// All of them.
    pub const ALL: [Self; 6] =
        [Self::Offsets, Self::Producer, Self::Table, Self::Transactions, Self::Topics, Self::Streams];

    /// Its name in options and reports.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Offsets => "offsets",
            Self::Producer => "producer",
            Self::Table => "table",
            Self::Transactions => "transactions",
            Self::Topics => "topics",
            Self::Streams => "streams",
        }
    }

    /// The clients themselves, new ones. The timestamps of their records begin at `began` and grow with the offsets: so
    /// segments end early, at places that a seed brings back.
    fn workers(self, began: TimestampMs, dice: &mut Dice) -> Vec<Box<dyn Worker>> {
        match self {
            Self::Offsets => vec![Box::new(offsets::Offsets::new("tool", "orders", 0..ORDERS, dice.split()))],
            Self::Producer => vec![
                Box::new(producer::Producer::new("payments", 3, began, dice.split())),
                Box::new(producer::Producer::new("clicks", 1, began, dice.split())),
            ],
            Self::Table => vec![Box::new(table::Table::new("balances", began, dice.split()))],
            Self::Transactions => vec![Box::new(transactions::Transactions::new("transfers", 4, began, dice.split()))],
            Self::Topics => vec![Box::new(topics::Topics::new(dice.split()))],
            Self::Streams => vec![group("counts", streams::Streams { source_topic: "orders" }, dice)],
        }
    }
}

/// Every kind of client. Programs match on [`ClientKind`], so further kinds come here.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Role {
    Kind(ClientKind),
    /// The members of a consumer group (KIP-848).
    Consumers,
    /// The members of a classic group.
    Classic,
    /// A member of a share group.
    Queue,
}

impl Role {
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        ClientKind::ALL.map(Self::Kind).into_iter().chain([Self::Consumers, Self::Classic, Self::Queue])
    }

    pub(super) fn of(kinds: &[ClientKind]) -> Vec<Self> {
        kinds.iter().copied().map(Self::Kind).collect()
    }

    /// As [`ClientKind::name`].
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Kind(kind) => kind.name(),
            Self::Consumers => "consumers",
            Self::Classic => "classic",
            Self::Queue => "queue",
        }
    }

    pub(super) fn workers(self, began: TimestampMs, dice: &mut Dice) -> Vec<Box<dyn Worker>> {
        match self {
            Self::Kind(kind) => kind.workers(began, dice),
            Self::Consumers => vec![group("readers", consumer::Consumers::of("orders"), dice)],
            Self::Classic => {
                let halves = [0..ORDERS / 2, ORDERS / 2..ORDERS];
                let offsets = halves.map(|half| offsets::Offsets::new("veterans", "orders", half, dice.split()));
                let members = classic::members("veterans", offsets.into_iter(), dice).into_iter();
                members.map(|member| -> Box<dyn Worker> { Box::new(member) }).collect()
            }
            Self::Queue => vec![Box::new(queue::Queue::new(began, dice.split()))],
        }
    }
}

/// A group that reads orders and commits offsets of them.
fn group<D: members::Dialect + 'static>(id: &str, dialect: D, dice: &mut Dice) -> Box<dyn Worker> {
    let offsets = offsets::Offsets::new(id, "orders", 0..ORDERS, dice.split());
    Box::new(members::Group::new(id, dialect, offsets, dice.split()))
}

/// How many partitions the topic has that groups commit offsets of.
const ORDERS: i32 = 8;

/// Settings of a topic.
type Configs = &'static [(&'static str, &'static str)];

/// What topics there have to be. `segment.ms` counts records here, by their timestamps.
const TOPICS: [(&str, i32, Configs); 5] = [
    ("orders", ORDERS, &[]),
    ("payments", 3, &[("segment.ms", "200")]),
    ("clicks", 1, &[("segment.ms", "100"), ("retention.bytes", "500000")]),
    ("transfers", 4, &[("segment.ms", "200")]),
    (
        "balances",
        1,
        &[
            ("cleanup.policy", "compact"),
            ("segment.ms", "20"),
            ("min.cleanable.dirty.ratio", "0.01"),
            ("delete.retention.ms", "0"),
        ],
    ),
];

/// Creates the topics that clients need and has the coordinators of groups and transactions ready.
pub(super) async fn prepare(broker: &mut Client) -> Result<(), Halt> {
    for (name, partition_count, configs) in TOPICS {
        topics::ensure(broker, name, partition_count, configs).await?;
    }
    topics::find_coordinators(broker).await
}

/// Takes no error, but for those that say "not now".
fn accept(place: &str, code: i16) -> Result<(), Halt> {
    match ErrorCode::from_code(code) {
        Some(ErrorCode::None) => Ok(()),
        Some(code) if is_not_now(code) => Err(Halt::Refused(code)),
        Some(code) => Err(Fault::new(FaultKind::Answer, place, code.name()).into()),
        None => Err(Fault::new(FaultKind::Answer, place, format!("error code {code}")).into()),
    }
}

/// Whether a server may say so that stops, has just started or has no room.
const fn is_not_now(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NotCoordinator
            | ErrorCode::NotLeaderOrFollower
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::LeaderNotAvailable
            | ErrorCode::UnknownTopicOrPartition
            | ErrorCode::KafkaStorageError
            | ErrorCode::RequestTimedOut
            | ErrorCode::NotEnoughReplicas
            | ErrorCode::ConcurrentTransactions
            | ErrorCode::UnstableOffsetCommit
            | ErrorCode::ThrottlingQuotaExceeded
            | ErrorCode::TopicAlreadyExists
            // Kafka's, while its only broker comes or goes.
            | ErrorCode::InvalidReplicationFactor
    )
}

/// The one thing that was asked for, out of an answer's list.
fn one<T>(place: &str, mut list: Vec<T>) -> Result<T, Halt> {
    match (list.pop(), list.len()) {
        (Some(one), 0) => Ok(one),
        (_, more) => {
            Err(Fault::new(FaultKind::Answer, place, format!("one thing was asked for, {more} others came")).into())
        }
    }
}
