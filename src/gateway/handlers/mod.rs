//! Handlers for requests that may concern a streams group. A request that concerns no streams group is forwarded to the
//! upstream cluster unchanged.

mod authorization;
mod configs;
mod groups;
mod internal_topics;
mod members;
mod offsets;
mod resets;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use streamkeeper_base::config::response_entry_bytes_max;
use streamkeeper_base::types::{Authorizer, ErrorCode, GroupId};
use streamkeeper_broker::connection_use::ConnectionUse;
use streamkeeper_node::client_hash;
use streamkeeper_node::metrics::RequestMetrics;
use streamkeeper_node::{Input, next_connection_id};
use streamkeeper_protocol::apis::Header;
use streamkeeper_protocol::errors::{error_names, error_response, set_error_message};
use streamkeeper_protocol::{ApiKey, Exchange, Numbering, Request, Response, WireError};
use streamkeeper_state::coordinator::Input as Groups;
use streamkeeper_state::{ConnectionId, ReplyTo, RequestContext};
use tokio::time::Instant;

use super::active::ActiveGateway;
use super::broker_channel::BrokerChannel;
use super::coordinator::UNEXPECTED_REPLY;
use super::request_error::RequestError;

/// The response, or `None` to forward the request to the upstream cluster.
type HandlerResult = Result<Option<Response>, RequestError>;

/// The state of one client connection and of the request being handled.
pub(super) struct Session<'a> {
    gateway: &'a ActiveGateway,
    pub(super) broker: BrokerChannel,
    connection: ConnectionId,
    pub(super) used_for: ConnectionUse,
    ip: IpAddr,
    client_host: Arc<str>,
    /// The groups on which the client has READ permission, and when the upstream cluster last confirmed it.
    readable_groups: BTreeMap<GroupId, Instant>,
    client_id: Arc<str>,
    version: i16,
    correlation_id: i32,
    request_bytes: usize,
}

macro_rules! handlers {
    ($($api:ident => $handler:ident,)+) => {
        /// Whether the gateway has a handler for `api`.
        pub(super) fn has_handler(api: ApiKey) -> bool {
            matches!(api, $(ApiKey::$api)|+)
        }

        async fn dispatch(session: &mut Session<'_>, request: &Request) -> HandlerResult {
            match request {
                $(Request::$api(request) => Box::pin(session.$handler(request.as_ref())).await,)+
                _ => Ok(None),
            }
        }
    };
}

handlers! {
    StreamsGroupHeartbeat => heartbeat,
    StreamsGroupTopologyDescriptionUpdate => update_topology_description,
    OffsetCommit => commit_or_reset,
    TxnOffsetCommit => commit_offsets,
    OffsetFetch => fetch_offsets,
    OffsetDelete => delete_offsets,
    StreamsGroupDescribe => describe_streams_groups,
    DescribeGroups => describe_classic_groups,
    ListGroups => list_groups,
    DeleteGroups => delete_groups,
    DescribeConfigs => describe_configs,
    IncrementalAlterConfigs => incremental_alter_configs,
}

impl<'a> Session<'a> {
    pub(super) fn new(gateway: &'a ActiveGateway, ip: IpAddr, broker: BrokerChannel) -> Self {
        Self {
            gateway,
            broker,
            connection: next_connection_id(),
            used_for: ConnectionUse::default(),
            ip,
            client_host: format!("/{ip}").into(),
            readable_groups: BTreeMap::new(),
            client_id: Arc::default(),
            version: 0,
            correlation_id: 0,
            request_bytes: 0,
        }
    }

