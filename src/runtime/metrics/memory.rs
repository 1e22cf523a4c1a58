//! Metrics for the pools of the memory budget, which are updated on each scrape, and for the memory of the state.

use parking_lot::Mutex;
use streamkeeper_base::memory::{StateKind, StateShare};
use streamkeeper_platform::budget::{Budget, Purpose, Usage};

use super::table::{metrics, raise, raise_seconds, set_saturating};

metrics! {
    pub(crate) struct MemoryMetrics {
        limit_bytes: IntGaugeVec["pool"] = "streamkeeper_memory_limit_bytes", "Capacity of a memory pool";
        used_bytes: IntGaugeVec["pool"] = "streamkeeper_memory_used_bytes", "Bytes reserved in a memory pool";
        waiting: IntGaugeVec["pool"] = "streamkeeper_memory_waiting", "Reservations currently waiting for memory";
        waits: IntCounterVec["pool"] = "streamkeeper_memory_waits_total", "Reservations that had to wait for memory";
        wait_seconds: CounterVec["pool"] = "streamkeeper_memory_wait_seconds_total",
            "Total time that reservations have waited for memory";
        state_limit_bytes: IntGaugeVec["kind"] = "streamkeeper_memory_state_limit_bytes",
            "Memory for a kind of stored state", initial = StateKind::ALL.map(|kind| [kind.name()]);
        state_used_bytes: IntGaugeVec["kind"] = "streamkeeper_memory_state_used_bytes",
            "Estimated memory of a kind of stored state", initial = StateKind::ALL.map(|kind| [kind.name()]);
    }
    with {
        budget: Mutex<Option<Budget>> = Mutex::new(None);
    }
}

impl MemoryMetrics {
    pub(crate) fn set_state(&self, share: StateShare) {
        let labels = &[share.kind.name()];
        set_saturating(&self.state_limit_bytes.with_label_values(labels), share.limit_bytes);
        set_saturating(&self.state_used_bytes.with_label_values(labels), share.used_bytes);
    }

    /// Sets the budget to report on.
    pub(crate) fn observe(&self, budget: &Budget) {
        *self.budget.lock() = Some(budget.clone());
    }

    /// The current usage of a pool, or `None` if there is no budget.
    pub(super) fn usage(&self, purpose: Purpose) -> Option<Usage> {
        self.budget.lock().as_ref().map(|budget| budget.pool(purpose).usage())
    }

    /// Copies the usage of the pools.
    pub(super) fn refresh(&self) {
        for purpose in Purpose::ALL {
            let usage = self.usage(purpose).unwrap_or_default();
            let labels = &[purpose.name()];
            set_saturating(&self.limit_bytes.with_label_values(labels), usage.capacity);
            set_saturating(&self.used_bytes.with_label_values(labels), usage.used);
            set_saturating(&self.waiting.with_label_values(labels), usage.waiting);
            raise(&self.waits.with_label_values(labels), usage.waits);
            raise_seconds(&self.wait_seconds.with_label_values(labels), usage.waited);
        }
    }
}
