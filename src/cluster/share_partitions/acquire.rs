//! Selects the records that a share fetch acquires: released records first, then new ones up to the partition's
//! in-flight limit.
//!
//! Kafka's counterpart is `SharePartition.acquire`.

use std::ops::Range;

use streamkeeper_base::config::GroupConfig;
use streamkeeper_base::types::{Lsn, TopicPartition};
use streamkeeper_state::{Decision, Env, ReplyTo, StoredSize};

use super::locks::{Lock, Locks};
use super::room::Room;
use super::sessions::ParkedFetch;
use super::window::{NO_START_OFFSET, RecordState, SharePartitionValue, StateRange, count, overlap};
use super::{Reply, SessionId, SharePartitions, Soft, group_config};

/// Maximum number of records by which a fetch may exceed `share.partition.max.record.locks` in order to acquire a whole
/// batch.
const OVERSHOOT_MAX: i64 = 20_000;
/// A record's first two deliveries are never throttled, however low the delivery count limit. Kafka does the same.
const UNTHROTTLED_DELIVERIES: i32 = 2;

/// The records that a fetch could acquire from one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Available {
    /// The share partition's start offset must be initialized first.
    NoStartOffset,
    /// The available offset ranges, in ascending order.
    Offsets(Vec<Range<i64>>),
}

/// The offsets of a record batch in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchedBatch {
    pub offsets: Range<i64>,
    /// Whether the batch must not be delivered, because its transaction was aborted or compaction has removed all its
    /// records.
    pub is_skipped: bool,
}

/// Limits on the records that one fetch acquires.
#[derive(Clone, Copy, Debug)]
pub struct AcquireLimits {
    pub max_records: i64,
    /// The approximate number of records in each acquired range.
    pub batch_size: i64,
    /// Whether `max_records` is enforced even in the middle of a batch (`share.acquire.mode=record_limit`).
    pub is_strict: bool,
}

/// A range of records acquired by a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcquiredRecords {
    pub offsets: Range<i64>,
    /// The delivery count, including the current delivery.
    pub delivery_count: i16,
}

/// A range of available records that no member has locked.
struct UnlockedRange {
    offsets: Range<i64>,
    /// The number of completed deliveries.
    delivery_count: i16,
    /// The length of the run that contains this range. A run of released records holds the records that were released
    /// together.
    run_len: i64,
}

/// A read-only view of a share partition's stored state, locks and config.
struct PartitionView<'a> {
    stored: &'a SharePartitionValue,
    locks: &'a Locks,
    config: &'a GroupConfig,
}

impl SharePartitions {
    /// Finds the available offsets. The reply is only a hint that no client sees, so it does not wait for any LSN to be
    /// durable.
    pub(super) fn find_available(
        &self,
        soft: &mut Soft,
        env: &Env,
        (to, session): (ReplyTo, &SessionId),
        logs: &[(TopicPartition, Range<i64>)],
        max_records: i64,
        may_wait: bool,
    ) -> Decision<Self> {
        let group = &session.group;
        let config = group_config(env, group);
        let mut available = Vec::new();
        let mut remaining = max_records;
        let mut is_at_lock_limit = false;
        let room = Room::of(group, self, soft, env);
        for (partition, readable) in logs {
            let Some(stored) = self.stored(group, *partition).map(|stored| &stored.value) else { continue };
            if stored.start_offset == NO_START_OFFSET {
                available.push((*partition, Available::NoStartOffset));
                continue;
            }

            // Records that retention has deleted are marked as done.
            let deleted = stored.states(0..readable.start).filter(|(_, state)| state.is_available());
            let changes: Vec<StateRange> = deleted.map(|(offsets, _)| (offsets, RecordState::Done)).collect();
            if let Some(record) = soft.transition(group, *partition, stored, &changes) {
                return Decision { records: vec![record], ..Decision::reply(to, Reply::Changed, Lsn(0)) };
            }

            let view = PartitionView { stored, locks: soft.locks(group, *partition), config: &config };
            let records_max = room.records_max(view.locks);
            is_at_lock_limit |= records_max == 0 || view.in_flight_end() < readable.end;
            let offsets = view.available(readable.clone(), remaining.min(records_max));
            remaining -= offsets.iter().map(count).sum::<i64>();
            if !offsets.is_empty() {
                available.push((*partition, Available::Offsets(offsets)));
            }
        }

        let Some(session_state) = soft.sessions.get_mut(session) else {
            return Decision::reply(to, Reply::Acquired(None), Lsn(0));
        };
        if may_wait && available.is_empty() {
            let replaced = session_state.parked.replace(ParkedFetch { to, is_at_lock_limit });
            if let Some(earlier) = replaced {
                soft.woken.push(earlier.to);
            }
            return Decision::empty();
        }
        Decision::reply(to, Reply::Available(available), Lsn(0))
    }

