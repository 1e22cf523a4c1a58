//! Request and connection metrics.

use std::sync::OnceLock;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use prometheus::core::Collector;
use prometheus::proto::{LabelPair, Metric};
use prometheus::{
    Counter, CounterVec, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec,
    Opts, Registry,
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
    kafka_names: Mutex<KafkaNames>,
    malformed: IntCounter,
    connections: IntGauge,
    connections_by_listener: IntGaugeVec,
    connections_max: IntGauge,
    connections_blocked_seconds: Counter,
    connections_total: IntCounter,
    connections_rejected: IntCounter,
    received_bytes: IntCounter,
    sent_bytes: IntCounter,
    throttled_seconds: Counter,
}

/// The counts of requests and errors under Kafka's names. A scrape copies them, so that a request counts only once.
struct KafkaNames {
    requests: CounterVec,
    errors: CounterVec,
}

impl KafkaNames {
    fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let requests = Opts::new("kafka_network_requestmetrics_requests_total", "Completed requests, by API");
        let errors = Opts::new(
            "kafka_network_requestmetrics_errors_total",
            "The same counts as streamkeeper_request_errors_total",
        );
        Ok(Self {
            requests: register(registry, CounterVec::new(requests, &["request"])?)?,
            errors: register(registry, CounterVec::new(errors, &["request", "error"])?)?,
        })
    }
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

        let by_listener =
            Opts::new("kafka_server_socket_server_metrics_connection_count", "Open connections, by listener");

        Ok(Self {
            kafka_names: Mutex::new(KafkaNames::register(registry)?),
            connections_by_listener: register(registry, IntGaugeVec::new(by_listener, &["listener"])?)?,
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

    /// Records a request's latency and the names of the error codes in its response. Returns whether there are any.
    pub fn record_response(&self, timer: &RequestTimer, errors: impl IntoIterator<Item = &'static str>) -> bool {
        let cached = self.seconds_by_api.get(timer.number).expect("there are fewer APIs than `APIS_MAX`");
        let series = cached.get_or_init(|| self.seconds.with_label_values(&[timer.api]));
        series.observe(timer.started.elapsed().as_secs_f64());
        let mut has_errors = false;
        for error in errors {
            self.errors.with_label_values(&[timer.api, error]).inc();
            has_errors = true;
        }
        has_errors
    }

    /// Updates the counts that have Kafka's names.
    #[allow(clippy::cast_precision_loss, reason = "Prometheus stores every value as a float")]
    pub(super) fn refresh(&self) {
        let kafka_names = self.kafka_names.lock();
        copy_series(&self.seconds, &kafka_names.requests, |series| series.get_histogram().get_sample_count() as f64);
        copy_series(&self.errors, &kafka_names.errors, |series| series.get_counter().get_value());
    }

    /// Changes the number of open connections of a listener.
    pub fn add_to_listener(&self, listener: &str, change: i64) {
        self.connections_by_listener.with_label_values(&[listener]).add(change);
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

/// Raises each series of `to` to the value of the series of `from` that has the same label values.
fn copy_series(from: &dyn Collector, to: &CounterVec, value: fn(&Metric) -> f64) {
    for family in from.collect() {
        for series in family.get_metric() {
            let labels: Vec<&str> = series.get_label().iter().map(LabelPair::value).collect();
            let counter = to.with_label_values(&labels);
            counter.inc_by((value(series) - counter.get()).max(0.0));
        }
    }
}

/// A request being timed.
pub struct RequestTimer {
    api: &'static str,
    number: usize,
    started: Instant,
}
