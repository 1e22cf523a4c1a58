//! Group and offset metrics, named as in Kafka's JMX exporter.

use prometheus::{IntCounter, IntGauge, Registry};

use super::instruments::{counter, gauge, kafka_name, labelled};
use super::shares::{ShareCounts, ShareMetrics};

/// Label values for streams group states. They include `initializing` and `dead`, although Kafka 4.4 always reports 0
/// for those two states.
pub(crate) const STREAMS_STATES: [&str; 7] =
    ["empty", "initializing", "not_ready", "assigning", "reconciling", "stable", "dead"];

/// Label values for consumer group states. `dead` is included although no group is ever in that state.
pub(crate) const CONSUMER_STATES: [&str; 5] = ["empty", "assigning", "reconciling", "stable", "dead"];

/// Label values for classic group states.
pub(crate) const CLASSIC_STATES: [&str; 5] = ["empty", "preparing_rebalance", "completing_rebalance", "stable", "dead"];

/// Label values for group types.
pub(crate) const PROTOCOLS: [&str; 4] = ["classic", "consumer", "share", "streams"];

/// Current group and offset counts, and event totals since startup. The arrays are in the order of the label values
/// above.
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
    pub(crate) descriptions_rejected: i64,
    pub(crate) offset_commits: i64,
    pub(crate) offset_expirations: i64,
    pub(crate) offset_deletions: i64,
}

/// The metrics that export [`GroupCounts`].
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
    descriptions_rejected: IntGauge,
    offset_commits: IntGauge,
    offset_expirations: IntGauge,
    offset_deletions: IntGauge,
}

impl GroupMetrics {
    pub(super) fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let kafka_gauge = |name: &str, help| gauge(registry, &kafka_name(name), help);
        Ok(Self {
            classic_by_state: labelled(
                registry,
                "classic_group_count",
                "Classic groups by state",
                "state",
                CLASSIC_STATES,
            )?,
            classic_rebalances: kafka_gauge(
                "group_completed_rebalance_count",
                "Classic group rebalances completed since startup",
            )?,
            streams_by_state: labelled(
                registry,
                "streams_group_count",
                "Streams groups by state; Kafka's tools report initializing and not_ready together as NotReady",
                "state",
                STREAMS_STATES,
            )?,
            consumers_by_state: labelled(
                registry,
                "consumer_group_count",
                "Consumer groups by state",
                "state",
                CONSUMER_STATES,
            )?,
            shares: ShareMetrics::register(registry)?,
            by_protocol: labelled(registry, "group_count", "Groups by protocol", "protocol", PROTOCOLS)?,
            committed_offsets: kafka_gauge("offset_count", "Committed offsets across all groups")?,
            consumer_rebalances: kafka_gauge(
                "consumer_group_rebalance_count",
                "Consumer group epoch bumps caused by heartbeats since startup",
            )?,
            streams_rebalances: kafka_gauge(
                "streams_group_rebalance_count",
                "Streams group epoch bumps caused by heartbeats since startup",
            )?,
            warmup_tasks: gauge(
                registry,
                "streamkeeper_streams_warmup_tasks",
                "Streams tasks that members are warming up before taking them over",
            )?,
            warmed_up_tasks: counter(
                registry,
                "streamkeeper_streams_warmed_up_tasks_total",
                "Streams warm-up tasks that have caught up",
            )?,
            descriptions_stored: kafka_gauge(
                "streams_group_topology_description_set_success_count",
                "Topology descriptions stored since startup",
            )?,
            descriptions_rejected: kafka_gauge(
                "streams_group_topology_description_set_error_count",
                "Topology descriptions rejected as too large since startup",
            )?,
            offset_commits: kafka_gauge(
                "offset_commit_count",
                "Offsets committed since startup, including those sent in transactions",
            )?,
            offset_expirations: kafka_gauge("offset_expiration_count", "Offsets expired since startup")?,
            offset_deletions: kafka_gauge("offset_deletion_count", "Offsets removed by OffsetDelete since startup")?,
        })
    }

    pub(super) fn update(&self, counts: &GroupCounts) {
        self.classic_rebalances.set(counts.classic_rebalances);
        set_each(&self.streams_by_state, counts.streams_by_state);
        set_each(&self.consumers_by_state, counts.consumers_by_state);
        set_each(&self.classic_by_state, counts.classic_by_state);
        set_each(&self.by_protocol, counts.by_protocol);
        self.shares.update(&counts.shares);
        self.committed_offsets.set(counts.committed_offsets);
        self.consumer_rebalances.set(counts.consumer_rebalances);
        self.streams_rebalances.set(counts.streams_rebalances);
        self.warmup_tasks.set(counts.warmup_tasks);
        // A counter cannot be set, so add the difference.
        self.warmed_up_tasks.inc_by(counts.warmed_up_tasks.saturating_sub(self.warmed_up_tasks.get()));
        self.descriptions_stored.set(counts.descriptions_stored);
        self.descriptions_rejected.set(counts.descriptions_rejected);
        self.offset_commits.set(counts.offset_commits);
        self.offset_expirations.set(counts.offset_expirations);
        self.offset_deletions.set(counts.offset_deletions);
    }
}

fn set_each<const N: usize>(gauges: &[IntGauge; N], counts: [i64; N]) {
    for (gauge, count) in gauges.iter().zip(counts) {
        gauge.set(count);
    }
}
