//! Fetches the records for a `ShareFetch`. Kafka's counterpart is `DelayedShareFetch`.
//!
//! A fetch asks the share partition state machine which offsets are available, reads them, and acquires those that are
//! still available. If there are none, it waits for the logs or the share partitions to change, without holding memory.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use streamkeeper_base::config::{GroupConfig, IsolationLevel, OffsetReset};
use streamkeeper_base::types::{ErrorCode, Offset, TimestampMs, TopicPartition};
use streamkeeper_cluster::share_partitions::{
    self, AcquireLimits, AcquiredRecords, Available, FetchedBatch, Reply, SessionId, SessionUpdate,
};
use streamkeeper_log::{Bounds, PartitionLog, ReadError, ShareBatch, ShareBatches, ShareRead, Watcher};
use streamkeeper_node::{Pending, Unavailable, calls};
use streamkeeper_platform::budget::Reservation;
use streamkeeper_protocol::messages::ShareFetchRequest;
use streamkeeper_state::ReplyTo;

use super::config_of;
use crate::context::Context;
use crate::handlers::log_changes::any_change;
use crate::{cost, fetch_memory, offload};

const BATCH_OPTIMIZED: i8 = 0;
const RECORD_LIMIT: i8 = 1;
/// The number of attempts allowed after the deadline, so that a fetch with no wait time can still initialize start
/// offsets or get past skipped records.
const LATE_ATTEMPTS_MAX: usize = 4;

type Log = (TopicPartition, Arc<PartitionLog>);

/// One `ShareFetch` request.
pub(super) struct ShareFetch {
    pub(super) session: SessionId,
    pub(super) config: GroupConfig,
    context: Context,
    limits: AcquireLimits,
    is_read_committed: bool,
    max_bytes: usize,
    min_bytes: usize,
    deadline: TimestampMs,
}

/// The acquired records and the partition errors of a fetch.
#[derive(Default)]
pub(super) struct Fetched {
    pub(super) records: Vec<FetchedRecords>,
    pub(super) failed: Vec<(TopicPartition, ErrorCode)>,
    pub(super) memory: Option<Reservation>,
}

/// The batches to send for one partition, and which of their records were acquired.
pub(super) struct FetchedRecords {
    pub(super) partition: TopicPartition,
    pub(super) records: Bytes,
    pub(super) acquired: Vec<AcquiredRecords>,
}

/// What the state machine does if no offsets are available.
#[derive(Clone, Copy, PartialEq)]
enum IfUnavailable {
    Reply,
    Wait,
}

/// The result of one fetch attempt.
enum Attempt {
    Done,
    /// The state changed during the attempt, so try again.
    Retry,
    NoRecords,
    /// Fewer than `min_bytes` are available.
    BelowMinBytes,
}

impl ShareFetch {
    /// Returns `None` if the request is invalid.
    pub(super) fn of(context: &Context, session: SessionId, request: &ShareFetchRequest) -> Option<Self> {
        let fetch_limits = [request.max_bytes, request.min_bytes, request.max_records, request.max_wait_ms];
        if request.max_records < 0 || (request.is_renew_ack && fetch_limits != [0; 4]) {
            return None;
        }
        let is_strict = match request.share_acquire_mode {
            BATCH_OPTIMIZED => false,
            RECORD_LIMIT => true,
            _ => return None,
        };

        let config = config_of(context, &session);
        let max_bytes = context.fetch_bytes_max(request.max_bytes);
        let max_records = request.max_records.into();
        let batch_size = request.batch_size.into();
        Some(Self {
            session,
            is_read_committed: config.share_isolation_level == IsolationLevel::ReadCommitted,
            config,
            context: context.clone(),
            limits: AcquireLimits { max_records, batch_size, is_strict },
            max_bytes,
            min_bytes: usize::try_from(request.min_bytes).unwrap_or(0).min(max_bytes),
            deadline: context.fetch_deadline(request.max_wait_ms),
        })
    }

