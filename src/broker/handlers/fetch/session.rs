//! An incremental fetch session (KIP-227). It caches a client's partitions and their fetch parameters, so that requests
//! and responses list only the partitions that changed.
//!
//! A partition is *idle* if its last read found nothing to return. Reading it again would give the same result until
//! its log, its fetch parameters or the [`ReadConditions`] change. A fetch therefore visits only the other partitions,
//! the *ready* ones, and the session watches the logs of the idle ones.
//!
//! Kafka's counterparts are `FetchSession` and `CachedPartition`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use streamkeeper_base::types::{AccessImage, ErrorCode, MetadataImage, Principal};
use streamkeeper_log::{Bounds, PartitionLog, Watch, Watcher};
use streamkeeper_protocol::messages::fetch_response::PartitionData;

use super::partition::{Partition, PartitionKey, PartitionParams};

pub(super) struct FetchSession {
    uses_topic_ids: bool,
    /// The epoch that the next fetch must carry.
    epoch: i32,
    /// The partitions by their position in the read order. A partition that returned records moves to the end, so that
    /// none starves under a tight size limit.
    partitions: BTreeMap<usize, CachedPartition>,
    positions: BTreeMap<PartitionKey, usize>,
    next_position: usize,
    /// The positions of the partitions that are not idle.
    ready: BTreeSet<usize>,
    /// Collects the positions of the idle partitions whose logs have changed.
    watcher: Watcher,
    /// The conditions under which the idle partitions were read.
    conditions: ReadConditions,
}

struct CachedPartition {
    key: PartitionKey,
    params: PartitionParams,
    /// The high watermark last sent to the client, or -1 to force the partition into the next response.
    high_watermark: i64,
    log_start: i64,
    /// Set while the partition is idle.
    idle: Option<(Watch, Bounds)>,
}

/// Everything that determines a partition's result, apart from its log and its fetch parameters.
#[derive(Clone, Debug, Default)]
pub(super) struct ReadConditions {
    /// The images are compared by address. A `Weak` keeps the address from being reused, but frees the contents.
    pub(super) image: Weak<MetadataImage>,
    pub(super) access: Weak<AccessImage>,
    pub(super) principal: Principal,
    pub(super) is_replica: bool,
    pub(super) is_read_committed: bool,
}

impl PartialEq for ReadConditions {
    fn eq(&self, other: &Self) -> bool {
        let Self { image, access, principal, is_replica, is_read_committed } = self;
        image.ptr_eq(&other.image)
            && access.ptr_eq(&other.access)
            && *principal == other.principal
            && *is_replica == other.is_replica
            && *is_read_committed == other.is_read_committed
    }
}

/// The parts of a partition's result that its session needs.
#[derive(Clone)]
pub(super) struct PartitionStatus {
    pub(super) has_records: bool,
    pub(super) has_error: bool,
    pub(super) is_diverging: bool,
    pub(super) high_watermark: i64,
    pub(super) log_start: i64,
    /// The log and its state at the read, if the partition becomes idle.
    pub(super) idle: Option<(Arc<PartitionLog>, Bounds)>,
}

impl PartitionStatus {
    pub(super) fn of(data: &PartitionData, idle: Option<(Arc<PartitionLog>, Bounds)>) -> Self {
        Self {
            has_records: data.records.as_ref().is_some_and(|records| !records.is_empty()),
            has_error: data.error_code != 0,
            is_diverging: data.diverging_epoch.epoch >= 0,
            high_watermark: data.high_watermark,
            log_start: data.log_start_offset,
            idle,
        }
    }
}

impl FetchSession {
    /// Creates a session from a full fetch. That fetch had epoch 0, so the next one has epoch 1.
    pub(super) fn new(
        uses_topic_ids: bool,
        conditions: ReadConditions,
        requested: &[(PartitionKey, PartitionParams)],
        statuses: &[PartitionStatus],
    ) -> Self {
        let mut session = Self {
            uses_topic_ids,
            epoch: 1,
            partitions: BTreeMap::new(),
            positions: BTreeMap::new(),
            next_position: 0,
            ready: BTreeSet::new(),
            watcher: Watcher::default(),
            conditions,
        };
        session.update(requested, &[]);
        for ((key, _), status) in requested.iter().zip(statuses) {
            session.record_result(key, status);
        }
        session
    }

    /// The number of partitions in the session.
    pub(super) fn len(&self) -> usize {
        self.partitions.len()
    }

