//! Renders a sample in the Prometheus text format.

use std::collections::BTreeMap;
use std::time::Duration;

use streamkeeper_base::config::Config;
use streamkeeper_runtime::metrics::sampled::{self, Exposition, Series};

use super::sample::{GroupSample, LogSample, PartitionLag, TopicLag};
use super::{Sample, Sampler};

impl Sampler {
    /// Appends the metrics of the newest sample to `text`.
    pub(in crate::http) fn append_metrics(&self, text: String, config: &Config) -> String {
        let mut out = Exposition::append_to(text, usize::try_from(config.metrics_max_series).unwrap_or(0));
        match self.latest() {
            None => out.family(sampled::SAMPLE_AGE).add_unlabelled(-1),
            Some(sample) => {
                out.family(sampled::SAMPLE_AGE).add_unlabelled(sample.taken_at.elapsed().as_millis());
                if !self.is_without_logs {
                    add_group_lag_metrics(&mut out, &sample);
                }
                add_group_metrics(&mut out, &sample);
                add_streams_metrics(&mut out, &sample);
                add_topic_metrics(&mut out, &sample);
            }
        }
        out.finish()
    }
}

fn add_group_lag_metrics(out: &mut Exposition, sample: &Sample) {
    by_group(out.family(sampled::GROUP_LAG_SUM), sample, GroupSample::lag);
    let max_lag = |group: &GroupSample| group.most_lagging_topic().map(|topic| topic.most_lagging.lag);
    let mut series = out.family(sampled::GROUP_LAG_MAX);
    series.add_unlabelled(sample.groups.iter().filter_map(max_lag).max().unwrap_or(0));
    by_group(series, sample, max_lag);
}

fn add_group_metrics(out: &mut Exposition, sample: &Sample) {
    by_group(out.family(sampled::UNSTABLE), sample, |group| group.stats.unstable_ms.map(seconds));
    by_topic(out.family(sampled::TOPIC_LAG), sample, |topic| topic.lag);
    by_topic(out.family(sampled::TOPIC_OFFSETS), sample, |topic| topic.offset_sum);
    by_partition(out.family(sampled::PARTITION_LAG), sample, |partition| partition.lag);
    by_partition(out.family(sampled::PARTITION_OFFSET), sample, |partition| partition.offset);
    let mut series = out.family(sampled::MEMBERS);
    for GroupSample { stats, .. } in &sample.groups {
        series.add(&[&stats.id], stats.membership.member_count);
    }
}

fn add_streams_metrics(out: &mut Exposition, sample: &Sample) {
    let mut series = out.family(sampled::NOT_READY);
    for GroupSample { stats, not_ready_since, .. } in &sample.groups {
        if let Some(reason) = stats.health.not_ready {
            series.add(&[&stats.id, reason], seconds(sample.now.0 - not_ready_since.0));
        }
    }
    let mut series = out.family(sampled::STALE_MEMBERS);
    for GroupSample { stats, .. } in sample.groups.iter().filter(|group| group.stats.health.stale_member_count > 0) {
        series.add(&[&stats.id], stats.health.stale_member_count);
    }
    let mut series = out.family(sampled::RESTORE_LAG);
    for GroupSample { stats, .. } in &sample.groups {
        let mut lags = BTreeMap::new();
        for restore in stats.health.restores() {
            let highest = lags.entry((restore.subtopology, restore.partition, restore.role)).or_insert(0);
            *highest = restore.lag.max(*highest);
        }
        for ((subtopology, partition, role), lag) in lags {
            series.add(&[&stats.id, role.name(), &format!("{subtopology}_{partition}")], lag);
        }
    }
}

fn add_topic_metrics(out: &mut Exposition, sample: &Sample) {
    let mut series = out.family(sampled::PARTITIONS);
    for (name, topic) in &sample.topics {
        series.add(&[name], topic.partitions.len());
    }
    let mut series = out.family(sampled::TOPIC_SIZE);
    for (name, topic) in &sample.topics {
        series.add(&[name], topic.bytes());
    }
    by_log(out.family(sampled::END_OFFSET), sample, |log| log.end);
    by_log(out.family(sampled::START_OFFSET), sample, |log| log.start);
}

fn by_group<T: std::fmt::Display>(mut series: Series<'_>, sample: &Sample, value: fn(&GroupSample) -> Option<T>) {
    for group in &sample.groups {
        if let Some(value) = value(group) {
            series.add(&[&group.stats.id, group.stats.label.group_type().name()], value);
        }
    }
}

fn by_topic(mut series: Series<'_>, sample: &Sample, value: fn(&TopicLag) -> i64) {
    for group in &sample.groups {
        for topic in &group.topics {
            series.add(&[&group.stats.id, &topic.topic], value(topic));
        }
    }
}

fn by_partition(mut series: Series<'_>, sample: &Sample, value: fn(&PartitionLag) -> i64) {
    for group in &sample.groups {
        for topic in &group.topics {
            if !group.has_partition_series {
                series.omit(topic.partition_count);
                continue;
            }
            for partition in &topic.partitions {
                series.add(&[&group.stats.id, &partition.partition.to_string(), &topic.topic], value(partition));
            }
        }
    }
}

fn by_log(mut series: Series<'_>, sample: &Sample, value: fn(&LogSample) -> i64) {
    for (name, topic) in &sample.topics {
        for log in &topic.partitions {
            series.add(&[&log.partition.to_string(), name], value(log));
        }
    }
}

fn seconds(ms: i64) -> f64 {
    Duration::from_millis(ms.try_into().unwrap_or(0)).as_secs_f64()
}