    /// Fetches from the partitions that have no error. If the runtime stops meanwhile, this returns no records, so that
    /// the response can still report the results of the request's acknowledgements.
    pub(super) async fn records(&self, update: &SessionUpdate) -> Fetched {
        let valid_partitions = update.partitions.iter().filter(|(_, lookup)| lookup.is_ok());
        let all_logs = self.context.handle().logs();
        let mut logs: Vec<Log> =
            valid_partitions.map(|(partition, _)| (*partition, all_logs.get_or_empty(*partition))).collect();
        let mut fetched = Fetched::default();
        if logs.is_empty() || self.max_bytes == 0 || self.limits.max_records <= 0 {
            return fetched;
        }

        // Each fetch of a session starts at another partition, so that none starves under a tight limit.
        let first = update.fetch_count % logs.len();
        logs.rotate_left(first);

        let mut late_attempts = 0;
        loop {
            logs.retain(|(partition, _)| fetched.failed.iter().all(|(failed, _)| failed != partition));
            let is_over = self.context.handle().now() >= self.deadline;
            if is_over {
                late_attempts += 1;
            }
            if self.context.long_poll_end().is_cancelled() || late_attempts > LATE_ATTEMPTS_MAX {
                return fetched;
            }

            let readable: Vec<_> =
                logs.iter().map(|(partition, log)| (*partition, self.readable_range(log.bounds()))).collect();
            match self.try_once(&logs, readable.clone(), is_over, &mut fetched).await {
                Ok(Attempt::Retry) => {}
                Ok(Attempt::NoRecords) if !is_over => {
                    let available = self.find_available(readable.clone(), IfUnavailable::Wait);
                    self.wait(&logs, &readable, available).await;
                }
                Ok(Attempt::BelowMinBytes) => self.wait(&logs, &readable, std::future::pending::<()>()).await,
                Ok(Attempt::Done | Attempt::NoRecords) | Err(_) => return fetched,
            }
        }
    }

    async fn try_once(
        &self,
        logs: &[Log],
        readable: Vec<(TopicPartition, Range<i64>)>,
        is_over: bool,
        fetched: &mut Fetched,
    ) -> Result<Attempt, Unavailable> {
        let lock = self
            .context
            .shared
            .share_fetch_locks
            .get(&self.session.group, logs.iter().map(|(partition, _)| *partition));
        // The holder may wait for memory beyond this fetch's deadline.
        let Some(guard) = fetch_memory::wait_for(&self.context, self.deadline, lock.lock()).await else {
            return Ok(Attempt::Done);
        };
        let available = match self.find_available(readable, IfUnavailable::Reply).await? {
            Reply::Available(available) if available.is_empty() => return Ok(Attempt::NoRecords),
            Reply::Available(available) => available,
            Reply::Changed => return Ok(Attempt::Retry),
            _ => return Ok(Attempt::Done),
        };

        let mut ranges_to_read = Vec::new();
        let mut without_start_offset = Vec::new();
        // The reply lists its partitions in the order of `logs`.
        let mut remaining_logs = logs.iter();
        for (partition, availability) in available {
            let Some(log) = remaining_logs.find(|(key, _)| *key == partition).cloned() else { break };
            match availability {
                Available::NoStartOffset => without_start_offset.push(log),
                Available::Offsets(offsets) => ranges_to_read.push((log, offsets)),
            }
        }
        if !without_start_offset.is_empty() {
            drop(guard);
            self.init_start_offsets(without_start_offset, fetched).await?;
            return Ok(Attempt::Retry);
        }

        let Some((read, memory)) = self.read(ranges_to_read.into()).await? else { return Ok(Attempt::Done) };
        fetched.failed.extend(read.failed);
        let has_enough = read.bytes >= self.min_bytes || read.record_count >= self.limits.max_records;
        if !is_over && !read.has_more && !has_enough {
            return Ok(Attempt::BelowMinBytes);
        }

        let batches = read.batches.iter().map(|(partition, batches)| (*partition, fetched_batches(batches))).collect();
        let session = self.session.clone();
        let limits = self.limits;
        let pending = self.submit(|to| share_partitions::Input::Acquire { to, session, batches, limits }).await?;
        drop(guard);
        let reply = pending.await?;
        let Reply::Acquired(Some(acquired)) = reply else { return Ok(Attempt::Done) };

        offload::prepare(cost::of_bytes(read.bytes)).await;
        let mut remaining_logs = logs.iter();
        for ((partition, batches), acquired) in read.batches.into_iter().zip(acquired) {
            if !acquired.is_empty() {
                let records = records_of(batches, &acquired);
                if let Some((_, log)) = remaining_logs.find(|(key, _)| *key == partition) {
                    let offset_count = acquired.iter().map(|range| range.offsets.end - range.offsets.start).sum();
                    log.traffic.count_fetch(records.len(), offset_count);
                }
                fetched.records.push(FetchedRecords { partition, records, acquired });
            }
        }
        if fetched.records.is_empty() {
            return Ok(Attempt::Retry);
        }
        fetched.memory = Some(memory);
        Ok(Attempt::Done)
    }

