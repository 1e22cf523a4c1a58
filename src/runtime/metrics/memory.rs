//! Metrics for the pools of the memory budget, which are updated on each scrape, and for the memory of the state.

use parking_lot::Mutex;
use prometheus::{CounterVec, IntCounterVec, IntGaugeVec, Opts, Registry};
use serde::Serialize;
use streamkeeper_base::memory::{Budget, Purpose, StateKind, StateShare, Usage};

use super::instruments::{register, set_saturating};

const LABELS: &[&str] = &["pool"];

pub(crate) struct MemoryMetrics {
    limit_bytes: IntGaugeVec,
    used_bytes: IntGaugeVec,
    waiting: IntGaugeVec,
    waits: IntCounterVec,
    wait_seconds: CounterVec,
    state_limit_bytes: IntGaugeVec,
    state_used_bytes: IntGaugeVec,
    /// The budget, and the usage of its pools at the last scrape.
    observed: Mutex<Option<(Budget, [Usage; Purpose::ALL.len()])>>,
}

/// The usage of one pool, for the web UI.
#[derive(Debug, Serialize)]
pub(super) struct PoolSnapshot {
    pool: &'static str,
    limit_bytes: usize,
    used_bytes: usize,
    waiting: usize,
    waits: u64,
    wait_seconds: f64,
}

impl MemoryMetrics {
    pub(super) fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let gauge = |name, help| register(registry, IntGaugeVec::new(Opts::new(name, help), LABELS)?);
        let state_gauge = |name, help| register(registry, IntGaugeVec::new(Opts::new(name, help), &["kind"])?);
        let waits = Opts::new("streamkeeper_memory_waits_total", "Reservations that had to wait for memory");
        let wait_seconds =
            Opts::new("streamkeeper_memory_wait_seconds_total", "Total time that reservations have waited for memory");
        let metrics = Self {
            limit_bytes: gauge("streamkeeper_memory_limit_bytes", "Capacity of a memory pool")?,
            used_bytes: gauge("streamkeeper_memory_used_bytes", "Bytes reserved in a memory pool")?,
            waiting: gauge("streamkeeper_memory_waiting", "Reservations currently waiting for memory")?,
            waits: register(registry, IntCounterVec::new(waits, LABELS)?)?,
            wait_seconds: register(registry, CounterVec::new(wait_seconds, LABELS)?)?,
            state_limit_bytes: state_gauge(
                "streamkeeper_memory_state_limit_bytes",
                "Memory for a kind of stored state",
            )?,
            state_used_bytes: state_gauge(
                "streamkeeper_memory_state_used_bytes",
                "Estimated memory of a kind of stored state",
            )?,
            observed: Mutex::new(None),
        };
        for purpose in Purpose::ALL {
            metrics.update_pool(purpose, Usage::default(), Usage::default());
        }
        for kind in StateKind::ALL {
            metrics.set_state(StateShare::new(kind, 0, 0));
        }
        Ok(metrics)
    }

    pub(crate) fn set_state(&self, share: StateShare) {
        let labels = &[share.kind.name()];
        set_saturating(&self.state_limit_bytes.with_label_values(labels), share.limit_bytes);
        set_saturating(&self.state_used_bytes.with_label_values(labels), share.used_bytes);
    }

    /// Sets the budget to report on.
    pub(crate) fn observe(&self, budget: &Budget) {
        *self.observed.lock() = Some((budget.clone(), Default::default()));
    }

    /// Updates the metrics and returns their new values.
    pub(super) fn refresh(&self) -> Vec<PoolSnapshot> {
        let mut observed = self.observed.lock();
        let Some((budget, last_usages)) = &mut *observed else { return Vec::new() };
        let mut pools = Vec::new();
        for (purpose, last) in Purpose::ALL.into_iter().zip(last_usages) {
            let usage = budget.pool(purpose).usage();
            self.update_pool(purpose, usage, *last);
            *last = usage;
            pools.push(PoolSnapshot {
                pool: purpose.name(),
                limit_bytes: usage.capacity,
                used_bytes: usage.used,
                waiting: usage.waiting,
                waits: usage.waits,
                wait_seconds: usage.waited.as_secs_f64(),
            });
        }
        pools
    }

    fn update_pool(&self, purpose: Purpose, usage: Usage, last: Usage) {
        let labels = &[purpose.name()];
        set_saturating(&self.limit_bytes.with_label_values(labels), usage.capacity);
        set_saturating(&self.used_bytes.with_label_values(labels), usage.used);
        set_saturating(&self.waiting.with_label_values(labels), usage.waiting);
        self.waits.with_label_values(labels).inc_by(usage.waits.saturating_sub(last.waits));
        self.wait_seconds.with_label_values(labels).inc_by(usage.waited.saturating_sub(last.waited).as_secs_f64());
    }
}
