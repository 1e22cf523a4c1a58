//! One client connection. Requests are dispatched in arrival order and may finish in any order, but responses are sent
//! in request order.
//!
//! Kafka's `SocketServer` and `Processor` handle one request per connection at a time. Here up to [`IN_FLIGHT_MAX`] can
//! be in flight. A client cannot tell the difference, because the responses keep their order and **everything
//! order-dependent is submitted to the runtime before the next request starts**. To ensure this, a request for the
//! runtime first reserves a slot in its queue, and [`dispatch::submit`] uses the slot before returning. Any later work
//! of a handler runs only once its request is the oldest, since only the oldest request is polled.
//!
//! Requests and large responses are charged to the memory budget ([`Admission`]). Those of a slow client move to a file
//! ([`receiving`], [`sending`]). A client that stops reading its responses or stops sending in the middle of a frame is
//! disconnected after a timeout.
//!
//! The connection estimates the [`cost`] of each step of a request in advance. Long steps run on a blocking thread
//! ([`offload`]).

mod evidence;
mod host_watch;
mod intercepted;
mod output;
mod receiving;
mod sending;

use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context as TaskContext, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::OptionFuture;
use streamkeeper_node::metrics::{RequestMetrics, RequestTimer};
use streamkeeper_node::work::{Outcome, Work};
use streamkeeper_node::{RequestKind, Slot, Turn};
use streamkeeper_platform::budget::{Flow, Pool, Purpose};
use streamkeeper_protocol::apis::Header;
use streamkeeper_protocol::errors::error_names;
use streamkeeper_protocol::{ApiKey, Request, Response, WireError};
use tokio::io::AsyncReadExt;
use tokio::time::{Instant, Sleep};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use self::host_watch::HostWatch;
use self::output::Output;
use super::admission::{Admission, Blocked, PATIENCE, RequestMemory, ReserveMode, UNRESERVED_FRAME_BYTES};
use super::authentication::{ClientStream, SaslSession};
use super::close_reason::CloseReason;
use super::context::Context;
use super::cost::{self, PRODUCE_COPIES, RequestCost};
use super::frames::{FrameBuffer, FramePrefix};
use super::handlers::api_versions;
use super::offload::{self, LONG_COST};
use super::registry::Registration;
use super::throttle::Throttle;
use super::{dispatch, member_size, rejection_log, unavailable};
use crate::hook::{ConnectionHook, CutOff, OutcomeObserver};
use intercepted::InterceptedRequest;

/// The maximum number of in-flight requests per connection.
const IN_FLIGHT_MAX: usize = 32;
/// A request in flight keeps its frame alive. If the header is larger than this and than the body, the body is copied.
const HEADER_BYTES_KEPT: usize = 1024;
/// How long a long poll may hold request memory before it can be interrupted. After this time it completes early if
/// other requests are waiting for that memory.
const LONG_POLL_MIN: Duration = Duration::from_millis(10);
/// The minimum time from the start of such an interrupted long poll to the start of the connection's next request. The
/// client would otherwise fetch in a tight loop.
const INTERRUPTED_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How far ahead an unused timer is set.
const FAR_FUTURE: Duration = Duration::from_hours(365 * 24);

/// A request that has started and whose response has not been encoded yet.
struct InFlight {
    api: ApiKey,
    version: i16,
    correlation_id: i32,
    /// The request body, decoded again to build an error response if the runtime does not reply. Empty if the handler
    /// builds that response itself.
    body: Bytes,
    memory: RequestMemory,
    timer: RequestTimer,
    work: Work,
    /// Whether the request or its response has so many items that every remaining step is long work.
    is_long: bool,
    /// Ends the request's long poll or hold, if that may have to end early.
    interrupt: Option<CancellationToken>,
    /// When the next request may start if `interrupt` is cancelled. Set only for a long poll that holds request memory.
    next_start: Option<Instant>,
    observer: Option<OutcomeObserver>,
}

