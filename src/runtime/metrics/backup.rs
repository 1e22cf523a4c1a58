//! Backup metrics.

use streamkeeper_base::types::TimestampMs;

use super::table::metrics;

metrics! {
    pub struct BackupMetrics {
        last_success_seconds: IntGauge = "streamkeeper_last_backup_timestamp_seconds",
            "Unix time at which the last complete backup began, or 0 if there has been none";
        is_enabled: IntGauge = "streamkeeper_backup_enabled",
            "1 if http.backup.enable is set or a backup has ever started, otherwise 0";
        has_failed: IntGauge = "streamkeeper_backup_failed",
            "1 if the last backup failed or was interrupted, otherwise 0";
        failures: IntCounter = "streamkeeper_backup_failures_total", "Backups that failed or were interrupted";
        corrupt_files: IntCounter = "streamkeeper_backup_corrupt_files_total",
            "Corrupt files that backups have found, on the broker or in the backup directory";
    }
}

impl BackupMetrics {
    pub fn set_enabled(&self) {
        self.is_enabled.set(1);
    }

    /// Sets the outcomes that the data directory remembers.
    pub fn set_status(&self, last_success: Option<TimestampMs>, has_failed: bool) {
        self.last_success_seconds.set(last_success.unwrap_or_default().0 / 1000);
        self.has_failed.set(i64::from(has_failed));
        if has_failed || last_success.is_some() {
            self.set_enabled();
        }
    }

    pub fn record_success(&self, began: TimestampMs, corrupt_files: u32) {
        self.set_status(Some(began), false);
        self.corrupt_files.inc_by(corrupt_files.into());
    }

    /// A failure is superseded if a backup that began later has succeeded.
    pub fn record_failure(&self, is_superseded: bool) {
        if !is_superseded {
            self.has_failed.set(1);
        }
        self.failures.inc();
    }
}
