//! Reuses the buffers of large reads. The allocator returns such buffers to the operating system, and faulting in and
//! zeroing a new one costs about as much as the read itself.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use streamkeeper_platform::budget::Pool;

use super::error::{LogError, try_alloc_buffer};

/// Smaller buffers are cheap to allocate.
const POOLED_BYTES_MIN: usize = 128 * 1024;

/// Keeps the buffers of sent responses for later reads.
pub(super) struct ReadBuffers {
    idle: Mutex<IdleBuffers>,
    /// The pool that responses are charged to. Idle buffers are not charged, but are freed as the pool fills.
    fetch_pool: Pool,
}

/// The buffers that are not in use.
#[derive(Default)]
struct IdleBuffers {
    /// Oldest first.
    buffers: VecDeque<IdleBuffer>,
    /// Their total capacity.
    bytes: usize,
}

struct IdleBuffer {
    buffer: Vec<u8>,
    /// Whether the buffer was already idle at the last [`ReadBuffers::free_unused`].
    is_stale: bool,
}

/// A buffer that returns to its pool when the last `Bytes` that shares it is dropped.
struct Lease {
    buffer: Vec<u8>,
    pool: Arc<ReadBuffers>,
}

impl ReadBuffers {
    pub(super) fn new(fetch_pool: Pool) -> Arc<Self> {
        Arc::new(Self { idle: Mutex::default(), fetch_pool })
    }

    /// Returns a buffer of `len` bytes with arbitrary contents, for reading the file at `path`.
    pub(super) fn take(&self, len: usize, path: &Path) -> Result<Vec<u8>, LogError> {
        if len < POOLED_BYTES_MIN {
            return try_alloc_buffer(len, path);
        }
        let reused = self.idle.lock().remove_fitting(len);
        let Some(mut buffer) = reused else {
            let limit = self.idle_bytes_max();
            self.idle.lock().shrink_to(limit);
            return try_alloc_buffer(len, path);
        };
        buffer.resize(len, 0);
        Ok(buffer)
    }

    /// Returns the first `used` bytes. They are copied if they are much smaller than the buffer, because a response may
    /// stay queued for a long time.
    pub(super) fn freeze(self: &Arc<Self>, buffer: Vec<u8>, used: usize) -> Bytes {
        let is_mostly_unused = used < buffer.len() / 2;
        let is_pooled = buffer.capacity() >= POOLED_BYTES_MIN;
        let mut bytes =
            if is_pooled { Bytes::from_owner(Lease { buffer, pool: Arc::clone(self) }) } else { buffer.into() };
        bytes.truncate(used);
        if is_mostly_unused { Bytes::copy_from_slice(&bytes) } else { bytes }
    }

    /// Frees the buffers that no read has used since the previous call.
    pub(super) fn free_unused(&self) {
        let mut idle = self.idle.lock();
        while idle.buffers.front().is_some_and(|oldest| oldest.is_stale) {
            idle.remove(0);
        }
        for entry in &mut idle.buffers {
            entry.is_stale = true;
        }
    }

    /// Keeps a buffer for later reads. A buffer larger than the whole limit is freed instead, because keeping it would
    /// evict all others.
    fn release(&self, buffer: Vec<u8>) {
        let limit = self.idle_bytes_max();
        let mut idle = self.idle.lock();
        if buffer.capacity() <= limit {
            idle.push(buffer);
        }
        idle.shrink_to(limit);
    }

    /// The limit on the total size of the idle buffers, which is the free part of the fetch pool.
    ///
    /// The limit is at least an eighth of the pool, so that buffers are reused even when the pool is full. It is at
    /// most half of the pool, because half is enough for the largest response.
    fn idle_bytes_max(&self) -> usize {
        let usage = self.fetch_pool.usage();
        let free_bytes = usage.capacity.saturating_sub(usage.used);
        free_bytes.clamp(usage.capacity / 8, usage.capacity / 2)
    }
}

impl IdleBuffers {
    /// Frees the oldest buffers until the rest take at most `bytes_max`.
    fn shrink_to(&mut self, bytes_max: usize) {
        while self.bytes > bytes_max {
            self.remove(0);
        }
    }