impl InFlight {
    /// Polls for the outcome. If encoding and dropping the response is long work, the task first leaves the worker.
    fn poll_outcome(&mut self, context: &mut TaskContext<'_>) -> Poll<Outcome> {
        if self.is_long {
            ready!(offload::poll_leave_worker());
        }
        let mut outcome = ready!(self.work.poll_outcome(context));
        if !offload::is_on_worker() {
            return Poll::Ready(outcome);
        }
        let cost = outcome.response_mut().map_or(0, |response| cost::of_response(response));
        if cost > LONG_COST {
            self.work = Work::Done(outcome);
            self.is_long = true;
            return self.poll_outcome(context);
        }
        offload::spend(cost);
        Poll::Ready(outcome)
    }
}

/// A request that is being started.
struct Starting<'a> {
    api: ApiKey,
    body: &'a Bytes,
    memory: &'a RequestMemory,
    /// The cost of the request's frame and items.
    cost: usize,
    /// The number of list elements.
    elements: usize,
    /// See [`InFlight::is_long`].
    is_long: bool,
    observer: Option<OutcomeObserver>,
}

/// A fully received request that has not started.
struct Received {
    api: ApiKey,
    header: Header,
    body: Bytes,
    cost: RequestCost,
}

/// An event that wakes the connection's loop.
enum Event {
    BytesRead(usize),
    ResponsesReady,
    /// A quota throttle has ended.
    Resumed,
    /// A partial frame has held memory for a while.
    FrameIsSlow,
    Stop,
    Close(CloseReason),
}

/// A client connection after authentication.
pub(super) struct Connection<S> {
    /// Must be dropped before the stream.
    hook: Option<Arc<dyn ConnectionHook>>,
    stream: S,
    context: Context,
    /// Set from a remote member's first request until its first fetch. A paused process leaves a fetch response unread,
    /// which makes TCP probe less and less often.
    host_watch: Option<HostWatch>,
    /// `None` on a listener without SASL.
    sasl: Option<SaslSession>,
    frames: FrameBuffer,
    received: Option<Received>,
    in_flight: VecDeque<InFlight>,
    admission: Admission,
    throttle: Throttle,
    /// The next request must wait for earlier requests or for a quota throttle to end, so little more is read.
    is_blocked: bool,
    is_stopping: bool,
    /// If set, the connection closes for this reason once the in-flight requests have completed.
    closing: Option<CloseReason>,
    output: Output,
    /// The size limit of a fetch response while the spool is in use.
    window_bytes: usize,
    idle_timeout: Option<Duration>,
    last_activity: Instant,
    timer: Pin<Box<Sleep>>,
    stop: Pin<Box<WaitForCancellationFutureOwned>>,
    registration: Registration,
}

impl<S: ClientStream> Connection<S> {
    /// Creates the connection for a client that has passed authentication, if the listener requires any.
    pub(super) fn of(stream: S, mut context: Context, sasl: Option<SaslSession>) -> Self {
        context.update_client_hash();
        let shared = &context.shared;
        let stop = context.stop.clone();
        let config = shared.handle.config();
        let memory = shared.handle.memory().clone();
        let frame_bytes_max = usize::try_from(config.socket_request_max_bytes).unwrap_or(0);
        let frame_bytes_max = frame_bytes_max.min(memory.operation_bytes_max() / PRODUCE_COPIES);
        let idle_timeout = u64::try_from(config.connections_max_idle_ms).ok().map(Duration::from_millis);
        let registration = shared.registry.register();
        registration.set_client_id(&context.client_id);
        Self {
            hook: None,
            stream,
            host_watch: None,
            context,
            sasl,
            frames: FrameBuffer::new(frame_bytes_max),
            received: None,
            in_flight: VecDeque::new(),
            output: Output::new(memory.pool(Purpose::Request).clone()),
            window_bytes: sending::WINDOW_BYTES_MIN,
            admission: Admission::new(memory, stop.clone()),
            throttle: Throttle::default(),
            is_blocked: false,
            is_stopping: false,
            closing: None,
            idle_timeout,
            last_activity: Instant::now(),
            timer: Box::pin(tokio::time::sleep(FAR_FUTURE)),
            stop: Box::pin(stop.cancelled_owned()),
            registration,
        }
    }

