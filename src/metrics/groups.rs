//! Groups and offsets, under the names that Kafka's JMX exporter gives them.

use prometheus::{IntCounter, IntGauge, IntGaugeVec, Opts, Registry};

use super::shares::{ShareCounts, ShareMetrics};
use super::{counter, gauge};

/// The states of a streams group as metric labels; `initializing` and `dead` are listed though Kafka 4.4 never counts any.
pub(crate) const STREAMS_STATES: [&str; 7] =
    ["empty", "initializing", "not_ready", "assigning", "reconciling", "stable", "dead"];

/// The states of a consumer group as metric labels; `dead` is listed though no group is ever in it.
pub(crate) const CONSUMER_STATES: [&str; 5] = ["empty", "assigning", "reconciling", "stable", "dead"];

/// The states of a classic group as metric labels.
pub(crate) const CLASSIC_STATES: [&str; 5] = ["empty", "preparing_rebalance", "completing_rebalance", "stable", "dead"];

/// The group types as metric labels.
pub(crate) const PROTOCOLS: [&str; 4] = ["classic", "consumer", "share", "streams"];

/// What there is of groups and offsets, in the order of the labels above, and what has been done to
/// them since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct GroupCounts {
    pub(crate) classic_by_state: [i64; CLASSIC_STATES.len()],
    pub(crate) classic_rebalances: i64,
    pub(crate) streams_by_state: [i64; STREAMS_STATES.len()],
    pub(crate) consumers_by_state: [i64; CONSUMER_STATES.len()],
    pub(crate) shares: ShareCounts,
    pub(crate) by_protocol: [i64; PROTOCOLS.len()],
    pub(crate) committed_offsets: i64,
    pub(crate) consumer_rebalances: i64,
    pub(crate) streams_rebalances: i64,
    pub(crate) warmup_tasks: i64,
    pub(crate) warmed_up_tasks: u64,
    pub(crate) descriptions_stored: i64,
    pub(crate) descriptions_refused: i64,
    pub(crate) offset_commits: i64,
    pub(crate) offset_expirations: i64,
    pub(crate) offset_deletions: i64,
}

/// The metrics that show [`GroupCounts`].
pub(super) struct GroupMetrics {
    classic_by_state: [IntGauge; CLASSIC_STATES.len()],
    classic_rebalances: IntGauge,
    streams_by_state: [IntGauge; STREAMS_STATES.len()],
    consumers_by_state: [IntGauge; CONSUMER_STATES.len()],
    shares: ShareMetrics,
    by_protocol: [IntGauge; PROTOCOLS.len()],
    committed_offsets: IntGauge,
    consumer_rebalances: IntGauge,
    streams_rebalances: IntGauge,
    warmup_tasks: IntGauge,
    warmed_up_tasks: IntCounter,
    descriptions_stored: IntGauge,
    descriptions_refused: IntGauge,
    offset_commits: IntGauge,
    offset_expirations: IntGauge,
    offset_deletions: IntGauge,
}

impl GroupMetrics {
    pub(super) fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let plain = |name: &str, help| gauge(registry, &kafka_name(name), help);
        Ok(Self {
            classic_by_state: labelled(
                registry,
                ("classic_group_count", "Classic groups by state"),
                "state",
                CLASSIC_STATES,
            )?,
            classic_rebalances: plain(
                "group_completed_rebalance_count",
                "Rebalances of classic groups completed since the start",
            )?,
            streams_by_state: labelled(
                registry,
                (
                    "streams_group_count",
                    "Streams groups by state; NotReady of Kafka's tools is initializing + not_ready",
                ),
                "state",
                STREAMS_STATES,
            )?,
            consumers_by_state: labelled(
                registry,
                ("consumer_group_count", "Consumer groups by state"),
                "state",
                CONSUMER_STATES,
            )?,
            shares: ShareMetrics::register(registry)?,
            by_protocol: labelled(registry, ("group_count", "Groups by protocol"), "protocol", PROTOCOLS)?,
            committed_offsets: plain("offset_count", "Committed offsets of all groups")?,
            consumer_rebalances: plain(
                "consumer_group_rebalance_count",
                "Times since the start that heartbeats raised the epoch of a consumer group",
            )?,
            streams_rebalances: plain(
                "streams_group_rebalance_count",
                "Times since the start that heartbeats raised the epoch of a streams group",
            )?,
            warmup_tasks: gauge(
                registry,
                "streamkeeper_streams_warmup_tasks",
                "Tasks of streams groups that members are warming up before they take them over",
            )?,
            warmed_up_tasks: counter(
                registry,
                "streamkeeper_streams_warmed_up_tasks_total",
                "Warm-up tasks of streams groups that have caught up",
            )?,
            descriptions_stored: plain(
                "streams_group_topology_description_set_success_count",
                "Descriptions of topologies stored since the start",
            )?,
            descriptions_refused: plain(
                "streams_group_topology_description_set_error_count",
                "Descriptions of topologies refused since the start because they were too large",
            )?,
            offset_commits: plain("offset_commit_count", "Offsets committed since the start")?,
            offset_expirations: plain(
                "offset_expiration_count",
                "Offsets removed since the start because they expired",
            )?,
            offset_deletions: plain("offset_deletion_count", "Offsets removed since the start by OffsetDelete")?,
        })
    }

    pub(super) fn show(&self, counts: &GroupCounts) {
        self.classic_rebalances.set(counts.classic_rebalances);
        let classic = self.classic_by_state.iter().zip(counts.classic_by_state);
        let shown = self.streams_by_state.iter().zip(counts.streams_by_state);
        let consumers = self.consumers_by_state.iter().zip(counts.consumers_by_state);
        let shown = shown.chain(consumers).chain(classic);
        for (gauge, count) in shown.chain(self.by_protocol.iter().zip(counts.by_protocol)) {
            gauge.set(count);
        }
        self.shares.show(&counts.shares);
        self.committed_offsets.set(counts.committed_offsets);
        self.consumer_rebalances.set(counts.consumer_rebalances);
        self.streams_rebalances.set(counts.streams_rebalances);
        self.warmup_tasks.set(counts.warmup_tasks);
        self.warmed_up_tasks.inc_by(counts.warmed_up_tasks.saturating_sub(self.warmed_up_tasks.get()));
        self.descriptions_stored.set(counts.descriptions_stored);
        self.descriptions_refused.set(counts.descriptions_refused);
        self.offset_commits.set(counts.offset_commits);
        self.offset_expirations.set(counts.offset_expirations);
        self.offset_deletions.set(counts.offset_deletions);
    }
}

pub(super) fn kafka_name(name: &str) -> String {
    format!("kafka_server_group_coordinator_metrics_{name}")
}

/// A gauge for each value of a label: all are there from the first scrape.
pub(super) fn labelled<const N: usize>(
    registry: &Registry,
    (name, help): (&str, &str),
    label: &str,
    values: [&str; N],
) -> Result<[IntGauge; N], prometheus::Error> {
    let gauges = IntGaugeVec::new(Opts::new(kafka_name(name), help), &[label])?;
    registry.register(Box::new(gauges.clone()))?;
    Ok(values.map(|value| gauges.with_label_values(&[value])))
}
