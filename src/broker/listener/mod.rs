//! Accepts connections, enforces the connection limits, and closes connections on shutdown. Kafka's counterpart is the
//! `Acceptor` of `SocketServer`.

mod socket;

use std::future::poll_fn;
use std::net::{IpAddr, Ipv4Addr};
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::FutureExt;
use streamkeeper_base::config::IP_OVERRIDES;
use tokio::io::AsyncWriteExt;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

pub use self::socket::ListenSocket;
use super::authentication::{self, ClientStream, ListenerSecurity, NewClient};
use super::connection::Connection;
use super::context::Context;
use super::hook::{ConnectionHook, Hook};
use super::limits::{ConnectionPermit, IpOverrides, PER_IP_LIMIT, configured_max, effective_limit, limit_reached};
use super::{Endpoint, Shared, throttle};

/// How long in-flight requests may take to finish on shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after a failed accept. Such a failure usually means that no file descriptors are left, and the pause gives
/// other tasks time to close some.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// At the connection limit, how often the blocked-time metric is updated and `max.connections` is read again.
const BLOCKED_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The minimum time between warnings that connections cannot be accepted.
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

/// A listener for Kafka clients.
pub struct KafkaListener {
    pub socket: ListenSocket,
    /// The address advertised to clients of this listener.
    pub endpoint: Arc<Endpoint>,
    /// The listener's TLS and SASL configuration.
    pub security: Arc<ListenerSecurity>,
}

/// Serves connections until `stop` is cancelled, then lets in-flight requests finish for a bounded time. Returns when
/// all connections are closed.
pub(super) async fn serve(listeners: Arc<[KafkaListener]>, shared: Arc<Shared>, stop: CancellationToken) {
    let mut overrides = IpOverrides::default();
    let mut connections = JoinSet::new();
    for listener in listeners.iter() {
        shared.metrics.requests.add_to_listener(listener.security.name(), 0);
    }

    let secured = &shared.auth.secured_listeners;
    let mut reload = pin!(async {
        while !secured.is_empty() {
            tokio::time::sleep(authentication::REFRESH_INTERVAL).await;
            authentication::refresh(secured, &shared.handle.image(), &shared.metrics).await;
        }
    });

    let mut acceptor = Acceptor::default();
    loop {
        tokio::select! {
            accepted = acceptor.accept(&listeners, &shared) => {
                let Some(connection) = accepted else { continue };
                let permit = acquire_permit(&mut overrides, &shared, connection.client.ip).await;
                if let Some(permit) = permit {
                    connections.spawn(serve_connection(connection, permit, Arc::clone(&shared), stop.child_token()));
                }
            }
            () = &mut reload, if !secured.is_empty() => {}
            Some(_) = connections.join_next() => {}
            () = stop.cancelled() => break,
        }
    }

    drop(listeners);
    let all_ended = async { while connections.join_next().await.is_some() {} };
    let drained = tokio::time::timeout(DRAIN_TIMEOUT, all_ended).await;
    if drained.is_err() {
        tracing::warn!(open = connections.len(), "closing connections that still have requests in flight");
        connections.shutdown().await;
    }
}

/// Accepts and immediately closes connections for as long as it is polled, so that the broker appears to be down.
pub async fn reject_connections(listeners: &[KafkaListener], hook: Option<&Arc<dyn Hook>>) {
    let mut first_index = 0;
    loop {
        let has_failed = accept_next(listeners, hook, &mut first_index).await.is_err();
        if has_failed {
            tokio::time::sleep(ACCEPT_PAUSE).await;
        }
    }
}

/// Stops listening for this long, so that the system refuses connections.
pub async fn refuse_connections(
    listeners: &[KafkaListener],
    hook: Option<&Arc<dyn Hook>>,
    downtime: Duration,
) -> std::io::Result<()> {
    let others = hook.map(|hook| hook.sockets()).unwrap_or_default();
    let sockets: Vec<&ListenSocket> =
        listeners.iter().map(|listener| &listener.socket).chain(others.iter().map(Arc::as_ref)).collect();
    let refusals: Vec<_> = sockets.iter().map(|socket| socket.refuse_during(tokio::time::sleep(downtime))).collect();
    futures_util::future::try_join_all(refusals).await.map(drop)
}