    fn push(&mut self, buffer: Vec<u8>) {
        self.bytes += buffer.capacity();
        self.buffers.push_back(IdleBuffer { buffer, is_stale: false });
    }

    fn remove(&mut self, index: usize) -> Option<Vec<u8>> {
        let buffer = self.buffers.remove(index)?.buffer;
        self.bytes -= buffer.capacity();
        Some(buffer)
    }

    /// Removes the newest buffer that holds `len` bytes and wastes at most a quarter of that.
    fn remove_fitting(&mut self, len: usize) -> Option<Vec<u8>> {
        let capacities = len..=len + len / 4;
        let index = self.buffers.iter().rposition(|entry| capacities.contains(&entry.buffer.capacity()))?;
        self.remove(index)
    }
}

impl AsRef<[u8]> for Lease {
    fn as_ref(&self) -> &[u8] {
        &self.buffer
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.pool.release(std::mem::take(&mut self.buffer));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEN: usize = 2 * POOLED_BYTES_MIN;

    /// Returns buffers to `buffers`, each filled with one of `markers`.
    fn release(buffers: &Arc<ReadBuffers>, markers: impl IntoIterator<Item = u8>) {
        for marker in markers {
            drop(buffers.freeze(vec![marker; LEN], LEN));
        }
    }

    /// The marker of the buffer that a read gets, or 0 if the buffer is new.
    fn take(buffers: &ReadBuffers, len: usize) -> u8 {
        buffers.take(len, Path::new("segment")).unwrap()[0]
    }

    fn take_all(buffers: &ReadBuffers) -> Vec<u8> {
        std::iter::repeat_with(|| take(buffers, LEN)).take_while(|marker| *marker != 0).collect()
    }

    #[test]
    fn released_buffers_are_reused_up_to_half_of_the_fetch_pool() {
        let buffers = ReadBuffers::new(Pool::new(4 * LEN));
        let responses = [1, 2, 3].map(|marker| buffers.freeze(vec![marker; LEN], LEN));
        assert_eq!(take(&buffers, LEN), 0, "buffers in use are not handed out");
        drop(responses);
        assert_eq!(take(&buffers, LEN / 2), 0, "a much larger buffer is not handed out");
        assert_eq!([take(&buffers, LEN), take(&buffers, LEN - 1), take(&buffers, LEN)], [3, 2, 0]);
    }

    #[test]
    fn idle_buffers_shrink_to_an_eighth_as_the_fetch_pool_fills() {
        let pool = Pool::new(8 * LEN);
        let buffers = ReadBuffers::new(pool.clone());
        let mut responses = pool.charge(5 * LEN);
        release(&buffers, 1..=4);
        assert_eq!(take_all(&buffers), [4, 3, 2]);

        release(&buffers, 1..=3);
        responses.resize(8 * LEN);
        assert_eq!(take(&buffers, 2 * LEN), 0, "an allocation frees idle buffers first");
        assert_eq!(take_all(&buffers), [3]);
    }

    #[test]
    fn a_buffer_above_the_limit_evicts_no_other() {
        let buffers = ReadBuffers::new(Pool::new(4 * LEN));
        release(&buffers, [1, 2]);
        drop(buffers.freeze(vec![3; 3 * LEN], 3 * LEN));
        assert_eq!(take(&buffers, 3 * LEN), 0);
        assert_eq!(take_all(&buffers), [2, 1]);
    }

    #[test]
    fn a_small_read_takes_no_idle_buffer() {
        let buffers = ReadBuffers::new(Pool::new(4 * LEN));
        drop(buffers.freeze(vec![1; POOLED_BYTES_MIN], POOLED_BYTES_MIN));
        assert_eq!(take(&buffers, POOLED_BYTES_MIN - 1), 0);
        assert_eq!(take(&buffers, POOLED_BYTES_MIN), 1);
    }

    #[test]
    fn a_buffer_is_freed_after_a_whole_period_without_use() {
        let buffers = ReadBuffers::new(Pool::new(8 * LEN));
        release(&buffers, [1, 2]);
        buffers.free_unused();
        assert_eq!(take(&buffers, LEN), 2);
        release(&buffers, [2]);
        buffers.free_unused();
        assert_eq!(take_all(&buffers), [2]);
    }
}
