//! Expires the state of idle producers, a bounded number per step.
//!
//! Kafka considers a producer idle when the timestamp of its last record is old. A producer that writes old timestamps
//! (when reprocessing a stream, for example) can therefore expire while active, and a batch that it then retries is
//! stored twice.
//!
//! This broker uses the time of the producer's last write instead. That time is not stored per producer. It is derived
//! by comparing the LSN of the write with periodic (time, LSN) samples. Writes from before the last restart have no
//! sample, so record timestamps are used for them. The first scan runs one check interval after startup, so that an
//! active producer with old timestamps can write again before it is checked.

use std::collections::VecDeque;
use std::ops::Bound;

use streamkeeper_base::types::{Lsn, ProducerId, TimestampMs, TopicPartition};
use streamkeeper_state::{Decision, Env};

use super::{PartitionStates, Record};

/// Maximum number of producers that one step checks.
const PRODUCERS_PER_STEP: usize = 500;
/// Approximate maximum number of (time, LSN) samples kept.
const SAMPLES_MAX: i64 = 100;

/// The state of the periodic scan for idle producers.
#[derive(Debug, Default)]
pub(super) struct ExpirationScan {
    /// When the next step is due. `None` while a step is in progress.
    due: Option<TimestampMs>,
    /// The last producer checked, if a scan is in progress.
    cursor: Option<(TopicPartition, ProducerId)>,
    /// Samples of the LSN reached at a given time, oldest first.
    samples: VecDeque<(TimestampMs, Lsn)>,
    /// The LSN at which the state was loaded.
    loaded_lsn: Lsn,
}

impl ExpirationScan {
    pub(super) fn on_loaded(lsn: Lsn, env: &Env) -> Self {
        Self {
            due: Some(next_scan_time(env)),
            cursor: None,
            samples: VecDeque::from([(env.now, lsn)]),
            loaded_lsn: lsn,
        }
    }

    pub(super) fn next_deadline(&self) -> Option<TimestampMs> {
        self.due
    }

    pub(super) fn pop_due(&mut self, now: TimestampMs) -> bool {
        self.due.take_if(|due| *due <= now).is_some()
    }

    /// Abandons a failed scan and schedules the next one at the usual interval.
    pub(super) fn abort(&mut self, env: &Env) {
        self.cursor = None;
        self.due = Some(next_scan_time(env));
    }

    /// Records that `lsn` has been reached by `now`, and drops samples that are no longer needed.
    fn add_sample(&mut self, lsn: Lsn, now: TimestampMs, expiration_ms: i64) {
        let interval_ms = expiration_ms / SAMPLES_MAX;
        let is_due = self.samples.back().is_none_or(|(time, _)| ms_between(*time, now) >= interval_ms);
        if is_due {
            self.samples.push_back((now, lsn));
        }

        // Of the samples that are at least `expiration_ms` old, only the newest is needed.
        while self.samples.get(1).is_some_and(|(time, _)| ms_between(*time, now) >= expiration_ms) {
            self.samples.pop_front();
        }
    }

    /// The highest LSN known to have been reached at least `expiration_ms` ago, or 0 if there is none. A producer whose
    /// last write is at or below this LSN is idle.
    fn idle_lsn_threshold(&self, now: TimestampMs, expiration_ms: i64) -> Lsn {
        match self.samples.front() {
            Some((time, lsn)) if ms_between(*time, now) >= expiration_ms => *lsn,
            _ => Lsn(0),
        }
    }
}

impl PartitionStates {
    pub(super) fn expire_producers(&self, scan: &mut ExpirationScan, env: &Env) -> Decision<Self> {
        let expiration_ms = expiration_ms(env);
        scan.add_sample(self.lsn, env.now, expiration_ms);
        let idle_up_to = scan.idle_lsn_threshold(env.now, expiration_ms);

        let start = scan.cursor.take().map_or(Bound::Unbounded, Bound::Excluded);
        let mut unchecked = self.producers.range((start, Bound::Unbounded));
        let mut decision = Decision::empty();
        for (key, producer) in unchecked.by_ref().take(PRODUCERS_PER_STEP) {
            let last_wrote_before_load = producer.lsn() <= scan.loaded_lsn;
            let has_old_timestamp = env.expiry_time().age_ms(producer.last_timestamp()) >= expiration_ms;
            let is_idle = producer.lsn() <= idle_up_to || (last_wrote_before_load && has_old_timestamp);
            if is_idle && producer.txn_first_offset().is_none() {
                let (partition, producer_id) = *key;
                decision.records.push(Record::Producer { partition, producer_id, value: None });
            }
            scan.cursor = Some(*key);
        }

        if unchecked.next().is_some() {
            scan.due = Some(env.now);
        } else {
            scan.cursor = None;
            scan.due = Some(next_scan_time(env));
        }
        decision
    }

    pub(super) fn remove_producers(&self) -> Decision<Self> {
        let removable = self.producers.iter().filter(|(_, producer)| producer.txn_first_offset().is_none());
        let tombstone = |(&(partition, producer_id), _)| Record::Producer { partition, producer_id, value: None };
        Decision { records: removable.take(PRODUCERS_PER_STEP).map(tombstone).collect(), ..Decision::empty() }
    }
}

fn next_scan_time(env: &Env) -> TimestampMs {
    env.now.plus_ms(i64::from(env.config.producer_id_expiration_check_interval_ms))
}

/// The current value of `producer.id.expiration.ms`, which is a dynamic config.
fn expiration_ms(env: &Env) -> i64 {
    let dynamic_text = env.image.broker_configs.get("producer.id.expiration.ms");
    let dynamic_ms: Option<i64> = dynamic_text.and_then(|text| text.trim().parse().ok());
    dynamic_ms.unwrap_or(i64::from(env.config.producer_id_expiration_ms))
}

fn ms_between(earlier: TimestampMs, later: TimestampMs) -> i64 {
    later.0.saturating_sub(earlier.0)
}
