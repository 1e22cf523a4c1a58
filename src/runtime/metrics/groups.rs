//! Metrics of groups, offsets and record delivery, named as in Kafka's JMX exporter.
//!
//! The sequencer publishes [`GroupCounts`] after each commit batch that changes them, so a scrape never waits for the
//! sequencer.

use std::time::Duration;

use parking_lot::Mutex;
use prometheus::IntGaugeVec;
use streamkeeper_base::types::ShareMeters;
use streamkeeper_state::coordinator::{
    self, ClassicGroupState, ConsumerGroupState, GroupType, ShareGroupState, StreamsGroupState,
};

use super::table::{metrics, raise, set_saturating};
use crate::Extension;
use crate::engine::Engine;

const SHARE_STATES: &[ShareGroupState] = &[ShareGroupState::Empty, ShareGroupState::Stable];

metrics! {
    /// Every `state` label has the value `dead` for older dashboards, although no group is ever in that state.
    pub(crate) struct GroupMetrics {
        by_protocol: IntGaugeVec["protocol"] = "kafka_server_group_coordinator_metrics_group_count",
            "Groups by protocol";
        time_to_stable: HistogramVec["protocol"] = "streamkeeper_group_time_to_stable_seconds",
            "Time from when a group was last stable or empty until it becomes stable",
            buckets = [0.1, 0.5, 1.0, 2.5, 5.0, 10.0, 20.0, 60.0, 300.0, 1800.0],
            initial = GroupType::ALL.iter().map(|group_type| [group_type.name()]);

        classic_by_state: IntGaugeVec["state"] = "kafka_server_group_coordinator_metrics_classic_group_count",
            "Classic groups by state";
        classic_rebalances: IntGauge = "kafka_server_group_coordinator_metrics_group_completed_rebalance_count",
            "Classic group rebalances completed since startup";

        consumers_by_state: IntGaugeVec["state"] = "kafka_server_group_coordinator_metrics_consumer_group_count",
            "Consumer groups by state";
        consumer_rebalances: IntGauge = "kafka_server_group_coordinator_metrics_consumer_group_rebalance_count",
            "Consumer group epoch bumps caused by heartbeats since startup";

        streams_by_state: IntGaugeVec["state"] = "kafka_server_group_coordinator_metrics_streams_group_count",
            "Streams groups by state; Kafka's tools report initializing and not_ready together as NotReady";
        streams_rebalances: IntGauge = "kafka_server_group_coordinator_metrics_streams_group_rebalance_count",
            "Streams group epoch bumps caused by heartbeats since startup";
        warmup_tasks: IntGauge = "streamkeeper_streams_warmup_tasks",
            "Streams tasks that members are warming up before taking them over";
        warmed_up_tasks: IntCounter = "streamkeeper_streams_warmed_up_tasks_total",
            "Streams warm-up tasks that have caught up";
        descriptions_stored: IntGauge =
            "kafka_server_group_coordinator_metrics_streams_group_topology_description_set_success_count",
            "Topology descriptions stored since startup";
        descriptions_rejected: IntGauge =
            "kafka_server_group_coordinator_metrics_streams_group_topology_description_set_error_count",
            "Topology descriptions rejected as too large since startup";

        shares_by_state: IntGaugeVec["state"] = "kafka_server_group_coordinator_metrics_share_group_count",
            "Share groups by state", initial = [["dead"]];
        share_rebalances: IntGauge = "kafka_server_group_coordinator_metrics_share_group_rebalance_count",
            "Share group epoch bumps caused by heartbeats since startup";
        share_sessions: IntGauge = "streamkeeper_share_sessions", "Open share sessions";
        share_in_flight: IntGauge = "streamkeeper_share_records_in_flight",
            "Offsets currently acquired by share group members, including transaction markers";
        share_records: IntCounterVec["event"] = "streamkeeper_share_records_total",
            "Share group offsets by delivery event; deliveries include transaction markers";

        committed_offsets: IntGauge = "kafka_server_group_coordinator_metrics_offset_count",
            "Committed offsets across all groups";
        offset_commits: IntGauge = "kafka_server_group_coordinator_metrics_offset_commit_count",
            "Offsets committed since startup, including those sent in transactions";
        offset_expirations: IntGauge = "kafka_server_group_coordinator_metrics_offset_expiration_count",
            "Offsets expired since startup";
        offset_deletions: IntGauge = "kafka_server_group_coordinator_metrics_offset_deletion_count",
            "Offsets removed by OffsetDelete since startup";
    }
    with {
        published: Mutex<GroupCounts> = Mutex::default();
    }
}

