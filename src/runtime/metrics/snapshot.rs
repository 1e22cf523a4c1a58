//! The metrics as the web UI shows them.

use std::collections::BTreeMap;

use prometheus::proto::{Bucket, Counter, Gauge, Metric, MetricType};
use serde::Serialize;
use streamkeeper_platform::budget::Purpose;

use super::Metrics;
use super::table::{all_series, label_values};

/// The current metric values. Counters are totals since startup.
#[derive(Debug, Default, Serialize)]
pub struct MetricsSnapshot {
    /// Counters and gauges without labels, by name.
    values: BTreeMap<String, f64>,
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

#[derive(Debug, Serialize)]
struct PoolSnapshot {
    pool: &'static str,
    limit_bytes: usize,
    used_bytes: usize,
    waiting: usize,
    waits: u64,
    wait_seconds: f64,
}

impl Metrics {
    /// Collects all unlabelled metrics, the request latencies and errors, and the memory pools.
    pub fn snapshot(&self) -> MetricsSnapshot {
        let mut snapshot = MetricsSnapshot {
            requests: all_series(&self.requests.seconds)
                .map(|series| (label_values(&series).concat(), summarize(&series)))
                .collect(),
            errors: all_series(&self.requests.errors).filter_map(|series| error_count(&series)).collect(),
            memory: Purpose::ALL.into_iter().filter_map(|purpose| self.pool_snapshot(purpose)).collect(),
            ..MetricsSnapshot::default()
        };
        snapshot.errors.sort_by(|left, right| (&left.api, &left.error).cmp(&(&right.api, &right.error)));
        for family in self.gather() {
            for series in family.get_metric().iter().filter(|series| series.get_label().is_empty()) {
                let name = family.name().to_owned();
                match family.get_field_type() {
                    MetricType::COUNTER => _ = snapshot.values.insert(name, series.get_counter().value()),
                    MetricType::GAUGE => _ = snapshot.values.insert(name, series.get_gauge().value()),
                    MetricType::HISTOGRAM => _ = snapshot.durations.insert(name, summarize(series)),
                    MetricType::SUMMARY | MetricType::UNTYPED => {}
                }
            }
        }
        snapshot
    }

    /// The counters whose rates the web UI plots.
    #[allow(clippy::cast_precision_loss, reason = "the values are only plotted")]
    pub fn totals(&self) -> [(&'static str, f64); 6] {
        self.process.refresh();
        let requests = all_series(&self.requests.seconds).map(|series| series.get_histogram().get_sample_count());
        [
            ("requests", requests.sum::<u64>() as f64),
            ("errors", all_series(&self.requests.errors).map(|series| series.get_counter().value()).sum()),
            ("received_bytes", self.requests.received_bytes.get() as f64),
            ("sent_bytes", self.requests.sent_bytes.get() as f64),
            ("journal_bytes", self.journal.written_bytes.get() as f64),
            ("cpu_seconds", self.process.cpu_seconds.get()),
        ]
    }

    fn pool_snapshot(&self, purpose: Purpose) -> Option<PoolSnapshot> {
        let usage = self.memory.usage(purpose)?;
        Some(PoolSnapshot {
            pool: purpose.name(),
            limit_bytes: usage.capacity,
            used_bytes: usage.used,
            waiting: usage.waiting,
            waits: usage.waits,
            wait_seconds: usage.waited.as_secs_f64(),
        })
    }
}

/// Returns `None` for an error that has not occurred.
fn error_count(series: &Metric) -> Option<ErrorCount> {
    let [api, error] = series.get_label() else { return None };
    let count = series.get_counter().value();
    (count > 0.0).then(|| ErrorCount { api: api.value().to_owned(), error: error.value().to_owned(), count })
}

fn summarize(series: &Metric) -> DurationSummary {
    let histogram = series.get_histogram();
    let count = histogram.get_sample_count();
    let p99_rank = count - count / 100;
    let bucket = histogram.get_bucket().iter().find(|bucket| bucket.cumulative_count() >= p99_rank);
    DurationSummary { count, seconds: histogram.get_sample_sum(), p99_seconds: bucket.map(Bucket::upper_bound) }
}

/// `prometheus` has `get_value` on these types, but `value` instead if its default feature `protobuf` is on. A program
/// that embeds the coordinator can turn that on. An inherent method takes precedence, so this supplies the missing one.
#[allow(dead_code, reason = "which method is used depends on that feature")]
trait Value {
    fn value(&self) -> f64;

    fn get_value(&self) -> f64 {
        self.value()
    }
}

impl Value for Counter {
    fn value(&self) -> f64 {
        self.get_value()
    }
}

impl Value for Gauge {
    fn value(&self) -> f64 {
        self.get_value()
    }
}
