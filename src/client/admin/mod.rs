//! An admin client that routes each request to the right broker, retries on retriable errors and returns typed results.
//!
//! Kafka's counterpart is `KafkaAdminClient`.
//!
//! ```no_run
//! # async fn example() -> Result<(), streamkeeper::client::AdminError> {
//! use streamkeeper::client::admin::{Admin, AdminOptions, DescribeGroupsOptions};
//!
//! let mut admin = Admin::connect(&["localhost:9092"], AdminOptions::default()).await?;
//! let described = admin.describe_groups_in_detail(&["counting"], &DescribeGroupsOptions::default()).await?;
//! for (group_id, details) in described {
//!     println!("{group_id}: {:?}", details?.group.state);
//! }
//! # Ok(())
//! # }
//! ```
//!
//! Methods that operate on several groups, topics or partitions return a map with one result per item, so one failure
//! does not hide the other results. Use [`all`] to combine them into a single result. If the call as a whole fails, for
//! example because the broker does not support the API, it returns an error instead of the map.
//!
//! A deletion is retried if its response is lost. The retry may then report that the item does not exist.

mod acls;
mod cluster;
mod configs;
mod connect;
mod coordinator;
mod credentials;
mod delete_records;
mod describe;
mod details;
mod erased;
mod error;
mod groups;
mod holds;
mod leaders;
mod log_offsets;
mod members;
mod new_topics;
mod offset_change;
mod offsets;
mod permissions;
mod quotas;
mod records;
mod remove_members;
mod resource_configs;
mod results;
mod share_offsets;
mod static_membership;
mod topics;
mod transaction_states;
mod transactions;
mod types;

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

pub use self::configs::ConfigEntry;
pub use self::details::{
    GroupDetails, InternalTopic, MemberDetails, Partitions, StreamsMember, SubtopologyDetails, Tasks,
    TopologyDescription, TopologyDescriptionStatus, TopologyDetails, TopologyNode,
};
pub use self::error::{AdminError, Subject};
pub use self::groups::{DescribeGroupsOptions, GroupDescription, GroupListing, ListGroupsOptions};
pub use self::log_offsets::{Isolation, ListedOffset, OffsetSpec};
pub use self::offsets::CommittedOffset;
pub use self::results::{ByGroup, ByPartition, ByTopic, all};
pub use self::share_offsets::ShareOffset;
pub use self::topics::{PartitionDescription, TopicDescription};
pub use self::types::{AclOperation, GroupState, GroupType, Node, TopicPartition};

pub use self::acls::{AclEntry, AclFilter, ResourcePattern, acl_creation};
use self::cluster::Cluster;
#[doc(hidden)]
pub use self::configs::alterable_config;
pub use self::coordinator::CoordinatorRoute;
pub use self::credentials::NewCredential;
use self::erased::AdminRequest;
pub use self::new_topics::creatable_topic;
pub use self::offset_change::{OffsetChange, OffsetChangeError, Offsets};
pub use self::quotas::ClientQuotaEntity;
pub use self::records::FetchPosition;
pub use self::resource_configs::ConfigResourceType;
pub use self::static_membership::{StaticMembership, StaticMembershipOptions};
pub use self::transaction_states::TransactionDescription;
pub use self::transactions::TransactionalWriter;
use streamkeeper_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use streamkeeper_protocol::messages::{ApiVersionsResponse, DescribeClusterRequest, MetadataRequest};
use streamkeeper_protocol::tags::Protection;
use streamkeeper_protocol::{Numbering, message};
use streamkeeper_security::Stream;

use super::{API_VERSIONS_VERSION, Client, Security, api_versions_request};

/// Options for an admin client.
#[derive(Clone, Debug)]
pub struct AdminOptions {
    /// The client id sent with each request (`client.id`).
    pub client_id: String,
    /// The timeout for a whole call, including retries (`default.api.timeout.ms`).
    pub timeout: Duration,
    /// The timeout for a single request (`request.timeout.ms`).
    pub request_timeout: Duration,
    /// The backoff before the first retry (`retry.backoff.ms`). It doubles with each further retry.
    pub retry_backoff: Duration,
    /// The maximum backoff (`retry.backoff.max.ms`).
    pub retry_backoff_max: Duration,
    /// The keys that the server uses for APIs to which Kafka has not assigned one (`unstable.api.keys.from`).
    pub numbering: Numbering,
}

impl Default for AdminOptions {
    /// Returns the defaults of Kafka's admin client, with the client id "streamkeeper-admin".
    fn default() -> Self {
        Self {
            client_id: "streamkeeper-admin".to_owned(),
            timeout: Duration::from_mins(1),
            request_timeout: Duration::from_secs(30),
            retry_backoff: Duration::from_millis(100),
            retry_backoff_max: Duration::from_secs(1),
            numbering: Numbering::default(),
        }
    }
}

/// A client for managing groups and topics.
#[derive(Debug)]
pub struct Admin {
    cluster: Cluster,
    /// The cached leader of each partition.
    leaders: BTreeMap<TopicPartition, i32>,
    /// No Produce or Fetch request is sent before this time, because a broker has applied a quota (KIP-219).
    throttled_until: Option<Instant>,
    /// Whether changes to topics may break a Kafka Streams application.
    #[doc(hidden)]
    pub protection: Protection,
}

impl Admin {
    fn of(cluster: Cluster) -> Self {
        Self { cluster, leaders: BTreeMap::new(), throttled_until: None, protection: Protection::Default }
    }

    /// Whether a change was retried or got no response. It may then have taken effect despite an error.
    #[doc(hidden)]
    pub fn is_change_in_doubt(&self) -> bool {
        self.cluster.is_change_in_doubt.load(Ordering::Relaxed)
    }

