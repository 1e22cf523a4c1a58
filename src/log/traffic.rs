//! Counts what clients write to a log and read from it, for the metrics. Counting takes no lock.

use std::sync::atomic::{AtomicU64, Ordering};

/// A log's totals since startup. A request counts once for each partition that it names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic<T = u64> {
    pub appends: T,
    pub failed_appends: T,
    pub bytes_in: T,
    pub records_in: T,
    pub fetches: T,
    pub failed_fetches: T,
    pub bytes_out: T,
    pub records_out: T,
}

impl Traffic<AtomicU64> {
    pub(super) fn count_append(&self, bytes: u32, records: i32) {
        add(&self.appends, 1);
        add(&self.bytes_in, bytes);
        add(&self.records_in, records);
    }

    pub(super) fn forget_appends(&self) {
        for counter in [&self.appends, &self.bytes_in, &self.records_in] {
            counter.store(0, Ordering::Relaxed);
        }
    }

    pub fn count_failed_append(&self) {
        add(&self.failed_appends, 1);
    }

    pub fn count_fetch(&self, bytes: usize, records: i64) {
        add(&self.fetches, 1);
        if bytes > 0 {
            add(&self.bytes_out, bytes);
            add(&self.records_out, records);
        }
    }

    pub fn count_failed_fetch(&self) {
        add(&self.failed_fetches, 1);
    }

    /// Adds the current values to `sum`.
    pub fn add_to(&self, sum: &mut Traffic) {
        sum.appends += self.appends.load(Ordering::Relaxed);
        sum.failed_appends += self.failed_appends.load(Ordering::Relaxed);
        sum.bytes_in += self.bytes_in.load(Ordering::Relaxed);
        sum.records_in += self.records_in.load(Ordering::Relaxed);
        sum.fetches += self.fetches.load(Ordering::Relaxed);
        sum.failed_fetches += self.failed_fetches.load(Ordering::Relaxed);
        sum.bytes_out += self.bytes_out.load(Ordering::Relaxed);
        sum.records_out += self.records_out.load(Ordering::Relaxed);
    }
}

fn add(counter: &AtomicU64, amount: impl TryInto<u64>) {
    counter.fetch_add(amount.try_into().unwrap_or(0), Ordering::Relaxed);
}
