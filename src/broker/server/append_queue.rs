//! Limits the batches of wide Produce requests that wait in the runtime. All other writes queue behind those, and each
//! takes microseconds however small it is.

use std::sync::Arc;

use streamkeeper_base::memory::{Flow, Pool, Reservation};
use streamkeeper_protocol::ApiKey;

const BATCHES_MAX: usize = 8_192;
/// A request with at most this many topics and partitions does not count.
const NARROW_ELEMENTS_MAX: usize = 16;
/// A pool counts bytes. At this weight, requests for up to 128 partitions have their own queue.
const BATCH_WEIGHT: usize = 1024;

pub(super) struct AppendQueue(Pool);

impl Default for AppendQueue {
    fn default() -> Self {
        Self(Pool::new(BATCHES_MAX * BATCH_WEIGHT))
    }
}

impl AppendQueue {
    /// Waits for room for a request with this many list elements. The runtime holds the result until it has written them.
    pub(super) async fn enter(&self, flow: Flow, elements: usize) -> Option<Arc<Reservation>> {
        if flow.api_key != ApiKey::Produce.code() || elements <= NARROW_ELEMENTS_MAX {
            return None;
        }
        let size = elements.min(BATCHES_MAX) * BATCH_WEIGHT;
        Some(Arc::new(self.0.reserve_for(flow, self.0.lane_of(size), size, 0).await))
    }
}