    pub(super) fn with_hook(self, hook: Option<Arc<dyn ConnectionHook>>) -> Self {
        if let Some(hook) = &hook {
            hook.on_authenticated();
        }
        Self { hook, ..self }
    }

    /// Serves the connection until it closes.
    pub(super) async fn run(mut self) -> CloseReason {
        let disconnect = OptionFuture::from(self.registration.disconnect.take());
        let cut_off = self.hook.as_ref().and_then(|hook| hook.cut_off());
        let cut_off = cut_off.map(|CutOff { begin, end }| begin.cancelled_owned().map(|()| end));
        let user_deleted = self.sasl.as_ref().and_then(|session| session.user_deleted(self.context.handle()));
        let stop = self.context.stop.clone();
        // The requests in flight still get their responses, because one of them may be the deletion.
        let stop_without_user = async move {
            if OptionFuture::from(user_deleted).await == Some(true) {
                stop.cancel();
            }
            None
        };
        let reason = tokio::select! {
            biased;
            Some(reason) = stop_without_user => reason,
            Some(end) = OptionFuture::from(cut_off) => {
                end.run_until_cancelled(tokio::io::copy(&mut self.stream, &mut tokio::io::sink())).await;
                CloseReason::Closed
            }
            closed = self.serve() => {
                if closed.is_by_client() {
                    self.report_close();
                }
                closed
            }
            Some(_) = disconnect => CloseReason::ClosedByTest,
        };
        let Context { shared, client_host, client_id, .. } = &self.context;
        shared.rejection_log.log_close(client_host, client_id, &reason);
        if let Some(hook) = &self.hook {
            hook.on_closed(!matches!(reason, CloseReason::Closed | CloseReason::Io(_)));
        }
        reason
    }

    async fn serve(&mut self) -> CloseReason {
        loop {
            self.dispatch().await;
            if self.is_stopping && self.in_flight.is_empty() {
                return CloseReason::Stopping;
            }
            match poll_fn(|context| self.poll_event(context)).await {
                Event::BytesRead(bytes) => {
                    self.context.shared.metrics.requests.record_received(bytes);
                    offload::spend(bytes);
                    self.last_activity = Instant::now();
                    if let Some(watch) = &mut self.host_watch {
                        watch.heard_at = self.last_activity;
                    }
                }
                Event::ResponsesReady => {
                    if let Err(reason) = self.write().await {
                        return reason;
                    }
                }
                Event::Resumed => self.last_activity = Instant::now(),
                Event::FrameIsSlow => self.spool_slow_frame().await,
                Event::Stop => self.is_stopping = true,
                Event::Close(reason) => return reason,
            }
            offload::pause().await;
        }
    }

    /// Starts every request that has arrived, as far as the limits allow.
    async fn dispatch(&mut self) {
        self.is_blocked = false;
        while self.closing.is_none() && !self.is_stopping {
            match self.start_next().await {
                Ok(true) => {}
                Ok(false) => return,
                Err(Blocked::ByEarlierRequests) => {
                    self.is_blocked = true;
                    return;
                }
                Err(Blocked::Stopping) => self.is_stopping = true,
            }
        }
    }

