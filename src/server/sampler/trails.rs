//! The last five minutes of lags and rates. Only changes are kept, so what stands still takes next to no memory.

#![allow(clippy::cast_precision_loss, reason = "for plots")]

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::Sample;
use crate::metrics::Metrics;
use crate::types::{GroupId, TopicName};

/// The time from one point to the next.
pub(in crate::server) const STEP: Duration = Duration::from_secs(5);
/// How many steps are kept.
const STEPS: u64 = 60;

/// All trails. Each is told as one value for each step, the oldest first, up to the last step.
#[derive(Debug, Default)]
pub(in crate::server) struct Trails {
    /// The last step, and the time of its sample.
    last: Option<(u64, Duration)>,
    groups: BTreeMap<GroupId, GroupTrails>,
    topics: BTreeMap<TopicName, Rate>,
    server: BTreeMap<&'static str, Rate>,
}

#[derive(Debug, Default)]
struct GroupTrails {
    lag: Trail,
    partitions: BTreeMap<(i32, TopicName), Trail>,
}

/// Steps at which a value changed, and to what.
#[derive(Debug, Default)]
struct Trail(VecDeque<(u64, f64)>);

/// By how much a total rises in a second.
#[derive(Debug, Default)]
struct Rate {
    total: Option<f64>,
    trail: Trail,
}

impl Trails {
    /// Takes the first sample of each step. `at` counts from any fixed moment.
    pub(super) fn note(&mut self, at: Duration, sample: &Sample, metrics: &Metrics) {
        let step = at.as_secs() / STEP.as_secs();
        if self.last.is_some_and(|(last, _)| last == step) {
            return;
        }
        let passed = at.saturating_sub(self.last.replace((step, at)).unwrap_or_default().1);
        let groups = sample.groups.iter().filter_map(|group| Some((group.facts.id.clone(), (group, group.lag()?))));
        carry_on(&mut self.groups, groups, |trails, (group, lag)| {
            trails.lag.note(step, lag as f64);
            let lags = group.topics.iter().flat_map(|topic| {
                topic.partitions.iter().map(|at| ((at.partition, topic.topic.clone()), at.lag as f64))
            });
            carry_on(&mut trails.partitions, lags, |trail, lag| trail.note(step, lag));
        });
        carry_on(&mut self.topics, sample.topics.iter().map(|(name, topic)| (name.clone(), topic)), |rate, topic| {
            rate.note(step, topic.partitions.iter().map(|log| log.end as f64).sum(), passed);
        });
        carry_on(&mut self.server, metrics.figures().totals(), |rate, total| rate.note(step, total, passed));
    }

    /// The lag of a group.
    pub(in crate::server) fn of_group(&self, group: &str) -> Vec<f64> {
        self.values(self.groups.get(group).map(|trails| &trails.lag))
    }

    /// The lag of a group in a partition.
    pub(in crate::server) fn of_partition(&self, group: &str, topic: &TopicName, partition: i32) -> Vec<f64> {
        self.values(self.groups.get(group).and_then(|trails| trails.partitions.get(&(partition, topic.clone()))))
    }

    /// Records written to a topic in a second.
    pub(in crate::server) fn of_topic(&self, topic: &str) -> Vec<f64> {
        self.values(self.topics.get(topic).map(|rate| &rate.trail))
    }

    /// The last value of [`Trails::of_topic`].
    pub(in crate::server) fn rate_of_topic(&self, topic: &str) -> Option<f64> {
        Some(self.topics.get(topic)?.trail.0.back()?.1)
    }

    /// The rates of the server, by name.
    pub(in crate::server) fn of_server(&self) -> BTreeMap<&'static str, Vec<f64>> {
        self.server.iter().map(|(name, rate)| (*name, self.values(Some(&rate.trail)))).collect()
    }

    fn values(&self, trail: Option<&Trail>) -> Vec<f64> {
        trail.zip(self.last).map(|(trail, (step, _))| trail.values(step)).unwrap_or_default()
    }
}

/// Has what there are `news` of go on or begin, and forgets the rest.
fn carry_on<K: Ord, T: Default, N>(
    trails: &mut BTreeMap<K, T>,
    news: impl IntoIterator<Item = (K, N)>,
    note: impl Fn(&mut T, N),
) {
    let next = news.into_iter().map(|(key, new)| {
        let mut trail = trails.remove(&key).unwrap_or_default();
        note(&mut trail, new);
        (key, trail)
    });
    *trails = next.collect();
}

impl Trail {
    fn note(&mut self, step: u64, value: f64) {
        if self.0.back().is_none_or(|(_, last)| last.total_cmp(&value).is_ne()) {
            self.0.push_back((step, value));
        }
        while self.0.get(1).is_some_and(|(next, _)| next + STEPS <= step) {
            self.0.pop_front();
        }
    }

    fn values(&self, last: u64) -> Vec<f64> {
        let at = |step| self.0.get(self.0.partition_point(|(since, _)| *since <= step).checked_sub(1)?);
        (last.saturating_sub(STEPS)..=last).filter_map(at).map(|(_, value)| *value).collect()
    }
}

impl Rate {
    fn note(&mut self, step: u64, total: f64, passed: Duration) {
        if let Some(before) = self.total.replace(total) {
            // A total falls when its topic is made anew.
            let rate = (total - before).max(0.0) / passed.as_secs_f64();
            self.trail.note(step, (rate * 1000.0).round() / 1000.0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trail_begins_with_its_first_value_holds_it_over_gaps_and_forgets() {
        let mut trail = Trail::default();
        for (step, value) in [(3, 7.0), (4, 7.0), (6, 2.0)] {
            trail.note(step, value);
        }
        assert_eq!((trail.values(7), trail.0.len()), (vec![7.0, 7.0, 7.0, 2.0, 2.0], 2));
        for step in 8..=500 {
            trail.note(step, step as f64);
        }
        assert_eq!((trail.values(500), trail.0.len()), ((440..=500).map(f64::from).collect(), 61));
    }

    #[test]
    fn a_rate_is_for_one_second_and_never_below_zero() {
        let mut rate = Rate::default();
        for (step, total) in [(0, 100.0), (1, 150.0), (2, 0.0)] {
            rate.note(step, total, STEP);
        }
        assert_eq!(rate.trail.values(2), [10.0, 0.0]);
    }
}
