//! The metrics of the whole process, read on each scrape.
use parking_lot::Mutex;
use prometheus::IntGauge;
use streamkeeper_platform::line_queue::STDERR;

use super::table::{metrics, raise, raise_seconds, set_saturating};

metrics! {
    pub(super) struct ProcessMetrics {
        pub(super) cpu_seconds: Counter = "process_cpu_seconds_total",
            "Total user and system CPU time spent in seconds";
        resident_bytes: IntGauge = "process_resident_memory_bytes", "Resident memory size in bytes";
        virtual_bytes: IntGauge = "process_virtual_memory_bytes", "Virtual memory size in bytes";
        open_fds: IntGauge = "process_open_fds", "Number of open file descriptors";
        max_fds: IntGauge = "process_max_fds", "Maximum number of open file descriptors";
        threads: IntGauge = "process_threads", "Number of OS threads in the process";
        disk_read_bytes: IntGauge = "kafka_server_kafkaserver_linux_disk_read_bytes",
            "Bytes read from storage devices since startup; 0 except on Linux";
        disk_write_bytes: IntGauge = "kafka_server_kafkaserver_linux_disk_write_bytes",
            "Bytes written to storage devices since startup; 0 except on Linux";
        start_time_seconds: Gauge = "process_start_time_seconds",
            "Start time of the process since the unix epoch in seconds";
        dropped_log_lines: IntCounter = "streamkeeper_log_lines_dropped_total",
            "Log lines that were dropped because stderr was not being read";
    }
    with {
        /// Serializes refreshes. Two concurrent scrapes would otherwise add the same CPU time twice.
        refreshing: Mutex<()> = Mutex::new(());
    }
}

impl ProcessMetrics {
    /// Re-reads the values. A value that the system does not report stays unchanged.
    pub(super) fn refresh(&self) {
        let _guard = self.refreshing.lock();
        let usage = streamkeeper_platform::system::usage();
        set(&self.open_fds, usage.open_files);
        set(&self.max_fds, usage.open_files_max);
        set(&self.resident_bytes, usage.resident_bytes);
        set(&self.virtual_bytes, usage.virtual_bytes);
        set(&self.threads, usage.threads);
        set(&self.disk_read_bytes, usage.disk_read_bytes);
        set(&self.disk_write_bytes, usage.disk_write_bytes);
        raise(&self.dropped_log_lines, STDERR.dropped_count());
        if let Some(time) = usage.cpu_time {
            raise_seconds(&self.cpu_seconds, time);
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
        let metrics = super::ProcessMetrics::new().unwrap();
        metrics.refresh();
        assert!(metrics.resident_bytes.get() > 100_000);
        assert!(metrics.threads.get() >= 1);
        assert!(metrics.virtual_bytes.get() > metrics.resident_bytes.get());
        assert!(metrics.open_fds.get() >= 1);
        assert!(metrics.max_fds.get() > metrics.open_fds.get());
        assert!(metrics.start_time_seconds.get() > 1_600_000_000.0);
    }
}
