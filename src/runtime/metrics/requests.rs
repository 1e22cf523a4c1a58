//! Request and connection metrics.

use std::sync::OnceLock;
use std::time::{Duration, Instant};

use prometheus::{
    Counter, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, Opts, Registry,
};

use super::instruments::{LATENCY_BUCKETS_SECONDS, counter, float_counter, gauge, register, set_saturating};

/// Storage errors and the APIs that can return them. These series are created at 0, because `rate()` misses the
/// increment that creates a series.
const DISK_ERRORS: [(&str, &str); 6] = [
    ("Produce", "KAFKA_STORAGE_ERROR"),
    ("Fetch", "KAFKA_STORAGE_ERROR"),
    ("Fetch", "CORRUPT_MESSAGE"),
    ("ListOffsets", "KAFKA_STORAGE_ERROR"),
    ("ListOffsets", "CORRUPT_MESSAGE"),
    ("CreateTopics", "KAFKA_STORAGE_ERROR"),
];

/// The number of APIs whose series are cached.
const APIS_MAX: usize = 128;

/// The request and connection metrics. Their label values are the names of supported APIs and of error codes.
pub struct RequestMetrics {
    seconds: HistogramVec,
    /// The series of `seconds` by API number, so that a request needs no lookup by label.
    seconds_by_api: Vec<OnceLock<Histogram>>,
    errors: IntCounterVec,
    malformed: IntCounter,
    connections: IntGauge,
    connections_max: IntGauge,
    connections_blocked_seconds: Counter,
    connections_total: IntCounter,
    connections_rejected: IntCounter,
    received_bytes: IntCounter,
    sent_bytes: IntCounter,
    throttled_seconds: Counter,
}

impl RequestMetrics {
    pub(super) fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let seconds = HistogramOpts::new(
            "streamkeeper_request_duration_seconds",
            "Time from receiving a complete request until its response is ready, by API",
        );
        let seconds = seconds.buckets(LATENCY_BUCKETS_SECONDS.to_vec());
        let seconds = register(registry, HistogramVec::new(seconds, &["api"])?)?;

        let errors = Opts::new(
            "streamkeeper_request_errors_total",
            "Responses that contain an error code at any level, by API and error",
        );
        let errors = register(registry, IntCounterVec::new(errors, &["api", "error"])?)?;
        for (api, error) in DISK_ERRORS {
            errors.with_label_values(&[api, error]);
        }

        Ok(Self {
            throttled_seconds: float_counter(
                registry,
                "streamkeeper_throttled_seconds_total",
                "Total time that connections were throttled by client quotas",
            )?,
            connections_blocked_seconds: float_counter(
                registry,
                "streamkeeper_connections_blocked_seconds_total",
                "Time spent at the connection limit, during which new clients wait in the listen queue",
            )?,
            seconds,
            seconds_by_api: vec![OnceLock::new(); APIS_MAX],
            errors,
            malformed: counter(
                registry,
                "streamkeeper_malformed_requests_total",
                "Requests that could not be decoded; their connections were closed",
            )?,
            connections: gauge(registry, "streamkeeper_connections", "Open connections")?,
            connections_max: gauge(
                registry,
                "streamkeeper_connections_max",
                "Connection limit: the lower of max.connections and what the open file limit allows; 0 on a gateway",
            )?,
            connections_total: counter(registry, "streamkeeper_connections_total", "Connections accepted")?,
            connections_rejected: counter(
                registry,
                "streamkeeper_connections_refused_total",
                "Connections closed immediately because of a connection limit",
            )?,
            received_bytes: counter(registry, "streamkeeper_received_bytes_total", "Request bytes received")?,
            sent_bytes: counter(registry, "streamkeeper_sent_bytes_total", "Response bytes sent")?,
        })
    }

    /// Starts timing a request. Each API has its own `number`.
    #[allow(clippy::disallowed_methods, reason = "the duration is only measured and affects no decision")]
    pub fn start(api: &'static str, number: usize) -> RequestTimer {
        RequestTimer { api, number, started: Instant::now() }
    }

    /// Records a request's latency and the names of the error codes in its response.
    pub fn record_response(&self, timer: &RequestTimer, errors: impl IntoIterator<Item = &'static str>) {
        let cached = self.seconds_by_api.get(timer.number).expect("there are fewer APIs than `APIS_MAX`");
        let series = cached.get_or_init(|| self.seconds.with_label_values(&[timer.api]));
        series.observe(timer.started.elapsed().as_secs_f64());
        for error in errors {
            self.errors.with_label_values(&[timer.api, error]).inc();
        }
    }

    /// Counts a request that could not be decoded.
    pub fn record_malformed(&self) {
        self.malformed.inc();
    }

    /// Counts a new connection as open until [`RequestMetrics::disconnected`] is called.
    pub fn connected(&self) {
        self.connections.inc();
        self.connections_total.inc();
    }

    pub fn disconnected(&self) {
        self.connections.dec();
    }

    pub fn set_connection_limit(&self, max: usize) {
        set_saturating(&self.connections_max, max);
    }

    /// Returns the connection limit if it has been reached.
    pub fn reached_connection_limit(&self) -> Option<usize> {
        let max = self.connections_max.get();
        let is_reached = max > 0 && self.connections.get() >= max;
        if is_reached { usize::try_from(max).ok() } else { None }
    }

    /// Counts time spent at the connection limit.
    pub fn record_blocked(&self, time: Duration) {
        self.connections_blocked_seconds.inc_by(time.as_secs_f64());
    }

    /// Counts a connection that was closed because of a connection limit.
    pub fn record_rejected(&self) {
        self.connections_rejected.inc();
    }

    /// Adds time for which a client quota throttled a connection.
    pub fn record_throttled(&self, pause: Duration) {
        self.throttled_seconds.inc_by(pause.as_secs_f64());
    }

    pub fn record_received(&self, bytes: usize) {
        self.received_bytes.inc_by(u64::try_from(bytes).unwrap_or(u64::MAX));
    }

    pub fn record_sent(&self, bytes: usize) {
        self.sent_bytes.inc_by(u64::try_from(bytes).unwrap_or(u64::MAX));
    }
}

/// A request being timed.
pub struct RequestTimer {
    api: &'static str,
    number: usize,
    started: Instant,
}
