//! The memory budget for in-flight work (`memory.budget.bytes`).
//!
//! The budget is split into pools of fixed size, so that one kind of work cannot starve another. Work that needs memory reserves
//! it first and waits if its pool is full. Three rules prevent deadlock:
//!
//! - A reservation larger than its pool is granted once the pool has no other large one, so one operation can always finish.
//! - A task that holds a reservation waits only for a pool later in [`Purpose::ALL`].
//! - Nothing waits for [`Purpose::Receive`].
//!
//! An operation that needs more than [`Budget::operation_bytes_max`] is rejected, because it could exhaust the process's memory.

mod fair_queue;
mod pool;
mod wait;

pub use fair_queue::{Flow, WEIGHT_MIN};
pub use pool::{Lane, Pool, Reservation, Usage, VirtualTime};
pub use wait::in_place;

use streamkeeper_base::config::Config;
use streamkeeper_base::memory::{Share, process_limit};

const MIB: usize = 1024 * 1024;

const DEFAULT_BYTES_MIN: usize = 4 * MIB;

/// The kind of work that a pool serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Large SASL messages of clients that have not authenticated.
    Authentication,
    /// Partially received request frames.
    Receive,
    /// Produce requests, until their batches are written.
    Produce,
    /// All other requests, the decoded form of every request, and responses without records.
    Request,
    /// Fetched records, until they are sent.
    Fetch,
    /// The offset map and the buffers of log compaction.
    Compaction,
    /// Decompressed records and codec state.
    Decompression,
    /// Log tails and segment indexes. These caches evict entries instead of waiting for memory.
    LogCache,
    /// Large requests and responses of the schema registry.
    Registry,
}

impl Purpose {
    /// All pools, in the order in which a task must reserve from them.
    pub const ALL: [Self; 9] = [
        Self::Authentication,
        Self::Receive,
        Self::Produce,
        Self::Request,
        Self::Fetch,
        Self::Compaction,
        Self::Decompression,
        Self::LogCache,
        Self::Registry,
    ];

    /// The `pool` label of the metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Authentication => "authentication",
            Self::Receive => "receive",
            Self::Produce => "produce",
            Self::Request => "request",
            Self::Fetch => "fetch",
            Self::Compaction => "compaction",
            Self::Decompression => "decompression",
            Self::LogCache => "log_cache",
            Self::Registry => "registry",
        }
    }

    const fn percent(self) -> usize {
        match self {
            Self::Produce | Self::Fetch => 20,
            Self::Request => 15,
            Self::Receive | Self::Compaction | Self::Decompression | Self::LogCache => 10,
            Self::Registry => 3,
            Self::Authentication => 2,
        }
    }

    /// Whether `queued.max.request.bytes` covers this pool.
    const fn holds_requests(self) -> bool {
        matches!(self, Self::Receive | Self::Produce | Self::Request)
    }
}

/// The memory pools of one broker. Cheap to clone, and clones share the pools.
#[derive(Clone, Debug)]
pub struct Budget {
    pools: [Pool; Purpose::ALL.len()],
    operation_bytes_max: usize,
}

impl Budget {
    /// Creates memory pools of the configured size.
    pub fn of(config: &Config) -> Self {
        let positive = |bytes: i64| usize::try_from(bytes).ok().filter(|bytes| *bytes > 0);
        Self::new(
            config.memory_budget_bytes.and_then(positive),
            positive(config.queued_max_request_bytes),
            process_limit(),
        )
    }

    /// A budget of `bytes` for a process that may use `limit` bytes. The request pools together take at most `request_bytes`.
    pub fn new(bytes: Option<usize>, request_bytes: Option<usize>, limit: Option<usize>) -> Self {
        let limit = limit.unwrap_or(usize::MAX);
        let bytes = bytes.unwrap_or(Share::BUDGET.of(limit).max(DEFAULT_BYTES_MIN));
        let request_percent: usize =
            Purpose::ALL.into_iter().filter(|purpose| purpose.holds_requests()).map(Purpose::percent).sum();
        let pools = Purpose::ALL.map(|purpose| {
            let mut bytes_per_percent = bytes / 100;
            if purpose.holds_requests()
                && let Some(request_bytes) = request_bytes
            {
                let bytes_per_percent_max = (request_bytes / request_percent).max(1);
                bytes_per_percent = bytes_per_percent.min(bytes_per_percent_max);
            }
            Pool::new(bytes_per_percent * purpose.percent())
        });
        Self { pools, operation_bytes_max: Share::OPERATION.of(limit) }
    }

    pub fn pool(&self, purpose: Purpose) -> &Pool {
        let [authentication, receive, produce, request, fetch, compaction, decompression, log_cache, registry] =
            &self.pools;
        match purpose {
            Purpose::Authentication => authentication,
            Purpose::Receive => receive,
            Purpose::Produce => produce,
            Purpose::Request => request,
            Purpose::Fetch => fetch,
            Purpose::Compaction => compaction,
            Purpose::Decompression => decompression,
            Purpose::LogCache => log_cache,
            Purpose::Registry => registry,
        }
    }

    /// The maximum memory for one request, response or batch. It depends on the process's memory limit, not on the
    /// budget, so a small budget slows a large request down but does not reject it.
    pub fn operation_bytes_max(&self) -> usize {
        self.operation_bytes_max
    }
}

impl Default for Budget {
    /// The default budget of this process.
    fn default() -> Self {
        Self::new(None, None, process_limit())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn total(budget: &Budget, include: fn(Purpose) -> bool) -> usize {
        Purpose::ALL
            .into_iter()
            .filter(|purpose| include(*purpose))
            .map(|purpose| budget.pool(purpose).capacity())
            .sum()
    }

    #[test]
    fn the_default_follows_the_memory_limit() {
        let budget_mib = |limit| total(&Budget::new(None, None, limit), |_| true).div_ceil(MIB);
        assert_eq!(
            [budget_mib(Some(8 * MIB)), budget_mib(Some(128 * MIB)), budget_mib(Some(16_384 * MIB)), budget_mib(None)],
            [4, 32, 512, 512]
        );
    }

    #[test]
    fn the_pools_add_up_to_the_setting() {
        let budget = Budget::new(Some(10_000_000), None, Some(600 * MIB));
        assert_eq!(total(&budget, |_| true), 10_000_000);
        assert_eq!(budget.operation_bytes_max(), 100 * MIB);
    }

    #[test]
    fn queued_max_request_bytes_caps_only_the_request_pools() {
        let budget = Budget::new(Some(100_000_000), Some(9_000_000), None);
        assert_eq!(total(&budget, Purpose::holds_requests), 9_000_000);
        assert_eq!(total(&budget, |purpose| !purpose.holds_requests()), 55_000_000);
        assert_eq!(total(&Budget::new(Some(1000), Some(9_000_000), None), Purpose::holds_requests), 450);
    }
}
