//! The limit on the size of a response: `max.response.bytes` and its defaults.

use super::Config;
use crate::memory::Share;

const RESPONSE_BYTES_DEFAULT: usize = 256 << 20;
const LISTING_BYTES_DEFAULT: usize = 1 << 30;
const ENTRY_BYTES_MAX: usize = 128 << 20;

/// Maximum total size of a response's entries (one per request item), excluding their strings and lists. A request that
/// needs more is rejected before it is handled. The limit is at most half of an operation's memory, because the handler
/// also needs memory for its own lists.
pub fn response_entry_bytes_max() -> usize {
    ENTRY_BYTES_MAX.min(Share::OPERATION.bytes() / 2)
}

impl Config {
    /// Maximum size of a response that covers only the items named in the request.
    #[doc(hidden)]
    pub fn response_bytes_max(&self) -> usize {
        self.response_limit_or(RESPONSE_BYTES_DEFAULT)
    }

    /// Maximum size of a response that lists all topics, groups or similar. The default is higher because a client
    /// cannot split such a request.
    #[doc(hidden)]
    pub fn listing_bytes_max(&self) -> usize {
        self.response_limit_or(LISTING_BYTES_DEFAULT)
    }

    fn response_limit_or(&self, default: usize) -> usize {
        let configured = self.max_response_bytes.and_then(|bytes| usize::try_from(bytes).ok());
        configured.unwrap_or_else(|| default.min(Share::OPERATION.bytes()))
    }
}
