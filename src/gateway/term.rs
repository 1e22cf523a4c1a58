//! A term: from when a gateway becomes the active one until it steps down. Nothing of it outlives that.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, Semaphore};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::coordinator::Coordinator;
use super::journal::Journal;
use super::pool::Pool;
use super::ports::{self, Ports};
use super::seats::Seats;
use super::topics::Topics;
use super::upstream::{Upstream, Versions};
use super::{GatewayError, Options, Role, pipe, upkeep};
use crate::metrics::Metrics;
use crate::runtime::{Input, remote};
use crate::server::{Running, Stage};
use crate::types::{ErrorCode, TopicName};

/// How long the last rounds may take when the gateway is told to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a look at topics waits for those before it.
const LOOK_TIMEOUT: Duration = Duration::from_secs(10);

/// What the connections of a term share.
pub(super) struct Term {
    pub(super) options: Arc<Options>,
    pub(super) versions: Versions,
    pub(super) coordinator: Coordinator,
    pub(super) pool: Arc<Pool>,
    pub(super) seats: Seats,
    pub(super) topics: Mutex<Topics>,
    pub(super) ports: Ports,
    pub(super) metrics: Arc<Metrics>,
    /// Bytes of large requests that are read whole.
    pub(super) memory: Semaphore,
    /// The largest request that may go into the journal.
    pub(super) stored_bytes_max: usize,
    over: CancellationToken,
}

impl Term {
    /// Starts a task that ends with the term at the latest.
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        // Each task has a token of its own, whose lock it takes whenever it is woken.
        let task = self.over.child_token().run_until_cancelled_owned(Box::pin(task));
        self.options.host.spawn(Box::pin(async {
            task.await;
        }));
    }

    /// Lets the machine know these topics as they are now.
    pub(super) async fn look_at(&self, names: &BTreeSet<TopicName>) -> Result<(), ErrorCode> {
        let turn = tokio::time::timeout(LOOK_TIMEOUT, self.topics.lock());
        let mut topics = turn.await.map_err(|_| ErrorCode::CoordinatorLoadInProgress)?;
        let changes = topics.look(names).await.map_err(|error| {
            tracing::warn!(%error, "the cluster does not describe its topics");
            ErrorCode::CoordinatorLoadInProgress
        })?;
        self.coordinator.tell(Input::Remote(remote::Input::Topics(changes))).await;
        Ok(())
    }
}

/// Takes the journal, opens the ports, and serves until `stop` or until the journal is lost.
pub(super) async fn serve(
    options: &Arc<Options>,
    upstream: &Upstream,
    stop: &CancellationToken,
) -> Result<(), GatewayError> {
    let began = Instant::now();
    let mut topics = Topics::new(upstream.admin.twin());
    let loading = async {
        let (journal, machine) = Journal::take_over(&mut topics.admin, options).await?;
        let found = topics.look(&machine.census().topics).await.map_err(GatewayError::cannot("describe topics"))?;
        Ok::<_, GatewayError>((journal, machine, found))
    };
    let Some((journal, machine, found)) = stop.run_until_cancelled(loading).await.transpose()? else { return Ok(()) };

    let (metrics, own_metrics) = Metrics::of_gateway().map_err(GatewayError::internal)?;
    let (metrics, loaded, stored_bytes_max) = (Arc::new(metrics), machine.loaded, journal.request_bytes_max);
    own_metrics.is_active.set(1);
    metrics.loaded(began.elapsed().as_secs_f64(), loaded.records);
    let (handle, working) = machine.start(found, journal, Arc::clone(&metrics), stop.clone());
    let (coordinator, pool) = (Coordinator(handle.clone()), Arc::new(Pool::new(topics.admin.twin())));
    let brokers = topics.admin.nodes().clone();
    let term = Arc::new(Term {
        options: Arc::clone(options),
        versions: upstream.versions.clone(),
        seats: Seats::new(&options.name, Arc::clone(&pool), coordinator.clone(), own_metrics),
        coordinator,
        pool,
        topics: Mutex::new(topics),
        ports: Ports::new(&options.config),
        metrics: Arc::clone(&metrics),
        memory: Semaphore::new(pipe::MEMORY_BYTES),
        stored_bytes_max,
        over: CancellationToken::new(),
    });
    let _over = term.over.clone().drop_guard();
    for broker in brokers.values() {
        ports::open_for_broker(&term, broker.id, &broker.host, broker.port).await?;
    }
    let bootstrap = ports::open_for_bootstrap(&term).await?;
    upkeep::start(&term);
    let running = Running { handle, metrics, loaded, ready_after: began.elapsed(), data_dir: PathBuf::new() };
    options.stage.send_replace(Stage::Running(running));
    (options.tell)(Role::Active { bootstrap, loaded });

    let mut working = pin!(working);
    if let Some(ended) = stop.run_until_cancelled(&mut working).await {
        return ended;
    }
    // What is not durable by then has not been answered.
    let _ = tokio::time::timeout(STOP_TIMEOUT, working).await;
    Ok(())
}
