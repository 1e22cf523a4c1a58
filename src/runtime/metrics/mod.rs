//! Prometheus metrics. Each metric is one row of a table in this module, with its type, labels, name and help text.
//!
//! A metric gets its value in one of three ways:
//!
//! - The code that observes an event updates the metric.
//! - A scrape copies a value that is counted elsewhere, in the `refresh` method of the metric's table.
//! - A scrape writes it directly from a sample, if clients control its label values. The console has these metrics.
//!
//! A metric that also exists in Kafka has the name that Kafka's JMX exporter gives it, so existing dashboards work.
//! Other metrics start with `streamkeeper_`. `metrics/README.md` lists all metrics with their units, and a test keeps
//! it in sync with the tables.

mod authentication;
mod backup;
mod gateway;
mod groups;
mod memory;
mod process;
mod requests;
mod schema_registry;
mod snapshot;
mod storage;
mod table;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use parking_lot::Mutex;
pub use prometheus::core::Collector;
use prometheus::core::Desc;
use prometheus::proto::MetricFamily;
use prometheus::{Registry, TextEncoder};

use authentication::AuthenticationMetrics;
use backup::BackupMetrics;
pub use gateway::GatewayMetrics;
pub(crate) use groups::GroupCounts;
use groups::GroupMetrics;
use memory::MemoryMetrics;
use process::ProcessMetrics;
pub use requests::{RequestMetrics, RequestTimer};
use schema_registry::SchemaRegistryMetrics;
use storage::{CompactionMetrics, DiskMetrics, JournalMetrics, StoreMetrics};
use table::{Collectors, metrics, set_saturating};

metrics! {
    struct StartupMetrics {
        build_info: IntGaugeVec["version"] = "streamkeeper_build_info", "Always 1; the label holds the version";
        load_seconds: Gauge = "streamkeeper_load_duration_seconds", "Time taken to load the data directory at startup";
        loaded_records: IntGauge = "streamkeeper_loaded_records", "Keys loaded at startup";
    }
}

/// All metrics of one broker.
pub struct Metrics {
    /// The metrics that a scrape exports.
    registry: Registry,
    /// Serializes refreshes. Two concurrent scrapes would otherwise add the same difference to a counter twice.
    refreshing: Mutex<()>,
    process: ProcessMetrics,
    startup: StartupMetrics,
    pub requests: RequestMetrics,
    pub authentication: AuthenticationMetrics,
    pub(crate) groups: GroupMetrics,
    pub journal: JournalMetrics,
    pub(crate) store: StoreMetrics,
    pub disk: DiskMetrics,
    pub compaction: CompactionMetrics,
    pub(crate) memory: MemoryMetrics,
    pub backup: BackupMetrics,
    pub schema_registry: SchemaRegistryMetrics,
}

impl Metrics {
    /// Creates a broker's metrics, all at zero.
    ///
    /// # Errors
    /// Fails if two metrics share a name, which is a bug that would show at every startup.
    pub fn new() -> Result<Self, prometheus::Error> {
        Self::exporting(Self::storage_collectors)
    }

    /// Creates a gateway's metrics: the broker metrics without those for storage and memory, plus the gateway's own.
    ///
    /// # Errors
    /// See [`Metrics::new`].
    pub fn for_gateway() -> Result<(Self, GatewayMetrics), prometheus::Error> {
        let gateway = GatewayMetrics::new()?;
        Ok((Self::exporting(|_| gateway.collectors())?, gateway))
    }

    /// Creates all metrics. A scrape exports those of the process, the common ones, and `others`.
    fn exporting(others: impl FnOnce(&Self) -> Collectors) -> Result<Self, prometheus::Error> {
        let metrics = Self {
            registry: Registry::new(),
            refreshing: Mutex::new(()),
            process: ProcessMetrics::new()?,
            startup: StartupMetrics::new()?,
            requests: RequestMetrics::new()?,
            authentication: AuthenticationMetrics::new()?,
            groups: GroupMetrics::new()?,
            journal: JournalMetrics::new()?,
            store: StoreMetrics::new()?,
            disk: DiskMetrics::new()?,
            compaction: CompactionMetrics::new()?,
            memory: MemoryMetrics::new()?,
            backup: BackupMetrics::new()?,
            schema_registry: SchemaRegistryMetrics::new()?,
        };
        metrics.startup.build_info.with_label_values(&[env!("CARGO_PKG_VERSION")]).set(1);
        for collector in concat([metrics.process.collectors(), metrics.common_collectors(), others(&metrics)]) {
            metrics.registry.register(collector)?;
        }
        Ok(metrics)
    }

    /// The metrics that both a broker and a gateway have, apart from those of the process.
    fn common_collectors(&self) -> Collectors {
        concat([
            self.startup.collectors(),
            self.requests.collectors(),
            self.authentication.collectors(),
            self.groups.collectors(),
            self.journal.collectors(),
        ])
    }

    /// The metrics that a gateway lacks.
    fn storage_collectors(&self) -> Collectors {
        concat([
            self.store.collectors(),
            self.disk.collectors(),
            self.compaction.collectors(),
            self.memory.collectors(),
            self.backup.collectors(),
            self.schema_registry.collectors(),
        ])
    }

    /// Returns a collector for the registry of a program that embeds the coordinator. It omits the metrics of the
    /// process, because the program may have registered the same names.
    pub fn collector(self: &Arc<Self>) -> Box<dyn Collector> {
        let collectors = concat([self.common_collectors(), self.storage_collectors()]);
        Box::new(EmbeddedCollector { metrics: Arc::clone(self), collectors })
    }

    /// Records the duration of the startup load and the number of keys loaded.
    pub fn record_load(&self, seconds: f64, records: usize) {
        self.startup.load_seconds.set(seconds);
        set_saturating(&self.startup.loaded_records, records);
    }

    /// Encodes all metrics in the Prometheus text format.
    ///
    /// # Errors
    /// Fails if a metric cannot be encoded, which is a bug.
    pub fn text(&self) -> Result<String, prometheus::Error> {
        let text = TextEncoder::new().encode_to_string(&self.gather())?;
        // Kafka's names end in `_count`, a suffix that Prometheus reserves for histograms. Export these metrics as
        // untyped, as Kafka's exporter does.
        Ok(text.replace("_count gauge\n", "_count untyped\n"))
    }

    /// The current values of the exported metrics, sorted by name and labels.
    fn gather(&self) -> Vec<MetricFamily> {
        self.process.refresh();
        self.refresh();
        self.registry.gather()
    }

    /// Copies the values that are counted elsewhere, apart from those of the process.
    fn refresh(&self) {
        let _guard = self.refreshing.lock();
        self.requests.refresh();
        self.groups.refresh();
        self.memory.refresh();
    }
}

fn concat(tables: impl IntoIterator<Item = Collectors>) -> Collectors {
    tables.into_iter().flatten().collect()
}

/// See [`Metrics::collector`].
struct EmbeddedCollector {
    metrics: Arc<Metrics>,
    collectors: Collectors,
}

impl Collector for EmbeddedCollector {
    fn desc(&self) -> Vec<&Desc> {
        self.collectors.iter().flat_map(|collector| collector.desc()).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        self.metrics.refresh();
        self.collectors.iter().flat_map(|collector| collector.collect()).collect()
    }
}
