//! Disk space metrics.

use prometheus::{IntGauge, Registry};

use super::instruments::{gauge, set_saturating};

pub struct DiskMetrics {
    usable_bytes: IntGauge,
    floor_bytes: IntGauge,
    is_low: IntGauge,
    spool_bytes: IntGauge,
}

impl DiskMetrics {
    pub(super) fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        Ok(Self {
            usable_bytes: gauge(
                registry,
                "streamkeeper_disk_free_bytes",
                "Free bytes on the disk that holds the data directory",
            )?,
            floor_bytes: gauge(
                registry,
                "streamkeeper_disk_floor_bytes",
                "Bytes that must stay free: disk.free.min.bytes plus the size of the KV store",
            )?,
            is_low: gauge(
                registry,
                "streamkeeper_disk_short",
                "1 while records, offset commits and new topics are rejected or wait because disk space is low, \
                 otherwise 0",
            )?,
            spool_bytes: gauge(
                registry,
                "streamkeeper_disk_spool_bytes",
                "Bytes in temporary files that hold the requests and responses of slow clients",
            )?,
        })
    }

    /// Records the result of a disk space check.
    pub(crate) fn update(&self, usable_bytes: u64, floor_bytes: u64, is_low: bool) {
        set_saturating(&self.usable_bytes, usable_bytes);
        set_saturating(&self.floor_bytes, floor_bytes);
        self.is_low.set(i64::from(is_low));
    }

    pub fn spool_grew(&self, bytes: usize) {
        self.spool_bytes.add(i64::try_from(bytes).expect("the spool is bounded"));
    }

    pub fn spool_shrank(&self, bytes: usize) {
        self.spool_bytes.sub(i64::try_from(bytes).expect("the spool is bounded"));
    }
}
