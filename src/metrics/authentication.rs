//! Metrics for SASL authentication and TLS handshakes.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use prometheus::{IntCounter, IntCounterVec, Opts, Registry};

use super::instruments::{counter, register};

const MECHANISMS: [&str; 5] = ["SSL", "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"];

pub(crate) struct AuthenticationMetrics {
    attempts: IntCounterVec,
    pub(crate) dropped: IntCounter,
    /// Whether a listener rejects all clients because of its dynamic settings. Only the readiness probe reports it.
    pub(crate) has_blocked_listener: Arc<AtomicBool>,
}

impl AuthenticationMetrics {
    pub(super) fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let options = Opts::new(
            "streamkeeper_logins_total",
            "SASL authentications and TLS handshakes (mechanism SSL) by result: ok, renewed or failed",
        );
        let attempts = register(registry, IntCounterVec::new(options, &["mechanism", "result"])?)?;
        // Create the series at 0, because `rate()` misses the increment that creates a series.
        for mechanism in MECHANISMS {
            attempts.with_label_values(&[mechanism, "failed"]);
        }
        let help =
            "Connections closed before authentication because of a timeout or too many unauthenticated connections";
        let dropped = counter(registry, "streamkeeper_logins_dropped_total", help)?;
        Ok(Self { attempts, dropped, has_blocked_listener: Arc::default() })
    }

    pub(crate) fn record(&self, mechanism: &'static str, result: &'static str) {
        self.attempts.with_label_values(&[mechanism, result]).inc();
    }
}
