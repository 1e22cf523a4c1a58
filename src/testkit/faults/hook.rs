//! The broker's hook, which starts the requests that tests observe or that may get faults.

use std::io;
use std::sync::{Arc, OnceLock};
use std::task::{self, Poll};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use streamkeeper_broker::Endpoint;
use streamkeeper_broker::ListenSocket;
use streamkeeper_broker::hook::{Accepted, ConnectionHook, CutOff, Hook, Intercepted, OutcomeObserver};
use streamkeeper_node::work::{Outcome, Work};
use streamkeeper_protocol::{ApiKey, Request, WireError};
use tokio_util::task::task_tracker::TaskTrackerToken;

use super::applications::{self, Caller};
use super::{Context, Faults, Handling, Hit, InjectedFault, ObservedConnection, ObservedRequest, Software};

#[doc(hidden)]
impl Hook for Faults {
    fn connect(self: Arc<Self>) -> Arc<dyn ConnectionHook> {
        Connection::hook(self, None)
    }

    fn sockets(&self) -> Vec<Arc<ListenSocket>> {
        self.applications.sockets()
    }

    fn poll_accept(self: Arc<Self>, context: &mut task::Context<'_>) -> Poll<io::Result<Accepted>> {
        self.applications.poll_accept(context).map_ok(|(stream, caller)| {
            let endpoint = Endpoint { host: applications::HOST.into(), port: caller.port() };
            (stream, endpoint, Connection::hook(self, Some(caller)))
        })
    }

    fn may_end_long_polls(&self) -> bool {
        self.chaos.is_active()
    }

    fn is_urgent(&self, api_key: i16) -> bool {
        self.chaos.is_urgent(api_key)
    }

    fn fetch_wait_ms_max(&self) -> Option<i64> {
        self.chaos.fetch_wait_ms_max()
    }
}

struct Connection {
    faults: Arc<Faults>,
    /// Unset without test control.
    observed: OnceLock<ObservedConnection>,
    /// See [`Context::connection`].
    life: Arc<()>,
    /// Set on the listener of an application that a test runs.
    caller: Option<Caller>,
    /// Counts the connection as one of that application.
    open: OnceLock<TaskTrackerToken>,
}

impl ConnectionHook for Connection {
    fn on_admitted(&self) {
        if let Some(caller) = &self.caller {
            self.open.get_or_init(|| caller.connect());
        }
    }

    fn on_authenticated(&self) {
        if let Some(observed) = ObservedConnection::open(&self.faults) {
            self.observed.get_or_init(|| observed);
        }
    }

    fn on_closed(&self, is_by_broker: bool) {
        if let Some(observed) = self.observed.get() {
            observed.set_closed(is_by_broker);
        }
    }

    fn cut_off(&self) -> Option<CutOff> {
        self.caller.as_ref().map(Caller::cut_off)
    }

    fn intercepts(&self, api: ApiKey) -> bool {
        self.observed.get().is_some() || self.faults.has_any(api)
    }

    fn start<'a>(
        &'a self,
        request: &'a mut dyn Intercepted,
    ) -> BoxFuture<'a, Result<(Work, Option<OutcomeObserver>), WireError>> {
        self.start_under_test(request).boxed()
    }
}

impl Connection {
    fn hook(faults: Arc<Faults>, caller: Option<Caller>) -> Arc<dyn ConnectionHook> {
        let (observed, life, open) = Default::default();
        Arc::new(Self { faults, observed, life, caller, open })
    }

    async fn start_under_test(
        &self,
        request: &mut dyn Intercepted,
    ) -> Result<(Work, Option<OutcomeObserver>), WireError> {
        let api = request.api();
        let context = self.context_of(request);
        let observed = self.observed.get().map(|connection| connection.begin(&context, api, || request.decode()));
        let mut observed = observed.transpose()?;

        let hit = if self.caller.as_ref().is_some_and(|caller| caller.is_withheld(api)) {
            Some(Hit { id: None, injected: Some(InjectedFault::unanswered(Handling::Discard, None)) })
        } else if self.faults.has_any(api) {
            let decoded = request.decode()?;
            self.faults.intercept(&context, decoded).await
        } else {
            None
        };
        if let Some((hit, observed)) = hit.as_ref().zip(observed.as_mut()) {
            observed.hit(hit);
        }
        let work = match hit.and_then(|hit| hit.injected) {
            Some(fault) => self.start_with_fault(&context, request, fault, observed.as_deref_mut()).await?,
            None => self.start_and_follow(&context, request, None).await?,
        };
        Ok((
            work,
            observed.map(|mut observed| Box::new(move |outcome: &_| observed.finish(outcome)) as OutcomeObserver),
        ))
    }

    fn context_of(&self, request: &dyn Intercepted) -> Context {
        let context = request.context();
        Context {
            handle: context.handle().clone(),
            handlers: Arc::new(context.clone()),
            version: context.version,
            frame_bytes: context.frame_bytes,
            client_id: Arc::clone(&context.client_id),
            client_host: Arc::clone(&context.client_host),
            client_port: context.client_port,
            client_hash: context.client_hash,
            port: context.endpoint.port,
            connection: Arc::clone(&self.life),
            caller: self.caller.clone(),
            software: Software::of(&context.software_name),
        }
    }

    async fn start_with_fault(
        &self,
        context: &Context,
        request: &mut dyn Intercepted,
        fault: InjectedFault,
        observed: Option<&mut ObservedRequest>,
    ) -> Result<Work, WireError> {
        let InjectedFault { handling, rest, response } = fault;
        let rest = match rest {
            Some(rest) => Some(self.start_and_follow(context, request, Some(rest)).await?),
            None => None,
        };
        let work = match handling {
            Handling::Process(selected) => {
                let work = self.start_and_follow(context, request, Some(selected)).await?;
                match observed {
                    Some(observed) => observed.watch(work),
                    None => work,
                }
            }
            Handling::Respond(response) => Work::respond(response),
            Handling::Discard => Work::Done(Outcome::NoResponse),
            Handling::Close(reason) => {
                // A real connection that loses a request also loses all later ones.
                request.close(reason);
                Work::Done(Outcome::Close(reason))
            }
        };
        Ok(response.apply(work, rest))
    }

    /// Starts the request, or the `part` of it.
    async fn start_and_follow(
        &self,
        context: &Context,
        request: &mut dyn Intercepted,
        part: Option<Request>,
    ) -> Result<Work, WireError> {
        let api = request.api();
        let decode = |request: &dyn Intercepted| part.clone().map_or_else(|| request.decode(), Ok);
        if api == ApiKey::DeleteTopics
            && let Request::DeleteTopics(deletion) = decode(request)?
        {
            self.faults.before_deletion(&context.handle, &deletion);
        }
        let work = request.start(part.clone()).await?;
        let is_followed = api == ApiKey::LeaveGroup || api.traffic().is_some();
        if self.observed.get().is_none() || !is_followed || api == ApiKey::Produce {
            return Ok(work);
        }
        Ok(self.faults.follow(context, &decode(request)?, work))
    }
}