/// Current group and offset counts, and event totals since startup. Each array is in the order of the list that gives
/// its length.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct GroupCounts {
    pub(super) by_protocol: [usize; GroupType::ALL.len()],
    pub(super) classic_by_state: [usize; ClassicGroupState::ALL.len()],
    pub(super) consumers_by_state: [usize; ConsumerGroupState::ALL.len()],
    pub(super) streams_by_state: [usize; StreamsGroupState::ALL.len()],
    pub(super) shares_by_state: [usize; SHARE_STATES.len()],
    pub(super) warmup_tasks: usize,
    pub(super) share_sessions: usize,
    pub(super) committed_offsets: usize,
    pub(super) meters: coordinator::Meters,
    pub(super) share_meters: ShareMeters,
}

impl GroupCounts {
    pub(crate) fn of<X: Extension>(engine: &Engine<X>) -> Self {
        let groups = engine.coordinator().counts();
        let (share_sessions, share_meters) = engine.extension.share_counts();
        Self {
            by_protocol: count_each(GroupType::ALL, |group_type| groups.of_type(group_type)),
            classic_by_state: count_each(ClassicGroupState::ALL, |state| engine.classic_groups_in(state)),
            consumers_by_state: count_each(ConsumerGroupState::ALL, |state| groups.consumers(state)),
            streams_by_state: count_each(StreamsGroupState::ALL, |state| groups.streams(state)),
            shares_by_state: count_each(SHARE_STATES, |state| groups.shares(state)),
            warmup_tasks: groups.warmups(),
            share_sessions,
            committed_offsets: engine.coordinator().offset_count(),
            meters: *engine.coordinator_meters(),
            share_meters,
        }
    }
}

impl GroupMetrics {
    /// Sets the counts that scrapes report from now on.
    pub(crate) fn publish(&self, counts: &GroupCounts) {
        *self.published.lock() = *counts;
    }

    /// Records how long a group took to become stable.
    pub(crate) fn record_time_to_stable(&self, group_type: GroupType, after_ms: i64) {
        let after = Duration::from_millis(after_ms.try_into().unwrap_or(0));
        self.time_to_stable.with_label_values(&[group_type.name()]).observe(after.as_secs_f64());
    }

    /// Copies the published counts.
    pub(super) fn refresh(&self) {
        let counts = *self.published.lock();
        let GroupCounts { meters, share_meters, .. } = counts;
        set_each(&self.by_protocol, GroupType::ALL, GroupType::name, &counts.by_protocol);

        set_each(&self.classic_by_state, ClassicGroupState::ALL, ClassicGroupState::label, &counts.classic_by_state);
        set_saturating(&self.classic_rebalances, meters.classic_rebalances);

        set_each(
            &self.consumers_by_state,
            ConsumerGroupState::ALL,
            ConsumerGroupState::name,
            &counts.consumers_by_state,
        );
        set_saturating(&self.consumer_rebalances, meters.consumer_rebalances);

        set_each(&self.streams_by_state, StreamsGroupState::ALL, StreamsGroupState::label, &counts.streams_by_state);
        set_saturating(&self.streams_rebalances, meters.streams_rebalances);
        set_saturating(&self.warmup_tasks, counts.warmup_tasks);
        raise(&self.warmed_up_tasks, meters.streams_warmups);
        set_saturating(&self.descriptions_stored, meters.descriptions_stored);
        set_saturating(&self.descriptions_rejected, meters.descriptions_rejected);

        set_each(&self.shares_by_state, SHARE_STATES, ShareGroupState::name, &counts.shares_by_state);
        set_saturating(&self.share_rebalances, meters.share_rebalances);
        set_saturating(&self.share_sessions, counts.share_sessions);
        self.share_in_flight.set(share_meters.in_flight);
        for (event, total) in [
            ("delivered", share_meters.delivered),
            ("redelivered", share_meters.redelivered),
            ("accepted", share_meters.accepted),
            ("released", share_meters.released),
            ("expired", share_meters.expired),
            ("archived", share_meters.archived),
            ("dead_lettered", share_meters.dead_lettered),
            ("dead_letter_failed", share_meters.dead_letter_failed),
        ] {
            raise(&self.share_records.with_label_values(&[event]), total.unsigned_abs());
        }

        set_saturating(&self.committed_offsets, counts.committed_offsets);
        set_saturating(&self.offset_commits, meters.offset_commits);
        set_saturating(&self.offset_expirations, meters.offset_expirations);
        set_saturating(&self.offset_deletions, meters.offset_deletions);
    }
}

fn count_each<T: Copy, const N: usize>(all: &[T], count: impl Fn(T) -> usize) -> [usize; N] {
    std::array::from_fn(|index| all.get(index).copied().map_or(0, &count))
}

/// Sets one series for each item of `all`, even if its count is 0. Its label is the item's name in lowercase.
fn set_each<T: Copy>(gauges: &IntGaugeVec, all: &[T], name: fn(T) -> &'static str, counts: &[usize]) {
    for (item, count) in all.iter().zip(counts) {
        set_saturating(&gauges.with_label_values(&[name(*item).to_ascii_lowercase()]), *count);
    }
}
