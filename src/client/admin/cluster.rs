//! The admin client's view of the cluster: brokers, connections and group coordinators.
//!
//! One connection per broker is kept open. Brokers and coordinators are cached until a response shows that they are
//! stale.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::StreamExt;
use streamkeeper_base::types::{CollectMap, ErrorCode};
use streamkeeper_protocol::messages::find_coordinator_response::Coordinator;
use streamkeeper_protocol::messages::metadata_response::MetadataResponseBroker;
use streamkeeper_protocol::messages::{FindCoordinatorRequest, MetadataRequest, MetadataResponse};
use streamkeeper_protocol::{StrBytes, message};
use streamkeeper_security::Stream;
use tokio::time::Instant;

use super::connect::{BrokerConnection, Retries};
use super::erased::{AdminRequest, AnyRequest, AnyResponse, Api, BuildRequest};
use super::error::{Subject, check};
use super::{AdminError, AdminOptions, ByGroup, Node};
use crate::{Client, ClientError, Security};

/// The first `FindCoordinator` version that supports batched lookups (KIP-699).
const BATCHED_FIND_FROM: i16 = 4;
/// The maximum number of brokers that are queried concurrently.
const CONCURRENT_BROKERS_MAX: usize = 16;
/// The maximum number of groups per request to a coordinator, which bounds the size of the response.
const GROUPS_PER_REQUEST_MAX: usize = 10_000;

/// Cached cluster metadata and open connections.
#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) options: AdminOptions,
    security: Security,
    bootstrap: Vec<String>,
    nodes: BTreeMap<i32, Node>,
    controller: i32,
    connections: BTreeMap<i32, BrokerConnection>,
    coordinators: BTreeMap<String, i32>,
    /// The broker that failed most recently, or that `rotate_broker` has set aside. `send_to_any` tries it last.
    last_failed: Option<i32>,
    /// The broker that `send_to_any` tried most recently.
    last_chosen: Option<i32>,
    /// The deadline of the current call.
    deadline: Instant,
    /// Whether the current call has sent a change.
    has_sent_change: bool,
    /// Whether any change was retried or got no response. It may then have taken effect despite an error. Forks share it.
    pub(super) is_change_in_doubt: Arc<AtomicBool>,
}

/// The versions to use for a group request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Versions {
    /// The highest version to use, even if both sides support a newer one.
    pub(super) max: i16,
    /// The first version that supports several groups per request.
    pub(super) batched_from: i16,
}

impl Versions {
    /// All versions support several groups per request.
    pub(super) const BATCHED: Self = Self { max: i16::MAX, batched_from: 0 };
    /// All versions take one group per request.
    pub(super) const SINGLE: Self = Self { max: i16::MAX, batched_from: i16::MAX };
}

/// The result of one of the requests that [`Cluster::send_to_all`] has sent.
pub(super) struct NodeResponse<K> {
    pub(super) node_id: i32,
    /// The groups or partitions that the request covers.
    pub(super) items: K,
    pub(super) result: Result<AnyResponse, AdminError>,
}

/// The brokers' responses, or the error that prevented a request from being built.
type Responses<K> = Result<Vec<NodeResponse<K>>, AdminError>;

/// Builds the requests for one broker. See [`Cluster::send_to_all`].
type BuildRequests<'a, K> = &'a (dyn Fn(K, i16) -> Result<Vec<(K, AnyRequest)>, AdminError> + Sync);

/// The outcome of the requests to one broker.
struct NodeOutcome<K> {
    node_id: i32,
    /// The connection, if it is still usable.
    connection: Option<BrokerConnection>,
    responses: Responses<K>,
}

impl Cluster {
    pub(super) fn new(bootstrap: Vec<String>, options: AdminOptions, security: Security) -> Self {
        let deadline = Retries::new(&options).deadline();
        Self {
            options,
            security,
            deadline,
            has_sent_change: false,
            is_change_in_doubt: Arc::default(),
            bootstrap,
            nodes: BTreeMap::new(),
            controller: -1,
            last_failed: None,
            last_chosen: None,
            connections: BTreeMap::new(),
            coordinators: BTreeMap::new(),
        }
    }

