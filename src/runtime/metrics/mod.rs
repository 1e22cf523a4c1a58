//! Prometheus metrics. Every metric is defined in this module and updated by the code that observes the event.
//!
//! A metric that also exists in Kafka has the name that Kafka's JMX exporter gives it, so existing dashboards work.
//! Other metrics start with `streamkeeper_`. Label values come from fixed sets, except in [`sampled`].
//! `metrics/README.md` lists all metrics with their units, and a test keeps it in sync with the registry.

mod authentication;
mod backup;
mod compaction;
mod disk;
mod gateway;
mod groups;
mod instruments;
mod memory;
mod process;
mod requests;
pub mod sampled;
mod schema_registry;
mod shares;
mod snapshot;
mod states;
#[cfg(test)]
mod tests;

use std::time::{Duration, Instant};

use prometheus::{Gauge, Histogram, HistogramOpts, HistogramVec, IntCounter, IntGauge, Opts, Registry, TextEncoder};
use streamkeeper_storage::store::StoreHealth;

use backup::BackupMetrics;
use compaction::CompactionMetrics;
use disk::DiskMetrics;
pub use gateway::GatewayMetrics;
use groups::GroupMetrics;
pub(crate) use groups::{CLASSIC_STATES, CONSUMER_STATES, GroupCounts, PROTOCOLS, STREAMS_STATES};
use instruments::{counter, float_gauge, gauge, histogram, register, set_saturating};
use process::ProcessMetrics;
pub use requests::{RequestMetrics, RequestTimer};
use schema_registry::SchemaRegistryMetrics;
pub(crate) use shares::ShareCounts;
pub use states::StateNames;

/// All metrics of one broker.
pub struct Metrics {
    registry: Registry,
    pub requests: RequestMetrics,
    pub authentication: authentication::AuthenticationMetrics,
    pub disk: DiskMetrics,
    pub(crate) memory: memory::MemoryMetrics,
    groups: GroupMetrics,
    time_to_stable: HistogramVec,
    journal_syncs: TimedOperation,
    journal_group_commits: IntCounter,
    journal_entries: IntCounter,
    journal_bytes: IntCounter,
    journal_live_bytes: IntGauge,
    checkpoints: TimedOperation,
    was_store_rebuilt: IntGauge,
    lacks_second_copy: IntGauge,
    pub(crate) backup: BackupMetrics,
    pub(crate) compaction: CompactionMetrics,
    pub schema_registry: SchemaRegistryMetrics,
    load_seconds: Gauge,
    loaded_records: IntGauge,
    process: ProcessMetrics,
}

impl Metrics {
    /// Creates a registry with every metric at zero.
    ///
    /// # Errors
    /// Fails if two metrics share a name, which is a bug that would show at every startup.
    pub fn new() -> Result<Self, prometheus::Error> {
        let registry = Registry::new();
        Self::register(registry.clone(), &registry)
    }

    /// Registers the storage and memory metrics in `storage_registry`, and the others in `registry`. Only `registry` is
    /// exported. A broker passes the same registry twice, and a gateway passes a separate `storage_registry` to hide
    /// those metrics.
    #[allow(clippy::too_many_lines, reason = "a list of metrics")]
    fn register(registry: Registry, storage_registry: &Registry) -> Result<Self, prometheus::Error> {
        register_build_info(&registry)?;
        Ok(Self {
            requests: RequestMetrics::register(&registry)?,
            authentication: authentication::AuthenticationMetrics::register(&registry)?,
            disk: DiskMetrics::register(storage_registry)?,
            memory: memory::MemoryMetrics::register(storage_registry)?,
            groups: GroupMetrics::register(&registry)?,
            time_to_stable: time_to_stable(&registry)?,
            journal_syncs: TimedOperation {
                seconds: histogram(
                    &registry,
                    "streamkeeper_journal_sync_duration_seconds",
                    "Duration of journal fsyncs",
                )?,
                running: gauge(
                    &registry,
                    "streamkeeper_journal_sync_running",
                    "1 while a journal fsync is in progress, otherwise 0",
                )?,
            },
            journal_group_commits: counter(
                &registry,
                "streamkeeper_journal_rounds_total",
                "Group commits written to the journal",
            )?,
            journal_entries: counter(
                &registry,
                "streamkeeper_journal_entries_total",
                "Entries (atomic state changes) written to the journal",
            )?,
            journal_bytes: counter(
                &registry,
                "streamkeeper_journal_written_bytes_total",
                "Bytes of keys, values and batches written to the journal",
            )?,
            journal_live_bytes: gauge(
                storage_registry,
                "streamkeeper_journal_live_bytes",
                "Maximum number of journal bytes that a restart would replay",
            )?,
            checkpoints: TimedOperation {
                seconds: histogram(
                    storage_registry,
                    "streamkeeper_checkpoint_duration_seconds",
                    "Duration of checkpoints, including the segment syncs and the writes to the KV store and its second copy",
                )?,
                running: gauge(
                    storage_registry,
                    "streamkeeper_checkpoint_running",
                    "1 while a checkpoint is in progress, otherwise 0",
                )?,
            },
            was_store_rebuilt: gauge(
                storage_registry,
                "streamkeeper_state_rebuilt",
                "1 if the last startup found the KV store damaged and rebuilt it from its second copy, otherwise 0",
            )?,
            lacks_second_copy: gauge(
                storage_registry,
                "streamkeeper_state_copy_failed",
                "1 while the second copy of the KV store cannot be written, otherwise 0",
            )?,
            backup: BackupMetrics::register(storage_registry)?,
            compaction: CompactionMetrics::register(storage_registry)?,
            schema_registry: SchemaRegistryMetrics::register(storage_registry)?,
            load_seconds: float_gauge(
                &registry,
                "streamkeeper_load_duration_seconds",
                "Time taken to load the data directory at startup",
            )?,
            loaded_records: gauge(&registry, "streamkeeper_loaded_records", "Keys loaded at startup")?,
            process: ProcessMetrics::register(&registry)?,
            registry,
        })
    }