    /// Starts the next request. Returns false if it has not fully arrived or if its frame is invalid.
    async fn start_next(&mut self) -> Result<bool, Blocked> {
        if self.received.is_none() {
            self.receive().await?;
        }
        let Some(Received { api, header, body, cost }) = &self.received else { return Ok(false) };
        let listing_bytes = || cost::listing_bytes(&self.context, *api, header.version, body, cost.elements);
        let memory = self.admission.admit(self.flow(api.code()), *cost, listing_bytes, self.reserve_mode()).await?;
        let received = self.received.take().expect("the admitted request is still stored");
        if let Some(newest) = self.in_flight.back() {
            assert!(self.in_flight.len() < IN_FLIGHT_MAX, "the requests in flight are bounded");
            assert!(!dispatch::is_exclusive(newest.api.code()), "no request starts during a fetch");
            assert!(!dispatch::is_parked(newest.api), "no request starts after a parked one");
        }
        let started = self.start(received, memory).await;
        if let Err(error) = started {
            self.close_malformed(error);
        }
        Ok(true)
    }

    /// Takes the next frame if it is complete. Otherwise makes room for more of it.
    async fn receive(&mut self) -> Result<(), Blocked> {
        let prefix = match self.frames.peek() {
            Ok(Some(prefix)) => prefix,
            Ok(None) => return Ok(()),
            Err(error) => {
                self.close_malformed(error);
                return Ok(());
            }
        };
        self.make_way_for(&prefix);
        if !self.may_start(&prefix) {
            return Err(Blocked::ByEarlierRequests);
        }

        if !self.frames.is_ready(&prefix) {
            self.make_room(&prefix).await?;
        }
        let Some(frame) = self.frames.take(&prefix) else { return Ok(()) };

        offload::pause().await;
        offload::prepare(cost::of_frame(prefix.api_key, frame.len())).await;
        match self.inspect(&frame) {
            Ok(received) => self.received = Some(received),
            Err(reason) => self.close_malformed(reason),
        }
        Ok(())
    }

    /// Decodes the header of a complete frame and computes how much memory the request needs.
    fn inspect(&mut self, frame: &Bytes) -> Result<Received, CloseReason> {
        let (header, mut body) = Header::decode(frame, self.context.shared.numbering())?;
        if frame.len() - body.len() > body.len().max(HEADER_BYTES_KEPT) {
            body = Bytes::copy_from_slice(&body);
        }
        let has_new_client_id = self.context.set_client_id(header.client_id.as_ref());
        if has_new_client_id {
            self.registration.set_client_id(&self.context.client_id);
            self.context.update_client_hash();
        }
        let api = header.api.ok_or(WireError::UnknownApi(header.api_key))?;

        let (min, max) = api.served();
        let (decoded_bytes, elements) = if (min..=max).contains(&header.version) {
            let footprint = Request::footprint(api, header.version, &body)?;
            (footprint.heap_bytes, footprint.elements)
        } else {
            // The body of an unsupported version is never decoded.
            (0, 0)
        };
        let cost = RequestCost::of(api, frame.len(), decoded_bytes, elements);
        let bytes_max = self.context.handle().memory().operation_bytes_max();
        if cost.largest_reservation() > bytes_max {
            return Err(CloseReason::OutOfMemory { api, max: bytes_max });
        }
        Ok(Received { api, header, body, cost })
    }

    const fn flow(&self, api_key: i16) -> Flow {
        Flow { client: self.context.client_hash, api_key }
    }

    fn reserve_mode(&self) -> ReserveMode {
        if self.in_flight.is_empty() { ReserveMode::Wait } else { ReserveMode::Try }
    }

    /// Closes the connection because of a malformed request, after responding to the requests before it.
    fn close_malformed(&mut self, error: impl Into<CloseReason>) {
        self.context.shared.metrics.requests.record_malformed();
        self.closing = Some(error.into());
    }

    fn may_start(&self, next: &FramePrefix) -> bool {
        // A partial frame that already holds memory is not throttled. Such a frame has a progress deadline.
        if self.throttle.is_paused() && self.admission.deadline().is_none() {
            return false;
        }
        let Some(newest) = self.in_flight.back() else { return true };
        let is_exclusive = dispatch::is_exclusive(next.api_key) || dispatch::is_exclusive(newest.api.code());
        // Later requests would keep their memory and their responses for as long as a rebalance or a regex takes.
        let may_be_slow = dispatch::is_parked(newest.api) || newest.api == ApiKey::ListTransactions;
        self.in_flight.len() < IN_FLIGHT_MAX && !is_exclusive && !may_be_slow
    }