    /// Copies the known brokers, but not the connections.
    pub(super) fn fork(&self) -> Self {
        Self {
            nodes: self.nodes.clone(),
            is_change_in_doubt: Arc::clone(&self.is_change_in_doubt),
            ..Self::new(self.bootstrap.clone(), self.options.clone(), self.security.clone())
        }
    }

    /// Prefers a different broker for the next request that any broker can handle. This matters because a broker that
    /// is partitioned from the controller keeps returning stale metadata.
    pub(super) fn rotate_broker(&mut self) {
        self.last_failed = self.last_chosen;
    }

    /// Starts a call and sets its deadline.
    pub(super) fn begin_call(&mut self) -> Retries {
        let retries = Retries::new(&self.options);
        self.deadline = retries.deadline();
        self.has_sent_change = false;
        retries
    }

    fn note_attempt(&mut self, api: Api, is_answered: bool) {
        if api.is_change() {
            self.is_change_in_doubt.fetch_or(self.has_sent_change || !is_answered, Ordering::Relaxed);
            self.has_sent_change = true;
        }
    }

    /// The timeout for the next request, capped by the deadline of the call.
    fn request_timeout(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now()).min(self.options.request_timeout)
    }

    /// The configured request timeout, for the requests that pass one to the broker.
    pub(super) fn request_timeout_ms(&self) -> i32 {
        i32::try_from(self.options.request_timeout.as_millis()).unwrap_or(i32::MAX)
    }

    /// The cached brokers, by node id.
    pub(super) fn nodes(&self) -> &BTreeMap<i32, Node> {
        &self.nodes
    }

    /// The controller's node id, or that of any broker if the controller is unknown.
    pub(super) fn controller(&self) -> Option<i32> {
        if self.nodes.contains_key(&self.controller) {
            return Some(self.controller);
        }
        self.nodes.keys().next().copied()
    }

    /// Sends a `Metadata` request and updates the cached brokers.
    pub(super) async fn metadata(&mut self, request: MetadataRequest) -> Result<MetadataResponse, AdminError> {
        let response = self.send(None, i16::MAX, |_| request.clone()).await?;
        if response.error_code == ErrorCode::RebootstrapRequired.code() {
            // The known brokers no longer belong to the cluster. Start over from the bootstrap addresses.
            self.nodes.clear();
            self.connections.clear();
            self.coordinators.clear();
        }
        check(response.error_code, None, || Subject::Request("Metadata"))?;

        let nodes: BTreeMap<i32, Node> =
            response.brokers.iter().map(|broker| (broker.node_id, node(broker))).collect_map();
        // Close the connections to brokers that have left or have a new address.
        self.connections.retain(|id, _| self.nodes.get(id).map(Node::address) == nodes.get(id).map(Node::address));
        self.nodes = nodes;
        self.controller = response.controller_id;
        Ok(response)
    }

    /// Refreshes the broker list without requesting any topics.
    pub(super) async fn refresh(&mut self) -> Result<(), AdminError> {
        self.metadata(message!(MetadataRequest { topics: Some(Vec::new()) })).await?;
        Ok(())
    }

    /// Sends a request in the newest common version to the broker `node_id` or, for `None`, to any broker.
    pub(super) async fn send<R: AdminRequest>(
        &mut self,
        node_id: Option<i32>,
        max_version: i16,
        build: impl Fn(i16) -> R + Sync,
    ) -> Result<R::Response, AdminError> {
        let build = |version: i16| AnyRequest::new(build(version));
        let api = Api::of::<R>(max_version);
        let response = match node_id {
            Some(node_id) => self.send_to(node_id, api, &build).await,
            None => self.send_to_any(api, &build).await,
        };
        Ok(response?.downcast::<R>())
    }

    async fn send_to(&mut self, node_id: i32, api: Api, build: BuildRequest<'_>) -> Result<AnyResponse, AdminError> {
        let timeout = self.request_timeout();
        // Take the connection out of the map, so that it is closed if this future is cancelled mid-request.
        let mut connection = match self.connections.remove(&node_id) {
            Some(open) => open,
            None => self.open(node_id).await?,
        };
        let response = connection.send_newest(api, build, timeout).await;
        let is_lost = matches!(response, Err(AdminError::Connection { .. }));
        self.note_attempt(api, !is_lost);
        if is_lost {
            self.last_failed = Some(node_id);
        } else {
            self.connections.insert(node_id, connection);
        }
        response
    }

    /// Sends requests to several brokers concurrently. Requests to the same broker are sent sequentially.
    ///
    /// `items` holds the groups or partitions for each broker. `build` receives one broker's items and the negotiated
    /// version. It returns the requests, and pairs each request with the items that it covers.
    ///
    /// Returns each response with its broker and items. Fails if a broker does not support the request.
    pub(super) async fn send_to_all<K>(
        &mut self,
        items: BTreeMap<i32, K>,
        api: Api,
        build: BuildRequests<'_, K>,
    ) -> Responses<K> {
        let targets: Vec<_> = items.into_iter().map(|(id, items)| (id, items, self.connections.remove(&id))).collect();
        let this = &*self;
        let sends = targets.into_iter().map(|(node_id, items, connection)| async move {
            let opened = match connection {
                Some(connection) => Ok(connection),
                None => this.open(node_id).await,
            };
            match opened {
                Ok(connection) => this.send_over(node_id, connection, items, api, build).await,
                Err(error) => {
                    let responses = Ok(vec![NodeResponse { node_id, items, result: Err(error) }]);
                    NodeOutcome { node_id, connection: None, responses }
                }
            }
        });
        let outcomes: Vec<_> = futures_util::stream::iter(sends).buffered(CONCURRENT_BROKERS_MAX).collect().await;

        if !outcomes.is_empty() {
            self.note_attempt(api, outcomes.iter().all(|outcome| outcome.connection.is_some()));
        }
        let mut all_responses = Vec::new();
        let mut failure = None;
        for NodeOutcome { node_id, connection, responses } in outcomes {
            if let Some(connection) = connection {
                self.connections.insert(node_id, connection);
            } else {
                self.last_failed = Some(node_id);
            }
            match responses {
                Ok(responses) => all_responses.extend(responses),
                Err(error) => failure = Some(error),
            }
        }
        match failure {
            Some(error) => Err(error),
            None => Ok(all_responses),
        }
    }

    /// Sends the requests for one broker. After an error, the remaining requests get that error without being sent.
    async fn send_over<K>(
        &self,
        node_id: i32,
        mut connection: BrokerConnection,
        items: K,
        api: Api,
        build: BuildRequests<'_, K>,
    ) -> NodeOutcome<K> {
        let version = match connection.version(api) {
            Ok(version) => version,
            Err(error) => return NodeOutcome { node_id, connection: Some(connection), responses: Err(error) },
        };
        let requests = match build(items, version) {
            Ok(requests) => requests,
            Err(error) => return NodeOutcome { node_id, connection: Some(connection), responses: Err(error) },
        };

        let mut responses = Vec::new();
        let mut first_error = None;
        for (items, request) in requests {
            let result = match &first_error {
                None => connection.send(api, &request, version, self.request_timeout()).await,
                Some(error) => Err(AdminError::clone(error)),
            };
            first_error = result.as_ref().err().cloned();
            responses.push(NodeResponse { node_id, items, result });
        }
        let connection = if first_error.is_none() { Some(connection) } else { None };
        NodeOutcome { node_id, connection, responses: Ok(responses) }
    }

    pub(super) async fn open_client(&self, address: &str) -> Result<Client<Box<dyn Stream>>, AdminError> {
        let timeout = self.options.request_timeout;
        BrokerConnection::open(address, &self.options, &self.security, timeout).await?.into_client(timeout).await
    }

    async fn open(&self, node_id: i32) -> Result<BrokerConnection, AdminError> {
        let address = self.nodes.get(&node_id).map(Node::address).ok_or_else(|| unknown_node(node_id))?;
        BrokerConnection::open(&address, &self.options, &self.security, self.request_timeout()).await
    }

    /// Sends a request to the first broker that responds. Tries connected brokers first, then the other known brokers,
    /// then the bootstrap addresses.
    async fn send_to_any(&mut self, api: Api, build: BuildRequest<'_>) -> Result<AnyResponse, AdminError> {
        let mut last_error = AdminError::NoAddress;
        let others = self.nodes.keys().filter(|id| !self.connections.contains_key(id));
        let mut ids: Vec<i32> = self.connections.keys().chain(others).copied().collect();
        // Move `last_failed` to the end.
        ids.sort_by_key(|id| Some(*id) == self.last_failed);
        for id in ids {
            self.last_chosen = Some(id);
            match self.send_to(id, api, build).await {
                Err(error @ AdminError::Connection { .. }) if !self.request_timeout().is_zero() => last_error = error,
                result => return result,
            }
        }
        for address in &self.bootstrap {
            let opened = BrokerConnection::open(address, &self.options, &self.security, self.request_timeout()).await;
            let result = match opened {
                Ok(mut connection) => connection.send_newest(api, build, self.request_timeout()).await,
                Err(error) => Err(error),
            };
            match result {
                Err(error @ AdminError::Connection { .. }) if !self.request_timeout().is_zero() => last_error = error,
                result => return result,
            }
        }
        Err(last_error)
    }

    /// Sends requests to the coordinators of the given groups, and retries until each group has a result or the call
    /// times out.
    ///
    /// `build` creates the request for a batch of groups in a given version. `read` splits the response into results by
    /// group.
    pub(super) async fn send_to_coordinators<R: AdminRequest, T>(
        &mut self,
        group_ids: &[&str],
        versions: Versions,
        build: impl Fn(&[StrBytes], i16) -> R + Sync,
        read: impl Fn(&R::Response, &Node, &[String]) -> ByGroup<T>,
    ) -> Result<ByGroup<T>, AdminError> {
        let mut pending: BTreeSet<String> = group_ids.iter().map(|id| (*id).to_owned()).collect();
        let mut done = ByGroup::new();
        let mut retries = self.begin_call();
        while !pending.is_empty() {
            let mut rejected = Vec::new();
            let mut last_error = self.find_coordinators(&pending, &mut rejected).await?;
            done.extend(rejected.into_iter().map(|(id, error)| (id, Err(error))));
            pending.retain(|id| !done.contains_key(id));

            let requests = |ids: Vec<String>, version: i16| -> Result<Vec<_>, AdminError> {
                let groups_per_request = if version < versions.batched_from { 1 } else { GROUPS_PER_REQUEST_MAX };
                let request = |batch: &[String]| {
                    let names: Vec<StrBytes> = batch.iter().map(|id| id.as_str().into()).collect();
                    (batch.to_vec(), AnyRequest::new(build(&names, version)))
                };
                Ok(ids.chunks(groups_per_request).map(request).collect())
            };
            let by_node = self.by_coordinator(&pending);
            let responses = self.send_to_all(by_node, Api::of::<R>(versions.max), &requests).await?;
            for NodeResponse { node_id, items: ids, result } in responses {
                let by_group = result.and_then(|response| {
                    let node = self.nodes.get(&node_id).ok_or_else(|| unknown_node(node_id))?;
                    Ok(read(&response.downcast::<R>(), node, &ids))
                });
                let results = match by_group {
                    Ok(results) => fill_missing(&ids, results),
                    Err(error) if error.is_retriable() => {
                        for id in &ids {
                            self.coordinators.remove(id);
                        }
                        last_error = Some(error);
                        continue;
                    }
                    Err(error) => return Err(error),
                };
                for (id, result) in results {
                    match result {
                        Err(error) if error.is_retriable() => {
                            self.coordinators.remove(&id);
                            last_error = Some(error);
                        }
                        result => {
                            if pending.remove(&id) {
                                done.insert(id, result);
                            }
                        }
                    }
                }
            }

            if pending.is_empty() {
                break;
            }
            if let Err(timed_out) = retries.wait(last_error).await {
                done.extend(pending.into_iter().map(|id| (id, Err(timed_out.clone()))));
                break;
            }
        }
        Ok(done)
    }

    fn by_coordinator(&self, group_ids: &BTreeSet<String>) -> BTreeMap<i32, Vec<String>> {
        let mut by_node: BTreeMap<i32, Vec<String>> = BTreeMap::new();
        for id in group_ids {
            if let Some(node_id) = self.coordinators.get(id) {
                by_node.entry(*node_id).or_default().push(id.clone());
            }
        }
        by_node
    }

    /// Looks up the coordinators that are not cached. Stores non-retriable errors in `rejected`, and returns the last
    /// retriable error.
    async fn find_coordinators(
        &mut self,
        group_ids: &BTreeSet<String>,
        rejected: &mut Vec<(String, AdminError)>,
    ) -> Result<Option<AdminError>, AdminError> {
        let uncached = group_ids.iter().filter(|id| !self.coordinators.contains_key(*id));
        let mut unresolved: BTreeSet<&str> = uncached.map(String::as_str).collect();
        let mut last_error = None;
        while !unresolved.is_empty() {
            // Whether the lookup can be batched depends on the version that the chosen broker supports.
            let lookup = self.send(None, i16::MAX, |version| find_coordinator_request(&unresolved, version)).await;
            let coordinators = match lookup {
                Ok(response) if !response.coordinators.is_empty() => response.coordinators,
                // An unbatched response describes the coordinator of the first group in its top-level fields.
                Ok(response) => vec![message!(Coordinator {
                    key: unresolved.first().map(|id| (*id).into()).unwrap_or_default(),
                    node_id: response.node_id,
                    host: response.host,
                    port: response.port,
                    error_code: response.error_code,
                    error_message: response.error_message,
                })],
                Err(error) if error.is_retriable() => return Ok(Some(error)),
                Err(error) => return Err(error),
            };
            let count_before = unresolved.len();
            for coordinator in coordinators {
                if !unresolved.remove(&*coordinator.key) {
                    continue;
                }
                match self.cache_coordinator(&coordinator) {
                    Ok(()) => {}
                    Err(error) if error.is_retriable() => last_error = Some(error),
                    Err(error) => rejected.push((coordinator.key.to_string(), error)),
                }
            }
            let has_progressed = unresolved.len() < count_before;
            if !has_progressed {
                break;
            }
        }
        Ok(last_error)
    }

    fn cache_coordinator(&mut self, coordinator: &Coordinator) -> Result<(), AdminError> {
        let group_id = coordinator.key.to_string();
        check(coordinator.error_code, coordinator.error_message.as_deref(), || Subject::Group(group_id.clone()))?;
        self.update_node(Node {
            id: coordinator.node_id,
            host: coordinator.host.to_string(),
            port: coordinator.port,
            rack: None,
        });
        self.coordinators.insert(group_id, coordinator.node_id);
        Ok(())
    }

    /// Caches a broker's address. If the address has changed, closes the old connection.
    pub(super) fn update_node(&mut self, node: Node) {
        let is_cached =
            self.nodes.get(&node.id).is_some_and(|cached| cached.host == node.host && cached.port == node.port);
        if !is_cached {
            self.connections.remove(&node.id);
            self.nodes.insert(node.id, node);
        }
    }
}

