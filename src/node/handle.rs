//! The interface through which the server submits inputs to the broker's runtime and reads its durable state.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use streamkeeper_base::types::{AccessImage, ErrorCode, GroupId, Offset, TopicId, TopicPartition};
use streamkeeper_cluster::registry::RegistryImage;
use streamkeeper_log::{Bounds, Logs, NextRecords, PartitionLog};
use tokio::sync::{mpsc, oneshot, watch};

use crate::backup::Backups;
use crate::remote_logs::RemoteLogs;
use crate::{Cluster, Expiry, Unavailable};

/// Requests an immediate retention or compaction pass.
pub(crate) type Trigger = mpsc::Sender<PassRequest>;

/// A request for an immediate pass.
pub(crate) struct PassRequest {
    /// A topic whose segments the pass rolls or compacts even if they are not due.
    pub(crate) forced_topic: Option<TopicId>,
    /// Notified when the pass completes.
    pub(crate) done: oneshot::Sender<()>,
}

/// A reader that waits until `__consumer_offsets` is up to date.
pub(crate) type OffsetsTopicReader = oneshot::Sender<Result<(), ErrorCode>>;

/// A handle to the broker's runtime. It also has the methods of the coordinator's handle. Cheap to clone.
#[derive(Clone)]
pub struct Handle {
    pub(crate) shared: Arc<Shared>,
}

pub(crate) struct Shared {
    pub(crate) runtime: streamkeeper_runtime::Handle<Cluster>,
    pub(crate) logs: Arc<Logs>,
    /// Set in a gateway, whose `logs` are empty.
    pub(crate) remote_logs: Option<Arc<RemoteLogs>>,
    pub(crate) access: watch::Receiver<Arc<AccessImage>>,
    pub(crate) registry: watch::Receiver<Arc<RegistryImage>>,
    /// Why the last attempt to write a group's dead letters failed.
    pub(crate) dead_letter_failures: Mutex<BTreeMap<GroupId, String>>,
    pub(crate) retention_trigger: Trigger,
    pub(crate) compaction_trigger: Trigger,
    pub(crate) offsets_topic_readers: mpsc::Sender<OffsetsTopicReader>,
    /// `None` if the runtime has no data directory.
    pub(crate) backups: Option<Arc<Backups>>,
}

impl Deref for Handle {
    type Target = streamkeeper_runtime::Handle<Cluster>;

    fn deref(&self) -> &Self::Target {
        &self.shared.runtime
    }
}

impl Handle {
    /// A handle without ACLs, schemas, backups or maintenance tasks.
    pub(crate) fn minimal(
        runtime: streamkeeper_runtime::handle::Shared<Cluster>,
        logs: Arc<Logs>,
        remote_logs: Option<Arc<RemoteLogs>>,
    ) -> Self {
        let shared = Shared {
            runtime: streamkeeper_runtime::Handle { shared: Arc::new(runtime) },
            logs,
            remote_logs,
            access: watch::channel(Arc::default()).1,
            registry: watch::channel(Arc::default()).1,
            dead_letter_failures: Mutex::default(),
            retention_trigger: mpsc::channel(1).0,
            compaction_trigger: mpsc::channel(1).0,
            offsets_topic_readers: mpsc::channel(1).0,
            backups: None,
        };
        Self { shared: Arc::new(shared) }
    }

    /// The latest durable ACLs, credentials and quotas.
    pub fn access(&self) -> Arc<AccessImage> {
        Arc::clone(&self.shared.access.borrow())
    }

    /// A receiver that is notified of each durable change to the ACLs, credentials and quotas.
    pub fn access_changes(&self) -> watch::Receiver<Arc<AccessImage>> {
        self.shared.access.clone()
    }

    /// The latest durable schemas and subjects.
    pub fn registry(&self) -> Arc<RegistryImage> {
        Arc::clone(&self.shared.registry.borrow())
    }

    /// The partition logs, for readers.
    pub fn logs(&self) -> &Arc<Logs> {
        &self.shared.logs
    }

    /// The bounds of a partition's log. A gateway knows them only if it has sampled them recently.
    pub fn bounds(&self, partition: TopicPartition) -> Option<Bounds> {
        match &self.shared.remote_logs {
            Some(remote) => remote.bounds(partition, self.now()),
            None => Some(self.logs().get(partition).map(|log| log.bounds()).unwrap_or_default()),
        }
    }

    /// See [`PartitionLog::next_records`], which a gateway estimates. `None` if the log is missing or unreadable. Blocks.
    pub fn next_records(&self, partition: TopicPartition, from: Offset) -> Option<NextRecords> {
        match &self.shared.remote_logs {
            Some(remote) => remote.next_records(partition, from),
            None => self.logs().get(partition)?.next_records(from).ok(),
        }
    }

    /// Brings a gateway's copy of a group's offsets and its logs' bounds up to date. Those of a broker always are.
    pub async fn refresh_offsets(&self, group: &str, timeout: Duration) -> Result<(), String> {
        let Some(remote) = &self.shared.remote_logs else { return Ok(()) };
        remote.refresh(group, timeout).await
    }

    /// The logs of a topic's partitions, in order. A partition that has never been written to may have no log.
    pub fn logs_of(&self, topic_id: TopicId) -> Vec<Arc<PartitionLog>> {
        let count = self.image().topic_by_id(topic_id).map_or(0, |topic| topic.partition_count);
        (0..count).filter_map(|partition| self.logs().get(TopicPartition { topic_id, partition })).collect()
    }

    /// Waits until all work that is due has been done. For tests that advance the clock.
    ///
    /// Periodic checks run whether or not their interval has passed, so the result does not depend on how far the clock
    /// is advanced at a time.
    ///
    /// # Errors
    /// [`Unavailable`] if the runtime has stopped.
    pub async fn catch_up(&self) -> Result<(), Unavailable> {
        // Process timers first, because a group's offsets expire only after its members have expired.
        self.process_due_timers().await?;
        self.expire_now(Expiry::PeriodicChecks).await?;
        self.run_pass(&self.shared.retention_trigger, None).await?;
        self.run_pass(&self.shared.compaction_trigger, None).await
    }

    /// Compacts a topic now, including its active segments and regardless of its dirty ratio and compaction lag.
    ///
    /// # Errors
    /// [`Unavailable`] if the runtime has stopped.
    pub async fn compact_now(&self, topic: TopicId) -> Result<(), Unavailable> {
        // Only segments that are closed and checkpointed can be compacted.
        self.run_pass(&self.shared.retention_trigger, Some(topic)).await?;
        self.checkpoint().await?;
        self.run_pass(&self.shared.compaction_trigger, Some(topic)).await
    }

    async fn run_pass(&self, trigger: &Trigger, forced_topic: Option<TopicId>) -> Result<(), Unavailable> {
        let (done, completed) = oneshot::channel();
        trigger.send(PassRequest { forced_topic, done }).await.map_err(|_| self.stop_reason())?;
        completed.await.map_err(|_| self.stop_reason())
    }

    /// Why the last attempt to write a share group's dead letters failed, if it did.
    pub fn dead_letter_failure(&self, group: &str) -> Option<String> {
        self.shared.dead_letter_failures.lock().get(group).cloned()
    }
}
