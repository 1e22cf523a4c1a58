//! Replies to Kafka requests. The request type determines the response type, so a state machine cannot reply with the
//! response of another API.

use std::marker::PhantomData;

use streamkeeper_base::types::{ErrorCode, Lsn};
use streamkeeper_protocol::errors::{error_response, set_error_message};
use streamkeeper_protocol::{Exchange, Request, Response};

use super::{Decision, ReplyTo, RequestContext, StateMachine};

/// A response of the same API as its request. Only this module constructs one.
#[derive(Clone, Debug)]
pub struct CheckedResponse(Response);

impl CheckedResponse {
    pub fn into_inner(self) -> Response {
        self.0
    }
}

/// The sender of a request of type `R`, kept in order to reply later.
#[derive(Debug)]
pub(crate) struct Caller<R> {
    pub(crate) to: ReplyTo,
    /// The request's API version, which the response must use too.
    pub(crate) version: i16,
    request: PhantomData<fn(R)>,
}

impl<R> Clone for Caller<R> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<R> Copy for Caller<R> {}

impl<R: Exchange<Response: Into<Response>>> Caller<R> {
    /// A caller inside the broker, which has sent no Kafka request but expects the response of `R`.
    pub(crate) fn internal(to: ReplyTo) -> Self {
        Self { to, version: R::VERSIONS.1, request: PhantomData }
    }

    pub(crate) fn reply(self, response: R::Response) -> (ReplyTo, CheckedResponse) {
        (self.to, CheckedResponse(response.into()))
    }
}

impl<R: Exchange<Response: Into<Response>>> RequestContext<R> {
    pub(crate) fn caller(&self) -> Caller<R> {
        Caller { to: self.to, version: self.version, request: PhantomData }
    }

    pub fn reply(&self, response: R::Response) -> (ReplyTo, CheckedResponse) {
        self.caller().reply(response)
    }
}

impl<R: Clone + Into<Request>> RequestContext<R> {
    /// Rejects the whole request.
    pub(crate) fn error_reply(&self, error: ErrorCode, message: &str) -> (ReplyTo, CheckedResponse) {
        let mut response = error_response(&self.request.clone().into(), self.version, error);
        set_error_message(&mut response, message);
        (self.to, CheckedResponse(response))
    }
}

impl<C: StateMachine<Reply = CheckedResponse>> Decision<C> {
    /// A decision with only a response, which is sent once everything up to `required_lsn` is durable.
    pub(crate) fn respond<R: Exchange<Response: Into<Response>>>(
        context: &RequestContext<R>,
        response: R::Response,
        required_lsn: Lsn,
    ) -> Self {
        let (to, response) = context.reply(response);
        Self::reply(to, response, required_lsn)
    }
}
