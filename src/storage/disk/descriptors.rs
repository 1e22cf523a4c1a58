//! Divides the process's file descriptor limit between log files, client connections and internal use.
//!
//! Without this budget, client connections could use up all descriptors. The journal would then fail to open its next
//! file, which stops the broker.

use streamkeeper_platform::process::open_file_limit;

/// Descriptors reserved for the journal, the KV store, the HTTP server and the runtime's threads.
const RESERVED: u64 = 160;
/// Maximum number of open partition log files. Keeping more open brings no benefit.
const LOG_FILES_MAX: u64 = 512;
/// Minimum number of open partition log files that the budget allows. The logs need this many to work reasonably.
const LOG_FILES_MIN: u64 = 16;
/// Maximum number of connections to the schema registry.
const REGISTRY_CONNECTIONS_MAX: usize = 128;

/// The number of file descriptors available for each purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DescriptorBudget {
    /// Open partition log files. A running checkpoint and queued writes may temporarily double this number.
    pub log_files: usize,
    /// Client connections.
    pub connections: usize,
}

impl DescriptorBudget {
    /// The budget under the process's current limit.
    pub fn of_process() -> Self {
        Self::for_limit(open_file_limit())
    }

    /// The number of Kafka connections. The schema registry, if there is one, takes up to half of all connections.
    pub fn kafka_connections(self, has_registry: bool) -> usize {
        if has_registry { self.connections - self.registry_connections() } else { self.connections }
    }

    pub fn registry_connections(self) -> usize {
        REGISTRY_CONNECTIONS_MAX.min(self.connections / 2)
    }

    fn for_limit(limit: u64) -> Self {
        let available = limit.saturating_sub(RESERVED);
        let log_files = (available / 4).clamp(LOG_FILES_MIN, LOG_FILES_MAX);
        let connections = available.saturating_sub(2 * log_files).max(1);
        let to_usize = |count| usize::try_from(count).unwrap_or(usize::MAX);
        Self { log_files: to_usize(log_files), connections: to_usize(connections) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_never_use_the_descriptors_reserved_for_the_broker() {
        for (limit, log_files, connections) in
            [(100, 16, 1), (256, 24, 48), (1024, 216, 432), (20_000, 512, 18_816), (u64::MAX, 512, usize::MAX - 1184)]
        {
            assert_eq!(DescriptorBudget::for_limit(limit), DescriptorBudget { log_files, connections }, "{limit}");
        }
    }
}
