//! Metrics for SASL authentication and TLS handshakes.

use prometheus::{IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry};

use super::instruments::{counter, gauge, register};

const MECHANISMS: [&str; 5] = ["SSL", "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"];

pub struct AuthenticationMetrics {
    attempts: IntCounterVec,
    pub dropped: IntCounter,
    pub blocked_listeners: IntGauge,
    certificate_expiry: IntGaugeVec,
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
        let help = "Listeners that reject all clients because their dynamic TLS or SASL settings are unusable";
        let blocked_listeners = gauge(registry, "streamkeeper_listeners_blocked", help)?;
        let options = Opts::new(
            "streamkeeper_certificate_expiry_timestamp_seconds",
            "Unix time at which a TLS listener's certificate or its intermediate CA expires",
        );
        let certificate_expiry = register(registry, IntGaugeVec::new(options, &["listener"])?)?;
        Ok(Self { attempts, dropped, blocked_listeners, certificate_expiry })
    }

    pub fn set_certificate_expiry(&self, listener: &str, unix_seconds: i64) {
        self.certificate_expiry.with_label_values(&[listener]).set(unix_seconds);
    }

    pub fn record(&self, mechanism: &'static str, result: &'static str) {
        self.attempts.with_label_values(&[mechanism, result]).inc();
    }
}