    async fn submit(
        &self,
        input: impl FnOnce(ReplyTo) -> share_partitions::Input,
    ) -> Result<Pending<Reply>, Unavailable> {
        let slot = self.context.handle().reserve().await?;
        Ok(slot.call(|to| calls::share_partitions(input(to))))
    }

    async fn find_available(
        &self,
        logs: Vec<(TopicPartition, Range<i64>)>,
        if_unavailable: IfUnavailable,
    ) -> Result<Reply, Unavailable> {
        let session = self.session.clone();
        let max_records = self.limits.max_records;
        let may_wait = if_unavailable == IfUnavailable::Wait;
        let input = |to| share_partitions::Input::FindAvailable { to, session, logs, max_records, may_wait };
        let pending = self.submit(input).await?;
        pending.await
    }

    fn readable_range(&self, bounds: Bounds) -> Range<i64> {
        bounds.log_start.0..bounds.readable_end(self.is_read_committed).0
    }

    /// Returns when a log's readable range differs from `readable`, `wake` completes, the deadline passes or the long
    /// poll is interrupted.
    async fn wait(&self, logs: &[Log], readable: &[(TopicPartition, Range<i64>)], wake: impl Future) {
        let watcher = Watcher::default();
        let mut registrations = Vec::with_capacity(logs.len());
        for (index, ((_, log), (_, before))) in logs.iter().zip(readable).enumerate() {
            let bounds = log.bounds();
            if self.readable_range(bounds) != *before {
                return;
            }
            // A deleted log is not watched. It can no longer change, yet its watch would end every wait at once.
            if !log.is_deleted() {
                registrations.push(log.watch(bounds, &watcher, index));
            }
        }

        tokio::select! {
            () = any_change(&watcher) => {}
            _ = wake => {}
            () = self.wait_for_deadline() => {}
        }
    }

    /// Returns when the deadline passes or the long poll is interrupted (by memory contention or shutdown).
    pub(super) async fn wait_for_deadline(&self) {
        self.context.long_poll_end().run_until_cancelled(self.context.handle().sleep_until(self.deadline)).await;
    }

    /// Initializes the partitions' start offsets according to `share.auto.offset.reset`.
    async fn init_start_offsets(&self, logs: Vec<Log>, fetched: &mut Fetched) -> Result<(), Unavailable> {
        let reset = self.config.share_auto_offset_reset.value();
        let wall = self.context.handle().wall();
        let mut starts = Vec::new();
        // One partition at a time, so that other clients' reads get their turn.
        for (partition, log) in logs {
            let start = self.context.shared.read_pool.run(move || start_offset(&log, reset, wall)).await;
            match start.ok_or(Unavailable::Panicked)? {
                Ok(start) => starts.push((partition, start.0)),
                Err(code) => fetched.failed.push((partition, code)),
            }
        }

        let group = self.session.group.clone();
        let pending = self.submit(|to| share_partitions::Input::InitStartOffsets { to, group, starts }).await?;
        pending.await?;
        Ok(())
    }

    /// Returns `None` if no memory becomes available before the deadline.
    async fn read(
        &self,
        ranges_to_read: Arc<[(Log, Vec<Range<i64>>)]>,
    ) -> Result<Option<(Read, Reservation)>, Unavailable> {
        let mut required_bytes = None;
        loop {
            let reserved = fetch_memory::reserve(&self.context, self.max_bytes, required_bytes, self.deadline).await;
            let Some(memory) = reserved else { return Ok(None) };
            let options =
                ShareRead { max_bytes: memory.bytes(), is_read_committed: self.is_read_committed, may_block: false };
            let read = if let Some(read) = Read::of(&ranges_to_read, options) {
                read
            } else {
                let ranges = Arc::clone(&ranges_to_read);
                let from_files = move || Read::of(&ranges, ShareRead { may_block: true, ..options });
                self.context.shared.read_pool.run(from_files).await.flatten().ok_or(Unavailable::Panicked)?
            };
            if read.required_bytes.is_none() {
                let memory = fetch_memory::settle(&self.context, memory, read.bytes);
                return Ok(Some((read, memory)));
            }
            required_bytes = read.required_bytes;
        }
    }
}