    /// Acquires records for a member.
    ///
    /// The reply waits for earlier acknowledgements to become durable only if it redelivers a record. A first delivery
    /// is valid even if a crash loses those acknowledgements.
    pub(super) fn acquire(
        &self,
        soft: &mut Soft,
        env: &Env,
        (to, session): (ReplyTo, &SessionId),
        batches: &[(TopicPartition, Vec<FetchedBatch>)],
        mut limits: AcquireLimits,
    ) -> Decision<Self> {
        if !soft.sessions.contains_key(session) {
            return Decision::reply(to, Reply::Acquired(None), Lsn(0));
        }

        let group = &session.group;
        let config = group_config(env, group);
        let expires_at = env.now.plus_ms(config.share_record_lock_duration_ms.into());
        let mut decision = Decision { required_lsn: self.reset_lsn, ..Decision::empty() };
        let initial_max_records = limits.max_records;
        let mut allowance = env.limits.decision();
        let mut room = Room::of(group, self, soft, env);
        room.warn_if_used_up(group, soft, env.now);
        let mut per_partition = Vec::with_capacity(batches.len());
        for (partition, partition_batches) in batches {
            let started = self.stored(group, *partition).filter(|stored| stored.value.start_offset != NO_START_OFFSET);
            let Some(stored) = started.filter(|_| !allowance.is_exceeded()) else {
                per_partition.push(Vec::new());
                continue;
            };
            let view = PartitionView { stored: &stored.value, locks: soft.locks(group, *partition), config: &config };
            let Selection { mut acquired, skipped, .. } =
                view.select(partition_batches, limits, room.records_max(view.locks));

            // A record on its last delivery attempt must be the only record in the response, across all partitions.
            let last_delivery = config.share_delivery_count_limit.max(UNTHROTTLED_DELIVERIES + 1);
            if acquired.iter().any(|range| i32::from(range.delivery_count) >= last_delivery) {
                let has_earlier_records = limits.max_records < initial_max_records;
                if has_earlier_records {
                    acquired.clear();
                } else {
                    limits.max_records = 0;
                }
            }

            let mut new_locks = Vec::with_capacity(acquired.len());
            for AcquiredRecords { offsets, delivery_count } in &acquired {
                new_locks.push(Lock { offsets: offsets.clone(), member: session.member.clone(), expires_at });
                limits.max_records -= count(offsets);
                room.take_records(count(offsets));
                soft.meters.delivered += count(offsets);
                if *delivery_count > 1 {
                    soft.meters.redelivered += count(offsets);
                    decision.required_lsn = decision.required_lsn.max(stored.lsn);
                }
            }
            soft.change_locks(group, *partition, |locks| locks.acquire(new_locks));
            if let Some(record) = soft.transition(group, *partition, &stored.value, &skipped) {
                allowance.spend(record.stored_bytes());
                decision.records.push(record);
            }
            per_partition.push(acquired);
        }
        decision.replies.push((to, Reply::Acquired(Some(per_partition))));
        decision
    }
}

