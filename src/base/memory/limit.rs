//! The memory limit of this process.

use std::sync::OnceLock;

/// The smallest limit that the system places on this process. Read only once.
pub fn process_limit() -> Option<usize> {
    static LIMIT: OnceLock<Option<usize>> = OnceLock::new();
    *LIMIT.get_or_init(crate::platform::system::memory_limit)
}