/// An accepted connection, with the settings of its listener.
struct AcceptedConnection {
    client: NewClient,
    security: Arc<ListenerSecurity>,
    endpoint: Arc<Endpoint>,
    hook: Option<Arc<dyn ConnectionHook>>,
}

/// Accepts the next connection. Polls the listeners round-robin, starting at `first_index`.
async fn accept_next(
    listeners: &[KafkaListener],
    hook: Option<&Arc<dyn Hook>>,
    first_index: &mut usize,
) -> std::io::Result<AcceptedConnection> {
    poll_fn(|context| {
        for listener in listeners.iter().cycle().skip(*first_index).take(listeners.len()) {
            let Poll::Ready(accepted) = listener.socket.poll_accept(context) else { continue };
            *first_index = (*first_index + 1) % listeners.len();
            let (stream, peer) = accepted?;
            return Poll::Ready(Ok(AcceptedConnection {
                client: NewClient { stream, ip: peer.ip().to_canonical(), took_last_slot: false },
                security: Arc::clone(&listener.security),
                endpoint: Arc::clone(&listener.endpoint),
                hook: hook.cloned().map(Hook::connect),
            }));
        }
        let Some(hook) = hook.cloned() else { return Poll::Pending };
        hook.poll_accept(context).map_ok(|(stream, endpoint, hook)| AcceptedConnection {
            client: NewClient { stream, ip: Ipv4Addr::LOCALHOST.into(), took_last_slot: false },
            security: listeners.first().map(|listener| Arc::clone(&listener.security)).unwrap_or_default(),
            endpoint: Arc::new(endpoint),
            hook: Some(hook),
        })
    })
    .await
}

/// Accepts connections within the limits on their number and rate.
#[derive(Default)]
struct Acceptor {
    next_listener: usize,
    /// At the connection limit: the instant up to which the blocked time has been counted.
    blocked_since: Option<Instant>,
    warned_at: Option<Instant>,
}

impl Acceptor {
    /// Waits until the limits allow another connection, then accepts it. Returns `None` if the accept failed. Cancel
    /// safe.
    async fn accept(&mut self, listeners: &[KafkaListener], shared: &Shared) -> Option<AcceptedConnection> {
        let max = self.wait_for_capacity(shared).await;
        let static_rate = shared.handle.config().max_connection_creation_rate;
        let rate = effective_limit(&shared.handle, "max.connection.creation.rate", static_rate);
        // Passing 0 only queries the wait. The connection is counted below, once it has been accepted.
        if let Some(wait) = throttle::pace_accepts(shared, rate, 0) {
            tokio::time::sleep(wait).await;
        }
        match accept_next(listeners, shared.hook.as_ref(), &mut self.next_listener).await {
            Ok(mut connection) => {
                throttle::pace_accepts(shared, rate, 1);
                // The count does not include this connection yet.
                connection.client.took_last_slot = shared.spool.connections.is_at(max - 1);
                Some(connection)
            }
            Err(error) => {
                if self.may_warn() {
                    tracing::warn!(%error, "a connection could not be accepted");
                }
                tokio::time::sleep(ACCEPT_PAUSE).await;
                None
            }
        }
    }

    /// Waits until the number of open connections is below the limit, and returns the limit.
    async fn wait_for_capacity(&mut self, shared: &Shared) -> usize {
        loop {
            let configured = configured_max(&shared.handle);
            let max = configured.min(shared.spool.descriptors_left()).max(1);
            shared.metrics.requests.set_connection_limit(max);
            let now = Instant::now();
            if let Some(since) = self.blocked_since.take() {
                shared.metrics.requests.record_blocked(now - since);
            }
            if !shared.spool.connections.is_at(max) {
                return max;
            }
            self.blocked_since = Some(now);
            if self.may_warn() {
                tracing::warn!("{}", limit_reached(max, configured));
            }
            let _ = tokio::time::timeout(BLOCKED_CHECK_INTERVAL, shared.spool.connections.wait_below(max)).await;
        }
    }

