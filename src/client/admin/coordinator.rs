//! Sends requests to the coordinator of a single group or transactional id.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::messages::FindCoordinatorRequest;
use streamkeeper_protocol::{Exchange, StrBytes, message};

use super::erased::AdminRequest;
use super::error::{Subject, check};
use super::{Admin, AdminError, Node};

/// The last `FindCoordinator` version that takes a single key.
const SINGLE_KEY_VERSION: i16 = 3;
// The key types of `FindCoordinator`.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

/// A coordinator key and its cached coordinator. The caller owns the route, so one route can be used with any [`Admin`]
/// of the same cluster.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct CoordinatorRoute {
    pub(super) key: StrBytes,
    key_type: i8,
    node: Option<Node>,
    /// Set when a request gets no response. That request may still reach the coordinator later.
    pub(super) has_stray_requests: bool,
}

impl CoordinatorRoute {
    pub fn to_group(id: &str) -> Self {
        Self { key: id.into(), key_type: GROUP, node: None, has_stray_requests: false }
    }

    pub(super) fn to_transaction(id: &str) -> Self {
        Self { key_type: TRANSACTION, ..Self::to_group(id) }
    }

    /// The coordinator's node id, if it is known.
    pub fn broker(&self) -> Option<i32> {
        self.node.as_ref().map(|node| node.id)
    }

    fn subject(&self, api: &'static str) -> Subject {
        if self.key_type == GROUP { Subject::Group(self.key.to_string()) } else { Subject::Request(api) }
    }
}

impl Admin {
    /// Sends a request to the coordinator, and retries on retriable errors until the call times out. `code_of` extracts
    /// the error code from a response.
    #[doc(hidden)]
    pub async fn send_to_coordinator<R: AdminRequest + Clone>(
        &mut self,
        route: &mut CoordinatorRoute,
        (request, max_version): (&R, i16),
        code_of: fn(&R::Response) -> i16,
    ) -> Result<R::Response, AdminError> {
        let mut retries = self.cluster.begin_call();
        loop {
            let error = match self.send_to_coordinator_once(route, request, max_version, code_of).await {
                Err(error) if error.is_retriable() => error,
                result => return result,
            };
            match error.code() {
                // The coordinator is the right one, but it is still completing the previous transaction.
                Some(ErrorCode::ConcurrentTransactions) => {}
                // The coordinator may have moved. Look it up through another broker, whose metadata may be newer.
                Some(_) => {
                    route.node = None;
                    self.cluster.rotate_broker();
                }
                // The connection failed.
                None => route.node = None,
            }
            retries.wait(Some(error)).await?;
        }
    }

    async fn send_to_coordinator_once<R: AdminRequest + Clone>(
        &mut self,
        route: &mut CoordinatorRoute,
        request: &R,
        max_version: i16,
        code_of: fn(&R::Response) -> i16,
    ) -> Result<R::Response, AdminError> {
        let node_id = self.resolve_coordinator(route).await?;
        let result = self.cluster.send(Some(node_id), max_version, |_| request.clone()).await;
        route.has_stray_requests |= result.is_err();
        let response = result?;
        check(code_of(&response), None, || route.subject(R::NAME))?;
        Ok(response)
    }

    /// Waits until the transaction coordinator is available. In a new cluster, that requires enough brokers to
    /// replicate the transaction log.
    #[doc(hidden)]
    pub async fn await_transaction_coordinator(&mut self, id: &str) -> Result<(), AdminError> {
        let mut retries = self.cluster.begin_call();
        loop {
            match self.resolve_coordinator(&mut CoordinatorRoute::to_transaction(id)).await {
                Ok(_) => return Ok(()),
                Err(error) if error.is_retriable() => retries.wait(Some(error)).await?,
                Err(error) => return Err(error),
            }
        }
    }

    async fn resolve_coordinator(&mut self, route: &mut CoordinatorRoute) -> Result<i32, AdminError> {
        let node = if let Some(node) = route.node.take() {
            node
        } else {
            let request = message!(FindCoordinatorRequest { key: route.key.clone(), key_type: route.key_type });
            let response = self.cluster.send(None, SINGLE_KEY_VERSION, |_| request.clone()).await?;
            check(response.error_code, None, || route.subject(FindCoordinatorRequest::NAME))?;
            Node { id: response.node_id, host: response.host.to_string(), port: response.port, rack: None }
        };
        self.cluster.update_node(node.clone());
        let node_id = node.id;
        route.node = Some(node);
        Ok(node_id)
    }
}
