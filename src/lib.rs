//! Streamkeeper is a durable single-node Kafka broker and group coordinator. This library runs it inside a Rust
//! process, for example in a test.
//!
//! It serves classic, consumer (KIP-848), share (KIP-932) and streams (KIP-1071) groups, and transactions. By default
//! every write is fsynced before it is acknowledged.
//!
//! # Example
//!
//! ```
//! use streamkeeper::client::{Admin, AdminOptions};
//! use streamkeeper::{NewTopic, Server};
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! // A broker on a free port, with its data in a temporary directory.
//! let server = Server::builder().ephemeral().topic(NewTopic::new("orders").partitions(3)).start().await?;
//!
//! // Any Kafka client can connect to `server.bootstrap()`.
//! let mut admin = Admin::connect(&[server.bootstrap()], AdminOptions::default()).await?;
//! assert!(admin.list_topics().await?.contains_key("orders"));
//!
//! server.stop().await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Main types
//!
//! - [`Server`], created with a [`ServerBuilder`], is a running broker. Tests can advance its [`Clock`], crash and
//!   restart it, inject [`Fault`]s or [`Chaos`], and wait for a group to reach a [`GroupGoal`].
//! - [`Fixture`] starts a server for a test or attaches to a running one. It creates topics, produces and reads
//!   [`Record`]s, and explains the groups when the test fails.
//! - [`Coordinator`] is the group coordinator alone, called directly without a network. [`coordinator`] has its types.
//! - [`Config`] holds the broker settings, under Kafka's names.
//! - [`client::Admin`] administers groups, offsets and topics on any Kafka cluster. [`client::Client`] sends individual
//!   requests, built from [`protocol::messages`].
//! - [`assignor::TaskAssignor`] is the trait for custom task assignors of streams groups.
//! - [`torture`] is the crash test behind `streamkeeper torture`.
//!
//! # Features
//!
//! Both are on by default. A test that only embeds the broker builds faster with `default-features = false`.
//!
//! - `registry`: the schema registry, with the parsers of Avro, Protobuf and JSON Schema. Without it, a server that is
//!   configured with a schema registry fails to start. Stored schemas are kept.
//! - `cli`: the `streamkeeper` binary and [`torture`]. It includes `registry`.
//!
//! `ARCHITECTURE.md` in the repository describes the crates behind this one.

pub mod assignor;

pub use streamkeeper_base::config::{Config, NewTopic};
pub use streamkeeper_coordinator as coordinator;
pub use streamkeeper_coordinator::{Coordinator, CoordinatorError, ServerFailed, StartError};
pub use streamkeeper_embed::{
    Application, Chaos, ChaosControl, ChaosEvent, ChaosIntensity, ChaosKind, ChaosReport, ChaosState, ControlError,
    Fault, FaultError, Faults, Fixture, FixtureError, GroupGoal, GroupMember, GroupOffset, GroupWait, NewApplication,
    NewSchema, Record, Server, ServerBuilder, WaitError,
};
pub use streamkeeper_platform::clock::Clock;
pub use streamkeeper_protocol::message;
pub use streamkeeper_runtime::{Loaded, OpenError};

/// A small Kafka client for tools and tests.
///
/// [`Admin`](client::Admin) manages a cluster, with retries. A [`Client`](client::Client) is a single connection that
/// sends request structs and returns response structs.
pub mod client {
    pub use streamkeeper_client::{Admin, AdminError, AdminOptions, Client, ClientError, Security, admin, draft};
}

/// Broker, topic and group settings, under Kafka's names.
pub mod config {
    pub use streamkeeper_base::config::{
        Address, ClassName, CleanupPolicy, CompatibilityLevel, CompressionType, Config, ConfigError, ConsumerAssignor,
        Durability, GroupConfig, IsolationLevel, Listener, MessageTimestampType, MigrationPolicy, NewTopic,
        OffsetReset, RebalanceProtocol, Setting, ShareAssignor, Spelled, TopicConfig, TopologyUpdates, Warning,
        nearest, parse_address, parse_properties, properties_text,
    };
    pub use streamkeeper_embed::{container_listeners, environment_settings};
    // For this project's tests, which generate `docs/settings.md` from the tables.
    #[doc(hidden)]
    pub use streamkeeper_base::config::{
        BROKER_KEYS, Bounds, GROUP_KEYS, KNOWN_WITHOUT_EFFECT, Key, Kind, SECURITY_KEYS, TOPIC_KEYS,
    };
}

/// The Kafka wire protocol.
///
/// [`apis`](protocol::apis) is the table of supported APIs, [`messages`](protocol::messages) has their requests and
/// responses, and [`batch`](protocol::batch) reads and writes record batches.
pub mod protocol {
    #[doc(inline)]
    pub use streamkeeper_batch as batch;
    // For this project's tests.
    #[doc(hidden)]
    pub use streamkeeper_protocol::errors;
    pub use streamkeeper_protocol::{
        ApiKey, Exchange, Numbering, Request, Response, Segments, StrBytes, WireError, apis, consumer, message,
        messages, topic_id, wire_uuid,
    };
}

// For this project's fuzz targets.
#[doc(hidden)]
#[cfg(feature = "registry")]
pub mod schema {
    pub use streamkeeper_batch::schema::{Dependency, SchemaError, SchemaType};
    pub use streamkeeper_schema::Schema;
}

#[cfg(feature = "cli")]
pub use streamkeeper_testing::torture;

/// Ids, numeric newtypes and protocol error codes.
pub mod types {
    pub use streamkeeper_base::types::{
        ClusterId, ErrorCode, GroupId, InstanceId, Lsn, MemberId, Offset, ProcessId, ProducerEpoch, ProducerId,
        TimestampMs, TopicId, TopicName, TopicPartition, TransactionalId,
    };
}
