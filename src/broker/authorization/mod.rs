//! ACL authorization. Every request passes through [`authorize`] before it reaches its handler.
//!
//! Kafka makes these checks in `KafkaApis` and `ControllerApis`. [`rules`] lists the permissions that each API
//! requires. Unauthorized items are removed from the request, and whatever the client may not see is removed from the
//! response. Checks that depend on group state (regex subscriptions, internal topics) are made by the coordinator, with
//! the same [`AuthorizerConfig`].
//!
//! A request is authorized against the ACLs that are durable when it is processed. An ACL change takes effect before it
//! is acknowledged. Authorization is skipped for a super user, and when no authorizer is configured.

mod denial_log;
mod errors;
mod partial;
mod request_checks;
mod response_filter;
mod rules;
mod share_offsets;

use std::cell::Cell;
use std::future::poll_fn;

pub(super) use denial_log::DenialLog;

use streamkeeper_base::config::response_entry_bytes_max;
use streamkeeper_base::types::access::{CLUSTER_NAME, Operation, ResourceType};
use streamkeeper_base::types::{Authorizer, ErrorCode, TopicId};
use streamkeeper_node::work::{Outcome, Work};
use streamkeeper_protocol::{Request, Response};

use super::context::Context;
use super::{cost, offload};

/// Removes duplicate and unauthorized items from a request, passes the rest to `serve` and filters the response.
pub(super) fn authorize(context: &Context, mut request: Request, serve: impl FnOnce(Request) -> Work) -> Work {
    let is_acks_zero = matches!(&request, Request::Produce(request) if request.acks == 0);
    let normalized = request.normalize();
    if request.response_entry_bytes() > response_entry_bytes_max() {
        let api = request.api().name();
        context.log_rejection(&format!(
            "its {api} request has too many items for one response; split it into smaller requests"
        ));
        return Work::Done(Outcome::Close("the request has too many items for one response"));
    }
    match normalized {
        Ok(()) => {}
        Err(_) if is_acks_zero => {
            return Work::Done(Outcome::Close("a Produce request with acks=0 has an invalid topic name"));
        }
        Err(error) => return Work::respond(errors::response(&request, context.version, error)),
    }

    let Some(authorizer) = RequestAuthorizer::of(context) else { return serve(request) };
    let (mut work, amend) = match authorizer.check_request(&mut request) {
        Ok(Verdict::Serve) => (serve(request), None),
        Ok(Verdict::Amend(amend)) => (serve(request), Some(amend)),
        Ok(Verdict::Respond(response)) => return Work::respond(response),
        Err(_) if is_acks_zero => return Work::Done(Outcome::Close(PRODUCE_DENIED)),
        Err(error) => return Work::respond(errors::response(&request, context.version, error)),
    };
    if matches!(work, Work::Long) {
        return work;
    }

    let is_submitting = matches!(work, Work::Submitting(_));
    let filtered = async move {
        let mut outcome = poll_fn(|task| work.poll_outcome(task)).await;
        match &mut outcome {
            Outcome::Response(response) | Outcome::LargeResponse(response, _) => {
                if offload::is_on_worker() {
                    offload::prepare(cost::of_response(response)).await;
                }
                authorizer.filter_response(response);
                if let Some(amend) = amend {
                    amend(&authorizer, response);
                }
            }
            // With `acks=0` there is no response to amend, so only a disconnect can report the denied topics.
            Outcome::NoResponse if amend.is_some() => return Outcome::Close(PRODUCE_DENIED),
            _ => {}
        }
        outcome
    };
    if is_submitting { Work::submitting(filtered) } else { Work::running(filtered) }
}

const PRODUCE_DENIED: &str = "a Produce request with acks=0 was not authorized";

/// Adds the errors for unauthorized items to a response.
type Amend = Box<dyn FnOnce(&RequestAuthorizer, &mut Response) + Send>;

/// The result of authorizing a request that is not denied as a whole.
enum Verdict {
    Serve,
    /// Serve the authorized part of the request, then amend the response.
    Amend(Amend),
    /// Serve nothing and send this response. Used when the items get different error codes.
    Respond(Response),
}

/// The result of a permission check: the error code to return if it is denied.
type AuthzResult = Result<(), ErrorCode>;

/// Checks the permissions for one request.
pub(super) struct RequestAuthorizer {
    context: Context,
    acls: Authorizer,
    /// Only a request's first denial is logged.
    has_denied: Cell<bool>,
}

impl RequestAuthorizer {
    /// Returns `None` if the client is unrestricted: it is a super user, or no authorizer is configured.
    pub(super) fn of(context: &Context) -> Option<Self> {
        let authorizer = context.authorizer();
        let is_restricted = authorizer.acl_lsn().is_some();
        if !is_restricted {
            return None;
        }
        Some(Self { context: context.clone(), acls: authorizer, has_denied: Cell::new(false) })
    }

    fn require(&self, operation: Operation, resource: ResourceType, name: &str) -> AuthzResult {
        if self.acls.allows(operation, resource, name) {
            return Ok(());
        }
        let is_first_denial = !self.has_denied.replace(true);
        if is_first_denial {
            self.context.shared.denial_log.log(&self.context, operation, resource, name);
        }
        Err(match resource {
            ResourceType::Topic => ErrorCode::TopicAuthorizationFailed,
            ResourceType::Group => ErrorCode::GroupAuthorizationFailed,
            ResourceType::TransactionalId => ErrorCode::TransactionalIdAuthorizationFailed,
            ResourceType::Cluster => ErrorCode::ClusterAuthorizationFailed,
            ResourceType::DelegationToken | ResourceType::User => ErrorCode::DelegationTokenAuthorizationFailed,
        })
    }

    fn cluster(&self, operation: Operation) -> AuthzResult {
        self.require(operation, ResourceType::Cluster, CLUSTER_NAME)
    }

    fn group(&self, operation: Operation, id: &str) -> AuthzResult {
        self.require(operation, ResourceType::Group, id)
    }

    fn transaction(&self, operation: Operation, id: &str) -> AuthzResult {
        self.require(operation, ResourceType::TransactionalId, id)
    }

    pub(super) fn topic(&self, operation: Operation, name: &str) -> AuthzResult {
        self.require(operation, ResourceType::Topic, name)
    }

    /// Requires `operation` on the topic with this id. An unknown id has no name to check against the ACLs. It is
    /// rejected here, because the topic could exist by the time the request is served.
    pub(super) fn topic_by_id(&self, operation: Operation, id: TopicId) -> AuthzResult {
        let image = self.context.handle().image();
        let name = image.topic_name(id).ok_or(ErrorCode::UnknownTopicId)?;
        self.topic(operation, name)
    }

    /// Requires `operation` on the topic or `on_cluster` on the cluster.
    fn topic_or_cluster(&self, operation: Operation, name: &str, on_cluster: Operation) -> AuthzResult {
        if self.acls.allows_on_cluster(on_cluster) { Ok(()) } else { self.topic(operation, name) }
    }
}