    /// Connects to a cluster through any of the given bootstrap addresses (`host:port`).
    ///
    /// As in Kafka, a prefix such as `PLAINTEXT://` is ignored.
    ///
    /// # Errors
    /// Returns [`AdminError::TimedOut`] if no broker responds in time, or [`AdminError::NoAddress`] if no address is
    /// given.
    pub async fn connect(bootstrap: &[impl AsRef<str>], options: AdminOptions) -> Result<Self, AdminError> {
        Self::connect_with(bootstrap, options, Security::default()).await
    }

    /// Like [`Admin::connect`], but with TLS or SASL.
    ///
    /// # Errors
    /// In addition to the errors of `connect`, returns [`AdminError::Connection`] without retrying if a certificate is
    /// rejected or authentication fails.
    pub async fn connect_with(
        bootstrap: &[impl AsRef<str>],
        options: AdminOptions,
        security: Security,
    ) -> Result<Self, AdminError> {
        Self::connect_reporting(bootstrap, options, security, |_| ()).await
    }

    /// Like [`Admin::connect_with`], but calls `on_retry` with the error if the first attempt fails with a retriable
    /// error.
    #[doc(hidden)]
    pub async fn connect_reporting(
        bootstrap: &[impl AsRef<str>],
        options: AdminOptions,
        security: Security,
        on_retry: impl FnOnce(&AdminError),
    ) -> Result<Self, AdminError> {
        let mut callback = Some(on_retry);
        let addresses =
            bootstrap.iter().flat_map(|list| bootstrap_addresses(list.as_ref())).map(str::to_owned).collect();
        let mut cluster = Cluster::new(addresses, options, security);
        let mut retries = cluster.begin_call();
        loop {
            match cluster.refresh().await {
                Ok(()) => return Ok(Self::of(cluster)),
                Err(error) if error.is_retriable() => {
                    if let Some(on_retry) = callback.take() {
                        on_retry(&error);
                    }
                    retries.wait(Some(error)).await?;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Creates another client for the same cluster. It opens its own connections on first use.
    #[doc(hidden)]
    pub fn fork(&self) -> Self {
        Self::of(self.cluster.fork())
    }

    /// Like `fork`, but the new client never retries.
    #[doc(hidden)]
    pub fn fork_without_retries(&self) -> Self {
        let mut admin = self.fork();
        // With this backoff, the first retry would start after the deadline.
        admin.cluster.options.retry_backoff = admin.cluster.options.timeout;
        admin
    }

    /// Opens an authenticated connection to a broker, for the caller's own requests.
    #[doc(hidden)]
    pub async fn open_connection(&self, address: &str) -> Result<Client<Box<dyn Stream>>, AdminError> {
        self.cluster.open_client(address).await
    }

    /// Prefers a different broker for the next request that any broker can handle.
    #[doc(hidden)]
    pub fn rotate_broker(&mut self) {
        self.cluster.rotate_broker();
    }

    /// Sends a request to any broker in the newest common version, and retries until one responds.
    #[doc(hidden)]
    pub async fn send_to_any<R: AdminRequest + Clone>(&mut self, request: &R) -> Result<R::Response, AdminError> {
        self.send_to_node(None, request).await
    }

    /// Sends a request to the broker `node_id`, with retries. If `node_id` is `None`, sends it to any broker.
    async fn send_to_node<R: AdminRequest + Clone>(
        &mut self,
        node_id: Option<i32>,
        request: &R,
    ) -> Result<R::Response, AdminError> {
        let mut retries = self.cluster.begin_call();
        loop {
            match self.cluster.send(node_id, i16::MAX, |_| request.clone()).await {
                Err(error) if error.is_retriable() => retries.wait(Some(error)).await?,
                result => return result,
            }
        }
    }

    /// Requests the API versions that one broker supports.
    #[doc(hidden)]
    pub async fn api_versions(&mut self, node_id: i32) -> Result<ApiVersionsResponse, AdminError> {
        self.cluster.begin_call();
        let response = self.cluster.send(Some(node_id), API_VERSIONS_VERSION, api_versions_request).await?;
        error::check(response.error_code, None, || Subject::Request("ApiVersions")).map(|()| response)
    }

    /// Requests the cluster's brokers. Unlike [`Admin::nodes`], the result can include fenced brokers.
    #[doc(hidden)]
    pub async fn describe_brokers(&mut self, include_fenced: bool) -> Result<Vec<DescribeClusterBroker>, AdminError> {
        let request = message!(DescribeClusterRequest { include_fenced_brokers: include_fenced });
        let response = self.send_to_any(&request).await?;
        error::check(response.error_code, response.error_message.as_deref(), || Subject::Request("DescribeCluster"))?;
        Ok(response.brokers)
    }

    #[doc(hidden)]
    pub async fn cluster_id(&mut self) -> Result<Option<String>, AdminError> {
        let response = self.send_to_any(&message!(MetadataRequest { topics: Some(Vec::new()) })).await?;
        Ok(response.cluster_id.as_deref().map(str::to_owned))
    }

    /// Returns the known brokers, by node id.
    #[must_use]
    pub fn nodes(&self) -> &BTreeMap<i32, Node> {
        self.cluster.nodes()
    }
}

/// The addresses in a `bootstrap.servers` list, without their listener prefixes.
#[doc(hidden)]
pub fn bootstrap_addresses(list: &str) -> impl Iterator<Item = &str> {
    let addresses = list.split(',').map(|entry| entry.split_once("://").map_or(entry, |(_, address)| address));
    addresses.map(|address| address.trim().trim_end_matches('/')).filter(|address| !address.is_empty())
}