impl PartitionView<'_> {
    /// The exclusive end of the in-flight window. A first delivery never starts at or after this offset, though it may
    /// extend past it to finish a batch.
    fn in_flight_end(&self) -> i64 {
        self.stored.start_offset.saturating_add(self.config.share_partition_max_record_locks.into())
    }

    fn unlocked(&self, within: Range<i64>) -> impl Iterator<Item = UnlockedRange> {
        let end = within.end;
        let runs = self.stored.runs_from(within.start).take_while(move |(run, _)| run.start < end);
        let runs = runs.filter_map(|(run, state)| match state {
            RecordState::Available(delivery_count) => Some((run, delivery_count)),
            _ => None,
        });
        runs.flat_map(move |(run, delivery_count)| {
            let unlocked = self.locks.unlocked(overlap(&run, &within));
            unlocked.map(move |offsets| UnlockedRange { offsets, delivery_count, run_len: count(&run) })
        })
    }

    /// Returns the lowest offsets that a fetch could acquire, up to `remaining` offsets.
    fn available(&self, readable: Range<i64>, mut remaining: i64) -> Vec<Range<i64>> {
        let mut available = Vec::new();
        for UnlockedRange { mut offsets, delivery_count, .. } in self.unlocked(readable) {
            if remaining <= 0 {
                break;
            }
            offsets.end = offsets.end.min(offsets.start.saturating_add(remaining));
            if delivery_count == 0 {
                offsets.end = offsets.end.min(self.in_flight_end());
            }
            remaining -= count(&offsets);
            if !offsets.is_empty() {
                available.push(offsets);
            }
        }
        available
    }

    /// Selects the records to acquire from these batches.
    fn select(&self, batches: &[FetchedBatch], limits: AcquireLimits, room: i64) -> Selection {
        let mut selection = Selection {
            limits,
            room,
            remaining: limits.max_records.min(room),
            acquired: Vec::new(),
            skipped: Vec::new(),
        };
        let (Some(first), Some(last)) = (batches.first(), batches.last()) else { return selection };
        for unlocked in self.unlocked(first.offsets.start..last.offsets.end) {
            let throttle_limit = self.throttle_limit(&unlocked);
            // Throttled records are delivered apart from all others.
            let is_throttled = throttle_limit.is_some();
            if selection.remaining <= 0 || (is_throttled && !selection.acquired.is_empty()) {
                break;
            }

            let mut offsets = unlocked.offsets.clone();
            let mut window_end = i64::MAX;
            if let Some(limit) = throttle_limit {
                offsets.end = offsets.end.min(offsets.start.saturating_add(limit));
            } else if unlocked.delivery_count == 0 {
                window_end = self.in_flight_end();
            }
            selection.add(batches, &offsets, window_end, unlocked.delivery_count.saturating_add(1));
            if is_throttled && !selection.acquired.is_empty() {
                break;
            }
        }
        selection
    }

    /// The maximum number of these records to deliver at once, or `None` if they are not throttled.
    ///
    /// Records that have used half of their delivery attempts are delivered apart from other records. The number
    /// delivered at once halves with each attempt, and is 1 on the last attempt. A record that crashes its consumer is
    /// therefore archived without its neighbours.
    fn throttle_limit(&self, unlocked: &UnlockedRange) -> Option<i64> {
        let limit = self.config.share_delivery_count_limit;
        let delivery_count = i32::from(unlocked.delivery_count);
        let half_of_limit = (limit + 1) / 2;
        if delivery_count < half_of_limit.max(UNTHROTTLED_DELIVERIES) {
            return None;
        }

        let is_last_attempt = delivery_count + 1 >= limit;
        if is_last_attempt { Some(1) } else { Some((unlocked.run_len / 2).max(1)) }
    }
}

/// The records selected so far in one partition.
struct Selection {
    limits: AcquireLimits,
    /// How many more records there is room for. Unlike `remaining`, this always applies within a batch.
    room: i64,
    /// How many more records the fetch may acquire.
    remaining: i64,
    acquired: Vec<AcquiredRecords>,
    /// The skipped records, which become done without a delivery.
    skipped: Vec<StateRange>,
}

impl Selection {
    /// Selects the `unlocked` offsets that `batches` cover. Does not start a batch at or after `window_end`.
    fn add(&mut self, batches: &[FetchedBatch], unlocked: &Range<i64>, window_end: i64, delivery_count: i16) {
        let AcquireLimits { batch_size, is_strict, .. } = self.limits;
        // Whether the next batch may be merged into the last acquired range.
        let mut can_extend = false;
        let earlier_batches = batches.partition_point(|batch| batch.offsets.end <= unlocked.start);
        for batch in batches.iter().skip(earlier_batches) {
            let mut offsets = overlap(&batch.offsets, unlocked);
            if offsets.is_empty() || offsets.start >= window_end || self.remaining <= 0 {
                return;
            }
            if batch.is_skipped {
                self.skipped.push((offsets, RecordState::Done));
                continue;
            }

            let end_max = if is_strict {
                offsets.start.saturating_add(self.remaining).min(window_end)
            } else {
                window_end.saturating_add(OVERSHOOT_MAX)
            };
            offsets.end = offsets.end.min(end_max).min(offsets.start.saturating_add(self.room));
            self.room -= count(&offsets);
            self.remaining -= count(&offsets);

            let is_rest_of_batch = is_strict && offsets.start > batch.offsets.start;
            let ignores_batch_size = is_strict || delivery_count > 1;
            if can_extend
                && let Some(last) = self.acquired.last_mut()
                && last.offsets.end == offsets.start
                && (ignores_batch_size || count(&last.offsets) < batch_size)
            {
                last.offsets.end = offsets.end;
            } else {
                self.acquired.push(AcquiredRecords { offsets, delivery_count });
            }
            can_extend = !is_rest_of_batch;
        }
    }
}
