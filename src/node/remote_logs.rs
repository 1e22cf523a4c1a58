//! What a gateway knows of the logs in its cluster: their sampled bounds, and when their ends have moved.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::RwLock;
use streamkeeper_base::types::{GroupId, Offset, TimestampMs, TopicPartition};
use streamkeeper_log::{Bounds, NextRecords};
use tokio::sync::{mpsc, oneshot};

/// Older bounds count as unknown, so that an unreachable partition does not show a constant lag.
const AGE_MAX_MS: i64 = 30_000;
/// Maximum number of log ends that are kept for a partition.
const ENDS_MAX: usize = 64;
const REQUESTS_QUEUED_MAX: usize = 64;

/// Asks for a new sample of one group. The reply has the reason if the sample is incomplete.
pub type SampleRequest = (GroupId, oneshot::Sender<Result<(), String>>);

/// The sampled logs of the groups' input topics.
pub struct RemoteLogs {
    logs: RwLock<BTreeMap<TopicPartition, SampledLog>>,
    requests: mpsc::Sender<SampleRequest>,
}

#[derive(Default)]
struct SampledLog {
    bounds: Bounds,
    /// The monotonic time of the sample.
    sampled_at: TimestampMs,
    /// The log end at some wall-clock times, oldest first.
    ends: Vec<(Offset, TimestampMs)>,
}

impl RemoteLogs {
    /// Also returns the requests that the task which takes the samples must serve.
    pub fn new() -> (Self, mpsc::Receiver<SampleRequest>) {
        let (requests, receiver) = mpsc::channel(REQUESTS_QUEUED_MAX);
        (Self { logs: RwLock::default(), requests }, receiver)
    }

    /// Waits for a sample of a group's offsets and input topics that begins after this call.
    pub async fn refresh(&self, group: &str, timeout: Duration) -> Result<(), String> {
        let (reply, sampled) = oneshot::channel();
        let sampling = async {
            self.requests.send((group.into(), reply)).await.ok()?;
            sampled.await.ok()
        };
        let sampled = tokio::time::timeout(timeout, sampling).await.ok().flatten();
        sampled.unwrap_or_else(|| Err("the upstream cluster did not respond in time".to_owned()))
    }

    pub fn record(&self, sampled: &[(TopicPartition, Bounds)], now: TimestampMs, wall: TimestampMs) {
        let mut logs = self.logs.write();
        for &(partition, bounds) in sampled {
            let log = logs.entry(partition).or_default();
            (log.bounds, log.sampled_at) = (bounds, now);
            log.add_end(bounds.high_watermark, wall);
        }
    }

    /// Drops the logs that `is_needed` rejects.
    pub fn retain(&self, is_needed: impl Fn(TopicPartition) -> bool) {
        self.logs.write().retain(|partition, _| is_needed(*partition));
    }

    pub(crate) fn bounds(&self, partition: TopicPartition, now: TimestampMs) -> Option<Bounds> {
        self.logs.read().get(&partition).filter(|log| now < log.sampled_at.plus_ms(AGE_MAX_MS)).map(|log| log.bounds)
    }

    pub(crate) fn next_records(&self, partition: TopicPartition, offset: Offset) -> Option<NextRecords> {
        Some(NextRecords { offset, timestamp: self.logs.read().get(&partition)?.written_at(offset) })
    }
}

impl SampledLog {
    fn add_end(&mut self, end: Offset, wall: TimestampMs) {
        // An unclean leader election can truncate a log.
        self.ends.truncate(self.ends.partition_point(|(earlier, _)| *earlier <= end));
        // Only the first and the last sample of an idle period matter.
        if matches!(self.ends[..], [.., (first, _), (last, _)] if first == end && last == end) {
            self.ends.pop();
        }
        self.ends.push((end, wall));
        if self.ends.len() > ENDS_MAX {
            // Drop the end that leaves the smallest gap for its age, so that old and new records are dated equally well.
            let gaps = self.ends.iter().zip(self.ends.iter().skip(2)).map(|((_, before), (_, after))| {
                after.0.saturating_sub(before.0).saturating_mul(1_000) / wall.0.saturating_sub(after.0).max(1)
            });
            let smallest = gaps.enumerate().min_by_key(|(_, gap)| *gap).map_or(0, |(index, _)| index);
            self.ends.remove(smallest + 1);
        }
    }

    /// Interpolates when a record was appended. One from before the first sample gets that sample's time.
    fn written_at(&self, offset: Offset) -> Option<TimestampMs> {
        let index = self.ends.partition_point(|(end, _)| *end <= offset);
        let &(end, seen_at) = self.ends.get(index)?;
        let Some(&(start, absent_at)) = index.checked_sub(1).and_then(|it| self.ends.get(it)) else {
            return Some(seen_at);
        };
        let span_ms = seen_at.0.saturating_sub(absent_at.0);
        Some(absent_at.plus_ms(span_ms.saturating_mul(offset.0 + 1 - start.0) / (end.0 - start.0)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_dated_between_the_samples_around_them() {
        let mut log = SampledLog::default();
        for (end, seconds) in [(10, 0), (20, 5), (20, 10), (20, 15), (20, 20), (30, 25)] {
            log.add_end(Offset(end), TimestampMs(seconds * 1_000));
        }
        let times = [3, 14, 20, 29, 30].map(|offset| log.written_at(Offset(offset)).map(|at| at.0));
        assert_eq!((times, log.ends.len()), ([Some(0), Some(2_500), Some(20_500), Some(25_000), None], 4));
    }

    #[test]
    fn a_day_of_rising_traffic_is_dated_within_a_tenth_of_each_age() {
        const SAMPLES: i64 = 17_280;
        let mut log = SampledLog::default();
        (0..=SAMPLES).for_each(|step| log.add_end(Offset(step * step), TimestampMs(step * 5_000)));
        assert_eq!(log.ends.len(), ENDS_MAX);
        for step in 1..SAMPLES {
            let error_ms = log.written_at(Offset(step * step - 1)).unwrap().0 - step * 5_000;
            assert!(error_ms.abs() <= (SAMPLES - step) * 500, "step {step}: {error_ms} ms");
        }
    }
}