/// The offset at which a share group starts to read `log`.
fn start_offset(log: &PartitionLog, reset: OffsetReset, wall: TimestampMs) -> Result<Offset, ErrorCode> {
    let bounds = log.bounds();
    let end = bounds.high_watermark;
    match reset {
        OffsetReset::Earliest => Ok(bounds.log_start),
        OffsetReset::Latest => Ok(end),
        OffsetReset::ByDuration(ms) => {
            let since = wall.plus_ms(-ms).max(TimestampMs(0));
            match log.offset_for_timestamp(since, end) {
                Ok(Some(record)) => Ok(record.offset),
                Ok(None) => Ok(end),
                Err(error) => Err(log.error_code_for(&error)),
            }
        }
    }
}

/// The batches read from all partitions.
#[derive(Default)]
struct Read {
    batches: Vec<(TopicPartition, Vec<ShareBatch>)>,
    failed: Vec<(TopicPartition, ErrorCode)>,
    bytes: usize,
    /// The number of available offsets selected for this read.
    record_count: i64,
    /// Whether a log has readable data after the batches to deliver. Waiting for more data would then not help.
    has_more: bool,
    /// The size of the first batch, if it exceeds the limit and was therefore not read.
    required_bytes: Option<usize>,
}

impl Read {
    /// Reads the given ranges. Returns `None` if the read would block and `options.may_block` is false.
    fn of(ranges_to_read: &[(Log, Vec<Range<i64>>)], options: ShareRead) -> Option<Self> {
        let mut read = Self::default();
        let mut remaining = options;
        for ((partition, log), offsets) in ranges_to_read {
            let ShareBatches { batches, used_bytes, required_bytes } =
                match log.read_for_share_group(offsets, remaining) {
                    Ok(Some(batches)) => batches,
                    Ok(None) => return None,
                    // The log start offset has just moved. The next attempt will see it.
                    Err(ReadError::OffsetOutOfRange(_)) => ShareBatches::default(),
                    Err(error) => {
                        read.failed.push((*partition, log.error_code_for(&error)));
                        ShareBatches::default()
                    }
                };
            read.bytes += batches.iter().flat_map(|batch| &batch.bytes).map(Bytes::len).sum::<usize>();
            remaining.max_bytes = remaining.max_bytes.saturating_sub(used_bytes);
            if required_bytes.is_some() && remaining.max_bytes == options.max_bytes {
                return Some(Self { required_bytes, ..Self::default() });
            }

            let end = log.bounds().readable_end(options.is_read_committed).0;
            let is_delivered_to_end =
                batches.last().is_some_and(|last| last.offsets.end >= end && last.bytes.is_some());
            read.has_more |= !is_delivered_to_end;
            read.record_count += offsets.iter().map(|offsets| offsets.end - offsets.start).sum::<i64>();
            read.batches.push((*partition, batches));
        }
        if read.has_more {
            read.skip_lone_markers();
        }
        Some(read)
    }

    /// Skips the transaction markers if there is nothing else to deliver. After a response with only markers, Kafka's
    /// share consumer stops fetching.
    fn skip_lone_markers(&mut self) {
        if self.batches.iter().flat_map(|(_, batches)| batches).all(|batch| batch.is_control || batch.bytes.is_none()) {
            for batch in self.batches.iter_mut().flat_map(|(_, batches)| batches) {
                batch.bytes = None;
            }
            self.bytes = 0;
        }
    }
}

/// Describes the batches for the state machine.
fn fetched_batches(batches: &[ShareBatch]) -> Vec<FetchedBatch> {
    let describe =
        |batch: &ShareBatch| FetchedBatch { offsets: batch.offsets.clone(), is_skipped: batch.bytes.is_none() };
    batches.iter().map(describe).collect()
}

/// Concatenates the batches that contain acquired records. Batches are sent whole, and clients skip the records they
/// did not acquire.
fn records_of(batches: Vec<ShareBatch>, acquired: &[AcquiredRecords]) -> Bytes {
    let needed = batches.into_iter().filter(|batch| overlaps(acquired, &batch.offsets));
    let needed: Vec<Bytes> = needed.filter_map(|batch| batch.bytes).collect();
    match needed.as_slice() {
        [batch] => batch.clone(),
        batches => batches.concat().into(),
    }
}

/// Whether any of `offsets` is in `acquired`, which is sorted.
fn overlaps(acquired: &[AcquiredRecords], offsets: &Range<i64>) -> bool {
    let index = acquired.partition_point(|earlier| earlier.offsets.end <= offsets.start);
    acquired.get(index).is_some_and(|first| first.offsets.start < offsets.end)
}