    /// Checks whether a fetch may use the session.
    pub(super) fn check(&self, epoch: i32, uses_topic_ids: bool) -> Result<(), ErrorCode> {
        if epoch != self.epoch {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        if uses_topic_ids != self.uses_topic_ids {
            return Err(ErrorCode::FetchSessionTopicIdError);
        }
        Ok(())
    }

    /// Adds or updates the requested partitions and removes the forgotten ones.
    pub(super) fn update(&mut self, requested: &[(PartitionKey, PartitionParams)], forgotten: &[PartitionKey]) {
        for (key, params) in requested {
            self.upsert(key, *params);
        }
        for key in forgotten {
            if let Some(position) = self.positions.remove(key) {
                self.partitions.remove(&position);
                self.ready.remove(&position);
            }
        }
    }

    /// Advances to the next epoch and returns it.
    pub(super) fn advance(&mut self) -> i32 {
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
        self.epoch
    }

    /// The epoch that the next fetch must carry.
    pub(super) fn epoch(&self) -> i32 {
        self.epoch
    }

    /// Whether the idle partitions were read under these conditions.
    pub(super) fn has_conditions(&self, conditions: &ReadConditions) -> bool {
        self.conditions == *conditions
    }

    /// Makes all partitions ready, to be read under new conditions.
    pub(super) fn wake_all(&mut self, conditions: ReadConditions) {
        self.conditions = conditions;
        for cached in self.partitions.values_mut() {
            cached.idle = None;
        }
        self.ready = self.partitions.keys().copied().collect();
    }

    /// Marks the idle partitions whose logs have changed as ready. Returns those partitions, each with its log's state
    /// before the change.
    pub(super) fn wake_changed(&mut self) -> Vec<(Partition, Bounds)> {
        let mut woken = Vec::new();
        for position in self.watcher.take() {
            // The partition may have been forgotten or updated since its log changed.
            let Some(cached) = self.partitions.get_mut(&position) else { continue };
            let Some((watch, snapshot)) = cached.idle.take() else { continue };
            self.ready.insert(position);
            let log = Ok(Arc::clone(watch.log()));
            woken.push((Partition { key: cached.key.clone(), params: cached.params, log }, snapshot));
        }
        woken
    }

    /// Reports changes to the logs of idle partitions.
    pub(super) fn watcher(&self) -> &Watcher {
        &self.watcher
    }

    /// The number of partitions that are ready or about to be.
    pub(super) fn ready_count(&self) -> usize {
        self.ready.len() + self.watcher.len()
    }

    /// The ready partitions with their fetch parameters, in read order.
    pub(super) fn ready_partitions(&self) -> Vec<(PartitionKey, PartitionParams)> {
        let partition_at = |position| self.partitions.get(position).expect("a ready partition is in the session");
        self.ready.iter().map(partition_at).map(CachedPartition::requested).collect()
    }

    /// All partitions with their fetch parameters, in read order.
    pub(super) fn all_partitions(&self) -> Vec<(PartitionKey, PartitionParams)> {
        self.partitions.values().map(CachedPartition::requested).collect()
    }

    /// Records a partition's result and returns whether the response must include it.
    pub(super) fn record_result(&mut self, key: &PartitionKey, status: &PartitionStatus) -> bool {
        let Some(position) = self.positions.get_mut(key) else { return false };
        let mut cached = self.partitions.remove(position).expect("every position has a partition");
        self.ready.remove(position);
        if status.has_records {
            *position = self.next_position;
            self.next_position += 1;
        }
        if let Some((log, snapshot)) = &status.idle {
            let watch = log.watch(*snapshot, &self.watcher, *position);
            cached.idle = Some((watch, *snapshot));
        } else {
            cached.idle = None;
            self.ready.insert(*position);
        }

        let has_moved = status.high_watermark != cached.high_watermark || status.log_start != cached.log_start;
        cached.log_start = status.log_start;
        // After an error or a divergence, the next response must include the partition even if its offsets are the same
        // as in the last successful result.
        let must_repeat = status.has_error || status.is_diverging;
        cached.high_watermark = if must_repeat { -1 } else { status.high_watermark };
        self.partitions.insert(*position, cached);
        has_moved || status.has_records || must_repeat
    }

    fn upsert(&mut self, key: &PartitionKey, params: PartitionParams) {
        let position = *self.positions.entry(key.clone()).or_insert(self.next_position);
        self.ready.insert(position);
        if let Some(cached) = self.partitions.get_mut(&position) {
            cached.params = params;
            cached.idle = None;
            return;
        }
        self.next_position += 1;
        let cached = CachedPartition { key: key.clone(), params, high_watermark: -1, log_start: -1, idle: None };
        self.partitions.insert(position, cached);
    }
}

impl CachedPartition {
    fn requested(&self) -> (PartitionKey, PartitionParams) {
        (self.key.clone(), self.params)
    }
}
