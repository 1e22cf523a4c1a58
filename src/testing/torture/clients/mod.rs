//! The test clients. Each sends requests until the broker goes down, and after the restart checks the broker's state
//! against the acknowledgements it received.

mod acknowledged;
mod bystander;
mod classic;
mod consumer;
mod members;
mod monitor;
mod offsets;
mod operator;
mod producer;
mod queue;
mod reader;
mod registry;
mod schemas;
mod streams;
mod table;
mod topics;
mod transactional;
mod transactions;
mod writer;

use futures_util::future::BoxFuture;

pub(super) use self::bystander::{fill_backlog, produce_request, visit};
pub(super) use self::registry::Registry;
use streamkeeper_base::types::topic_names::OFFSETS_TOPIC;
use streamkeeper_base::types::{ErrorCode, TimestampMs};
use streamkeeper_client::{Client, ClientError};

use super::configuration::{Names, Variation};
use super::rng::WorkloadRng;
use super::violation::{Violation, ViolationKind};

/// The reason that a client's step or check did not complete.
#[derive(Debug)]
pub(super) enum WorkerError {
    /// The connection was lost. The last request may or may not have been applied.
    Disconnected,
    /// The broker returned a retriable error. The request may still have been applied.
    Retriable(ErrorCode),
    /// The broker violated a guarantee.
    Violation(Violation),
}

impl From<Violation> for WorkerError {
    fn from(violation: Violation) -> Self {
        Self::Violation(violation)
    }
}

impl From<ClientError> for WorkerError {
    fn from(error: ClientError) -> Self {
        match error {
            ClientError::Io(_) => Self::Disconnected,
            error => {
                Self::Violation(Violation::new(ViolationKind::InvalidResponse, "the connection", error.to_string()))
            }
        }
    }
}

/// A test client. A request without a response is *in doubt*: it must have been applied either completely or not at
/// all.
pub(super) trait Worker: Send + Sync {
    /// Performs one operation and records what was acknowledged.
    fn step(&mut self, broker: &mut Client) -> impl Future<Output = Result<(), WorkerError>> + Send;

    /// Checks the broker's state against all acknowledged writes, and resolves the in-doubt request if it was applied.
    /// A request whose effect is not visible stays in doubt until the next step, because a failing broker may have
    /// written the change without exposing it yet.
    fn check(&mut self, broker: &mut Client) -> impl Future<Output = Result<(), WorkerError>> + Send;

    /// Remembers what has been acknowledged so far. A later backup or rollback must include it.
    fn mark(&mut self);

    /// Checks that a restored backup has the state of some moment since the last mark.
    fn check_backup(&self, broker: &mut Client) -> impl Future<Output = Result<(), WorkerError>> + Send;

    /// Checks that the broker has the state of some moment since the last mark, and continues from that state. Replaces
    /// [`Worker::check`] after a power loss with relaxed durability.
    fn roll_back(&mut self, broker: &mut Client) -> impl Future<Output = Result<(), WorkerError>> + Send;

    /// Whether the running broker offers what this client needs.
    fn is_served(&self) -> bool {
        true
    }

    /// Sets the schema registry's address for the following steps and checks. An empty address means no registry.
    fn set_registry(&mut self, _address: &str) {}
}

/// A [`Worker`] with boxed futures, which a trait object needs.
pub(super) trait DynWorker: Send + Sync {
    fn step<'a>(&'a mut self, broker: &'a mut Client) -> BoxFuture<'a, Result<(), WorkerError>>;
    fn check<'a>(&'a mut self, broker: &'a mut Client) -> BoxFuture<'a, Result<(), WorkerError>>;
    fn mark(&mut self);
    fn check_backup<'a>(&'a self, broker: &'a mut Client) -> BoxFuture<'a, Result<(), WorkerError>>;
    fn roll_back<'a>(&'a mut self, broker: &'a mut Client) -> BoxFuture<'a, Result<(), WorkerError>>;
    fn is_served(&self) -> bool;
    fn set_registry(&mut self, address: &str);
}

impl<W: Worker> DynWorker for W {
    fn step<'a>(&'a mut self, broker: &'a mut Client) -> BoxFuture<'a, Result<(), WorkerError>> {
        Box::pin(Worker::step(self, broker))
    }

    fn check<'a>(&'a mut self, broker: &'a mut Client) -> BoxFuture<'a, Result<(), WorkerError>> {
        Box::pin(Worker::check(self, broker))
    }

    fn mark(&mut self) {
        Worker::mark(self);
    }

