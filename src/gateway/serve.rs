//! The life of the active gateway, from takeover until it steps down. No state or task outlives that period.

use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use streamkeeper_broker::spool::Spool;
use streamkeeper_broker::{Running, ServerState};
use streamkeeper_node::history::History;
use streamkeeper_node::metrics::Metrics;
use streamkeeper_node::remote::RemoteLogs;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::active::ActiveGateway;
use super::coordinator::Coordinator;
use super::journal::Journal;
use super::memberships::Memberships;
use super::pool::Pool;
use super::ports::Ports;
use super::topics::TopicCache;
use super::upstream::Upstream;
use super::{GatewayError, Options, Role, connection, history, listeners, maintenance, sampling, transactions};

/// How long the final journal transactions may take at shutdown.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);

/// Takes over the journal, opens the ports, and serves until `stop` is cancelled or a journal write fails.
pub(super) async fn serve(
    options: &Arc<Options>,
    upstream: &Upstream,
    stop: &CancellationToken,
) -> Result<(), GatewayError> {
    let started = Instant::now();
    let mut topics = TopicCache::new(upstream.admin.fork());
    let loading = async {
        let (journal, runtime) = Journal::take_over(&mut topics.admin, options).await?;
        let described = topics.refresh(&runtime.group_inventory().topics).await;
        let initial_topics = described.map_err(GatewayError::cannot("describe topics"))?;
        Ok::<_, GatewayError>((journal, runtime, initial_topics))
    };
    let Some(taken_over) = stop.run_until_cancelled(loading).await else { return Ok(()) };
    let (journal, mut runtime, initial_topics) = taken_over?;
    let abandoned = runtime.abandoned_transactions();

    let (metrics, gateway_metrics) = Metrics::for_gateway().map_err(GatewayError::internal)?;
    let metrics = Arc::new(metrics);
    let loaded = runtime.loaded;
    let journaled_request_bytes_max = journal.request_bytes_max;
    gateway_metrics.is_active.set(1);
    metrics.record_load(started.elapsed().as_secs_f64(), loaded.records);
    let (logs, sample_requests) = RemoteLogs::new();
    let (history, events) = History::start_in_memory(options.clock.clone(), &options.advertised_host);
    let (logs, history) = (Arc::new(logs), Arc::new(history));
    let observed = (Arc::clone(&logs), Arc::clone(&history));
    let (handle, runtime_task) = runtime.start(initial_topics, journal, observed, Arc::clone(&metrics), stop.clone());
    let coordinator = Coordinator(handle.clone());
    let pool = Arc::new(Pool::new(topics.admin.fork()));
    let brokers = topics.admin.nodes().clone();
    let gateway = Arc::new(ActiveGateway {
        options: Arc::clone(options),
        versions: upstream.versions.clone(),
        memberships: Memberships::new(&options.name, Arc::clone(&pool), coordinator.clone(), gateway_metrics),
        coordinator,
        pool,
        topics: Mutex::new(topics),
        ports: Ports::new(&options.config),
        metrics: Arc::clone(&metrics),
        memory: Semaphore::new(connection::MEMORY_BYTES),
        journaled_request_bytes_max,
        stepped_down: CancellationToken::new(),
    });
    let _cancel_on_drop = gateway.stepped_down.clone().drop_guard();

    for broker in brokers.values() {
        listeners::open_for_broker(&gateway, broker.id, &broker.host, broker.port).await?;
    }
    let bootstrap = listeners::open_for_bootstrap(&gateway).await?;
    maintenance::start(&gateway);
    gateway.spawn(transactions::abort_abandoned(Arc::clone(&gateway), abandoned));
    gateway.spawn(sampling::run(Arc::clone(&gateway), logs, sample_requests));
    gateway.spawn(history::run(upstream.admin.fork(), options.name.clone(), history, events));
    let running = Running {
        spool: Spool::of(&handle, Arc::clone(&metrics)),
        handle,
        metrics,
        loaded,
        ready_after: started.elapsed(),
        data_dir: PathBuf::new(),
        bootstrap: bootstrap.to_string().into(),
        upstream: Some(Arc::new(upstream.admin.fork())),
    };
    options.state.send_replace(ServerState::Running(running));
    (options.on_role_change)(Role::Active { bootstrap, loaded });

    let mut pinned_task = pin!(runtime_task);
    if let Some(result) = stop.run_until_cancelled(&mut pinned_task).await {
        return result;
    }
    // The result can be ignored: a write that is not durable by the timeout was never acknowledged to a client.
    let _ = tokio::time::timeout(STOP_TIMEOUT, pinned_task).await;
    Ok(())
}
