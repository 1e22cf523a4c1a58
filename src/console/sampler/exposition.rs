//! Renders a sample in the Prometheus text format.

use std::collections::BTreeMap;
use std::time::Duration;

use streamkeeper_base::config::Config;
use streamkeeper_log::Traffic;
use streamkeeper_state::coordinator::GroupType;

use super::sample::{GroupSample, TopicLag};
use super::{Sample, Sampler};
use crate::metrics::sampled::{self, Exposition, Series};

impl Sampler {
    /// Appends the metrics of the newest sample to `text`.
    pub(crate) fn append_metrics(&self, text: String, config: &Config) -> String {
        let mut out = Exposition::append_to(text, usize::try_from(config.metrics_max_series).unwrap_or(0));
        match self.latest() {
            None => out.family(sampled::SAMPLE_AGE).add_unlabelled(-1),
            Some(sample) => {
                out.family(sampled::SAMPLE_AGE).add_unlabelled(sample.taken_at.elapsed().as_millis());
                add_group_lag_metrics(&mut out, &sample);
                add_group_metrics(&mut out, &sample);
                add_streams_metrics(&mut out, &sample);
                if !self.is_without_logs {
                    add_broker_metrics(&mut out, &sample);
                    add_log_metrics(&mut out, &sample);
                    add_topic_metrics(&mut out, &sample);
                }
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
    by_group(out.family(sampled::LAG_SECONDS), sample, |group| group.lag_ms.map(seconds));
    by_group(out.family(sampled::DELETED_UNREAD), sample, |group| Some(group.deleted_count()).filter(|it| *it > 0));
    by_group(out.family(sampled::PAUSED_RETENTION), sample, GroupSample::paused_retention_ratio);
    let departures = |group: &GroupSample| group.stats.findings.crash_loops.iter().map(|it| it.departure_count).max();
    by_group(out.family(sampled::CRASH_LOOP), sample, departures);
    by_group(out.family(sampled::LOST_STATE), sample, |group| {
        Some(group.stats.findings.lost_state.as_ref()?.topics.count)
    });
    let mut series = out.family(sampled::INSTANCE_LAG);
    for group in &sample.groups {
        for ((client, host), lag) in &group.instance_lags {
            series.add(&[client, &group.stats.id, host], lag);
        }
    }
}

fn add_broker_metrics(out: &mut Exposition, sample: &Sample) {
    out.family(sampled::BROKER_INFO).add(&[&sample.node_id.to_string()], 1);
    out.family(sampled::TRANSACTION_AGE).add_unlabelled(seconds(sample.oldest_transaction_ms));
    for (family, value) in [
        (sampled::OPEN_TRANSACTIONS, sample.open_transaction_count),
        (sampled::PARTITION_COUNT, partition_count(sample)),
        (sampled::LEADER_COUNT, partition_count(sample)),
        (sampled::BROKERS, 1),
        (sampled::ACTIVE_CONTROLLERS, 1),
        (sampled::UNDER_REPLICATED_COUNT, 0),
        (sampled::OFFLINE_COUNT, 0),
        (sampled::UNCLEAN_ELECTIONS, 0),
        (sampled::FENCED_BROKERS, 0),
        (sampled::OFFLINE_REPLICAS, 0),
        (sampled::ISR_SHRINKS, 0),
        (sampled::ISR_EXPANDS, 0),
        (sampled::FAILED_ISR_UPDATES, 0),
    ] {
        out.family(family).add_unlabelled(value);
    }
}

fn add_group_metrics(out: &mut Exposition, sample: &Sample) {
    by_group(out.family(sampled::UNSTABLE), sample, |group| group.stats.unstable_ms.map(seconds));
    let overdue = |group: &GroupSample| Some(group.stats.findings.overdue_count).filter(|count| *count > 0);
    by_group(out.family(sampled::OVERDUE_MEMBERS), sample, overdue);
    by_group(out.family(sampled::REMOVED_MEMBERS), sample, |group| Some(group.stats.totals.removed_members));
    let mut series = out.family(sampled::HOLDS);
    for GroupSample { stats, .. } in &sample.groups {
        for verb in ["drain", "move", "pause", "skip"] {
            if let count @ 1.. = stats.holds.actions().filter(|action| action.verb() == verb).count() {
                series.add(&[verb, &stats.id], count);
            }
        }
    }
    by_topic(out.family(sampled::TOPIC_LAG), sample, |topic| Some(topic.lag));
    by_topic(out.family(sampled::TOPIC_OFFSETS), sample, |topic| {
        (topic.committed_count > 0).then_some(topic.offset_sum)
    });
    add_partition_lag_metrics(out, sample);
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
    let mut series = out.family(sampled::TASK_MOVES);
    for GroupSample { stats, .. } in sample.groups.iter().filter(|it| it.stats.label.group_type() == GroupType::Streams)
    {
        series.add(&[&stats.id], stats.totals.task_moves);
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

fn add_partition_lag_metrics(out: &mut Exposition, sample: &Sample) {
    let mut partitions = out.table(sampled::PARTITION_LAG);
    for group in &sample.groups {
        for topic in &group.topics {
            if !group.has_partition_series {
                out.omit(topic.partition_count + topic.committed_count);
                continue;
            }
            for partition in &topic.partitions {
                partitions.push(&[&group.stats.id, &partition.partition.to_string(), &topic.topic], partition);
            }
        }
    }
    out.add_table(sampled::PARTITION_LAG, &partitions, |partition| Some(partition.lag));
    out.add_table(sampled::PARTITION_OFFSET, &partitions, |partition| partition.committed);
}

fn add_log_metrics(out: &mut Exposition, sample: &Sample) {
    let mut logs = out.table(sampled::END_OFFSET);
    for (name, topic) in &sample.topics {
        for log in &topic.partitions {
            logs.push(&[&log.partition.to_string(), name], log);
        }
    }
    out.add_table(sampled::END_OFFSET, &logs, |log| Some(log.end));
    out.add_table(sampled::START_OFFSET, &logs, |log| Some(log.start));
    out.add_table(sampled::LOG_SIZE, &logs, |log| Some(log.bytes));
}

fn add_topic_metrics(out: &mut Exposition, sample: &Sample) {
    let mut topics = out.table(sampled::PARTITIONS);
    for (name, topic) in &sample.topics {
        topics.push(&[name], topic);
    }
    out.add_table(sampled::PARTITIONS, &topics, |topic| Some(topic.partitions.len()));
    out.add_table(sampled::TOPIC_SIZE, &topics, |topic| Some(topic.bytes()));

    let mut add_counter = |family, value: fn(&Traffic) -> u64| {
        out.add_table(family, &topics, |topic| Some(value(&topic.traffic)));
    };
    add_counter(sampled::BYTES_IN, |traffic| traffic.bytes_in);
    add_counter(sampled::RECORDS_IN, |traffic| traffic.records_in);
    add_counter(sampled::BYTES_OUT, |traffic| traffic.bytes_out);
    add_counter(sampled::RECORDS_OUT, |traffic| traffic.records_out);
    add_counter(sampled::PRODUCES, |traffic| traffic.appends + traffic.failed_appends);
    add_counter(sampled::FAILED_PRODUCES, |traffic| traffic.failed_appends);
    add_counter(sampled::FETCHES, |traffic| traffic.fetches + traffic.failed_fetches);
    add_counter(sampled::FAILED_FETCHES, |traffic| traffic.failed_fetches);

    // Kafka has these series for each partition. With one replica they never change, so one per topic is enough.
    for family in [sampled::REPLICAS_COUNT, sampled::REPLICAS, sampled::IN_SYNC_REPLICAS, sampled::AT_MIN_ISR] {
        out.add_table(family, &topics, |topic| Some(topic.partitions.len()));
    }
    out.add_table(sampled::UNDER_MIN_ISR, &topics, |_| Some(0));
    out.add_table(sampled::UNDER_REPLICATED, &topics, |_| Some(0));
    out.add_table(sampled::LEADER_IS_PREFERRED, &topics, |_| Some(1));
}

fn partition_count(sample: &Sample) -> usize {
    sample.topics.values().map(|topic| topic.partitions.len()).sum()
}

fn by_group<T: std::fmt::Display>(mut series: Series<'_>, sample: &Sample, value: fn(&GroupSample) -> Option<T>) {
    for group in &sample.groups {
        if let Some(value) = value(group) {
            series.add(&[&group.stats.id, group.stats.label.group_type().name()], value);
        }
    }
}

fn by_topic(mut series: Series<'_>, sample: &Sample, value: fn(&TopicLag) -> Option<i64>) {
    for group in &sample.groups {
        for topic in &group.topics {
            if let Some(value) = value(topic) {
                series.add(&[&group.stats.id, &topic.topic], value);
            }
        }
    }
}

fn seconds(ms: i64) -> f64 {
    Duration::from_millis(ms.try_into().unwrap_or(0)).as_secs_f64()
}