    /// Ends the hold on a heartbeat, or a long poll if the hook does not let the next request wait for it.
    fn make_way_for(&self, next: &FramePrefix) {
        if let Some(InFlight { api, interrupt: Some(interrupt), .. }) = self.in_flight.back()
            && (*api == ApiKey::Heartbeat
                || self.context.shared.hook.as_ref().is_some_and(|hook| hook.is_urgent(next.api_key)))
        {
            interrupt.cancel();
        }
    }

    async fn start(&mut self, received: Received, mut memory: RequestMemory) -> Result<(), WireError> {
        let Received { api, header, mut body, cost: RequestCost { frame_bytes, elements, .. } } = received;
        self.context.version = header.version;
        self.context.frame_bytes = frame_bytes;
        self.context.commit_habits.add(api, self.last_activity);
        self.note_use(api);
        if api == ApiKey::SaslHandshake && self.sasl.is_none() {
            self.context.log_rejection(rejection_log::SASL_NOT_ENABLED);
        }
        tracing::trace!(api = api.name(), version = header.version, correlation_id = header.correlation_id, "request");
        self.throttle.begin(&self.context, api, frame_bytes);
        let timer = RequestMetrics::start(api.name(), api as usize);

        let is_fetch = dispatch::is_exclusive(api.code());
        if is_fetch {
            self.context.window_bytes = self.fetch_bytes_max();
        }
        let may_end_early = is_fetch
            && (memory.request.is_some()
                || self.context.shared.hook.as_ref().is_some_and(|hook| hook.may_end_long_polls()));
        let may_be_held = api == ApiKey::Heartbeat && self.context.pipelining_library().is_some();
        self.context.interrupt = (may_end_early || may_be_held).then(|| self.context.stop.child_token());
        let items_cost = cost::of_items(elements);
        let cost = items_cost.max(cost::of_frame(api.code(), frame_bytes));
        let is_long = items_cost > LONG_COST;
        let mut request = Starting { api, body: &body, memory: &memory, cost, elements, is_long, observer: None };
        let mut work = match self.begin(&mut request).await {
            // The client cannot know yet which versions of `ApiVersions` are supported, so it gets a response instead
            // of a disconnect.
            Err(WireError::UnsupportedVersion { api: ApiKey::ApiVersions, .. }) => api_versions::unsupported(),
            result => result?,
        };
        let Starting { is_long, observer, .. } = request;
        let interrupt = self.context.interrupt.take();
        let mut next_start = None;
        if let Some(interrupt) = interrupt.as_ref().filter(|_| is_fetch)
            && let Some(reservation) = &memory.request
        {
            work = interrupted_by_contention(work, interrupt.clone(), reservation.pool().clone());
            next_start = Some(Instant::now() + INTERRUPTED_POLL_INTERVAL);
        }

        // A request that may be parked can wait a long time, so release the connection's reference to its memory now.
        // The runtime keeps its own reference for as long as it needs the memory.
        if dispatch::is_parked(api) {
            self.admission.release(&mut memory);
            body = Bytes::new();
        } else if memory.produce.is_some() {
            memory.produce = None;
            body = Bytes::new();
        }
        let Header { version, correlation_id, .. } = header;
        self.in_flight.push_back(InFlight {
            api,
            version,
            correlation_id,
            body,
            memory,
            timer,
            work,
            is_long,
            interrupt,
            next_start,
            observer,
        });
        Ok(())
    }

