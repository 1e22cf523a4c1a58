//! Sends a connection's responses, and keeps a slow reader from holding memory that other clients need.
//!
//! If a client reads slowly and its pool is crowded, the rest of its output moves to a
//! [backlog](crate::backlog). While the spool is in use, a fetch response is limited to the connection's *window*,
//! which grows only as the client proves to be fast. Slow readers therefore take little of the spool.

use std::future::{Future, poll_fn};
use std::io;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use futures_util::future::select_all;
use streamkeeper_platform::budget::{Pool, Purpose, Reservation};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{Connection, PATIENCE};
use crate::authentication::ClientStream;
use crate::close_reason::CloseReason;

/// A client must read its responses within this time plus their transfer time at [`BYTES_PER_SECOND_MIN`].
const TRANSFER_GRACE: Duration = Duration::from_secs(30);
const BYTES_PER_SECOND_MIN: usize = 128 * 1024;
/// The time between two checks of a client's speed while other clients are waiting for its pool. Otherwise that time is
/// [`PATIENCE`].
const CONTENDED_PATIENCE: Duration = Duration::from_millis(10);
/// A client is slow if, at its current speed, it will not have finished by this many further checks.
const CHECKS_AHEAD: usize = 4;
/// The window of a new connection, and of one whose last response was spooled.
pub(super) const WINDOW_BYTES_MIN: usize = 256 * 1024;
/// While the spool is in use, a fetch response may take at most its free space divided by this.
const SPOOL_SHARE_DIVISOR: usize = 16;

impl<S: ClientStream> Connection<S> {
    /// Writes the encoded responses.
    pub(super) async fn write(&mut self) -> Result<(), CloseReason> {
        if self.output.len() > 0 {
            // The socket nearly always accepts everything immediately, so try that first without a timer.
            let first_try = poll_fn(|context| Poll::Ready(pin!(self.output.write(&mut self.stream)).poll(context)));
            match first_try.await {
                Poll::Ready(written) => {
                    written?;
                    self.grow_window();
                }
                // Boxed, because every connection would otherwise have to store this future.
                Poll::Pending => Box::pin(self.write_slowly()).await?,
            }
        }
        self.context.shared.metrics.requests.record_sent(self.output.total_bytes());
        self.output.reset();
        self.last_activity = Instant::now();
        Ok(())
    }

    /// The size limit for the records of the next fetch response.
    pub(super) fn fetch_bytes_max(&self) -> usize {
        let spool = &self.context.shared.spool;
        if !spool.is_in_use_or_full() {
            return usize::MAX;
        }
        self.window_bytes.min(spool.free_bytes() / SPOOL_SHARE_DIVISOR).max(WINDOW_BYTES_MIN)
    }

    fn grow_window(&mut self) {
        self.window_bytes = self.window_bytes.max(self.output.total_bytes().saturating_mul(2));
    }

    async fn write_slowly(&mut self) -> Result<(), CloseReason> {
        self.output.charge_unreserved();
        let began = Instant::now();
        let mut is_spooled = false;
        loop {
            let transfer_time = Duration::from_secs((self.output.total_bytes() / BYTES_PER_SECOND_MIN) as u64);
            let mut pools = self.held_pools();
            if !self.in_flight.is_empty() {
                // A response that is ready may be charged already.
                pools.push(self.context.handle().memory().pool(Purpose::Request).clone());
            }
            let bytes_before = self.output.len();
            tokio::select! {
                biased;
                written = self.output.write(&mut self.stream) => break written?,
                () = sleep_until(began + TRANSFER_GRACE + transfer_time) => return Err(CloseReason::NotReading),
                () = next_check(&pools), if !pools.is_empty() => {}
            }

            let sent_bytes = bytes_before - self.output.len();
            let is_slow = sent_bytes.saturating_mul(CHECKS_AHEAD) <= self.output.len();
            if is_slow && pools.iter().any(Pool::is_crowded) {
                self.spool_responses().await?;
                is_spooled = true;
            }
        }

        if is_spooled {
            self.window_bytes = WINDOW_BYTES_MIN;
        } else if began.elapsed() <= PATIENCE {
            self.grow_window();
        }
        Ok(())
    }

    /// The pools in which the connection holds memory until its client reads.
    fn held_pools(&self) -> Vec<Pool> {
        let request = self.in_flight.iter().find_map(|request| request.memory.request.as_deref());
        self.output.pools().chain(request.map(Reservation::pool)).cloned().collect()
    }

    /// Moves the output to the spool, followed by the responses that are ready, and those of the requests that hold memory.
    ///
    /// Those requests complete promptly. A long poll is never in flight together with another request, and no request
    /// starts after a parked one.
    async fn spool_responses(&mut self) -> io::Result<()> {
        loop {
            self.output.spool(&self.context.shared.spool).await?;
            let has_more = poll_fn(|context| match self.poll_responses(context) {
                false if !self.held_pools().is_empty() => Poll::Pending,
                has_more => Poll::Ready(has_more),
            });
            if !has_more.await {
                return Ok(());
            }
        }
    }
}

/// Returns when it is time to check the speed of a client that holds memory in `pools`.
async fn next_check(pools: &[Pool]) {
    sleep(CONTENDED_PATIENCE).await;
    let contended = select_all(pools.iter().map(|pool| Box::pin(pool.contended())));
    let _ = timeout(PATIENCE.saturating_sub(CONTENDED_PATIENCE), contended).await;
}
