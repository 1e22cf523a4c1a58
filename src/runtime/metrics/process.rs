//! The metrics of the whole process, read on each scrape.

use parking_lot::Mutex;
use prometheus::{Counter, Gauge, IntCounter, IntGauge, Registry};
use streamkeeper_base::line_queue::STDERR;
use streamkeeper_base::platform;

use super::instruments::{counter, float_counter, float_gauge, gauge, set_saturating};

pub(super) struct ProcessMetrics {
    cpu_seconds: Counter,
    resident_bytes: IntGauge,
    virtual_bytes: IntGauge,
    open_fds: IntGauge,
    max_fds: IntGauge,
    threads: IntGauge,
    disk_read_bytes: IntGauge,
    disk_write_bytes: IntGauge,
    start_time_seconds: Gauge,
    dropped_log_lines: IntCounter,
    /// Serializes refreshes. Two concurrent scrapes would otherwise add the same CPU time twice.
    refreshing: Mutex<()>,
}

impl ProcessMetrics {
    pub(super) fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let metrics = Self {
            cpu_seconds: float_counter(
                registry,
                "process_cpu_seconds_total",
                "Total user and system CPU time spent in seconds",
            )?,
            resident_bytes: gauge(registry, "process_resident_memory_bytes", "Resident memory size in bytes")?,
            virtual_bytes: gauge(registry, "process_virtual_memory_bytes", "Virtual memory size in bytes")?,
            open_fds: gauge(registry, "process_open_fds", "Number of open file descriptors")?,
            max_fds: gauge(registry, "process_max_fds", "Maximum number of open file descriptors")?,
            threads: gauge(registry, "process_threads", "Number of OS threads in the process")?,
            disk_read_bytes: gauge(
                registry,
                "kafka_server_kafkaserver_linux_disk_read_bytes",
                "Bytes read from storage devices since startup; 0 except on Linux",
            )?,
            disk_write_bytes: gauge(
                registry,
                "kafka_server_kafkaserver_linux_disk_write_bytes",
                "Bytes written to storage devices since startup; 0 except on Linux",
            )?,
            start_time_seconds: float_gauge(
                registry,
                "process_start_time_seconds",
                "Start time of the process since the unix epoch in seconds",
            )?,
            dropped_log_lines: counter(
                registry,
                "streamkeeper_log_lines_dropped_total",
                "Log lines that were dropped because stderr was not being read",
            )?,
            refreshing: Mutex::new(()),
        };
        metrics.refresh();
        Ok(metrics)
    }

    /// Re-reads the values. A value that the system does not report stays unchanged.
    pub(super) fn refresh(&self) {
        let _guard = self.refreshing.lock();
        let usage = platform::system::usage();
        set(&self.open_fds, usage.open_files);
        set(&self.max_fds, usage.open_files_max);
        set(&self.resident_bytes, usage.resident_bytes);
        set(&self.virtual_bytes, usage.virtual_bytes);
        set(&self.threads, usage.threads);
        set(&self.disk_read_bytes, usage.disk_read_bytes);
        set(&self.disk_write_bytes, usage.disk_write_bytes);
        self.dropped_log_lines.inc_by(STDERR.dropped_count() - self.dropped_log_lines.get());
        if let Some(time) = usage.cpu_time {
            // A counter cannot be set, so add the difference.
            self.cpu_seconds.inc_by((time.as_secs_f64() - self.cpu_seconds.get()).max(0.0));
        }
        if let Some(time) = usage.start_time {
            self.start_time_seconds.set(time.as_secs_f64());
        }
    }
}

fn set(gauge: &IntGauge, value: Option<u64>) {
    if let Some(value) = value {
        set_saturating(gauge, value);
    }
}

#[cfg(test)]
mod tests {
    #[cfg(target_os = "linux")]
    #[test]
    fn reads_process_metrics() {
        let registry = super::Registry::new();
        let metrics = super::ProcessMetrics::register(&registry).unwrap();
        assert!(metrics.resident_bytes.get() > 100_000);
        assert!(metrics.threads.get() >= 1);
        assert!(metrics.virtual_bytes.get() > metrics.resident_bytes.get());
        assert!(metrics.open_fds.get() >= 1);
        assert!(metrics.max_fds.get() > metrics.open_fds.get());
        assert!(metrics.start_time_seconds.get() > 1_600_000_000.0);
    }
}