    async fn begin(&mut self, request: &mut Starting<'_>) -> Result<Work, WireError> {
        let Starting { api, body, .. } = *request;
        let (min, max) = api.served();
        let version = self.context.version;
        if version < min || version > max {
            return Err(WireError::UnsupportedVersion { api, version });
        }

        // A long request leaves the worker before it takes a slot in the runtime's queue. Otherwise it would hold the
        // slot while it waits for a thread.
        offload::prepare(request.cost).await;
        if let Some(session) = &mut self.sasl
            && session.intercepts(api)
        {
            offload::prepare(session.cost_of_next(body.len())).await;
            let work = session.start(&self.context, api, body.clone())?;
            self.closing = session.has_failed().then_some(CloseReason::Rejected("its SASL session has expired"));
            return Ok(work);
        }

        if let Some(hook) = self.hook.as_ref().filter(|hook| hook.intercepts(api)).map(Arc::clone) {
            let (work, observer) = hook.start(&mut InterceptedRequest { connection: self, request }).await?;
            request.observer = observer;
            return Ok(work);
        }
        self.begin_without_hook(request, || Request::decode(api, version, body.clone())).await
    }

    async fn begin_without_hook(
        &mut self,
        request: &mut Starting<'_>,
        decode: impl Fn() -> Result<Request, WireError>,
    ) -> Result<Work, WireError> {
        if !dispatch::needs_slot(request.api) {
            return self.start_directly(request, decode).await;
        }
        let flow = self.flow(request.api.code());
        let Starting { api, elements, .. } = *request;
        let mut kind = RequestKind { api, elements, connection: self.context.connection, is_bulk: false };
        let mut slow_turn = None;
        loop {
            // Slow work is validated one request at a time, and must not keep a turn meanwhile.
            let turn = match slow_turn {
                None => Some(self.context.handle().turns().take(kind, flow).await),
                Some(_) => None,
            };
            // Reserve the slot before decoding, so that the runtime's queue size bounds the number of decoded requests.
            let slot = match self.context.handle().reserve().await {
                Ok(slot) => slot,
                Err(cause) => {
                    return unavailable::outcome(api, self.context.version, request.body, cause).map(Work::Done);
                }
            };
            // Waiting for the slot puts the task back on the worker, so a long request must leave the worker again.
            if request.cost > LONG_COST {
                offload::leave_worker().await;
            }
            self.context.may_be_slow = slow_turn.is_some();
            let Some(work) = self.submit(request, &decode, slot, turn)? else {
                kind.is_bulk = true;
                continue;
            };
            slow_turn = None;
            match work {
                Work::Long => {}
                Work::Submitting(work) => return Ok(Work::Done(work.await)),
                work => return Ok(work),
            }

            // The request turned out to be long work and has had no effect. Start it again off the worker. If it has
            // left the worker already, it is slow work.
            if !offload::is_on_worker() {
                slow_turn = Some(self.context.shared.offload.slow_turn().await);
            }
            request.cost = usize::MAX;
            offload::leave_worker().await;
        }
    }

    /// Starts a request that bypasses the runtime.
    async fn start_directly(
        &mut self,
        request: &mut Starting<'_>,
        decode: impl Fn() -> Result<Request, WireError>,
    ) -> Result<Work, WireError> {
        let busy = self.throttle.busy.start();
        let decoded = decode()?;
        if let Request::ApiVersions(request) = &decoded {
            self.context.set_software(request);
        }
        let cost = cost::of_state(&self.context, &decoded);
        // The wait for a thread does not count against the client's quota.
        drop(busy);
        request.is_long |= cost > LONG_COST;
        offload::prepare(cost).await;
        let _busy = self.throttle.busy.start();
        Ok(dispatch::start(&self.context, decoded))
    }

