//! The one place where code outside the broker can observe and change its requests. Only the test kit does, to inject
//! faults.

use std::io;
use std::sync::Arc;
use std::task::{self, Poll};

use futures_util::future::BoxFuture;
use streamkeeper_node::work::{Outcome, Work};
use streamkeeper_protocol::{ApiKey, Request, WireError};
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;

use crate::Endpoint;
use crate::ListenSocket;
pub use crate::context::Context;

/// A connection from a socket of the hook, and the address to advertise to it.
pub type Accepted = (TcpStream, Endpoint, Arc<dyn ConnectionHook>);
/// Is called with the outcome of a request before it is sent, unless the connection closes first.
pub type OutcomeObserver = Box<dyn FnMut(&Outcome) + Send + Sync>;

pub trait Hook: Send + Sync {
    /// Returns the hook for a connection to one of the broker's listeners.
    fn connect(self: Arc<Self>) -> Arc<dyn ConnectionHook>;

    /// The hook's own sockets. Their connections are served like those of the first listener.
    fn sockets(&self) -> Vec<Arc<ListenSocket>>;

    fn poll_accept(self: Arc<Self>, context: &mut task::Context<'_>) -> Poll<io::Result<Accepted>>;

    /// Whether [`Hook::is_urgent`] can be true during a long poll that begins now.
    fn may_end_long_polls(&self) -> bool;

    /// Whether a request of this API ends the long poll before it on its connection.
    fn is_urgent(&self, api_key: i16) -> bool;

    /// A further limit on the duration of a long poll.
    fn fetch_wait_ms_max(&self) -> Option<i64>;
}

/// The broker drops it before the socket, so it knows of a close before the client can reconnect.
pub trait ConnectionHook: Send + Sync {
    /// The broker will serve the connection.
    fn on_admitted(&self);

    /// The client has authenticated, or need not.
    fn on_authenticated(&self);

    fn on_closed(&self, is_by_broker: bool);

    fn cut_off(&self) -> Option<CutOff>;

    /// Whether [`ConnectionHook::start`] must start a request of this API.
    fn intercepts(&self, api: ApiKey) -> bool;

    fn start<'a>(
        &'a self,
        request: &'a mut dyn Intercepted,
    ) -> BoxFuture<'a, Result<(Work, Option<OutcomeObserver>), WireError>>;
}

/// Ends the service of a connection without closing it at once.
pub struct CutOff {
    /// Once this is cancelled, the broker discards what the client sends.
    pub begin: CancellationToken,
    /// Once this is cancelled too, it closes the connection.
    pub end: CancellationToken,
}

/// A request that has not been started.
pub trait Intercepted: Send {
    fn api(&self) -> ApiKey;

    fn context(&self) -> &Context;

    fn decode(&self) -> Result<Request, WireError>;

    /// Lets the broker handle the request, or `replacement` in its place. This can be repeated.
    fn start(&mut self, replacement: Option<Request>) -> BoxFuture<'_, Result<Work, WireError>>;

    /// Starts no later request, and closes the connection after the responses to the earlier ones.
    fn close(&mut self, reason: &'static str);
}