fn node(broker: &MetadataResponseBroker) -> Node {
    Node {
        id: broker.node_id,
        host: broker.host.to_string(),
        port: broker.port,
        rack: broker.rack.as_ref().map(ToString::to_string),
    }
}

/// The error for a node id that is not, or no longer, in the cluster.
fn unknown_node(node_id: i32) -> AdminError {
    let error = std::io::Error::new(std::io::ErrorKind::NotFound, "the broker is not in the cluster");
    AdminError::Connection { address: format!("of id {node_id}"), error: Arc::new(ClientError::Io(error)) }
}

/// Adds an error for each group that the response omits, so that the group is not retried.
fn fill_missing<T>(group_ids: &[String], mut results: ByGroup<T>) -> ByGroup<T> {
    for id in group_ids {
        let missing = || Err(AdminError::NotAnswered(Subject::Group(id.clone())));
        results.entry(id.clone()).or_insert_with(missing);
    }
    results
}

fn find_coordinator_request(group_ids: &BTreeSet<&str>, version: i16) -> FindCoordinatorRequest {
    let mut keys = group_ids.iter().map(|id| (*id).into());
    if version < BATCHED_FIND_FROM {
        return message!(FindCoordinatorRequest { key: keys.next().unwrap_or_default() });
    }
    message!(FindCoordinatorRequest { coordinator_keys: keys.collect() })
}
