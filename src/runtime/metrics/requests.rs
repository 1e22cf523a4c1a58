//! Request and connection metrics.

use std::sync::OnceLock;
use std::time::{Duration, Instant};

use prometheus::Histogram;

use super::table::{LATENCY_BUCKETS, all_series, label_values, metrics, raise, set_saturating};

/// Storage errors and the APIs that can return them.
const DISK_ERRORS: [[&str; 2]; 6] = [
    ["Produce", "KAFKA_STORAGE_ERROR"],
    ["Fetch", "KAFKA_STORAGE_ERROR"],
    ["Fetch", "CORRUPT_MESSAGE"],
    ["ListOffsets", "KAFKA_STORAGE_ERROR"],
    ["ListOffsets", "CORRUPT_MESSAGE"],
    ["CreateTopics", "KAFKA_STORAGE_ERROR"],
];

/// The number of APIs whose series are cached.
const APIS_MAX: usize = 128;

metrics! {
    /// The request and connection metrics. Their label values are the names of supported APIs and of error codes.
    pub struct RequestMetrics {
        pub(super) seconds: HistogramVec["api"] = "streamkeeper_request_duration_seconds",
            "Time from receiving a complete request until its response is ready, by API. A held heartbeat counts as 0", buckets = LATENCY_BUCKETS;
        pub(super) errors: IntCounterVec["api", "error"] = "streamkeeper_request_errors_total",
            "Responses that contain an error code at any level, by API and error", initial = DISK_ERRORS;
        kafka_requests: IntCounterVec["request"] = "kafka_network_requestmetrics_requests_total",
            "Completed requests, by API";
        kafka_errors: IntCounterVec["request", "error"] = "kafka_network_requestmetrics_errors_total",
            "The same counts as streamkeeper_request_errors_total";
        malformed: IntCounter = "streamkeeper_malformed_requests_total",
            "Requests that could not be decoded; their connections were closed";
        pub(super) received_bytes: IntCounter = "streamkeeper_received_bytes_total", "Request bytes received";
        pub(super) sent_bytes: IntCounter = "streamkeeper_sent_bytes_total", "Response bytes sent";

        connections: IntGauge = "streamkeeper_connections", "Open connections";
        connections_by_listener: IntGaugeVec["listener"] = "kafka_server_socket_server_metrics_connection_count",
            "Open connections, by listener";
        connections_max: IntGauge = "streamkeeper_connections_max",
            "Connection limit: the lower of max.connections and what the open file limit allows; 0 on a gateway";
        connections_blocked_seconds: Counter = "streamkeeper_connections_blocked_seconds_total",
            "Time spent at the connection limit, during which new clients wait in the listen queue";
        connections_total: IntCounter = "streamkeeper_connections_total", "Connections accepted";
        connections_rejected: IntCounter = "streamkeeper_connections_refused_total",
            "Connections closed immediately because of a connection limit";
        throttled_seconds: Counter = "streamkeeper_throttled_seconds_total",
            "Total time that connections were throttled by client quotas";
    }
    with {
        /// The series of `seconds` by API number, so that a request needs no lookup by label.
        seconds_by_api: Vec<OnceLock<Histogram>> = vec![OnceLock::new(); APIS_MAX];
    }
}

impl RequestMetrics {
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

    /// Copies the counts of requests and errors to the metrics with Kafka's names, so that a request updates only one.
    pub(super) fn refresh(&self) {
        for series in all_series(&self.seconds) {
            let api = label_values(&series);
            raise(&self.kafka_requests.with_label_values(&api), series.get_histogram().get_sample_count());
        }
        for series in all_series(&self.errors) {
            let labels = label_values(&series);
            raise(&self.kafka_errors.with_label_values(&labels), self.errors.with_label_values(&labels).get());
        }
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

/// A request being timed.
pub struct RequestTimer {
    api: &'static str,
    number: usize,
    started: Instant,
}
