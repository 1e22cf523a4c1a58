//! Time series of lag and rates over the last five minutes. Only changes are stored, so a constant value takes almost
//! no memory.

#![allow(clippy::cast_precision_loss, reason = "the values are only plotted")]

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use streamkeeper_base::types::{CollectMap, GroupId, TopicName};
use streamkeeper_node::metrics::Metrics;

use super::sample::{GroupSample, Sample};
use crate::lag::COMMIT_INTERVAL_MAX;

/// The interval between two data points.
pub(crate) const STEP: Duration = Duration::from_secs(5);
/// How many steps are kept before the latest one.
const STEPS: u64 = 60;
/// The maximum window, in steps, for detecting rising lag: one minute.
const RISE_STEPS: usize = 12;

/// A sustained increase in lag.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct LagRise {
    pub(crate) from: f64,
    pub(crate) to: f64,
    pub(crate) over: Duration,
}

/// The time series of all groups, topics and broker-wide totals. Each is returned as one value per step, oldest first.
#[derive(Debug, Default)]
pub(crate) struct SampleHistory {
    /// The latest step and the time of its sample.
    last: Option<(u64, Duration)>,
    groups: BTreeMap<GroupId, GroupHistory>,
    topics: BTreeMap<TopicName, Rate>,
    server: BTreeMap<&'static str, Rate>,
}

#[derive(Debug, Default)]
struct GroupHistory {
    lag: TimeSeries,
    rise: Option<LagRise>,
    partitions: BTreeMap<(i32, TopicName), TimeSeries>,
}

/// A time series, stored as the (step, value) pairs at which the value changed.
#[derive(Debug, Default)]
struct TimeSeries(VecDeque<(u64, f64)>);

/// The per-second rate of a counter.
#[derive(Debug, Default)]
struct Rate {
    total: Option<f64>,
    series: TimeSeries,
}

impl SampleHistory {
    /// Records a sample if it is the first of its step. `at` is the time since any fixed instant.
    pub(super) fn record(&mut self, at: Duration, sample: &Sample, metrics: &Metrics) {
        let step = at.as_secs() / STEP.as_secs();
        if self.last.is_some_and(|(last, _)| last == step) {
            return;
        }
        let previous_at = self.last.map_or(Duration::ZERO, |(_, previous_at)| previous_at);
        let elapsed = at.saturating_sub(previous_at);
        self.last = Some((step, at));

        let groups = sample.groups.iter().filter_map(|group| {
            let lag = group.lag()?;
            Some((group.stats.id.clone(), (group, lag)))
        });
        update_all(&mut self.groups, groups, |history, (group, lag)| history.record(step, group, lag));

        let topics = sample.topics.iter().map(|(name, topic)| (name.clone(), topic));
        update_all(&mut self.topics, topics, |rate, topic| rate.record(step, topic.traffic.records_in as f64, elapsed));

        update_all(&mut self.server, metrics.totals(), |rate, total| rate.record(step, total, elapsed));
    }

    /// The total lag of a group.
    pub(crate) fn group_lag(&self, group: &str) -> Vec<f64> {
        self.values(self.groups.get(group).map(|history| &history.lag))
    }

    /// The increase in a group's lag, if it keeps rising.
    pub(crate) fn lag_rise(&self, group: &str) -> Option<LagRise> {
        self.groups.get(group)?.rise
    }

    /// The lag of a group in a partition.
    pub(crate) fn partition_lag(&self, group: &str, topic: &TopicName, partition: i32) -> Vec<f64> {
        let Some(history) = self.groups.get(group) else { return Vec::new() };
        self.values(history.partitions.get(&(partition, topic.clone())))
    }

    /// The records written to a topic per second.
    pub(crate) fn topic_rate(&self, topic: &str) -> Vec<f64> {
        self.values(self.topics.get(topic).map(|rate| &rate.series))
    }

    /// The last value of [`SampleHistory::topic_rate`].
    pub(crate) fn latest_topic_rate(&self, topic: &str) -> Option<f64> {
        let (_, rate) = self.topics.get(topic)?.series.0.back()?;
        Some(*rate)
    }

    /// The broker-wide rates, by name.
    pub(crate) fn server_rates(&self) -> BTreeMap<&'static str, Vec<f64>> {
        self.server.iter().map(|(name, rate)| (*name, self.values(Some(&rate.series)))).collect_map()
    }

    fn values(&self, series: Option<&TimeSeries>) -> Vec<f64> {
        match (series, self.last) {
            (Some(series), Some((last_step, _))) => series.values(last_step),
            _ => Vec::new(),
        }
    }
}

impl GroupHistory {
    fn record(&mut self, step: u64, group: &GroupSample, total_lag: i64) {
        self.lag.record(step, total_lag as f64);
        let has_changed = self.lag.0.len() > 1;
        self.rise = if has_changed { LagRise::detect(&self.lag.values(step)) } else { None };
        // The lag of healthy members rises until their first commit.
        self.rise.take_if(|rise| group.stats.membership.member_count > 0 && rise.over < COMMIT_INTERVAL_MAX);

        let mut lags = Vec::new();
        for topic in &group.topics {
            for partition in &topic.partitions {
                lags.push(((partition.partition, topic.topic.clone()), partition.lag as f64));
            }
        }
        update_all(&mut self.partitions, lags, |series, lag| series.record(step, lag));
    }
}

