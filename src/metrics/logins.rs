//! Logins and TLS handshakes.

use prometheus::{IntCounter, IntCounterVec, Opts, Registry};

use super::counter;

const MECHANISMS: [&str; 5] = ["SSL", "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"];

pub(crate) struct LoginMetrics {
    logins: IntCounterVec,
    pub(crate) dropped: IntCounter,
}

impl LoginMetrics {
    pub(super) fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let about =
            Opts::new("streamkeeper_logins_total", "SASL logins and TLS handshakes (SSL): ok, renewed or failed");
        let logins = IntCounterVec::new(about, &["mechanism", "result"])?;
        registry.register(Box::new(logins.clone()))?;
        // `rate()` does not see the first failure of a series that begins with it.
        for mechanism in MECHANISMS {
            logins.with_label_values(&[mechanism, "failed"]);
        }
        let help = "Connections closed before a login because they were too slow or too many";
        Ok(Self { logins, dropped: counter(registry, "streamkeeper_logins_dropped_total", help)? })
    }

    pub(crate) fn count(&self, mechanism: &'static str, result: &'static str) {
        self.logins.with_label_values(&[mechanism, result]).inc();
    }
}
