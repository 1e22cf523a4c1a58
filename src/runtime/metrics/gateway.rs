//! Metrics that only a gateway has.

use prometheus::{IntCounter, IntGauge, Registry};

use super::Metrics;
use super::instruments::{counter, gauge};

pub struct GatewayMetrics {
    pub is_active: IntGauge,
    pub memberships: IntGauge,
    pub memberships_acquired: IntCounter,
}

impl Metrics {
    /// Creates a gateway's metrics: the broker metrics without those for storage and memory, plus the gateway's own.
    ///
    /// # Errors
    /// See [`Metrics::new`].
    pub fn for_gateway() -> Result<(Self, GatewayMetrics), prometheus::Error> {
        let registry = Registry::new();
        let gateway = GatewayMetrics {
            is_active: gauge(
                &registry,
                "streamkeeper_gateway_active",
                "1 while this gateway is active, 0 while it is on standby",
            )?,
            memberships: gauge(
                &registry,
                "streamkeeper_gateway_seats",
                "Groups in the upstream cluster in which the gateway holds a static membership",
            )?,
            memberships_acquired: counter(
                &registry,
                "streamkeeper_gateway_seats_taken_total",
                "Static memberships acquired or reacquired",
            )?,
        };
        let unexported_registry = Registry::new();
        let metrics = Self::register(registry, &unexported_registry)?;
        Ok((metrics, gateway))
    }
}
