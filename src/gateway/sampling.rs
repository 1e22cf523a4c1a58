//! Copies the groups' committed offsets and the bounds of their input topics from the upstream cluster to the runtime.
//! Lag, the diagnoses and the waits then read them as on a broker.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use streamkeeper_base::types::{CollectMap, GroupId, Lsn, Offset, TimestampMs, TopicName, TopicPartition};
use streamkeeper_client::admin::{self, Admin, AdminError, Isolation, OffsetSpec};
use streamkeeper_node::remote::{self, Bounds, RemoteLogs, SampleRequest};
use streamkeeper_node::{ClusterInput, Input};
use streamkeeper_state::coordinator::remote::SampledOffsets;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use super::active::ActiveGateway;

const INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of groups in one request, and in one input of the runtime.
const BATCH_GROUPS_MAX: usize = 100;

struct Sampler {
    gateway: Arc<ActiveGateway>,
    logs: Arc<RemoteLogs>,
    admin: Admin,
    /// When the last sample of all groups began.
    sampled_at: TimestampMs,
    /// The last error of the current sample. The other groups and partitions are still sampled.
    error: Option<String>,
}

/// Samples all groups periodically, and single groups on request.
pub(super) async fn run(
    gateway: Arc<ActiveGateway>,
    logs: Arc<RemoteLogs>,
    mut requests: mpsc::Receiver<SampleRequest>,
) {
    // With retries, one partition without a leader would delay the samples of all others.
    let admin = gateway.pool.get().await.admin.fork_without_retries();
    let mut sampler = Sampler { gateway, logs, admin, sampled_at: TimestampMs(0), error: None };
    let mut due = Instant::now();
    let mut has_failed = false;
    loop {
        tokio::select! {
            biased;
            () = sleep_until(due) => {
                let began = sampler.gateway.coordinator.0.wall();
                let result = sampler.sample(None).await;
                if !std::mem::replace(&mut has_failed, result.is_err()) && let Err(error) = result {
                    tracing::warn!(%error, "cannot read all offsets from the upstream cluster, so some lag is unknown or out of date");
                }
                (sampler.sampled_at, due) = (began, Instant::now() + INTERVAL);
            }
            Some((group, reply)) = requests.recv() => {
                // The caller may time out before or during the sample.
                if !reply.is_closed() {
                    let _ = reply.send(sampler.sample(Some(group)).await);
                }
            }
        }
    }
}

impl Sampler {
    /// Samples one group, or all.
    async fn sample(&mut self, group: Option<GroupId>) -> Result<(), String> {
        let is_of_all = group.is_none();
        let (lsn, inputs) = self.gateway.coordinator.inputs(group).await.map_err(|_| "the gateway is stopping")?;
        for batch in inputs.chunks(BATCH_GROUPS_MAX) {
            let sampled = self.sample_batch(lsn, batch).await;
            self.ok(sampled);
        }
        if is_of_all {
            let image = self.gateway.coordinator.0.image();
            self.logs.retain(|partition| image.has_partition(partition));
        }
        self.error.take().map_or(Ok(()), Err)
    }

    /// Reads the offsets before the log ends, so that a new commit never appears to be beyond the end.
    async fn sample_batch(&mut self, lsn: Lsn, inputs: &[(GroupId, BTreeSet<TopicName>)]) -> Result<(), AdminError> {
        let ids: Vec<&str> = inputs.iter().map(|(id, _)| id.as_str()).collect();
        let mut by_group = self.admin.committed_offsets(&ids, None).await?;
        let mut sampled = SampledOffsets { lsn, changed_since: self.sampled_at, groups: BTreeMap::new() };
        let mut topics = BTreeSet::new();
        for (id, names) in inputs {
            let Some(offsets) = by_group.remove(id.as_str()).and_then(|offsets| self.ok(offsets)) else { continue };
            let offsets = offsets.iter().filter_map(|(partition, committed)| {
                Some(((names.get(&*partition.topic)?.clone(), partition.partition), committed.offset))
            });
            sampled.groups.insert(id.clone(), offsets.collect_map());
            topics.extend(names);
        }
        let bounds = self.read_bounds(topics).await?;

        let coordinator = &self.gateway.coordinator;
        let ranges = bounds.iter().map(|(id, bounds)| (*id, bounds.log_start.0..bounds.high_watermark.0)).collect();
        coordinator.notify(Input::Extension(ClusterInput::Remote(remote::Input::Offsets(sampled, ranges)))).await;
        self.logs.record(&bounds, coordinator.0.now(), coordinator.0.wall());
        Ok(())
    }

    async fn read_bounds(&mut self, topics: BTreeSet<&TopicName>) -> Result<Vec<(TopicPartition, Bounds)>, AdminError> {
        let image = self.gateway.coordinator.0.image();
        let mut ids = BTreeMap::new();
        for topic in topics.into_iter().filter_map(|name| image.topic(name)) {
            for partition in 0..topic.partition_count {
                let id = TopicPartition { topic_id: topic.id, partition };
                ids.insert(admin::TopicPartition::new(topic.name.as_str(), partition), id);
            }
        }
        let specs = |spec| ids.keys().map(|partition| (partition.clone(), spec)).collect_map();
        let mut starts = self.admin.list_offsets(&specs(OffsetSpec::Earliest), Isolation::ReadUncommitted).await?;
        let mut stable = self.admin.list_offsets(&specs(OffsetSpec::Latest), Isolation::ReadCommitted).await?;
        let mut ends = self.admin.list_offsets(&specs(OffsetSpec::Latest), Isolation::ReadUncommitted).await?;
        let bounds = ids.iter().filter_map(|(partition, id)| {
            let [log_start, last_stable_offset, high_watermark] = [&mut starts, &mut stable, &mut ends]
                .map(|listed| self.ok(listed.remove(partition)?)?.found().map(Offset));
            let (log_start, high_watermark) = (log_start?, high_watermark?);
            Some((*id, Bounds { log_start, high_watermark, last_stable_offset: last_stable_offset? }))
        });
        Ok(bounds.collect())
    }

    fn ok<T>(&mut self, result: Result<T, AdminError>) -> Option<T> {
        result.map_err(|error| self.error = Some(error.to_string())).ok()
    }
}
