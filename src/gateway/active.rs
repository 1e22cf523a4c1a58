//! The state that the connections and tasks of the active gateway share.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use streamkeeper_base::types::{ErrorCode, TopicName};
use streamkeeper_node::metrics::Metrics;
use streamkeeper_node::{ClusterInput, Input, remote};
use tokio::sync::{Mutex, Semaphore};
use tokio_util::sync::CancellationToken;

use super::Options;
use super::coordinator::Coordinator;
use super::memberships::Memberships;
use super::pool::Pool;
use super::ports::Ports;
use super::topics::TopicCache;
use super::upstream::Versions;

/// How long a topic refresh waits for earlier ones.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(10);

/// The state shared by all connections and tasks of the active gateway.
pub(super) struct ActiveGateway {
    pub(super) options: Arc<Options>,
    pub(super) versions: Versions,
    pub(super) coordinator: Coordinator,
    pub(super) pool: Arc<Pool>,
    pub(super) memberships: Memberships,
    pub(super) topics: Mutex<TopicCache>,
    pub(super) ports: Ports,
    pub(super) metrics: Arc<Metrics>,
    /// The memory budget for large buffered requests, in bytes.
    pub(super) memory: Semaphore,
    /// Maximum size of a request whose records are guaranteed to fit in the journal topic.
    pub(super) journaled_request_bytes_max: usize,
    pub(super) stepped_down: CancellationToken,
}

impl ActiveGateway {
    /// Spawns a task that is cancelled when the gateway steps down.
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        // A task locks its token every time it is polled. Each task gets its own child token to avoid contention.
        let task = self.stepped_down.child_token().run_until_cancelled_owned(Box::pin(task));
        self.options.host.spawn(Box::pin(async {
            task.await;
        }));
    }

    /// Fetches the current metadata of these topics and passes it to the runtime.
    pub(super) async fn refresh_topics(&self, names: &BTreeSet<TopicName>) -> Result<(), ErrorCode> {
        let locking = tokio::time::timeout(REFRESH_TIMEOUT, self.topics.lock());
        let mut topics = locking.await.map_err(|_| ErrorCode::CoordinatorLoadInProgress)?;
        let changes = topics.refresh(names).await.map_err(|error| {
            tracing::warn!(%error, "cannot describe topics in the upstream cluster");
            ErrorCode::CoordinatorLoadInProgress
        })?;
        self.coordinator.notify(Input::Extension(ClusterInput::Remote(remote::Input::Topics(changes)))).await;
        Ok(())
    }
}