    fn check_backup<'a>(&'a self, broker: &'a mut Client) -> BoxFuture<'a, Result<(), WorkerError>> {
        Box::pin(Worker::check_backup(self, broker))
    }

    fn roll_back<'a>(&'a mut self, broker: &'a mut Client) -> BoxFuture<'a, Result<(), WorkerError>> {
        Box::pin(Worker::roll_back(self, broker))
    }

    fn is_served(&self) -> bool {
        Worker::is_served(self)
    }

    fn set_registry(&mut self, address: &str) {
        Worker::set_registry(self, address);
    }
}

/// A kind of client in the workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClientKind {
    /// An admin client that commits offsets.
    Offsets,
    /// Two idempotent producers.
    Producer,
    /// A producer to a compacted topic.
    Table,
    /// A transactional producer.
    Transactions,
    /// An admin client that creates and deletes topics.
    Topics,
    /// The members of a streams group.
    Streams,
    /// The members of a consumer group (KIP-848).
    Consumers,
    /// The members of a classic group.
    Classic,
    /// A member of a share group.
    Queue,
    /// An operator who pauses a running group and sets its offsets.
    Holds,
    /// A client of the schema registry.
    Schemas,
    /// A transactional producer and a consumer group whose names may be maximal. Also enables the bad neighbors.
    Neighbors,
}

impl ClientKind {
    /// All client kinds.
    pub const ALL: &[Self] = &[
        Self::Offsets,
        Self::Producer,
        Self::Table,
        Self::Transactions,
        Self::Topics,
        Self::Streams,
        Self::Consumers,
        Self::Classic,
        Self::Queue,
        Self::Holds,
        Self::Schemas,
        Self::Neighbors,
    ];
    /// The well-behaved clients that need only the Kafka protocol, which are all but the last three.
    pub const KAFKA: &[Self] = Self::ALL.split_at(Self::ALL.len() - 3).0;

    /// The kind's name in command-line options and reports.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Offsets => "offsets",
            Self::Producer => "producer",
            Self::Table => "table",
            Self::Transactions => "transactions",
            Self::Topics => "topics",
            Self::Streams => "streams",
            Self::Consumers => "consumers",
            Self::Classic => "classic",
            Self::Queue => "queue",
            Self::Holds => "holds",
            Self::Schemas => "schemas",
            Self::Neighbors => "neighbors",
        }
    }

    /// Creates the clients of this kind. Their record timestamps start at `base_timestamp` and increase with the
    /// offset, so segments roll often, at offsets that are reproducible from the seed.
    pub(super) fn workers(
        self,
        variation: Variation,
        base_timestamp: TimestampMs,
        rng: &mut WorkloadRng,
    ) -> Vec<Box<dyn DynWorker>> {
        match self {
            Self::Offsets => {
                let tool = offsets::Offsets::new("tool", ORDERS, 0..ORDERS_PARTITIONS, rng.split());
                let mut workers: Vec<Box<dyn DynWorker>> = vec![Box::new(tool)];
                if variation.reads_offsets_topic {
                    workers.push(Box::new(monitor::Monitor::new(rng.split())));
                }
                workers
            }
            Self::Producer => vec![
                Box::new(producer::Producer::new("payments", 3, base_timestamp, rng.split()).with_large_batches()),
                Box::new(producer::Producer::new("clicks", 1, base_timestamp, rng.split())),
            ],
            Self::Table => vec![
                Box::new(table::Table::new(table::TOPIC, variation, base_timestamp, rng.split())),
                Box::new(table::Table::new(table::KEEPING_TOPIC, variation, base_timestamp, rng.split())),
            ],
            Self::Transactions => {
                vec![Box::new(transactions::Transactions::new("transfers", 4, base_timestamp, rng.split()))]
            }
            Self::Topics => vec![Box::new(topics::Topics::new(rng.split()))],
            Self::Streams => vec![group("counts", streams::Streams, variation, rng)],
            Self::Consumers => vec![group("readers", consumer::Consumers::default(), variation, rng)],
            Self::Classic => {
                let halves = [0..ORDERS_PARTITIONS / 2, ORDERS_PARTITIONS / 2..ORDERS_PARTITIONS];
                let offsets = halves.map(|half| offsets::Offsets::new("veterans", ORDERS, half, rng.split()));
                let members = classic::members("veterans", offsets.into_iter(), rng).into_iter();
                members.map(|member| -> Box<dyn DynWorker> { Box::new(member) }).collect()
            }
            Self::Queue => vec![Box::new(queue::Queue::new(base_timestamp, rng.split()))],
            Self::Holds => vec![Box::new(operator::Operator::new(rng.split()))],
            Self::Schemas => vec![Box::new(schemas::Schemas::new(variation.has_data_contracts, rng.split()))],
            Self::Neighbors => {
                let names = variation.neighbor_names.unwrap_or(Names::Short);
                let topic = names.topic(NEIGHBOR_TOPIC);
                let producer =
                    transactions::Transactions::new(&topic, NEIGHBOR_PARTITIONS, base_timestamp, rng.split());
                vec![
                    Box::new(producer.with_id(&names.id("neighbor-producer"))),
                    group(&names.id("neighbor-group"), consumer::Consumers::default(), variation, rng),
                ]
            }
        }
    }
}

