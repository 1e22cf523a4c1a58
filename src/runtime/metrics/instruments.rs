//! Creates, registers and sets single metrics.

use prometheus::core::Collector;
use prometheus::{Counter, Gauge, Histogram, HistogramOpts, IntCounter, IntGauge, IntGaugeVec, Opts, Registry};

/// Bucket bounds in seconds, from 50 microseconds to 5 seconds.
pub(super) const LATENCY_BUCKETS_SECONDS: &[f64] =
    &[0.000_05, 0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0];

/// Registers `metric` and returns the handle with which to update it.
pub(super) fn register<M: Collector + Clone + 'static>(registry: &Registry, metric: M) -> Result<M, prometheus::Error> {
    registry.register(Box::new(metric.clone()))?;
    Ok(metric)
}

pub(super) fn gauge(registry: &Registry, name: &str, help: &str) -> Result<IntGauge, prometheus::Error> {
    register(registry, IntGauge::new(name, help)?)
}

pub(super) fn float_gauge(registry: &Registry, name: &str, help: &str) -> Result<Gauge, prometheus::Error> {
    register(registry, Gauge::new(name, help)?)
}

pub(super) fn counter(registry: &Registry, name: &str, help: &str) -> Result<IntCounter, prometheus::Error> {
    register(registry, IntCounter::new(name, help)?)
}

pub(super) fn float_counter(registry: &Registry, name: &str, help: &str) -> Result<Counter, prometheus::Error> {
    register(registry, Counter::new(name, help)?)
}

pub(super) fn histogram(registry: &Registry, name: &str, help: &str) -> Result<Histogram, prometheus::Error> {
    let options = HistogramOpts::new(name, help).buckets(LATENCY_BUCKETS_SECONDS.to_vec());
    register(registry, Histogram::with_opts(options)?)
}

/// The name that Kafka's JMX exporter gives a metric of the group coordinator.
pub(super) fn kafka_name(name: &str) -> String {
    format!("kafka_server_group_coordinator_metrics_{name}")
}

/// Registers a metric of the group coordinator with one gauge per label value, so that every series exists from the
/// first scrape.
pub(super) fn labelled<const N: usize>(
    registry: &Registry,
    name: &str,
    help: &str,
    label: &str,
    values: [&str; N],
) -> Result<[IntGauge; N], prometheus::Error> {
    let gauges = register(registry, IntGaugeVec::new(Opts::new(kafka_name(name), help), &[label])?)?;
    Ok(values.map(|value| gauges.with_label_values(&[value])))
}

/// Sets a gauge to an unsigned value, or to `i64::MAX` if the value is larger.
pub(super) fn set_saturating(gauge: &IntGauge, value: impl TryInto<i64>) {
    gauge.set(value.try_into().unwrap_or(i64::MAX));
}
