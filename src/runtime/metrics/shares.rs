//! Share group and record delivery metrics.

use prometheus::{IntCounter, IntCounterVec, IntGauge, Opts, Registry};

use super::instruments::{gauge, kafka_name, labelled, register};

/// Label values for record delivery events.
const EVENTS: [&str; 8] =
    ["delivered", "redelivered", "accepted", "released", "expired", "archived", "dead_lettered", "dead_letter_failed"];

/// Current share group counts, and event totals since startup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ShareCounts {
    pub(crate) empty: i64,
    pub(crate) stable: i64,
    pub(crate) rebalances: i64,
    pub(crate) sessions: i64,
    pub(crate) in_flight: i64,
    /// In the order of `EVENTS`.
    pub(crate) events: [i64; EVENTS.len()],
}

/// The metrics that export [`ShareCounts`].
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
        let [empty, stable, _] = labelled(registry, "share_group_count", "Share groups by state", "state", states)?;
        let events = Opts::new(
            "streamkeeper_share_records_total",
            "Share group offsets by delivery event; deliveries include transaction markers",
        );
        let events = register(registry, IntCounterVec::new(events, &["event"])?)?;
        Ok(Self {
            empty,
            stable,
            rebalances: gauge(
                registry,
                &kafka_name("share_group_rebalance_count"),
                "Share group epoch bumps caused by heartbeats since startup",
            )?,
            sessions: gauge(registry, "streamkeeper_share_sessions", "Open share sessions")?,
            in_flight: gauge(
                registry,
                "streamkeeper_share_records_in_flight",
                "Offsets currently acquired by share group members, including transaction markers",
            )?,
            events: EVENTS.map(|event| events.with_label_values(&[event])),
        })
    }

    pub(super) fn update(&self, counts: &ShareCounts) {
        self.empty.set(counts.empty);
        self.stable.set(counts.stable);
        self.rebalances.set(counts.rebalances);
        self.sessions.set(counts.sessions);
        self.in_flight.set(counts.in_flight);
        for (counter, count) in self.events.iter().zip(counts.events) {
            // A counter cannot be set, so add the difference.
            counter.inc_by(count.unsigned_abs().saturating_sub(counter.get()));
        }
    }
}