/// Creates a group whose members subscribe to `orders` and commit offsets for it.
fn group<D: members::GroupProtocol + 'static>(
    id: &str,
    protocol: D,
    variation: Variation,
    rng: &mut WorkloadRng,
) -> Box<dyn DynWorker> {
    let offsets = offsets::Offsets::new(id, ORDERS, 0..ORDERS_PARTITIONS, rng.split());
    Box::new(members::Group::new(id, protocol, offsets, variation.has_static_members, rng.split()))
}

/// The topic that groups subscribe to and commit offsets for.
const ORDERS: &str = "orders";
const ORDERS_PARTITIONS: i32 = 8;

/// The topic of the transactional producer in [`ClientKind::Neighbors`].
const NEIGHBOR_TOPIC: &str = "neighbor-topic";
const NEIGHBOR_PARTITIONS: i32 = 2;

/// Topic config overrides.
type Configs = &'static [(&'static str, &'static str)];

/// The topics that the clients need. Timestamps advance by about 1 ms per record, so `segment.ms` acts as a record
/// count.
const TOPICS: [(&str, i32, Configs); 5] = [
    (ORDERS, ORDERS_PARTITIONS, &[]),
    ("payments", 3, &[("segment.ms", "200")]),
    ("clicks", 1, &[("segment.ms", "100"), ("retention.bytes", "500000")]),
    ("transfers", 4, &[("segment.ms", "200")]),
    (
        table::KEEPING_TOPIC,
        1,
        &[("cleanup.policy", "compact"), ("segment.ms", "20"), ("min.cleanable.dirty.ratio", "0.01")],
    ),
];

/// The configs of a topic that is compacted continuously.
const COMPACTED: Configs = &[
    ("cleanup.policy", "compact"),
    ("segment.ms", "20"),
    ("min.cleanable.dirty.ratio", "0.01"),
    ("delete.retention.ms", "0"),
];

/// Creates the topics that the clients need, and checks that the group and transaction coordinators are available.
pub(super) async fn prepare(broker: &mut Client, variation: Variation) -> Result<(), WorkerError> {
    for (name, partition_count, configs) in TOPICS {
        topics::ensure(broker, name, partition_count, configs).await?;
    }
    topics::ensure(broker, table::TOPIC, variation.table_partitions, COMPACTED).await?;
    if variation.reads_offsets_topic {
        topics::ensure(broker, OFFSETS_TOPIC, 1, COMPACTED).await?;
    }
    if let Some(names) = variation.neighbor_names {
        topics::ensure(broker, &names.topic(NEIGHBOR_TOPIC), NEIGHBOR_PARTITIONS, &[]).await?;
    }
    topics::find_coordinators(broker).await
}

/// Converts an error code to a result. An error that is not retriable is a violation.
fn check_error(location: &str, code: i16) -> Result<(), WorkerError> {
    match ErrorCode::from_code(code) {
        Some(ErrorCode::None) => Ok(()),
        Some(code) if is_retriable(code) => Err(WorkerError::Retriable(code)),
        Some(code) => Err(Violation::new(ViolationKind::InvalidResponse, location, code.name()).into()),
        None => Err(Violation::new(ViolationKind::InvalidResponse, location, format!("error code {code}")).into()),
    }
}

/// Whether a broker may return this error while it is stopping, starting or out of disk space.
const fn is_retriable(code: ErrorCode) -> bool {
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
            // Kafka returns this while its only broker is starting or stopping.
            | ErrorCode::InvalidReplicationFactor
    )
}

/// Returns the only element of a list in a response. Any other length is a violation.
fn single<T>(location: &str, mut list: Vec<T>) -> Result<T, WorkerError> {
    let count = list.len();
    match list.pop() {
        Some(only) if count == 1 => Ok(only),
        _ => Err(Violation::new(ViolationKind::InvalidResponse, location, format!("expected one result, got {count}"))
            .into()),
    }
}