/// Applies each update to its series, creating the series if needed, and drops series that have no update.
fn update_all<K: Ord, T: Default, N>(
    all_series: &mut BTreeMap<K, T>,
    updates: impl IntoIterator<Item = (K, N)>,
    apply: impl Fn(&mut T, N),
) {
    let mut kept = Vec::new();
    for (key, update) in updates {
        let mut series = all_series.remove(&key).unwrap_or_default();
        apply(&mut series, update);
        kept.push((key, series));
    }
    *all_series = kept.into_iter().collect_map();
}

impl LagRise {
    /// Detects rising lag. The lag must rise in each third of the window, and every value in the last third must exceed
    /// the peak of the first third. This excludes a single burst, and the sawtooth of a consumer that keeps up but
    /// commits rarely.
    fn detect(lags: &[f64]) -> Option<Self> {
        let steps = lags.len().checked_sub(1)?;
        let third = steps.min(RISE_STEPS) / 3;
        if third == 0 {
            return None;
        }
        let window = lags.get(steps - 3 * third..)?;

        let rises_in_each_third = window.iter().step_by(third).is_sorted_by(|earlier, later| earlier < later);
        let first_peak = window.get(..=third)?.iter().copied().fold(0.0, f64::max);
        let stays_above_peak = window.get(2 * third..)?.iter().all(|lag| *lag > first_peak);
        if !rises_in_each_third || !stays_above_peak {
            return None;
        }
        let over = STEP * u32::try_from(3 * third).ok()?;
        Some(Self { from: *window.first()?, to: *window.last()?, over })
    }
}

impl TimeSeries {
    fn record(&mut self, step: u64, value: f64) {
        if self.0.back().is_none_or(|(_, last)| last.total_cmp(&value).is_ne()) {
            self.0.push_back((step, value));
        }
        // Drop the oldest change once the next one already covers the start of the window.
        while self.0.get(1).is_some_and(|(next, _)| next + STEPS <= step) {
            self.0.pop_front();
        }
    }

    fn values(&self, last_step: u64) -> Vec<f64> {
        let first_step = last_step.saturating_sub(STEPS);
        (first_step..=last_step).filter_map(|step| self.value_at(step)).collect()
    }

    /// Returns `None` if the series starts after `step`.
    fn value_at(&self, step: u64) -> Option<f64> {
        let change_count = self.0.partition_point(|(since, _)| *since <= step);
        let last_change = change_count.checked_sub(1)?;
        let (_, value) = self.0.get(last_change)?;
        Some(*value)
    }
}

impl Rate {
    fn record(&mut self, step: u64, total: f64, elapsed: Duration) {
        let previous = self.total.replace(total);
        if let Some(previous) = previous {
            // Clamp the rate at 0, because the total drops when a topic is re-created.
            let rate = (total - previous).max(0.0) / elapsed.as_secs_f64();
            self.series.record(step, (rate * 1000.0).round() / 1000.0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_starts_at_first_value_fills_gaps_and_drops_old_points() {
        let mut series = TimeSeries::default();
        for (step, value) in [(3, 7.0), (4, 7.0), (6, 2.0)] {
            series.record(step, value);
        }
        assert_eq!((series.values(7), series.0.len()), (vec![7.0, 7.0, 7.0, 2.0, 2.0], 2));
        for step in 8..=500 {
            series.record(step, step as f64);
        }
        assert_eq!((series.values(500), series.0.len()), ((440..=500).map(f64::from).collect(), 61));
    }

    #[test]
    fn rising_lag_excludes_bursts_and_sawtooth() {
        let rise = |lags: &[u32]| LagRise::detect(&lags.iter().copied().map(f64::from).collect::<Vec<_>>());
        assert_eq!(rise(&[0, 1, 2, 3]), Some(LagRise { from: 0.0, to: 3.0, over: 3 * STEP }));
        let uneven = [900, 10, 30, 20, 40, 35, 60, 50, 80, 70, 100, 90, 120, 110];
        assert_eq!(rise(&uneven), Some(LagRise { from: 10.0, to: 110.0, over: 12 * STEP }));
        for lags in [&[][..], &[1, 2, 3], &[5; 13], &[0, 0, 90, 90], &[0, 90, 60, 30], &[0, 10, 20, 0]] {
            assert_eq!(rise(lags), None, "{lags:?}");
        }
        // Kafka Streams commits every 30 seconds.
        let sawtooth: Vec<u32> = (0..40).map(|step| step % 6 * 100 + step % 5).collect();
        assert!(sawtooth.windows(13).all(|minute| rise(minute).is_none()));
    }

    #[test]
    fn rate_is_per_second_and_never_negative() {
        let mut rate = Rate::default();
        for (step, total) in [(0, 100.0), (1, 150.0), (2, 0.0)] {
            rate.record(step, total, STEP);
        }
        assert_eq!(rate.series.values(2), [10.0, 0.0]);
    }
}