    /// Returns `None` if the request has to wait for a bulk turn. Slow work has no turn, but is never a bulk request.
    fn submit(
        &self,
        request: &Starting<'_>,
        decode: impl Fn() -> Result<Request, WireError>,
        slot: Slot,
        mut turn: Option<Turn>,
    ) -> Result<Option<Work>, WireError> {
        let _busy = self.throttle.busy.start();
        let decoded = decode()?;
        if cost::is_bulk(&decoded, request.elements)
            && let Some(turn) = &mut turn
            && !self.context.handle().turns().try_make_bulk(turn)
        {
            return Ok(None);
        }
        let slot = slot.in_turn(turn).holding(request.memory.produce.iter().chain(&request.memory.request).cloned());
        Ok(Some(match member_size::reject_oversized(&self.context, &decoded, request.body.len()) {
            Some(rejection) => Work::respond(rejection),
            None => dispatch::submit(&self.context, decoded, slot.timed(&self.throttle.busy)),
        }))
    }

    fn poll_event(&mut self, context: &mut TaskContext<'_>) -> Poll<Event> {
        if self.poll_responses(context) {
            return Poll::Ready(Event::ResponsesReady);
        }
        if self.in_flight.is_empty()
            && let Some(reason) = self.closing.take()
        {
            return Poll::Ready(Event::Close(reason));
        }
        if self.throttle.poll_resumed(context).is_ready() {
            return Poll::Ready(Event::Resumed);
        }
        // The stop comes before reading, so that no request of a deleted user starts.
        if !self.is_stopping && self.sasl.is_some() && self.context.stop.is_cancelled() {
            return Poll::Ready(Event::Stop);
        }
        if self.may_read()
            && let Poll::Ready(read) = pin!(self.stream.read_buf(self.frames.read_buffer())).poll(context)
        {
            return Poll::Ready(match read {
                Ok(0) => Event::Close(CloseReason::Closed),
                Ok(bytes) => Event::BytesRead(bytes),
                Err(error) => Event::Close(CloseReason::Io(error)),
            });
        }
        while let Some(Poll::Ready(event)) = self.host_watch.as_mut().map(|watch| watch.poll_change(context)) {
            self.report(event);
        }
        if !self.is_stopping && self.stop.as_mut().poll(context).is_ready() {
            return Poll::Ready(Event::Stop);
        }
        self.poll_deadline(context)
    }

    /// A blocked connection stops reading. Behind a request that can wait for minutes, it reads a little further to notice
    /// when the client closes it. Closed connections would otherwise use up `max.connections`.
    fn may_read(&self) -> bool {
        if self.closing.is_some() || self.is_stopping {
            return false;
        }
        let can_wait =
            |request: &InFlight| dispatch::is_exclusive(request.api.code()) || dispatch::is_parked(request.api);
        !self.is_blocked
            || (self.frames.bytes_in_memory() < UNRESERVED_FRAME_BYTES && self.in_flight.iter().any(can_wait))
    }

    /// Encodes the responses that are ready, in request order. Returns whether any request completed.
    fn poll_responses(&mut self, context: &mut TaskContext<'_>) -> bool {
        let _busy = self.throttle.busy.start();
        let mut has_completed_any = false;
        while !self.output.is_full() {
            let Some(oldest) = self.in_flight.front_mut() else { break };
            let Poll::Ready(outcome) = oldest.poll_outcome(context) else { break };
            let mut request = self.in_flight.pop_front().expect("the polled request is still in flight");
            has_completed_any = true;
            self.finish(&mut request, outcome);
            self.admission.release(&mut request.memory);
        }
        has_completed_any
    }