    fn may_warn(&mut self) -> bool {
        let is_due = self.warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL);
        if is_due {
            self.warned_at = Some(Instant::now());
        }
        is_due
    }
}

async fn acquire_permit(overrides: &mut IpOverrides, shared: &Shared, ip: IpAddr) -> Option<ConnectionPermit> {
    let image = shared.handle.image();
    let config = shared.handle.config();
    let overrides_text = match image.broker_configs.get(IP_OVERRIDES) {
        Some(dynamic) => dynamic.as_str(),
        None => config.explicit_text(IP_OVERRIDES).unwrap_or(""),
    };
    let (key, per_ip_max) = match overrides.limit(overrides_text, ip).await {
        Some(max) => (IP_OVERRIDES, max),
        None => (PER_IP_LIMIT, effective_limit(&shared.handle, PER_IP_LIMIT, config.max_connections_per_ip)),
    };

    let permit = shared.spool.connections.try_acquire(ip, per_ip_max);
    if permit.is_none() {
        shared.metrics.requests.record_rejected();
        let reason = format!("its address already has {per_ip_max} connections ({key})");
        shared.rejection_log.log(&host(ip), "", &reason);
    }
    permit
}

/// An address in Kafka's format: `/127.0.0.1`.
fn host(ip: IpAddr) -> Arc<str> {
    format!("/{ip}").into()
}

async fn serve_connection(
    connection: AcceptedConnection,
    permit: ConnectionPermit,
    shared: Arc<Shared>,
    stop: CancellationToken,
) {
    let AcceptedConnection { client, security, endpoint, hook } = connection;
    if let Some(hook) = &hook {
        hook.on_admitted();
    }
    let ip = client.ip;
    let is_allowed = throttle::throttle_ip(&shared, ip).await;
    if !is_allowed {
        return;
    }
    // Disable Nagle's algorithm, which could make each response wait for the TCP acknowledgement of the previous one.
    // An error is ignored, because it only costs latency.
    let _ = client.stream.set_nodelay(true);
    let gauge = ConnectionGauge::new(Arc::clone(&shared), Arc::clone(&security));

    let client_port = client.stream.peer_addr().map_or(0, |address| address.port());
    let mut context = Context { client_port, ..Context::new(Arc::clone(&shared), endpoint, host(ip), stop) };
    let authenticating = shared.auth.offload.run(async move {
        let result = authentication::authenticate(client, &security, &mut context).await;
        (result, context)
    });
    let (authenticated, context) = authenticating.await;

    let reason = match authenticated {
        Ok((mut stream, session)) => {
            let serving = shared.offload.run(async move {
                let close_reason =
                    Connection::of(&mut *stream as &mut dyn ClientStream, context, session).with_hook(hook).run().await;
                // Send the TLS `close_notify`, if that does not block.
                let _ = stream.shutdown().now_or_never();
                close_reason
            });
            serving.await
        }
        Err(failure) => {
            context.shared.rejection_log.log_close(&context.client_host, &context.client_id, &failure);
            failure
        }
    };
    tracing::debug!(%ip, %reason, "connection closed");
    drop((permit, gauge));
}

/// Counts an open connection in the metrics until dropped, even if its task panics or is aborted.
struct ConnectionGauge(Arc<Shared>, Arc<ListenerSecurity>);

impl ConnectionGauge {
    fn new(shared: Arc<Shared>, listener: Arc<ListenerSecurity>) -> Self {
        shared.metrics.requests.connected();
        shared.metrics.requests.add_to_listener(listener.name(), 1);
        Self(shared, listener)
    }
}

impl Drop for ConnectionGauge {
    fn drop(&mut self) {
        self.0.metrics.requests.disconnected();
        self.0.metrics.requests.add_to_listener(self.1.name(), -1);
    }
}

#[cfg(test)]
mod tests;
