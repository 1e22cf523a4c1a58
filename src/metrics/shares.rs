//! Share groups, and what becomes of their records.

use prometheus::{IntCounter, IntCounterVec, IntGauge, Opts, Registry};

use super::gauge;
use super::groups::{kafka_name, labelled};

/// What can happen to a record, as metric labels.
const EVENTS: [&str; 8] =
    ["delivered", "redelivered", "accepted", "released", "expired", "archived", "dead_lettered", "dead_letter_failed"];

/// What there is of share groups, and what has happened since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ShareCounts {
    pub(crate) empty: i64,
    pub(crate) stable: i64,
    pub(crate) rebalances: i64,
    pub(crate) sessions: i64,
    pub(crate) in_flight: i64,
    /// In the order of the labels above.
    pub(crate) events: [i64; EVENTS.len()],
}

/// The metrics that show [`ShareCounts`].
pub(super) struct ShareMetrics {
    empty: IntGauge,
    stable: IntGauge,
    rebalances: IntGauge,
    sessions: IntGauge,
    in_flight: IntGauge,
    events: [IntCounter; EVENTS.len()],
}

impl ShareMetrics {
    pub(super) fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let states = ["empty", "stable", "dead"];
        let [empty, stable, _] = labelled(registry, ("share_group_count", "Share groups by state"), "state", states)?;
        let events = Opts::new("streamkeeper_share_records_total", "Records of share groups by what happened to them");
        let events = IntCounterVec::new(events, &["event"])?;
        registry.register(Box::new(events.clone()))?;
        Ok(Self {
            empty,
            stable,
            rebalances: gauge(
                registry,
                &kafka_name("share_group_rebalance_count"),
                "Times since the start that heartbeats raised the epoch of a share group",
            )?,
            sessions: gauge(registry, "streamkeeper_share_sessions", "Open share sessions")?,
            in_flight: gauge(
                registry,
                "streamkeeper_share_records_in_flight",
                "Records that members of share groups have",
            )?,
            events: EVENTS.map(|event| events.with_label_values(&[event])),
        })
    }

    pub(super) fn show(&self, counts: &ShareCounts) {
        self.empty.set(counts.empty);
        self.stable.set(counts.stable);
        self.rebalances.set(counts.rebalances);
        self.sessions.set(counts.sessions);
        self.in_flight.set(counts.in_flight);
        for (counter, count) in self.events.iter().zip(counts.events) {
            counter.inc_by(count.unsigned_abs().saturating_sub(counter.get()));
        }
    }
}
