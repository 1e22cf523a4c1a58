//! The memory limit of this process.

use std::sync::OnceLock;

/// The smallest limit that the system places on this process. Read only once.
pub fn process_limit() -> Option<usize> {
    static LIMIT: OnceLock<Option<usize>> = OnceLock::new();
    *LIMIT.get_or_init(crate::platform::system::memory_limit)
}

/// How many items of `item_bytes` fit into the memory limit divided by `divisor`.
pub fn items_max(item_bytes: usize, divisor: usize) -> usize {
    process_limit().map_or(usize::MAX, |limit| (limit / divisor / item_bytes).max(1))
}
