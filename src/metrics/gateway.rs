//! What only a gateway counts.

use prometheus::{IntCounter, IntGauge, Registry};

use super::{Metrics, counter, gauge};

pub(crate) struct GatewayMetrics {
    pub(crate) is_active: IntGauge,
    pub(crate) seats: IntGauge,
    pub(crate) seats_taken: IntCounter,
}

impl Metrics {
    /// Those of a server but for its disk, and those of a gateway.
    ///
    /// # Errors
    /// As [`Metrics::new`].
    pub(crate) fn of_gateway() -> Result<(Self, GatewayMetrics), prometheus::Error> {
        let registry = Registry::new();
        let own = GatewayMetrics {
            is_active: gauge(
                &registry,
                "streamkeeper_gateway_active",
                "1 while this gateway serves, 0 while it waits",
            )?,
            seats: gauge(&registry, "streamkeeper_gateway_seats", "Groups of the cluster in which it has a seat")?,
            seats_taken: counter(&registry, "streamkeeper_gateway_seats_taken_total", "Seats taken, or taken anew")?,
        };
        Ok((Self::register(registry, &Registry::new())?, own))
    }
}