    /// Updates the group and offset metrics.
    pub(crate) fn set_group_counts(&self, counts: &GroupCounts) {
        self.groups.update(counts);
    }

    /// Records how long a group took to become stable.
    pub(crate) fn record_time_to_stable(&self, protocol: &str, after_ms: i64) {
        let after = Duration::from_millis(after_ms.try_into().unwrap_or(0));
        self.time_to_stable.with_label_values(&[protocol]).observe(after.as_secs_f64());
    }

    /// Starts timing a journal fsync.
    pub(crate) fn time_journal_sync(&self) -> Timing<'_> {
        Timing::start(&self.journal_syncs)
    }

    /// Starts timing a checkpoint.
    pub(crate) fn time_checkpoint(&self) -> Timing<'_> {
        Timing::start(&self.checkpoints)
    }

    pub(crate) fn set_store_health(&self, health: StoreHealth) {
        self.was_store_rebuilt.set(i64::from(health.was_rebuilt));
        self.lacks_second_copy.set(i64::from(health.lacks_second_copy));
    }

    pub(crate) fn record_group_commit(&self, entries: usize, bytes: u64) {
        self.journal_group_commits.inc();
        self.journal_entries.inc_by(u64::try_from(entries).unwrap_or(u64::MAX));
        self.journal_bytes.inc_by(bytes);
    }

    pub(crate) fn set_journal_live_bytes(&self, live_bytes: u64) {
        set_saturating(&self.journal_live_bytes, live_bytes);
    }

    /// Records the duration of the startup load and the number of keys loaded.
    pub fn record_load(&self, seconds: f64, records: usize) {
        self.load_seconds.set(seconds);
        set_saturating(&self.loaded_records, records);
    }

    /// Encodes all metrics in the Prometheus text format, with the given naming style for group states.
    ///
    /// # Errors
    /// See [`Metrics::text`].
    pub fn text_with(&self, names: StateNames) -> Result<String, prometheus::Error> {
        self.text().map(|text| states::with_names(&text, names))
    }

    /// Encodes all metrics in the Prometheus text format.
    ///
    /// # Errors
    /// Fails if a metric cannot be encoded, which is a bug.
    pub fn text(&self) -> Result<String, prometheus::Error> {
        self.process.refresh();
        self.memory.refresh();
        self.requests.refresh();
        let text = TextEncoder::new().encode_to_string(&self.registry.gather())?;
        // Kafka's names end in `_count`, a suffix that Prometheus reserves for histograms. Export these metrics as
        // untyped, as Kafka's exporter does.
        Ok(text.replace("_count gauge\n", "_count untyped\n"))
    }
}

fn register_build_info(registry: &Registry) -> Result<(), prometheus::Error> {
    let version = Opts::new("streamkeeper_build_info", "Always 1; the label holds the version")
        .const_label("version", env!("CARGO_PKG_VERSION"));
    let build_info = IntGauge::with_opts(version)?;
    build_info.set(1);
    registry.register(Box::new(build_info))
}

/// Metrics for an operation that never runs concurrently and may hang.
struct TimedOperation {
    seconds: Histogram,
    running: IntGauge,
}

/// A measurement in progress. Dropping it without calling [`Timing::done`] records no duration.
pub(crate) struct Timing<'a> {
    timed: &'a TimedOperation,
    started: Instant,
}

impl<'a> Timing<'a> {
    #[allow(clippy::disallowed_methods, reason = "the duration is only measured and affects no decision")]
    fn start(timed: &'a TimedOperation) -> Self {
        timed.running.set(1);
        Self { timed, started: Instant::now() }
    }

    /// Records the elapsed time.
    pub(crate) fn done(self) {
        self.timed.seconds.observe(self.started.elapsed().as_secs_f64());
    }
}

impl Drop for Timing<'_> {
    fn drop(&mut self) {
        self.timed.running.set(0);
    }
}

fn time_to_stable(registry: &Registry) -> Result<HistogramVec, prometheus::Error> {
    let help = "Time from when a group was last stable or empty until it becomes stable";
    let options = HistogramOpts::new("streamkeeper_group_time_to_stable_seconds", help)
        .buckets(vec![0.1, 0.5, 1.0, 2.5, 5.0, 10.0, 20.0, 60.0, 300.0, 1800.0]);
    let histogram = HistogramVec::new(options, &["protocol"])?;
    // Create each series now, so that it exists from the first scrape.
    for protocol in PROTOCOLS {
        histogram.with_label_values(&[protocol]);
    }
    register(registry, histogram)
}
