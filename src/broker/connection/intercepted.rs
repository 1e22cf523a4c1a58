//! Lets the [hook](crate::hook) start a request.

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use streamkeeper_node::work::Work;
use streamkeeper_protocol::{ApiKey, Request, WireError};

use super::{Connection, Starting};
use crate::authentication::ClientStream;
use crate::close_reason::CloseReason;
use crate::context::Context;
use crate::hook::Intercepted;

pub(super) struct InterceptedRequest<'a, 'b, S> {
    pub(super) connection: &'a mut Connection<S>,
    pub(super) request: &'a mut Starting<'b>,
}

impl<S: ClientStream> Intercepted for InterceptedRequest<'_, '_, S> {
    fn api(&self) -> ApiKey {
        self.request.api
    }

    fn context(&self) -> &Context {
        &self.connection.context
    }

    fn decode(&self) -> Result<Request, WireError> {
        Request::decode(self.request.api, self.connection.context.version, self.request.body.clone())
    }

    fn start(&mut self, replacement: Option<Request>) -> BoxFuture<'_, Result<Work, WireError>> {
        let (api, version, body) = (self.request.api, self.connection.context.version, self.request.body);
        let decode = move || replacement.clone().map_or_else(|| Request::decode(api, version, body.clone()), Ok);
        self.connection.begin_without_hook(self.request, decode).boxed()
    }

    fn close(&mut self, reason: &'static str) {
        self.connection.closing = Some(CloseReason::Rejected(reason));
    }
}
