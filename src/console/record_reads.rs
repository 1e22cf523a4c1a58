//! Applies the memory budget to the routes that return records, in the record browser and in the fixtures.
//!
//! Their requests take turns on one blocking thread. Each reserves an *allowance* from the fetch pool and derives its
//! limits from that. A large response keeps the turn until it is sent or spooled, but not the reservation, for which consumers
//! would have to wait.

use std::sync::Arc;

use bytes::Bytes;
use streamkeeper_http::responses::HttpError;
use streamkeeper_node::Unavailable;
use streamkeeper_node::blocking::run_blocking;
use streamkeeper_platform::budget::{Budget, Purpose};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

const ALLOWANCE_BYTES_MIN: usize = 2 * 1024 * 1024;
const ALLOWANCE_BYTES_MAX: usize = 128 * 1024 * 1024;
/// A response up to this size counts as part of its connection, outside the budget.
const UNRESERVED_RESPONSE_BYTES: usize = 64 * 1024;

pub struct RecordReads {
    turn: Arc<Semaphore>,
}

/// The body of a large response.
struct ReservedBody {
    json: Bytes,
    _turn: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for ReservedBody {
    fn as_ref(&self) -> &[u8] {
        &self.json
    }
}

impl RecordReads {
    pub(super) fn new() -> Self {
        Self { turn: Arc::new(Semaphore::new(1)) }
    }

    /// Runs `read` on a blocking thread, after all earlier reads. `read` gets its allowance in bytes.
    pub async fn run(
        &self,
        budget: &Budget,
        read: impl FnOnce(usize) -> Result<Bytes, HttpError> + Send + 'static,
    ) -> Result<Bytes, HttpError> {
        let turn = Arc::clone(&self.turn).acquire_owned().await.map_err(|_| Unavailable::Stopping)?;
        let pool = budget.pool(Purpose::Fetch);
        let allowance = (pool.capacity() / 2).clamp(ALLOWANCE_BYTES_MIN, ALLOWANCE_BYTES_MAX);
        let memory = pool.reserve(allowance).await;

        let task = run_blocking(move || {
            let json = read(memory.bytes())?;
            if json.len() <= UNRESERVED_RESPONSE_BYTES {
                return Ok(json);
            }
            Ok(Bytes::from_owner(ReservedBody { json, _turn: turn }))
        });
        task.await.map_err(|_| Unavailable::Panicked)?
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_read_reserves_half_of_the_fetch_pool_and_a_large_response_keeps_only_its_turn_until_it_is_dropped() {
        let budget = Budget::new(Some(100_000_000), None, None);
        let pool = budget.pool(Purpose::Fetch).clone();
        let reads = RecordReads::new();
        let read = |bytes| {
            let pool = pool.clone();
            reads.run(&budget, move |allowance| {
                assert_eq!([allowance, pool.usage().used], [10_000_000; 2]);
                Ok(vec![0; bytes].into())
            })
        };
        let _small = read(UNRESERVED_RESPONSE_BYTES).await.unwrap();
        let large = read(1_000_000).await.unwrap();
        let mut next = Box::pin(read(0));
        assert!(next.as_mut().now_or_never().is_none());
        assert_eq!(pool.usage().used, 0);
        drop(large);
        next.await.unwrap();
    }
}