    /// Returns the response frame, or `None` to forward the request to the upstream cluster.
    pub(super) async fn handle(&mut self, frame: Bytes) -> Result<Option<Bytes>, WireError> {
        let (header, body) = Header::decode(&frame, Numbering::default())?;
        let api = header.api.ok_or(WireError::UnknownApi(header.api_key))?;
        let mut request = Request::decode(api, header.version, body)?;
        self.client_id = header.client_id.as_deref().unwrap_or_default().into();
        self.version = header.version;
        self.correlation_id = header.correlation_id;
        self.request_bytes = frame.len();

        let timer = RequestMetrics::start(api.name(), api as usize);
        let normalized = request.normalize();
        let max = response_entry_bytes_max();
        if request.response_entry_bytes() > max {
            return Err(WireError::TooLargeDecoded { message: api.name(), max });
        }
        let handled = match normalized {
            Ok(()) => dispatch(self, &request).await,
            Err(code) => Err(code.into()),
        };

        let response = match handled {
            Ok(None) => return Ok(None),
            Ok(Some(handled_response)) => handled_response,
            Err(RequestError { code, message }) => {
                let mut error = error_response(&request, self.version, code);
                if let Some(message) = message {
                    set_error_message(&mut error, &message);
                }
                error
            }
        };
        self.gateway.metrics.requests.record_response(&timer, error_names(&response));
        response.encode(self.version, self.correlation_id).map(Some)
    }

    /// Takes the client id from a request that starts with these bytes, and that is forwarded without being decoded.
    pub(super) fn read_client_id(&mut self, start: &[u8]) {
        if let Ok((header, _)) = Header::decode(&Bytes::copy_from_slice(start), Numbering::default()) {
            self.client_id = header.client_id.as_deref().unwrap_or_default().into();
        }
    }

    /// Tells the coordinator that the client has closed the connection.
    pub(super) async fn report_close(&mut self) {
        if let Some(closed) = self.used_for.closed(self.connection, self.client_hash(), []) {
            self.gateway.coordinator.notify(Input::Coordinator(Groups::Connection(closed))).await;
        }
    }

    /// Only the upstream cluster knows the client's principal.
    fn client_hash(&self) -> u64 {
        client_hash((&self.client_host, &self.client_id))
    }

    /// Sends a request on the client's broker connection, so it runs with the client's permissions.
    async fn call_broker<R: Exchange>(&mut self, request: &R, version: i16) -> Result<R::Response, ErrorCode> {
        let on_error = |error: WireError| {
            tracing::warn!(api = R::NAME, version, %error, "cannot encode a request to a broker or decode its response");
            UNEXPECTED_REPLY
        };
        let frame = request.encode_as(R::KEY, version, self.correlation_id, Some(&self.client_id)).map_err(on_error)?;
        let response = self.broker.exchange(&frame).await.ok_or(ErrorCode::CoordinatorNotAvailable)?;
        let (_, response) = R::decode_response(version, response).map_err(on_error)?;
        Ok(response)
    }

    /// Sends a request to the local coordinator. The caller must have authorized it.
    async fn call_coordinator<R>(
        &self,
        input: fn(RequestContext<R>) -> Groups,
        request: R,
    ) -> Result<Response, ErrorCode> {
        self.gateway.coordinator.request(|to| Input::Coordinator(input(self.context(to, request)))).await
    }

    fn context<R>(&self, to: ReplyTo, request: R) -> RequestContext<R> {
        let client_id = Arc::clone(&self.client_id);
        let client_host = Arc::clone(&self.client_host);
        RequestContext {
            to,
            version: self.version,
            client_id,
            client_host,
            authorizer: Authorizer::default(),
            connection: Some(self.used_for.connection(self.connection, self.client_hash())),
            principal: None,
            may_reset_offsets: false,
            request,
        }
    }

    /// Rejects a request that is too large to journal. A failed journal write would make the gateway step down.
    fn check_fits_journal(&self) -> Result<(), RequestError> {
        let bytes = self.request_bytes;
        let max = self.gateway.journaled_request_bytes_max;
        if bytes <= max {
            return Ok(());
        }
        let message = format!(
            "The request has {bytes} bytes, but the gateway can store at most {max}. Raise max.message.bytes of \
             its journal topic."
        );
        Err(RequestError::with_message(ErrorCode::InvalidRequest, message))
    }
}

/// Converts an error code from the upstream cluster to a `Result`.
fn check_code(code: i16) -> Result<(), ErrorCode> {
    if code == 0 { Ok(()) } else { Err(ErrorCode::from_code(code).unwrap_or(UNEXPECTED_REPLY)) }
}