    fn finish(&mut self, request: &mut InFlight, outcome: Outcome) {
        let mut result = match outcome {
            Outcome::Unavailable(cause) => unavailable::outcome(request.api, request.version, &request.body, cause),
            outcome => Ok(outcome),
        };
        self.throttle.end(&self.context, result.as_mut().ok().and_then(Outcome::response_mut));
        if let Some(next_start) = request.next_start
            && request.interrupt.as_ref().is_some_and(CancellationToken::is_cancelled)
        {
            self.throttle.pause_until(next_start);
        }
        if let Some(observer) = &mut request.observer
            && let Ok(outcome) = &result
        {
            observer(outcome);
        }
        let (response, reservation) = match result {
            Ok(Outcome::Response(ready)) => (ready, None),
            Ok(Outcome::LargeResponse(ready, memory)) => (ready, Some(memory)),
            Ok(Outcome::NoResponse) => return self.record_metrics(request, None),
            Ok(Outcome::Close(cause)) => return self.abort(CloseReason::Rejected(cause)),
            Ok(Outcome::Unavailable(_)) => return self.abort(CloseReason::Rejected("the runtime did not reply")),
            Err(error) => return self.abort(CloseReason::Wire(error)),
        };
        // The latency of a heartbeat would show its hold.
        if request.api == ApiKey::Heartbeat && request.interrupt.is_some() {
            request.timer = RequestMetrics::start(request.api.name(), request.api as usize);
        }
        self.record_metrics(request, Some(&response));
        let version = api_versions::response_version(&response, request.version);
        if let Err(error) = self.output.push(&response, version, request.correlation_id, reservation) {
            tracing::error!(api = request.api.name(), version = request.version, %error, "failed to encode a response");
            self.abort(CloseReason::Wire(error));
        }
    }

    fn record_metrics(&self, request: &InFlight, response: Option<&Response>) {
        let errors = response.into_iter().flat_map(error_names);
        let has_errors = self.context.shared.metrics.requests.record_response(&request.timer, errors);
        if has_errors && let Some(response) = response {
            super::failed_partitions::count(self.context.handle(), response);
        }
    }

    /// Closes the connection after the responses that are already encoded. Later requests get no response.
    fn abort(&mut self, reason: CloseReason) {
        self.in_flight.clear();
        self.closing = Some(reason);
    }

    /// The next deadline and its event, if the connection is waiting for the client.
    fn deadline(&self) -> Option<(Instant, Event)> {
        if !self.is_blocked
            && let Some(frame_deadline) = self.admission.deadline()
        {
            if let Some(check) = self.admission.crowding_check().filter(|check| *check < frame_deadline) {
                return Some((check, Event::FrameIsSlow));
            }
            return Some((frame_deadline, Event::Close(CloseReason::FrameTimeout)));
        }
        if !self.in_flight.is_empty() {
            return None;
        }
        let idle_timeout = self.idle_timeout?;
        Some((self.last_activity + idle_timeout, Event::Close(CloseReason::Idle)))
    }

    /// Gives a client that has reached its deadline more time, if it qualifies. Returns whether it did.
    fn extend_deadline(&mut self, event: &Event) -> bool {
        matches!(event, Event::Close(CloseReason::FrameTimeout))
            && self.admission.renew_deadline(self.frames.received_bytes())
    }

    /// Polls for a timeout. To avoid a reset on every request, the timer is reset only after it has fired, or if it
    /// would otherwise fire after the deadline.
    fn poll_deadline(&mut self, context: &mut TaskContext<'_>) -> Poll<Event> {
        while let Some((deadline, event)) = self.deadline() {
            if self.timer.deadline() > deadline {
                self.timer.as_mut().reset(deadline);
            }
            if self.timer.as_mut().poll(context).is_pending() {
                return Poll::Pending;
            }
            if Instant::now() >= deadline {
                let is_extended = self.extend_deadline(&event);
                if !is_extended {
                    return Poll::Ready(event);
                }
            }
            if let Some((deadline, _)) = self.deadline() {
                self.timer.as_mut().reset(deadline);
            }
        }
        Poll::Pending
    }
}

/// Ends a long poll early when other requests are waiting for the memory that it holds in `pool`.
fn interrupted_by_contention(mut work: Work, interrupt: CancellationToken, pool: Pool) -> Work {
    Work::running(async move {
        let mut pending = pin!(poll_fn(|context| work.poll_outcome(context)));
        let contended = async {
            tokio::time::sleep(LONG_POLL_MIN).await;
            pool.contended().await;
        };
        tokio::select! {
            biased;
            outcome = &mut pending => return outcome,
            () = contended => interrupt.cancel(),
        }
        pending.await
    })
}

#[cfg(test)]
mod tests;
