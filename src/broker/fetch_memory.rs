//! Memory for fetched records, from the read until the response is sent or spooled.
//!
//! A read takes what the fetch pool can spare without waiting, or else a small reservation, which never waits for large
//! ones. A fetch must return its first batch even if that is larger. The read then reports the batch's size, and the
//! fetch waits for that much memory. Smaller batches go first, and a fetch that times out keeps its connection's place
//! in the queue.

use std::time::Duration;

use streamkeeper_base::types::TimestampMs;
use streamkeeper_platform::budget::{Purpose, Reservation};

use super::context::Context;

/// A fetch waits at least this long for memory. A fetch without a wait time could otherwise never get a turn.
const WAIT_MIN: Duration = Duration::from_millis(100);

/// Reserves memory for a read of up to `max_bytes`, and for a first batch of `required_bytes` if its size is known.
/// Returns `None` if the memory is still unavailable at the fetch's `deadline`.
pub(super) async fn reserve(
    context: &Context,
    max_bytes: usize,
    required_bytes: Option<usize>,
    deadline: TimestampMs,
) -> Option<Reservation> {
    let pool = context.handle().memory().pool(Purpose::Fetch);
    let min_bytes = required_bytes.unwrap_or(pool.small_bytes_max() / 2);
    let max_bytes = max_bytes.max(required_bytes.unwrap_or(0));
    let mut reservation = pool.try_reserve_up_to(max_bytes, min_bytes);
    if reservation.is_none() {
        let bytes = min_bytes.min(max_bytes);
        let since = context.waiting_since.record(pool, bytes);
        reservation = wait_for(context, deadline, pool.reserve_as_of(bytes, since)).await;
    }
    reservation.inspect(|granted| context.waiting_since.end(granted.bytes()))
}

/// Waits for `grant` until the fetch's `deadline`, and at least for [`WAIT_MIN`].
pub(super) async fn wait_for<T>(context: &Context, deadline: TimestampMs, grant: impl Future<Output = T>) -> Option<T> {
    let timeout = async {
        tokio::time::sleep(WAIT_MIN).await;
        context.handle().sleep_until(deadline).await;
    };
    tokio::select! {
        biased;
        granted = grant => Some(granted),
        () = timeout => None,
    }
}

/// Ends a read, and resizes its reservation to the bytes that were read.
pub(super) fn settle(context: &Context, mut reservation: Reservation, bytes_read: usize) -> Reservation {
    if !reservation.pool().is_contended() {
        context.waiting_since.end(usize::MAX);
    }
    reservation.resize(bytes_read);
    reservation
}
