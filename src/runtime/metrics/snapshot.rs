//! A JSON-serializable snapshot of the metrics, for the web UI.

use std::collections::BTreeMap;

use prometheus::proto::{Histogram, Metric, MetricType};
use serde::Serialize;

use super::Metrics;
use super::memory::PoolSnapshot;

/// The current metric values. Counters are totals since startup.
#[derive(Debug, Default, Serialize)]
pub struct MetricsSnapshot {
    /// Counters and gauges without labels, by name.
    pub(crate) values: BTreeMap<String, f64>,
    /// Histograms without labels, by name.
    durations: BTreeMap<String, DurationSummary>,
    /// Request latencies by API.
    requests: BTreeMap<String, DurationSummary>,
    errors: Vec<ErrorCount>,
    memory: Vec<PoolSnapshot>,
}

#[derive(Debug, Serialize)]
struct DurationSummary {
    count: u64,
    seconds: f64,
    /// The upper bound of the bucket that contains the 99th percentile, or `None` if the percentile is above the last
    /// bucket.
    p99_seconds: Option<f64>,
}

#[derive(Debug, Serialize)]
struct ErrorCount {
    api: String,
    error: String,
    count: f64,
}

impl Metrics {
    /// Collects all unlabelled metrics, the request latencies and errors, and the memory pools.
    pub fn snapshot(&self) -> MetricsSnapshot {
        self.process.refresh();
        let mut snapshot = MetricsSnapshot { memory: self.memory.refresh(), ..MetricsSnapshot::default() };
        for family in self.registry.gather() {
            for metric in family.get_metric() {
                snapshot.add(family.name(), family.get_field_type(), metric);
            }
        }
        snapshot
    }
}

impl MetricsSnapshot {
    /// The counters whose rates the web UI plots.
    #[allow(clippy::cast_precision_loss, reason = "the values are only plotted")]
    pub fn totals(&self) -> [(&'static str, f64); 6] {
        let value = |name: &str| self.values.get(name).copied().unwrap_or_default();
        [
            ("requests", self.requests.values().map(|durations| durations.count).sum::<u64>() as f64),
            ("errors", self.errors.iter().map(|errors| errors.count).sum()),
            ("received_bytes", value("streamkeeper_received_bytes_total")),
            ("sent_bytes", value("streamkeeper_sent_bytes_total")),
            ("journal_bytes", value("streamkeeper_journal_written_bytes_total")),
            ("cpu_seconds", value("process_cpu_seconds_total")),
        ]
    }

    fn add(&mut self, name: &str, kind: MetricType, metric: &Metric) {
        let counter_value = metric.get_counter().get_value();
        match (name, kind, metric.get_label()) {
            (_, MetricType::COUNTER, []) => {
                self.values.insert(name.to_owned(), counter_value);
            }
            (_, MetricType::GAUGE, []) => {
                self.values.insert(name.to_owned(), metric.get_gauge().get_value());
            }
            (_, MetricType::HISTOGRAM, []) => {
                self.durations.insert(name.to_owned(), summarize(metric.get_histogram()));
            }
            ("streamkeeper_request_duration_seconds", _, [api]) => {
                self.requests.insert(api.value().to_owned(), summarize(metric.get_histogram()));
            }
            ("streamkeeper_request_errors_total", _, [api, error]) if counter_value > 0.0 => {
                self.errors.push(ErrorCount {
                    api: api.value().to_owned(),
                    error: error.value().to_owned(),
                    count: counter_value,
                });
            }
            _ => {}
        }
    }
}

fn summarize(histogram: &Histogram) -> DurationSummary {
    let count = histogram.get_sample_count();
    let p99_rank = count - count / 100;
    let bucket = histogram.get_bucket().iter().find(|bucket| bucket.cumulative_count() >= p99_rank);
    let p99_seconds = bucket.map(prometheus::proto::Bucket::upper_bound);
    DurationSummary { count, seconds: histogram.get_sample_sum(), p99_seconds }
}
