//! The gateway: a Kafka protocol proxy that coordinates streams groups (KIP-1071) for an upstream cluster
//! (`docs/gateway.md`).
//!
//! Client connections are proxied to the brokers ([`connection`]), and requests about streams groups are intercepted
//! and served locally ([`handlers`]). The gateway stores nothing on disk.
//!
//! # Fencing
//!
//! Of the gateways that share a name, one is active. Safety depends on two fences, both enforced by the upstream
//! cluster:
//!
//! - **Journal fencing** (`journal.rs`) protects group state. Every journal write is a Kafka transaction under one
//!   transactional id, so the `InitProducerId` in `Journal::take_over` fences the previous gateway.
//! - **Offset commit fencing** (`memberships.rs`) protects committed offsets. For each streams group, the gateway joins
//!   the upstream classic group with the same group id, as its only member (a static one). It forwards commits under
//!   that membership, so rejoining fences all commits in flight. `Memberships::drain_or_fence_commits` runs before a
//!   heartbeat response assigns tasks.
//!
//! The leader election in [`lease`] is not needed for safety. It only keeps gateways from fencing each other
//! repeatedly.
//!
//! # Invariants
//!
//! - The two fences hold (G1 to G4 in `ARCHITECTURE.md`).
//! - A group has at most one current membership, which is replaced only after it has been marked for a rejoin.
//! - The journal gets only keys that the next gateway accepts when it loads the topic.

#![allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]

mod active;
mod broker_channel;
mod connection;
mod coordinator;
mod error;
mod handlers;
mod history;
mod host;
mod journal;
mod lease;
mod listeners;
mod maintenance;
mod memberships;
mod native;
mod pool;
mod ports;
mod request_error;
mod rewrite;
mod sampling;
mod serve;
#[cfg(test)]
mod tests;
mod topic_offsets;
mod topics;
mod transactions;
mod upstream;
pub mod watchdog;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub(crate) use error::GatewayError;
use futures_util::future::BoxFuture;
pub(crate) use host::Host;
pub use host::SystemHost;
use streamkeeper_base::config::{Address, Config};
use streamkeeper_broker::ServerState;
use streamkeeper_client::Security;
use streamkeeper_node::Loaded;
use streamkeeper_node::metrics::Metrics;
use streamkeeper_platform::clock::Clock;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use lease::Lease;
use upstream::Upstream;

/// How long a gateway waits after stepping down, so that another one can acquire the lease.
const STEP_DOWN_BACKOFF: Duration = Duration::from_secs(1);

/// The configuration of a gateway.
pub struct Options {
    /// Gateways with the same name share their groups, and one of them is active.
    pub name: String,
    /// A random number that identifies this process as the holder of the lease.
    pub instance: u64,
    /// The upstream cluster's bootstrap servers, as `host:port`.
    pub upstream: Vec<String>,
    /// Security settings for the gateway's own connections to the upstream cluster.
    pub own_security: Security,
    /// Security settings for the broker connections opened on behalf of clients. Each client's SASL exchange passes
    /// through its connection.
    pub proxy_security: Security,
    /// The bootstrap address to listen on.
    pub listen: Address,
    pub advertised_host: String,
    /// Overrides of the default listener port, by broker id.
    pub broker_ports: BTreeMap<i32, u16>,
    pub config: Config,
    pub clock: Clock,
    pub seed: u64,
    pub host: Arc<dyn Host>,
    /// Publishes the gateway's state to the HTTP server.
    pub state: watch::Sender<ServerState>,
    /// Called on every change of role.
    pub on_role_change: Box<dyn Fn(Role) + Send + Sync>,
}

/// The role of a gateway.
pub enum Role {
    /// On standby, with its listeners closed.
    Standby,
    /// Serving clients.
    Active { bootstrap: Address, loaded: Loaded },
}

/// Alternates between standby and active until `stop` is cancelled. The future is boxed for the same reason as that of
/// [`streamkeeper_broker::serve`].
///
/// # Errors
/// Fails at startup if the options are invalid, or if the upstream cluster is unreachable or unsupported. After the
/// gateway has first become standby or active, errors are logged and retried instead.
pub fn run(options: Options, stop: CancellationToken) -> BoxFuture<'static, Result<(), GatewayError>> {
    Box::pin(alternate(options, stop))
}

async fn alternate(options: Options, stop: CancellationToken) -> Result<(), GatewayError> {
    let options = Arc::new(options);
    let Some(checked) = stop.run_until_cancelled(Upstream::check(&options)).await else { return Ok(()) };
    let upstream = checked?;

    let (standby_metrics, _) = Metrics::for_gateway().map_err(GatewayError::internal)?;
    let standby = ServerState::Standby(Arc::new(standby_metrics));
    let enter_standby = || {
        let previous = options.state.send_replace(standby.clone());
        if !matches!(previous, ServerState::Standby(_)) {
            (options.on_role_change)(Role::Standby);
        }
    };

    let mut lease = Lease::new(upstream.admin.fork(), &options.name, options.instance);
    while let Some(acquired) = stop.run_until_cancelled(lease.acquire(&options, &enter_standby)).await {
        let result = match acquired {
            Ok(mut membership) => {
                let serve_result = tokio::select! {
                    biased;
                    lease_error = lease.keep_alive(&mut membership, options.state.subscribe()) => Err(lease_error),
                    outcome = Box::pin(serve::serve(&options, &upstream, &stop)) => outcome,
                };
                if matches!(*options.state.borrow(), ServerState::Running(_)) {
                    enter_standby();
                }
                lease.hand_over(&membership).await;
                serve_result
            }
            Err(error) => Err(error),
        };
        let Err(error) = result else { break };
        let is_starting = matches!(*options.state.borrow(), ServerState::Loading);
        if is_starting && !error.is_retriable() {
            return Err(error);
        }
        tracing::warn!("not active: {error}");
        enter_standby();
        stop.run_until_cancelled(tokio::time::sleep(STEP_DOWN_BACKOFF)).await;
    }
    Ok(())
}
